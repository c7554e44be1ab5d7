/**
 * Limits for one user or one address on this node: connections, and new connections, messages and bytes per second.
 * A client that sends more goes into debt, and the node stops reading from it until enough time has passed.
 */
import { TokenBucket } from '../../../core/runtime/token-bucket.js';

/** 0 means no limit. */
export interface QuotaLimits {
  readonly connections: number;
  /** New connections per second. Ten seconds' worth may come at once, because all clients of a failed node reconnect together. */
  readonly connectRate: number;
  readonly messageRate: number;
  readonly byteRate: number;
}

/** A connection that can stop reading. */
export interface Pausable {
  pause(): void;
  resume(): void;
  /** Called when this connection is next in the queue. It can then detect a disconnected client before it is resumed. */
  probe?(): void;
}

const CONNECT_BURST_S = 10;
const SEND_BURST_S = 2;

export class Quota {
  readonly #limits: QuotaLimits;
  readonly #now: () => number;
  readonly #connects: TokenBucket;
  readonly #messages: TokenBucket;
  readonly #bytes: TokenBucket;
  #connections = 0;
  /** Paused connections, in the order in which they were paused. */
  readonly #paused = new Set<Pausable>();
  #resumeTimer: NodeJS.Timeout | null = null;

  constructor(limits: QuotaLimits, now: () => number) {
    this.#limits = limits;
    this.#now = now;
    this.#connects = new TokenBucket(limits.connectRate, limits.connectRate * CONNECT_BURST_S);
    this.#messages = new TokenBucket(limits.messageRate, limits.messageRate * SEND_BURST_S);
    this.#bytes = new TokenBucket(limits.byteRate, limits.byteRate * SEND_BURST_S);
  }

  /**
   * Returns false if there are too many connections, or too many new ones. A long-poll does not count as a new connection,
   * because each answer is followed by another poll.
   */
  connect(kind: 'connection' | 'poll'): boolean {
    const now = this.#now();
    if (this.#hasMaxConnections) return false;
    if (kind === 'connection') {
      const isInDebt = this.#connects.spend(0, now) > 0;
      if (isInDebt) return false;
      this.#connects.spend(1, now);
    }
    this.#connections++;
    return true;
  }

  get #hasMaxConnections(): boolean {
    return this.#limits.connections > 0 && this.#connections >= this.#limits.connections;
  }

  /** Names the limit that has made `connect` fail. */
  describeConnectLimit(of: 'user' | 'address'): string {
    const { connections, connectRate } = this.#limits;
    return this.#hasMaxConnections ? `--${of}-connections is ${connections}` : `--${of}-connect-rate is ${connectRate}`;
  }

  /** Names the limit that has caused a debt. */
  describeSendLimit(of: 'user' | 'address'): string {
    const { messageRate, byteRate } = this.#limits;
    const isInByteDebt = this.#bytes.spend(0, this.#now()) > 0;
    return isInByteDebt ? `--${of}-byte-rate is ${byteRate}` : `--${of}-message-rate is ${messageRate}`;
  }

  disconnect(): void {
    this.#connections--;
  }

  /** Charges the user or the address. Returns the new `debtMs`. */
  spend(messages: number, bytes: number): number {
    const now = this.#now();
    return Math.max(this.#messages.spend(messages, now), this.#bytes.spend(bytes, now));
  }

  /** Milliseconds until the user or the address is out of debt; 0 if it is not in debt. */
  get debtMs(): number {
    return this.spend(0, 0);
  }

  /** Charges work that was done for a client. A debt only sets `isPausing`, so connections are paused at their next message. */
  chargeWork(messages: number, bytes: number): void {
    const waitMs = this.spend(messages, bytes);
    if (waitMs > 0) this.#resumeIn(waitMs);
  }

  /** What `debtMs` would be if these messages and bytes had not been charged. */
  debtWithout(messages: number, bytes: number): number {
    const waitMs = this.spend(-messages, -bytes);
    this.spend(messages, bytes);
    return waitMs;
  }

  /** True while a debt makes connections wait, from their next message on. */
  get isPausing(): boolean {
    return this.#resumeTimer !== null;
  }

  /** Pauses the connection until the debt is gone and all connections that were paused earlier are resumed. */
  pause(connection: Pausable, waitMs: number): void {
    connection.pause();
    this.#paused.add(connection);
    this.#resumeIn(waitMs);
  }

  #resumeIn(waitMs: number): void {
    this.#resumeTimer ??= setTimeout(() => this.#resumeNext(), waitMs).unref();
  }

  /** Whether this quota can be deleted, because a new one would be the same. */
  isIdle(): boolean {
    const now = this.#now();
    return (
      this.#connections + this.#paused.size === 0 &&
      [this.#connects, this.#messages, this.#bytes].every((bucket) => bucket.isFull(now))
    );
  }

  /** Resumes one connection at a time, because the next message of each may cause a new debt. */
  #resumeNext(): void {
    this.#resumeTimer = null;
    const waitMs = this.debtMs;
    const [next, following] = this.#paused;
    if (waitMs === 0 && next !== undefined) {
      this.#paused.delete(next);
      next.resume();
      following?.probe?.();
    }
    if (this.#paused.size > 0) this.#resumeIn(waitMs);
  }
}

export function areInDebt(quotas: readonly Quota[]): boolean {
  return quotas.some((quota) => quota.debtMs > 0);
}
