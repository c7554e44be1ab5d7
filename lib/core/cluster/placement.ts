/**
 * The slot tables that this node uses: the current one, the one after the pending joins and leaves, and the one for redirecting
 * clients. The last two are called the plan. All are computed from this node's view of the members alone.
 */

import { remember } from '../../base/remember.js';
import type { NodeId, Slot } from '../../wire/ids.js';
import type { Slices } from '../runtime/slices.js';
import { deploymentOf, isNewcomer } from './membership/deployment-label.js';
import type { Membership } from './membership/membership.js';
import type { Member } from './membership/types.js';
import { LayoutCache } from './table/layout.js';
import { finish, type Steps } from './table/steps.js';
import { buildTable, type Table, tableInSteps } from './table/table.js';
import type { TableMember, TableParameters } from './table/types.js';
import { weightLimit } from './table/weights.js';

/** Joining members that a table counts as if they had joined, and members that it leaves out as if they had left. */
interface Forecast {
  readonly hasJoined?: (member: Member) => boolean;
  readonly hasLeft?: (member: Member) => boolean;
}

const noMember = () => false;
const isJoining = ({ state }: Member) => state === 'joining';
const isDraining = ({ state }: Member) => state === 'draining';

/** The current table, the next one, the one for homes, and that of `tableAfterOwnJoin`. */
const TABLES_KEPT = 4;
/** A small table is planned within this budget (slices.ts), and so at once. */
const PLAN_AT_ONCE_BUDGET = 100;

interface PlacementParts {
  readonly self: NodeId;
  readonly slices: Slices;
  readonly membership: Pick<Membership, 'members'>;
  /** `planChanged` may be called in a slice. */
  readonly core: { planChanged(): void };
}

export class Placement {
  readonly #parameters: TableParameters;
  readonly #parts: PlacementParts;
  readonly #layouts = new LayoutCache();
  /** An LRU cache of tables, keyed by their members as JSON. */
  readonly #tables = new Map<string, Table>();
  #table: Table;
  #nextTable: Table | null = null;
  /** Null if no node is draining. */
  #homeTable: Table | null = null;
  /** The members have changed since `#computePlan` last read them. */
  #isPlanOutdated = false;
  readonly #runPlanning: (budget: number) => void;
  /** Begins to compute in slices what `adopt` is about to need. */
  readonly precomputeTable: () => void;

  constructor(parameters: TableParameters, parts: PlacementParts) {
    this.#parameters = parameters;
    this.#parts = parts;
    this.#table = buildTable(parameters, [], this.#layouts);
    this.#runPlanning = parts.slices.backgroundJob(() => this.#computePlan());
    this.precomputeTable = parts.slices.job(() => this.#cacheTable());
  }

  get table(): Table {
    return this.#table;
  }

  /** The live members of the table. */
  owners(): NodeId[] {
    return this.table.members.filter(({ live }) => live).map(({ id }) => id);
  }

  /** The table after all pending joins and drains; null if there are none. It stays set until it is adopted. */
  get nextTable(): Table | null {
    return this.#nextTable;
  }

  /** Determines the home of each client. Like `table`, but without draining nodes, because clients must not be moved to those. */
  get homeTable(): Table {
    return this.#homeTable ?? this.#table;
  }

  listsAsLive(id: NodeId): boolean {
    return this.#table.members.some((member) => member.id === id && member.live);
  }

  slotOf(channel: string): Slot {
    return this.#table.slotOf(channel);
  }

  ownerOf(slot: Slot): NodeId | undefined {
    return this.#table.ownerOf(slot);
  }

  /** Whether this node owns the slot or holds a copy of it. */
  isHolder(slot: Slot): boolean {
    return this.#table.holdersOf(slot).includes(this.#parts.self);
  }

  /** The live nodes in the table, and those that the next table adds. */
  presentAndNextOwners(): NodeId[] {
    return [...this.#table.members, ...(this.#nextTable?.members ?? [])].filter(({ live }) => live).map(({ id }) => id);
  }

  /** Whether the members are now those of `nextTable`. A joiner may have found that it is no newcomer, which moves no slot. */
  get hasPlanComeTrue(): boolean {
    if (this.#nextTable === null) return false;
    const describe = (members: readonly TableMember[]): string =>
      JSON.stringify(members, ['id', 'weight', 'zone', 'live']);
    return describe(withLimitedWeights(this.#tableMembers())) === describe(this.#nextTable.members);
  }

  /** Replaces `table` with the one for the current view of the members. Call `planNext` after it. */
  adopt(): void {
    this.#table = finish(this.#build());
  }

  /** Computes `nextTable` and `homeTable` from the current view: at once if that is cheap, as when no node is joining or draining. */
  planNext(): void {
    this.#isPlanOutdated = true;
    this.#runPlanning(PLAN_AT_ONCE_BUDGET);
  }

  /** The table as if this node had joined. It shows which slots the node must copy before it may own any. */
  tableAfterOwnJoin(): Table {
    return finish(this.#build({ hasJoined: (m) => m.id === this.#parts.self }));
  }

  /** The table as if this node were not a member. */
  tableWithoutSelf(): Table {
    return finish(this.#build({ hasLeft: (m) => m.id === this.#parts.self }));
  }

  *#cacheTable(): Steps<void> {
    yield* this.#build();
  }

  *#computePlan(): Steps<void> {
    while (this.#isPlanOutdated) {
      this.#isPlanOutdated = false;
      const members = this.#parts.membership.members();
      const hasJoining = members.some(isJoining);
      const home = members.some(isDraining) ? yield* this.#build({ hasLeft: isDraining }) : null;
      const next = hasJoining ? yield* this.#build({ hasJoined: isJoining, hasLeft: isDraining }) : home;
      if (home === this.#homeTable && next === this.#nextTable) continue;
      [this.#homeTable, this.#nextTable] = [home, next];
      this.#parts.core.planChanged();
    }
  }

  *#build(forecast?: Forecast): Steps<Table> {
    const members = this.#tableMembers(forecast);
    const key = JSON.stringify(members);
    const table =
      this.#tables.get(key) ?? (yield* tableInSteps(this.#parameters, withLimitedWeights(members), this.#layouts));
    this.#tables.delete(key); // so that the table becomes the most recently used
    remember(this.#tables, key, table, TABLES_KEPT);
    return table;
  }

  #tableMembers({ hasJoined = noMember, hasLeft = noMember }: Forecast = {}): TableMember[] {
    const members: TableMember[] = [];
    for (const member of this.#parts.membership.members()) {
      const { state, record, met } = member;
      if (state === 'left' || state === 'forgotten') continue;
      // a joiner owns nothing. If it is suspect or failed, only its own record still says that it is joining
      if (record.state === 'joining' && !hasJoined(member)) continue;
      if (hasLeft(member)) continue;
      // a member that this node has not met may not exist (unmet-members.ts), so it gets no slots yet
      members.push({
        id: member.id,
        weight: record.weight,
        zone: record.zone,
        deployment: deploymentOf(record),
        newSince: isNewcomer(record) ? record.generation : undefined,
        live: state !== 'failed' && met,
      });
    }
    return members;
  }
}

function withLimitedWeights(members: readonly TableMember[]): TableMember[] {
  const limit = weightLimit(members.map(({ weight }) => weight));
  return members.map((member) => (member.weight > limit ? { ...member, weight: limit } : member));
}
