/**
 * Recognises duplicate messages by the numbers of their publishers (see `Producer`), or by the ids that apps choose. If a message
 * was stored twice, because its publisher sent it again to another owner, history shows only the earlier entry. When a channel
 * is cleared, the ids of its messages are free again.
 */

import { type Entry, messageIdOf, type NewMessage } from '../../wire/entry.js';
import type { EntryReader } from '../../wire/entry-reader.js';
import type { Slot } from '../../wire/ids.js';
import type { RemovedUpTo } from '../../wire/push.js';
import { hashOfId, KnownIds } from '../memory/known-ids.js';
import { RemovedIdsBySlot } from '../memory/removed-ids.js';
import { COST, type Slices, type Work } from '../slices.js';
import type { EntryRequest } from '../types.js';
import type { Channel } from './channel.js';
import { type Entries, hasSameNumber, ownsId } from './entries.js';
import { isDuplicateOfRemoved, type Producer, recordRemoved } from './producers.js';

/** See `findPublished`. */
type Published = number | 'deleted' | 'removed' | null;
/** Reads an entry, and erases it first if a deletion has not got to it yet. */
type EntryAt = (channel: Channel, address: number) => EntryReader;
type Identified = Omit<NewMessage, 'channel' | 'data'>;

/** What happens to the id of a removed message: it is free at once, or stays taken for a while, on this node or also on new copies. */
type RemovedId = 'free' | 'remember' | 'pass on';

export class Deduplicator {
  readonly #entries: Entries;
  readonly #entryAt: EntryAt;
  readonly #idTtlMs: number;
  readonly #ids = new KnownIds();
  readonly #removedIds = new RemovedIdsBySlot();
  /** When removed ids were last forgotten. */
  #idsForgottenAt = 0;
  #producers = 0;
  /** The latest `seenAt` of a producer that was forgotten. Producers that were active since then are still known. */
  #forgottenSeenAt = 0;
  /** Channels that may hold duplicates of removed messages. `hideDuplicatesOfRemoved` looks for them. */
  #mayHaveDuplicates = new Set<Channel>();
  readonly #slices: Slices;
  /** For channels whose freed ids are still being deleted: the `clearedStamp`s with which those were hashed. */
  readonly #freeing = new Map<Channel, Set<number>>();

  constructor(entries: Entries, idTtlMs: number, slices: Slices, entryAt: EntryAt) {
    this.#entryAt = entryAt;
    this.#slices = slices;
    this.#idTtlMs = idTtlMs;
    this.#entries = entries;
  }

  /** Number of remembered producers in all channels. */
  get producers(): number {
    return this.#producers;
  }

  get heldIds(): number {
    return this.#ids.heldCount;
  }

  get forgottenSeenAt(): number {
    return this.#forgottenSeenAt;
  }

  /**
   * Records a new entry. If its message is already known from another entry, returns the address of that entry, or
   * 'removed' if retention has removed it; otherwise null.
   */
  add(channel: Channel, entry: EntryReader, now: number): number | 'removed' | null {
    let mayBeKnown = false;
    let mayBeRemoved = false;
    if (entry.seq > 0) {
      const producer = this.#producerOf(channel, entry, now);
      mayBeKnown = entry.seq <= producer.seq;
      mayBeRemoved = isDuplicateOfRemoved(producer, entry.seq, entry.stamp);
      if (!mayBeKnown) producer.seq = entry.seq;
    }
    const hasId = ownsId(entry, channel.clearedStamp);
    if (hasId) {
      const hash = hashOf(channel, entry);
      // nodes forget removed ids at different times, so such an id proves nothing: the owner may rightly have taken it as new
      mayBeKnown ||= this.#ids.has(hash);
      this.#ids.add(hash);
    }
    if (!mayBeKnown) return null;
    // if no entry is found and none was removed, the message is new, and only arrived after others with higher numbers
    const { user, publisher, seq } = entry;
    const explicitId = hasId ? entry.explicitId : '';
    const known = this.#entries.find(channel, { user, publisher, seq, explicitId });
    if (known === undefined) return mayBeRemoved ? 'removed' : null;
    return seq === 0 && this.#isIdUsedAgain(entry, known, channel.limits.ageMs) ? null : known;
  }

  /**
   * Whether an entry with the id of the one at `other` is a message of its own. An owner stores an id twice only if it has
   * forgotten the first entry, and any owner has after `keptMs`, although a journal or a node that was away may still have it.
   */
  #isIdUsedAgain(entry: EntryReader, other: number, keptMs: number): boolean {
    const { log, time } = entry;
    const known = this.#entries.at(other);
    return known.isOfLog(log) || Math.abs(known.time - time) > Math.max(keptMs, this.#idTtlMs);
  }

