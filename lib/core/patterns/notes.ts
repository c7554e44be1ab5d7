/**
 * What all nodes have to know about late entries, even after the node that has seen them is gone (docs/design/patterns.md). A note is
 * a name with a stamp that only rises. Each node keeps all notes, in its journal too, and sends them to the other owners.
 */
import { STAMPS_PER_MS } from '../../wire/entry-bytes.js';
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import type { Note } from '../../wire/push.js';
import type { Channels } from '../channel/channels.js';
import type { LivePeer } from '../channel/ports.js';
import type { PatternRequests } from './requests.js';

/** A pattern was read at about this stamp. */
const READ = 'read';
/** Readers before this stamp may have missed entries that no node can name. */
const MISSED = 'missed';
/** The note `READ` is this far in the future, so that it seldom changes. */
const READ_AHEAD = 3_600_000 * STAMPS_PER_MS;

/** The note of a process says up to which stamp it has given late entries new places. */
function nameOf({ id, generation }: LivePeer): string {
  return `${id} ${generation}`;
}

export class PatternNotes {
  readonly #channels: Channels;
  readonly #requests: PatternRequests;
  readonly #stamps: Map<string, number>;
  #isSent = true;
  /** The iteration of the table under which this node has last closed a stamp. */
  #closedUnder: string | undefined;
  /** Members that may have stored messages of their own, or may have had all copies of a slot, while this node closed stamps. */
  readonly #apart = new Set<NodeId>();

  constructor(channels: Channels, requests: PatternRequests) {
    this.#channels = channels;
    this.#requests = requests;
    this.#stamps = channels.store.closed.notes;
  }

  /** Readers before this stamp get a gap for all channels. */
  get missedUpTo(): number {
    const { copies } = this.#channels;
    if (this.#stamps.size <= 1) return 0;
    const owners = this.#requests.owners().map((id) => (id === copies.self.id ? copies.self : copies.peer(id)));
    const harmless = new Set([READ, ...owners.map(nameOf)]);
    return Math.max(0, ...[...this.#stamps].flatMap(([name, stamp]) => (harmless.has(name) ? [] : stamp)));
  }

  /** This node is about to close a stamp for a reader. */
  onRead(now: number): void {
    const { store } = this.#channels;
    const stamp = store.stampAt(now);
    if (stamp > (this.#stamps.get(READ) ?? 0)) this.#raise(READ, stamp + READ_AHEAD);
    this.#noteAway(store.options.acks, now);
  }

  /** If this many members are away, readers get a gap for what only those may have, once for each. */
  #noteAway(count: number, now: number): void {
    const { copies, store } = this.#channels;
    const { away } = copies;
    if (away.length < count) return;
    const names = away.map((id) => `${nameOf(copies.peer(id))} away`).filter((name) => !this.#stamps.has(name));
    if (names.length > 0) store.closed.take(store.stampAt(now));
    for (const name of names) this.#raise(name, store.closed.floor);
  }

  /** This node has given a late entry a place with this stamp. */
  onLate(stamp: number): void {
    this.#raise(nameOf(this.#channels.copies.self), stamp);
  }

  onNotes(notes: readonly Note[]): void {
    if (this.#channels.store.closed.learn(notes)) this.#channels.writeNotes();
  }

  /** A table or a link has changed, so an owner may lack notes. */
  sendAgain(): void {
    this.#isSent = false;
  }

  #raise(name: string, stamp: number): void {
    if (this.#channels.store.closed.learn([[name, stamp]])) this.#isSent = false;
  }

  /** Call it at the end of each turn, before any pull is answered. */
  flush(now: number): void {
    if (this.#stamps.size === 0) return;
    const { copies } = this.#channels;
    const isNewTable = this.#closedUnder !== copies.table?.iteration;
    if (isNewTable && this.#requests.owners().includes(copies.self.id) && this.#channels.areAllReadable(now))
      this.#closeUnderNewTable(now);
    if (this.#isSent) return;
    this.#isSent = true;
    this.#channels.writeNotes();
    const message = { type: 'pattern-notes', notes: [...this.#stamps] } as const;
    for (const owner of this.#requests.owners()) if (owner !== copies.self.id) this.#requests.send(owner, message);
  }

  /** Earlier owners may have closed stamps for a reader that is not here now, so this node closes them too. */
  #closeUnderNewTable(now: number): void {
    const { copies, store } = this.#channels;
    const { away, mayBeSplit } = copies;
    const returned = this.#requests.owners().filter((id) => this.#apart.delete(id));
    if (returned.length > 0) this.#raise(MISSED, store.closed.take(store.stampAt(now)));
    if (mayBeSplit || away.length >= store.options.copies) for (const id of away) this.#apart.add(id);
    this.#noteAway(store.options.copies, now);
    this.#closedUnder = copies.table!.iteration;
    this.#channels.closeStamps(0, now);
  }

  /** `oldest`: readers before this stamp get a gap anyway. */
  forgetBefore(oldest: number): void {
    for (const [name, stamp] of this.#stamps) {
      const isTooMany = this.#stamps.size > LIMITS.notesMax / 2 && name !== READ && name !== MISSED;
      if (stamp < oldest || isTooMany) this.#stamps.delete(name);
      if (stamp >= oldest && isTooMany) this.#raise(MISSED, stamp);
    }
    for (const id of this.#apart) if (this.#apart.size > LIMITS.membersMax) this.#apart.delete(id);
  }
}
