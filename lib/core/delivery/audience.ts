/**
 * The readers of one channel on this node, who all get the same messages in the same order. The first ones get each message at
 * once. The others have their turn in slices, so that neither a large room nor a burst of messages makes a long pause.
 */

import { assert } from '../runtime/errors.js';
import { appended } from '../runtime/memory/appended.js';
import { Deque } from '../runtime/memory/deque.js';
import { COST, type Slices } from '../runtime/slices.js';

/** This many readers never wait. */
const READERS_AT_ONCE = 64;
/** What one step delivers at most, so that two steps fill a slice. A transport encodes each message once per step. */
const STEP_MAX = { readers: 40, messages: 128, bytes: 256 * 1024 } as const;
/** Above this backlog, `send` does two messages' worth of delivery work itself, so the backlog shrinks. One full batch fits. */
const WAITING_BYTES_MAX = 2 * 1024 * 1024;
/** A generous estimate. */
const MESSAGE_OVERHEAD_BYTES = 1024;

/** Gives one message to one reader. It may run much later, so it must not read state that changes, or call `send`. */
type Message<R> = (reader: R) => void;

/** Shared by many audiences, so that one limit applies to the sum of their backlogs. */
export interface FanOut {
  readonly slices: Pick<Slices, 'job'>;
  waitingBytes: number;
}

export class Audience<R extends object> {
  readonly #fanOut: FanOut;
  #immediateReaders: R[] = [];
  /** The readers that wait for their turn. Most channels never have any. */
  #later: LaterReaders<R> | null = null;

  constructor(fanOut: FanOut) {
    this.#fanOut = fanOut;
  }

  get size(): number {
    return this.#immediateReaders.length + (this.#later?.size ?? 0);
  }

  get immediateReaders(): readonly R[] {
    return this.#immediateReaders;
  }

  /** Whether the next message will reach some readers only later. */
  get isLarge(): boolean {
    return this.#later !== null && this.#later.size > 0;
  }

  all(): R[] {
    return this.#immediateReaders.concat(this.#later?.all() ?? []);
  }

  /** The reader gets the messages that are sent from now on. */
  add(reader: R, mayWait: boolean): void {
    if (mayWait && this.#immediateReaders.length >= READERS_AT_ONCE) {
      this.#later ??= new LaterReaders(this.#fanOut);
      this.#later.add(reader);
    } else this.#immediateReaders = appended(this.#immediateReaders, reader);
  }

  /** The reader does not get the messages that wait for it. */
  delete(reader: R): void {
    if (this.#later?.delete(reader)) return;
    const i = this.#immediateReaders.indexOf(reader);
    if (i < 0) return;
    // the order of readers does not matter, so the last one fills the hole
    this.#immediateReaders[i] = this.#immediateReaders.at(-1)!;
    this.#immediateReaders.pop();
  }

  send(message: Message<R>, approximateBytes = 0): void {
    const readers = this.#immediateReaders;
    for (let i = 0; i < readers.length; i++) message(readers[i]!);
    this.#later?.send(message, approximateBytes);
  }

  /** Removes each reader after its waiting messages, and passes it to `onRemoved`. */
  disband(onRemoved: Message<R>): void {
    for (const reader of this.#immediateReaders.splice(0)) onRemoved(reader);
    this.#later?.send((reader) => {
      this.delete(reader);
      onRemoved(reader);
    }, 0);
  }

  /** Gives the reader its waiting messages ahead of its turn, unless they are more than `messagesMax`. */
  deliverWaiting(reader: R, messagesMax = Number.POSITIVE_INFINITY): void {
    this.#later?.deliverWaiting(reader, messagesMax);
  }
}

/** Where a reader is in the queue of waiting messages. */
interface Place<R> {
  readonly reader: R;
  /** The index of the reader's next message, or `GONE`. Invariant: otherwise `waiting.first <= next <= waiting.end`. */
  next: number;
}

