/** Answers queries for the history of channels, here or through the owner. A query without an answer fails at its deadline. */

import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { type Entry, positionAfter } from '../../../wire/entry/entry.js';
import type { NodeId } from '../../../wire/ids.js';
import type { GapReason } from '../../../wire/messages.js';
import { encodeRouting, type RoutingMessage } from '../../../wire/peer/routing.js';
import { parseAfter, parseBefore, parseRecent, parseState } from '../../../wire/position/after.js';
import { formatPosition, parsePosition } from '../../../wire/position/position.js';
import type { Priority } from '../../cluster/answer-queues.js';
import { TOO_FEW_NODES_ADVICE } from '../../log/health.js';
import { assert } from '../../runtime/errors.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { DeliveryParts } from '../parts.js';
import type { HistoryResult, QueryOptions } from './history-answer.js';
import { bytesOfEntries, type ReadResult, UNREADABLE } from './read-result.js';
import { answerTo } from './remote-reads.js';

const QUERY_TIMES = {
  /** How long a read waits for subscribers to get the messages published before it. Then it is tried again. */
  deliveryWaitMs: 500,
  /** How long a query waits for entries that its position names, but the owner lacks. Then its answer has a gap. */
  searchWaitMs: 1_500,
  /** The pause before a read is tried again doubles up to this, because a new owner is usually ready after a round trip. */
  retryMs: 50,
} as const;

const NO_ANSWER = failure(
  new HalodError('timeout', 'the owner of the channel does not answer, or is still catching up; try again'),
);
const TOO_MANY = failure(plainError('too-many'));
const TOO_FEW_NODES = failure(
  new HalodError(
    'copies',
    `fewer than \`acks\` nodes are up, so this node cannot confirm what the channel holds; ${TOO_FEW_NODES_ADVICE}`,
  ),
);

/** As `after`: the newest messages of the channel. */
const LATEST = '';
const QUERIES_IN_FLIGHT_MAX = LIMITS.publishesInFlightMax;

interface HistoryQuery extends Required<QueryOptions> {
  readonly channel: string;
  /** Where the next read begins: at first the query's `after`, then a position. */
  cursor: string;
  /** With `recent-`: the time from which messages are wanted. The first read then asks for `start`, but no earlier. */
  readonly since: number | null;
  readonly limit: number;
  /** Entries so far, because one answer may need several reads. */
  readonly entries: Entry[];
  bytes: number;
  gap: GapReason | null;
  readonly answer: ResultCallback<HistoryResult>;
  /** When the owner first answered that it is searching for lost entries. */
  searchingSince: number | null;
  readonly askedAt: number;
  readonly deadline: Timer;
  readonly retry: Timer;
  retryPauseMs: number;
  /** Cancels the query's last read, if that still waits. */
  cancelRead(): void;
}

/** A read that waits until subscribers have the messages published before it. */
interface DelayedRead {
  readonly isDelivered: () => boolean;
  readonly deadlineAt: number;
  /** `hasTimedOut`: the wait has ended without the delivery. */
  readonly answer: (hasTimedOut: boolean) => void;
}

type Read = Extract<RoutingMessage, { type: 'read' }>;
type WireRequest = Pick<Read, 'after' | 'limit' | 'waitedMs' | 'isEdited' | 'isContinued'>;

