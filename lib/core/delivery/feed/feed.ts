/**
 * One channel's stream of committed messages on this node: its upstream (this node, or the owner that streams it here), its
 * position, and its readers. A feed exists while it has readers, and keeps no history. Most feeds have one reader and no
 * messages yet, so maps and sets are only created when needed. That saves half a kilobyte for each idle user.
 */

import { LIMITS } from '../../../base/limits.js';
import { type DeletionTarget, targetOf, targetsOf } from '../../../wire/entry/deletion.js';
import { copyOf, type Entry, ephemeralEntry, positionAfter } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { LogId, NodeId, Slot } from '../../../wire/ids.js';
import { isEnd } from '../../../wire/message-kind.js';
import { type Position, parsePosition, withoutLost } from '../../../wire/position/position.js';
import { mergePositions, shortened } from '../../../wire/position/shorten.js';
import type { OwnershipEpoch } from '../../cluster/ownership-epochs.js';
import type { Gap } from '../../log/append.js';
import { hashOfId } from '../../runtime/memory/known-ids.js';
import { Audience, type FanOut } from '../audience.js';
import type { DeliveredIds } from './delivered-ids.js';
import type { FeedReader } from './reader.js';

/** Where a feed gets its entries, or has asked for them. `streamId` distinguishes the owner's messages from those of earlier streams. */
type Upstream = { readonly epoch: OwnershipEpoch } & (
  | { readonly kind: 'local' }
  | { readonly kind: 'requested'; readonly streamId: number; readonly answerDueAt: number; readonly backoffMs: number }
  | { readonly kind: 'remote'; readonly streamId: number }
);

/** `backoffMs` is the wait after the next failure. */
export type FeedState =
  | Upstream
  /** `idle`: not opened yet, or closed. `orphaned`: the ownership epoch of its upstream has ended. `queued`: see feed-queue.ts. */
  | { readonly kind: 'idle' | 'orphaned' | 'queued' }
  | { readonly kind: 'retrying'; readonly since: number; readonly retryAt: number; readonly backoffMs: number };

const IDLE: FeedState = { kind: 'idle' };
const ORPHANED: FeedState = { kind: 'orphaned' };
/** Must never be changed: all feeds without a position share it. */
const EMPTY_CURSOR = new Map<LogId, number>();
const NO_READERS: ReadonlySet<FeedReader> = new Set();
/** Stands for an end that this feed has not delivered itself. */
const UNKNOWN_END: readonly DeletionTarget[] = [];
/** What `targetOf` returns for a deletion that clears the channel. */
const ALL_MESSAGES = null;
const VALUE_CHARS_HASHED = 64;

export class Feed {
  readonly channel: string;
  readonly slot: Slot;
  readonly liveReaders: Audience<FeedReader>;
  readonly #deliveredIds: DeliveredIds;
  #state = IDLE;
  /** Starts as a float, because V8 would rebuild all feeds when a field of integers gets its first fraction. */
  #interruptedAt = Number.NEGATIVE_INFINITY;
  /** The latest `attachedAt` among live readers that have never read from the owner. */
  #newestAttachedAt = Number.NEGATIVE_INFINITY;
  /** The last other node that streamed to this feed, and how many entries it has sent in that stream. */
  #lastOwner: NodeId | null = null;
  #streamedCount = 0;
  /** The owner has changed. The new owner may send messages again that the previous one had in another log. */
  #mayHaveDuplicates = false;
  #hadEphemeral = false;
  /** Part of each hash in `#deliveredIds`, so a new seed discards all ids of this feed. */
  #idSeed = 0;
  /** Part of the hash of keyed messages. After a gap the owner may reuse their ids, and readers need the new values. */
  #gapCount = 0;
  /** The targets whose deletion removes the message that ended the channel; null if the channel has not ended. */
  #end: readonly DeletionTarget[] | null = null;
  #cursor = EMPTY_CURSOR;
  /** Invariant: each reader is either here or in `liveReaders`, and this is null instead of empty. */
  #laggingReaders: Set<FeedReader> | null = null;
  /** Live readers that have skipped values or deletions of a log that was lost and has returned. See `endBatch`. */
  #outdatedReaders: Set<FeedReader> | null = null;
  #mayHaveOutdated = false;

  constructor(channel: string, slot: Slot, fanOut: FanOut, deliveredIds: DeliveredIds) {
    this.channel = channel;
    this.slot = slot;
    this.liveReaders = new Audience(fanOut);
    this.#deliveredIds = deliveredIds;
  }

  /** A feed is orphaned as soon as the ownership epoch of its upstream ends, so no entry passes while it waits to be opened again. */
  get state(): FeedState {
    const state = this.#state;
    return 'epoch' in state && state.epoch.state !== 'current' ? ORPHANED : state;
  }

  /** The present upstream, or the former one of an orphaned feed. */
  get upstream(): Upstream | undefined {
    return 'epoch' in this.#state ? this.#state : undefined;
  }

  /** When the feed last lost its upstream, or failed to get one; -Infinity if that has never happened. */
  get interruptedAt(): number {
    return this.#interruptedAt;
  }

