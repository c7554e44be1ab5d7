/**
 * A channel as a `WritableStream`, for example for the answer of a language model or the log of a job. Each chunk is a message, and
 * closing or aborting the stream ends the channel. While it is open, the writer sends heartbeats: see node/streams/writers.ts.
 */
import { HalodError } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';

/** The options of `writable`. */
export interface WritableOptions {
  /** The user whom readers see as the sender. */
  readonly as?: string;
}

/** How a writer reaches its channel: through an embedded node, or through a publisher. */
export interface WriterLink {
  /** Resolves once the other methods may be called. */
  ready?(): Promise<void>;
  /** Resolves once the chunk is stored. Chunks are stored in the order of the calls. @throws HalodError if the chunk is invalid */
  append(chunk: unknown): Promise<unknown>;
  end(data: string | null, end: true | 'error'): Promise<unknown>;
  /** Rejects with `ended` if the channel has ended, and with `aborted` if the node or publisher is closed. */
  heartbeat(): Promise<void>;
  /** Tells the nodes that no more heartbeats will come. */
  leave(): Promise<void>;
}

export const HEARTBEAT_MS = 2_000;
/** Maximum number of chunks in flight. It slows down the source to the rate at which chunks are stored. */
const IN_FLIGHT_MAX = 64;
/** A reason that is too large for a message would leave the channel open. In JSON a character takes up to six bytes. */
const REASON_CHARACTERS_MAX = Math.floor(PUBLIC_LIMITS.dataBytesMax / 6) - 1;
/** The heartbeat errors that end the stream. Any other error may be temporary, or come from a node that is too old for heartbeats. */
const FINAL_ERRORS: readonly string[] = ['ended', 'aborted', 'forbidden', 'unauthorized'];

/** The sink of the stream. */
export class ChannelWriter {
  readonly #link: WriterLink;
  /** The newest chunks, oldest first. Each promise resolves once its chunk is stored. */
  readonly #chunks: Promise<unknown>[] = [];
  #controller!: { error(reason: unknown): void };
  #timer: ReturnType<typeof setInterval> | undefined;
  #lastHeartbeat: Promise<void> = Promise.resolve();
  /** The writer is ending the channel itself, so `ended` is no longer a failure. */
  #isEnding = false;

  constructor(link: WriterLink) {
    this.#link = link;
  }

  /** The first heartbeat comes before the first chunk, so that a user who sees text can stop the stream. */
  async start(controller: { error(reason: unknown): void }): Promise<void> {
    this.#controller = controller;
    await this.#link.ready?.();
    this.#timer = setInterval(() => this.#sendHeartbeat(), HEARTBEAT_MS);
    // only Node has `unref`
    (this.#timer as { unref?(): void }).unref?.();
    await briefly(this.#sendHeartbeat());
  }

  async write(chunk: unknown): Promise<void> {
    try {
      const stored = this.#link.append(chunk).catch((error: unknown) => this.#explain(error));
      stored.catch((error: unknown) => this.#fail(error));
      this.#chunks.push(stored);
    } catch (error) {
      this.#fail(error);
      throw error;
    }
    if (this.#chunks.length > IN_FLIGHT_MAX) await this.#chunks.shift();
  }

  async close(): Promise<void> {
    await Promise.all(this.#chunks);
    await this.#end(null, true);
  }

  /** Ignores the error `ended`, which would otherwise replace the reason with which the pipe rejects. */
  async abort(reason: unknown): Promise<void> {
    await this.#end(reasonOf(reason), 'error').catch((error: unknown) => {
      if (codeOf(error) !== 'ended') throw error;
    });
  }

  async #end(data: string | null, end: true | 'error'): Promise<void> {
    this.#isEnding = true;
    await Promise.allSettled(this.#chunks);
    try {
      await this.#link.end(data, end).catch((error: unknown) => this.#explain(error));
      await this.#leave();
    } catch (error) {
      // after any other error the channel may be open, and the nodes end it when they miss the heartbeats
      if (codeOf(error) === 'ended') await this.#leave();
      else clearInterval(this.#timer);
      throw error;
    }
  }

  /** Aborts the pipe, and ends the channel with an error, so that readers do not wait for more. */
  #fail(error: unknown): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#controller.error(error);
    if (codeOf(error) === 'ended') void this.#leave();
    else this.abort(error).catch(() => undefined);
  }

  /**
   * Turns the error `unknown` into `ended` if the channel has ended. A chunk that is being retried when a user stops
   * the stream fails with `unknown`, which would hide the stop from the app.
   */
  async #explain(error: unknown): Promise<never> {
    if (codeOf(error) !== 'unknown') throw error;
    const answer = await this.#link.heartbeat().catch((refusal: unknown) => refusal);
    throw codeOf(answer) === 'ended' ? answer : error;
  }

  #sendHeartbeat(): Promise<void> {
    this.#lastHeartbeat = this.#link.heartbeat().catch((error: unknown) => {
      if (FINAL_ERRORS.includes(codeOf(error))) this.#fail(error);
    });
    return this.#lastHeartbeat;
  }

  #leave(): Promise<void> {
    clearInterval(this.#timer);
    return briefly(this.#lastHeartbeat.then(() => this.#link.leave()));
  }
}

/** Waits for an optional call for at most `HEARTBEAT_MS`, and ignores its failure. */
function briefly(call: Promise<void>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, HEARTBEAT_MS);
    const done = (): void => {
      clearTimeout(timer);
      resolve();
    };
    call.then(done, done);
  });
}

function codeOf(error: unknown): string {
  return error instanceof HalodError ? error.code : '';
}

function reasonOf(reason: unknown): string {
  if (reason === undefined) return 'aborted';
  return (reason instanceof Error ? String(reason.message) : String(reason)).slice(0, REASON_CHARACTERS_MAX);
}
