/**
 * The slot table: which node owns each slot and which nodes hold its copies, as a pure function of the members.
 *
 * It has two layers. The layout (layout.ts) gives every slot a fixed order of all members that have a place in the table, live
 * or failed. The owner is the first live node in that order, and the first copy is the next one. So a crash moves only the
 * slots that the dead node owned, each to its first copy, which has the data. When the node returns, so does the old table.
 * Further copies are on the next live nodes, beginning with those in other zones.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import { hash32, slotOf } from '../../../wire/slot.js';
import { InvariantBroken } from '../../runtime/errors.js';
import { firstInOrder, survivingSets } from './deployments.js';
import { type Layout, LayoutCache } from './layout.js';
import type { NodeRanking } from './node-ranking.js';
import { finish, overSlots, type Steps } from './steps.js';
import type { TableMember, TableParameters } from './types.js';

/** Increase it if a code change produces other tables for the same members. Nodes with different versions refuse each other. */
export const TABLE_VERSION = 2;

const SLOTS_MIN = 16;
const SLOTS_MAX = 65_536;
const COPIES_MAX = 8;

/**
 * The table of these members, whose order does not matter. A cache makes the next call cheap if few members have changed.
 * It never changes the result.
 */
export function buildTable(
  parameters: TableParameters,
  members: readonly TableMember[],
  cache = new LayoutCache(),
): Table {
  return finish(tableInSteps(parameters, members, cache));
}

/** Like `buildTable`. Other tables may be built with the same cache between its steps. */
export function* tableInSteps(
  parameters: TableParameters,
  members: readonly TableMember[],
  cache: LayoutCache,
): Steps<Table> {
  checkParameters(parameters);
  const sorted = [...members].sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0));
  checkMembers(sorted);
  const description = describe(parameters, sorted);
  const liveDigits = sorted.map((member) => (member.live ? '1' : '0')).join('');
  const layout = sorted.length <= 1 ? undefined : yield* cache.layout(parameters, sorted, description);
  const table = new Table(parameters, sorted, digest64(`${description}|${liveDigits}`), layout);
  // a single member needs no layout, which saves time at the start of every node
  if (sorted.length === 1 && sorted[0]!.live) {
    table.owners.fill(0);
    for (let at = 0; at < table.holders.length; at += parameters.copies) table.holders[at] = 0;
  }
  if (layout === undefined) return table;
  yield* fillHolders(table, layout);
  if (table.deployments.length > 0) yield* fillStandbys(table, layout);
  return table;
}

/** Everything that the layout depends on, as text. It includes the lengths of ids and zones, so that it is unambiguous. */
function describe({ slots, copies, loadTolerance }: TableParameters, members: readonly TableMember[]): string {
  let text = `halod-table ${TABLE_VERSION} ${slots} ${copies} ${loadTolerance}`;
  for (const { id, weight, zone } of members) text += `|${id.length}:${id} ${weight} ${zone.length}:${zone}`;
  return text;
}

/** 16 hex digits: two hashes of the text, with the seeds "halo" and "dtab" in ASCII. Not secure against forgery. */
export function digest64(text: string): string {
  const high = hash32(text, 0x68616c6f).toString(16).padStart(8, '0');
  const low = hash32(text, 0x64746162).toString(16).padStart(8, '0');
  return high + low;
}

function checkParameters({ slots, copies, loadTolerance }: TableParameters): void {
  if (!Number.isInteger(slots) || slots < SLOTS_MIN || slots > SLOTS_MAX || (slots & (slots - 1)) !== 0) {
    throw new RangeError(`slots must be a power of two from ${SLOTS_MIN} to ${SLOTS_MAX}, not ${slots}`);
  }
  if (!Number.isInteger(copies) || copies < 1 || copies > COPIES_MAX) {
    throw new RangeError(`copies must be an integer from 1 to ${COPIES_MAX}, not ${copies}`);
  }
  if (!(loadTolerance >= 0 && loadTolerance <= 1))
    throw new RangeError(`loadTolerance must be from 0 to 1, not ${loadTolerance}`);
}

