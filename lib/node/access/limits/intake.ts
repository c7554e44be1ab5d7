/**
 * Admission control: the single queue in front of the core for all kinds of publishers. Publishers pass while the
 * cluster keeps up. Each turn of the event loop admits a limited amount, so that timers and frames from peers never
 * wait long. The remaining publishers take turns (intake-queue.ts). They wait before their input is parsed, so waiting
 * or being refused costs almost no CPU time.
 */
import { HalodError } from '../../../base/errors.js';
import { MESSAGE_OVERHEAD_BYTES } from '../../../core/delivery/routing/publish-windows.js';
import type { Stats } from '../../process/stats.js';
import { IntakeQueue, type LineName } from './intake-queue.js';
import { RequestQueue } from './request-queue.js';

export const BYTES_PER_TURN = 1024 * 1024;
/** Publishers also get at most this much time per turn, which matters on a slow machine. */
const MS_PER_TURN = 25;
/**
 * Node.js accepts only one connection per turn. With long turns, new publishers, peers and health checks would wait in
 * the kernel's accept queue for many seconds. While every turn accepts a connection, publishers therefore pause for
 * `turns` turns after each `bytes` bytes.
 */
const ACCEPTING = { bytes: 256 * 1024, turns: 32 } as const;
/**
 * A resumed publisher may send this much before the next publisher is resumed, because each pause costs as much as a
 * small message.
 */
const BYTES_PER_RESUME = 64 * 1024;
/** A request is small up to this size. A connection is light if it waits with no more, unless it has just used up its turn. */
const LIGHT_BYTES_MAX = 4 * 1024;
/** If the bodies of waiting requests are this large, further requests are refused. */
const REQUEST_BYTES_MAX = 32 * 1024 * 1024;
/** While the cluster has no room, the intake looks again at this interval. */
const RECHECK_MS = 1;
const REFUSAL_DELAY_MS = 500;
/** The node warns once publishers have been waiting for this long without a break. */
const WARN_AFTER_MS = 5_000;
const ADVICE = 'look for a slow node with halod top, or add nodes';

/** Shared, so that a refusal does not pay for a stack trace. */
const REFUSAL = new HalodError('overloaded', 'this node receives more than the cluster can store; try again later');

/**
 * How much longer to wait before answering with this error. If refusals were answered at once, senders that retry at
 * once would keep the node busy with nothing else.
 */
export function refusalDelayMs(error: unknown, waitedMs: number): number {
  return error === REFUSAL ? Math.max(0, Math.round(REFUSAL_DELAY_MS - waitedMs)) : 0;
}

function lineOfRequest(bytes: number): 'smallRequests' | 'heavy' {
  return bytes <= LIGHT_BYTES_MAX ? 'smallRequests' : 'heavy';
}

export interface IntakeWaiter {
  /** Must not throw. */
  resume(): void;
}

interface WaitingRequest extends IntakeWaiter {
  readonly bytes: number;
  refuse(error: HalodError): void;
}

export interface IntakePorts {
  readonly stats: Pick<Stats, 'refusedOverload' | 'backpressureSeconds'>;
  /** Whether the owners and the links keep up with the publishes admitted so far. */
  hasRoom(): boolean;
  now(): number;
  /** Called for each refusal and in each turn of a long overload, so it must suppress repetitions. */
  warn?(text: string): void;
}

export class Intake {
  readonly #ports: IntakePorts;
  readonly #waiting = new IntakeQueue<IntakeWaiter>();
  /** The waiters in `#waiting` that can be refused, by their line. Invariant: `#requestBytes` is the sum of their bytes. */
  readonly #requests = { smallRequests: new RequestQueue<WaitingRequest>(), heavy: new RequestQueue<WaitingRequest>() };
  #requestBytes = 0;
  /** Since when publishers have been waiting without a break, and up to when that time is in the stats. */
  #waitingSince = 0;
  #countedUpTo = 0;
  #bytesInTurn = 0;
  #turnEndsAt = 0;
  #bytesInSlices = 0;
  #hasAccepted = false;
  #bytesWhileAccepting = 0;
  #turnsForAccepting = 0;
  /**
   * The waiter whose turn it is. It may pass until `#bytesInTurn` reaches `#resumedUpTo`. The turn outlasts the call of
   * `resume`, because a socket emits its buffered data only in the next tick.
   */
  #resumed: IntakeWaiter | null = null;
  #resumedUpTo = 0;
  /** Invariant: true while a publisher waits, or `#bytesInTurn` is above 0. */
  #isScheduled = false;

  constructor(ports: IntakePorts) {
    this.#ports = ports;
  }

