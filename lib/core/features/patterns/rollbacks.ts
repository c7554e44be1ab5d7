/**
 * On the owner: notices that the cluster has gone back in time, because it was restored from a backup or its journals have lost their
 * ends. Each owner writes a stamp that it closes to its journal before a reader learns of it. So after a restart of all nodes, a
 * position beyond those stamps proves that records are lost. The same stamps keep new entries above all positions if the clock goes back.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { LatePlace } from '../../../wire/peer/patterns.js';
import type { Note } from '../../../wire/peer/push.js';
import { STAMPS_AHEAD_MS_MAX } from '../../log/storage/closed-stamps.js';
import { PositionEpochs } from './epochs.js';
import { RANKS } from './items.js';
import type { NoteParts, PatternNotes } from './notes.js';

/** `closed <node>`: the last stamp that the node has closed. */
const CLOSED = 'closed';
/** `without <node>`: other nodes have closed this stamp without the node. */
const WITHOUT = 'without';
/** `forgot <node>`: at this stamp the node has found that its journal lacks stamps which it had closed. */
export const FORGOT = 'forgot';
/** `rollback <stamp>`: positions after that stamp which were given out before the note's stamp get a gap. */
const ROLLBACK = 'rollback';
/** A node has read a backup at this stamp. That loses nothing if the other nodes of its cluster have kept running. */
const RESTORED = 'restored';
/** At this stamp, nodes that knew of no closed stamp have closed their first. */
const BEGAN = 'began';
/** After a restart of all nodes, patterns wait this long for the last ones, which may have closed the latest stamps. */
const RETURN_WAIT_MS = 5_000;
const CLOCKS_DIFFER = 1_000 * STAMPS_PER_MS;
/** How far lost positions are assumed to reach beyond the last stamp on disk, if the clock cannot tell. */
const LOST_STAMPS = 5_000 * STAMPS_PER_MS;

export class Rollbacks {
  readonly epochs: PositionEpochs;
  readonly #parts: NoteParts;
  readonly #notes: PatternNotes;
  readonly #ownNote: string;
  /** With `--fsync always` no journal loses its end, and writes are dear. So the stamp in the journal may be this much too low. */
  readonly #slack: number;
  /** The journal begins with a backup, or with the files of an earlier release. */
  readonly #isImported: boolean;
  /** The last closed stamp in the backup that this process has read, until it closes one itself. */
  #closedInBackup: number | null = null;
  /** The highest stamp, closed or of an entry, in the journal or backup that this process has read. */
  #lastOnDisk = 0;
  #writtenUpTo = 0;
  #isStarting = true;
  #waitsUntil: number | undefined;

  constructor(parts: NoteParts, notes: PatternNotes) {
    this.#parts = parts;
    this.#notes = notes;
    this.epochs = new PositionEpochs(parts, notes);
    this.#ownNote = `${CLOSED} ${parts.self}`;
    this.#slack = parts.channels.store.options.fsync === 'always' ? CLOCKS_DIFFER : 0;
    this.#isImported = parts.ports.journal?.files[0]?.kind === 'import';
  }

