/**
 * Remembers the producers that number their messages in a channel, as Kafka does for idempotent producers. So the owner
 * recognises repeated messages, and refuses those that skip a number. A single producer needs no map.
 */

import { identityOf } from '../../../wire/entry/identity.js';

/**
 * Zero, in the form in which V8 stores real stamps. With a plain 0, the first message that retention removes would change the layout
 * of all channels, and make V8 discard the compiled code that uses them.
 */
export const NO_STAMP = -0;

/** What a producer counts for in `ChannelStore.bytes`. */
export const PRODUCER_BYTES = 90;

/** What is remembered of one publisher session in one channel. */
export interface Producer {
  readonly user: string;
  readonly publisher: string;
  /** The highest number ever stored. */
  seq: number;
  /** The highest number that retention removed. */
  removedSeq: number;
  /** Retention has removed all entries of the channel with stamps up to this one. */
  removedStamp: number;
  seenAt: number;
}

export class Producers {
  /** A producer has expired, although the channel may still hold its messages. */
  hasForgotten = false;
  #latest: Producer | null = null;
  /** Invariant: it includes `#latest`. It is null only while there is at most one producer. */
  #all: Map<string, Producer> | null = null;

  /** Usually the producer seen last, which probably sends the next message too. Null if the channel has none. */
  get latest(): Producer | null {
    return this.#latest;
  }

  get size(): number {
    return this.#all?.size ?? (this.#latest === null ? 0 : 1);
  }

  /** Finds a producer, and records that it was seen now. */
  find(user: string, publisher: string, now: number): Producer | undefined {
    const latest = this.#latest;
    const isLatest = latest !== null && latest.publisher === publisher && latest.user === user;
    const known = isLatest ? latest : this.#all?.get(identityOf(user, publisher));
    if (known === undefined) return undefined;
    known.seenAt = now;
    this.#latest = known;
    return known;
  }

  add(user: string, publisher: string, now: number): Producer {
    const producer: Producer = { user, publisher, seq: 0, removedSeq: 0, removedStamp: NO_STAMP, seenAt: now };
    if (this.#latest !== null) {
      this.#all ??= new Map([[identityOf(this.#latest.user, this.#latest.publisher), this.#latest]]);
      this.#all.set(identityOf(user, publisher), producer);
    }
    this.#latest = producer;
    return producer;
  }

  forget(producer: Producer): void {
    this.hasForgotten = true;
    this.#all?.delete(identityOf(producer.user, producer.publisher));
    if (this.#all?.size === 0) this.#all = null;
    if (this.#latest === producer) this.#latest = this.#all?.values().next().value ?? null;
  }

  *values(): Iterable<Producer> {
    if (this.#all !== null) yield* this.#all.values();
    else if (this.#latest !== null) yield this.#latest;
  }
}

/** Records that retention removed this message of the producer, and everything in the channel up to its stamp. */
export function recordRemoved(producer: Producer, seq: number, stamp: number): void {
  if (seq > producer.seq) producer.seq = seq;
  if (seq > producer.removedSeq) producer.removedSeq = seq;
  if (stamp > producer.removedStamp) producer.removedStamp = stamp;
}

/** Whether an entry repeats a removed message: its number was removed, but its stamp is later than any that was removed. */
export function isDuplicateOfRemoved(producer: Producer, seq: number, stamp: number): boolean {
  return seq <= producer.removedSeq && stamp > producer.removedStamp;
}
