/** Makes and measures the items that readers of many channels get. */
import type { Entry } from '../../wire/entry.js';
import { lengthOf, viewOf } from '../../wire/entry-head.js';
import { EntryReader } from '../../wire/entry-reader.js';
import type { PatternPlace } from '../../wire/pattern-position.js';
import type { PatternItem } from '../../wire/patterns.js';
import type { Channel } from '../channel/channel.js';
import type { ChannelStore } from '../channel/store.js';

/** Heap bytes of an item besides the bytes and the data of its entry. */
const ITEM_BYTES = 400;
const SLOTS_MAX = 0x1_0000;
/** An entry at its own stamp has its slot as its rank. Other items add one of these, so that no two have the same place. */
export const RANKS = { notStored: SLOTS_MAX, late: 2 * SLOTS_MAX, ofAll: 3 * SLOTS_MAX } as const;

const copyReader = new EntryReader();

export function slotOfPlace({ rank }: PatternPlace): number {
  return rank % SLOTS_MAX;
}

/** The item has its own copy of the entry's bytes, because compaction and deletions change those in the history. */
export function itemOf({ stamp, rank }: PatternPlace, entry: Entry): PatternItem {
  return { stamp, rank, channel: entry.channel, entry: { ...entry, buffer: Buffer.from(viewOf(entry)), start: 0 } };
}

/** The entry at this address as an item; null if it was deleted and removes no key. */
export function storedItem(
  store: ChannelStore,
  channel: Channel,
  address: number,
  { stamp, rank }: PatternPlace,
): PatternItem | null {
  const entry = store.entryAt(channel, address);
  if (entry.isErased && entry.tagged?.key === undefined) return null;
  const copy = copyReader.read(Buffer.from(viewOf(entry)), 0);
  return { stamp, rank, channel: channel.name, entry: copy.toEntry(copy.log, channel.name, '') };
}

export function bytesOfItem({ entry }: PatternItem): number {
  return ITEM_BYTES + (entry === undefined ? 0 : 2 * lengthOf(entry));
}