function checkMembers(sorted: readonly TableMember[]): void {
  if (sorted.length > LIMITS.membersMax)
    throw new RangeError(`a table has at most ${LIMITS.membersMax} members, not ${sorted.length}`);
  for (const [index, { id, weight }] of sorted.entries()) {
    if (sorted[index + 1]?.id === id) throw new RangeError(`member ${id} is given twice`);
    if (!Number.isInteger(weight) || weight < 1 || weight > LIMITS.weightMax) {
      throw new RangeError(`the weight of ${id} must be an integer from 1 to ${LIMITS.weightMax}, not ${weight}`);
    }
  }
}

/** Made by `buildTable`, which fills `owners`, `holders` and `standbys`. */
export class Table {
  readonly parameters: TableParameters;
  /** The members in id order, including failed ones. The indices below refer to this list. */
  readonly members: readonly TableMember[];
  /** 16 hex digits: digest of the algorithm's version, the parameters, and each member's id, weight, zone and `live`. */
  readonly iteration: string;
  /** The owner's index in `members`, by slot: the first live node in the slot's order, or -1 if there is none. */
  readonly owners: Int16Array;
  /** `copies` indices for each slot: distinct live nodes, the owner first; padded with -1 if there are too few. */
  readonly holders: Int16Array;
  /** The live nodes of each deployment that keeps a copy of every slot. Empty unless a deploy may be under way. */
  readonly deployments: readonly ReadonlySet<NodeId>[];
  /** For each slot, one index for each of `deployments`: its standby (deployments.ts), or -1 if it has a holder. */
  readonly standbys: Int16Array;
  readonly #layout: Layout | undefined;

  constructor(
    parameters: TableParameters,
    members: readonly TableMember[],
    iteration: string,
    layout: Layout | undefined,
  ) {
    this.parameters = parameters;
    this.members = members;
    this.iteration = iteration;
    this.#layout = layout;
    this.owners = new Int16Array(parameters.slots).fill(-1);
    this.holders = new Int16Array(parameters.slots * parameters.copies).fill(-1);
    this.deployments = survivingSets(members.filter((member) => member.live));
    this.standbys = new Int16Array(parameters.slots * this.deployments.length).fill(-1);
  }

  slotOf(channel: string): Slot {
    return slotOf(channel, this.parameters.slots);
  }

  /** The node that owns the slot; undefined only when the table has no live member. */
  ownerOf(slot: Slot): NodeId | undefined {
    return this.members[this.owners[slot] ?? -1]?.id;
  }

  /** The nodes that hold the slot now, owner first. */
  holdersOf(slot: Slot): NodeId[] {
    const { copies } = this.parameters;
    return this.#idsOf(this.holders, slot * copies, (slot + 1) * copies);
  }

  /** The holders of the slot, followed by its standbys. */
  replicasOf(slot: Slot): NodeId[] {
    const [holders, { length }] = [this.holdersOf(slot), this.deployments];
    return length === 0 ? holders : holders.concat(this.#idsOf(this.standbys, slot * length, (slot + 1) * length));
  }

  /** All members, live or not, in the slot's order; the first live one is the owner. It is too slow to call for all slots. */
  orderOf(slot: Slot): NodeId[] {
    return this.#layout === undefined
      ? this.members.map(({ id }) => id)
      : this.#idsOf(this.#layout.ranking.wholeOrder(slot));
  }

  #idsOf(indices: ArrayLike<number>, from = 0, to = indices.length): NodeId[] {
    const ids: NodeId[] = [];
    for (let i = from; i < to; i++) if (indices[i]! >= 0) ids.push(this.members[indices[i]!]!.id);
    return ids;
  }
}

