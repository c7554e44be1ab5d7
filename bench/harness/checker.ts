/**
 * Checks every delivery of every run: each reader must get each sequence number of its channel once and in order. A number
 * that arrives after a higher one counts as reordered, and one that never arrives as missing.
 */

export interface Faults {
  repeated: number;
  reordered: number;
  /** Messages that belong to a channel other than the reader's. */
  misrouted: number;
  /** Messages without a number where the sequence or the channel should be. */
  unreadable: number;
}

/** For one reader: numbers below `next` have arrived, except `missing`. */
export interface ReaderProgress {
  readonly channel: number;
  readonly next: number;
  readonly missing: readonly number[];
}

export class Checker {
  readonly faults: Faults = { repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 };
  delivered = 0;
  readonly #channels: Int32Array;
  readonly #next: Int32Array;
  readonly #missing = new Map<number, Set<number>>();

  /** `channels`: the channel of each reader. */
  constructor(channels: Int32Array) {
    this.#channels = channels;
    this.#next = new Int32Array(channels.length);
  }

  /** Records a delivery. Returns true if the reader gets this message for the first time. */
  recordDelivery(reader: number, channel: number, sequence: number): boolean {
    const next = this.#next[reader]!;
    if (sequence === next && channel === this.#channels[reader]) this.#next[reader] = next + 1;
    else if (!this.#handleUnexpected(reader, channel, sequence, next)) return false;
    this.delivered++;
    return true;
  }

  progress(): ReaderProgress[] {
    return Array.from(this.#channels, (channel, reader) => {
      return { channel, next: this.#next[reader]!, missing: [...(this.#missing.get(reader) ?? [])] };
    });
  }

  /** Handles a message other than the expected one, and counts it if it is a fault. Returns true if it is new to the reader. */
  #handleUnexpected(reader: number, channel: number, sequence: number, next: number): boolean {
    const missing = this.#missing.get(reader) ?? new Set();
    if (sequence < 0 || channel < 0) this.faults.unreadable++;
    else if (channel !== this.#channels[reader]) this.faults.misrouted++;
    else if (sequence > next) {
      this.#missing.set(reader, missing);
      for (let skipped = next; skipped < sequence; skipped++) missing.add(skipped);
      this.#next[reader] = sequence + 1;
      return true;
    } else if (missing.delete(sequence)) {
      this.faults.reordered++;
      return true;
    } else this.faults.repeated++;
    return false;
  }
}

/** The deliveries that did not happen, given how many messages were sent to each channel. */
export function missingOf(
  progress: readonly ReaderProgress[],
  sent: Int32Array,
): { channel: number; sequence: number }[] {
  return progress.flatMap(({ channel, next, missing }) => {
    const unseen = Array.from({ length: Math.max(0, sent[channel]! - next) }, (_, index) => next + index);
    return [...missing, ...unseen].map((sequence) => ({ channel, sequence }));
  });
}
