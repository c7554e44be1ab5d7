/**
 * One channel's stream of committed messages on this node: its source (this node, or the owner that streams it here), its
 * position, and its readers. A feed exists while it has readers, and keeps no history. Most feeds are of users' own channels,
 * with one reader and no messages yet. They create no map and no set, which saves half a kilobyte for each idle user.
 */

import { copyOf, ephemeralEntry, idToDelete } from '../../wire/entry.js';
import { lengthOf } from '../../wire/entry-head.js';
import type { LogId, NodeId, Slot } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { isEnd } from '../../wire/message-kind.js';
import { mergePositions, type Position, shortened, withoutLost } from '../../wire/position.js';
import { Audience, type FanOut } from '../audience.js';
import { hashOfId } from '../memory/known-ids.js';
import type { Entry, Gap } from '../types.js';
import type { FeedReader } from './reader.js';

export type Upstream =
  /** No source. The feed is opened again at `retryAt`. `backoffMs` is the wait after the next failure. */
  | { readonly kind: 'none'; readonly retryAt: number; readonly backoffMs: number }
  | { readonly kind: 'local' }
  /** The owner was asked. `streamId` distinguishes its answers from those to earlier requests. */
  | {
      readonly kind: 'requested';
      readonly node: NodeId;
      readonly streamId: number;
      readonly requestedAt: number;
      readonly backoffMs: number;
    }
  /** `received` counts the entries that came under this `streamId`. */
  | { readonly kind: 'remote'; readonly node: NodeId; readonly streamId: number; received: number };

/** Shared by all feeds of channels that this node owns. */
export const LOCAL: Upstream = { kind: 'local' };

/** Must never be changed: all feeds without a position share it. */
const EMPTY_CURSOR = new Map<LogId, number>();
const NO_READERS: ReadonlySet<FeedReader> = new Set();

export class Feed {
  readonly channel: string;
  readonly slot: Slot;
  readonly liveReaders: Audience<FeedReader>;
  upstream: Upstream = { kind: 'none', retryAt: 0, backoffMs: 0 };
  /** When the feed last lost its source, or failed to get one. No integer at first, or V8 would rebuild all feeds at a join. */
  interruptedAt = Number.NEGATIVE_INFINITY;
  /** The last other node that streamed to this feed. */
  lastOwner: NodeId | null = null;
  /** The owner has changed. The new owner may send messages again that the previous one had in another log. */
  mayHaveDuplicates = false;
  /** It has delivered a message that is not stored. */
  hadEphemeral = false;
  /** Seed for the hashes of delivered ids. A new seed makes the feed forget them, as new readers may lack those messages. */
  idSeed = 0;
  /** After a gap the owner may take the id of a keyed message as new, and dropping that would leave readers with the wrong value. */
  #gapCount = 0;
  /** The id of the message that ended the channel; '' if it is older than this feed, and null if the channel has not ended. */
  #endId: string | null = null;
  #cursor = EMPTY_CURSOR;
  #laggingReaders: Set<FeedReader> | null = null;
  /** Live readers that have skipped values of a lost log that is back. */
  #outdatedReaders: Set<FeedReader> | null = null;
  #mayHaveOutdated = false;

  constructor(channel: string, slot: Slot, fanOut: FanOut) {
    this.channel = channel;
    this.slot = slot;
    this.liveReaders = new Audience(fanOut);
  }

  /** The position of the live readers, once they have the messages that wait for them. */
  get cursor(): ReadonlyMap<LogId, number> {
    return this.#cursor;
  }

  set cursor(position: Position) {
    this.#cursor = position.size === 0 ? EMPTY_CURSOR : new Map(position);
  }

  /** The channel has ended, and live readers have its last message. */
  get hasEnded(): boolean {
    return this.#endId !== null;
  }

  set hasEnded(hasEnded: boolean) {
    this.#endId = hasEnded ? '' : null;
  }

  /** Readers in state `waiting` or `catching`. */
  get laggingReaders(): ReadonlySet<FeedReader> {
    return this.#laggingReaders ?? NO_READERS;
  }

  get isEmpty(): boolean {
    return this.liveReaders.size === 0 && this.#laggingReaders === null;
  }

  get isEstablished(): boolean {
    return this.upstream.kind === 'local' || this.upstream.kind === 'remote';
  }

  addLagging(reader: FeedReader): void {
    this.#laggingReaders ??= new Set();
    this.#laggingReaders.add(reader);
  }

  addLive(reader: FeedReader): void {
    this.#removeLagging(reader);
    // the answer to a peer's read must not overtake its entries, and the app expects its own message before the answer
    this.liveReaders.add(reader, reader.isClient);
  }

