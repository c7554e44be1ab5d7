/**
 * How `halod backup` avoids reading each slot from all its holders. It asks each node for an *inventory* of its slots,
 * and then for only the slots that it needs. Both are headers of `GET /v1/backup`, which a node of 1.0.0 ignores.
 */
import { crc32 } from 'node:zlib';
import type { Channels } from '../../core/log/channels.js';
import { COPY_STEP_COST } from '../../core/log/replication/slot-copy.js';
import { COST } from '../../core/runtime/slices.js';
import type { LogId, Slot } from '../../wire/ids.js';

export const INVENTORY_HEADER = 'halod-backup-inventory';
export const SLOTS_HEADER = 'halod-backup-slots';
/** Slots with the same remainder share a bit, so that the header fits into the 8 KiB that proxies allow. */
const BITS = 16_384;

/** A record of an inventory is a list of these, in JSON. `keysDigest` is 0 if the slot has no keys. */
export type SlotInventory = readonly [slot: Slot, keysDigest: number, logs: (readonly [log: LogId, end: number])[]];

/** Each record takes about as long to make as one of history. */
export function* inventoryOf({ store, copies }: Channels): Iterable<Uint8Array> {
  const slots: SlotInventory[] = [];
  let cost = 0;
  const take = (): Uint8Array => {
    cost = 0;
    return Buffer.from(JSON.stringify(slots.splice(0)));
  };
  for (const slot of store.slots) {
    if (copies.hasHandedOver(slot)) continue;
    // values outlive the entries of their logs, so the ends of the logs do not show whether a node has them
    let keysDigest = 0;
    for (const keys of [...store.keys.inSlot(slot.number)]) {
      for (const { version, length } of keys.allNewest()) {
        keysDigest = (keysDigest + crc32(version, /* initial value */ length === 0 ? 1 : 0)) >>> 0;
        cost += COST.check;
      }
      if (cost >= COPY_STEP_COST) yield take();
    }
    // a backup has nothing of a log whose writer is unknown
    const logs = slot.logs.filter(({ writer }) => writer !== null);
    slots.push([slot.number, keysDigest, logs.map(({ id, end }) => [id, end])]);
    cost += COST.item;
    if (cost >= COPY_STEP_COST) yield take();
  }
  yield take();
}

export function encodeSlots(slots: Iterable<Slot>): string {
  const bits = Buffer.alloc(BITS / 8);
  for (const slot of slots) bits[(slot % BITS) >> 3]! |= 1 << (slot % 8);
  return bits.toString('base64');
}

/** Includes at least the slots that were encoded. Returns null if the text is malformed. */
export function decodeSlots(text: string): ((slot: Slot) => boolean) | null {
  const bits = Buffer.from(text, 'base64');
  return bits.length === BITS / 8 ? (slot) => (bits[(slot % BITS) >> 3]! & (1 << (slot % 8))) !== 0 : null;
}
