/**
 * The kinds of note in the record of faults, and their codec. A *note* is a fact with a stamp that only rises. On the wire
 * and on disk it has a name: its kind and then its fields, separated by spaces. Released nodes read these names, so the
 * fields of a kind and their order cannot change.
 */

import type { NodeId } from '../../../wire/ids.js';

/** Returns null if the word is missing or not valid. */
type Field<T> = (word: string | undefined) => T | null;

const node: Field<NodeId> = (word) => (word ? (word as NodeId) : null);
const uint: Field<number> = (word = '') => (/^\d+$/.test(word) ? Number(word) : null);
const hash: Field<number> = (word = '') => (/^-?\d+$/.test(word) ? Number(word) : null);
const optionalUint: Field<number | undefined> = (word) => (word === undefined ? undefined : uint(word));

/** Identifies one absence of a member, because a member that returns has a higher generation or incarnation. */
const absence = { node, generation: uint, incarnation: uint };

const FIELDS = {
  // what readers may have missed

  /** Acknowledged entries up to the stamp may be lost, so all earlier readers get a gap. */
  lost: {},
  /** Readers of patterns before the stamp get a gap for all channels (pattern-gaps.ts). */
  missed: {},
  /** Channels with entries up to the stamp were evicted. It is only raised while groups prevent evicting oldest first. */
  evicted: {},

  // repairs (repairs.ts, damage.ts)

  /** An owner has raised `missed` if the absence needs a gap. Its repair begins at this stamp. */
  away: absence,
  /** The owner has recovered from all faults up to the stamp: `acks` nodes again hold all that it has committed. */
  copied: { node },
  /** Every owner has written a `copied` note that covers the absence. */
  repaired: absence,
  /** The absence was repaired while every slot still had a live holder. */
  outlived: absence,
  /** A new node has taken the member's address. That node may be down too by now. */
  replaced: absence,
  /** The node has found its journal damaged. */
  damaged: { node },
  /** All owners know the process that found the damage, so its repair has begun. */
  rejoined: { node },
  /** The damage that the node found before the stamp is repaired. */
  refilled: { node },

  // witnesses (features/patterns/absences.ts)

  /** Owners have closed a stamp without the failed node. One note hashes their ids, and another their processes. */
  failed: { node, witnesses: hash },
  /** A reader has advanced while the node was absent. */
  passed: { node },
  /** At its `passed` note with this stamp, the node may have been serving on the other side of a partition. */
  apart: { node },
  /** Patterns may have been read up to the stamp. Only old journals have it, instead of `passed`. */
  read: {},
  /** The node has checked its `failed` and `passed` notes up to the stamp. */
  back: { node },

  // late entries (features/patterns/late-entries.ts)

  /** An entry that became known at the stamp has a later place. For a gap, `ownStamp` is 0. */
  placed: { slot: uint, channelHash: uint, ownStamp: uint, laterStamp: uint },
  /** The process has assigned later places up to the stamp that exist only in its memory. */
  late: { node, generation: uint },

  // rollbacks (features/patterns/rollbacks.ts)

  /** The last stamp that the node has closed. */
  closed: { node },
  /** Other nodes have closed the stamp without the node. */
  without: { node },
  /** The node has found that its journal lacks stamps which it had closed. */
  forgot: { node },
  /** A reader gets a gap if its position is after `from`, and was issued before the stamp. */
  rollback: { from: uint },
  /** A node has read a backup. That loses nothing if the other nodes of its cluster have kept running. */
  restored: {},
  /**
   * Nodes have started without knowing of any earlier closed stamp. `at` gives each such start a note of its own, because
   * a later one has a lower stamp if the clock has gone back.
   */
  began: { at: optionalUint },
  /** The node's backup lacks a `began` note of its peers, so they have started empty since it was made. */
  foreign: { node },
  /** An epoch of positions starts (features/patterns/epochs.ts). */
  epoch: { at: uint },
} satisfies Record<string, Record<string, Field<unknown>>>;

type Values<Fields> = { readonly [F in keyof Fields]: Fields[F] extends Field<infer T> ? T : never };

export type NoteKind = keyof typeof FIELDS;
export type FaultNote<K extends NoteKind = NoteKind> = {
  [Kind in K]: { readonly kind: Kind } & Values<(typeof FIELDS)[Kind]>;
}[K];
export type StampedNote<K extends NoteKind = NoteKind> = FaultNote<K> & { readonly stamp: number };

export function nameOf(note: FaultNote): string {
  const values: Readonly<Record<string, unknown>> = note;
  let name: string = note.kind;
  for (const field in FIELDS[note.kind]) if (values[field] !== undefined) name += ` ${values[field]}`;
  return name;
}

/** Returns null for a name that this release does not know. */
export function parseNote(name: string): FaultNote | null {
  const [kind = '', ...words] = name.split(' ');
  if (!Object.hasOwn(FIELDS, kind)) return null;
  const fields = Object.entries<Field<unknown>>(FIELDS[kind as NoteKind]);
  const values = fields.map(([field, parse], i) => [field, parse(words[i])]);
  if (words.length > fields.length || values.some(([, value]) => value === null)) return null;
  return { kind, ...Object.fromEntries(values) };
}

/** Works for unknown kinds too. A kind without fields has at most one note. */
export function hasFields(name: string): boolean {
  return name.includes(' ');
}
