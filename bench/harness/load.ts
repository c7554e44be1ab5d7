/** Messages that carry their time, and the loops that send and count them. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { nowMicros } from './clock.js';

export const TEXT = 'x'.repeat(100);

export interface Stamped {
  readonly text: string;
  readonly sentMicros: number;
}

export function stamped(): Stamped {
  return { text: TEXT, sentMicros: Math.round(nowMicros()) };
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

export function newName(): string {
  return `n${randomBytes(6).toString('hex')}`;
}

/** A load uses several channels, because the cost of one depends on which node happens to own it. */
export function newChannels(count = 12): string[] {
  return range(count).map(newName);
}

/** Returns a function that returns each of the items in turn. */
export function inTurn<T>(items: readonly T[]): () => T {
  let next = 0;
  return () => items[next++ % items.length]!;
}

/** Makes `count` calls, of which `parallel` run at once. Resolves with the time of each in ms. */
export async function times(count: number, parallel: number, call: (i: number) => unknown): Promise<number[]> {
  const delaysMs: number[] = [];
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < count) {
      const startMs = performance.now();
      await call(next++);
      delaysMs.push(performance.now() - startMs);
    }
  };
  await Promise.all(range(parallel).map(loop));
  return delaysMs;
}

/** Counts what arrives. A load waits for exactly what it has sent, so it fails if something is lost or repeated. */
export class Inbox {
  #unclaimed = 0;
  #delaysMs: number[] = [];
  #onArrival = (): void => {};

  readonly receive = (data: unknown): void => {
    const { text, sentMicros } = data as Stamped;
    assert.equal(text, TEXT);
    this.#delaysMs.push((nowMicros() - sentMicros) / 1_000);
    this.count();
  };

  /** Counts an event that has no message. */
  readonly count = (): void => {
    this.#unclaimed++;
    this.#onArrival();
  };

  /** Waits for `count` arrivals, and for the work that causes them. Resolves with the delays of the messages. */
  async until(count: number, cause?: unknown): Promise<number[]> {
    const arrived = new Promise<void>((resolve) => {
      this.#onArrival = () => void (this.#unclaimed >= count && resolve());
      this.#onArrival();
    });
    await Promise.all([arrived, cause]);
    this.#unclaimed -= count;
    return this.#delaysMs.splice(0);
  }

  checkEmpty(): void {
    assert.equal(this.#unclaimed, 0, `${this.#unclaimed} more arrived than were sent`);
  }
}
