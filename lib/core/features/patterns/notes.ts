/**
 * On the owner: what all nodes must know about late entries (late-entries.ts), even after the node that saw them is gone. A note
 * is a name with a stamp that only rises. Each node keeps all notes, in its journal too, and sends them to the other owners.
 * To close a stamp is to promise readers that no more entries come up to it. See docs/design/patterns.md.
 */

import { LIMITS } from '../../../base/limits.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Note } from '../../../wire/peer/push.js';
import { hashText } from '../../cluster/membership/hash.js';
import type { Membership } from '../../cluster/membership/membership.js';
import type { Channels } from '../../log/channels.js';
import { lostUpTo } from '../../log/journal/damage.js';
import type { PatternRequests } from './requests.js';

/** Patterns count as being read until this stamp. It is set `READ_AHEAD` into the future, so that it seldom changes. */
const READ = 'read';
const READ_AHEAD = 3_600_000 * STAMPS_PER_MS;
/** Readers before this stamp get a gap for all channels. */
const MISSED = 'missed';
/** `late <node> <generation>`: that process has given late entries new places up to this stamp. */
const LATE = 'late ';
/** `away <node> <generation> <incarnation>`: an owner has already decided whether this absence needs a gap. */
const ABSENT = 'away ';
/** `failed <node> <hash of owners>`: these owners closed stamps while the node was down, so they recognise its late entries. */
const FAILED = 'failed ';
/** `back <node>`: the node has checked its `failed` notes up to this stamp. */
const BACK = 'back ';
/** If two nodes fail further apart than this, the entries of the first were replicated again before the second failed. */
const TOGETHER_MS = 60_000;

export interface NoteParts {
  readonly self: NodeId;
  readonly channels: Channels;
  readonly membership: Pick<Membership, 'get' | 'members'>;
}

export class PatternNotes {
  readonly #parts: NoteParts;
  readonly #requests: PatternRequests;
  readonly #stamps: Map<string, number>;
  #hasUnsent = false;
  #hasNewNotesFromPeers = false;
  /** The iteration of the table under which this node has last closed a stamp. */
  #closedUnder: string | undefined;
  /** Members whose return causes a gap: while they were cut off, they may have stored messages, or have had all copies of a slot. */
  readonly #partitioned = new Set<NodeId>();

  constructor(parts: NoteParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#requests = requests;
    this.#stamps = parts.channels.store.closed.notes;
  }

