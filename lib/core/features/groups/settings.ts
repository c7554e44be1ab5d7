/** The settings of a group, which are part of its hold, and what follows from them for a job that fails. */

import { LIMITS } from '../../../base/limits.js';
import type { WhenFull } from '../../../wire/client/groups.js';
import type { Hold, StoredSettings } from '../../../wire/peer/holds.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { refusesWhenFull } from '../../log/storage/work/backlog.js';
import { NO_DETAILS } from '../../log/storage/work/hold-merge.js';

type StoredSetting = StoredSettings[keyof StoredSettings];

const DEFAULT_LEASE_MS = 30_000;
const DEFAULT_BACKOFF_MS = 1_000;

/** An optional setting is absent if it was never set. A change that omits it returns it to its default. */
export interface GroupSettings {
  readonly choice: ChannelChoice;
  /** In a change, 0 keeps the group's lease, because workers with different leases may share a group. */
  readonly leaseMs: number;
  readonly whenFull?: WhenFull | undefined;
  readonly attempts?: number | undefined;
  /** The wait after the first failure. It doubles with each further one. */
  readonly backoffMs?: number | undefined;
  /** How long after its publish a message is handed out. */
  readonly delayMs?: number | undefined;
}

export function settingsOf(hold: Hold): GroupSettings {
  const { leaseMs, attempts, backoffMs, delayMs } = (hold.details ?? NO_DETAILS).settings;
  return {
    choice: hold.choice,
    leaseMs: leaseMs?.value ?? DEFAULT_LEASE_MS,
    whenFull: refusesWhenFull(hold) ? 'refuse' : 'drop',
    ...(attempts && { attempts: attempts.value }),
    ...(backoffMs && { backoffMs: backoffMs.value }),
    ...(delayMs && { delayMs: delayMs.value }),
  };
}

/** Applies `change`. The settings that differ get at least this version. */
export function changedSettings(stored: StoredSettings, change: GroupSettings, version: number): StoredSettings {
  const changed = (setting: StoredSetting, given: number | undefined, omitted?: number): StoredSetting => {
    const value = given ?? (setting === null ? undefined : omitted);
    if (value === undefined || value === setting?.value) return setting;
    return { value, version: Math.max(version, (setting?.version ?? 0) + 1) };
  };
  return {
    leaseMs: changed(stored.leaseMs, change.leaseMs || undefined),
    drops: changed(stored.drops, change.whenFull && Number(change.whenFull === 'drop'), 0),
    attempts: changed(stored.attempts, change.attempts, LIMITS.groupTriesMax),
    backoffMs: changed(stored.backoffMs, change.backoffMs, DEFAULT_BACKOFF_MS),
    delayMs: changed(stored.delayMs, change.delayMs, 0),
  };
}

export function isLastTry(tries: number, { attempts = LIMITS.groupTriesMax }: GroupSettings): boolean {
  return tries >= attempts;
}

export function waitMsAfter(tries: number, { backoffMs = DEFAULT_BACKOFF_MS }: GroupSettings): number {
  return Math.min(backoffMs * 2 ** (tries - 1), LIMITS.groupBackoffMsMax);
}
