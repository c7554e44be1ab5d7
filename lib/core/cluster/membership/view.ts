/**
 * The merged view: for each member the newest record that it signed, and the newest version that was declared failed. Both
 * are maxima over (generation, incarnation), so merging is commutative, associative and idempotent, and two views that got the
 * same news in any order are equal. Suspicions are temporary, and are neither merged nor part of the digest.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { MemberRecord } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import type { TableMember } from '../table/types.js';
import { combine, hashText, hex32 } from './hash.js';
import { HashTree } from './hash-tree.js';
import { compareVersions, type RecordVersion } from './record.js';
import type { Suspicion } from './suspicion.js';
import { isLive, type Member, type MemberState } from './types.js';

/** The fields of a record on which the table depends. `version` includes the deployment. */
const TABLE_FIELDS = ['weight', 'zone', 'version'] as const;

export class MemberEntry implements Member {
  readonly id: NodeId;
  // The fields that every claim needs come first, so that reading them takes few cache lines.
  /** Invariant: it is only replaced by a newer version. */
  record: MemberRecord;
  /** Follows from `record`, `failed` and `suspicion` (see `effectiveState`), until the member is forgotten. */
  state: MemberState;
  /** Invariant: only a live member has one, and it is about the version of `record`. */
  suspicion: Suspicion | undefined = undefined;
  /** The verdict: the newest version that was declared failed. Invariant: it never decreases, and is not newer than `record`. */
  failed: RecordVersion | undefined = undefined;
  failedBy: NodeId | undefined = undefined;
  /** The version that another node has announced as gone, while this node still counted the member as live. */
  gone: RecordVersion | undefined = undefined;
  stateSince: number;
  met = true;
  /**
   * Determines the member's neighbours and its place in the hash tree. Hashes are signed 32-bit numbers, which V8
   * stores without an extra object.
   */
  readonly idHash: number;
  /** A second hash of the id, for the upper half of the digest. */
  readonly salt: number;
  /** The hash of the version of `record`, and of `failed` if that verdict still applies. */
  stateHash = 0;
  /** How many suspicions the member has refuted lately, and when it refuted the last one. */
  refutations = 0;
  refutedAt = 0;
  /** Consecutive unanswered probes. */
  missedProbes = 0;
  /** Consecutive probes that only reached the member through other nodes. */
  indirectAnswers = 0;

  constructor(record: MemberRecord, now: number) {
    this.id = record.id;
    this.record = record;
    this.state = record.state;
    this.stateSince = now;
    this.idHash = hashText(record.id, 0) | 0;
    this.salt = hashText(record.id, 1) | 0;
  }

  get live(): boolean {
    return isLive(this);
  }

  /** Whether the member has a place in the slot table. It keeps the place when it fails, until it is forgotten. */
  get provisioned(): boolean {
    return isProvisioned(this.record);
  }
}

function isProvisioned({ state }: MemberRecord): boolean {
  return state === 'alive' || state === 'draining';
}

/** Remembers a forgotten member, to ignore old news about it and to try its address from time to time. */
export interface Tombstone extends RecordVersion {
  readonly record: MemberRecord;
  readonly forgottenAt: number;
  /** A deploy has replaced the member, or an operator has given it up, so it does not count as missing. */
  readonly isGone?: true;
}

/** `forgotten`: the member was forgotten, and the record is not newer. `full`: there is no room for another member. */
export type MergeResult = 'newer' | 'same' | 'older' | 'forgotten' | 'full';

export interface ViewEvents {
  onTransition(entry: MemberEntry, from: MemberState | undefined, to: MemberState, because: string): void;
  /** The members for the slot table changed. `atOnce`: a member with slots died or came back. */
  onTableChange(atOnce: boolean): void;
  /** A member's `met` has changed. A joining member is not in the table yet, so `onTableChange` is not called for it. */
  onMetChange(): void;
}

export class MembershipView {
  /** Invariant: in id order, and with the same members as `#byId` and `hashTree`. */
  readonly #entries: MemberEntry[] = [];
  /** Oldest first. Invariant: an id has an entry or a tombstone, never both. */
  readonly tombstones = new Map<NodeId, Tombstone>();
  /** Exactly the entries that have a `suspicion`. */
  readonly suspects = new Set<MemberEntry>();
  readonly #byId = new Map<NodeId, MemberEntry>();
  /** Finds the members in which two nodes' views differ. */
  readonly hashTree = new HashTree<MemberEntry>();
  readonly #events: ViewEvents;
  /** The two halves of the digest. Each is a sum of one hash per member, modulo 2^32. */
  #digestHigh = 0;
  #digestLow = 0;
  #digest: string | undefined;
  /** Invariant: `suspects.size` <= `#liveCount` <= `size`. */
  #liveCount = 0;
  /** Counts changes in the set of live members, so that neighbours.ts knows when to choose again. */
  liveChanges = 0;
  /** Counts how often a member has become live. */
  liveGains = 0;
  stateChanges = 0;
  #provisionedCount = 0;

