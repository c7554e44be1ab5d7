/**
 * Recognises a message that is published or stored twice: by its publisher's number (see `Producer`), or by the id that an app
 * has chosen. A publisher that gets no answer sends its message again, perhaps to another owner, so two logs may have it. History
 * then shows only the earlier entry, and hides the later one as a duplicate.
 *
 * Ids are remembered as hashes. A clearing (the deletion of a channel's whole history) changes the seed of its channel's hashes, which frees all earlier ids at once.
 */

import { type Entry, messageIdOf, type NewMessage } from '../../../wire/entry/entry.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { Slot } from '../../../wire/ids.js';
import type { RemovedUpTo } from '../../../wire/peer/push.js';
import { assert } from '../../runtime/errors.js';
import { hashOfEntryId, hashOfId, KnownIds } from '../../runtime/memory/known-ids.js';
import { RemovedIdsBySlot } from '../../runtime/memory/removed-ids.js';
import type { UserBytes } from '../../runtime/memory/user-bytes.js';
import { COST, type Slices, type Work } from '../../runtime/slices.js';
import type { EntryRequest } from '../append.js';
import { SHARDS } from '../journal/journal-layout.js';
import { ALL_MESSAGES, ASKED_ELSEWHERE, type Channel, type Deletion } from './channel.js';
import { type Entries, hasSameNumber, ownsId } from './entries.js';
import type { SlotLog } from './log.js';
import { isDuplicateOfRemoved, PRODUCER_BYTES, type Producer, recordRemoved } from './producers.js';
import { CLOCKS_DIFFER_MS } from './stamp-clock.js';

/** Another entry with the same message: its address, or `removed` if retention has removed it. */
export type OtherEntry = number | 'removed';
/** Reads an entry, and erases it first if a clearing in progress has not reached it yet. */
type EntryAt = (channel: Channel, address: number) => EntryReader;
type Identified = Omit<NewMessage, 'channel' | 'data'>;

/**
 * What happens to the id of a message that retention removes. `free`: it may be used again at once. `remember`: it stays taken for a
 * while on this node. `pass on`: it also stays taken on copies that have missed the message.
 */
type IdFate = 'free' | 'remember' | 'pass on';

/** A delayed retry of a publish is recognised across this many clearings of its channel. */
const CLEARINGS_KEPT = 8;
/** A list of this many ids is short enough to be searched at each publish. */
const UNINDEXED_IDS_MAX = 1_024;
/** The age of a forwarded request is rounded, so its `firstTriedAt` may be too early by this much. */
const ROUNDING_MS = 1;

interface Clearing {
  readonly stamp: number;
  /** See `Deletion.askedAt`. */
  readonly askedAt: number;
  readonly storedAt: number;
  /** The `clearedStamp` before it, which is the seed of the ids that it has freed. */
  readonly before: number;
}

export class Deduplicator {
  readonly #entries: Entries;
  readonly #entryAt: EntryAt;
  readonly #stampAt: (now: number) => number;
  readonly #idTtlMs: number;
  /** The journal is restored one shard of slots after the other, and the table of one shard fits into the processor's cache. */
  readonly #ids = new KnownIds(SHARDS);
  /** Removed ids are also listed by slot, to be sent to copies. */
  readonly #removedIds = new RemovedIdsBySlot();
  /** Removed ids from the journal that are not in `#ids`. Millions of them would take long to index, and expire within minutes. */
  readonly #restoredIds = new RemovedIdsBySlot();
  /** When removed ids were last forgotten; undefined before the first `sweep`. */
  #idsForgottenAt: number | undefined;
  /** Invariant: the number of producers in all channels. */
  #producers = 0;
  readonly #userOverhead: UserBytes;
  /** By the key of a user in `UserBytes`: see `forgottenSeenAt`. */
  readonly #forgottenSeenAt = new Map<number, number>();
  /** Channels that may hold duplicates of removed messages. `hideDuplicatesOfRemoved` looks for them. */
  #mayHaveDuplicates = new Set<Channel>();
  /** See `idUsedAgainAt`. */
  readonly #idUsedAgainAt = new WeakMap<Channel, number>();
  readonly #lastClearings = new WeakMap<Channel, readonly Clearing[]>();
  readonly #slices: Slices;
  /** Cleared channels whose old hashes are still being deleted, each with the `clearedStamp`s that were the seeds of those hashes. */
  readonly #freeing = new Map<Channel, Set<number>>();

