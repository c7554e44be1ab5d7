/**
 * How far a client has really read, beyond the buffers of the system and of proxies. The node sends a numbered ping behind the
 * data, and the answer proves that the client has everything before it. Only a connection that carries ephemeral messages, or
 * messages whose receipt is awaited, has such an object. So does a stream, which has no other pings.
 */

import { EphemeralWindow, WINDOW_BYTES_MIN } from '../../../base/ephemeral-window.js';
import { Deque } from '../../../core/runtime/memory/deque.js';

/** Ephemeral messages that leave half of the window free are followed by a ping at most this often. */
const PING_INTERVAL_MS = 200;
/** The oldest unanswered pings are forgotten, because the answer to a later one covers them. */
const PINGS_MAX = 64;
/** The oldest receipts are dropped, and their messages count as unreached. */
const RECEIPTS_MAX = 16_384;
const RECEIPT_BYTES = 128;

interface UnansweredPing {
  readonly sentAt: number;
  /** `#sentBytes` at that time. */
  readonly offset: number;
  readonly bytesAhead: number;
}

export class ReadProgress {
  readonly #window = new EphemeralWindow();
  /** The index of a ping is its number. */
  readonly #pings = new Deque<UnansweredPing>();
  /** Each with the number of the first ping behind its message. */
  readonly #receipts = new Deque<{ readonly receipt: string; readonly ping: number }>();
  /** These count only ephemeral messages. Invariant: `#readBytes <= #pingedBytes <= #sentBytes`. */
  #sentBytes = 0;
  #pingedBytes = 0;
  #readBytes = 0;
  #pingedAt = Number.NEGATIVE_INFINITY;

  /** Whether another ephemeral message may be sent. If not, the answer to a ping will make room. */
  get hasRoom(): boolean {
    return this.#sentBytes - this.#readBytes < this.#window.bytes;
  }

  /** Whether a receipt, or the room in the window, depends on a ping that has not been sent yet. */
  get needsPing(): boolean {
    const hasNewReceipt = this.#receipts.at(this.#receipts.end - 1)?.ping === this.#pings.end;
    return hasNewReceipt || (!this.hasRoom && this.#pingedBytes < this.#sentBytes);
  }

  /** When the last ping was sent, unless it has been answered. */
  get unansweredSince(): number {
    return this.#pings.length > 0 ? this.#pingedAt : Number.POSITIVE_INFINITY;
  }

  get memoryBytes(): number {
    return this.#receipts.length * RECEIPT_BYTES;
  }

  /** Counts an ephemeral message that was sent. Returns whether a ping should follow it. */
  onEphemeral(bytes: number, now: number): boolean {
    this.#sentBytes += bytes;
    const windowBytes = now - this.#pingedAt < PING_INTERVAL_MS ? this.#window.bytes : WINDOW_BYTES_MIN;
    return this.#sentBytes - this.#pingedBytes >= windowBytes / 2;
  }

  /** `onPong` returns the receipt once the client has everything that was sent so far. */
  addReceipt(receipt: string): void {
    if (this.#receipts.length === RECEIPTS_MAX) this.#receipts.shift();
    this.#receipts.push({ receipt, ping: this.#pings.end });
  }

  /** Returns the number of the ping that the caller must send now. */
  nextPing(now: number): number {
    if (this.#pings.length === PINGS_MAX) this.#pings.shift();
    const bytesAhead = Math.min(this.#sentBytes - this.#readBytes, this.#window.bytes);
    this.#pings.push({ sentAt: now, offset: this.#sentBytes, bytesAhead });
    this.#pingedBytes = this.#sentBytes;
    this.#pingedAt = now;
    return this.#pings.end - 1;
  }

  /** Returns the receipts of the messages before this ping. A client may skip pings, and a number that no ping had is ignored. */
  onPong(number: number, now: number): string[] {
    if (!Number.isInteger(number) || number >= this.#pings.end) return [];
    let ping: UnansweredPing | undefined;
    while (this.#pings.first <= number) ping = this.#pings.shift();
    if (ping !== undefined) {
      this.#readBytes = ping.offset;
      this.#window.onAnswer(ping.bytesAhead, now - ping.sentAt);
    }
    const receipts: string[] = [];
    while (this.#receipts.length > 0 && this.#receipts.peek()!.ping <= number)
      receipts.push(this.#receipts.shift()!.receipt);
    return receipts;
  }
}
