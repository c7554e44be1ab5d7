/**
 * Backpressure for answers that may be large, such as pages of history. A request takes a few bytes and its answer a megabyte, so
 * requests wait here, and an answer is only built when its receiver has taken the earlier ones. A peer shows that with a receipt.
 * This node's own readers have taken theirs in the next turn of the event loop.
 */

import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeId } from '../../wire/ids.js';
import type { EncodedMessage, RoutingMessage } from '../../wire/peer/routing.js';
import { ANY_LINK_EVENT, type PeerRequest, type PeerRequests } from '../runtime/peer-requests.js';
import type { Slices, Work } from '../runtime/slices.js';
import type { Timers } from '../runtime/timers.js';
import { runsFirstRelease } from './membership/deployment-label.js';
import type { Membership } from './membership/membership.js';
import type { PeerNetwork } from './peer-network.js';
import { roughSize } from './peer-outbox.js';

/** No answer is begun while this much is unconfirmed. It is about what other messages on the link have to wait behind. */
export const ANSWER_WINDOW_BYTES = 768 * 1024;
/** Fewer bytes are not worth a receipt. An answer that is still being built counts as this much. */
const RECEIPT_BYTES = ANSWER_WINDOW_BYTES / 4;
const RECEIPT_RESEND_MS = 1_000;

/** Each kind of answer has its own queue, so that a crowd that loads history does not hold up jobs, for example. */
export type AnswerKind = 'reads' | 'feeds' | 'presence' | 'surveys' | 'patterns' | 'states' | 'jobs';

/** What a request does if the window is full. `now`: it does not wait, because its answer is tiny. `ahead`: it waits before all `last`. */
export type Priority = 'now' | 'ahead' | 'last';

type ReceiptMessage = Extract<RoutingMessage, { type: 'receipt-ask' | 'receipt' | 'withdraw' }>;
type Receipt = Extract<RoutingMessage, { type: 'receipt' }>;

export interface AnswerQueueParts {
  readonly self: NodeId;
  readonly slices: Slices;
  readonly timers: Timers;
  readonly requests: PeerRequests;
  readonly network: Pick<PeerNetwork, 'send' | 'sendRouting'>;
  readonly membership: Pick<Membership, 'get'>;
}

/** The answers of one kind to one node. */
export class AnswerQueue {
  readonly #parts: AnswerQueueParts;
  readonly #to: NodeId;
  /** Invariant: outside `#runWaiting`, requests only wait while there is no room. */
  readonly #waiting = { ahead: new Map<unknown, () => void>(), last: new Map<unknown, () => void>() };
  #unconfirmedBytes = 0;
  #unfinishedCount = 0;
  #awaitsReceipt = false;
  #isRunning = false;

  constructor(parts: AnswerQueueParts, to: NodeId) {
    this.#parts = parts;
    this.#to = to;
  }

  get size(): number {
    return this.#waiting.ahead.size + this.#waiting.last.size;
  }

  get hasRoom(): boolean {
    return this.#unconfirmedBytes + this.#unfinishedCount * RECEIPT_BYTES < ANSWER_WINDOW_BYTES;
  }

  /** Calls `answer` when it is its turn. If a request with this `key` already waits, it keeps its place, and is answered once. */
  run(key: unknown, answer: () => void, priority: Priority = 'last'): void {
    const { ahead, last } = this.#waiting;
    if (priority === 'now' || (this.hasRoom && this.size === 0)) answer();
    else if (!ahead.has(key) && !last.has(key)) this.#waiting[priority].set(key, answer);
  }

  /** Like `run`, for an answer that is built in slices. */
  start(key: unknown, work: Work, budget?: number): void {
    const next = (): IteratorResult<number, void> => {
      const step = work.next();
      if (step.done !== true) return step;
      this.#unfinishedCount--;
      this.#runWaiting();
      return step;
    };
    this.run(key, () => {
      this.#unfinishedCount++;
      this.#parts.slices.start({ next }, budget);
    });
  }

