/**
 * The unanswered publishes to one channel. A publisher session is a random name under which the client numbers them 1, 2, 3 …
 * without holes, like a producer id in Kafka. The first publishes, the window, may be in flight, and the rest is queued. Once sent,
 * a number belongs to its message forever. Only a message that no node can have stored gets a new number, in a new session.
 *
 * Messages with an explicit id have no numbers. They keep their order as a chain: one frame at a time, in which each `follows` the
 * one before it.
 */

import type { ErrorBody } from '../../base/errors.js';
import type { PublishItem, PublishOutcome } from '../../wire/messages.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { PublishDone } from './ports.js';

export class PendingPublish {
  readonly item: PublishItem;
  /** The id chosen by the application or the client or, after renumbering, the `<publisher>.<seq>` that was sent first. */
  id: string | undefined;
  /** Whether the application chose the id. */
  readonly hasExplicitId: boolean;
  readonly deadlineAt: number;
  readonly #done: PublishDone;
  /** `queued`: behind the window. `waiting`: in the window, to be sent or resent. `sent`: in the window, awaiting an answer. */
  state: 'queued' | 'waiting' | 'sent' | 'done' = 'queued';
  /** The name of the publisher session that numbers it. */
  publisher = '';
  /** Its number in that session; 0 while it is queued, and always if it has an explicit id. */
  seq = 0;
  /** Whether its last attempt was behind another message in a chain. */
  follows = false;
  /** When it was first sent with its current number; 0 before that. */
  firstSentAt = 0;
  /** True while no earlier attempt can have stored it. The attempt in flight, if any, is not considered. */
  isNotStored = true;
  /** The time since which every attempt has failed with `order`, although all earlier messages are acknowledged. */
  stuckSince = NEVER;
  /** True once `onProblem` has reported why this publish is delayed. */
  isReported = false;
  lastError: ErrorBody | undefined;

  constructor(item: PublishItem, done: PublishDone, deadlineAt: number, ownId: string | undefined) {
    this.item = item;
    this.id = item.id ?? ownId;
    this.hasExplicitId = item.id !== undefined;
    this.#done = done;
    this.deadlineAt = deadlineAt;
  }

  end(outcome: PublishOutcome): void {
    this.state = 'done';
    this.#done(outcome);
  }

  /** Ends a message with `keep: false`, delivered or not. It would soon be outdated, so this is not an error. */
  drop(): void {
    this.end({ id: this.id ?? '', channel: this.item.channel, position: '', copies: 0 });
  }

  /** The message as it is sent now. Notes the time if this is the first attempt. */
  itemToSend(now: number): PublishItem {
    const { publisher, seq } = this;
    this.firstSentAt ||= now;
    const ageMs = Math.round(now - this.firstSentAt);
    return {
      ...this.item,
      ...(seq > 0 && { publisher, seq }),
      ...(this.id !== undefined && { id: this.id }),
      ...(this.follows && { follows: true }),
      ...(ageMs > 0 && { ageMs }),
    };
  }

  /** The approximate size as JSON; 120 for the names of fields, the id and the numbers. */
  get chars(): number {
    const { data, channel, key = '' } = this.item;
    return data.length + channel.length + key.length + 120;
  }

  /** The size that counts for pacing; 0 for a small or ephemeral message. */
  get pacedChars(): number {
    return this.chars < CLIENT_LIMITS.largeChars || this.item.kind === 'ephemeral' ? 0 : this.chars;
  }
}

export class PublishQueue {
  readonly channel: string;
  /** The name of the current publisher session. */
  publisher: string;
  /** The publishes that are `sent` or `waiting`, in the order of their numbers. */
  readonly window: PendingPublish[] = [];
  /** Nothing is sent before this time; 0 if this session has had no delay. */
  retryAt = 0;
  /** The deadlines of all publishes in this queue are extended to at least this time. */
  extendedTo = 0;
  /** When the application last published. */
  usedAt = NEVER;
  /** Failures since the last success. The delay before the next attempt grows with them. */
  tries = 0;
  /** The sequence may have a hole, or the session has expired on the nodes. Nothing more is sent until a new session begins. */
  isBroken = false;
  /** The publish whose error without `retry` has broken the session. */
  firstRefused: PendingPublish | undefined;
  /** Whether its connection takes chains. If not, messages with an explicit id are sent one at a time. */
  mayChain = false;
  #lastSeq = 0;
  /** The queued publishes begin at index `#queuedFrom`. Removing each one from the array would be slow. */
  #queued: PendingPublish[] = [];
  #queuedFrom = 0;

