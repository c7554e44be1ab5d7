/**
 * The publisher for app servers. It sends messages directly to the owner of each channel, many in one frame, and gets an
 * answer for each. For speed, `send` takes one object and one callback. Only `publish` and `publishMany` create promises.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { HalodError } from '../base/errors.js';
import type {
  Addressed,
  DataArgument,
  EndOption,
  KeyOption,
  OptionsArgument,
  SentData,
} from '../wire/channel-types.js';
import { checkKeyOptions } from '../wire/client/key-fields.js';
import type { PublishedResult, PublishOutcome } from '../wire/messages.js';
import { CHUNK_ID_PREFIX, checkChannel, checkUser } from '../wire/names.js';
import { ChannelWriter, type WritableOptions, type WriterLink } from '../writer/channel-writer.js';
import { type ClusterTable, PublisherCore } from './core/publisher-core.js';
import {
  checkOptions,
  connectionOptionsOf,
  itemOf,
  MESSAGE_OPTIONS,
  type PublisherOptions,
  type PublishOptions,
} from './options.js';
import type { Platform } from './platform.js';
import { Runtime, startAgeClock } from './runtime.js';
import { warnOfTokenError } from './token-source.js';
import { hedgedOpen } from './transports/hedged-open.js';
import { headersOf } from './transports/transport.js';
import { loaderOf, TransportSelector } from './transports/transport-selector.js';
import { WriterCalls } from './writer-calls.js';

/** A message together with its channel and options, for `publishMany` and `send`. */
export interface OutgoingMessage extends PublishOptions {
  /** The channel to publish to. */
  readonly channel: string;
  /** A JSON value or bytes, of up to the nodes' `messageSize`, which is 64 KiB by default. */
  readonly data: unknown;
  /** The user whom readers see as the sender. It needs the API key. */
  readonly as?: string | undefined;
}

const OPTION_NAMES: readonly (keyof PublisherOptions)[] = [
  'apiKey',
  'token',
  'getToken',
  'publishDeadlineMs',
  'backoffBaseMs',
  'backoffCapMs',
  'onRefused',
];
const FIELD_NAMES: readonly (keyof OutgoingMessage)[] = ['channel', 'data', 'as', ...MESSAGE_OPTIONS];
const ID_BYTES = 12;

const TABLE_TIMEOUT_MS = 3_000;

export class Publisher {
  readonly #core: PublisherCore;
  readonly #runtime: Runtime;
  readonly #urls: readonly string[];
  readonly #writerCalls: WriterCalls;

