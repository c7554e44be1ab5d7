/**
 * Delivers committed entries to readers, and answers publishers. The entries of a channel are delivered in order ("One order" in
 * docs/design/channels.md), so one that is not committed yet blocks those after it. An entry that arrives late, as after a partition, is
 * delivered as soon as it is committed. A publisher gets its answer only after its message was delivered. Throughout,
 * `s` is an entry's number in its log, and a channel's `part` is its share of one log.
 */

import type { AppendResult, Entry } from '../../../wire/entry/entry.js';
import { assert } from '../../runtime/errors.js';
import { appended } from '../../runtime/memory/appended.js';
import { Deque } from '../../runtime/memory/deque.js';
import { NumberedList } from '../../runtime/memory/numbered-list.js';
import { type Gap, MOVED_IN_DOUBT, TIMED_OUT } from '../append.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { Retention } from '../retention/retention.js';
import type { Channel } from '../storage/channel.js';
import type { ChannelPart } from '../storage/channel-part.js';
import type { ParentSlot, SlotLog } from '../storage/log.js';
import type { ChannelStore } from '../storage/store.js';
import type { Copies } from './copies.js';
import type { SyncBarrier } from './sync-barrier.js';
import type { WaitingPublish } from './waiting-publish.js';

/** Shared, so it must not be changed. `appended` returns a new list in place of an empty one. */
const NO_ENTRIES: Entry[] = [];

/** In a channel of up to this many entries, `#skipUnread` would save nothing. */
const SHORT_CHANNEL_ENTRIES = 8;

export class Delivery {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #retention: Retention;
  readonly #barrier: SyncBarrier | null;
  readonly #health: Pick<ClusterHealth, 'claimDoubt'>;
  readonly #ports: ChannelsPorts;
  /** Logs whose commit index may advance. Invariant: a log is here exactly while its `needsRecheck` is set. */
  #toRecheck: SlotLog[] = [];
  /** Channels that are behind: they may have undelivered entries besides the waiting publishes, so `#catchUp` must scan them. */
  #behind = new Set<Channel>();
  /** Channels that stay behind until more of their slot is committed. */
  readonly #blocked = new Map<ParentSlot, Set<Channel>>();
  /** Uncommitted publishes, by their log's `queueNumber` (0: no queue). Invariant: in log order, and never empty. */
  readonly #uncommitted = new NumberedList<Deque<WaitingPublish>>();
  /** Publishes to answer once readers have their messages. Readers are served first, because answers take longest to write. */
  #toAnswer: WaitingPublish[] = [];
  /** Gap notices that readers get before the next message. */
  readonly #gaps = new Map<Channel, Gap>();
  /** The channels in `#gaps` that lack entries. The others only have a late deletion, which patterns report themselves. */
  readonly #lackingEntries = new Set<Channel>();
  /** Messages of `#outgoingChannel` that readers get together. */
  #outgoing = NO_ENTRIES;
  #outgoingChannel: Channel | null = null;
  /** Invariant: the number of unanswered publishes in `#uncommitted` and `#toAnswer`. */
  #inFlight = 0;
  /** Invariant: the sum of `workBytes` in `#uncommitted`. */
  #uncommittedWorkBytes = 0;
  #committed = 0;
  #hedges = 0;

  constructor(
    store: ChannelStore,
    copies: Copies,
    retention: Retention,
    barrier: SyncBarrier | null,
    health: Pick<ClusterHealth, 'claimDoubt'>,
    ports: ChannelsPorts,
  ) {
    this.#store = store;
    this.#copies = copies;
    this.#retention = retention;
    this.#barrier = barrier;
    this.#health = health;
    this.#ports = ports;
  }

  get inFlight(): number {
    return this.#inFlight;
  }

  get uncommittedWorkBytes(): number {
    return this.#uncommittedWorkBytes;
  }