/** The second layer: picks the live nodes from each slot's order. */
function* fillHolders({ parameters, members, owners, holders }: Table, { ranking, firstNodes }: Layout): Steps<void> {
  const { slots, copies } = parameters;
  const live = Uint8Array.from(members, (member) => (member.live ? 1 : 0));
  const liveCount = live.reduce((sum, bit) => sum + bit, 0);
  const holderCount = Math.min(copies, liveCount);
  if (holderCount === 0) return;
  const picker = new HolderPicker(live, ranking, holderCount);
  yield* overSlots(slots, copies, (from, to) => {
    for (let slot = from; slot < to; slot++) {
      const start = slot * copies;
      // Usually the first nodes of the order are all live. Then they are the holders, because the order alternates between zones.
      let count = 0;
      while (count < holderCount && live[firstNodes[start + count]!] === 1) {
        holders[start + count] = firstNodes[start + count]!;
        count++;
      }
      if (count < holderCount) holders.set(picker.holdersOf(slot), start);
      owners[slot] = holders[start]!;
    }
  });
}

function* fillStandbys(table: Table, { ranking }: Layout): Steps<void> {
  const { parameters, members, deployments, standbys } = table;
  yield* overSlots(parameters.slots, deployments.length * members.length, (from, to) => {
    for (let slot = from; slot < to; slot++)
      for (const [i, ids] of deployments.entries())
        if (!table.holdersOf(slot).some((id) => ids.has(id)))
          standbys[slot * deployments.length + i] = firstInOrder(ranking, slot, (node) => ids.has(members[node]!.id));
  });
}

/** Picks the holders of one slot from its order: the first two live nodes, and further ones from different zones if possible. */
class HolderPicker {
  readonly #holders: Int16Array;
  readonly #ranking: NodeRanking;
  readonly #live: Uint8Array;
  readonly #zones: Int32Array;
  readonly #liveZoneCount: number;

  constructor(live: Uint8Array, ranking: NodeRanking, holderCount: number) {
    const { zones } = ranking.interleaver;
    this.#ranking = ranking;
    this.#holders = new Int16Array(holderCount);
    this.#live = live;
    this.#zones = zones;
    this.#liveZoneCount = new Set(zones.filter((_, node) => live[node] === 1)).size;
  }

  /** The next call overwrites the result. */
  holdersOf(slot: Slot): Int16Array {
    // a prefix of the order is cheap to compute, and nearly always long enough
    if (this.#tryToFill(this.#ranking.candidatePrefix(slot))) return this.#holders;
    for (const prefix of this.#ranking.longerPrefixes(slot)) if (this.#tryToFill(prefix)) return this.#holders;
    throw new InvariantBroken('the whole order of a slot lacks a live node');
  }

  /** Fills `#holders`. Returns false if `order`, a prefix of the slot's order, is too short for that. */
  #tryToFill(order: Int16Array): boolean {
    const nodes = this.#holders;
    let zonesUsed = 0;
    for (let chosenCount = 0; chosenCount < nodes.length; chosenCount++) {
      const needsNewZone = chosenCount >= 2 && zonesUsed < this.#liveZoneCount;
      let at = 0;
      while (at < order.length && !this.#fits(order[at]!, chosenCount, needsNewZone)) at++;
      if (at === order.length) return false;
      nodes[chosenCount] = order[at]!;
      if (this.#isInNewZone(order[at]!, chosenCount)) zonesUsed++;
    }
    return true;
  }

  #fits(node: number, chosenCount: number, needsNewZone: boolean): boolean {
    if (this.#live[node] === 0) return false;
    for (let i = 0; i < chosenCount; i++) if (this.#holders[i] === node) return false;
    return !needsNewZone || this.#isInNewZone(node, chosenCount);
  }

  /** Whether none of the first `chosenCount` holders is in the node's zone. */
  #isInNewZone(node: number, chosenCount: number): boolean {
    for (let i = 0; i < chosenCount; i++) if (this.#zones[this.#holders[i]!] === this.#zones[node]) return false;
    return true;
  }
}