/** Used instead of null, so that V8 can store `next` as a small integer. */
const GONE = -1;

class LaterReaders<R> {
  readonly #fanOut: FanOut;
  readonly #places = new Map<R, Place<R>>();
  /** A message keeps its index, between `first` and `end`, when earlier ones are removed. */
  readonly #waiting = new Deque<{ readonly message: Message<R>; readonly bytes: number }>();
  readonly #runDelivery: (budget: number) => void;

  constructor(fanOut: FanOut) {
    this.#fanOut = fanOut;
    this.#runDelivery = fanOut.slices.job(() => this.#deliverAll());
  }

  get size(): number {
    return this.#places.size;
  }

  all(): R[] {
    return [...this.#places.keys()];
  }

  add(reader: R): void {
    this.#places.set(reader, { reader, next: this.#waiting.end });
  }

  delete(reader: R): boolean {
    const place = this.#places.get(reader);
    if (place !== undefined) place.next = GONE;
    return this.#places.delete(reader);
  }

  send(message: Message<R>, bytes: number): void {
    if (this.size === 0) return;
    this.#waiting.push({ message, bytes });
    this.#fanOut.waitingBytes += MESSAGE_OVERHEAD_BYTES + bytes;
    const mustKeepUp = this.#fanOut.waitingBytes > WAITING_BYTES_MAX;
    // the messages of a step share one write to each reader
    const shareOfWrite = Math.max(1 / STEP_MAX.messages, bytes / STEP_MAX.bytes);
    const costPerReader = COST.glance + shareOfWrite * COST.send;
    this.#runDelivery(mustKeepUp ? 2 * this.size * costPerReader : 0);
  }

  deliverWaiting(reader: R, messagesMax: number): void {
    const place = this.#places.get(reader);
    if (place === undefined || this.#waiting.end - place.next > messagesMax) return;
    while (this.#isBehind(place)) this.#deliver([place]);
  }

  #isBehind({ next }: Place<R>): boolean {
    return next !== GONE && next < this.#waiting.end;
  }

  /** Visits the readers in rounds. After each round it deletes the messages that all of them have. */
  *#deliverAll(): Generator<number, void> {
    while (this.#waiting.length > 0) {
      let slowestNext = this.#waiting.end;
      const unvisited = this.#places.values();
      // readers that are added meanwhile start after these messages, so the round need not visit them
      for (let left = this.size; left > 0; left -= STEP_MAX.readers) {
        const places = take(unvisited, STEP_MAX.readers);
        const cost = this.#deliver(places.filter((place) => this.#isBehind(place)));
        for (const { next } of places) if (next !== GONE) slowestNext = Math.min(slowestNext, next);
        yield cost + places.length * COST.glance;
      }
      while (this.#waiting.first < slowestNext) {
        const { bytes } = this.#waiting.shift()!;
        this.#fanOut.waitingBytes -= MESSAGE_OVERHEAD_BYTES + bytes;
      }
    }
  }

  /** Gives these readers their next messages. Returns the cost. */
  #deliver(places: readonly Place<R>[]): number {
    let index = this.#waiting.end;
    for (const { next } of places) index = Math.min(index, next);
    assert(index >= this.#waiting.first, 'a message waits until all its readers have it');
    const end = Math.min(this.#waiting.end, index + STEP_MAX.messages);
    let cost = places.length * COST.send;
    for (let bytes = 0; index < end && bytes < STEP_MAX.bytes; index++) {
      const waiting = this.#waiting.at(index)!;
      for (const place of places) {
        if (place.next !== index) continue;
        place.next++;
        waiting.message(place.reader);
      }
      bytes += waiting.bytes;
      cost += places.length * COST.glance;
    }
    return cost;
  }
}

function take<T>(items: Iterator<T>, count: number): T[] {
  const taken: T[] = [];
  while (taken.length < count) {
    const { done, value } = items.next();
    if (done) break;
    taken.push(value);
  }
  return taken;
}
