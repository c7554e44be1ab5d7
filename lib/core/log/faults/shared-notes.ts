/** Keeps the record of faults (record.ts) the same on all nodes: journals each change, and sends this node's notes to its peers. */

import type { NodeId } from '../../../wire/ids.js';
import type { Note } from '../../../wire/peer/push.js';
import type { Membership } from '../../cluster/membership/membership.js';
import type { PeerNetwork } from '../../cluster/peer-network.js';
import type { Placement } from '../../cluster/placement.js';
import type { Slices } from '../../runtime/slices.js';
import type { Timers } from '../../runtime/timers.js';
import type { Channels } from '../channels.js';
import { type FaultNote, type NoteKind, nameOf, parseNote, type StampedNote } from './notes.js';
import { type FaultEvidence, patternGapOf } from './pattern-gaps.js';
import type { FaultRecord } from './record.js';

export interface FaultParts {
  readonly self: NodeId;
  readonly core: { requestFlush(): void };
  readonly slices: Slices;
  readonly timers: Timers;
  readonly network: Pick<PeerNetwork, 'linked'>;
  readonly membership: Pick<Membership, 'get' | 'members' | 'isReplaced'>;
  readonly placement: Pick<Placement, 'owners'>;
  readonly channels: Channels;
}

export class SharedNotes {
  readonly #parts: FaultParts;
  readonly #record: FaultRecord;
  readonly #send: (peer: NodeId, notes: Note[]) => void;
  /** The notes that this node has raised since the last flush. */
  readonly #unsent = new Map<string, number>();
  /** Nodes that may lack any of the notes. */
  readonly #outdatedPeers = new Set<NodeId>();
  #sentLostUpTo = 0;

  constructor(parts: FaultParts, send: (peer: NodeId, notes: Note[]) => void) {
    this.#parts = parts;
    this.#record = parts.channels.store.faults;
    this.#send = send;
  }

  /** Readers of patterns before this stamp get a gap for all channels. */
  get missedUpTo(): number {
    return Math.max(this.stampOf({ kind: 'missed' }), this.#record.lostUpTo);
  }

  /** 0 if there is no such note. */
  stampOf(note: FaultNote): number {
    return this.#record.stampOf(note);
  }

  ofKind<K extends NoteKind>(kind: K): StampedNote<K>[] {
    return this.#record.ofKind(kind);
  }

  /** The highest stamp among the notes of this kind; 0 if there are none. */
  latest(kind: NoteKind): number {
    return Math.max(0, ...this.ofKind(kind).map(({ stamp }) => stamp));
  }

  raise(note: FaultNote, stamp: number = this.takeStamp()): void {
    if (!this.#record.raise(note, stamp)) return;
    this.#unsent.set(nameOf(note), stamp);
    this.#parts.core.requestFlush();
  }

  /** A stamp that no reader has passed. */
  takeStamp(): number {
    const { store } = this.#parts.channels;
    return store.closed.take(store.stampAt(this.#parts.slices.now));
  }

  /** Returns whether the evidence gives the readers of patterns a gap. */
  addGapIfNeeded(evidence: FaultEvidence): boolean {
    const { acks, copies } = this.#parts.channels.store.options;
    const upTo = patternGapOf(evidence, { acks, copies, missedUpTo: this.missedUpTo });
    if (upTo !== null) this.raise({ kind: 'missed' }, upTo === 'now' ? this.takeStamp() : upTo);
    return upTo !== null;
  }

  /** Merges a peer's notes, and returns the known ones that were new or had a higher stamp. */
  merge(notes: readonly Note[]): StampedNote[] {
    const merged = notes.filter((note) => this.#record.merge(note));
    if (merged.length > 0) this.#parts.channels.writeNotes();
    return merged.flatMap(([name, stamp]) => {
      const note = parseNote(name);
      return note === null ? [] : { ...note, stamp };
    });
  }

  /** The notes go out at once, so that a new owner has this node's closed stamp before it takes this node's slots over. */
  onTable(): void {
    // notes about repairs are not worth repeating: there is one for each owner, and each new link gets them anyway
    if (!this.#record.hasOnlyRepairs) this.sendAgain(this.#parts.placement.owners());
    this.flush();
  }

  /** Call it when frames to these peers may have been lost. */
  sendAgain(peers: Iterable<NodeId>): void {
    if (this.#record.encoded.size > 0) for (const peer of peers) this.#outdatedPeers.add(peer);
  }

  /** Journals the changed notes and sends them to peers. */
  flush(): void {
    // damage.ts notes a loss in the record alone, and peers that see other members may not come to the same result
    const { lostUpTo } = this.#record;
    if (lostUpTo > this.#sentLostUpTo) this.#unsent.set(nameOf({ kind: 'lost' }), lostUpTo);
    this.#sentLostUpTo = lostUpTo;
    if (this.#unsent.size + this.#outdatedPeers.size === 0) return;
    const { channels, network, placement, self } = this.#parts;
    if (this.#unsent.size > 0) channels.writeNotes();
    for (const peer of new Set([...placement.owners(), ...network.linked])) {
      const notes = [...(this.#outdatedPeers.has(peer) ? this.#record.encoded : this.#unsent)];
      if (peer !== self && notes.length > 0) this.#send(peer, notes);
    }
    this.#unsent.clear();
    this.#outdatedPeers.clear();
  }

  /** Readers before `oldest` must get a gap anyway. */
  trimBefore(oldest: number): void {
    this.#record.trimBefore(oldest, (kind, stamp) => this.addGapIfNeeded({ type: 'evicted-note', kind, stamp }));
  }
}