  /** The live readers begin to catch up from where they are. `onLagging` is called for each, in a large room later. */
  restartLive(onLagging: () => void): void {
    const cursor = new Map(this.#cursor);
    this.liveReaders.disband((reader) => {
      reader.after = reader.withOwn(cursor);
      reader.ahead = null;
      reader.state = 'catching';
      this.addLagging(reader);
      onLagging();
    });
  }

  remove(reader: FeedReader): void {
    reader.state = 'gone';
    this.#outdatedReaders?.delete(reader);
    if (!this.#removeLagging(reader)) this.liveReaders.delete(reader);
  }

  #removeLagging(reader: FeedReader): boolean {
    if (this.#laggingReaders === null || !this.#laggingReaders.delete(reader)) return false;
    if (this.#laggingReaders.size === 0) this.#laggingReaders = null;
    return true;
  }

  /** The hot path: one message to all live readers. Few are ever ahead of the feed: see `FeedReader.ahead`. */
  deliver(stored: Entry): void {
    if (this.#cursor === EMPTY_CURSOR) this.#cursor = new Map();
    this.#advance(stored);
    this.#endId = endIdAfter(stored, this.#endId);
    const entry = this.#lasting(stored);
    // which of the waiting readers skip the value is not known yet
    if (entry.key !== undefined && this.liveReaders.isLarge) this.#mayHaveOutdated = true;
    this.liveReaders.send((reader) => {
      if (reader.ahead === null) reader.onEntry(entry);
      else this.#deliverWhileAhead(reader, entry);
    }, lengthOf(entry));
  }

  /** An entry that has to wait must not change when its message is erased, nor keep a whole frame in memory. */
  #lasting(entry: Entry): Entry {
    return this.liveReaders.isLarge ? copyOf(entry) : entry;
  }

  #deliverWhileAhead(reader: FeedReader, entry: Entry): void {
    if (reader.skipsLostValue(entry)) {
      this.#mayHaveOutdated = true;
      this.#outdatedReaders ??= new Set();
      this.#outdatedReaders.add(reader);
    }
    reader.onEntryWhileAhead(entry);
  }

  /** Call it after a batch of entries. Readers that have skipped values get one gap, so that they load the state again. */
  endBatch(): void {
    if (!this.#mayHaveOutdated) return;
    this.#mayHaveOutdated = false;
    const cursor = new Map(this.#cursor);
    this.liveReaders.send((reader) => {
      if (this.#outdatedReaders?.delete(reader)) reader.onGap({ reason: 'lost', position: reader.withOwn(cursor) });
    });
  }

  /**
   * Only live readers get the message, because the others may still lack older ones. Positions do not change. `isHereOnly`:
   * readers on other nodes do not get it.
   */
  deliverEphemeral(message: Entry, isHereOnly = false): void {
    this.hadEphemeral = true;
    const cursor = this.liveReaders.isLarge ? new Map(this.#cursor) : this.#cursor;
    const entry = ephemeralEntry(this.#lasting(message), cursor);
    this.liveReaders.send((reader) => {
      if (isHereOnly && reader.isPeer) return;
      reader.onEntry(reader.ahead === null ? entry : ephemeralEntry(entry, reader.withOwn(cursor)));
    }, lengthOf(entry));
  }

  #advance({ logId, s }: Entry): void {
    const cursor = this.#cursor;
    cursor.set(logId, s);
    if (cursor.size > LIMITS.positionLogsMax) this.#cursor = new Map(shortened(cursor));
  }

  /** The hash by which the feed recognises a message that it has delivered. */
  hashOf({ channel, user, id, key }: Entry): number {
    return hashOfId(channel, user, id, key === undefined ? this.idSeed : ~this.idSeed ^ (this.#gapCount << 20));
  }

  deliverGap(gap: Gap): void {
    this.#gapCount++;
    this.cursor = withoutLost(this.#cursor, gap.position);
    this.advanceTo(gap.position);
    const position = new Map(gap.position);
    this.liveReaders.send((reader) => reader.onGap({ ...gap, position: reader.withOwn(position) }));
  }

  /** Advances the position without a message. */
  deliverPosition(position: Position): void {
    this.advanceTo(position);
    const copy = new Map(position);
    this.liveReaders.send((reader) => reader.onPosition(reader.withOwn(copy)));
  }

  advanceTo(position: Position): void {
    this.cursor = mergePositions(this.#cursor, position);
  }
}

/** A feed on another node than the owner's has no `Channel` to ask, so it follows the end by the entries that it delivers. */
function endIdAfter(entry: Entry, endId: string | null): string | null {
  if (isEnd(entry.kind)) return entry.id;
  // the owner removes keys of a channel that has ended too
  if (endId === null || entry.version !== undefined) return endId;
  // the channel is open again if its end or all is deleted, or if a new message follows
  const deleted = idToDelete(entry);
  return typeof deleted === 'string' && deleted !== endId ? endId : null;
}