  /** Whether a publisher may pass with this many bytes now. If not, it must `wait`. */
  tryPass(bytes: number, waiter?: IntakeWaiter): boolean {
    const mayPass = this.hasTurn(waiter) || (this.#waiting.size === 0 && this.#hasRoom);
    if (mayPass) this.charge(1, bytes);
    return mayPass;
  }

  hasTurn(waiter: IntakeWaiter | undefined): boolean {
    return waiter === this.#resumed && this.#bytesInTurn < this.#resumedUpTo;
  }

  /** Counts work towards this turn, such as the messages that a frame has turned out to hold. */
  charge(messages: number, bytes: number): void {
    if (this.#bytesInTurn === 0) this.#turnEndsAt = this.#ports.now() + MS_PER_TURN;
    const total = messages * MESSAGE_OVERHEAD_BYTES + bytes;
    this.#bytesInTurn += total;
    if (this.#resumed !== null) this.#waiting.charge(total);
    this.#schedule();
  }

  /**
   * Counts admitted messages that will reach the core in later slices. Call it again with negative `bytes` once they
   * have reached it.
   */
  addInSlices(bytes: number): void {
    this.#bytesInSlices += bytes;
  }

  onConnectionAccepted(): void {
    this.#hasAccepted = true;
    this.#schedule();
  }

  /** Only a waiter that keeps its own messages in order may give `bytes`, with which it can overtake heavy publishers. */
  wait(waiter: IntakeWaiter, bytes = Number.POSITIVE_INFINITY): void {
    this.#waitIn(bytes <= LIGHT_BYTES_MAX && waiter !== this.#resumed ? 'lightConnections' : 'heavy', waiter);
  }

  #waitIn(line: LineName, waiter: IntakeWaiter): void {
    if (this.#waiting.size === 0 && this.#resumed === null) {
      this.#waitingSince = this.#ports.now();
      this.#countedUpTo = this.#waitingSince;
    }
    this.#waiting.add(waiter, line);
    this.#schedule();
  }

  delete(waiter: IntakeWaiter): void {
    this.#waiting.delete(waiter);
  }

  /** Resolves when the bytes may pass, and never refuses. Use it for the later parts of a call that is already admitted. */
  async pass(bytes: number): Promise<void> {
    if (this.tryPass(bytes)) return;
    await new Promise<void>((resume) => this.wait({ resume }));
    this.charge(1, bytes);
  }

  /** Whether the queue has room for a request of this size. */
  mayWait(bytes: number): boolean {
    return !this.#requests[lineOfRequest(bytes)].isFull && this.#requestBytes + bytes <= REQUEST_BYTES_MAX;
  }

  /** Resolves when the request may pass. @throws HalodError `overloaded` if that takes too long, or too many requests wait */
  async passOrRefuse(bytes: number): Promise<void> {
    if (this.tryPass(bytes)) return;
    if (!this.mayWait(bytes)) throw this.refusal();
    const line = lineOfRequest(bytes);
    await new Promise<void>((resolve, refuse) => {
      const resume = (): void => {
        this.#requests[line].deleteServed(request);
        this.#requestBytes -= bytes;
        resolve();
      };
      const request = { bytes, resume, refuse };
      this.#requests[line].add(request, this.#ports.now());
      this.#requestBytes += bytes;
      this.#waitIn(line, request);
    });
    this.charge(1, bytes);
  }

  /** Counts a refusal, and returns its error. */
  refusal(): HalodError {
    this.#ports.stats.refusedOverload++;
    this.#ports.warn?.(`this node is overloaded and refuses requests; ${ADVICE}`);
    return REFUSAL;
  }

  get #hasRoom(): boolean {
    if (this.#bytesInTurn > 0 && this.#ports.now() >= this.#turnEndsAt) return false;
    if (this.#bytesInTurn >= BYTES_PER_TURN || this.#turnsForAccepting > 0) return false;
    return this.#bytesInSlices < BYTES_PER_TURN && this.#ports.hasRoom();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    if (this.#bytesInTurn > 0 || this.#hasAccepted) setImmediate(this.#onNextTurn);
    else setTimeout(this.#onNextTurn, RECHECK_MS);
  }

  #countAcceptingTurn(): void {
    this.#bytesWhileAccepting = this.#hasAccepted ? this.#bytesWhileAccepting + this.#bytesInTurn : 0;
    this.#turnsForAccepting = this.#hasAccepted ? Math.max(0, this.#turnsForAccepting - 1) : 0;
    this.#hasAccepted = false;
    if (this.#bytesWhileAccepting < ACCEPTING.bytes) return;
    this.#bytesWhileAccepting = 0;
    this.#turnsForAccepting = ACCEPTING.turns;
  }

  /** Most publishers are never refused, so an overload may show only in the time for which they wait. */
  #reportBackpressure(now: number): void {
    const { stats, warn } = this.#ports;
    stats.backpressureSeconds += (now - this.#countedUpTo) / 1_000;
    this.#countedUpTo = now;
    if (now - this.#waitingSince >= WARN_AFTER_MS)
      warn?.(`this node is overloaded and slows publishers down; ${ADVICE}`);
  }

  readonly #onNextTurn = (): void => {
    this.#isScheduled = false;
    this.#countAcceptingTurn();
    this.#bytesInTurn = 0;
    if (this.#waiting.size === 0) return;
    const now = this.#ports.now();
    this.#reportBackpressure(now);
    for (const request of Object.values(this.#requests).flatMap((queue) => queue.takeRefused(now))) {
      this.#waiting.delete(request);
      this.#requestBytes -= request.bytes;
      request.refuse(this.refusal());
    }
    this.#resumeNext();
  };

  readonly #resumeNext = (): void => {
    this.#resumed = null;
    if (this.#waiting.size === 0) return;
    if (!this.#hasRoom) return this.#schedule();
    this.#resumed = this.#waiting.take()!;
    this.#resumedUpTo = this.#bytesInTurn + BYTES_PER_RESUME;
    this.#resumed.resume();
    // a resumed request continues in microtasks, which must run first; a `nextTick` queued from a microtask runs after them all
    queueMicrotask(() => process.nextTick(this.#resumeNext));
  };
}
