/**
 * Periodic work on keys. The owner removes expired keys, and hides or removes bound keys (`while: 'connected'`) whose
 * user is absent. It also settles disputes: values on which readers may disagree, because two owners stored them. Every
 * node erases duplicates of deleted messages, expires old tombstones, and warns before keys are refused.
 * See docs/design/keys.md.
 */

import { type Entry, messageIdOf, type NewMessage } from '../../../wire/entry/entry.js';
import { newEntry, STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { laterVersion, stampOf, stampOfVersion, versionAfter, versionOf } from '../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import { COST } from '../../runtime/slices.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { Copies } from '../replication/copies.js';
import type { SlotChecks } from '../replication/slot-checks.js';
import { writesOfMessage } from '../storage/edits.js';
import { claimedValueOf } from '../storage/keys/claims.js';
import type { Dispute } from '../storage/keys/key-store.js';
import type { Keys, Newest } from '../storage/keys/keys.js';
import { formatSettles, type RankedWrite, rankOf, winnerOf, withRank } from '../storage/keys/settlements.js';
import { entryOfValue, type StoredWrite, writesOfKey } from '../storage/keys/values.js';
import type { ChannelStore } from '../storage/store.js';
import type { Owner } from './owner.js';

/** A bound value is kept at least this long, because the report that its user has joined may still be on its way. */
const BOUND_GRACE_MS = 1_000;
/** After a fault has ended, users have this long to reconnect before their bound keys are removed. */
const RECONNECT_MS = 30_000;
/** A hidden value is removed after this time even if the cluster has not recovered. */
const HIDDEN_MS_MAX = 3_600_000;
/** A dispute waits this long, so that the rest of the other owner's log can arrive first. */
const DISPUTE_WAIT_MS = 1_000;
/** An erased value waits this long for its deletion. */
const DELETION_WAIT_MS = 1_000;
const WARNING_INTERVAL_MS = 10 * 60_000;
const TOMBSTONES_EVICTED =
  'removals fill their eighth of --history-memory while several nodes are away, so keys that only those nodes have may come back with them; bring them back soon, or raise it';

/** The data of a message that removes its key. */
const NO_VALUE = 'null';

type OwnMessage = Omit<NewMessage, 'explicitId' | 'publisher' | 'seq'>;

interface UpkeepPorts
  extends Pick<
    ChannelsPorts,
    'slices' | 'slotOf' | 'random' | 'timeAt' | 'isTimeKnown' | 'presenceOf' | 'log' | 'warn'
  > {
  readonly health: ClusterHealth;
  readonly slotChecks: SlotChecks;
  isReadable(channel: string): boolean;
}

export class KeyUpkeep {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #owner: Owner;
  readonly #ports: UpkeepPorts;
  readonly #run: () => void;
  /** When this node first saw each bound value whose stamp lay in the future. */
  readonly #seenAt = new WeakMap<Newest, number>();
  /** Hidden values whose users have had time to reconnect. They are kept only in case a forgotten node returns with them. */
  readonly #abandoned = new WeakSet<Newest>();
  #nextWarningAt = 0;
  #disputesBlockedAt = 0;

  constructor(store: ChannelStore, copies: Copies, owner: Owner, ports: UpkeepPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#owner = owner;
    this.#ports = ports;
    this.#run = ports.slices.job(() => this.#work());
  }

  /** Call it about once a second. */
  sweep(now: number): void {
    const { wasUsed, oldestTombstone } = this.#store.keys;
    if (!wasUsed && oldestTombstone === undefined && !this.#store.deletions.hasUncheckedIds) return;
    this.#run();
    this.#warnIfNearlyFull(now);
    const hasEvictedTombstones = this.#store.keys.takeTombstonesEvicted();
    if (hasEvictedTombstones && this.#ports.health.mayLackEntries) this.#ports.warn?.(TOMBSTONES_EVICTED);
  }

  get #now(): number {
    return this.#ports.slices.now;
  }

  *#work(): Generator<number, void> {
    const { keys } = this.#store;
    yield* this.#settleDisputes();
    yield* this.#settleEarlyErasures();
    yield* this.#eraseDuplicates();
    for (const ofChannel of keys.withBound) {
      for (const value of [...ofChannel.bound]) {
        if (!this.#ports.isReadable(ofChannel.channel)) break;
        const change = this.#changeOfBound(ofChannel, value);
        if (change === 'remove') this.#remove(ofChannel, value);
        else if (change !== null)
          this.#change(value, { ...this.#repetitionOf(ofChannel, value), hidden: change === 'hide' });
        yield change === null ? COST.check : COST.send;
      }
    }
    if (!this.#ports.isTimeKnown()) return;
    for (const ofChannel of keys.withExpiringKeys) yield* this.#removeExpired(ofChannel);
    yield* this.#expireTombstones();
  }

  /** Even one failed node counts, because erasing cannot be undone. */
  #eraseDuplicates(): Generator<number, void> {
    const { health, slotChecks } = this.#ports;
    return this.#store.deletions.eraseDuplicates(
      () => health.isLinkedToAll(this.#now),
      ({ slot }, at) => slotChecks.confirm(this.#store.slot(slot.number), at, this.#now),
    );
  }

  *#settleDisputes(): Generator<number, void> {
    const { disputes } = this.#store.keys;
    const { health } = this.#ports;
    // Nodes that are down may have deleted or replaced a disputed value. Readers would see it until those nodes return.
    // Time without a lease does not count either, because no node may have been able to settle disputes then.
    if (health.mayLackEntries || this.#copies.refusesPublishes || !health.lease.isValid(this.#now))
      this.#disputesBlockedAt = this.#now;
    // this node may be taking the channel over, so it keeps the dispute for as long as takeover.ts waits for entries
    const disputeTtlMs = this.#store.options.extraCopyMs;
    for (const [name, dispute] of disputes) {
      const waitedMs = this.#now - Math.max(dispute.since, this.#disputesBlockedAt);
      if (!this.#copies.table || waitedMs < DISPUTE_WAIT_MS) continue;
      if (!this.#ports.isReadable(dispute.channel)) {
        if (waitedMs > disputeTtlMs) disputes.delete(name);
      } else if (dispute.key === undefined) this.#settleEdit(name, dispute);
      else this.#settleKey(name, dispute.key, dispute);
      yield COST.send;
    }
  }

  /**
   * Publishes a removal for each erased value whose deletion has not come. Unlike a gap, the removal also reaches
   * readers that resume later. A copy keeps the erasure while it is the key's newest entry, in case it takes over.
   */
  *#settleEarlyErasures(): Generator<number, void> {
    const { keys, deletions } = this.#store;
    for (const erasure of deletions.earlyErasures) {
      const { channel, key, user, version, since, owesGap } = erasure;
      const newest = keys.of(channel)?.newestOf(key);
      const isCurrent = newest?.version === version && newest.length === 0;
      const canPublish = this.#ports.isReadable(channel) && !this.#copies.refusesPublishes;
      const isDue = canPublish && this.#now - since >= DELETION_WAIT_MS;
      if (isDue && owesGap) this.#store.addGap(channel, this.#now);
      if (isDue && (isCurrent || newest === undefined))
        this.#change({ version, settles: newest?.settles }, { channel, user, key, data: NO_VALUE });
      const isObsolete = !isCurrent && !this.#copies.owns(this.#ports.slotOf(channel));
      if (isDue || isObsolete) deletions.earlyErasures.delete(erasure);
      yield isDue ? COST.send : COST.check;
    }
  }

  #isNewest({ channel }: Keys, value: Newest): boolean {
    return this.#store.keys.of(channel)?.newestOf(value.key) === value;
  }

  /** Republishes the winning value with a higher version than any reader has, so that all readers agree. */
  #settleKey(name: string, key: string, { channel, user, version, value, isReview }: Dispute): void {
    const store = this.#store;
    const keys = store.keys.of(channel);
    const newest = keys?.newestOf(key);
    const clearedStamp = store.channel(channel)?.clearedStamp ?? 0;
    const writes = writesOfKey(store, channel, key);
    const best = winnerOf(writes, clearedStamp);
    const isNewestBest = best?.version === newest?.version;
    if (isReview && (isNewestBest || newest?.settles === undefined)) return void store.keys.disputes.delete(name);
    if (newest?.isHidden && isNewestBest) {
      // the dispute waits until the value is shown again or removed, but all readers have to hide it meanwhile
      if (newest.version >= version) return;
      const settles = this.#formatSettles(channel, rankOf(newest), writes);
      return this.#publishAfter(version, { ...this.#repetitionOf(keys!, newest), hidden: true, settles });
    }
    store.keys.disputes.delete(name);
    // there is no winner if the key's only entry reused an earlier message's id; readers that got it need a removal
    const winner = withHiddenData(value ?? this.#valueOf(channel, key, best));
    const message = { channel, user, key, data: NO_VALUE, ...winner, ifAbsent: false, kind: undefined };
    const repeats = winner === undefined || winner.data === NO_VALUE ? undefined : (winner.repeats ?? winner.id);
    const rank = winner === undefined ? versionOf(clearedStamp, /* log */ '') : rankOfEntry(winner);
    const settles = this.#formatSettles(channel, rank, writes);
    this.#publishAfter(laterVersion(version, newest?.version), { ...message, repeats, settles });
  }

  /** The entry of the best write. Among rival publishes with `ifAbsent`, claims.ts picks the winner. */
  #valueOf(channel: string, key: string, best: StoredWrite | undefined): Entry | undefined {
    const found = best?.read().toEntry(best.log, channel, '');
    return (found?.ifAbsent ? claimedValueOf(this.#store, channel, key) : undefined) ?? found;
  }

  /** Like `#settleKey`, for the edits of a message. */
  #settleEdit(name: string, { channel, replaces, user, version, isReview }: Dispute): void {
    const store = this.#store;
    store.keys.disputes.delete(name);
    const stored = store.channel(channel);
    const writes = stored === undefined ? [] : writesOfMessage(store, stored, user, replaces!);
    const best = winnerOf(writes, stored?.clearedStamp ?? 0);
    if (best === undefined) return;
    const highest = writes.reduce((latest, write) => laterVersion(latest, write.version), '');
    // readers show the edit with the highest version, and history shows the last one
    if (isReview && best.version === highest && best === writes[0]) return;
    const edit = best.read().toEntry(best.log, channel, '');
    const settles = this.#formatSettles(channel, rankOf(best), writes);
    this.#publishAfter(laterVersion(version, highest), { ...edit, kind: undefined, settles });
  }

  #formatSettles(channel: string, rank: string, writes: readonly RankedWrite[]): string {
    return formatSettles(rank, this.#store.slot(this.#ports.slotOf(channel)), writes);
  }

  /**
   * What must happen to a bound value; null if nothing. It is removed if its user has left. A user who is only missing may be cut off by
   * a stall or a partition, so the value is hidden, and shown again when the user is back.
   */
  #changeOfBound(keys: Keys, value: Newest): 'show' | 'hide' | 'remove' | null {
    if (!this.#isNewest(keys, value)) return null;
    const { isHidden, boundTo, stamp } = value;
    const graceEndsAt = this.#storedAt(value) + BOUND_GRACE_MS;
    const presence = this.#ports.presenceOf(keys.channel, boundTo!, graceEndsAt, this.#now);
    if (presence === 'unknown') return null;
    if (presence === 'present' && !isHidden) return null;
    const { health } = this.#ports;
    const hadNoFault = !health.hadFaultWithin(RECONNECT_MS, this.#now);
    const isCalm = hadNoFault && health.awaitsNoNodeFor(RECONNECT_MS, HIDDEN_MS_MAX, this.#now);
    // a forgotten node that returns ends the calm, because its link opens before it can report a user
    if (presence === 'present') return isCalm && this.#abandoned.has(value) ? 'remove' : 'show';
    if (isCalm && isHidden) this.#abandoned.add(value);
    const isWhole = hadNoFault && health.isWholeFor(RECONNECT_MS, this.#now);
    const isOverdue = isHidden && this.#ageOf(stamp) >= HIDDEN_MS_MAX;
    if (presence === 'left' || isWhole || isOverdue) {
      this.#ports.log('keys', `removing a bound key of ${JSON.stringify(keys.channel)}; its user: ${presence}`);
      return 'remove';
    }
    return isHidden ? null : 'hide';
  }

  /**
   * When the value was stored. If its stamp is in the future because the clock has gone back, this uses the time at
   * which the node first saw the value.
   */
  #storedAt(value: Newest): number {
    const ageMs = this.#ageOf(value.stamp);
    if (ageMs < 0 && !this.#seenAt.has(value)) this.#seenAt.set(value, this.#now);
    return this.#seenAt.get(value) ?? this.#now - ageMs;
  }

  #repetitionOf(keys: Keys, value: Newest): OwnMessage {
    const entry = entryOfValue(this.#store, keys, value);
    const { channel, user, data, tagged } = entry;
    const repeats = tagged!.repeats ?? messageIdOf(entry);
    return { channel, user, data, key: value.key, while: tagged!.while, repeats };
  }

  #remove({ channel }: Keys, value: Newest): void {
    const { key, boundTo: user = '' } = value;
    this.#change(value, { channel, user, key, data: NO_VALUE });
  }

  /** Hides, shows or removes the value. If that is a settlement, the change must lose to the same absent writes. */
  #change(value: Pick<Newest, 'version' | 'settles'>, message: OwnMessage): void {
    const settles = value.settles && withRank(value.settles, this.#versionAfter(rankOf(value), message));
    this.#publishAfter(value.version, { ...message, settles });
  }

  /** Publishes with a version above `version`. `message.repeats` is the id of the original, if a value is republished. */
  #publishAfter(version: string, message: OwnMessage): void {
    this.#publish({ ...message, version: this.#versionAfter(version, message) });
  }

  #versionAfter(version: string, { data, hidden }: OwnMessage): string {
    const visibleChange = data === NO_VALUE ? 'remove' : 'show';
    const change = hidden ? 'hide' : visibleChange;
    return versionAfter(version, this.#ports.timeAt(this.#now), change);
  }

  /** Nothing waits for the answer: if the publish fails, the next round or the next owner tries again. */
  #publish(message: OwnMessage): void {
    const stored = newEntry({ ...message, explicitId: this.#ports.random.name(8), publisher: '', seq: 0 });
    // a hidden value stays in the stored bytes, but readers get `null`
    const entry = message.hidden ? { ...stored, data: NO_VALUE } : stored;
    this.#owner.append({ entry, firstTriedAt: this.#now, done: () => undefined }, this.#now);
  }

  #ageOf(stamp: number): number {
    return this.#ports.timeAt(this.#now) - stamp / STAMPS_PER_MS;
  }

  *#removeExpired(keys: Keys): Generator<number, void> {
    yield COST.check;
    const hasExpired = (version: string): boolean => {
      const ageMs = this.#ageOf(stampOfVersion(version));
      const localLimitMs = keys.limits.keyAge!;
      // another member may have a longer `keyAge`
      return ageMs >= localLimitMs && ageMs >= this.#store.limits.keyAgeMsOf(keys.channel, localLimitMs);
    };
    const { oldestVersion, channel } = keys;
    if (oldestVersion === null || !hasExpired(oldestVersion) || !this.#ports.isReadable(channel)) return;
    keys.forgetOldestVersion();
    const allOldestFirst = keys.newerThan('');
    for (const value of allOldestFirst) {
      const hasValue = value.length > 0;
      const mustStop = !this.#ports.isReadable(channel) || (hasValue && !hasExpired(value.version));
      // recomputes `oldestVersion`; an expired value counts too, because its removal may fail
      if (hasValue || mustStop) keys.lowerOldestVersion(value.version);
      if (mustStop) return;
      const isDue = hasValue && this.#isNewest(keys, value);
      if (isDue) this.#remove(keys, value);
      yield isDue ? COST.send : COST.check;
    }
  }

  /**
   * Forgets old tombstones, the entries that record a removal. They are not needed for values that this node once had,
   * because a copy that still has such a value learns of its removal from the slot summary (slot-summary.ts). A
   * tombstone only has to outrank values that this node has never seen, and there are none once all nodes have been
   * connected for a while.
   */
  *#expireTombstones(): Generator<number, void> {
    const { keys, options } = this.#store;
    // by this time former holders, which receive no removals, have discarded their copies
    const healthyTtlMs = 2 * options.formerHolderMs;
    const isWhole = this.#ports.health.isWholeFor(healthyTtlMs, this.#now);
    const keptMs = isWhole ? Math.min(healthyTtlMs, options.removedKeyTtlMs) : options.removedKeyTtlMs;
    for (let oldest = keys.oldestTombstone; oldest !== undefined; oldest = keys.oldestTombstone) {
      if (this.#ageOf(keys.read(oldest).stamp) < keptMs) return;
      keys.forget(oldest);
      yield COST.check;
    }
  }

  #warnIfNearlyFull(now: number): void {
    if (now < this.#nextWarningAt) return;
    const { keys } = this.#store;
    const [crowded] = keys.nearlyFull;
    const remedy = 'remove keys, let them expire with keyAge in --channels, or raise';
    const percent = Math.round((100 * keys.reservedBytes) / keys.reservedBytesMax);
    if (keys.isNearlyFull)
      this.#ports.warn?.(
        `keys take ${percent} % of their memory, which is half of --history-memory, and new ones are refused with keys-full: from 75 % those of the heaviest users, and at 100 % all; ${remedy} it`,
      );
    else if (crowded !== undefined)
      this.#ports.warn?.(
        `the channel ${JSON.stringify(crowded.channel)} has ${crowded.count} of its ${crowded.limits.keys} keys, and beyond that new ones are refused with keys-full; ${remedy} --keys`,
      );
    else return;
    this.#nextWarningAt = now + WARNING_INTERVAL_MS;
  }
}

function rankOfEntry(entry: Entry): string {
  return rankOf({ version: entry.version ?? versionOf(stampOf(entry), entry.logId), settles: entry.settles });
}

/** The data of a hidden `Entry` is `null`, as readers see it. Republishing that would remove the key for good. */
function withHiddenData(entry: Entry | undefined): Entry | undefined {
  return entry?.hidden ? { ...entry, data: new EntryReader().read(entry.buffer, entry.start).data } : entry;
}