  constructor(
    entries: Entries,
    idTtlMs: number,
    slices: Slices,
    entryAt: EntryAt,
    userOverhead: UserBytes,
    stampAt: (now: number) => number,
  ) {
    this.#stampAt = stampAt;
    this.#userOverhead = userOverhead;
    this.#entryAt = entryAt;
    this.#slices = slices;
    this.#idTtlMs = idTtlMs;
    this.#entries = entries;
  }

  get producers(): number {
    return this.#producers;
  }

  get heldIds(): number {
    return this.#ids.heldCount;
  }

  /** The latest `seenAt` among the user's forgotten producers. All producers that were seen later are still known. */
  forgottenSeenAt(user: string): number {
    return this.#forgottenSeenAt.get(this.#userOverhead.keyOf(user)) ?? Number.NEGATIVE_INFINITY;
  }

  // entries that are added

  /** Records a new entry of the channel. Returns the other entry of its message, or null if the message is new. */
  add(channel: Channel, entry: EntryReader, log: SlotLog, now: number): OtherEntry | null {
    let mayBeKnown = false;
    let wasRemoved = false;
    if (entry.seq > 0) {
      const producer = this.#producerOf(channel, entry, now);
      mayBeKnown = entry.seq <= producer.seq;
      wasRemoved = isDuplicateOfRemoved(producer, entry.seq, entry.stamp);
      if (!mayBeKnown) producer.seq = entry.seq;
    }
    const hasId = ownsId(entry, channel.clearedStamp);
    // a removed id alone makes no duplicate, because the owner may have forgotten it sooner than this node
    if (hasId) {
      const isShared = this.#ids.add(hashOfHeld(channel, entry), entry.slot);
      mayBeKnown ||= isShared;
    }
    if (!mayBeKnown) return null;
    const { user, publisher, seq } = entry;
    const other = this.#entries.find(channel, { user, publisher, seq, explicitId: hasId ? entry.explicitId : '' });
    if (other === undefined) return wasRemoved ? 'removed' : null;
    if (seq > 0 || log.isOwn) return other;
    if (!this.#isIdUsedAgain(entry, other, channel.limits.ageMs)) return other;
    const stamps = [entry.stamp, this.#entries.stampOf(other)];
    this.#idUsedAgainAt.set(channel, Math.max(this.idUsedAgainAt(channel), ...stamps));
    return null;
  }

  /**
   * The stamp of the channel's latest message that reused the id of an expired one which was still held here; 0 if none
   * did.
   */
  idUsedAgainAt(channel: Channel): number {
    return this.#idUsedAgainAt.get(channel) ?? 0;
  }

  /**
   * Whether a received entry is a new message, although the entry at `other` has the same id. An app may reuse an id
   * once the owner has forgotten the first message, but a journal or a node that was unreachable may still have that
   * message.
   *
   * If both entries are in one log, their owner has already decided, by marking the second as a duplicate or not.
   * Otherwise they are different messages if they are further apart than both `keptMs` and `idTtlMs`.
   */
  #isIdUsedAgain(entry: EntryReader, other: number, keptMs: number): boolean {
    const { log, time, isDuplicate } = entry;
    const known = this.#entries.at(other);
    if (known.isOfLog(log)) return !isDuplicate;
    return Math.abs(known.time - time) > Math.max(keptMs, this.#idTtlMs);
  }

  /** Hides the later of two entries of one message from history: the new one at `address`, or the `other` that `add` has found. */
  hideDuplicate(channel: Channel, address: number, stamp: number, other: OtherEntry): void {
    if (other === 'removed') this.#hide(channel, address);
    else if (this.#entries.stampOf(other) > stamp) this.#hide(channel, other, address);
    else this.#hide(channel, address, other);
  }

  #hide(channel: Channel, duplicate: number, original?: number): void {
    const entry = this.#entries.at(duplicate);
    if (entry.isDuplicate) return;
    this.#entries.markDuplicate(duplicate);
    channel.addDuplicate(entry, duplicate, original);
  }

  // entries that retention removes

  onEntryRemoved(channel: Channel, entry: EntryReader, fate: IdFate, now: number): void {
    if (entry.seq > 0) recordRemoved(this.#producerOf(channel, entry, now), entry.seq, entry.stamp);
    const hasId = ownsId(entry, channel.clearedStamp);
    if (hasId) {
      this.#markRemoved(channel, entry, hashOfHeld(channel, entry), fate);
    } else if (this.#freeing.size > 0) {
      // `#deleteOldHashes` will not find this entry any more
      for (const before of this.#freeing.get(channel) ?? []) this.#deleteHash(channel, entry, before);
    }
    const isIdFreed = entry.hasExplicitId && !hasId;
    // an attempt from before the clearing may still be on its way
    if (isIdFreed && fate !== 'free' && channel.clearedStamp - entry.stamp < this.#idTtlMs * STAMPS_PER_MS)
      this.#ids.addRemoved(hashOfCleared(channel, entry));
    // a repeat of a deleted message is refused for as long as its id is remembered
    if (entry.isErased && !isIdFreed) this.#markRemoved(channel, entry, hashOfDeleted(channel, entry), fate);
  }

  /** The entry is a claim (a publish with `ifAbsent`) that has got its key. Its retry is confirmed, whichever value the key has by then. */
  onWinnerRemoved(channel: Channel, claim: EntryReader, fate: IdFate): void {
    this.#markRemoved(channel, claim, hashOfWinner(channel, claim), fate);
  }

  isKnownWinner(channel: Channel, claim: Entry): boolean {
    return this.#has(channel, hashOfWinner(channel, claim));
  }

  /** Whether the hash is of a message that is in history, or was until recently. */
  #has({ slot }: Channel, hash: number): boolean {
    return this.#ids.has(hash, slot.number) || this.#restoredIds.has(slot.number, hash);
  }

  #hasRemoved(slot: Slot, hash: number): boolean {
    return this.#ids.hasRemoved(hash) || this.#restoredIds.has(slot, hash);
  }

  #markRemoved(channel: Channel, entry: EntryReader, hash: number, fate: IdFate): void {
    if (fate === 'free') return this.#ids.delete(hash, entry.slot);
    this.#ids.markRemoved(hash, entry);
    if (fate === 'pass on') this.#removedIds.add(channel.slot.number, hash);
  }

  /** The hashes of the ids of the last `count` messages that retention has removed from the slot, for a copy that has missed them. */
  removedIdsOf(slot: Slot, count: number): readonly number[] {
    return this.#removedIds.latest(slot, count);
  }

  learnRemovedIds(slot: Slot, hashes: readonly number[]): void {
    for (const hash of hashes) {
      if (this.#hasRemoved(slot, hash)) continue;
      this.#ids.addRemoved(hash);
      this.#removedIds.add(slot, hash);
    }
  }

  /** Like `learnRemovedIds`, for ids from the journal. */
  restoreRemovedIds(slot: Slot, hashes: readonly number[]): void {
    if (hashes.length > UNINDEXED_IDS_MAX || this.#restoredIds.hasSlot(slot)) return this.learnRemovedIds(slot, hashes);
    this.#restoredIds.addAll(slot, hashes);
    this.#removedIds.addAll(slot, hashes);
  }

  // clearings

  /**
   * Frees the ids of a channel that was just cleared; `before` is its previous `clearedStamp`. Entries after the clearing keep their
   * ids, under the new seed. Returns the addresses of those that were hidden as duplicates and are now shown.
   */
  freeIds(channel: Channel, before: number, now: number): number[] {
    const stamp = channel.clearedStamp;
    const askedAt = channel.deletionNaming(ALL_MESSAGES)?.askedAt ?? ASKED_ELSEWHERE;
    const earlier = this.#lastClearings.get(channel)?.filter(({ storedAt }) => now - storedAt < this.#idTtlMs) ?? [];
    this.#lastClearings.set(channel, [...earlier, { stamp, askedAt, storedAt: now, before }].slice(-CLEARINGS_KEPT));
    const shown: number[] = [];
    for (const address of this.#entries.between(channel, stamp + 1, Number.POSITIVE_INFINITY)) {
      const entry = this.#entries.at(address);
      this.#deleteHash(channel, entry, before);
      if (!entry.isDeletion && ownsId(entry, stamp)) this.#ids.add(hashOfHeld(channel, entry), entry.slot);
      if (entry.isDuplicate && !entry.isDeletion && this.#showIfFreed(channel, address, stamp)) shown.push(address);
    }
    this.#slices.start(this.#deleteOldHashes(channel, before, stamp));
    return shown;
  }

  /** Logs arrive in any order, so a message with a reused id may have been hidden before the clearing that freed the id came. */
  #showIfFreed(channel: Channel, address: number, clearedStamp: number): boolean {
    const { user, publisher, seq } = this.#entries.at(address);
    const cleared = channel.otherEntriesOf(address).filter((other) => this.#entries.stampOf(other) <= clearedStamp);
    const isRetry = cleared.some((other) => hasSameNumber(this.#entries.at(other), { user, publisher, seq }));
    if (cleared.length === 0 || isRetry) return false;
    this.#entries.unmarkDuplicate(address);
    channel.removeDuplicate(this.#entries.at(address), address, cleared);
    return true;
  }

  /** Deletes the hashes of the cleared entries. This only reclaims memory, because no lookup uses their seed any more. */
  *#deleteOldHashes(channel: Channel, before: number, stamp: number): Work {
    const freeing = this.#freeing.get(channel) ?? new Set();
    this.#freeing.set(channel, freeing.add(before));
    for (const address of this.#entries.between(channel, before, stamp)) {
      this.#deleteHash(channel, this.#entries.at(address), before);
      yield COST.item;
    }
    freeing.delete(before);
    if (freeing.size === 0) this.#freeing.delete(channel);
  }

  #deleteHash(channel: Channel, entry: EntryReader, clearedStamp: number): void {
    if (!entry.isDeletion && ownsId(entry, clearedStamp))
      this.#ids.delete(hashOfHeld(channel, entry, clearedStamp), entry.slot);
  }

  // entries that other nodes have removed

  /** An entry has arrived too late to be stored, because retention is past its stamp. A held entry with its id is its duplicate. */
  onEntryLate(channel: Channel, entry: EntryReader, now: number): void {
    const { user, publisher, seq } = entry;
    if (seq > 0) this.learnRemoved(channel, [{ user, publisher, seq, stamp: entry.stamp }], now);
    const duplicate = this.findWithSameId(channel, entry);
    if (duplicate !== undefined) this.#hide(channel, duplicate);
  }

  /** The address of a held entry that has the same id as `entry`, which itself is not held. */
  findWithSameId(channel: Channel, entry: EntryReader): number | undefined {
    const { user, publisher, explicitId } = entry;
    if (!ownsId(entry, channel.clearedStamp) || !this.#has(channel, hashOf(channel, entry))) return undefined;
    const other = this.#entries.find(channel, { user, publisher, seq: 0, explicitId });
    return other === undefined || this.#isIdUsedAgain(entry, other, /* keptMs */ 0) ? undefined : other;
  }

  /** Retention removed messages of these producers, here or on another node. Call `hideDuplicatesOfRemoved` afterwards. */
  learnRemoved(channel: Channel, removed: readonly RemovedUpTo[], now: number): void {
    for (const { user, publisher, seq, stamp } of removed)
      recordRemoved(this.#findOrAddProducer(channel, user, publisher, now), seq, stamp);
    if (removed.length > 0) this.#mayHaveDuplicates.add(channel);
  }

  /** Hides entries whose publisher and number are those of a removed message, but whose stamps are later. */
  hideDuplicatesOfRemoved(now: number): void {
    if (this.#mayHaveDuplicates.size === 0) return;
    for (const channel of this.#mayHaveDuplicates) {
      for (let i = 0; i < channel.length; i++) {
        const address = channel.at(i)!;
        const entry = this.#entries.at(address);
        if (entry.seq === 0 || entry.isDuplicate) continue;
        if (isDuplicateOfRemoved(this.#producerOf(channel, entry, now), entry.seq, entry.stamp))
          this.#hide(channel, address);
      }
    }
    this.#mayHaveDuplicates = new Set();
  }

  // lookups for the owner and for readers

  /**
   * Finds the earlier entry of a message that is being published. Returns `deleted` if that was deleted and must not come back, and
   * null if the message is to be stored.
   */
  findPublished(
    channel: Channel,
    request: EntryRequest,
    producer: Producer | undefined,
  ): OtherEntry | 'deleted' | null {
    const { entry } = request;
    const hasKnownNumber = producer !== undefined && entry.seq <= producer.seq;
    const hasKnownId = entry.explicitId !== '' && this.#has(channel, hashOf(channel, entry));
    // a retry of a message that was stored and then deleted gets the answer that its first attempt has missed
    const wasCleared = channel.clearedStamp > 0 && this.#wasRemovedAndCleared(channel, request);
    const idsAfter = wasCleared ? 0 : this.#idsAfter(channel, request);
    const precedesClearing = idsAfter < channel.clearedStamp;
    const precedesDeletion =
      precedesClearing || (channel.hasDeletions && wasTriedBefore(channel.deletionOf(entry.id, entry.user), request));
    if (!hasKnownNumber && !hasKnownId && !precedesDeletion) return null;

    const address = this.#entries.find(channel, entry, idsAfter);
    // if the channel was cleared and then forgotten, a remembered id may be one that the clearing has freed
    const hasRemovedId = hasKnownId && !(channel.clearedStamp === 0 && this.#has(channel, hashOfForgotten(channel)));
    const wasRemoved = hasRemovedId || wasCleared || (hasKnownNumber && entry.seq <= producer.removedSeq);
    if (address === undefined && !wasRemoved) return null;
    if (!precedesDeletion && this.#isDeleted(channel, entry, address)) return 'deleted';

    // a new number is stored even if the id is known, so that the publisher's numbers have no hole; history hides the entry
    const hasNewNumber = entry.seq > 0 && !hasKnownNumber;
    if (hasNewNumber) return null;
    return address ?? 'removed';
  }

  /** The stamp after which an entry with the id of this publish counts as its earlier attempt. */
  #idsAfter(channel: Channel, request: EntryRequest): number {
    if (channel.clearedStamp === 0 || wasTriedBefore(channel.deletionNaming(ALL_MESSAGES), request)) return 0;
    const clearing = this.#lastClearings.get(channel)?.find((each) => this.#beganBefore(each, request));
    if (clearing === undefined) return channel.clearedStamp;
    // the clearing may have been requested long before its stamp, so a message from before this publish does not count
    const beganStamp = this.#stampAt(request.firstTriedAt - CLOCKS_DIFFER_MS);
    return Math.min(channel.clearedStamp, Math.max(clearing.before, beganStamp));
  }

  /**
   * Whether the publish began before the clearing. If another process has stored the clearing, only its stamp tells when.
   * In doubt the answer is false, because storing a retry twice is better than losing a message that reuses an id.
   */
  #beganBefore(clearing: Clearing, request: EntryRequest): boolean {
    const { askedAt, stamp, storedAt } = clearing;
    if (askedAt !== ASKED_ELSEWHERE) return wasTriedBefore(clearing, request);
    const isFromWrongClock = stamp > this.#stampAt(storedAt + CLOCKS_DIFFER_MS);
    return !isFromWrongClock && this.#stampAt(request.firstTriedAt + CLOCKS_DIFFER_MS) < stamp;
  }

  /** Whether an earlier attempt was stored and removed by retention, and a clearing has freed its id since the publish began. */
  #wasRemovedAndCleared(channel: Channel, request: EntryRequest): boolean {
    const { entry } = request;
    const hasFreedId = ({ before, stamp }: Clearing): boolean =>
      this.#has(channel, hashOf(channel, entry, before)) || this.#has(channel, hashOfCleared(channel, entry, stamp));
    const clearings = entry.explicitId === '' ? [] : (this.#lastClearings.get(channel) ?? []);
    return clearings.some((clearing) => this.#beganBefore(clearing, request) && hasFreedId(clearing));
  }

  /** Whether the publish began after a clearing was requested, but before it was stored. It then counts as new, although the clearing may have deleted an earlier attempt. */
  mayHideEarlierAttempt(channel: Channel, { firstTriedAt }: EntryRequest): boolean {
    return (this.#lastClearings.get(channel) ?? []).some(
      ({ askedAt, storedAt }) =>
        askedAt > ASKED_ELSEWHERE && firstTriedAt + ROUNDING_MS >= askedAt && firstTriedAt + ROUNDING_MS < storedAt,
    );
  }

  /** `address`: of the message's entry; undefined if retention has removed it. */
  #isDeleted(channel: Channel, entry: Entry, address: number | undefined): boolean {
    if (address !== undefined) return this.#entryAt(channel, address).isErased;
    const hasOwnDeletion = (channel.deletionOf(entry.id, entry.user)?.stamp ?? 0) > channel.clearedStamp;
    return hasOwnDeletion || this.#has(channel, hashOfDeleted(channel, entry));
  }

  /** Whether retention has removed a retry of this entry's message, while a group has kept this earlier attempt. */
  wasRetryRemoved(channel: Channel, entry: EntryReader): boolean {
    if (entry.stamp > channel.removedStamp) return false;
    const { seq, user, publisher } = entry;
    if (seq > 0) return seq <= (channel.producers.find(user, publisher, this.#slices.now)?.removedSeq ?? 0);
    return ownsId(entry, channel.clearedStamp) && this.#hasRemoved(channel.slot.number, hashOfHeld(channel, entry));
  }

  /** Whether a reader already has the message of this entry from another entry. */
  isRepeat(channel: Channel, address: number, readerHas: (other: number) => boolean): boolean {
    return this.isOriginalRemoved(channel, address) || channel.otherEntriesOf(address).some(readerHas);
  }

  /** Whether the entry is a duplicate whose original retention has removed. The channel may still hold other duplicates. */
  isOriginalRemoved(channel: Channel, address: number): boolean {
    if (!this.#entries.at(address).isDuplicate) return false;
    return channel.otherEntriesOf(address).every((other) => this.#entries.at(other).isDuplicate);
  }

  // producers

  #producerOf(channel: Channel, entry: EntryReader, now: number): Producer {
    const { latest } = channel.producers;
    if (latest !== null && entry.isFrom(latest.user, latest.publisher)) {
      latest.seenAt = now;
      return latest;
    }
    return this.#findOrAddProducer(channel, entry.user, entry.publisher, now);
  }

  #findOrAddProducer(channel: Channel, user: string, publisher: string, now: number): Producer {
    const known = channel.producers.find(user, publisher, now);
    if (known !== undefined) return known;
    this.#producers++;
    this.#userOverhead.add(user, PRODUCER_BYTES);
    return channel.addProducer(user, publisher, now);
  }

  /** Rebuilds the expired producers from the held messages, so that an old entry that arrives is recognised if it repeats one. */
  recallProducers(channel: Channel, now: number): void {
    channel.producers.hasForgotten = false;
    for (let i = 0; i < channel.length; i++) {
      const entry = this.#entries.at(channel.at(i)!);
      if (entry.seq === 0) continue;
      const producer = this.#producerOf(channel, entry, now);
      producer.seq = Math.max(producer.seq, entry.seq);
    }
  }

  expireProducers(channel: Channel, seenBefore: number): void {
    if (channel.producers.size === 0) return;
    for (const producer of channel.producers.values())
      if (producer.seenAt < seenBefore) this.forgetProducer(channel, producer);
  }

  forgetProducer(channel: Channel, producer: Producer): void {
    channel.producers.forget(producer);
    const { user, seenAt } = producer;
    const key = this.#userOverhead.keyOf(user);
    assert(this.#producers > 0, 'a producer is forgotten only once');
    this.#producers--;
    this.#userOverhead.addTo(key, -PRODUCER_BYTES);
    this.#forgottenSeenAt.set(key, Math.max(seenAt, this.forgottenSeenAt(user)));
  }

  /**
   * Forgetting a channel also forgets that it was cleared. If the channel is used again, its ids are hashed with seed
   * 0, and may match remembered ids that the clearing had freed. So this leaves a mark. Until the mark expires, only
   * held messages count as duplicates, because storing a retry twice is better than losing a message.
   */
  onChannelForgotten(channel: Channel): void {
    this.expireProducers(channel, Number.POSITIVE_INFINITY);
    if (channel.clearedStamp > 0) this.#ids.addRemoved(hashOfForgotten(channel));
  }

  /** Forgets the ids of messages that were removed more than one period of `idTtlMs` ago. */
  sweep(now: number): void {
    this.#idsForgottenAt ??= now;
    // ids are kept in two generations; after this node was suspended for two periods, both are too old
    const periods = Math.min(2, Math.floor((now - this.#idsForgottenAt) / this.#idTtlMs));
    if (periods > 0) this.#idsForgottenAt = now;
    for (let i = 0; i < periods; i++) {
      this.#ids.forgetEarlier();
      this.#removedIds.forgetEarlier();
      this.#restoredIds.forgetEarlier();
    }
  }
}

function wasTriedBefore(deletion: Pick<Deletion, 'askedAt'> | undefined, { firstTriedAt }: EntryRequest): boolean {
  return deletion !== undefined && firstTriedAt + ROUNDING_MS < deletion.askedAt;
}

/** A deletion always has the seed 0, so that a retry of a clearing is recognised after that clearing. */
function hashOf(channel: Channel, { user, explicitId, kind }: Identified, clearedStamp = channel.clearedStamp): number {
  return hashOfId(channel.name, user, explicitId, kind === 'deletion' ? 0 : seedOf(clearedStamp));
}

/** `hashOf` for a stored entry that has an explicit id. */
function hashOfHeld(channel: Channel, entry: EntryReader, clearedStamp = channel.clearedStamp): number {
  return hashOfEntryId(entry, entry.isDeletion ? 0 : seedOf(clearedStamp));
}

/** A second hash of a removed message, which records that it was deleted. Second hashes have negative seeds, unlike ids. */
function hashOfDeleted(channel: Channel, message: Identified): number {
  return hashOfId(channel.name, message.user, messageIdOf(message), ~seedOf(channel.clearedStamp));
}

/** A second hash of a removed claim (keys/claims.ts), which records that it won its key. */
function hashOfWinner(channel: Channel, claim: Identified): number {
  return hashOfId(channel.name, claim.user, messageIdOf(claim), ~seedOf(channel.clearedStamp) - 1);
}

/** A second hash of a message whose id a clearing had freed. `clearedStamp` is that of the last clearing before its removal. */
function hashOfCleared(channel: Channel, message: Identified, clearedStamp = channel.clearedStamp): number {
  return hashOfId(channel.name, message.user, messageIdOf(message), ~seedOf(clearedStamp) - 2);
}

/** Stands for a channel that was cleared, and then forgotten. No message has an empty id. */
function hashOfForgotten(channel: Channel): number {
  return hashOfId(channel.name, '', '');
}

function seedOf(clearedStamp: number): number {
  // a seed has 32 bits; modulo a prime, two clearings that are a whole number of milliseconds apart still get different seeds
  return clearedStamp === 0 ? 0 : clearedStamp % 1_073_741_789;
}
