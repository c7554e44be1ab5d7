/** Finds entries in the memory of this node, where each has an address. Long channels are searched by index or by bisection. */

import { messageIdOf, type NewMessage } from '../../../wire/entry/entry.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import { assert } from '../../runtime/errors.js';
import { IdIndex } from '../../runtime/memory/id-index.js';
import { offsetOf, Segments } from '../../runtime/memory/segments.js';
import type { Channel } from './channel.js';
import type { ChannelPart } from './channel-part.js';
import type { SlotLog } from './log.js';

/** A channel that keeps this many entries gets an index of ids. Those with the default limits are spared its cost. */
export const INDEXED_FROM = 1_024;

export class Entries extends Segments {
  readonly #entry = new EntryReader();
  /** Invariant: the sum of `ids.bytes` over all channels. */
  #idIndexBytes = 0;

  get idIndexBytes(): number {
    return this.#idIndexBytes;
  }

  /** The entry at an address; valid until the next call. */
  at(address: number): EntryReader {
    return this.#entry.read(this.segmentOf(address)!.buffer, offsetOf(address));
  }

  // by id

  /** Adds a new entry to the channel's index of ids, and creates that index if there is none. */
  indexIds(channel: Channel, address: number): void {
    if (channel.ids !== null) return this.#addIds(channel, channel.ids, address);
    const ids = new IdIndex();
    channel.setIds(ids);
    for (let i = 0; i < channel.length; i++) this.#addIds(channel, ids, channel.at(i)!);
  }

