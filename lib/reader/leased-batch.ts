/**
 * A worker's side of one lease. It renews the lease, reports each message's outcome, and acknowledges the batch after
 * the last message.
 */
import { HalodError } from '../base/errors.js';
import type { GroupBatch } from '../wire/client/groups.js';
import type { GroupLink } from './group-link.js';

/** A lease is renewed after this fraction of its duration, which leaves time for timeouts at two nodes. */
const RENEW_SHARE = 0.25;
const RETRY_MS = 200;
/**
 * The time within which a silent owner is replaced. A worker may keep its batch this much longer, because no
 * other worker gets its messages meanwhile, and the new owner restarts the leases.
 */
const FAILOVER_MS = 10_000;

type Outcome = 'done' | 'failed' | 'returned';

export interface LeasedBatchPorts {
  readonly link: GroupLink;
  readonly timeoutMs: number;
  /** Repeats the call. A worker that is closing gives up at `closingDeadlineAt`. */
  retry(call: () => Promise<unknown>, closingDeadlineAt: number): Promise<unknown>;
  onEnded(batch: LeasedBatch, error?: HalodError): void;
}

export class LeasedBatch {
  readonly content: GroupBatch;
  readonly #ports: LeasedBatchPorts;
  readonly #leaseMs: number;
  /** Each report repeats all outcomes so far, so lost or reordered reports do no harm. */
  readonly #outcomes: Record<Outcome, number[]> = { done: [], failed: [], returned: [] };
  #settled = 0;
  #reported = 0;
  /** When the next report and the next renewal are due. Each is infinite while its call is in flight. */
  #reportAt = 0;
  #renewAt: number;
  #renewedAt: number;
  #heldUntil: number;
  #loss: HalodError | null = null;

  constructor(content: GroupBatch, ports: LeasedBatchPorts, now: number) {
    this.content = content;
    this.#ports = ports;
    this.#leaseMs = 1_000 * content.lease;
    this.#renewedAt = now;
    this.#renewAt = now + RENEW_SHARE * this.#leaseMs;
    this.#heldUntil = now + this.#leaseMs;
    this.#standBy(ports.timeoutMs);
  }

  /** The reason why this worker has lost the lease; null unless the loss is certain. */
  get loss(): HalodError | null {
    return this.#loss;
  }

  /** No node has renewed the lease in time, so another worker may have the messages. */
  isInDoubt(now: number): boolean {
    return now > this.#heldUntil;
  }

  /** Call it once for each message. For a batch that has only gaps, call it once without indexes. */
  settle(outcome: Outcome, ...indexes: number[]): void {
    this.#outcomes[outcome].push(...indexes);
    this.#settled += indexes.length;
    if (this.#settled === this.content.messages.length) this.#acknowledge();
  }

  /** The event loop was blocked, so the lease gets time for a renewal before it is in doubt. */
  onBlocked(now: number): void {
    this.#heldUntil = Math.max(this.#heldUntil, now + RENEW_SHARE * this.#leaseMs);
  }

  onTick(now: number): void {
    if (this.#loss !== null) return;
    const hasNews = this.#reported < this.#settled && this.#settled < this.content.messages.length;
    if (hasNews && now >= this.#reportAt) void this.#report();
    if (now >= this.#renewAt) void this.#renew(now);
  }

  /** Renewals carry no outcomes, so that they need not wait for a write. */
  async #renew(askedAt: number): Promise<void> {
    this.#renewAt = Number.POSITIVE_INFINITY;
    this.#standBy(this.#ports.timeoutMs);
    try {
      await this.#ports.link.renew({ receipt: this.content.receipt });
      this.#renewedAt = askedAt;
      this.#heldUntil = Math.max(this.#heldUntil, askedAt + this.#leaseMs);
      this.#renewAt = askedAt + RENEW_SHARE * this.#leaseMs;
    } catch (error) {
      const { code, message } = error as HalodError;
      this.#renewAt = performance.now() + RETRY_MS;
      if (code === 'lease-lost' || code === 'not-found') this.#loss = new HalodError('lease-lost', message);
      if (code === 'timeout') this.#heldUntil = this.#renewedAt + this.#leaseMs + FAILOVER_MS;
    }
  }

  async #report(): Promise<void> {
    const settled = this.#settled;
    this.#reportAt = Number.POSITIVE_INFINITY;
    try {
      await this.#ports.link.renew({ receipt: this.content.receipt, ...this.#outcomes });
      this.#reported = settled;
      this.#reportAt = 0;
    } catch {
      // the next renewal finds out whether the lease is lost
      this.#reportAt = performance.now() + RETRY_MS;
    }
  }

  #acknowledge(): void {
    const { link, retry, onEnded } = this.#ports;
    const { done, failed } = this.#outcomes;
    // without `done`, all messages count as done
    const request = { receipt: this.content.receipt, done: done.length === this.#settled ? undefined : done, failed };
    const end = (error?: HalodError): void => {
      this.#standBy(0);
      onEnded(this, this.#loss === null ? error : undefined);
    };
    retry(() => link.ack(request, this.content.messages[0]?.channel), this.#heldUntil + FAILOVER_MS).then(
      () => end(),
      end,
    );
  }

  #standBy(forMs: number): void {
    this.#ports.link.standBy?.(this.content.receipt, 2 * RENEW_SHARE * this.#leaseMs, forMs);
  }
}
