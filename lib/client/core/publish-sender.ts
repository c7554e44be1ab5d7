/**
 * Sends publishes and handles their answers. Each channel has a queue of numbered messages, some of them in flight. Every
 * retry has the same (publisher, seq, id), through whichever node. Each publish ends in exactly one way: stored, refused, or
 * `unknown`.
 */

import { EphemeralWindow } from '../../base/ephemeral-window.js';
import { type ErrorBody, HalodError } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import { holdsForAllAttempts, isRefusal } from '../../base/refusals.js';
import { remember } from '../../base/remember.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { PublishItem, PublishOutcome } from '../../wire/messages.js';
import { tooLarge } from '../../wire/payload.js';
import { retryDelayMs } from './backoff.js';
import type { Connection } from './connection.js';
import { EphemeralQueue } from './ephemeral-queue.js';
import { CLIENT_LIMITS, NEVER, type PublishLimits } from './limits.js';
import type { ConnectionId, ConnectionPorts, PublishDone } from './ports.js';
import { PendingPublish, PublishQueue } from './publish-queue.js';

/** Publishes that are sent and answered together. */
interface SentFrame {
  readonly conn: ConnectionId;
  readonly ref: number;
  readonly sentAt: number;
  readonly pacedChars: number;
  /** The size of its ephemeral messages, and of all that were in flight once it was sent. Both are 0 for stored messages. */
  readonly ephemeralChars: number;
  readonly charsAhead: number;
  readonly publishes: readonly PendingPublish[];
}

interface FrameDraft {
  readonly publishes: PendingPublish[];
  chars: number;
}

/** 16 characters in base64url. */
const PUBLISHER_NAME_BYTES = 12;
const OVERDUE_FRAMES_MAX = 32;

export class PublishSender {
  /** The latest connection error, cleared when a node accepts a connection. It explains why a publish was never sent. */
  connectionProblem: string | undefined;
  /** The limit of the node that has last accepted a connection. Until then, any message may fit. */
  messageSize: number = PUBLIC_LIMITS.largeDataBytesMax;
  readonly #ports: ConnectionPorts;
  /** The application's deadline, which is strict. The default one is extended while earlier publishes succeed. */
  readonly #deadlineMs: number | undefined;
  readonly #limits: PublishLimits;
  readonly #queues = new Map<string, PublishQueue>();
  /** Queues that may have something to send now. */
  readonly #dueQueues = new Set<PublishQueue>();
  /** Unanswered frames by `ref`, the oldest first. */
  readonly #frames = new Map<number, SentFrame>();
  /** The latest frames whose publishes were resent for lack of an answer. The answer may still come, if a slow app delayed it. */
  readonly #overdueFrames = new Map<number, SentFrame>();
  readonly #ephemerals = new EphemeralQueue();
  readonly #ephemeralWindow = new EphemeralWindow();
  #lastEphemeralAt = 0;
  #lastRef = 0;
  #flushRequested = false;
  /** Publishes in the windows of all queues. */
  #windowCount = 0;
  #windowChars = 0;
  /** Publishes behind the windows. */
  #queuedCount = 0;
  /** When the next queue may continue after a delay. */
  #retryAt = NEVER;
  #checkDeadlinesAt = NEVER;
  /** The default deadline, counted from the last success in any channel; 0 before that, and with a strict deadline. */
  #deadlineAfterSuccess = 0;
  /** The size of all answered uploads at `#uploadedAt`, each of which has decayed since it was sent. */
  #uploadedChars = 0;
  #uploadedAt = 0;

  constructor(ports: ConnectionPorts, deadlineMs: number | undefined, limits: PublishLimits) {
    this.#ports = ports;
    this.#deadlineMs = deadlineMs;
    this.#limits = limits;
  }

  /** Number of unanswered publishes, except ephemeral ones. */
  get pending(): number {
    return this.#windowCount + this.#queuedCount;
  }

  /** Queries take their `ref` from here too, because an error identifies its request only by `ref`. */
  nextRef(): number {
    return ++this.#lastRef;
  }