  /** This process has neither checked for a rollback, nor heard from one that has. Until then it closes no stamp. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  /** Returns the stamp up to which the previous process may have closed stamps; 0 if it closed none. */
  onRestored(): number {
    this.#writtenUpTo = this.#notes.stampOf(this.#ownNote);
    for (const [, stamp] of this.#notes.ofKind(CLOSED)) this.#raiseFloor(stamp + this.#slack);
    this.#lastOnDisk = Math.max(this.#lastClosed, this.#parts.channels.store.closed.highestStored);
    // the directory of an earlier release names its members, and has only the closed stamps of upgraded peers
    const isNewDirectory = this.#parts.ports.savedMembership?.read() === null;
    if (this.#isImported && (isNewDirectory || this.#writtenUpTo > 0)) {
      this.#closedInBackup = this.#lastClosed;
      this.#notes.raise(RESTORED, this.#notes.takeStamp());
    }
    return this.#writtenUpTo && this.#writtenUpTo + this.#slack;
  }

  get #lastClosed(): number {
    return Math.max(0, ...this.#notes.ofKind(CLOSED).map(([, stamp]) => stamp));
  }

  onNewNotes(notes: readonly Note[], isPeerStarting: boolean): void {
    this.#isStarting &&= isPeerStarting;
    for (const [name, stamp] of notes) {
      if (name.startsWith(`${CLOSED} `)) this.#raiseFloor(stamp);
      if (name === this.#ownNote && stamp > this.#writtenUpTo + this.#slack)
        this.#notes.raise(`${FORGOT} ${this.#parts.self}`, this.#notes.takeStamp());
    }
  }

  #raiseFloor(stamp: number): void {
    const { store } = this.#parts.channels;
    if (stamp <= store.stampAt(this.#parts.slices.now + STAMPS_AHEAD_MS_MAX)) store.closed.raiseFloor(stamp);
  }

  /** Ends `isStarting`, unless members are still awaited. Call it when all channels are readable: by then the owners' notes are here. */
  check(owners: readonly NodeId[], now: number): void {
    const lastClosed = this.#lastClosed;
    if (lastClosed > 0 && this.#awaitsMembers(owners, now)) return;
    this.#isStarting = false;
    const restoredAt = this.#notes.stampOf(RESTORED);
    this.#skipLostStamps(Math.max(lastClosed, restoredAt, this.#lastOnDisk));
    if (restoredAt > lastClosed) this.#noteRestore(owners);
    else if (lastClosed === 0) this.#notes.raise(BEGAN, this.#notes.takeStamp());
    if (this.#slack > 0 || lastClosed === 0 || restoredAt > lastClosed) return;
    this.epochs.begin(owners);
    // all readers are owed a gap anyway, which only has to follow the lost positions
    if (lastClosed < this.#notes.missedUpTo) return this.#notes.addGap();
    const ofLastOwners = owners.filter((id) => this.#wasOwnerToTheEnd(id)).map((id) => this.#closedBy(id));
    // an entry is lost only if all its copies are
    const lowest = ofLastOwners.sort((a, b) => a - b).slice(0, this.#parts.channels.store.options.copies);
    this.#notes.raise(`${ROLLBACK} ${lowest.at(-1) ?? lastClosed}`, this.#notes.takeStamp());
  }

  /** All readers get this gap, because the position of a group has gone back with the history, and so proves nothing. */
  #noteRestore(owners: readonly NodeId[]): void {
    this.epochs.begin(owners);
    this.#notes.addGap();
  }

  /** A clock that is behind the last stamp that was kept has not passed the lost ones either, and a gap must follow those. */
  #skipLostStamps(lastKept: number): void {
    const { channels, slices } = this.#parts;
    if (lastKept >= channels.store.stampAt(slices.now) + STAMPS_PER_MS) this.#raiseFloor(lastKept + LOST_STAMPS);
  }

  #awaitsMembers(owners: readonly NodeId[], now: number): boolean {
    const { membership, channels } = this.#parts;
    this.#waitsUntil ??= now + RETURN_WAIT_MS;
    const expected = membership
      .members()
      .filter(({ id, state }) => state !== 'left' && !channels.health.isReplaced(id));
    return now < this.#waitsUntil && expected.some(({ id }) => !owners.includes(id));
  }

  /** The node has closed stamps, and the others have not gone on without it since. */
  #wasOwnerToTheEnd(id: NodeId): boolean {
    return this.#closedBy(id) > this.#notes.stampOf(`${WITHOUT} ${id}`);
  }

  #closedBy(id: NodeId): number {
    return this.#notes.stampOf(`${CLOSED} ${id}`);
  }

  /** This node has closed its first stamp under a table with these owners. */
  onNewOwners(owners: readonly NodeId[], stamp: number): void {
    // empty nodes may have served readers before this one joined them
    if (this.#closedInBackup !== null && this.#notes.stampOf(BEGAN) > this.#closedInBackup) {
      this.#skipLostStamps(this.#lastOnDisk);
      this.#noteRestore(owners);
    }
    this.#closedInBackup = null;
    this.#notes.raise(this.#ownNote, stamp);
    for (const { id } of this.#parts.membership.members())
      if (!owners.includes(id) && this.#closedBy(id) > 0) this.#notes.raise(`${WITHOUT} ${id}`, stamp + CLOCKS_DIFFER);
  }

  /** Call it before a reader learns of a closed stamp. Peers get the note only when a table or a link changes. */
  onClosed(stamp: number): void {
    const { channels } = this.#parts;
    if (this.#notes.stampOf(this.#ownNote) === 0) this.#notes.raise(this.#ownNote, stamp);
    const notes: Note[] = [[this.#ownNote, stamp]];
    channels.store.closed.mergeNotes(notes);
    if (stamp <= this.#writtenUpTo + this.#slack) return;
    this.#writtenUpTo = stamp;
    channels.writeNotesNow(new Map(notes));
  }

  /** A rollback is like a late entry: only readers that had passed its beginning get the gap at its later place. */
  after(after: number): LatePlace[] {
    return this.#notes.ofKind(ROLLBACK).flatMap(([text, knownAt]) => {
      if (knownAt <= after || !/^\d+$/.test(text) || Number(text) >= knownAt) return [];
      return { own: { stamp: Number(text) + 1, rank: 0 }, place: { stamp: knownAt, rank: RANKS.rollback }, knownAt };
    });
  }
}
