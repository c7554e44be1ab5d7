/** An item is an entry or a gap. Its place in a pattern's order is its stamp, and then its rank, which separates equal stamps. */
import type { Entry } from '../../../wire/entry/entry.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import { entryItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelStore } from '../../log/storage/store.js';

/** The heap bytes of an item beyond those of its entry, including the message object that its readers share. */
const ITEM_BYTES = 400;
const SLOTS_MAX = 0x1_0000;
/** An entry at its own stamp has its slot as its rank. Other items add one of these, so that no two have the same place. */
export const RANKS = {
  notStored: SLOTS_MAX,
  late: 2 * SLOTS_MAX,
  ofAll: 3 * SLOTS_MAX,
  rollback: 4 * SLOTS_MAX,
} as const;

/** The channel of a gap that concerns all channels of a pattern. */
export const ALL_CHANNELS = '';
/** Instead of the stamp after which a stream begins: it begins at the present. */
export const FROM_NOW = 0;

const reader = new EntryReader();

export function slotOfPlace({ rank }: PatternPlace): number {
  return rank % SLOTS_MAX;
}

/** The entry at this address as an item; null if it was deleted and removes no key. */
export function storedItem(
  store: ChannelStore,
  channel: Channel,
  address: number,
  { stamp, rank }: PatternPlace,
): PatternItem | null {
  const entry = store.entryAt(channel, address);
  return entry.isErased && entry.tagged?.key === undefined ? null : entryItem(stamp, rank, channel.name, entry);
}

/** The fields of the item's entry, valid until the next call; undefined for a gap. */
export function fieldsOf({ gap, buffer, start }: PatternItem): EntryReader | undefined {
  return gap === undefined ? reader.read(buffer, start) : undefined;
}

/** Undefined for a gap. */
export function entryOf(item: PatternItem): Entry | undefined {
  return fieldsOf(item)?.toEntry(reader.log, item.channel, '');
}

export function bytesOfItem(item: PatternItem): number {
  return ITEM_BYTES + 2 * item.length;
}