  enter(state: FeedState): void {
    this.#state = state;
    if (state.kind === 'retrying') this.#interruptedAt = state.since;
  }

  /** The position of the live readers, once they have the messages that wait for them. */
  get cursor(): ReadonlyMap<LogId, number> {
    return this.#cursor;
  }

  /** The channel has ended, and live readers have its last message. */
  get hasEnded(): boolean {
    return this.#end !== null;
  }

  /** Readers in state `waiting` or `catching`. */
  get laggingReaders(): ReadonlySet<FeedReader> {
    return this.#laggingReaders ?? NO_READERS;
  }

  get isEmpty(): boolean {
    return this.liveReaders.size === 0 && this.#laggingReaders === null;
  }

  get isEstablished(): boolean {
    const { kind } = this.state;
    return kind === 'local' || kind === 'remote';
  }

  /**
   * Whether the feed may delay its request to this owner. That requires a new owner, and only live clients as readers. The
   * channel must have had no ephemeral messages, because these are lost while there is no stream.
   */
  mayWaitFor(owner: NodeId | undefined): boolean {
    if (owner === this.#lastOwner || this.#hadEphemeral) return false;
    const { immediateReaders } = this.liveReaders;
    return this.#laggingReaders === null && !this.isEmpty && immediateReaders.every((reader) => reader.isClient);
  }

  addLagging(reader: FeedReader): void {
    this.#laggingReaders ??= new Set();
    this.#laggingReaders.add(reader);
  }

  addLive(reader: FeedReader, readerPosition: Position): void {
    if (!reader.hasReadHistory) this.#newestAttachedAt = Math.max(this.#newestAttachedAt, reader.attachedAt);
    reader.goLive(readerPosition, this.#cursor);
    this.#removeLagging(reader);
    // only clients may wait for their turn: a peer or the app must get its entries before the answer to a read or publish
    this.liveReaders.add(reader, reader.isClient);
  }

  /** Makes the live readers catch up that joined at the head after the time `at`. Returns whether any joined, even if they have left since. */
  demoteAttachedAfter(at: number): boolean {
    if (this.#newestAttachedAt <= at) return false;
    this.#newestAttachedAt = at;
    const cursor = new Map(this.#cursor);
    for (const reader of this.liveReaders.all().filter((one) => !one.hasReadHistory && one.attachedAt > at)) {
      this.liveReaders.deliverWaiting(reader);
      if (reader.state !== 'live') continue;
      this.liveReaders.delete(reader);
      reader.catchUpFrom(reader.positionAt(cursor));
      this.addLagging(reader);
    }
    return true;
  }

  /** This node serves the channel now, so live readers must catch up with `head`. Calls `onLagging` as each begins to. */
  beginLocal(head: Position, hasEnded: boolean, onLagging: () => void): void {
    const cursor = new Map(this.#cursor);
    this.liveReaders.disband((reader) => {
      reader.catchUpFrom(reader.positionAt(cursor));
      this.addLagging(reader);
      onLagging();
    });
    this.#restartFrom(head);
    this.#end = hasEnded ? UNKNOWN_END : null;
  }

  /** The owner has begun a stream. A feed with live readers keeps its cursor, and any other starts at `position`. */
  beginStream(owner: NodeId, position: Position, hasEnded: boolean): void {
    const isContinued = this.liveReaders.size > 0;
    if (isContinued) this.#mayHaveDuplicates ||= this.#lastOwner !== owner;
    else this.#restartFrom(position);
    this.#lastOwner = owner;
    this.#streamedCount = 0;
    if (hasEnded) this.#end = UNKNOWN_END;
    // a continued feed keeps its end until an entry of the stream reopens the channel
    else if (!isContinued) this.#end = null;
  }

  /** Moves the feed back to an earlier position. Live readers will skip the entries that they already have. */
  rewindTo(position: Position): void {
    const cursor = new Map(this.#cursor);
    this.liveReaders.send((reader) => reader.goLive(reader.positionAt(cursor), position));
    this.#restartFrom(position);
  }

  /** New readers may start before messages that the feed has delivered, so these must not count as duplicates any more. */
  #restartFrom(position: Position): void {
    this.#setCursor(position);
    this.#idSeed = this.#deliveredIds.newSeed();
    this.#mayHaveDuplicates = false;
  }

  #setCursor(position: Position): void {
    this.#cursor = position.size === 0 ? EMPTY_CURSOR : new Map(position);
  }

  remove(reader: FeedReader): void {
    reader.onDetached();
    this.#outdatedReaders?.delete(reader);
    if (this.laggingReaders.has(reader)) this.#removeLagging(reader);
    else this.liveReaders.delete(reader);
  }

  #removeLagging(reader: FeedReader): void {
    this.#laggingReaders?.delete(reader);
    if (this.#laggingReaders?.size === 0) this.#laggingReaders = null;
  }

  /**
   * Delivers entries of the owner's stream. Returns false unless exactly `sentBefore` entries have arrived before. The numbers of
   * the entries cannot show a loss: a log has entries of many channels, so the numbers of one channel have holes anyway.
   */
  deliverStreamed(sentBefore: number, entries: readonly Entry[]): boolean {
    if (sentBefore !== this.#streamedCount) return false;
    this.#streamedCount += entries.length;
    for (let i = 0; i < entries.length; i++) this.#deliverUnlessDuplicate(entries[i]!);
    this.endBatch();
    return true;
  }

  #deliverUnlessDuplicate(entry: Entry): void {
    if (entry.kind === 'ephemeral') return this.deliverEphemeral(entry);
    // `s` is the entry's number in its log. An entry without one was an ephemeral message whose data was not valid
    if (entry.s === 0) return;
    if (this.#mayHaveDuplicates && this.#deliveredIds.has(this.#hashOf(entry), entry.time))
      return this.deliverPosition(parsePosition(positionAfter(entry)));
    const clearsChannel = targetOf(entry) === ALL_MESSAGES;
    // after a clearing, publishers may use all ids again
    if (clearsChannel) this.#idSeed = this.#deliveredIds.newSeed();
    // the message may have been erased by a clearing, which has already freed its id
    if (entry.kind !== 'erased') this.#deliveredIds.add(this.#hashOf(entry), entry.time);
    this.deliver(entry);
  }

  /** The hot path: one message to all live readers. Few are ever ahead of the feed: see `FeedReader.isAhead`. */
  deliver(stored: Entry): void {
    if (this.#cursor === EMPTY_CURSOR) this.#cursor = new Map();
    this.#cursor.set(stored.logId, stored.s);
    if (this.#cursor.size > LIMITS.positionLogsMax) this.#cursor = new Map(shortened(this.#cursor));
    this.#end = endAfter(stored, this.#end);
    const entry = this.#lasting(stored);
    // readers that wait for their turn may yet skip this entry, so `endBatch` has to check them
    if (this.liveReaders.isLarge && (entry.key !== undefined || entry.kind === 'deletion'))
      this.#mayHaveOutdated = true;
    this.liveReaders.send((reader) => {
      if (!reader.isAhead) reader.onEntry(entry);
      else this.#deliverWhileAhead(reader, entry);
    }, lengthOf(entry));
  }

  /** Copies an entry that has to wait. The original changes if its message is erased, and keeps a whole frame in memory. */
  #lasting(entry: Entry): Entry {
    return this.liveReaders.isLarge ? copyOf(entry) : entry;
  }

  #deliverWhileAhead(reader: FeedReader, entry: Entry): void {
    if (reader.skipsLostChange(entry)) {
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
      if (this.#outdatedReaders?.delete(reader)) reader.onGap({ reason: 'lost', position: reader.positionAt(cursor) });
    });
  }

  /**
   * Only live readers get the message, because the others may still lack older ones. Positions do not change. `isHereOnly`:
   * readers on other nodes do not get it.
   */
  deliverEphemeral(message: Entry, isHereOnly = false): void {
    this.#hadEphemeral = true;
    const cursor = this.liveReaders.isLarge ? new Map(this.#cursor) : this.#cursor;
    const entry = ephemeralEntry(this.#lasting(message), cursor);
    this.liveReaders.send((reader) => {
      if (isHereOnly && reader.isPeer) return;
      reader.onEntry(reader.isAhead ? ephemeralEntry(entry, reader.positionAt(cursor)) : entry);
    }, lengthOf(entry));
  }

  #hashOf({ channel, user, id, key, data }: Entry): number {
    if (key === undefined) return hashOfId(channel, user, id, this.#idSeed);
    // an owner that has evicted an id may store another value under it, which the readers' state needs
    const value = `${id}\n${key}\n${data.slice(0, VALUE_CHARS_HASHED)}`;
    // the shift keeps the two counters from cancelling each other out
    return hashOfId(channel, user, value, ~this.#idSeed ^ (this.#gapCount << 20));
  }

  deliverGap(gap: Gap): void {
    this.#gapCount++;
    // a missed clearing frees the ids of the channel. While that matters, the owner reports `reset` instead of `size`
    if (gap.reason !== 'size') this.#idSeed = this.#deliveredIds.newSeed();
    this.#setCursor(mergePositions(withoutLost(this.#cursor, gap.position), gap.position));
    const position = new Map(gap.position);
    this.liveReaders.send((reader) => reader.onGap({ ...gap, position: reader.positionAt(position) }));
  }

  deliverPosition(position: Position): void {
    this.#setCursor(mergePositions(this.#cursor, position));
    const copy = new Map(position);
    this.liveReaders.send((reader) => reader.onPosition(reader.positionAt(copy)));
  }
}

/** A feed on a node other than the owner has no `Channel` to ask, so it tracks the end from the entries that it delivers. */
function endAfter(entry: Entry, end: readonly DeletionTarget[] | null): readonly DeletionTarget[] | null {
  if (isEnd(entry.kind)) return targetsOf(entry.id, entry.user);
  // an entry with a version changes a key, which the owner also does after the end
  if (end === null || entry.version !== undefined) return end;
  // the channel is open again if its end is deleted, if it is cleared, or if a new message follows
  const deleted = targetOf(entry);
  const deletesOtherMessage = typeof deleted === 'string' && !end.includes(deleted);
  return deletesOtherMessage ? end : null;
}