  /** `known` is the result of `add` for the entry at `address`. Hides the later of the two from history. */
  hideDuplicate(channel: Channel, address: number, stamp: number, known: number | 'removed'): void {
    if (known === 'removed') this.#hide(channel, address);
    else if (this.#entries.stampOf(known) > stamp) this.#hide(channel, known, address);
    else this.#hide(channel, address, known);
  }

  #hide(channel: Channel, duplicate: number, original?: number): void {
    const entry = this.#entries.at(duplicate);
    if (entry.isDuplicate) return;
    this.#entries.markDuplicate(duplicate);
    channel.addDuplicate(entry, duplicate, original);
  }

  onEntryRemoved(channel: Channel, entry: EntryReader, id: RemovedId, now: number): void {
    if (entry.seq > 0) recordRemoved(this.#producerOf(channel, entry, now), entry.seq, entry.stamp);
    const hasId = ownsId(entry, channel.clearedStamp);
    if (hasId) this.#markRemoved(channel, hashOf(channel, entry), id);
    else if (this.#freeing.size > 0)
      for (const before of this.#freeing.get(channel) ?? []) this.#free(channel, entry, before);
    if (entry.isErased && (hasId || !entry.hasExplicitId))
      this.#markRemoved(channel, hashOfDeleted(channel, entry), id);
  }

  #markRemoved(channel: Channel, hash: number, id: RemovedId): void {
    if (id === 'free') return this.#ids.delete(hash);
    this.#ids.markRemoved(hash);
    if (id === 'pass on') this.#removedIds.add(channel.slot.number, hash);
  }

  /** The hashes of up to `count` ids of the messages that the slot has lost last, for a copy that has missed them. */
  removedIdsOf(slot: Slot, count: number): readonly number[] {
    return this.#removedIds.latest(slot, count);
  }

  learnRemovedIds(slot: Slot, hashes: readonly number[]): void {
    for (const hash of hashes) {
      if (this.#ids.has(hash)) continue;
      this.#ids.addRemoved(hash);
      this.#removedIds.add(slot, hash);
    }
  }

  /**
   * Frees the ids of a channel that was just cleared. `before`: its previous `clearedStamp`. Returns the later entries that are no
   * duplicates after all.
   */
  freeIds(channel: Channel, before: number): number[] {
    const stamp = channel.clearedStamp;
    const shown: number[] = [];
    for (const address of this.#entries.between(channel, stamp + 1, Number.POSITIVE_INFINITY)) {
      const entry = this.#entries.at(address);
      this.#free(channel, entry, before);
      if (ownsId(entry, stamp)) this.#ids.add(hashOf(channel, entry));
      if (entry.isDuplicate && !entry.isDeletion && this.#showIfFreed(channel, address, stamp)) shown.push(address);
    }
    this.#slices.start(this.#freeAll(channel, before, stamp));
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

  /** This only reclaims memory, because the channel's ids have other hashes by now. */
  *#freeAll(channel: Channel, before: number, stamp: number): Work {
    const freeing = this.#freeing.get(channel) ?? new Set();
    this.#freeing.set(channel, freeing.add(before));
    for (const address of this.#entries.between(channel, before, stamp)) {
      this.#free(channel, this.#entries.at(address), before);
      yield COST.item;
    }
    freeing.delete(before);
    if (freeing.size === 0) this.#freeing.delete(channel);
  }

  #free(channel: Channel, entry: EntryReader, clearedStamp: number): void {
    if (!entry.isDeletion && ownsId(entry, clearedStamp)) this.#ids.delete(hashOf(channel, entry, clearedStamp));
  }

  /** Records an entry that is not held: retention removed all up to its stamp. Hides a held one with its id, which is later. */
  onEntryLate(channel: Channel, entry: EntryReader, now: number): void {
    const { user, publisher, seq, explicitId } = entry;
    if (seq > 0) this.learnRemoved(channel, [{ user, publisher, seq, stamp: entry.stamp }], now);
    if (!ownsId(entry, channel.clearedStamp) || !this.#hasId(channel, entry)) return;
    const duplicate = this.#entries.find(channel, { user, publisher, seq: 0, explicitId });
    if (duplicate !== undefined && !this.#isIdUsedAgain(entry, duplicate, 0)) this.#hide(channel, duplicate);
  }

  /** Retention removed messages of these producers, here or on another node. Call `hideDuplicatesOfRemoved` afterwards. */
  learnRemoved(channel: Channel, removed: readonly RemovedUpTo[], now: number): void {
    for (const { user, publisher, seq, stamp } of removed)
      recordRemoved(this.#producer(channel, user, publisher, now), seq, stamp);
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

  /**
   * For the owner: what the channel has or had of a message that is being published. `deleted`: it must not come back. `removed`:
   * retention has removed it. A number is the address of its entry. Null: it is to be stored.
   */
  findPublished(channel: Channel, { entry, firstTriedAt }: EntryRequest, producer: Producer | undefined): Published {
    const hasKnownNumber = producer !== undefined && entry.seq <= producer.seq;
    const hasKnownId = entry.explicitId !== '' && this.#hasId(channel, entry);
    if (!hasKnownNumber && !hasKnownId && !channel.hasDeletions) return null;
    const deletion = channel.deletionOf(entry.id);
    // a retry of what was stored before a deletion gets the answer that its first attempt missed; ages are rounded to 1 ms
    const isRetry = deletion !== undefined && firstTriedAt + 1 < deletion.askedAt;
    if (!hasKnownNumber && !hasKnownId && !isRetry) return null;
    const address = this.#entries.find(channel, entry, isRetry ? 0 : channel.clearedStamp);
    const wasRemoved = hasKnownId || (hasKnownNumber && entry.seq <= producer.removedSeq);
    if (address === undefined && !wasRemoved) return null;
    if (!isRetry && this.#isDeleted(channel, entry, address)) return 'deleted';
    // a new number is stored even if the id is known, so that the publisher's numbers have no hole; history hides the entry
    return entry.seq > 0 && !hasKnownNumber ? null : (address ?? 'removed');
  }

  #isDeleted(channel: Channel, entry: Entry, address: number | undefined): boolean {
    if (address !== undefined) return this.#entryAt(channel, address).isErased;
    const isNamed = (channel.deletionNaming(entry.id)?.stamp ?? 0) > channel.clearedStamp;
    return isNamed || this.#ids.has(hashOfDeleted(channel, entry));
  }

  /** Whether the entry only repeats a message for a reader. `has` says whether the reader has another entry of that message. */
  isRepeat(channel: Channel, address: number, has: (other: number) => boolean): boolean {
    const others = channel.otherEntriesOf(address);
    // without others, the earlier entry of a duplicate was removed
    return others.length === 0 ? this.#entries.at(address).isDuplicate : others.some(has);
  }

  /** Whether a message with this id is in history, or was until recently. */
  #hasId(channel: Channel, message: Identified): boolean {
    return this.#ids.has(hashOf(channel, message));
  }

  #producerOf(channel: Channel, entry: EntryReader, now: number): Producer {
    const { latest } = channel.producers;
    if (latest !== null && entry.isFrom(latest.user, latest.publisher)) {
      latest.seenAt = now;
      return latest;
    }
    return this.#producer(channel, entry.user, entry.publisher, now);
  }

  #producer(channel: Channel, user: string, publisher: string, now: number): Producer {
    const known = channel.producers.find(user, publisher, now);
    if (known !== undefined) return known;
    this.#producers++;
    return channel.producers.add(user, publisher, now);
  }

  /** Forgets producers that have not been seen since `oldest`. */
  expireProducers({ producers }: Channel, oldest: number): void {
    for (const producer of producers.values()) {
      if (producer.seenAt >= oldest) continue;
      producers.forget(producer);
      this.#producers--;
      if (producer.seenAt > this.#forgottenSeenAt) this.#forgottenSeenAt = producer.seenAt;
    }
  }

  tick(now: number): void {
    if (now - this.#idsForgottenAt < this.#idTtlMs) return;
    // if this node was suspended, the latest ids are too old as well
    const periods = this.#idsForgottenAt > 0 && now - this.#idsForgottenAt >= 2 * this.#idTtlMs ? 2 : 1;
    this.#idsForgottenAt = now;
    for (let i = 0; i < periods; i++) {
      this.#ids.forgetEarlier();
      this.#removedIds.forgetEarlier();
    }
  }
}

/** Each clearing gives the channel another seed, which also frees the ids of messages that retention has removed. */
function hashOf(channel: Channel, { user, explicitId, kind }: Identified, clearedStamp = channel.clearedStamp): number {
  return hashOfId(channel.name, user, explicitId, kind === 'deletion' ? 0 : seedOf(clearedStamp));
}

function hashOfDeleted(channel: Channel, message: Identified): number {
  return hashOfId(channel.name, message.user, messageIdOf(message), ~seedOf(channel.clearedStamp));
}

function seedOf(clearedStamp: number): number {
  // stamps within a millisecond differ by 1, and a prime keeps apart those that are whole milliseconds apart
  return clearedStamp === 0 ? 0 : clearedStamp % 1_073_741_789;
}
