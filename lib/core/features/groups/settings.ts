/** The settings of a group, which are part of its hold, and what follows from them for a job that fails. */

import { LIMITS } from '../../../base/limits.js';
import type { WhenFull } from '../../../wire/client/groups.js';
import type { Hold, StoredSettings } from '../../../wire/peer/holds.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { refusesWhenFull } from '../../log/storage/work/backlog.js';
import { NO_DETAILS } from '../../log/storage/work/hold-merge.js';

const DEFAULT_LEASE_MS = 30_000;
const DEFAULT_BACKOFF_MS = 1_000;

/** An optional setting is absent if it was never set. */
export interface GroupSettings {
  readonly choice: ChannelChoice;
  /** In a change, 0 counts as not given. */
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

/** Applies the settings that `change` gives, with at least this version. */
export function changedSettings(stored: StoredSettings, change: GroupSettings, version: number): StoredSettings {
  const changed = (setting: StoredSettings['leaseMs'], value: number | undefined): StoredSettings['leaseMs'] =>
    value === undefined || value === setting?.value
      ? setting
      : { value, version: Math.max(version, (setting?.version ?? 0) + 1) };
  return {
    leaseMs: changed(stored.leaseMs, change.leaseMs || undefined),
    drops: changed(stored.drops, change.whenFull && Number(change.whenFull === 'drop')),
    attempts: changed(stored.attempts, change.attempts),
    backoffMs: changed(stored.backoffMs, change.backoffMs),
    delayMs: changed(stored.delayMs, change.delayMs),
  };
}

export function isLastTry(tries: number, { attempts = LIMITS.groupTriesMax }: GroupSettings): boolean {
  return tries >= attempts;
}

export function waitMsAfter(tries: number, { backoffMs = DEFAULT_BACKOFF_MS }: GroupSettings): number {
  return Math.min(backoffMs * 2 ** (tries - 1), LIMITS.groupBackoffMsMax);
}