  constructor(channel: string, publisher: string) {
    this.channel = channel;
    this.publisher = publisher;
  }

  get isIdle(): boolean {
    return this.window.length === 0 && this.queuedCount === 0;
  }

  get queuedCount(): number {
    return this.#queued.length - this.#queuedFrom;
  }

  add(publish: PendingPublish): void {
    this.#queued.push(publish);
  }

  /**
   * Whether the next queued publish may be sent now. Nothing orders numbered publishes and a chain, so they do not
   * share the window. Nothing is sent behind one with `ifAbsent`, because that is often refused: the node would then
   * hold back the later publishes, and its answer, while it waits for the refused number.
   */
  get hasNext(): boolean {
    const { length } = this.window;
    if (this.isBroken || length >= CLIENT_LIMITS.windowPerChannel || this.queuedCount === 0) return false;
    const last = this.window[length - 1];
    if (!last) return true;
    const next = this.#queued[this.#queuedFrom]!;
    return !last.item.ifAbsent && (next.hasExplicitId ? last.hasExplicitId && this.mayChain : !last.hasExplicitId);
  }

  /** Moves the next queued publish into the window, with the next number unless it has an explicit id. */
  takeNext(): PendingPublish | undefined {
    if (!this.hasNext) return undefined;
    const publish = this.#queued[this.#queuedFrom++]!;
    // compact a long array once more than half of it has been taken
    if (this.#queuedFrom > 64 && this.#queuedFrom * 2 > this.#queued.length) this.#queued = this.#takeQueued();
    if (!publish.hasExplicitId) {
      publish.publisher = this.publisher;
      publish.seq = ++this.#lastSeq;
    }
    publish.state = 'waiting';
    this.window.push(publish);
    return publish;
  }

  remove(publish: PendingPublish): void {
    const i = this.window.indexOf(publish);
    if (i >= 0) this.window.splice(i, 1);
  }

  takeOverdue(now: number): PendingPublish[] {
    const overdue: PendingPublish[] = [];
    while (this.queuedCount > 0 && this.#queued[this.#queuedFrom]!.deadlineAt <= now)
      overdue.push(this.#queued[this.#queuedFrom++]!);
    return overdue;
  }

  /**
   * Starts a new publisher session. The window must only have publishes that no node can have stored. They go back to the head of
   * the queue, to get new numbers.
   */
  startNewSession(publisher: string): void {
    for (const publish of this.window) {
      publish.state = 'queued';
      // keep the first id, so that readers recognise the duplicate in case a node did store it
      if (publish.firstSentAt) publish.id ??= `${this.publisher}.${publish.seq}`;
      publish.seq = 0;
      publish.firstSentAt = 0;
      publish.stuckSince = NEVER;
    }
    this.#queued = this.takeAll();
    this.#lastSeq = 0;
    this.publisher = publisher;
    this.isBroken = false;
    this.firstRefused = undefined;
    this.retryAt = 0;
  }

  /** Removes and returns the queued publishes that would get a number, which are those without an explicit id. */
  takeNumbered(): PendingPublish[] {
    const queued = this.#takeQueued();
    this.#queued = queued.filter((publish) => publish.hasExplicitId);
    return queued.filter((publish) => !publish.hasExplicitId);
  }

  takeAll(): PendingPublish[] {
    return [...this.window.splice(0), ...this.#takeQueued()];
  }

  #takeQueued(): PendingPublish[] {
    const queued = this.#queued.slice(this.#queuedFrom);
    this.#queued = [];
    this.#queuedFrom = 0;
    return queued;
  }
}