  #addIds(channel: Channel, ids: IdIndex, address: number): void {
    const entry = this.at(address);
    const { user, stamp } = entry;
    this.#idIndexBytes -= ids.bytes;
    if (entry.hasExplicitId) ids.add(entry.explicitId, user, stamp, channel.length);
    if (entry.seq > 0) ids.add(numberedId(entry), user, stamp, channel.length);
    const earlierId = entry.tagged?.replaces ?? entry.tagged?.repeats;
    if (earlierId !== undefined) ids.add(editOf(earlierId), user, stamp, channel.length);
    this.#idIndexBytes += ids.bytes;
  }

  /** Call it when the channel's oldest entry was removed. */
  trimIds(channel: Channel): void {
    const { ids } = channel;
    if (ids === null) return;
    this.#idIndexBytes -= ids.bytes;
    assert(this.#idIndexBytes >= 0, 'the indexes of ids free no more bytes than they took');
    const first = channel.at(0);
    ids.trim(first === undefined ? channel.removedStamp : Math.min(channel.removedStamp, this.stampOf(first) - 1));
    if (channel.length < INDEXED_FROM / 2 && !channel.hasEdits) channel.setIds(null);
    else this.#idIndexBytes += ids.bytes;
  }

  /**
   * The addresses of entries that may have one of these ids, from this user or from any, the newest first. The caller must
   * check each, because a short channel yields all its entries.
   */
  *candidates(channel: Channel, ids: readonly string[], user?: string): Iterable<number> {
    const index = channel.ids;
    if (index === null) {
      for (let i = channel.length - 1; i >= 0; i--) yield channel.at(i)!;
      return;
    }
    const stamps = [...new Set(ids.flatMap((id) => index.stampsOf(id, user)))].sort((a, b) => b - a);
    for (const stamp of stamps) {
      // entries of different logs may have the same stamp
      for (let i = this.indexOfStamp(channel, stamp + 1) - 1; i >= 0 && this.stampOf(channel.at(i)!) === stamp; i--)
        yield channel.at(i)!;
    }
  }

  /**
   * Finds a message by its publisher and number, or by its id. If it has several entries, returns the one that history shows.
   * The ids of messages up to the stamp `idsAfter` do not count.
   */
  find(
    channel: Channel,
    message: Pick<NewMessage, 'user' | 'publisher' | 'seq' | 'explicitId'>,
    idsAfter = channel.clearedStamp,
  ): number | undefined {
    const { user, explicitId } = message;
    let duplicate: number | undefined;
    for (const address of this.candidates(channel, [explicitId, numberedId(message)], user)) {
      const entry = this.at(address);
      const mayHaveSameId = explicitId !== '' && ownsId(entry, idsAfter);
      if (!hasSameNumber(entry, message) && !(mayHaveSameId && entry.hasId(user, explicitId))) continue;
      if (!entry.isDuplicate) return address;
      duplicate = address;
    }
    return duplicate;
  }

  // by stamp

  /** The index of the channel's first entry with this stamp or a higher one; its length if there is none. */
  indexOfStamp(channel: Channel, stamp: number): number {
    let low = 0;
    for (let high = channel.length; low < high;) {
      const middle = (low + high) >> 1;
      if (this.stampOf(channel.at(middle)!) < stamp) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The addresses of the channel's entries in this range of stamps. If the channel changes meanwhile, one may come twice. */
  *between(channel: Channel, firstStamp: number, lastStamp: number): Iterable<number> {
    for (let i = this.indexOfStamp(channel, firstStamp); i < channel.length;) {
      const address = channel.at(i)!;
      const stamp = this.stampOf(address);
      if (stamp > lastStamp) return;
      yield address;
      i = channel.at(i) === address ? i + 1 : this.indexOfStamp(channel, stamp);
    }
  }

  // by number in a log

  /** The address of the channel's entry with the number `s` in this log. */
  addressOf(channel: Channel, log: SlotLog, s: number): number | undefined {
    const recent = log.recentAddress(s);
    if (recent !== undefined)
      return this.isHeld(recent) && this.at(recent).isOfChannel(channel.name) ? recent : undefined;
    const { upTo } = this.around(channel, log, s);
    return upTo >= 0 && this.sOf(channel.at(upTo)!) === s ? channel.at(upTo) : undefined;
  }

  /**
   * Returns two indexes into the channel. `upTo`: the last entry of this log with a number up to `s`; −1 if there is none.
   * `after`: the first entry of this log with a higher number; the channel's length if there is none.
   */
  around(channel: Channel, log: SlotLog, s: number): { readonly upTo: number; readonly after: number } {
    let upTo = -1;
    let after = channel.length;
    let [low, high] = this.#rangeOf(channel, log);
    while (low < high) {
      const middle = (low + high) >> 1;
      const i = this.#nextIndexInLog(channel, log, middle, high);
      if (i < high && this.sOf(channel.at(i)!) <= s) {
        upTo = i;
        low = i + 1;
      } else {
        if (i < high) after = i;
        high = middle;
      }
    }
    return { upTo, after };
  }

  /** The address of the channel's first entry in this log from this index on. */
  firstOf(channel: Channel, log: SlotLog, index: number): number | undefined {
    const [low, high] = this.#rangeOf(channel, log);
    const i = this.#nextIndexInLog(channel, log, Math.max(low, index), high);
    return i < high ? channel.at(i) : undefined;
  }

  /** The indexes between which the log's entries lie. Those of other logs are among them only if two owners wrote at once. */
  #rangeOf(channel: Channel, log: SlotLog): [number, number] {
    if ((channel.findPart(log)?.count ?? 0) === 0) return [0, 0];
    if (channel.parts.length === 1) return [0, channel.length];
    return [this.indexOfStamp(channel, log.firstStamp), this.indexOfStamp(channel, log.lastStamp + 1)];
  }

  #nextIndexInLog(channel: Channel, log: SlotLog, from: number, end: number): number {
    let i = from;
    while (i < end && !this.at(channel.at(i)!).isOfLog(log.id)) i++;
    return i;
  }

  /** The channel's part of the log that the entry is in. */
  partAt(channel: Channel, address: number): ChannelPart {
    const { parts } = channel;
    if (parts.length === 1) return parts[0]!;
    const entry = this.at(address);
    return parts.find(({ log }) => entry.isOfLog(log.id))!;
  }

  /** The index of the first entry that readers do not have yet; the channel's length if there is none. */
  indexOfUndelivered(channel: Channel): number {
    let index = channel.length;
    for (const { log, last, deliveredUpTo } of channel.parts)
      if (deliveredUpTo < last) index = Math.min(index, this.around(channel, log, deliveredUpTo).after);
    return index;
  }

  /** Readers have the entry, or will never get it. */
  isDelivered(channel: Channel, address: number): boolean {
    return this.partAt(channel, address).deliveredUpTo >= this.sOf(address);
  }
}

/** The id that a numbered message has if its publisher chose none. */
function numberedId({ publisher, seq }: Pick<NewMessage, 'publisher' | 'seq'>): string {
  return messageIdOf({ explicitId: '', publisher, seq });
}

/** The name under which the index has the edits and the repetitions of a message. No id has a line break. */
export function editOf(id: string): string {
  return `\n${id}`;
}

/** Clearing a channel frees the ids of its messages. Deletions keep theirs, or a late retry of one would delete again. */
export function ownsId(entry: EntryReader, clearedStamp: number): boolean {
  return entry.hasExplicitId && (entry.stamp > clearedStamp || entry.isDeletion);
}

/** Whether the entry is this numbered message of a publisher. */
export function hasSameNumber(
  entry: EntryReader,
  { user, publisher, seq }: Pick<NewMessage, 'user' | 'publisher' | 'seq'>,
): boolean {
  return seq > 0 && entry.seq === seq && entry.isFrom(user, publisher);
}
