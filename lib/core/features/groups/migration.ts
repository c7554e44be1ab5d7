/**
 * Turns the groups of earlier releases into holds. The owner of a group's old channel does that once no node of 1.0.0 is
 * left that could change the ledger. Until then all groups pause, and the old holds keep their jobs. The ledger stays, so
 * that a deploy which returns to 1.0.0 loses no job either.
 */

import { HalodError } from '../../../base/errors.js';
import { GROUP_PREFIX } from '../../../wire/client/groups.js';
import type { Hold, Inheritance } from '../../../wire/peer/holds.js';
import { placeAfter } from '../../../wire/position/pattern-position.js';
import { runsFirstRelease } from '../../cluster/membership/deployment-label.js';
import { isLive } from '../../cluster/membership/types.js';
import { isShown, type Keys } from '../../log/storage/keys/keys.js';
import { entryOfValue } from '../../log/storage/keys/values.js';
import { deletedHold, NO_DETAILS, newHold, oldestStampOf } from '../../log/storage/work/hold-merge.js';
import { hasOpenGap, inheritanceOf, type OldGroup, type OldLedger, type OldRecheck } from './old-ledger.js';
import type { GroupParts } from './parts.js';
import { changedSettings, type GroupSettings } from './settings.js';

export const PAUSED = new HalodError(
  'unavailable',
  'groups pause until no node of halod 1.0.0 is left in the cluster; their jobs are kept',
).toBody();

export class Migration {
  readonly #parts: GroupParts;
  readonly #publish: (hold: Hold) => void;
  #isUpgrading = false;

  constructor(parts: GroupParts, publish: (hold: Hold) => void) {
    this.#parts = parts;
    this.#publish = publish;
  }

  /** A live member runs 1.0.0. */
  get isUpgrading(): boolean {
    return this.#isUpgrading;
  }

  onViewChange(): void {
    const { membership, self } = this.#parts;
    this.#isUpgrading = membership
      .members()
      .some((one) => one.id !== self && isLive(one) && runsFirstRelease(one.record));
  }

  /** Migrates the groups whose old channels this node owns. */
  run(): void {
    const { channels, health, slices } = this.#parts;
    const { keys, holds } = channels.store;
    if (this.#isUpgrading || keys.ofGroups.size + holds.byGroup.size === 0) return;
    const hasLedger = (group: string): boolean =>
      channels.isReadable(GROUP_PREFIX + group) && channels.lease.isValid(slices.now) && !health.mayLackEntries;
    for (const ofGroup of keys.ofGroups) {
      const group = ofGroup.channel.slice(GROUP_PREFIX.length);
      const isDue = !holds.byGroup.get(group)?.details?.isMigrated && isShown(ofGroup.newestOf('settings'));
      if (isDue && hasLedger(group)) this.#publish(this.#fromLedger(group, ofGroup));
    }
    for (const { hold } of [...holds.backlogs]) {
      if (hold.details !== undefined || !hasLedger(hold.group)) continue;
      const wasDeleted = keys.of(GROUP_PREFIX + hold.group)?.newestOf('settings') !== undefined;
      if (wasDeleted) this.#publish(deletedHold(hold.group, hold.version, /* isMigrated */ true));
      else if (health.hasAllEntries(slices.now)) this.#publish(fromHoldAlone(hold));
    }
  }

  #fromLedger(group: string, keys: Keys): Hold {
    const { channels, clock, slices, placement } = this.#parts;
    const { store } = channels;
    const read = <Value>(key: string): Value | null => {
      const newest = keys.newestOf(key);
      return isShown(newest) ? JSON.parse(entryOfValue(store, keys, newest!).data as string) : null;
    };
    const settings = read<GroupSettings>('settings')!;
    const [settingsStamp, ledgerStamp = settingsStamp] = [
      keys.newestOf('settings')!.stamp,
      keys.newestOf('ledger')?.stamp,
    ];
    // a group that was created again may have only the tombstone of its earlier ledger, and then begins there
    const ledger = read<OldLedger>('ledger') ?? {
      upTo: placeAfter(ledgerStamp - 1),
      open: '',
      leases: [],
      setAside: 0,
    };
    const recheckKeys = [...keys.allNewest()].filter((one) => one.key.startsWith('recheck:') && isShown(one));
    const rechecks = new Map(recheckKeys.map(({ key }) => [key, read<OldRecheck>(key)!]));
    const old: OldGroup = { ledger, rechecks, leaseMs: settings.leaseMs, placed: store.faults.ofKind('placed') };
    const inheritance = inheritanceOf(old, clock.at(slices.now), (channel) => placement.slotOf(channel));
    const [version, from] = [Math.max(settingsStamp, ledgerStamp), oldestOf(inheritance)];
    const hasGap = hasOpenGap(old) || (store.holds.byGroup.get(group)?.lostUpTo ?? 0) > from;
    const { names, isLiteral } = settings.choice;
    const details = {
      settings: changedSettings(NO_DETAILS.settings, settings, settingsStamp),
      deadLetters: ledger.setAside,
      isMigrated: true,
      inheritance,
    };
    return { ...newHold(group, { names, isLiteral }, { version, from }, details), lostUpTo: hasGap ? version + 1 : 0 };
  }
}

/** All copies of the ledger are lost, but the hold still says where the group was. */
function fromHoldAlone(hold: Hold): Hold {
  const inheritance = { ...placeAfter(hold.from - 1), slots: hold.earlier, channels: [], jobs: [] };
  return newHold(hold.group, hold.choice, { version: hold.version, from: oldestStampOf(hold) }, { inheritance });
}

function oldestOf({ stamp, slots, channels, jobs }: Inheritance): number {
  const stamps = [...slots, ...channels].map(({ from }) => from).concat(jobs.map((job) => job.stamp));
  return stamps.reduce((a, b) => Math.min(a, b), stamp);
}
