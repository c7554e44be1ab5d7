/**
 * On the owner of a group: derives the group's hold, which tells retention what to keep, from the group's committed
 * state. That state is the only source of truth, so a failover and a restored backup
 * need no special handling. See docs/design/waiting-work.md.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { EARLIER_SLOTS_MAX, type Hold } from '../../../wire/peer/holds.js';
import { comparePlaces, placeAfter } from '../../../wire/position/pattern-position.js';
import { slotOf } from '../../../wire/slot.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { RETRY_MS } from '../../runtime/peer-requests.js';
import { slotOfPlace } from '../patterns/items.js';
import { HoldIndex } from './hold-index.js';
import { type HoldParts, HoldSpread } from './hold-spread.js';
import { GROUP_PREFIX } from './names.js';
import { readRecords } from './open-records.js';
import { isEmptyRange, rangeOf } from './saved-ledger.js';
import { GroupStorage, type SavedGroup } from './storage.js';

const CHECK_MS = 250;
/** A group is abandoned if no worker has used it for this long. Normal retention then applies, and the group refuses no publishes. */
const ABANDONED_MS = 7 * 86_400_000;
/** An owner waits this long before it takes a group for abandoned or missing, because workers and nodes may be about to return. */
const GRACE_MS = 3_600_000;
/**
 * How long nodes remember that a group was deleted. If a returning node brings back the group's old hold later, the
 * owner finds no such group, and ends the hold after `GRACE_MS`.
 */
const DELETED_KEPT_MS = 3_600_000;
const NOTHING = { choice: { names: [], isLiteral: true }, from: 0, earlier: [], lostUpTo: 0 } as const;

/** What the last check has seen of a group that this node owns. */
interface Checked {
  /** The stamp of the group's last write; 0 if nothing is stored. */
  readonly stamp: number;
  /** Since when the stamp has been the same. */
  readonly since: number;
  /** The version of the hold that was derived from that write; null until the write is committed. */
  version: number | null;
}

export class GroupHolds {
  readonly spread: HoldSpread;
  readonly #parts: HoldParts;
  readonly #store: ChannelStore;
  readonly #checked = new Map<string, Checked>();

  constructor(parts: HoldParts) {
    this.#parts = parts;
    this.#store = parts.channels.store;
    this.spread = new HoldSpread(parts);
    const { holds } = this.#store;
    holds.setIndex(new HoldIndex());
    parts.timers.every(
      CHECK_MS,
      (now) => this.#checkAll(now),
      () => holds.hasGroups,
    );
  }

