/** Other ways to place copies (docs/design/table.md#copysets), and what they do to failures and joins. Owners stay as they are. */
import { buildTable, type Table } from '../../lib/core/cluster/table/table.js';
import type { NodeId } from '../../lib/wire/ids.js';
import { idOfNumber } from '../../test/sim/membership/member-program.js';

export interface CopyVariant {
  /**
   * Picks the two copies of a slot; a commit waits for the first. `order` is the slot's order without its owner, and
   * `within(n)` is the part of it that is at most n places from the owner on the ring of ids.
   */
  readonly copies?: (order: number[], within: (places: number) => number[]) => number[];
}

export const VARIANTS = {
  halod: {},
  copysets: { copies: (_order, within) => within(5).slice(0, 2) },
} satisfies Record<string, CopyVariant>;

const COPIES = 3;

/** Like `table.holders`, for three copies and a table in which all members are live. */
export function holdersOf(table: Table, { copies }: CopyVariant): Int16Array {
  const holders = table.holders.slice();
  if (copies === undefined) return holders;
  const count = table.members.length;
  const indices = new Map(table.members.map(({ id }, index) => [id, index]));
  for (let slot = 0; slot < table.owners.length; slot++) {
    const [owner, ...order] = table.orderOf(slot).map((id) => indices.get(id)!);
    const distanceOf = (node: number) => Math.min(Math.abs(node - owner!), count - Math.abs(node - owner!));
    const within = (places: number) => order.filter((node) => distanceOf(node) <= places);
    holders.set(copies(order, within), slot * COPIES + 1);
  }
  return holders;
}

export interface CopyRisks {
  /** Of all sets of three nodes, the share that holds all copies of some slot. */
  readonly fatalShare: number;
  /** The mean number of slots that such a set holds. */
  readonly slotsLost: number;
  /** The most slots that a node inherits from one other, as a share of its own. */
  readonly heirGrowth: number;
  /** The copies that a join sends to new holders, as a multiple of the new node's share. */
  readonly joinCopies: number;
  /** The slots whose heir has to pass them on when the dead node is forgotten, as a share of that node's. */
  readonly movedTwice: number;
}

export function risksOf(variant: CopyVariant, nodes: number, slots: number): CopyRisks {
  const [smaller, present, larger] = [nodes - 1, nodes, nodes + 1].map((count) => holderIds(variant, count, slots));
  const heirOf = (holders: NodeId[]) => holders[1];
  const sets = new Set(present!.map((holders) => [...holders].sort().join()));
  const inherited = new Map<string, number>();
  for (const pair of present!.map((holders) => `${holders[0]} ${heirOf(holders)}`))
    inherited.set(pair, (inherited.get(pair) ?? 0) + 1);
  const newCopies = larger!.flatMap((holders, slot) => holders.filter((id) => !present![slot]!.includes(id)));
  const orphans = [...present!.entries()].filter(([, [owner]]) => owner === idOfNumber(nodes - 1));
  return {
    fatalShare: sets.size / ((nodes * (nodes - 1) * (nodes - 2)) / 6),
    slotsLost: slots / sets.size,
    heirGrowth: Math.max(...inherited.values()) / (slots / nodes),
    joinCopies: newCopies.length / ((COPIES * slots) / (nodes + 1)),
    movedTwice: orphans.filter(([slot, holders]) => smaller![slot]![0] !== heirOf(holders)).length / orphans.length,
  };
}

/** The holders of each slot in a cluster of the simulator's first `nodes` nodes. */
function holderIds(variant: CopyVariant, nodes: number, slots: number): NodeId[][] {
  const members = Array.from({ length: nodes }, (_, i) => ({ id: idOfNumber(i), weight: 1, zone: '', live: true }));
  const table = buildTable({ slots, copies: COPIES, loadTolerance: 0 }, members);
  const holders = holdersOf(table, variant);
  return Array.from({ length: slots }, (_, slot) =>
    Array.from(holders.subarray(slot * COPIES, (slot + 1) * COPIES), (index) => table.members[index]!.id),
  );
}
