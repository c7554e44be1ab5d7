/**
 * One channel's stream of committed messages on this node: its source (this node, or the owner that streams it here), its
 * position, and its readers. A feed exists while it has readers, and keeps no history. Most feeds are of users' own channels,
 * with one reader and no messages yet. They create no map and no set, which saves half a kilobyte for each idle user.
 */

import { ephemeralEntry, idToDelete } from '../../wire/entry.js';
import type { LogId, NodeId, Slot } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { isEnd } from '../../wire/message-kind.js';
import { mergePositions, type Position, shortened, withoutLost } from '../../wire/position.js';
import { appended } from '../memory/appended.js';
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
  /** The id of the message that ended the channel; '' if it is older than this feed, and null if the channel has not ended. */
  #endId: string | null = null;
  #cursor = EMPTY_CURSOR;
  #liveReaders: FeedReader[] = [];
  #laggingReaders: Set<FeedReader> | null = null;
  /** Live readers that have skipped values of a lost log that is back. */
  #outdatedReaders: Set<FeedReader> | null = null;

  constructor(channel: string, slot: Slot) {
    this.channel = channel;
    this.slot = slot;
  }

  /** The position of the live readers. */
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

  get liveReaders(): readonly FeedReader[] {
    return this.#liveReaders;
  }

  /** Readers in state `waiting` or `catching`. */
  get laggingReaders(): ReadonlySet<FeedReader> {
    return this.#laggingReaders ?? NO_READERS;
  }

  get isEmpty(): boolean {
    return this.#liveReaders.length === 0 && this.#laggingReaders === null;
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
    this.#liveReaders = appended(this.#liveReaders, reader);
  }

  /** Removes and returns the live readers. */
  takeLive(): readonly FeedReader[] {
    const liveReaders = this.#liveReaders;
    this.#liveReaders = [];
    return liveReaders;
  }

  remove(reader: FeedReader): void {
    reader.state = 'gone';
    if (this.#removeLagging(reader)) return;
    const i = this.#liveReaders.indexOf(reader);
    if (i < 0) return;
    // the order of readers does not matter, so the last one takes the free place
    this.#liveReaders[i] = this.#liveReaders[this.#liveReaders.length - 1]!;
    this.#liveReaders.pop();
  }

  #removeLagging(reader: FeedReader): boolean {
    if (this.#laggingReaders === null || !this.#laggingReaders.delete(reader)) return false;
    if (this.#laggingReaders.size === 0) this.#laggingReaders = null;
    return true;
  }

  /** The hot path: one message to all live readers. Few are ever ahead of the feed: see `FeedReader.ahead`. */
  deliver(entry: Entry): void {
    if (this.#cursor === EMPTY_CURSOR) this.#cursor = new Map();
    this.#advance(entry);
    this.#endId = endIdAfter(entry, this.#endId);
    const liveReaders = this.#liveReaders;
    for (let i = 0; i < liveReaders.length; i++) {
      const reader = liveReaders[i]!;
      if (reader.ahead === null) reader.onEntry(entry);
      else this.#deliverWhileAhead(reader, entry);
    }
  }

  #deliverWhileAhead(reader: FeedReader, entry: Entry): void {
    if (reader.skipsLostValue(entry)) {
      this.#outdatedReaders ??= new Set();
      this.#outdatedReaders.add(reader);
    }
    reader.onEntryWhileAhead(entry);
  }

  /** Call it after a batch of entries. Readers that have skipped values get one gap, so that they load the state again. */
  endBatch(): void {
    const readers = this.#outdatedReaders;
    if (readers === null) return;
    this.#outdatedReaders = null;
    for (const reader of readers) {
      const position = mergePositions(new Map(this.#cursor), reader.ahead ?? EMPTY_CURSOR);
      if (reader.state === 'live') reader.onGap({ reason: 'lost', position });
    }
  }

  /**
   * Only live readers get the message, because the others may still lack older ones. Positions do not change. `isHereOnly`:
   * readers on other nodes do not get it.
   */
  deliverEphemeral(message: Entry, isHereOnly = false): void {
    this.hadEphemeral = true;
    const entry = ephemeralEntry(message, this.#cursor);
    for (const reader of this.#liveReaders) {
      if (isHereOnly && reader.isPeer) continue;
      const { ahead } = reader;
      reader.onEntry(ahead === null ? entry : ephemeralEntry(message, mergePositions(this.#cursor, ahead)));
    }
  }

  #advance({ logId, s }: Entry): void {
    const cursor = this.#cursor;
    cursor.set(logId, s);
    if (cursor.size > LIMITS.positionLogsMax) this.#cursor = new Map(shortened(cursor));
  }

  deliverGap(gap: Gap): void {
    this.cursor = withoutLost(this.#cursor, gap.position);
    this.advanceTo(gap.position);
    for (const reader of this.#liveReaders) {
      const { ahead } = reader;
      reader.onGap(ahead === null ? gap : { ...gap, position: mergePositions(gap.position, ahead) });
    }
  }

  /** Advances the position without a message. */
  deliverPosition(position: Position): void {
    this.advanceTo(position);
    for (const reader of this.#liveReaders) {
      reader.onPosition(reader.ahead === null ? position : mergePositions(position, reader.ahead));
    }
  }

  advanceTo(position: Position): void {
    this.cursor = mergePositions(this.#cursor, position);
  }
}

/** A feed on another node than the owner's has no `Channel` to ask, so it follows the end by the entries that it delivers. */
function endIdAfter(entry: Entry, endId: string | null): string | null {
  if (isEnd(entry.kind)) return entry.id;
  if (endId === null) return null;
  // the channel is open again if its end or all is deleted, or if a new message follows
  const deleted = idToDelete(entry);
  return typeof deleted === 'string' && deleted !== endId ? endId : null;
}