  /** `ownId` is known to be unique. Unlike with `item.id`, the message still gets a number, so it can be pipelined. */
  publish(item: PublishItem, done: PublishDone, now: number, ownId?: string): void {
    if (this.#checkDeadlinesAt === NEVER) this.#checkDeadlinesAt = now + CLIENT_LIMITS.sweepMs;
    if (item.kind === 'ephemeral') {
      this.#lastEphemeralAt = now;
      this.#ephemerals.add(new PendingPublish(item, done, now + CLIENT_LIMITS.ephemeralWaitMs, ownId));
      return this.#requestFlush();
    }
    if (this.#queuedCount >= this.#limits.queueMax) {
      const why = `${this.#limits.queueMax} publishes are already waiting; the message is not stored`;
      return done({ error: new HalodError('overloaded', why).toBody() });
    }
    this.#ephemerals.onStored(item);
    let queue = this.#queues.get(item.channel);
    // an unused session expires on the nodes
    if (!queue || (queue.isIdle && now > queue.usedAt + TIMEOUTS.publisherIdleMs)) queue = this.#addQueue(item.channel);
    queue.usedAt = now;
    queue.add(new PendingPublish(item, done, now + (this.#deadlineMs ?? TIMEOUTS.publishDeadlineMs), ownId));
    this.#queuedCount++;
    this.#schedule(queue);
  }

  /**
   * Sends all publishes that may be sent now. `route` returns the connection for a channel, or null if there is none now.
   * `takesChains` says whether that connection accepts messages with `follows` for the channel.
   */
  flush(
    route: (channel: string) => Connection | null,
    now: number,
    takesChains?: (conn: Connection, channel: string) => boolean,
  ): void {
    this.#flushRequested = false;
    const ephemerals = this.#draftEphemerals(route, now);
    const drafts = new Map<ConnectionId, FrameDraft>();
    let room = this.#uploadRoom(now);
    for (const queue of this.#dueQueues) {
      if (queue.retryAt > now) {
        this.#dueQueues.delete(queue);
        continue;
      }
      const conn = route(queue.channel);
      if (!conn) continue;
      queue.mayChain = !!takesChains?.(conn, queue.channel);
      this.#fillWindow(queue);
      let isHeldBack = false;
      for (const [i, publish] of queue.window.entries()) {
        if (publish.state !== 'waiting' || queue.isBroken) continue;
        publish.follows = publish.hasExplicitId && i > 0;
        if (publish.follows) {
          // a chain ends with its frame, and the rest waits for the answer
          const draft = queue.mayChain && drafts.get(conn.id);
          if (!draft || draft.publishes[draft.publishes.length - 1] !== queue.window[i - 1] || !fits(publish, draft))
            break;
        }
        isHeldBack = room <= 0 && publish.pacedChars > 0;
        if (isHeldBack) break;
        room -= publish.pacedChars;
        this.#addToFrame(drafts, conn, publish, now);
      }
      // a queue that only waits for its turn does not time out while others make progress
      if (isHeldBack && queue.window[0]?.firstSentAt === 0) queue.extendedTo = this.#deadlineAfterSuccess;
      if (!isHeldBack && !queue.hasNext) this.#dueQueues.delete(queue);
    }
    for (const [conn, draft] of [...ephemerals, ...drafts]) this.#send(conn, draft, now);
  }

  /** `error` applies to publishes without a result, so to all if `results` is empty. Returns false if no frame has this `ref`. */
  onAnswer(
    ref: number,
    results: readonly PublishOutcome[],
    now: number,
    error: ErrorBody = { code: 'timeout', message: 'no answer in time', retry: true },
  ): boolean {
    const frame = this.#frames.get(ref) ?? this.#overdueFrames.get(ref);
    if (!frame) return false;
    this.#frames.delete(ref);
    this.#uploadedChars =
      decayed(this.#uploadedChars, now - this.#uploadedAt) + decayed(frame.pacedChars, now - frame.sentAt);
    this.#uploadedAt = now;
    if (frame.charsAhead > 0) this.#ephemeralWindow.onAnswer(frame.charsAhead, now - frame.sentAt);
    const isOverdue = this.#overdueFrames.delete(ref);
    for (const [i, publish] of frame.publishes.entries()) {
      const outcome = results[i] ?? { error };
      // an error in an overdue answer says nothing about the later attempt
      if (!isOverdue || !('error' in outcome)) this.#onOutcome(publish, outcome, now);
    }
    this.#continueQueues(frame, now);
    return true;
  }

  /** Publishes in flight on this connection may or may not be stored, so they are sent again. */
  onConnectionLost(conn: ConnectionId, now: number): void {
    for (const frame of this.#frames.values()) if (frame.conn === conn) this.#retryUnanswered(frame, now);
  }

  /** When the oldest unanswered frame on this connection was sent; NEVER if there is none. */
  unansweredSince(conn: ConnectionId): number {
    for (const frame of this.#frames.values()) if (frame.conn === conn) return frame.sentAt;
    return NEVER;
  }

  nextWakeAt(): number {
    return Math.min(this.#retryAt, this.#checkDeadlinesAt);
  }

  tick(now: number): void {
    if (now >= this.#retryAt) this.#scheduleDueRetries(now);
    if (now >= this.#checkDeadlinesAt) this.#checkDeadlines(now);
  }

  /** Ends all unanswered publishes. Those that no node can have stored get `error`, if there is one. */
  failAll(why: string, error?: ErrorBody): void {
    for (const publish of this.#ephemerals.take(() => true)) publish.drop();
    for (const { publishes } of this.#frames.values()) {
      for (const publish of publishes) if (publish.item.kind === 'ephemeral') publish.drop();
    }
    this.#frames.clear();
    this.#dueQueues.clear();
    for (const queue of this.#queues.values()) {
      for (const publish of queue.takeAll()) publish.end(failureOf(publish, why, error));
    }
    this.#queues.clear();
    this.#windowCount = this.#windowChars = this.#queuedCount = 0;
    this.#checkDeadlinesAt = this.#retryAt = NEVER;
  }

  #addQueue(channel: string): PublishQueue {
    // the oldest idle queue makes room; the next publish to its channel begins a new session
    for (const other of this.#queues.values()) {
      if (this.#queues.size < this.#limits.queuesMax) break;
      if (other.isIdle) this.#queues.delete(other.channel);
    }
    const queue = new PublishQueue(channel, this.#ports.random.name(PUBLISHER_NAME_BYTES));
    this.#queues.set(channel, queue);
    return queue;
  }

  /**
   * How many more characters of large messages may be sent. Uploads that share a slow link would all time out together.
   * On a fast link the allowance doubles with each round trip, as in TCP's slow start.
   */
  #uploadRoom(now: number): number {
    if (!this.#limits.isPaced) return Number.POSITIVE_INFINITY;
    let room = Math.max(CLIENT_LIMITS.uploadChars, decayed(this.#uploadedChars, now - this.#uploadedAt));
    for (const frame of this.#frames.values()) room -= frame.pacedChars;
    return room;
  }

  /** Ephemeral messages have frames of their own, whose answers need not wait until others are stored. */
  #draftEphemerals(route: (channel: string) => Connection | null, now: number): Map<ConnectionId, FrameDraft> {
    const drafts = new Map<ConnectionId, FrameDraft>();
    if (this.#ephemerals.length === 0) return drafts;
    const inFlight = this.#ephemeralCharsInFlight();
    let room = this.#limits.isPaced ? this.#ephemeralWindow.bytes - inFlight : Number.POSITIVE_INFINITY;
    // they are taken first, because a frame may fail at once, and a callback may then publish again
    const taken = this.#ephemerals.take(({ item, chars }) => {
      const conn = route(item.channel);
      // requests could overtake each other, and would use up the few connections of a browser
      if (!conn || room <= 0 || (conn.isOverHttp && inFlight > 0)) return false;
      room -= chars;
      return true;
    });
    for (const publish of taken) {
      const conn = route(publish.item.channel);
      if (conn) this.#addToFrame(drafts, conn, publish, now);
      else publish.drop();
    }
    return drafts;
  }

  /** Always 0 without pacing. */
  #ephemeralCharsInFlight(): number {
    let chars = 0;
    if (this.#limits.isPaced) for (const frame of this.#frames.values()) chars += frame.ephemeralChars;
    return chars;
  }

  #fillWindow(queue: PublishQueue): void {
    while (this.#windowCount < this.#limits.windowMax && this.#windowChars < CLIENT_LIMITS.windowCharsMax) {
      const publish = queue.takeNext();
      if (!publish) break;
      this.#windowChars += publish.chars;
      this.#windowCount++;
      this.#queuedCount--;
    }
    // other channels use up `windowMax`, so extend this queue's deadlines while they make progress
    if (queue.window.length === 0) queue.extendedTo = this.#deadlineAfterSuccess;
  }

  #addToFrame(drafts: Map<ConnectionId, FrameDraft>, c: Connection, publish: PendingPublish, now: number): void {
    // The node would close the connection if the frame were too large as well. So a message that is too large goes to a
    // stand-in connection, whose id is the negated limit, and whose frames fail locally.
    const conn = publish.item.data.length > c.messageSize ? -c.messageSize : c.id;
    let draft = drafts.get(conn);
    if (draft && !fits(publish, draft)) {
      this.#send(conn, draft, now);
      draft = undefined;
    }
    if (!draft) {
      draft = { publishes: [], chars: 0 };
      drafts.set(conn, draft);
    }
    publish.state = 'sent';
    draft.publishes.push(publish);
    draft.chars += publish.chars;
  }

  #send(conn: ConnectionId, { publishes }: FrameDraft, now: number): void {
    const ref = this.nextRef();
    const pacedChars = publishes.reduce((sum, publish) => sum + publish.pacedChars, 0);
    const isEphemeral = publishes[0]!.item.kind === 'ephemeral';
    const ephemeralChars = isEphemeral ? publishes.reduce((sum, { chars }) => sum + chars, 0) : 0;
    const charsAhead = ephemeralChars && ephemeralChars + this.#ephemeralCharsInFlight();
    this.#frames.set(ref, { conn, ref, sentAt: now, pacedChars, ephemeralChars, charsAhead, publishes });
    const messages = publishes.map((publish) => publish.itemToSend(now));
    if (conn < 0) this.onAnswer(ref, [], now, tooLarge('data', -conn).toBody());
    else this.#ports.send(conn, { type: 'publish', ref, messages });
  }

  #onOutcome(publish: PendingPublish, outcome: PublishOutcome, now: number): void {
    // a late answer: the publish has ended, or waits for a number in a new session
    if (publish.state === 'done' || publish.state === 'queued') return;
    if (publish.item.kind === 'ephemeral') return publish.end(outcome);
    const queue = this.#queues.get(publish.item.channel)!;
    if (!('error' in outcome)) {
      queue.tries = 0;
      if (!this.#deadlineMs) queue.extendedTo = this.#deadlineAfterSuccess = now + TIMEOUTS.publishDeadlineMs;
      return this.#removeAndEnd(queue, publish, outcome);
    }
    const { error } = outcome;
    // the chain has broken before this message, and the message that broke it decides whether to back off
    if (publish.follows && error.code === 'order') {
      publish.state = 'waiting';
      return;
    }
    publish.lastError = error;
    const isStuck = error.code === 'order' && publish === queue.window[0];
    publish.stuckSince = isStuck ? Math.min(publish.stuckSince, now) : NEVER;
    // While many nodes are unreachable, an otherwise healthy node may keep refusing a reused id, or lack the earlier
    // messages. That wait comes on top of the failover, so it is reported once. The first `order` only begins a wait.
    if (publish.stuckSince === now) publish.isReported = false;
    else if (!publish.isReported && (isStuck || (error.code === 'copies' && publish.hasExplicitId))) {
      const calledAt = publish.deadlineAt - (this.#deadlineMs ?? TIMEOUTS.publishDeadlineMs);
      if (now - calledAt >= TIMEOUTS.commitMs) {
        publish.isReported = true;
        this.#ports.onProblem?.(error);
      }
    }
    if (error.code === 'publisher-unknown' || now - publish.stuckSince >= TIMEOUTS.missingEarlierMs) {
      publish.state = 'waiting';
      // while the session's first message is unanswered, a later one may only have overtaken it
      if (publish.seq > 1 && queue.window[0]!.seq === 1) this.#backOff(queue, now);
      else queue.isBroken = true;
    } else if (error.retry && error.subcode !== 'claim-in-doubt') {
      publish.state = 'waiting';
      // the node is busy with other channels, so extend this queue's deadlines while they make progress
      if (error.code === 'too-many') queue.extendedTo = this.#deadlineAfterSuccess;
      if (!isRefusal(error)) publish.isNotStored = false;
      this.#backOff(queue, now);
    } else {
      // A claim in doubt ends here too, or the channel's later messages would wait behind it for a whole partition.
      // `refused` means that the owner has not stored this message, and so none of the later ones either
      if (error.code === 'refused')
        for (const other of queue.window) if (other.seq >= publish.seq) other.isNotStored = true;
      if (!publish.hasExplicitId) {
        queue.isBroken = true;
        queue.firstRefused ??= publish;
      }
      const isCertain = publish.isNotStored || holdsForAllAttempts(error.code);
      this.#removeAndEnd(queue, publish, isCertain ? outcome : failureOf(publish, error.message));
    }
  }

  #backOff(queue: PublishQueue, now: number): void {
    if (queue.retryAt > now) return;
    queue.retryAt = now + retryDelayMs(queue.tries++, this.#ports.random.next());
    this.#retryAt = Math.min(this.#retryAt, queue.retryAt);
  }

  /** After a frame was answered or given up: repairs broken queues, and sends publishes that waited for room in a window. */
  #continueQueues(frame: SentFrame, now: number): void {
    if (this.#dueQueues.size + this.#ephemerals.length > 0) this.#requestFlush();
    let queue: PublishQueue | undefined;
    for (const publish of frame.publishes) {
      // a channel's publishes are adjacent in a frame, and its queue needs only one visit
      if (publish.item.channel === queue?.channel) continue;
      queue = this.#queues.get(publish.item.channel);
      if (!queue) continue;
      this.#repairQueue(queue, now);
      // leave the delay check to `flush`, because for a lost connection `now` is only the time of its last message
      if (!queue.isIdle) this.#schedule(queue);
    }
  }

  /** Continues a broken queue with a new publisher session, once all answers have arrived. */
  #repairQueue(queue: PublishQueue, now: number): void {
    if (!queue.isBroken || queue.window.some((publish) => publish.state === 'sent')) return;
    const refused = queue.firstRefused;
    for (const publish of queue.window.filter((publish) => !publish.isNotStored))
      this.#removeAndEnd(queue, publish, failureOf(publish, 'an earlier publish to the channel failed or was lost'));
    this.#windowCount -= queue.window.length;
    for (const { chars } of queue.window) this.#windowChars -= chars;
    this.#queuedCount += queue.window.length;
    queue.startNewSession(this.#ports.random.name(PUBLISHER_NAME_BYTES));
    // once the channel has ended, queued publishes fail, except those with an explicit id, which may already be stored;
    // but if the application has published since the refused message was sent, the channel may have been cleared meanwhile
    const hasEnded = refused?.lastError?.code === 'ended' && queue.usedAt <= refused.firstSentAt;
    for (const publish of hasEnded ? queue.takeNumbered() : []) {
      this.#queuedCount--;
      publish.end({ error: refused!.lastError! });
    }
    // each refusal ends a publish, but other causes could break one session after another forever, so back off if they repeat
    if (!refused && ++queue.tries > 1) this.#backOff(queue, now);
    else if (!queue.isIdle) this.#schedule(queue);
  }

  #schedule(queue: PublishQueue): void {
    this.#dueQueues.add(queue);
    this.#requestFlush();
  }

  #requestFlush(): void {
    if (this.#flushRequested) return;
    this.#flushRequested = true;
    this.#ports.flushSoon();
  }

  #retryUnanswered(frame: SentFrame, now: number): void {
    this.#frames.delete(frame.ref);
    for (const publish of frame.publishes) {
      if (publish.state !== 'sent') continue;
      publish.state = 'waiting';
      publish.isNotStored = false;
      publish.stuckSince = NEVER;
      if (publish.item.kind === 'ephemeral') publish.drop();
    }
    this.#continueQueues(frame, now);
  }

  #scheduleDueRetries(now: number): void {
    this.#retryAt = NEVER;
    for (const queue of this.#queues.values()) {
      // an idle queue keeps its timer too, because a publish may join it before its delay ends
      if (queue.retryAt > now) this.#retryAt = Math.min(this.#retryAt, queue.retryAt);
      else if (queue.retryAt && !queue.isIdle) this.#schedule(queue);
    }
  }

  #checkDeadlines(now: number): void {
    const isIdle = this.pending + this.#ephemerals.length + this.#frames.size === 0;
    this.#checkDeadlinesAt = isIdle ? NEVER : now + CLIENT_LIMITS.sweepMs;
    // on a slow link, a message only expires to make way for later ones, and never if it is the last value of its key
    const waitsForRoom = this.#ephemeralCharsInFlight() > 0;
    const hasExpired = ({ deadlineAt, item }: PendingPublish) =>
      waitsForRoom ? !item.key && deadlineAt <= this.#lastEphemeralAt : deadlineAt <= now;
    for (const publish of this.#ephemerals.take(hasExpired)) publish.drop();
    for (const frame of this.#frames.values()) {
      if (now < frame.sentAt + TIMEOUTS.answerMs) break;
      remember(this.#overdueFrames, frame.ref, frame, OVERDUE_FRAMES_MAX);
      this.#retryUnanswered(frame, now);
    }
    for (const queue of this.#queues.values()) {
      if (queue.isIdle || now < queue.extendedTo) continue;
      // if the oldest publish is refused as `overloaded`, that is also why the ones behind it fail
      const error = queue.window[0]?.lastError;
      const refusal = error?.code === 'overloaded' ? error : undefined;
      for (const publish of queue.takeOverdue(now)) {
        this.#queuedCount--;
        const cause = this.connectionProblem ? `: ${this.connectionProblem}` : '';
        publish.end(failureOf(publish, `it was not sent in time${cause}`, refusal));
      }
      for (const publish of [...queue.window]) {
        if (publish.deadlineAt > now) break;
        queue.isBroken ||= !publish.hasExplicitId;
        this.#removeAndEnd(queue, publish, failureOf(publish, error?.message ?? 'no answer in time', refusal));
      }
      this.#repairQueue(queue, now);
    }
  }

  #removeAndEnd(queue: PublishQueue, publish: PendingPublish, outcome: PublishOutcome): void {
    queue.remove(publish);
    this.#windowCount--;
    this.#windowChars -= publish.chars;
    publish.end(outcome);
  }
}

function fits(publish: PendingPublish, { publishes, chars }: FrameDraft): boolean {
  return publishes.length < CLIENT_LIMITS.frameMessagesMax && chars + publish.chars <= CLIENT_LIMITS.frameCharsMax;
}

function decayed(chars: number, ageMs: number): number {
  return chars * Math.exp(-ageMs / CLIENT_LIMITS.uploadDecayMs);
}

/** The error for a publish that ends without a clear answer: `unknown`, unless no node can have stored it. */
function failureOf(publish: PendingPublish, why: string, refusal?: ErrorBody): PublishOutcome {
  const mayBeStored = publish.state === 'sent' || !publish.isNotStored;
  if (mayBeStored) return { error: new HalodError('unknown', `${why}; the message may or may not be stored`).toBody() };
  const known = refusal ?? publish.lastError;
  return { error: known ?? new HalodError('timeout', `${why}; the message is not stored`).toBody() };
}
