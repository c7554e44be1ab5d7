/**
 * A channel as a `WritableStream`, for example for the answer of a language model or the log of a job. Each chunk is a message, and
 * closing or aborting the stream ends the channel. While it is open, the writer sends heartbeats: see node/services/streams/writers.ts.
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
  /**
   * Resolves once the chunk is stored. Chunks are stored in the order of the calls. `bytesMax` defaults to the nodes' limit.
   * @throws HalodError if the chunk is invalid
   */
  append(chunk: unknown, bytesMax?: number): Promise<unknown>;
  end(data: string | null, end: true | 'error'): Promise<unknown>;
  /** Rejects with `ended` if a user or the app has ended the channel, and with `aborted` if the nodes have, or the link is closed. */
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
/** The first try may use a connection that the node closed while this process was stalled. */
const WHY_ENDED_TRIES = 2;

/** The sink of the stream. */
export class ChannelWriter {
  readonly #channel: string;
  readonly #link: WriterLink;
  /** The newest chunks, oldest first. Each promise resolves once its chunk is stored. */
  readonly #chunks: Promise<unknown>[] = [];
  #controller!: { error(reason: unknown): void };
  #timer: ReturnType<typeof setInterval> | undefined;
  #lastHeartbeat: Promise<void> = Promise.resolve();
  /** The writer is ending the channel itself, so `ended` is no longer a failure. */
  #isEnding = false;
  /** Nodes end a channel only if they have had a heartbeat. A proxy may accept none. */
  #isWatched = false;
  #hasStored = false;
  /** Set once the channel is known to have ended. Resolves with the error for the app. */
  #whyEnded: Promise<unknown> | undefined;

  constructor(channel: string, link: WriterLink) {
    this.#channel = channel;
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
    // the libraries of model providers yield `undefined` for an event without text
    if (chunk === undefined) return;
    try {
      const stored = this.#link
        .append(chunk, PUBLIC_LIMITS.dataBytesMax)
        .catch((error: unknown) => this.#explain(error));
      stored.then(
        () => (this.#hasStored = true),
        (error: unknown) => this.#fail(error),
      );
      this.#chunks.push(stored);
    } catch (error) {
      if (codeOf(error) !== 'too-large') {
        this.#fail(error);
        throw error;
      }
      const halves = halvesOf(chunk);
      if (halves === undefined) return this.#writeLarge(chunk);
      for (const half of halves) if (!this.#isEnding) await this.write(half);
    }
    if (this.#chunks.length > IN_FLIGHT_MAX) await this.#chunks.shift();
  }

  /** Waits for the answer, because the nodes may refuse the chunk, and later ones must not be stored without it. */
  async #writeLarge(chunk: unknown): Promise<void> {
    try {
      await this.#link.append(chunk).catch((error: unknown) => this.#explain(error));
      this.#hasStored = true;
    } catch (error) {
      this.#fail(error);
      throw error;
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#chunks);
    await this.#end(null, true);
  }

  /** Succeeds if the channel has already ended, because an error would replace the reason with which the pipe rejects. */
  async abort(reason: unknown): Promise<void> {
    await this.#end(reasonOf(reason), 'error').catch((error: unknown) => {
      if (this.#whyEnded === undefined) throw error;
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
      if (this.#whyEnded !== undefined) await this.#leaveEnded();
      else clearInterval(this.#timer);
      throw error;
    }
  }

  /** Aborts the pipe, and ends the channel with an error, so that readers do not wait for more. */
  #fail(error: unknown): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#controller.error(error);
    if (this.#whyEnded !== undefined) void this.#leaveEnded();
    else this.abort(error).catch(() => undefined);
  }

  /**
   * Apps take `ended` for a deliberate stop, but the error of a publish cannot tell. It is also `ended` if the nodes gave
   * up on this writer, and it is `unknown` if the chunk was being retried when a user stopped the stream.
   */
  async #explain(error: unknown): Promise<never> {
    if (codeOf(error) === 'ended') this.#whyEnded ??= this.#askWhyEnded(error);
    if (codeOf(error) === 'unknown' && this.#whyEnded === undefined) await this.#heartbeat().catch(() => undefined);
    throw (await this.#whyEnded) ?? error;
  }

  /** If no node answers, the result is that failure, so that the app does not mistake an unfinished job for a stopped one. */
  async #askWhyEnded(ended: unknown): Promise<unknown> {
    let answer: unknown;
    for (let i = 0; i < WHY_ENDED_TRIES; i++) {
      answer = await this.#link.heartbeat().then(
        () => ended,
        (refusal: unknown) => refusal,
      );
      if (FINAL_ERRORS.includes(codeOf(answer))) return answer;
    }
    return this.#isWatched ? answer : ended;
  }

  async #heartbeat(): Promise<void> {
    try {
      await this.#link.heartbeat();
      this.#isWatched = true;
    } catch (error) {
      if (codeOf(error) === 'ended') this.#whyEnded ??= Promise.resolve(error);
      throw error;
    }
  }

  #sendHeartbeat(): Promise<void> {
    this.#lastHeartbeat = this.#heartbeat().catch((error: unknown) => {
      if (FINAL_ERRORS.includes(codeOf(error))) this.#fail(error);
    });
    return this.#lastHeartbeat;
  }

  /** Apps ignore `ended`, which they take for a stop, so a reused channel would go unnoticed without the warning. */
  #leaveEnded(): Promise<void> {
    if (!this.#isWatched && !this.#hasStored) {
      const name = JSON.stringify(this.#channel);
      console.warn(
        'halod: %s',
        `nothing was written to ${name}, which had already ended; use a new channel for each stream and each retry`,
      );
    }
    return this.#leave();
  }

  #leave(): Promise<void> {
    clearInterval(this.#timer);
    return briefly(Promise.all([this.#lastHeartbeat, this.#whyEnded]).then(() => this.#link.leave()));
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

/** Readers see the reason. Only a text or a `HalodError` is meant for them; other errors may come from a provider or a database, and name an account. */
function reasonOf(reason: unknown): string {
  const text = reason instanceof HalodError ? reason.message : reason;
  if (typeof text === 'string') return text.slice(0, REASON_CHARACTERS_MAX);
  return reason === undefined ? 'aborted' : 'the stream has failed';
}

/** Only text and bytes can be split. */
function halvesOf(chunk: unknown): unknown[] | undefined {
  if (chunk instanceof ArrayBuffer) return halvesOf(new Uint8Array(chunk));
  if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return undefined;
  const middle = Math.floor(chunk.length / 2);
  const splitsCharacter = typeof chunk === 'string' && chunk.codePointAt(middle - 1)! > 0xffff;
  const at = splitsCharacter ? middle - 1 : middle;
  return at > 0 ? [chunk.slice(0, at), chunk.slice(at)] : undefined;
}