  cancel(key: unknown): void {
    if (this.size > 0 && !this.#waiting.ahead.delete(key)) this.#waiting.last.delete(key);
  }

  /** The link has ended, and with it the requests and the answers that were under way. */
  clear(): void {
    this.#unconfirmedBytes = 0;
    this.#waiting.ahead.clear();
    this.#waiting.last.clear();
  }

  send(answer: EncodedMessage): void {
    this.#parts.network.send(this.#to, answer);
    this.charge(roughSize(answer));
  }

  /** Counts an answer that has not gone through `send`. */
  charge(bytes: number): void {
    this.#unconfirmedBytes += bytes;
    if (!this.#isRunning) this.#askForReceipt();
  }

  #askForReceipt(): void {
    if (this.#awaitsReceipt || this.#unconfirmedBytes < RECEIPT_BYTES) return;
    const { self, timers, requests, network, membership } = this.#parts;
    const bytes = this.#unconfirmedBytes;
    const onReceipt = (): void => {
      this.#awaitsReceipt = false;
      this.#unconfirmedBytes = Math.max(0, this.#unconfirmedBytes - bytes);
      this.#runWaiting();
    };
    this.#awaitsReceipt = true;
    const member = membership.get(this.#to);
    const sendsReceipts = this.#to !== self && member !== undefined && !runsFirstRelease(member.record);
    if (!sendsReceipts) return void timers.after(0, onReceipt);
    const request: PeerRequest<Receipt> = {
      send: (to, req) => network.sendRouting(to, { type: 'receipt-ask', req, hasWaiting: this.size > 0 }),
      answerTypes: ['receipt'],
      resendMs: RECEIPT_RESEND_MS,
      endsOn: ANY_LINK_EVENT,
    };
    requests.ask(this.#to, request, onReceipt);
  }

  #runWaiting(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      const { ahead, last } = this.#waiting;
      while (this.hasRoom && this.size > 0) {
        const waiting = ahead.size > 0 ? ahead : last;
        const [key, answer] = waiting.entries().next().value!;
        waiting.delete(key);
        answer();
      }
    } finally {
      this.#isRunning = false;
      this.#askForReceipt();
    }
  }
}

export class AnswerQueues {
  /** For the readers on this node, whichever node has read for them. */
  readonly own: AnswerQueue;
  readonly #parts: AnswerQueueParts;
  readonly #byPeer = new Map<NodeId, Partial<Record<AnswerKind, AnswerQueue>>>();
  /** When each peer last said that requests of this node wait there. */
  readonly #busyAt = new Map<NodeId, number>();

  constructor(parts: AnswerQueueParts) {
    this.#parts = parts;
    this.own = new AnswerQueue(parts, parts.self);
  }

  /** A peer's request waits under its number `req`, by which the peer can withdraw it. */
  to(peer: NodeId, kind: AnswerKind): AnswerQueue {
    const queues = this.#byPeer.get(peer) ?? this.#byPeer.set(peer, {}).get(peer)!;
    queues[kind] ??= new AnswerQueue(this.#parts, peer);
    return queues[kind];
  }

  /** Whether the node is working through a queue of this node's requests. If so, a request without an answer is not lost. */
  isBusy(node: NodeId): boolean {
    if (node === this.#parts.self) return this.own.size > 0;
    return this.#parts.slices.now - (this.#busyAt.get(node) ?? Number.NEGATIVE_INFINITY) < TIMEOUTS.readMs;
  }

  get isAnyBusy(): boolean {
    return this.own.size > 0 || this.#busyAt.keys().some((peer) => this.isBusy(peer));
  }

  /** This node no longer wants the answer to one of its requests. */
  withdraw(peer: NodeId, req: number): void {
    if (peer !== this.#parts.self && this.isBusy(peer))
      this.#parts.network.sendRouting(peer, { type: 'withdraw', req });
  }

  onMessage(from: NodeId, m: ReceiptMessage): void {
    const { requests, network, slices } = this.#parts;
    switch (m.type) {
      case 'receipt-ask': {
        if (m.hasWaiting) this.#busyAt.set(from, slices.now);
        const reply = requests.replyTo(from, (receipt: Receipt) => network.sendRouting(from, receipt));
        // behind the peer's answers that still wait for their readers, so that these cannot pile up here
        return this.own.run(`${from} ${m.req}`, () => reply({ type: 'receipt', req: m.req }), 'ahead');
      }
      case 'receipt':
        return requests.onAnswer(from, m);
      case 'withdraw':
        for (const queue of Object.values(this.#byPeer.get(from) ?? {})) queue.cancel(m.req);
        return;
      default:
        m satisfies never;
    }
  }

  onLinkEvent(peer: NodeId): void {
    for (const queue of Object.values(this.#byPeer.get(peer) ?? {})) queue.clear();
    this.#byPeer.delete(peer);
    this.#busyAt.delete(peer);
  }
}
