/**
 * Which slots move when the table changes: the difference between two tables, and a forecast for nodes that join, leave or
 * change their weight. It changes nothing in a cluster.
 */

import type { NodeId, Slot } from '../../../wire/ids.js';
import { LayoutCache } from './layout.js';
import { buildTable, type Table } from './table.js';
import type { TableMember, TableParameters } from './types.js';

/** A slot that changes its owner. `from` or `to` is undefined if no node is live before or after the change. */
export interface MovedSlot {
  readonly slot: Slot;
  readonly from: NodeId | undefined;
  readonly to: NodeId | undefined;
}

/** The node `to` becomes a holder of the slot. It can get the data from `sources`, the slot's previous holders, owner first. */
export interface Transfer {
  readonly slot: Slot;
  readonly to: NodeId;
  readonly sources: readonly NodeId[];
}

/** How many slots one node gains and loses, as owner and as holder (owner or copy). */
class SlotCounts {
  ownedBefore = 0;
  ownedAfter = 0;
  ownedGained = 0;
  ownedLost = 0;
  heldGained = 0;
  heldLost = 0;
}

export type NodeChange = Readonly<SlotCounts> & { readonly id: NodeId };

export interface TableDiff {
  readonly moved: readonly MovedSlot[];
  readonly transfers: readonly Transfer[];
  /** Every node of either table, in id order. */
  readonly nodes: readonly NodeChange[];
}

/** Both tables must have the same number of slots. */
export function diffTables(before: Table, after: Table): TableDiff {
  const { slots, copies } = before.parameters;
  if (after.parameters.slots !== slots) {
    throw new RangeError(`tables of ${slots} and ${after.parameters.slots} slots cannot be compared`);
  }
  const ids = [...new Set([...before.members, ...after.members].map((member) => member.id))].sort();
  // a node may have different indices in the two tables, so number the nodes of both
  const numbers = new Map(ids.map((id, number) => [id, number]));
  const numbersBefore = before.members.map((member) => numbers.get(member.id)!);
  const numbersAfter = after.members.map((member) => numbers.get(member.id)!);
  // a quick check that skips most slots
  const hasSameHolders = (slot: Slot): boolean => {
    if (after.parameters.copies !== copies) return false;
    for (let at = slot * copies; at < (slot + 1) * copies; at++)
      if (numbersBefore[before.holders[at]!] !== numbersAfter[after.holders[at]!]) return false;
    return true;
  };
  const counts = ids.map(() => new SlotCounts());
  const moved: MovedSlot[] = [];
  const transfers: Transfer[] = [];
  for (let slot = 0; slot < slots; slot++) {
    const from = numbersBefore[before.owners[slot]!];
    const to = numbersAfter[after.owners[slot]!];
    if (from !== undefined) counts[from]!.ownedBefore++;
    if (to !== undefined) counts[to]!.ownedAfter++;
    if (from !== to) {
      moved.push({ slot, from: before.ownerOf(slot), to: after.ownerOf(slot) });
      if (from !== undefined) counts[from]!.ownedLost++;
      if (to !== undefined) counts[to]!.ownedGained++;
    }
    if (hasSameHolders(slot)) continue;
    const sources = before.holdersOf(slot);
    const holders = after.holdersOf(slot);
    for (const id of sources) if (!holders.includes(id)) counts[numbers.get(id)!]!.heldLost++;
    for (const id of holders) {
      if (sources.includes(id)) continue;
      transfers.push({ slot, to: id, sources });
      counts[numbers.get(id)!]!.heldGained++;
    }
  }
  return { moved, transfers, nodes: ids.map((id, number) => ({ id, ...counts[number]! })) };
}

export type PlannedChange =
  | { readonly kind: 'add'; readonly count: number; readonly weight: number; readonly zone?: string }
  | { readonly kind: 'remove'; readonly id: NodeId }
  | { readonly kind: 'weight'; readonly id: NodeId; readonly weight: number };

/** How evenly slots are spread over the live nodes. A load is the number of owned slots, divided by the node's exact share. */
export interface Balance {
  readonly liveNodes: number;
  readonly slotsMin: number;
  readonly slotsMax: number;
  readonly loadMin: number;
  readonly loadMax: number;
}

