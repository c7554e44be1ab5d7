/**
 * A channel as a `WritableStream`, for example for the answer of a language model or the log of a job. Text or bytes that
 * arrive together share a message, and any other chunk has its own. Closing or aborting the stream ends the channel. While it is
 * open, the writer sends heartbeats: see node/services/streams/writers.ts.
 */
import { HalodError } from '../base/errors.js';
import { PUBLIC_LIMITS } from '../base/public-limits.js';
import { Batcher, FITTING_LENGTH_MAX } from './batcher.js';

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
/** Maximum number of messages in flight. It slows down the source to the rate at which they are stored. */
const IN_FLIGHT_MAX = 64;
/** The heartbeat errors that end the stream. Any other error may be temporary, or come from a node that is too old for heartbeats. */
const FINAL_ERRORS: readonly string[] = ['ended', 'aborted', 'forbidden', 'unauthorized'];
/** The first try may use a connection that the node closed while this process was stalled. */
const WHY_ENDED_TRIES = 2;

/** The sink of the stream. */
export class ChannelWriter {
  readonly #channel: string;
  readonly #link: WriterLink;
  /** The newest messages, oldest first. Each promise resolves once its message is stored. */
  readonly #messages: Promise<unknown>[] = [];
  /** Invariant: chunks wait in at most one of these two, so they keep their order. */
  readonly #text = new Batcher<string>((texts) => this.#appendBatch(texts.join('')));
  readonly #bytes = new Batcher<Uint8Array>((parts) => this.#appendBatch(concat(parts)));
  /** The first half of a surrogate pair that ended the last text. It waits for the second, because UTF-8 cannot encode it alone. */
  #halfCharacter = '';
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

  write(chunk: unknown): Promise<void> {
    if (typeof chunk !== 'string') return this.#write(chunk);
    const text = this.#halfCharacter + chunk;
    const end = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.length - 1 : text.length;
    this.#halfCharacter = text.slice(end);
    return this.#write(text.slice(0, end));
  }

  async #write(chunk: unknown): Promise<void> {
    // the libraries of model providers yield these for an event without text, which must not delay the first word
    if (chunk === undefined || chunk === '') return;
    if (typeof chunk === 'string' && chunk.length <= FITTING_LENGTH_MAX) {
      this.#bytes.flush();
      this.#text.add(chunk);
    } else if (chunk instanceof Uint8Array && chunk.length <= FITTING_LENGTH_MAX) {
      this.#text.flush();
      // a copy, because the app may reuse its buffer while the chunk waits
      this.#bytes.add(new Uint8Array(chunk));
    } else {
      this.#flush();
      await this.#writeUnbatched(chunk);
    }
    while (this.#messages.length > IN_FLIGHT_MAX) await this.#messages.shift();
  }

  #flush(): void {
    this.#text.flush();
    this.#bytes.flush();
  }

  /** After a failure the batch is dropped, because it could follow a hole in the text. */
  async #appendBatch(data: string | Uint8Array): Promise<void> {
    if (!this.#isEnding) await this.#track(new Promise((resolve) => resolve(this.#link.append(data))));
  }

  #track(appended: Promise<unknown>): Promise<unknown> {
    const stored = appended.catch((error: unknown) => this.#explain(error));
    stored.then(
      () => (this.#hasStored = true),
      (error: unknown) => this.#fail(error),
    );
    this.#messages.push(stored);
    return stored;
  }

  async #writeUnbatched(chunk: unknown): Promise<void> {
    try {
      void this.#track(this.#link.append(chunk, PUBLIC_LIMITS.dataBytesMax));
    } catch (error) {
      if (codeOf(error) !== 'too-large') {
        this.#fail(error);
        throw error;
      }
      const halves = halvesOf(chunk);
      if (halves === undefined) return this.#writeLarge(chunk);
      for (const half of halves) if (!this.#isEnding) await this.#write(half);
    }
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
    this.#flush();
    if (this.#halfCharacter) await this.#appendBatch(this.#halfCharacter);
    await Promise.all(this.#messages);
    await this.#end(null, true);
  }

  /** Succeeds if the channel has already ended, because an error would replace the reason with which the pipe rejects. */
  async abort(reason: unknown): Promise<void> {
    this.#flush();
    await this.#end(reasonOf(reason), 'error').catch((error: unknown) => {
      if (this.#whyEnded === undefined) throw error;
    });
  }

  async #end(data: string | null, end: true | 'error'): Promise<void> {
    this.#isEnding = true;
    await Promise.allSettled(this.#messages);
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
  // a reason that is too large for a message would leave the channel open
  if (typeof text === 'string') return text.slice(0, FITTING_LENGTH_MAX);
  return reason === undefined ? 'aborted' : 'the stream has failed';
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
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
