/**
 * A node without seeds or stored members starts a cluster, and serves at once. But it may be the restarted first node of a
 * cluster that is still running, and that will soon dial it (membership/seed-watch.ts). So for a moment it does not conclude
 * that a position or a group which it does not know is lost. New clients name neither, and do not wait.
 */
import type { Timer } from '../runtime/timer-queue.js';
import type { Timers } from '../runtime/timers.js';
import type { MemberState } from './membership/types.js';

/**
 * How long the node waits to be found, and then for the cluster's history. It is less than `FEED_TIMES.startWaitMs`, so
 * that a reader of a true single node still gets its gap at the start of its subscription.
 */
const WAIT_MS = 1_250;

const RAN_ALONE =
  'this node ran as a cluster of its own until a running cluster found it, so its clients may have got gaps or ' +
  'duplicates; give every node a --seed, including the first';

export class LoneStart {
  /** This node has started the cluster, without seeds or stored members. */
  readonly #isFirstNode: boolean;
  readonly #timers: Timers;
  readonly #warn: (text: string) => void;
  #startTime = 0;
  #waitsUntil = Number.NEGATIVE_INFINITY;
  #hasHadPeer = false;

  constructor(isFirstNode: boolean, timers: Timers, warn: (text: string) => void) {
    this.#isFirstNode = isFirstNode;
    this.#timers = timers;
    this.#warn = warn;
  }

  /** `beganAt` is that of the cluster's clock, and so is 0 if this node has restored its history. */
  start(beganAt: number, now: number): void {
    this.#startTime = beganAt;
    if (this.#isFirstNode && beganAt > 0) this.#waitsUntil = now + WAIT_MS;
  }

  stop(): void {
    this.#waitsUntil = Number.NEGATIVE_INFINITY;
  }

  /** Whether history from before this node's start may be about to arrive. */
  awaitsHistory(now: number): boolean {
    return now < this.#waitsUntil;
  }

  /** Whether this node has started the cluster, and no other node has served in it since. */
  get hasServedAlone(): boolean {
    return this.#isFirstNode && !this.#hasHadPeer;
  }

  /** `time` is a time of the cluster's clock. */
  isBeforeStart(time: number): boolean {
    return time < this.#startTime;
  }

  onPeerTransition(from: MemberState | undefined, to: MemberState, now: number): void {
    if (!this.#isFirstNode || this.#hasHadPeer || (to !== 'alive' && to !== 'draining')) return;
    this.#hasHadPeer = true;
    // a node that joins this node's cluster is first known as `joining`
    if (from !== undefined) return;
    this.#waitsUntil = now + WAIT_MS;
    this.#warn(RAN_ALONE);
  }

  /** Begins a call when the wait is over, or when the node stops. Like `begin`, it returns a function that withdraws the call. */
  defer(begin: () => () => void, now: number): () => void {
    let withdraw = (): void => void timer.cancel();
    const timer: Timer = this.#timers.deadline(this.#waitsUntil - now, (firedAt) => {
      withdraw = this.awaitsHistory(firedAt) ? this.defer(begin, firedAt) : begin();
    });
    return () => withdraw();
  }
}
