/**
 * On the owner: detects a *rollback*, in which the cluster goes back in time because it was restored from a backup or
 * its journals have lost their last records.
 *
 * Each owner journals a closed stamp before any reader learns of it. After a restart of all nodes, a position beyond
 * the journaled stamps therefore proves that records were lost. The journaled stamps also keep new entries above all
 * positions if the clock goes back.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { LatePlace } from '../../../wire/peer/patterns.js';
import type { FaultNote, StampedNote } from '../../log/faults/notes.js';
import { RETURN_WAIT_MS } from '../../log/faults/repairs.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import { STAMPS_AHEAD_MS_MAX } from '../../log/storage/closed-stamps.js';
import { PositionEpochs } from './epochs.js';
import { RANKS } from './items.js';
import type { NoteParts } from './parts.js';

const CLOCKS_DIFFER = 1_000 * STAMPS_PER_MS;
/** How far lost positions are assumed to reach beyond the last stamp on disk, if the clock cannot tell. */
const LOST_STAMPS = 5_000 * STAMPS_PER_MS;

export class Rollbacks {
  readonly epochs: PositionEpochs;
  readonly #parts: NoteParts;
  readonly #notes: SharedNotes;
  readonly #ownNote: FaultNote;
  readonly #foreignNote: FaultNote;
  /**
   * How far the closed stamp in the journal may lag behind. It is 0 except with `--fsync always`, where writes are
   * expensive and journals lose no records.
   */
  readonly #slack: number;
  /** The journal begins with a backup, or with the files of an earlier release. */
  readonly #isImported: boolean;
  /** A backup follows the node's own files, and this process has not closed a stamp yet. */
  #isMerging: boolean;
  /** This process has started from a backup, and has not closed a stamp yet. */
  #isRestoring = false;
  /** The highest stamp, closed or of an entry, in the journal or backup that this process has read. */
  #lastOnDisk = 0;
  #writtenUpTo = 0;
  #isStarting = true;
  #waitsUntil: number | undefined;

  constructor(parts: NoteParts) {
    this.#parts = parts;
    this.#notes = parts.notes;
    this.epochs = new PositionEpochs(parts);
    this.#ownNote = { kind: 'closed', node: parts.self };
    this.#foreignNote = { kind: 'foreign', node: parts.self };
    this.#slack = parts.channels.store.options.fsync === 'always' ? CLOCKS_DIFFER : 0;
    const files = parts.ports.journal?.files ?? [];
    this.#isImported = files[0]?.kind === 'import';
    // a crash can leave an empty file, which counts as an import because it has no header
    this.#isMerging = !this.#isImported && files.some(({ kind, bytes }) => kind === 'import' && bytes > 0);
  }

  /** True until this process has checked for a rollback, or has heard from a peer that has checked. Meanwhile it closes no stamp. */
  get isStarting(): boolean {
    return this.#isStarting;
  }

