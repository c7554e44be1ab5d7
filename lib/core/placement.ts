/**
 * The slot tables that this node uses: the current one, the one after the pending joins and leaves, and the one for redirecting
 * clients. All are computed from this node's view of the members alone.
 */

import type { NodeId, Slot } from '../wire/ids.js';
import type { Member } from './membership/types.js';
import { LayoutCache } from './table/layout.js';
import { buildTable, type Table } from './table/table.js';
import type { TableMember, TableParameters } from './table/types.js';
import { weightLimit } from './table/weights.js';

export interface MemberList {
  /** All members in id order, also failed and left ones. */
  members(): readonly Member[];
}

/** Joining members that a table counts as if they had joined, and members that it leaves out as if they had left. */
interface Forecast {
  readonly hasJoined?: (member: Member) => boolean;
  readonly hasLeft?: (member: Member) => boolean;
}

const noMember = () => false;
const isJoining = ({ state }: Member) => state === 'joining';
const isDraining = ({ state }: Member) => state === 'draining';

export class Placement {
  readonly #parameters: TableParameters;
  readonly #memberList: MemberList;
  readonly #self: NodeId;
  readonly #cache = new LayoutCache();
  #table: Table;
  #nextTable: Table | null = null;
  #homeTable: Table;
  /** The last result of `withSelf`, which a joining node calls at each step, and its members as text. */
  #withSelf: { readonly members: string; readonly table: Table } | null = null;

  constructor(parameters: TableParameters, memberList: MemberList, self: NodeId) {
    this.#parameters = parameters;
    this.#memberList = memberList;
    this.#self = self;
    this.#table = buildTable(parameters, [], this.#cache);
    this.#homeTable = this.#table;
  }

  get table(): Table {
    return this.#table;
  }

  /** The table after joining nodes are alive and draining nodes have left; null if no node is joining or draining. */
  get nextTable(): Table | null {
    return this.#nextTable;
  }

  /** Determines the home of each client. Like `table`, but without draining nodes, because clients must not be moved to those. */
  get homeTable(): Table {
    return this.#homeTable;
  }

  /** Whether `table` lists the node as live. */
  listsAsLive(id: NodeId): boolean {
    return this.#table.members.some((member) => member.id === id && member.live);
  }

  slotOf(channel: string): Slot {
    return this.#table.slotOf(channel);
  }

  /** Replaces `table` with the one for the current view of the members. */
  adopt(): void {
    this.#table = this.#build();
    this.planNext();
  }

  /** Computes `nextTable` and `homeTable` from the current view. This is cheap if no node is joining or draining. */
  planNext(): void {
    const members = this.#memberList.members();
    const hasDraining = members.some(isDraining);
    this.#homeTable = hasDraining ? this.#build({ hasLeft: isDraining }) : this.#table;
    if (members.some(isJoining)) this.#nextTable = this.#build({ hasJoined: isJoining, hasLeft: isDraining });
    else this.#nextTable = hasDraining ? this.#homeTable : null;
  }

  /** The table as if this node had joined. It shows which slots the node must copy before it may own any. */
  withSelf(): Table {
    const forecast: Forecast = { hasJoined: (m) => m.id === this.#self };
    const members = JSON.stringify(this.#tableMembers(forecast));
    if (this.#withSelf?.members !== members) this.#withSelf = { members, table: this.#build(forecast) };
    return this.#withSelf.table;
  }

  #build(forecast?: Forecast): Table {
    const members = this.#tableMembers(forecast);
    const limit = weightLimit(members.map(({ weight }) => weight));
    const limited = members.map((member) => (member.weight > limit ? { ...member, weight: limit } : member));
    return buildTable(this.#parameters, limited, this.#cache);
  }

  #tableMembers({ hasJoined = noMember, hasLeft = noMember }: Forecast = {}): TableMember[] {
    const members: TableMember[] = [];
    for (const member of this.#memberList.members()) {
      const { state, record, met } = member;
      if (state === 'left' || state === 'forgotten') continue;
      // a joiner owns nothing. If it is suspect or failed, only its own record still says that it is joining
      if (record.state === 'joining' && !hasJoined(member)) continue;
      if (hasLeft(member)) continue;
      // a member that this node has not met may not exist (unmet-members.ts), so it gets no slots yet
      members.push({ id: member.id, weight: record.weight, zone: record.zone, live: state !== 'failed' && met });
    }
    return members;
  }
}
