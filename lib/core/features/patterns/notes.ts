/**
 * On the owner: what all nodes must know about late or lost entries, even after the node that saw them is gone. A note is a name with a
 * stamp that only rises. Each node keeps all notes, in its journal too, and sends them to its peers. The first word of a name is the
 * note's kind, and docs/design/patterns.md lists them.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Note } from '../../../wire/peer/push.js';
import type { Membership } from '../../cluster/membership/membership.js';
import type { Channels } from '../../log/channels.js';
import { lostUpTo } from '../../log/journal/damage.js';
import type { PatternRequests, RequestParts } from './requests.js';

/** Readers before this stamp get a gap for all channels. */
const MISSED = 'missed';
/** If a note of these kinds is dropped early, readers before its stamp may miss something. */
const NEEDED_BY_READERS = /^(late|placed|rollback) /;

export interface NoteParts extends RequestParts {
  readonly channels: Channels;
  readonly membership: Pick<Membership, 'get' | 'members' | 'isReplaced'>;
}

export class PatternNotes {
  readonly #parts: NoteParts;
  readonly #requests: PatternRequests;
  readonly #stamps: Map<string, number>;
  /** Cache of the names, by kind. */
  readonly #names = new Map<string, string[]>();
  /** The notes that this node has raised since the last flush. */
  readonly #unsent = new Map<string, number>();
  /** Nodes that may lack any of the notes. */
  readonly #outdatedPeers = new Set<NodeId>();

  constructor(parts: NoteParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#requests = requests;
    this.#stamps = parts.channels.store.closed.notes;
  }

  /** True in a cluster in which no pattern is read. */
  get isEmpty(): boolean {
    return this.#stamps.size === 0;
  }

  get missedUpTo(): number {
    return Math.max(this.stampOf(MISSED), lostUpTo(this.#parts.channels.store));
  }

  /** 0 if there is no such note. */
  stampOf(name: string): number {
    return this.#stamps.get(name) ?? 0;
  }

  /** The notes of one kind, with that first word removed from their names. */
  ofKind(kind: string): Note[] {
    const names = this.#names.get(kind) ?? [...this.#stamps.keys()].filter((name) => name.startsWith(`${kind} `));
    this.#names.set(kind, names);
    return names.map((name) => [name.slice(kind.length + 1), this.stampOf(name)]);
  }

  /** Identifies a node's current process in the names of notes. */
  processOf(id: NodeId): string {
    return `${id} ${this.#parts.membership.get(id)?.record.generation}`;
  }

  raise(name: string, stamp: number): void {
    if (!this.#stamps.has(name)) this.#names.clear();
    if (!this.#parts.channels.store.closed.mergeNotes([[name, stamp]])) return;
    this.#unsent.set(name, stamp);
    this.#parts.core.requestFlush();
  }

  /** A stamp that no reader has passed. */
  takeStamp(): number {
    const { store } = this.#parts.channels;
    return store.closed.take(store.stampAt(this.#parts.slices.now));
  }

  /** Gives readers before this stamp a gap for all channels. */
  addGap(upTo: number = this.takeStamp()): void {
    this.raise(MISSED, upTo);
  }

  /** Merges a peer's notes, and returns those that were new or had a higher stamp. */
  merge(notes: readonly Note[]): Note[] {
    const { channels } = this.#parts;
    const merged = notes.filter((note) => channels.store.closed.mergeNotes([note]));
    if (merged.length === 0) return merged;
    this.#names.clear();
    channels.writeNotes();
    return merged;
  }

  /** Call it when a table or a link has changed. */
  sendAgain(peers: Iterable<NodeId>): void {
    if (!this.isEmpty) for (const peer of peers) this.#outdatedPeers.add(peer);
  }

  /** Journals the changed notes and sends them to peers. `isStarting` is `Rollbacks.isStarting`. */
  flush(isStarting: boolean): void {
    if (this.#unsent.size + this.#outdatedPeers.size === 0) return;
    const { channels, network, self } = this.#parts;
    if (this.#unsent.size > 0) channels.writeNotes();
    for (const peer of new Set([...this.#requests.owners(), ...network.linked])) {
      const notes = [...(this.#outdatedPeers.has(peer) ? this.#stamps : this.#unsent)];
      if (peer !== self && notes.length > 0) this.#requests.send(peer, { type: 'pattern-notes', notes, isStarting });
    }
    this.#unsent.clear();
    this.#outdatedPeers.clear();
  }

  /**
   * Drops the notes before `oldest`, since readers that far behind get a gap anyway. If too many remain, drops the
   * oldest of those too.
   */
  trimBefore(oldest: number): void {
    for (const [name, stamp] of [...this.#stamps].sort((a, b) => a[1] - b[1])) {
      const isTooMany = this.#stamps.size > LIMITS.notesMax / 2 && name.includes(' ');
      if (this.stampOf(name) < oldest || isTooMany) this.#stamps.delete(name);
      if (isTooMany && NEEDED_BY_READERS.test(name)) this.addGap(stamp);
    }
    this.#names.clear();
  }
}