  constructor(platform: Platform, urls: string | readonly string[], options: PublisherOptions = {}) {
    checkOptions(options, OPTION_NAMES);
    const { apiKey, getToken, onRefused } = options;
    // where a WebSocket cannot work at all, the publisher uses the transport `poll`, which publishes with POST
    const load = () =>
      loaderOf('websocket', platform, { apiKey })().then(hedgedOpen, loaderOf('poll', platform, { apiKey }));
    const context = { apiKey, parseJson: platform.parseJson, clientAgeMs: startAgeClock() };
    this.#runtime = new Runtime(new TransportSelector([load], context), getToken, warnOfTokenError);
    const connectionOptions = connectionOptionsOf(urls, options);
    this.#urls = connectionOptions.urls;
    this.#writerCalls = new WriterCalls(headersOf({ apiKey }));
    this.#core = new PublisherCore(connectionOptions, {
      ...this.#runtime.ports,
      fetchTable: (url) => void this.#fetchTable(url, apiKey ?? this.#core.token.value),
      onRefused: (error) => {
        this.#runtime.stop();
        onRefused?.(error);
      },
    });
    this.#runtime.start(this.#core);
  }

  /** @internal Vue and Alpine do not wrap a tagged object in a proxy, through which private fields cannot be read. */
  get [Symbol.toStringTag](): string {
    return 'halod';
  }

  /** The number of publishes that have no answer yet, not counting those with `keep: false`. */
  get pending(): number {
    return this.#core.pending;
  }

  /** Returns the URL of the node that owns the channel, if it is known. */
  ownerOf(channel: string): string | undefined {
    return this.#core.ownerOf(channel);
  }

  /**
   * Publishes a message, and resolves once enough nodes have stored it (their option `acks`). It rejects with a
   * `HalodError`.
   */
  publish<C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    channel: C,
    data: DataArgument<C, 'output', End, Key>,
    options: OptionsArgument<Omit<OutgoingMessage, 'channel' | 'data'>, End, Key> = {},
  ): Promise<PublishedResult> {
    return new Promise((resolve, reject) => {
      this.send({ channel, data, ...options }, (outcome) => {
        if ('error' in outcome) reject(new HalodError(outcome.error.code, outcome.error.message));
        else resolve(outcome);
      });
    });
  }

  /**
   * Publishes several messages. It resolves with a result or an `{ error }` for each, in order, and does not reject if
   * one of them fails.
   */
  publishMany<const C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    messages: readonly Addressed<OutgoingMessage, C, End, Key>[],
  ): Promise<PublishOutcome[]> {
    return new Promise((resolve) => {
      const outcomes = new Array<PublishOutcome>(messages.length);
      let unanswered = messages.length;
      if (unanswered === 0) return resolve(outcomes);
      const settle = (i: number, outcome: PublishOutcome): void => {
        outcomes[i] = outcome;
        if (--unanswered === 0) resolve(outcomes);
      };
      messages.forEach((message, i) => {
        try {
          this.send(message, (outcome) => settle(i, outcome));
        } catch (error) {
          if (!(error instanceof HalodError)) throw error;
          settle(i, { error: error.toBody() });
        }
      });
    });
  }

  /**
   * Publishes a message without creating a promise, which is the fastest way. `done` is called once, with the result or
   * the error.
   * @throws HalodError if the message is not valid
   */
  send<const C extends string, End extends EndOption = undefined, Key extends KeyOption = undefined>(
    message: Addressed<OutgoingMessage, C, End, Key>,
    done: (outcome: PublishOutcome) => void,
  ): void {
    this.#send(message, done, this.#core.sender.messageSize);
  }

  #send(message: OutgoingMessage, done: (outcome: PublishOutcome) => void, messageSize: number, ownId?: string): void {
    // a typo in a field about keys, such as `ifabsent`, throws; any other only warns
    checkKeyOptions(message, FIELD_NAMES);
    checkOptions(message, FIELD_NAMES);
    let item = itemOf(message.channel, message.data, message, messageSize);
    // nodes track sequence numbers for each user, so a message on behalf of a user is deduplicated by an id instead
    if (message.as !== undefined)
      item = { ...item, as: message.as, id: item.id ?? ownId ?? this.#runtime.ports.random.name(ID_BYTES) };
    this.#runtime.run((now) => this.#core.publish(item, done, now, ownId));
  }

  /**
   * Returns a stream that publishes its chunks. Text or bytes that arrive together share a message. Closing the stream
   * ends the channel. If the stream is aborted or this process dies, subscribers receive an error. If a user stops the
   * stream, it fails with `ended`. This method needs `apiKey`.
   * @throws HalodError `bad-channel`, `bad-request`
   */
  writable<C extends string>(channel: C, options: WritableOptions = {}): WritableStream<SentData<C, 'output'>> {
    checkChannel(channel);
    checkOptions(options, ['as']);
    return new WritableStream(
      new ChannelWriter(channel, this.#linkTo(channel, checkUser(options.as ?? '') || undefined)),
    );
  }

  #linkTo(channel: string, as: string | undefined): WriterLink {
    const call = async (method: 'PUT' | 'DELETE'): Promise<void> => {
      if (this.#core.isClosed) throw new HalodError('aborted', 'the publisher was closed');
      await this.#writerCalls.call(method, channel, this.#urls.concat(this.ownerOf(channel) ?? []));
    };
    return {
      append: (data, bytesMax = this.#core.sender.messageSize) => {
        // uses `send` instead of `publish`, because an invalid chunk has to throw before the next one is sent
        let done!: (outcome: PublishOutcome) => void;
        const answered = new Promise<PublishOutcome>((resolve) => (done = resolve));
        this.#send({ channel, data, as }, done, bytesMax, CHUNK_ID_PREFIX + this.#runtime.ports.random.name(ID_BYTES));
        return answered.then((outcome) => {
          if ('error' in outcome) throw new HalodError(outcome.error.code, outcome.error.message);
        });
      },
      end: (data, end) => this.publish(channel, data, { as, end }),
      heartbeat: () => call('PUT'),
      leave: () => call('DELETE'),
    };
  }

  /** Unanswered publishes end with an error, so await them first. */
  async close(): Promise<void> {
    this.#core.close();
    this.#runtime.stop();
  }

  /** Closes the publisher at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #fetchTable(url: string, bearer: string | undefined): Promise<void> {
    let table: ClusterTable | undefined;
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), TABLE_TIMEOUT_MS);
    try {
      const headers: Record<string, string> = bearer === undefined ? {} : { authorization: `Bearer ${bearer}` };
      const response = await fetch(`${url}/v1/cluster`, { headers, signal: abort.signal });
      if (response.ok) table = (await response.json()) as ClusterTable;
      // a publisher whose token does not allow it to read the table sends through any node
      else await response.body?.cancel();
    } catch {
      // the core tries the next address
    }
    clearTimeout(timer);
    this.#runtime.run((now) => this.#core.tableFetched(table, now));
  }
}