  get missedUpTo(): number {
    return Math.max(this.#stamps.get(MISSED) ?? 0, lostUpTo(this.#parts.channels.store));
  }

  /** This node is about to close a stamp for a reader. */
  onRead(now: number): void {
    const { store } = this.#parts.channels;
    const stamp = store.stampAt(now);
    if (stamp > (this.#stamps.get(READ) ?? 0)) this.#raiseNote(READ, stamp + READ_AHEAD);
    this.#checkAbsences(store.options.acks, now);
    const late = [...this.#stamps].filter(([name, upTo]) => name.startsWith(LATE) && upTo > this.missedUpTo);
    if (late.length === 0) return;
    // only owners are asked for pages, so the reader would miss the late entries that any other process has placed
    const ofOwners = new Set(this.#requests.owners().map((id) => LATE + this.#processOf(id)));
    for (const [name, upTo] of late) if (!ofOwners.has(name)) this.#raiseNote(MISSED, upTo);
  }

  /** This node has given a late entry a place with this stamp. */
  onLate(stamp: number): void {
    this.#raiseNote(LATE + this.#processOf(this.#parts.self), stamp);
  }

  onNotes(notes: readonly Note[]): void {
    const { channels } = this.#parts;
    if (!channels.store.closed.mergeNotes(notes)) return;
    channels.writeNotes();
    this.#hasNewNotesFromPeers = true;
  }

  /** Earlier owners may have closed stamps for a reader that is not here now, so each new table begins with a closed stamp. */
  closeIfNewTable(now: number): void {
    const { channels, membership, self } = this.#parts;
    const { copies, store } = channels;
    const isNewTable = this.#closedUnder !== copies.table?.iteration;
    if (this.#stamps.size === 0 || !(isNewTable || this.#hasNewNotesFromPeers)) return;
    const owners = this.#requests.owners();
    if (!owners.includes(self) || !channels.areAllReadable(now)) return;
    this.#checkOwnReturn(owners, now);
    if (!isNewTable) return;
    const absent = copies.failedMembers;
    if (owners.some((id) => this.#partitioned.has(id))) this.#addGap(now);
    for (const id of owners) this.#partitioned.delete(id);
    if (channels.health.mayBeSplit || absent.length >= store.options.copies)
      for (const id of absent) this.#partitioned.add(id);
    this.#checkAbsences(store.options.copies, now);
    this.#closedUnder = copies.table!.iteration;
    const presentStamp = channels.closeStamps(0, now);
    const failed = absent.filter((id) => membership.get(id)?.state === 'failed');
    for (const id of [...failed, ...this.#partitionedJoiners()])
      this.#raiseNote(`${FAILED}${id} ${this.#hashOf(owners)}`, presentStamp);
  }

  /** Joining nodes are in no table, but if enough of them are unreachable together, they may have begun to serve on their own. */
  #partitionedJoiners(): NodeId[] {
    const { channels, membership } = this.#parts;
    const silent = membership
      .members()
      .filter(({ state, record }) => record.state === 'joining' && (state === 'suspect' || state === 'failed'));
    return silent.length < Math.max(2, channels.store.options.acks) ? [] : silent.map(({ id }) => id);
  }

  /** Adds a gap if this node has failed, and the processes that would recognise its late entries are no longer the other owners. */
  #checkOwnReturn(owners: readonly NodeId[], now: number): void {
    const { self } = this.#parts;
    this.#hasNewNotesFromPeers = false;
    const prefix = `${FAILED}${self} `;
    const failedAt = Math.max(0, ...[...this.#stamps].map(([name, stamp]) => (name.startsWith(prefix) ? stamp : 0)));
    if (failedAt <= (this.#stamps.get(BACK + self) ?? 0)) return;
    const otherOwners = owners.filter((id) => id !== self);
    const areOwnersUnchanged = this.#stamps.get(prefix + this.#hashOf(otherOwners)) === failedAt;
    if (!areOwnersUnchanged) this.#addGap(now);
    this.#raiseNote(BACK + self, failedAt);
  }

  #hashOf(owners: readonly NodeId[]): number {
    return hashText(owners.map((id) => this.#processOf(id)).join(), 0);
  }

  /** Adds a gap if at least `count` members have failed together. Each absence causes at most one. */
  #checkAbsences(count: number, now: number): void {
    const { channels, membership } = this.#parts;
    const absent = channels.copies.failedMembers.flatMap((id) => membership.get(id) ?? []);
    for (const { id, record, stateSince } of absent) {
      const name = `${ABSENT}${this.#processOf(id)} ${record.incarnation}`;
      if (this.#stamps.has(name)) continue;
      const together = absent.filter((other) => Math.abs(other.stateSince - stateSince) < TOGETHER_MS).length;
      if (together >= count) this.#addGap(now);
      // these nodes may have all copies of an acknowledged message. That only matters if a pattern is read, so `onRead` decides
      else if (together >= channels.store.options.acks) continue;
      this.#raiseNote(name, channels.store.stampAt(now));
    }
  }

  #processOf(id: NodeId): string {
    return `${id} ${this.#parts.membership.get(id)?.record.generation}`;
  }

  #addGap(now: number): void {
    const { store } = this.#parts.channels;
    this.#raiseNote(MISSED, store.closed.take(store.stampAt(now)));
  }

  #raiseNote(name: string, stamp: number): void {
    if (this.#parts.channels.store.closed.mergeNotes([[name, stamp]])) this.#hasUnsent = true;
  }

  /** A table or a link has changed, so an owner may lack notes. */
  sendAgain(): void {
    this.#hasUnsent = this.#stamps.size > 0;
  }

  flush(): void {
    if (!this.#hasUnsent) return;
    this.#hasUnsent = false;
    this.#parts.channels.writeNotes();
    const message = { type: 'pattern-notes', notes: [...this.#stamps] } as const;
    for (const owner of this.#requests.owners()) if (owner !== this.#parts.self) this.#requests.send(owner, message);
  }

  /** `oldest`: readers before this stamp get a gap anyway. */
  trimBefore(oldest: number): void {
    for (const [name, stamp] of this.#stamps) {
      const isTooMany = this.#stamps.size > LIMITS.notesMax / 2 && name !== READ && name !== MISSED;
      if (stamp < oldest || isTooMany) this.#stamps.delete(name);
      if (isTooMany && name.startsWith(LATE)) this.#raiseNote(MISSED, stamp);
    }
    for (const id of this.#partitioned) if (this.#partitioned.size > LIMITS.membersMax) this.#partitioned.delete(id);
  }
}
