/** Writes the lines of an answer into its segments. Each is a `writable`, so a user can stop it, and it fails if the server dies. */
import type { LineQueue } from './line-queue.js';

/** Chunks within this time share a message. */
const BATCH_MS = 40;
/** A character of JSON takes up to three bytes, so these stay below the defaults of 64 KiB, 1 MiB and 1,000 messages. */
const MESSAGE_CHARACTERS_MAX = 16_000;
const SEGMENT_CHARACTERS_MAX = 250_000;
const SEGMENT_MESSAGES_MAX = 500;

type Segment = Pick<WritableStreamDefaultWriter<unknown>, 'write' | 'close' | 'abort' | 'closed'>;

export class AnswerWriter {
  readonly #openSegment: (index: number) => Segment;
  readonly #onFailure: (error: Error) => void;
  #segment: Segment | undefined;
  #segments = 0;
  #messages = 0;
  #characters = 0;

  /** `onFailure` reports a stop or an error even while there is nothing to write. */
  constructor(openSegment: (index: number) => Segment, onFailure: (error: Error) => void) {
    this.#openSegment = openSegment;
    this.#onFailure = onFailure;
  }

  /** The nodes watch the new segment before the previous one ends, so readers never wait in a channel without a writer. */
  async startSegment(): Promise<void> {
    const previous = this.#segment;
    this.#segment = this.#openSegment(this.#segments++);
    this.#segment.closed.catch(this.#onFailure);
    this.#messages = this.#characters = 0;
    try {
      // stores nothing, but waits for the first heartbeat
      await this.#segment.write(undefined);
    } catch (error) {
      await previous?.abort(error);
      throw error;
    }
    await previous?.close();
  }

  /** Writes up to the last line, and ends the answer. It never rejects. */
  async writeAll(queue: LineQueue): Promise<void> {
    try {
      for (;;) {
        const lines = await queue.take();
        await this.#write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
        if (lines.at(-1)!.type === 'halod-end') return await this.#segment!.close();
        await new Promise((resolve) => setTimeout(resolve, BATCH_MS));
      }
    } catch (error) {
      await this.abort(error as Error);
    }
  }

  async abort(error: Error): Promise<void> {
    // if this fails, the nodes end the segment when they miss its heartbeats
    await this.#segment?.abort(error).catch(() => undefined);
  }

  async #write(text: string): Promise<void> {
    for (let at = 0; at < text.length; at += MESSAGE_CHARACTERS_MAX) {
      if (this.#messages >= SEGMENT_MESSAGES_MAX || this.#characters >= SEGMENT_CHARACTERS_MAX)
        await this.startSegment();
      const piece = text.slice(at, at + MESSAGE_CHARACTERS_MAX);
      this.#messages++;
      this.#characters += piece.length;
      await this.#segment!.write(piece);
    }
  }
}