  constructor(events: ViewEvents) {
    this.#events = events;
  }

  get(id: NodeId): MemberEntry | undefined {
    return this.#byId.get(id);
  }

  /** Also returns records of forgotten members. */
  recordOf(id: NodeId): MemberRecord | undefined {
    return this.#byId.get(id)?.record ?? this.tombstones.get(id)?.record;
  }

  get entries(): readonly MemberEntry[] {
    return this.#entries;
  }

  get size(): number {
    return this.#byId.size;
  }

  get liveCount(): number {
    return this.#liveCount;
  }

  get provisionedCount(): number {
    return this.#provisionedCount;
  }

  /** 16 hex digits, computed from the `stateHash` of all members. */
  get digest(): string {
    this.#digest ??= hex32(this.#digestHigh) + hex32(this.#digestLow);
    return this.#digest;
  }

  /** The caller must have checked the record's signature. */
  merge(record: MemberRecord, now: number, because: string): MergeResult {
    const entry = this.#byId.get(record.id);
    if (entry) {
      const order = compareVersions(record, entry.record);
      if (order <= 0) return order === 0 ? 'same' : 'older';
      const { record: previous } = entry;
      entry.record = record;
      if (entry.suspicion) {
        entry.refutations += 1;
        entry.refutedAt = now;
        this.#endSuspicion(entry);
      }
      this.#applyChange(entry, previous, now, because);
      return 'newer';
    }
    const tombstone = this.tombstones.get(record.id);
    if (tombstone && compareVersions(record, tombstone) <= 0) return 'forgotten';
    if (this.size >= LIMITS.membersMax) return 'full';
    this.tombstones.delete(record.id);
    this.#insert(new MemberEntry(record, now), because);
    return 'newer';
  }

  /** Whether a claim about `version` still matters: no newer record refutes it, and that version has neither left nor failed. */
  canBeSuspected(entry: MemberEntry, version: RecordVersion): boolean {
    if (entry.record.state === 'left' && compareVersions(version, entry.record) <= 0) return false;
    if (compareVersions(version, entry.record) < 0) return false;
    return entry.failed === undefined || compareVersions(version, entry.failed) > 0;
  }

  suspect(entry: MemberEntry, suspicion: Suspicion, now: number, because: string): void {
    assert(entry.live && !entry.suspicion, 'only a live member is suspected, and only once at a time');
    entry.suspicion = suspicion;
    this.suspects.add(entry);
    this.#applyChange(entry, entry.record, now, because);
  }

  fail(entry: MemberEntry, version: RecordVersion, by: NodeId, now: number, because: string): void {
    assert(compareVersions(version, entry.record) <= 0, 'a verdict is not newer than the record');
    if (entry.failed === undefined || compareVersions(version, entry.failed) > 0) entry.failed = version;
    entry.failedBy = by;
    this.#endSuspicion(entry);
    this.#applyChange(entry, entry.record, now, because);
  }

  /** Replaces the member's entry by a tombstone. */
  forget(entry: MemberEntry, version: RecordVersion, now: number): void {
    const { generation, incarnation } = compareVersions(version, entry.record) > 0 ? version : entry.record;
    const from = entry.state;
    if (entry.live) this.#liveCount -= 1;
    if (entry.provisioned) {
      this.#provisionedCount -= 1;
      this.#events.onTableChange(false);
    }
    this.#endSuspicion(entry);
    this.#removeFromDigest(entry);
    this.#byId.delete(entry.id);
    this.hashTree.delete(entry);
    const [removed] = this.#entries.splice(this.#indexOf(entry.id), 1);
    assert(removed === entry, 'members are in id order');
    this.liveChanges += 1;
    this.stateChanges += 1;
    this.#addTombstone(entry.id, { record: entry.record, generation, incarnation, forgottenAt: now });
    if (entry.gone) this.markGone(entry.id, entry.gone);
    entry.state = 'forgotten';
    this.#events.onTransition(entry, from, 'forgotten', 'forgotten');
  }

  /** Takes effect once this version of the member is forgotten. */
  markGone(id: NodeId, version: RecordVersion): void {
    const entry = this.#byId.get(id);
    if (entry) entry.gone = version;
    const tombstone = this.tombstones.get(id);
    if (tombstone && compareVersions(version, tombstone.record) >= 0)
      this.tombstones.set(id, { ...tombstone, isGone: true });
  }

  setMet(entry: MemberEntry, met: boolean): void {
    entry.met = met;
    this.#events.onMetChange();
    if (entry.provisioned) this.#events.onTableChange(false);
  }

  /** The members that have a place in the slot table. Until a member is met, it owns no slots. */
  provisioned(): TableMember[] {
    return this.#entries
      .filter((entry) => entry.provisioned)
      .map(({ id, record, live, met }) => ({ id, weight: record.weight, zone: record.zone, live: live && met }));
  }