  /** Returns the stamp up to which the previous process may have closed stamps; 0 if it closed none. */
  onRestored(): number {
    this.#writtenUpTo = this.#notes.stampOf(this.#ownNote);
    for (const { stamp } of this.#notes.ofKind('closed')) this.#raiseFloor(stamp + this.#slack);
    this.#raiseFloor(this.#notes.stampOf(this.#foreignNote));
    this.#lastOnDisk = Math.max(this.#lastClosed, this.#parts.channels.store.closed.highestStored);
    // Tell a backup from the data directory of an earlier release. Such a directory has a saved list of members, and no
    // stamp that this node itself has closed.
    const isNewDirectory = this.#parts.ports.savedMembership?.read() === null;
    if (this.#isImported && (isNewDirectory || this.#writtenUpTo > 0)) {
      this.#isRestoring = true;
      this.#notes.raise({ kind: 'restored' });
    }
    if (this.#isMerging && this.#lastClosed > 0) this.#notes.raise({ kind: 'restored' });
    return this.#writtenUpTo && this.#writtenUpTo + this.#slack;
  }

  get #lastClosed(): number {
    return this.#notes.latest('closed');
  }

  onNewNotes(notes: readonly StampedNote[], isPeerStarting: boolean): void {
    this.#isStarting &&= isPeerStarting;
    for (const note of notes) {
      if (note.kind !== 'closed') continue;
      this.#raiseFloor(note.stamp);
      if (note.node === this.#parts.self && note.stamp > this.#writtenUpTo + this.#slack)
        this.#notes.raise({ kind: 'forgot', node: this.#parts.self });
    }
    // this is journaled with the peers' notes, which a later process could not tell from those of the backup
    if (this.#isRestoring && notes.some(({ kind }) => kind === 'began')) this.#notes.raise(this.#foreignNote);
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
    const restoredAt = this.#notes.stampOf({ kind: 'restored' });
    this.#skipLostStamps(Math.max(lastClosed, restoredAt, this.#lastOnDisk));
    if (restoredAt > lastClosed) this.#noteRestore();
    else if (lastClosed === 0) this.#noteBeginning();
    if (this.#slack > 0 || lastClosed === 0 || restoredAt > lastClosed) return;
    this.epochs.begin();
    if (this.#notes.addGapIfNeeded({ type: 'restart', lastClosed })) return;
    const ofLastOwners = owners.filter((id) => this.#wasOwnerToTheEnd(id)).map((id) => this.closedBy(id));
    // an entry is lost only if all its copies are, so the rollback begins where the journals of `copies` owners have ended
    const lowest = ofLastOwners.sort((a, b) => a - b).slice(0, this.#parts.channels.store.options.copies);
    this.#notes.raise({ kind: 'rollback', from: lowest.at(-1) ?? lastClosed });
  }

  #noteBeginning(): void {
    const stamp = this.#notes.takeStamp();
    this.#notes.raise({ kind: 'began', at: stamp }, stamp);
    // a note without fields is kept even if there are too many notes
    this.#notes.raise({ kind: 'began', at: undefined }, stamp);
  }

  #noteRestore(): void {
    this.epochs.begin();
    this.#notes.addGapIfNeeded({ type: 'restore' });
  }

  /**
   * The gap for a rollback must come after all lost stamps. If the clock is behind the last surviving stamp, it is
   * behind the lost ones too, so new stamps jump ahead by `LOST_STAMPS`.
   */
  #skipLostStamps(lastKept: number): void {
    const { channels, slices } = this.#parts;
    if (lastKept >= channels.store.stampAt(slices.now) + STAMPS_PER_MS) this.#raiseFloor(lastKept + LOST_STAMPS);
  }

  /** The last nodes to return may have closed the latest stamps. */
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
    return this.closedBy(id) > this.#notes.stampOf({ kind: 'without', node: id });
  }

  closedBy(id: NodeId): number {
    return this.#notes.stampOf({ kind: 'closed', node: id });
  }

  /** This node has closed its first stamp under a table with these owners. */
  onNewOwners(owners: readonly NodeId[], stamp: number): void {
    // empty nodes may have served readers before this one joined them
    if (this.#notes.stampOf(this.#foreignNote) > this.#notes.stampOf(this.#ownNote)) {
      this.#skipLostStamps(this.#lastOnDisk);
      this.#noteRestore();
      // the other owners must skip the lost stamps too, or a reader could catch up without reaching the gap
      this.#notes.raise(this.#ownNote);
    }
    if (this.#isMerging)
      this.#notes.addGapIfNeeded({
        type: 'merged-backup',
        restoredAt: this.#notes.stampOf({ kind: 'restored' }),
        wasTakenOver: !this.#wasOwnerToTheEnd(this.#parts.self),
      });
    this.#isMerging = false;
    this.#isRestoring = false;
    this.#notes.raise(this.#ownNote, stamp);
    for (const { id } of this.#parts.membership.members())
      if (!owners.includes(id) && this.closedBy(id) > 0)
        this.#notes.raise({ kind: 'without', node: id }, stamp + CLOCKS_DIFFER);
  }

  /** Call it before a reader learns of a closed stamp. Peers get the note only when a table or a link changes. */
  onClosed(stamp: number): void {
    const { channels } = this.#parts;
    if (this.#notes.stampOf(this.#ownNote) === 0) this.#notes.raise(this.#ownNote, stamp);
    channels.store.faults.raise(this.#ownNote, stamp);
    if (stamp <= this.#writtenUpTo + this.#slack) return;
    this.#writtenUpTo = stamp;
    channels.writeNoteNow(this.#ownNote, stamp);
  }

  /**
   * The rollbacks that became known after this stamp. Each is treated like a late entry (late-places.ts), so that only
   * readers that had passed its beginning get its gap.
   */
  after(after: number): LatePlace[] {
    return this.#notes.ofKind('rollback').flatMap(({ from, stamp: knownAt }) => {
      if (knownAt <= after || from >= knownAt) return [];
      return { own: { stamp: from + 1, rank: 0 }, place: { stamp: knownAt, rank: RANKS.rollback }, knownAt };
    });
  }
}
