/** Reads the lines of an answer from its segments, and stops the answer. */
import type { Client, Subscription } from '../../client/browser.js';
import { type AnswerLine, type AnswerStarted, codeOf, STOPPED, segmentChannel } from './format.js';
import { LineQueue } from './line-queue.js';

/** The SDK treats an error with this name like its own stop: it shows no error, and does not continue automatically. */
export const abortError = (): Error => Object.assign(new Error('the answer was stopped'), { name: 'AbortError' });

/** Whether an answer has failed, was stopped, or has expired. If the nodes cannot say, reading the answer will show. */
export async function isBrokenOff(client: Client, user: string, started: AnswerStarted): Promise<boolean> {
  try {
    for (let segment = started.promptSegments ?? 0; ; segment++) {
      const channel = segmentChannel(user, started.answer, segment);
      const [last] = (await client.history(channel, { limit: 1 })).messages;
      if (!last) return (await client.history(channel, { after: 'start', limit: 1 })).gap;
      if (last.end !== true) return last.end === 'error';
    }
  } catch {
    return false;
  }
}

export class AnswerReader {
  readonly answer: string;
  hasGap = false;
  readonly #client: Client;
  readonly #user: string;
  readonly #queue = new LineQueue();
  #subscription: Subscription | undefined;
  #segment: number;
  #partialLine = '';
  #isClosed = false;

  constructor(client: Client, user: string, answer: string, firstSegment: number) {
    this.#segment = firstSegment;
    this.#client = client;
    this.#user = user;
    this.answer = answer;
    this.#subscribe();
  }

  /** Rejects after the last line of an answer that has failed or was stopped. */
  async next(): Promise<AnswerLine> {
    return (await this.#queue.take(1))[0]!;
  }

  close(error = abortError()): void {
    this.#isClosed = true;
    this.#queue.fail(error);
    this.#subscription?.close();
  }

  /** The writer may be some segments ahead. A segment that it has never opened refuses the stop with `forbidden`. */
  async stop(): Promise<void> {
    const first = this.#segment;
    for (let segment = first; ; segment++) {
      try {
        await this.#client.publish(segmentChannel(this.#user, this.answer, segment), STOPPED, { end: 'error' });
        return;
      } catch (error) {
        if (codeOf(error) === 'forbidden' && segment > first) return;
        if (codeOf(error) !== 'ended') return console.warn('halod: %s', 'could not stop the answer', error);
      }
    }
  }

  #subscribe(): void {
    if (this.#client.state.state === 'closed') return this.close(new Error('the halod client is closed'));
    this.#subscription = this.#client
      .subscribe(segmentChannel(this.#user, this.answer, this.#segment), { after: 'start' })
      .on('message', ({ user, data }) => {
        // the right to stop an answer also lets its user publish here
        if (!user && typeof data === 'string') this.#onText(data);
      })
      .on('gap', () => {
        this.hasGap = true;
        this.close(new Error('the nodes no longer have the whole answer'));
      })
      .on('error', (error) => this.close(error.message === STOPPED ? abortError() : error))
      .on('close', () => {
        if (this.#isClosed) return;
        this.#segment++;
        this.#subscribe();
      });
  }

  #onText(text: string): void {
    if (this.#isClosed) return;
    const lines = text.split('\n');
    lines[0] = this.#partialLine + lines[0];
    this.#partialLine = lines.pop()!;
    for (const json of lines) {
      const line = JSON.parse(json) as AnswerLine;
      this.#queue.push(line);
      if (line.type === 'halod-end') this.close();
    }
  }
}
