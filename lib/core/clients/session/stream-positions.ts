/**
 * The position of a reader of one or several channels, as one string: the event id of an SSE stream, or the position of a
 * long-poll. It is complete once the position in every channel is known.
 */
import { type Entry, positionAfter } from '../../../wire/entry/entry.js';
import { EMPTY_POSITION, formatPosition } from '../../../wire/position/position.js';
import { formatStreamVectors, parseStreamPosition } from '../../../wire/position/stream-position.js';

export class StreamPositions {
  /** Sorted, without duplicates. */
  readonly channels: readonly string[];
  /** The positions without `1~`, which marks their format, in the order of `channels`. */
  readonly #vectors: (string | undefined)[];
  /** Invariant: the number of `#vectors` that are undefined. */
  #unknownCount: number;

  constructor(channels: readonly string[]) {
    this.channels = [...new Set(channels)].sort();
    this.#vectors = new Array<string | undefined>(this.channels.length);
    this.#unknownCount = this.channels.length;
  }

  /** Sets the positions from their common string. Returns false if it is for other channels. @throws HalodError `bad-position` */
  resume(after: string): boolean {
    const positions = parseStreamPosition(after, this.channels);
    if (positions === undefined) return false;
    for (const [channel, position] of positions) this.set(channel, formatPosition(position));
    return true;
  }

  startFromOldest(): void {
    for (const channel of this.channels) this.set(channel, formatPosition(EMPTY_POSITION));
  }

  set(channel: string, position: string): void {
    const at = this.channels.length === 1 ? 0 : this.channels.indexOf(channel);
    if (at < 0) return;
    if (this.#vectors[at] === undefined) this.#unknownCount--;
    this.#vectors[at] = position.slice('1~'.length);
  }

  advance(entry: Entry): void {
    this.set(entry.channel, positionAfter(entry));
  }

  positionOf(channel: string): string | undefined {
    const vector = this.#vectors[this.channels.indexOf(channel)];
    return vector === undefined ? undefined : `1~${vector}`;
  }

  get isComplete(): boolean {
    return this.#unknownCount === 0;
  }

  /** '' until it is complete, because a client that resumed without a channel's position would get its whole history again. */
  toString(): string {
    return this.isComplete ? formatStreamVectors(this.channels, this.#vectors as string[]) : '';
  }
}
