/** Makes and measures the items that readers of many channels get. */
import type { Entry } from '../../wire/entry.js';
import { type EntryBytes, viewOf } from '../../wire/entry-head.js';
import { EntryReader } from '../../wire/entry-reader.js';
import type { PatternPlace } from '../../wire/pattern-position.js';
import type { PatternItem } from '../../wire/patterns.js';
import type { Channel } from '../channel/channel.js';
import type { ChannelStore } from '../channel/store.js';

/** Heap bytes of an item besides those of its entry, with the message that readers share. */
const ITEM_BYTES = 400;
const SLOTS_MAX = 0x1_0000;
/** An entry at its own stamp has its slot as its rank. Other items add one of these, so that no two have the same place. */
export const RANKS = { notStored: SLOTS_MAX, late: 2 * SLOTS_MAX, ofAll: 3 * SLOTS_MAX } as const;

const reader = new EntryReader();

export function slotOfPlace({ rank }: PatternPlace): number {
  return rank % SLOTS_MAX;
}

/** The item has its own copy of the entry's bytes, because compaction and deletions change those in the history. */
export function itemOf({ stamp, rank }: PatternPlace, channel: string, entry: EntryBytes): PatternItem {
  return { stamp, rank, channel, bytes: Buffer.from(viewOf(entry)) };
}

/** The entry at this address as an item; null if it was deleted and removes no key. */
export function storedItem(
  store: ChannelStore,
  channel: Channel,
  address: number,
  place: PatternPlace,
): PatternItem | null {
  const entry = store.entryAt(channel, address);
  return entry.isErased && entry.tagged?.key === undefined ? null : itemOf(place, channel.name, entry);
}

/** The fields of the item's entry, valid until the next call; undefined for a gap. */
export function fieldsOf({ bytes }: PatternItem): EntryReader | undefined {
  return bytes && reader.read(bytes, 0);
}

/** Undefined for a gap. */
export function entryOf(item: PatternItem): Entry | undefined {
  return fieldsOf(item)?.toEntry(reader.log, item.channel, '');
}

export function bytesOfItem({ bytes }: PatternItem): number {
  return ITEM_BYTES + 2 * (bytes?.length ?? 0);
}