  /** Call it when the group's creation or deletion is committed. `done` gets true once all nodes keep its messages. */
  announce(group: string, done?: (ok: boolean) => void): void {
    this.#publish(group, { isOverdue: false }, (hold) => {
      if (hold === null) done?.(false);
      else if (done !== undefined) this.spread.confirm(hold, done);
    });
  }

  #checkAll(now: number): void {
    const { holds, keys } = this.#store;
    if (holds.byGroup.size === 0 && keys.ofGroups.size === 0) return;
    const groups = new Set([...holds.backlogs].map(({ hold }) => hold.group));
    for (const { channel, count } of keys.ofGroups) if (count > 0) groups.add(channel.slice(GROUP_PREFIX.length));
    for (const group of groups) if (!new GroupStorage(this.#parts, group).isOwned) groups.delete(group);
    for (const group of this.#checked.keys()) if (!groups.has(group)) this.#checked.delete(group);
    for (const group of groups) this.#check(group, now);
    holds.forgetDeletedBefore(this.#store.stampAt(now - DELETED_KEPT_MS));
    this.spread.gossip();
  }

  #check(group: string, now: number): void {
    const storage = new GroupStorage(this.#parts, group);
    storage.confirmLedger();
    const known = this.#store.holds.byGroup.get(group);
    if (known?.mode === 'deleted' && storage.read() === null)
      for (const key of storage.recheckKeys) storage.removeRecheck(key);
    const last = this.#checked.get(group);
    if (last?.version === null) return;
    const stamp = this.#stampOf(group);
    const since = last?.stamp === stamp ? last.since : now;
    const isOverdue = now - since >= GRACE_MS && stamp < this.#store.stampAt(now) - ABANDONED_MS * STAMPS_PER_MS;
    const isUnchanged = last?.stamp === stamp && last.version === known?.version;
    if (isUnchanged && (!isOverdue || known.mode === 'abandoned')) return;
    const checked: Checked = { stamp, since, version: null };
    this.#checked.set(group, checked);
    this.#publish(group, { isOverdue }, (hold) => {
      checked.version = hold?.version ?? 0;
    });
  }

  #stampOf(group: string): number {
    const keys = this.#store.keys.of(GROUP_PREFIX + group);
    return Math.max(keys?.newestOf('settings')?.stamp ?? 0, keys?.newestOf('ledger')?.stamp ?? 0);
  }

  /** `done` gets null if there is nothing to publish, or this node no longer owns the group. */
  #publish(group: string, { isOverdue }: { readonly isOverdue: boolean }, done: (hold: Hold | null) => void): void {
    const storage = new GroupStorage(this.#parts, group);
    const stamp = this.#stampOf(group);
    const hold = this.#holdOf(group, storage.read(), stamp, isOverdue);
    // wait for the commit, because a failover could lose an uncommitted acknowledgement, whose messages are then needed again
    const publishIfCommitted = (): void => {
      if (hold === null || !storage.isOwned) return done(null);
      if (!this.#isCommitted(group, stamp)) return void this.#parts.timers.after(RETRY_MS, publishIfCommitted);
      this.spread.publish(hold);
      done(hold);
    };
    publishIfCommitted();
  }

  #isCommitted(group: string, stamp: number): boolean {
    const { entries } = this.#store;
    const channel = this.#store.channel(GROUP_PREFIX + group);
    const firstWaiting = channel?.at(entries.indexOfUndelivered(channel));
    return firstWaiting === undefined || entries.stampOf(firstWaiting) > stamp;
  }

  #holdOf(group: string, saved: SavedGroup | null, stamp: number, isOverdue: boolean): Hold | null {
    const store = this.#store;
    const known = store.holds.byGroup.get(group);
    const version = Math.max(stamp, (known?.version ?? 0) + 1);
    const stampNow = store.stampAt(this.#parts.slices.now);
    if (saved === null) {
      // If nothing is stored here, the group is not necessarily deleted. It may still arrive from a node that was down
      // or has restored a backup.
      const isDeleted = stamp > 0 || isOverdue;
      return isDeleted ? { group, version: Math.max(version, stampNow), mode: 'deleted', ...NOTHING } : null;
    }
    const { choice, whenFull = 'drop' } = saved.settings;
    const isAbandoned = isOverdue || (known?.mode === 'abandoned' && stamp < known.version);
    // while the group had no active hold, its empty channels expired as usual, so older losses have left no trace
    const wasKept = known?.mode === 'drop' || known?.mode === 'refuse';
    // a lone node's new group needs nothing older, and must not report a loss to the same group in a running cluster
    const isNewAlone = store.lone.isAlone && known?.mode !== 'abandoned';
    const lostUpTo =
      wasKept || isNewAlone ? 0 : Math.max(0, stampNow - store.options.emptyChannelTtlMs * STAMPS_PER_MS);
    return {
      group,
      // a lone node only counts its versions, so that its hold loses against that of a running cluster
      version: store.lone.isAlone && !isAbandoned ? (known?.version ?? 0) + 1 : version,
      mode: isAbandoned ? 'abandoned' : whenFull,
      choice,
      ...neededBy(saved, this.#recheckedFrom(group, saved), this.#parts.options.table.slots),
      lostUpTo,
    };
  }

  /** The stamp from which the group's rechecks still have to read; infinity if they are finished. */
  #recheckedFrom(group: string, { ledger }: SavedGroup): number {
    const saved = ledger.ahead ?? ledger;
    const storage = new GroupStorage(this.#parts, group);
    const ranges = storage.recheckKeys.map((key) => saved.rechecks?.[key] ?? rangeOf(storage.readRecheck(key), saved));
    return Math.min(...ranges.filter((range) => !isEmptyRange(range)).map(({ after }) => after.stamp));
  }
}

function neededBy({ ledger }: SavedGroup, recheckedFrom: number, slots: number): Pick<Hold, 'from' | 'earlier'> {
  const { upTo, open } = ledger.ahead ?? ledger;
  const skipped = ledger.ahead?.skipped.map(([channel, { stamp }]) => ({ stamp, rank: slotOf(channel, slots) }));
  let from = upTo.rank === placeAfter(upTo.stamp).rank ? upTo.stamp + 1 : upTo.stamp;
  const earlier = new Map<number, Hold['earlier'][number]>();
  for (const place of skipped ? [...readRecords(open), ...skipped].sort(comparePlaces) : readRecords(open)) {
    const slot = slotOfPlace(place);
    if (earlier.has(slot)) continue;
    if (earlier.size === EARLIER_SLOTS_MAX) {
      from = place.stamp;
      break;
    }
    earlier.set(slot, { slot, from: place.stamp });
  }
  const beforeRechecks = [...earlier.values()].filter((one) => one.from < recheckedFrom);
  return { from: Math.min(from, recheckedFrom), earlier: beforeRechecks };
}
