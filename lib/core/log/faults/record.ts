/**
 * The record of faults: what all nodes must know about absent nodes and about late or lost entries, even after the node
 * that saw them is gone. It is a set of notes (notes.ts). Two records merge by taking the higher stamp of each note, so
 * notes may arrive in any order, and repeatedly.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Note } from '../../../wire/peer/push.js';
import { type FaultNote, hasFields, type NoteKind, nameOf, parseNote, type StampedNote } from './notes.js';

const LOST = nameOf({ kind: 'lost' });
const ABOUT_REPAIRS: readonly NoteKind[] = ['away', 'copied', 'repaired', 'outlived', 'replaced'];

export class FaultRecord {
  readonly #stamps = new Map<string, number>();
  /** The notes of `#stamps` that this release knows, by kind and name. Invariant: no inner map is empty. */
  readonly #known = new Map<NoteKind, Map<string, StampedNote>>();

  /** All stamps by name, for peers and the journal. It includes the notes that only other releases know. */
  get encoded(): ReadonlyMap<string, number> {
    return this.#stamps;
  }

  /** Acknowledged entries up to this stamp may be lost; 0 if none are. */
  get lostUpTo(): number {
    return this.#stamps.get(LOST) ?? 0;
  }

  /** True as long as no pattern is read, and nothing worse has happened than the failure of single nodes. */
  get hasOnlyRepairs(): boolean {
    for (const kind of this.#known.keys()) if (!ABOUT_REPAIRS.includes(kind)) return false;
    return true;
  }

  /** 0 if there is no such note. */
  stampOf(note: FaultNote): number {
    return this.#stamps.get(nameOf(note)) ?? 0;
  }

  ofKind<K extends NoteKind>(kind: K): StampedNote<K>[] {
    return [...(this.#known.get(kind)?.values() ?? [])] as StampedNote<K>[];
  }

  /** Returns whether the note was added or raised. To send it to peers too, use `SharedNotes.raise`. */
  raise(note: FaultNote, stamp: number): boolean {
    return this.#raise(nameOf(note), stamp, note);
  }

  /** Like `raise`, for a note from a peer or the journal. */
  merge([name, stamp]: Note): boolean {
    return this.#raise(name, stamp);
  }

  #raise(name: string, stamp: number, parsed?: FaultNote): boolean {
    const hasRoom = this.#stamps.has(name) || this.#stamps.size < LIMITS.notesMax;
    if (!hasRoom || stamp <= (this.#stamps.get(name) ?? 0)) return false;
    this.#stamps.set(name, stamp);
    const note = parsed ?? parseNote(name);
    if (note === null) return true;
    const ofKind = this.#known.get(note.kind) ?? new Map<string, StampedNote>();
    this.#known.set(note.kind, ofKind.set(name, { ...note, stamp }));
    return true;
  }

  delete(note: FaultNote): void {
    this.#delete(nameOf(note));
  }

  #delete(name: string): void {
    if (!this.#stamps.delete(name)) return;
    for (const [kind, notes] of this.#known) if (notes.delete(name) && notes.size === 0) this.#known.delete(kind);
  }

  /** Deletes the notes before `oldest`. While the record is over half full, it also evicts the oldest notes with fields. */
  trimBefore(oldest: number, onEvicted: (kind: NoteKind, stamp: number) => void): void {
    for (const [name, stamp] of [...this.#stamps].sort((a, b) => a[1] - b[1])) {
      const isEvicted = this.#stamps.size > LIMITS.notesMax / 2 && hasFields(name);
      // `onEvicted` may have raised this note in the meantime
      if (isEvicted || this.#stamps.get(name)! < oldest) this.#delete(name);
      const note = isEvicted ? parseNote(name) : null;
      if (note !== null) onEvicted(note.kind, stamp);
    }
  }
}
