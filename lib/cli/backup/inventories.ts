/** What the nodes held of each slot when a backup began. It shows for which slots the owner's history is not enough. */
import { INVENTORY_HEADER, type SlotInventory } from '../../node/disk/backup-slots.js';
import type { Slot } from '../../wire/ids.js';
import type { BackupMerger } from './backup-merger.js';
import type { ReachedNode } from './backup-survey.js';
import { openBackupOf } from './member-requests.js';

/** By the id of the node. */
export type Inventories = ReadonlyMap<string, readonly SlotInventory[]>;

/** Null if a node gives none. If it cannot be read at all, the backup reports that next. */
export async function readInventories(nodes: readonly ReachedNode[]): Promise<Inventories | null> {
  const inventories = new Map<string, SlotInventory[]>(nodes.map(({ id }) => [id, []]));
  const read = async ({ id, target }: ReachedNode): Promise<void> => {
    const { backup, source } = await openBackupOf(target, { [INVENTORY_HEADER]: '1' });
    try {
      if (!source.isInventory) return void inventories.delete(id);
      await backup.copy(
        async (record) => void inventories.get(id)!.push(...JSON.parse(Buffer.from(record).toString())),
      );
    } finally {
      backup.close();
    }
  };
  // if the receivers of a handover were asked first, entries could move to them unseen
  for (const isHandingOver of [true, false]) {
    const group = nodes.filter(({ source }) => source.isHandingOver === isHandingOver);
    await Promise.all(group.map((node) => read(node).catch(() => inventories.delete(node.id))));
  }
  return inventories.size === nodes.length ? inventories : null;
}

/** The slots in which a node had entries that the backup lacks, or other values than the owner. */
export function slotsBeyondOwners(
  inventories: Inventories,
  ownerOf: (slot: Slot) => string | undefined,
  merger: BackupMerger,
): Set<Slot> {
  const digestsOfOwners = new Map<Slot, number>();
  for (const [node, inventory] of inventories)
    for (const [slot, keysDigest] of inventory) if (ownerOf(slot) === node) digestsOfOwners.set(slot, keysDigest);
  const slots = new Set<Slot>();
  for (const [slot, keysDigest, logs] of [...inventories.values()].flat()) {
    const hasOtherValues = keysDigest !== 0 && keysDigest !== digestsOfOwners.get(slot);
    if (hasOtherValues || logs.some(([log, end]) => end > merger.lastEntryOf(slot, log))) slots.add(slot);
  }
  return slots;
}
