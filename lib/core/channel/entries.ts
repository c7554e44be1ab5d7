/** Finds entries in the memory of this node, where each has an address. */
import type { NewMessage } from '../../wire/entry.js';
import { EntryReader } from '../../wire/entry-bytes.js';
import { offsetOf, Segments } from '../memory/segments.js';
import type { Channel } from './channel.js';
import type { ChannelPart } from './channel-part.js';
import type { SlotLog } from './log.js';

export class Entries extends Segments {
  readonly #entry = new EntryReader();

  /** The entry at an address; valid until the next call. */
  at(address: number): EntryReader {
    return this.#entry.read(this.segmentOf(address)!.buffer, offsetOf(address));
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
    const { user, publisher, seq, explicitId } = message;
    let duplicate: number | undefined;
    // starts with the newest, because most duplicates come soon after the original
    for (let i = channel.length - 1; i >= 0; i--) {
      const address = channel.at(i)!;
      const entry = this.at(address);
      const hasSameNumber = seq > 0 && entry.seq === seq && entry.isFrom(user, publisher);
      const mayHaveSameId = explicitId !== '' && ownsId(entry, idsAfter);
      if (!hasSameNumber && !(mayHaveSameId && entry.hasId(user, explicitId))) continue;
      if (!entry.isDuplicate) return address;
      duplicate = address;
    }
    return duplicate;
  }

  /** The address of the channel's entry with the number `s` in this log. */
  addressOf(channel: Channel, log: SlotLog, s: number): number | undefined {
    const recent = log.recentAddress(s);
    if (recent !== undefined) return this.isHeld(recent) ? recent : undefined;
    for (let i = channel.length - 1; i >= 0; i--) {
      const entry = this.at(channel.at(i)!);
      if (entry.s === s && entry.isOfLog(log.id)) return channel.at(i);
    }
    return undefined;
  }

  /** The channel's part of the log that the entry is in. */
  partAt(channel: Channel, address: number): ChannelPart {
    const entry = this.at(address);
    const { parts } = channel;
    return parts.length === 1 ? parts[0]! : parts.find(({ log }) => entry.isOfLog(log.id))!;
  }

  /** Readers have the entry, or will never get it. */
  isDelivered(channel: Channel, address: number): boolean {
    return this.partAt(channel, address).deliveredUpTo >= this.sOf(address);
  }
}

/** Clearing a channel frees the ids of its messages. Deletions keep theirs, or a late retry of one would delete again. */
export function ownsId(entry: EntryReader, clearedStamp: number): boolean {
  return entry.hasExplicitId && (entry.stamp > clearedStamp || entry.isDeletion);
}