export interface ChangePlan {
  readonly before: Balance;
  readonly after: Balance;
  /** Slots that change their owner, and the minimum that any algorithm would have to move. */
  readonly slotsMoved: number;
  readonly slotsMovedOptimum: number;
  /** Moved slots as a share of all slots. Each user is served by the owner of one slot, so about this share of users moves. */
  readonly usersMovedShare: number;
  /** Copies of slots that have to be sent to nodes which do not hold them yet. */
  readonly copiesSent: number;
  readonly nodes: readonly NodeChange[];
  readonly diff: TableDiff;
}

/**
 * Computes what these changes together would move in a cluster with these members. New nodes have no identity yet, so they
 * get the ids `new-1`, `new-2` and so on. The number of slots that move is realistic, but which slots move is only an example.
 */
export function planChange(
  parameters: TableParameters,
  members: readonly TableMember[],
  changes: readonly PlannedChange[],
  cache = new LayoutCache(),
): ChangePlan {
  const before = buildTable(parameters, members, cache);
  const after = buildTable(parameters, changes.reduce(applyChange, members), cache);
  const diff = diffTables(before, after);
  return {
    before: balanceOf(before),
    after: balanceOf(after),
    slotsMoved: diff.moved.length,
    slotsMovedOptimum: optimumOf(before, after),
    usersMovedShare: diff.moved.length / parameters.slots,
    copiesSent: diff.transfers.length,
    nodes: diff.nodes,
    diff,
  };
}

/** Prefix for the ids of nodes that have no identity yet. No real id has a hyphen. */
const NEW_ID_PREFIX = 'new-';

function applyChange(members: readonly TableMember[], change: PlannedChange): readonly TableMember[] {
  if (change.kind === 'add') {
    const { count, weight, zone = '' } = change;
    const firstNumber = members.filter((member) => member.id.startsWith(NEW_ID_PREFIX)).length + 1;
    const added = Array.from({ length: count }, (_, i) => ({
      id: `${NEW_ID_PREFIX}${firstNumber + i}` as NodeId,
      weight,
      zone,
      live: true,
    }));
    return [...members, ...added];
  }
  if (!members.some((member) => member.id === change.id)) throw new RangeError(`no member has the id ${change.id}`);
  if (change.kind === 'remove') return members.filter((member) => member.id !== change.id);
  return members.map((member) => (member.id === change.id ? { ...member, weight: change.weight } : member));
}

export function balanceOf(table: Table): Balance {
  const { slots } = table.parameters;
  const owned = new Int32Array(table.members.length);
  for (const owner of table.owners) if (owner >= 0) owned[owner]! += 1;
  const nodes = table.members.flatMap(({ live, weight }, index) => (live ? [{ slots: owned[index]!, weight }] : []));
  const totalWeight = nodes.reduce((sum, { weight }) => sum + weight, 0);
  const loads = nodes.map((node) => (node.slots * totalWeight) / (slots * node.weight));
  return {
    liveNodes: nodes.length,
    slotsMin: least(nodes.map((node) => node.slots)),
    slotsMax: Math.max(0, ...nodes.map((node) => node.slots)),
    loadMin: least(loads),
    loadMax: Math.max(0, ...loads),
  };
}

/**
 * The minimum number of slots that any algorithm must move: the sum of all increases in the exact shares of live nodes. (Nodes
 * own whole slots, so the true minimum may differ by less than one slot for each node.)
 */
function optimumOf(before: Table, after: Table): number {
  const sharesBefore = sharesOf(before);
  let gained = 0;
  for (const [id, share] of sharesOf(after)) gained += Math.max(0, share - (sharesBefore.get(id) ?? 0));
  return gained;
}

function sharesOf({ members, parameters }: Table): Map<NodeId, number> {
  const live = members.filter((member) => member.live);
  const totalWeight = live.reduce((sum, member) => sum + member.weight, 0);
  return new Map(live.map(({ id, weight }) => [id, (parameters.slots * weight) / totalWeight]));
}

function least(values: readonly number[]): number {
  return values.length === 0 ? 0 : Math.min(...values);
}