export class HistoryQueries {
  readonly #parts: DeliveryParts;
  /** Invariant: a query is here exactly until it is answered. Meanwhile it waits for one read or for its retry, never both. */
  readonly #queries = new Set<HistoryQuery>();
  #delayed: DelayedRead[] = [];
  /** Invariant: it fires no later than the earliest deadline in `#delayed`. */
  readonly #delayedTimer: Timer;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    this.#delayedTimer = parts.timers.create((now) => this.onDelivered(now));
  }

  /** `after`: where to read, as in wire/position/after.ts; '' for the latest messages. */
  history(
    channel: string,
    after: string,
    limit: number,
    answer: ResultCallback<HistoryResult>,
    now: number,
    { mayContinue = () => true, isCatchingUp = false }: QueryOptions = {},
  ): void {
    if (this.#queries.size >= QUERIES_IN_FLIGHT_MAX) return answer(failure(plainError('overloaded')));
    const recentMs = parseRecent(after);
    // throws here if `after` is malformed, because the owner would close the link over which such a read came
    if (recentMs === null) checkAfter(after);
    const query: HistoryQuery = {
      channel,
      cursor: recentMs === null ? after : 'start',
      since: recentMs === null ? null : now - recentMs,
      limit,
      entries: [],
      bytes: 0,
      gap: null,
      answer,
      mayContinue,
      isCatchingUp,
      searchingSince: null,
      deadline: this.#parts.timers.deadline(TIMEOUTS.readMs, (at) => this.#onDeadline(query, at)),
      askedAt: now,
      retry: this.#parts.timers.create((retryAt) => this.#readNext(query, retryAt)),
      retryPauseMs: 1,
      cancelRead() {},
    };
    this.#queries.add(query);
    this.#readNext(query, now);
  }

  onRead(from: NodeId, m: Read, now: number): void {
    // validate before the read is delayed: an error here only closes the peer's link, but later it would stop this node
    checkAfter(m.after);
    const { channels, placement, requests, answerQueues, slices } = this.#parts;
    const queue = answerQueues.to(from, 'reads');
    // the peer repeats its request
    if (queue.size >= QUERIES_IN_FLIGHT_MAX) return;
    channels.prioritize(placement.slotOf(m.channel), now);
    const reply = requests.replyTo(from, (result: ReadResult) => queue.send(encodeRouting(answerTo(m, result))));
    this.#whenDelivered(m.channel, now, (hasTimedOut) => {
      const answer = (): void => reply(this.#read(m.channel, m, slices.now, hasTimedOut));
      queue.run(m.req, answer, this.#priorityOf(m.channel, m));
    });
  }

  /** Delays a read if needed: a client that reads history after its publish was answered must find the message there. */
  #whenDelivered(channel: string, now: number, answer: DelayedRead['answer']): void {
    const isDelivered = this.#parts.localReads.deliveryCheck(channel);
    if (isDelivered === null) return answer(false);
    const deadlineAt = now + QUERY_TIMES.deliveryWaitMs;
    this.#delayed.push({ isDelivered, deadlineAt, answer });
    this.#delayedTimer.setAtLatest(deadlineAt);
  }

  /** Answers the delayed reads whose messages have been delivered, or whose wait is over. */
  onDelivered(now: number): void {
    if (this.#delayed.length === 0) return;
    const delayed = this.#delayed;
    this.#delayed = [];
    for (const read of delayed) {
      if (now >= read.deadlineAt || read.isDelivered()) read.answer(!read.isDelivered());
      else this.#delayed.push(read);
    }
    for (const { deadlineAt } of this.#delayed) this.#delayedTimer.setAtLatest(deadlineAt);
  }

  #readNext(query: HistoryQuery, now: number): void {
    assert(!query.retry.isSet, 'a history query does one read at a time');
    if (!query.mayContinue()) return this.#end(query, TOO_MANY);
    const { self, channels, placement, remoteReads, slices } = this.#parts;
    const slot = placement.slotOf(query.channel);
    if (channels.serves(slot))
      return this.#whenDelivered(query.channel, now, (hasTimedOut) => this.#queueHere(query, hasTimedOut));
    channels.prioritize(slot, now);
    const owner = placement.ownerOf(slot);
    // no owner, or this node is still taking over the slot
    if (owner === undefined || owner === self) return retryLater(query, now);
    query.cancelRead = remoteReads.read(owner, query.channel, nextRead(query, now), (result) => {
      this.#addResult(query, result, slices.now);
      if (this.#mayReadOn(query)) this.#readNext(query, slices.now);
    });
  }

  #queueHere(query: HistoryQuery, hasTimedOut: boolean): void {
    if (!this.#queries.has(query)) return;
    const { answerQueues, slices } = this.#parts;
    const priority = this.#priorityOf(query.channel, nextRead(query, slices.now));
    query.cancelRead = () => answerQueues.own.cancel(query);
    answerQueues.own.run(query, () => this.#readHere(query, slices.now, hasTimedOut), priority);
  }

  #readHere(query: HistoryQuery, now: number, hasTimedOut: boolean): void {
    if (!query.mayContinue()) return this.#end(query, TOO_MANY);
    while (this.#mayReadOn(query)) {
      const result = this.#read(query.channel, nextRead(query, now), now, hasTimedOut);
      if (result.notYet === 'unreadable' && this.#parts.channels.copies.refusesPublishes)
        return this.#end(query, TOO_FEW_NODES);
      this.#parts.answerQueues.own.charge(bytesOfEntries(result.entries));
      this.#addResult(query, result, now);
      // a read that only skipped deleted messages may have many more ahead, so other channels are served first
      if (this.#mayReadOn(query) && result.entries.length === 0 && result.gap === null) query.retry.setAt(now);
    }
  }

  /** A query that only waits for its turn gets more time, because its caller would ask again, and start at the end of the queue. */
  #onDeadline(query: HistoryQuery, now: number): void {
    const { self, placement, answerQueues } = this.#parts;
    const owner = placement.ownerOf(placement.slotOf(query.channel)) ?? self;
    const isQueued = !query.retry.isSet && (answerQueues.isBusy(owner) || answerQueues.isBusy(self));
    const isStopping = now < query.deadline.at;
    const giveUpAt = query.askedAt + TIMEOUTS.queuedReadMs;
    if (isQueued && !isStopping && now < giveUpAt && query.mayContinue())
      query.deadline.setAt(Math.min(now + TIMEOUTS.readMs, giveUpAt));
    else this.#end(query, NO_ANSWER);
  }

  /** The rest of an answer goes ahead of new reads, or thousands of first parts would wait in memory. */
  #priorityOf(channel: string, { after, limit, waitedMs = 0, isContinued }: WireRequest): Priority {
    const { localReads } = this.#parts;
    const version = parseState(after);
    if (isContinued || version) return 'ahead';
    if (version !== null) return localReads.priorityOf(channel, 'state', limit);
    if (after === LATEST || parseBefore(after) !== null) return localReads.priorityOf(channel, 'latest', limit);
    // `waitedMs` counts back from the moment of the read, whose result is only a position
    return after === 'start' && waitedMs > 0 ? 'now' : localReads.priorityOf(channel, parseAfter(after), limit);
  }

  #mayReadOn(query: HistoryQuery): boolean {
    return this.#queries.has(query) && !query.retry.isSet;
  }

  #end(query: HistoryQuery, result: Parameters<HistoryQuery['answer']>[0]): void {
    assert(this.#queries.has(query), 'a history query is answered once');
    this.#queries.delete(query);
    query.deadline.cancel();
    query.retry.cancel();
    query.cancelRead();
    // a long-poll fails as a whole, so its user drops out of all its channels
    if (query.isCatchingUp && (result === NO_ANSWER || result === TOO_FEW_NODES))
      this.#parts.network.onClientSentAway(this.#parts.slices.now);
    query.answer(result);
  }

  /** Adds the result of one read. Ends the query if its answer is complete, and sets its retry if the owner cannot answer yet. */
  #addResult(query: HistoryQuery, read: ReadResult, now: number): void {
    if (read.notYet === 'unreadable') return retryLater(query, now);
    const mayLackEntries = read.notYet === 'searching' && !query.isCatchingUp;
    if (mayLackEntries) {
      query.retryPauseMs = QUERY_TIMES.retryMs;
      query.searchingSince ??= now;
      if (now - query.searchingSince < QUERY_TIMES.searchWaitMs) return retryLater(query, now);
    }
    const { entries } = query;
    const { position } = read;
    for (const entry of read.entries) {
      entries.push(entry);
      query.bytes += entry.data.length;
    }
    query.gap ??= read.gap?.reason ?? (mayLackEntries ? 'unknown' : null);
    const previous = query.cursor;
    if (parseState(previous) !== null) {
      const value = { entries, position, gap: query.gap !== null, isState: true, hasMore: !read.complete };
      return this.#end(query, { ok: true, value });
    }
    query.cursor = formatPosition(position);
    const isStuck = read.entries.length === 0 && read.gap === null && query.cursor === previous;
    const bytesMax = query.isCatchingUp ? LIMITS.pollBytesMax : LIMITS.historyAnswerBytes;
    const isFull = entries.length >= query.limit || query.bytes >= bytesMax;
    const hasMore = !read.complete && read.notYet === null;
    if (hasMore && !isStuck && !isFull) return;
    const value = { entries, position, gap: query.gap !== null, gapReason: query.gap ?? undefined };
    this.#end(query, { ok: true, value: query.since === null ? value : { ...value, hasMore } });
  }

  /** For `LATEST`, and for `now`, which reads no messages, the result's position is the head of the channel. */
  #read(channel: string, read: WireRequest, now: number, hasTimedOut: boolean): ReadResult {
    const { after, limit, waitedMs, isEdited } = read;
    const { localReads, channels } = this.#parts;
    // Only reads for history ask for edits to be applied. They must have all acknowledged messages, whereas a subscriber gets the
    // rest later. But while too few nodes are up to commit the rest, waiting for it is useless.
    const isForHistory = Boolean(isEdited);
    const mayLackAcknowledged = hasTimedOut && isForHistory && !channels.copies.refusesPublishes;
    if (!localReads.hasLease(now) || mayLackAcknowledged) return UNREADABLE;
    const messagesMax = Math.min(limit, LIMITS.historyMessagesMax);
    if (after === LATEST) return localReads.latest(channel, messagesMax);
    const version = parseState(after);
    if (version !== null) return localReads.state(channel, version);
    const before = parseBefore(after);
    if (before !== null) return this.#readBefore(channel, before, messagesMax);
    const request = { after: parseAfter(after), limit: Math.min(limit, LIMITS.catchUpReadMax), waitedMs, isEdited };
    return localReads.read(channel, request, now);
  }

  /** The result's position is that of its oldest message, because the next page comes before that one. */
  #readBefore(channel: string, before: string, limit: number): ReadResult {
    const result = this.#parts.localReads.latest(channel, limit, parsePosition(before));
    const [oldest] = result.entries;
    return { ...result, position: parsePosition(oldest === undefined ? before : positionAfter(oldest)) };
  }
}

/** @throws HalodError `bad-position` */
function checkAfter(after: string): void {
  const before = parseBefore(after);
  if (before !== null) parsePosition(before);
  else if (after !== LATEST && parseState(after) === null) parseAfter(after);
}

function retryLater(query: HistoryQuery, now: number): void {
  query.retryPauseMs = Math.min(2 * query.retryPauseMs, QUERY_TIMES.retryMs);
  query.retry.setAt(now + query.retryPauseMs);
}

function nextRead({ cursor, since, limit, entries, isCatchingUp }: HistoryQuery, now: number): WireRequest {
  const isEdited = !isCatchingUp;
  const read = { after: cursor, limit: limit - entries.length, isEdited, isContinued: isEdited && entries.length > 0 };
  return since !== null && cursor === 'start' ? { ...read, waitedMs: Math.ceil(now - since) } : read;
}