  #insert(entry: MemberEntry, because: string): void {
    this.#entries.splice(this.#indexOf(entry.id), 0, entry);
    this.hashTree.add(entry);
    this.#byId.set(entry.id, entry);
    if (entry.live) this.#liveCount += 1;
    this.liveChanges += 1;
    this.liveGains += 1;
    this.stateChanges += 1;
    this.#addToDigest(entry);
    if (entry.provisioned) {
      this.#provisionedCount += 1;
      this.#events.onTableChange(false);
    }
    this.#events.onTransition(entry, undefined, entry.state, because);
  }

  /** Updates the member's state, the counts and the digest, and notifies listeners. `previous`: the record before the change. */
  #applyChange(entry: MemberEntry, previous: MemberRecord, now: number, because: string): void {
    const from = entry.state;
    assert(from !== 'forgotten', 'the entry of a forgotten member never changes');
    const wasLive = entry.live;
    const wasProvisioned = isProvisioned(previous);
    this.#updateDigest(entry);
    const to = effectiveState(entry);
    if (to !== from) {
      this.stateChanges += 1;
      entry.state = to;
      entry.stateSince = now;
    }
    if (entry.live !== wasLive) {
      this.#liveCount += entry.live ? 1 : -1;
      this.liveChanges += 1;
      if (entry.live) this.liveGains += 1;
    }
    assert(this.suspects.size <= this.#liveCount && this.#liveCount <= this.size, 'suspects <= live <= members');
    if (wasProvisioned && entry.provisioned) {
      if (entry.live !== wasLive) this.#events.onTableChange(true);
      else if (TABLE_FIELDS.some((field) => entry.record[field] !== previous[field])) this.#events.onTableChange(false);
    } else if (wasProvisioned !== entry.provisioned) {
      this.#provisionedCount += entry.provisioned ? 1 : -1;
      this.#events.onTableChange(false);
    }
    if (to !== from) this.#events.onTransition(entry, from, to, because);
  }

  #endSuspicion(entry: MemberEntry): void {
    entry.suspicion = undefined;
    this.suspects.delete(entry);
  }

  #addTombstone(id: NodeId, tombstone: Tombstone): void {
    this.tombstones.set(id, tombstone);
    if (this.tombstones.size > LIMITS.tombstonesMax) this.tombstones.delete(this.tombstones.keys().next().value!);
  }

  #removeFromDigest(entry: MemberEntry): void {
    this.#digestHigh = (this.#digestHigh - highHashOf(entry)) >>> 0;
    this.#digestLow = (this.#digestLow - entry.stateHash) >>> 0;
    this.hashTree.addToSums(entry.idHash, -entry.stateHash);
    this.#digest = undefined;
  }

  #addToDigest(entry: MemberEntry, hash = currentHashOf(entry)): void {
    entry.stateHash = hash | 0;
    this.#digestHigh = (this.#digestHigh + highHashOf(entry)) >>> 0;
    this.#digestLow = (this.#digestLow + entry.stateHash) >>> 0;
    this.hashTree.addToSums(entry.idHash, entry.stateHash);
    this.#digest = undefined;
  }

  /** Suspicions are not part of the digest, so most changes do not affect it. */
  #updateDigest(entry: MemberEntry): void {
    const hash = currentHashOf(entry);
    if ((hash | 0) === entry.stateHash) return;
    this.#removeFromDigest(entry);
    this.#addToDigest(entry, hash);
  }

  /** The index of the id in `#entries`, or where to insert it. */
  #indexOf(id: NodeId): number {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#entries[middle] as MemberEntry).id < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Sorts in place by id, the order in which members are always listed. */
export function sortById(entries: MemberEntry[]): MemberEntry[] {
  return entries.sort((a, b) => (a.id < b.id ? -1 : 1));
}

function highHashOf(entry: MemberEntry): number {
  return combine(entry.stateHash >>> 0, entry.salt);
}

function currentHashOf(entry: MemberEntry): number {
  const { failed } = entry;
  return hashWithVerdict(entry, failed && compareVersions(failed, entry.record) >= 0 ? failed : undefined);
}

/** The `stateHash` that the member would have with its current record if `failed` were the version declared failed. */
export function hashWithVerdict(entry: MemberEntry, failed: RecordVersion | undefined): number {
  const hash = combine(combine(entry.idHash, entry.record.generation), entry.record.incarnation);
  return failed ? combine(combine(hash, failed.generation), failed.incarnation + 1) : hash;
}

function effectiveState(entry: MemberEntry): MemberState {
  if (entry.record.state === 'left') return 'left';
  if (entry.failed && compareVersions(entry.failed, entry.record) >= 0) return 'failed';
  return entry.suspicion ? 'suspect' : entry.record.state;
}
