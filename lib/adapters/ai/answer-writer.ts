/** Writes the lines of an answer into its segments. Each is a `writable`, so a user can stop it, and it fails if the server dies. */
import { BATCH_MS } from '../../writer/batcher.js';
import type { AnswerLine, AnswerPrompt } from './format.js';
import type { LineQueue } from './line-queue.js';

/** A character of JSON takes up to three bytes, so these stay below the defaults of 64 KiB, 1 MiB and 1,000 messages. */
const MESSAGE_CHARACTERS_MAX = 16_000;
/** A multiple of the limit above, so that the length of a prompt tells how many segments it fills. */
const SEGMENT_CHARACTERS_MAX = 256_000;
const SEGMENT_MESSAGES_MAX = 500;

type Segment = Pick<WritableStreamDefaultWriter<unknown>, 'write' | 'close' | 'abort' | 'closed'>;

const textOf = (line: AnswerLine): string => `${JSON.stringify(line)}\n`;

/** Writes the prompt and the chunks side by side, so that a large attachment does not delay the first word. */
export class AnswerWriter {
  readonly promptSegments: number;
  readonly #promptText: string;
  readonly #prompt: SegmentWriter;
  readonly #chunks: SegmentWriter;

  /** `onFailure` reports a stop or an error even while there is nothing to write. */
  constructor(prompt: AnswerPrompt, openSegment: (index: number) => Segment, onFailure: (error: Error) => void) {
    this.#promptText = textOf(prompt);
    this.promptSegments = Math.ceil(this.#promptText.length / SEGMENT_CHARACTERS_MAX);
    this.#prompt = new SegmentWriter(openSegment, onFailure);
    this.#chunks = new SegmentWriter((index) => openSegment(this.promptSegments + index), onFailure);
  }

  async open(): Promise<void> {
    await Promise.all([this.#prompt.startSegment(), this.#chunks.startSegment()]);
  }

  /** Writes up to the last line, and ends the answer. It never rejects. */
  async writeAll(queue: LineQueue): Promise<void> {
    await Promise.all([this.#prompt.writeAll([this.#promptText]), this.#chunks.writeAll(batchesOf(queue))]);
  }

  async abort(error: Error): Promise<void> {
    await Promise.all([this.#prompt.abort(error), this.#chunks.abort(error)]);
  }
}

/** Takes lines at the pace of a `writable`, so that they wait in the queue, where the deltas of a text become one line. */
async function* batchesOf(queue: LineQueue): AsyncGenerator<string> {
  for (;;) {
    const lines = await queue.take();
    yield lines.map(textOf).join('');
    if (lines.at(-1)!.type === 'halod-end') return;
    await new Promise((resolve) => setTimeout(resolve, BATCH_MS));
  }
}

class SegmentWriter {
  readonly #openSegment: (index: number) => Segment;
  readonly #onFailure: (error: Error) => void;
  #segment: Segment | undefined;
  #segments = 0;
  #messages = 0;
  #characters = 0;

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
      await previous?.abort((error as Error).message);
      throw error;
    }
    await previous?.close();
  }

  async writeAll(texts: Iterable<string> | AsyncIterable<string>): Promise<void> {
    try {
      for await (const text of texts) await this.#write(text);
      await this.#segment!.close();
    } catch (error) {
      await this.abort(error as Error);
    }
  }

  async abort(error: Error): Promise<void> {
    // if this fails, the nodes end the segment when they miss its heartbeats
    // the error is halod's own, so readers may see its text
    await this.#segment?.abort(error.message).catch(() => undefined);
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
