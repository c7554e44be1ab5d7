/**
 * The other members of the cluster, which a node stores for its next start. Otherwise the first node back after an outage
 * would believe that it is alone.
 */
import { Packr } from 'msgpackr/pack';
import { Unpackr } from 'msgpackr/unpack';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { type MemberRecord, packRecord, unpackRecord } from '../../../wire/peer/membership.js';
import { countMachines, isLive, type Member } from './types.js';

const MAGIC = 'halod members 1';

export interface SavedMembership {
  /** Members whose record says `draining` may never come back, but may hold history that this node lacks. */
  readonly members: readonly MemberRecord[];
  /** This node left the cluster before it stopped. If members stayed, they may have newer history than this node. */
  readonly hasLeft: boolean;
}

/** The members that count towards the majority which a node needs after its restart. */
export function expectedMembers(saved: SavedMembership | null): readonly MemberRecord[] {
  return saved?.members.filter(({ state }) => state !== 'draining') ?? [];
}

/** Whether the node has no other node to wait for, and so may start a cluster at once. */
export function expectsNoOthers(seeds: readonly string[], saved: SavedMembership | null): boolean {
  return seeds.length === 0 && expectedMembers(saved).length === 0;
}

export function leavingMembers(saved: SavedMembership | null): readonly MemberRecord[] {
  return saved?.members.filter(({ state }) => state === 'draining') ?? [];
}

/** Decides which members to store. Failed ones are included, because the last node to die in an outage has seen all others fail. */
export class MemberMemory {
  readonly #self: NodeId;
  readonly #copies: number;
  /**
   * Members that are draining, or that left while this node was draining. They are stored because, if all nodes stop together,
   * none can hand over its history.
   */
  readonly #leaving = new Map<NodeId, MemberRecord>();
  /** The generations of the members that were leaving when this node's previous process stopped. */
  readonly #leavingAtLastStop: ReadonlyMap<NodeId, number>;
  /** A record of each member from after it joined. It distinguishes a member that rejoins after a crash from a new node. */
  readonly #joined: Map<NodeId, MemberRecord>;
  #lastStoredText = '';

  constructor(self: NodeId, copies: number, saved: SavedMembership | null) {
    this.#self = self;
    this.#copies = copies;
    this.#leavingAtLastStop = new Map(leavingMembers(saved).map(({ id, generation }) => [id, generation]));
    this.#joined = new Map(expectedMembers(saved).map((record) => [record.id, record]));
  }

  /** The cluster's size for `--when-short`. It includes members that are rejoining, although the table lacks them. */
  clusterSize(members: readonly Member[]): number {
    const counted = members.filter((member) => {
      const record = this.#joinedRecordOf(member);
      if (record.state === 'joining' || record.state === 'left') return false;
      return isLive(member) || !this.hasStoppedWithPreviousProcess(record);
    });
    return countMachines(counted);
  }

  /** Whether the member is joining again. This node may know that only from before its own restart. */
  isRejoining({ id, state }: MemberRecord): boolean {
    return state === 'joining' && this.#joined.has(id);
  }

  /** The member's record, or the one from before its crash if it is rejoining. */
  #joinedRecordOf({ id, record }: Member): MemberRecord {
    return record.state === 'joining' ? (this.#joined.get(id) ?? record) : record;
  }

  /**
   * Whether the member was leaving when this node's previous process stopped. Such a member stays in the table for its
   * history, but its absence is not a sign of a partition, so `--when-short` does not count it as missing.
   */
  hasStoppedWithPreviousProcess({ id, generation }: MemberRecord): boolean {
    return this.#leavingAtLastStop.get(id) === generation;
  }

  onTransition(record: MemberRecord, to: Member['state'], isSelfDraining: boolean): void {
    if (to === 'left' || to === 'forgotten') this.#joined.delete(record.id);
    else if (record.state !== 'joining') this.#joined.set(record.id, record);
    if (record.state === 'draining' && to !== 'forgotten') this.#leaving.set(record.id, record);
    else if (to !== 'left' || !isSelfDraining) this.#leaving.delete(record.id);
  }

  /** What to store now; null if that has not changed. */
  takeChange(members: readonly Member[], hasLeft: boolean): SavedMembership | null {
    const records = members.map((member) => this.#joinedRecordOf(member));
    const staying = records.filter(({ id, state }) => id !== this.#self && state === 'alive');
    const saved = this.#withLeaving({ members: staying, hasLeft }, members);
    const text = `${saved.hasLeft} ${saved.members.map((m) => `${m.id} ${m.generation} ${m.url} ${m.state}`).join()}`;
    if (text === this.#lastStoredText) return null;
    this.#lastStoredText = text;
    return saved;
  }

  /** Adds the leaving members if they may hold history that this node lacks. It then counts as stopped with them, not as having left. */
  #withLeaving(staying: SavedMembership, members: readonly Member[]): SavedMembership {
    const hasHandedOver = staying.hasLeft && staying.members.length > 0;
    if (hasHandedOver) return staying;
    const holdsAllSlots = staying.members.length + this.#leaving.size < this.#copies;
    // even a node that holds all slots lacks what a member acknowledges after this node has stopped
    const isRunning = (id: NodeId): boolean => members.some((member) => member.id === id && isLive(member));
    const leaving = [...this.#leaving.values()].filter(({ id }) => !holdsAllSlots || isRunning(id));
    return leaving.length === 0 ? staying : { members: [...staying.members, ...leaving], hasLeft: false };
  }
}

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

export function encodeSavedMembership({ members, hasLeft }: SavedMembership): Uint8Array {
  return new Uint8Array(packr.pack([MAGIC, hasLeft, members.map(packRecord)]));
}

/** @throws Error if the bytes do not come from `encodeSavedMembership` */
export function decodeSavedMembership(bytes: Uint8Array): SavedMembership {
  const value: unknown = unpackr.unpack(bytes);
  if (!Array.isArray(value) || value.length !== 3) throw new Error('not a list of members');
  const [magic, hasLeft, members] = value as unknown[];
  if (magic !== MAGIC || typeof hasLeft !== 'boolean') throw new Error('not a list of members');
  if (!Array.isArray(members) || members.length > LIMITS.membersMax) throw new Error('not a list of members');
  return { members: members.map(unpackRecord), hasLeft };
}