  get counters() {
    return { committed: this.#committed, hedges: this.#hedges, inFlight: this.#inFlight };
  }

  get hasWork(): boolean {
    return this.#toRecheck.length > 0 || this.#behind.size > 0 || this.#gaps.size > 0;
  }

  /** Some channel has entries from other nodes that are not delivered yet. */
  get isBehind(): boolean {
    if (this.#behind.size > 0) return true;
    for (const channels of this.#blocked.values()) for (const { isBehind } of channels) if (isBehind) return true;
    return false;
  }

  get oldestUncommittedStamp(): number {
    let stamp = Number.POSITIVE_INFINITY;
    for (const [, pending] of this.#uncommitted) stamp = Math.min(stamp, pending.peek()!.stamp);
    return stamp;
  }

  /** Call it when a peer has confirmed more of the log, or when its holders have changed. */
  recheckCommit(log: SlotLog): void {
    if (log.needsRecheck || !log.slot.isServed) return;
    log.needsRecheck = true;
    this.#toRecheck.push(log);
  }

  onEntryReceived(channel: Channel): void {
    if (!channel.slot.isServed) return;
    channel.setBehind(true);
    this.#behind.add(channel);
  }

  onServed(channel: Channel): void {
    channel.resetDelivered();
    if (channel.isBehind) this.#behind.add(channel);
  }

  onAppended(publish: WaitingPublish): void {
    const { log } = publish;
    assert(publish.s > log.committed, 'an entry is not committed before it is appended');
    log.queueNumber ||= this.#uncommitted.add(new Deque());
    this.#uncommitted.get(log.queueNumber)!.push(publish);
    this.#uncommittedWorkBytes += publish.workBytes;
    this.#inFlight++;
    this.recheckCommit(log);
  }

  hasUncommitted(log: SlotLog): boolean {
    return log.queueNumber > 0;
  }

  #takeFirst(pending: Deque<WaitingPublish>): WaitingPublish {
    const publish = pending.shift()!;
    this.#uncommittedWorkBytes -= publish.workBytes;
    return publish;
  }

  #deleteQueue(log: SlotLog): void {
    this.#uncommitted.delete(log.queueNumber);
    log.queueNumber = 0;
  }

  /** A publisher has again sent a message that this node already holds, and may have delivered. */
  onDuplicate(publish: WaitingPublish, now: number): void {
    this.#inFlight++;
    this.#answerOrWait(publish, now);
  }

  /** Readers of the channel miss entries that will not come. */
  addGap(channel: Channel, now: number): void {
    this.#queueGap(channel, channel.removalReason, now);
    this.#lackingEntries.add(channel);
  }

  #queueGap(channel: Channel, reason: Gap['reason'], now: number): void {
    if (channel === this.#outgoingChannel) this.#flushOutgoing(now);
    // entries that are missing in several logs make one gap
    this.#gaps.set(channel, { reason, position: channel.head() });
  }

  #reportGap(channel: Channel, now: number): void {
    const gap = this.#gaps.get(channel);
    if (gap === undefined) return;
    this.#gaps.delete(channel);
    const lacksEntries = this.#lackingEntries.delete(channel);
    // a clear among the missed entries may have become known only after the gap
    this.#ports.gapFound(channel.name, channel.removalReason === 'reset' ? { ...gap, reason: 'reset' } : gap, now);
    if (lacksEntries) this.#store.lateArrivals.onMissed(channel, channel.removedStamp || channel.lastStamp);
  }

  /** Commits what enough nodes hold by now, and delivers it. */
  advance(now: number): void {
    const { requiredHolders, self } = this.#copies;
    for (const log of this.#toRecheck) {
      const hasAdvanced = log.slot.isServed && log.commit(requiredHolders, self.id, this.#commitLimitOf(log));
      if (!hasAdvanced) continue;
      this.#deliverOwnEntries(log, now);
      if (this.#blocked.size === 0) continue;
      for (const channel of this.#blocked.get(log.slot) ?? []) if (channel.isBehind) this.#behind.add(channel);
      this.#blocked.delete(log.slot);
    }
    for (const log of this.#toRecheck) log.needsRecheck = false;
    this.#toRecheck = [];
    if (this.#behind.size > 0) {
      for (const channel of this.#behind) if (channel.slot.isServed) this.#catchUp(channel, now);
      // a new set is cheaper for the garbage collector than an old one that is reused: see numbered-list.ts
      this.#behind = new Set();
    }
    this.#flushOutgoing(now);
    if (this.#gaps.size > 0) for (const channel of this.#gaps.keys()) this.#reportGap(channel, now);
    const publishes = this.#toAnswer;
    this.#toAnswer = [];
    for (const publish of publishes) this.#answerOrWait(publish, now);
  }

  /** The last entry that may be committed. Later ones are not in another zone yet, or not on this node's disk. */
  #commitLimitOf(log: SlotLog): number {
    const limit = this.#copies.otherZones.committableUpTo(log);
    if (this.#barrier === null || !this.#copies.commitsAwaitSync) return limit;
    const syncedEnd = this.#barrier.syncedEndOf(log, () => this.recheckCommit(log));
    return Math.min(limit, syncedEnd);
  }

  /** The usual case: what this process appended is delivered in the order in which it was appended. */
  #deliverOwnEntries(log: SlotLog, now: number): void {
    const pending = this.#uncommitted.get(log.queueNumber);
    if (pending === undefined) return;
    for (let next = pending.peek(); next !== undefined && next.s <= log.committed; next = pending.peek()) {
      this.#takeFirst(pending);
      this.#committed++;
      this.#toAnswer.push(next);
      const { channel, s, stamp } = next;
      this.#passToWatcher(next);
      // A publish that has already got an error may be committed only after a very long partition. By then its entry may have
      // expired, and so may a deletion of it. So the entry goes through `#catchUp`, like an entry from a peer.
      if (next.isAnswered && stamp < this.#store.stampAt(now - channel.limits.ageMs)) this.onEntryReceived(channel);
      // if earlier entries wait for delivery, `#catchUp` delivers this one after them
      if (channel.isBehind) continue;
      const part = channel.partOf(log);
      if (channel.hasDuplicates && this.#mustSkip(channel, this.#store.entries.addressOf(channel, log, s))) {
        this.#skip(channel, part, s, now);
      } else if (channel.setDelivered(part, s, stamp)) this.#deliver(channel, next.toEntry(), now);
    }
    if (pending.length === 0) this.#deleteQueue(log);
  }

  #passToWatcher(publish: WaitingPublish): void {
    const { commits } = this.#ports;
    if (publish.isWatched || !commits?.watches(publish.channel.name)) return;
    publish.isWatched = true;
    commits.onCommitted(publish.toEntry());
  }

  /** Delivers everything that is committed and not blocked, in the channel's order. */
  #catchUp(channel: Channel, now: number): void {
    const { entries, deletions } = this.#store;
    const isDelivered = (address: number): boolean => entries.isDelivered(channel, address);
    const hasReaders = this.#ports.hasReaders(channel.name);
    const hasRemovedUndelivered = this.#retention.removeLongExpired(channel, now);
    if (hasRemovedUndelivered && !channel.isBeingTakenOver) this.addGap(channel, now);
    // a feed that stayed before the removed entries would get a gap for them from the next owner
    else if (hasRemovedUndelivered && hasReaders) this.#ports.positionMoved(channel.name, channel.head(), now);
    if (channel.length > SHORT_CHANNEL_ENTRIES && (!hasReaders || channel.isBeingTakenOver))
      this.#skipUnread(channel, hasReaders, now);
    let isBehind = false;
    let isBlocked = false;
    for (let i = entries.indexOfUndelivered(channel); i < channel.length; i++) {
      const address = channel.at(i)!;
      const part = entries.partAt(channel, address);
      const { s, stamp, previous } = this.#store.entryAt(channel, address);
      const { log } = part;
      if (s <= part.deliveredUpTo) continue;
      const isCommitted = s <= log.committed;
      // an uncommitted entry blocks those after it, unless readers are already past its place
      if (!isCommitted && stamp > channel.deliveredStamp) isBlocked = true;
      if (!isCommitted || isBlocked) {
        // publishes that wait for their commit do not count, because `#deliverOwnEntries` delivers them
        const firstWaiting = this.#uncommitted.get(log.queueNumber)?.peek();
        isBehind ||= isCommitted || firstWaiting === undefined || s < firstWaiting.s;
        continue;
      }
      // if readers lack the channel's previous entry in this log, retention has removed it
      const lackedPrevious = channel.setDelivered(part, previous);
      if (lackedPrevious) this.addGap(channel, now);
      // readers would apply a late deletion to newer messages that they already have, so they must start over
      const isLateDeletion = channel.hasDeletions && deletions.isLate(channel, i, isDelivered);
      if (isLateDeletion) this.#queueGap(channel, 'reset', now);
      if (this.#mustSkip(channel, address)) this.#skip(channel, part, s, now);
      else {
        channel.setDelivered(part, s, stamp);
        if (hasReaders)
          this.#deliver(channel, entries.at(address).toEntry(log.id, channel.name, channel.othersInHead(log)), now);
      }
    }
    for (const part of isBehind ? [] : channel.parts) {
      // other nodes have removed the last entries of this log before they came here
      const endsWithHole =
        part.last > part.deliveredUpTo && entries.addressOf(channel, part.log, part.last) === undefined;
      if (endsWithHole && channel.setDelivered(part, part.last)) this.addGap(channel, now);
    }
    channel.setBehind(isBehind);
    if (isBehind) this.#blocked.set(channel.slot, (this.#blocked.get(channel.slot) ?? new Set()).add(channel));
    else this.#ports.onReadable?.();
  }

  /**
   * Marks committed entries as delivered without decoding them, because no live reader would get them. If readers are waiting,
   * the last entry (or all from the end marker on) is left to deliver, so that their feed sees whether the channel has ended.
   */
  #skipUnread(channel: Channel, hasReaders: boolean, now: number): void {
    const { entries } = this.#store;
    if (channel.parts.some(({ log, last, deliveredUpTo }) => last > deliveredUpTo && last > log.committed)) return;
    let index = hasReaders ? channel.length - 1 : channel.length;
    while (hasReaders && channel.hasEnded && index > 0 && !entries.at(channel.at(index)!).isEnd) index--;
    if (index === 0) return;
    const stamp = entries.stampOf(channel.at(index - 1)!);
    for (const part of channel.parts) {
      const next = entries.firstOf(channel, part.log, index);
      channel.setDelivered(part, next === undefined ? part.last : entries.at(next).previous, stamp);
    }
    if (hasReaders) this.#ports.positionMoved(channel.name, channel.head(), now);
  }

  /** Whether the entry is a duplicate of one that readers have, or a deleted message that they need not see. */
  #mustSkip(channel: Channel, address: number | undefined): boolean {
    if (address === undefined) return false;
    const { entries } = this.#store;
    if (entries.at(address).isVoid) return true;
    return this.#store.deduplicator.isRepeat(channel, address, (other) => entries.isDelivered(channel, other));
  }

  /** Moves readers past an entry that they do not get. */
  #skip(channel: Channel, part: ChannelPart, s: number, now: number): void {
    channel.setDelivered(part, s);
    this.#flushOutgoing(now);
    this.#reportGap(channel, now);
    this.#ports.positionMoved(channel.name, channel.head(), now);
  }

  #deliver(channel: Channel, entry: Entry, now: number): void {
    if (channel !== this.#outgoingChannel) {
      this.#flushOutgoing(now);
      this.#outgoingChannel = channel;
    }
    if (this.#gaps.size > 0) this.#reportGap(channel, now);
    this.#outgoing = appended(this.#outgoing, entry);
  }

  #flushOutgoing(now: number): void {
    if (this.#outgoing.length === 0) return;
    const entries = this.#outgoing;
    this.#outgoing = NO_ENTRIES;
    this.#ports.deliver(this.#outgoingChannel!, entries, now);
  }

  // answers to publishers

  #answerOrWait(publish: WaitingPublish, now: number): void {
    const { channel, log, s, isAnswered } = publish;
    if (isAnswered) return;
    const copies = log.copiesOf(s);
    // if the publisher sent the message again, it may have been delivered long ago and have lost a copy since
    const hasCopies = copies >= this.#copies.requiredHolders && this.#copies.otherZones.heldUpTo(log) >= s;
    const isStored = hasCopies && (channel.findPart(log)?.deliveredUpTo ?? 0) >= s;
    const isClaim = publish.request.entry.ifAbsent;
    if (!isStored || (isClaim && !this.#copies.isHeldByMembers(log, s))) return void this.#toAnswer.push(publish);
    // Members may have become absent while a claim waited. If they were a deployment, the commit has stopped waiting for them, so
    // they may grant the key too. The owner decides again when the claim is retried.
    const isInDoubt = isClaim && this.#health.claimDoubt(now) !== 'none';
    this.#answer(publish, isInDoubt ? MOVED_IN_DOUBT : publish.success(copies));
  }

  #answer(publish: WaitingPublish, result: AppendResult): void {
    if (publish.isAnswered) return;
    publish.isAnswered = true;
    this.#inFlight--;
    assert(this.#inFlight >= 0, 'only publishes in flight are answered');
    publish.request.done(result);
  }

  get hasWaitingPublishes(): boolean {
    return this.#uncommitted.size > 0 || this.#toAnswer.length > 0;
  }

  /**
   * If entries are not committed in time, one more node gets a copy of them. As with a hedged request, that node's
   * confirmation can stand in for the one that is late.
   */
  hedge(now: number): void {
    for (const [, pending] of this.#uncommitted) {
      const { since, log, s } = pending.peek()!;
      if (!this.#copies.addCopyIfLate(log, s, now - since, now)) continue;
      this.#hedges++;
      this.#copies.replicateSlot(this.#store.slot(log.slot.number), now);
    }
  }

  /** Answers `timeout` to publishes that have waited too long. Their messages may still be delivered. */
  expire(now: number): void {
    const cutoff = now - this.#store.options.ackTimeoutMs;
    for (const [, pending] of this.#uncommitted) {
      for (let i = pending.first; i < pending.end && pending.at(i)!.since <= cutoff; i++)
        this.#answer(pending.at(i)!, TIMED_OUT);
    }
    this.#answerWaiting(({ since }) => since <= cutoff, TIMED_OUT);
  }

  /** Other nodes may take over this node's slots soon, so publishers must retry to learn the outcome. */
  onLeaseLapsed(): void {
    for (const [, pending] of this.#uncommitted)
      for (let i = pending.first; i < pending.end; i++) this.#leaveToNextOwner(pending.at(i)!);
    this.#answerWaiting(() => true, MOVED_IN_DOUBT);
  }

  /**
   * Other nodes own some of this node's slots now. It cannot tell whether the waiting publishes will be committed, so their
   * publishers have to send them again to the new owners.
   */
  onSlotsLost(): void {
    const isLost = ({ number }: ParentSlot): boolean => !this.#copies.owns(number);
    for (const slot of this.#blocked.keys()) if (isLost(slot)) this.#blocked.delete(slot);
    for (const [, pending] of this.#uncommitted) {
      const { log } = pending.peek()!;
      if (!isLost(log.slot)) continue;
      while (pending.length > 0) this.#leaveToNextOwner(this.#takeFirst(pending));
      this.#deleteQueue(log);
    }
    this.#answerWaiting(({ channel }) => isLost(channel.slot), MOVED_IN_DOUBT);
  }

  /**
   * Notifies the watcher now. The next owner may commit the entry, but a node's watcher sees only entries that the same
   * node has appended.
   */
  #leaveToNextOwner(publish: WaitingPublish): void {
    this.#passToWatcher(publish);
    this.#answer(publish, MOVED_IN_DOUBT);
  }

  #answerWaiting(isDue: (publish: WaitingPublish) => boolean, result: AppendResult): void {
    for (const publish of this.#toAnswer) if (isDue(publish)) this.#answer(publish, result);
    this.#toAnswer = this.#toAnswer.filter(({ isAnswered }) => !isAnswered);
  }
}
