/** The calls of the model's users (test/sim/model) to real nodes: with halod's client over every transport, and with plain HTTP. */

import type { ErrorBody } from '../../../lib/base/errors.js';
import {
  type Client,
  connect,
  type HalodError,
  type Message,
  type OutboxStorage,
  type Subscription,
} from '../../../lib/client/index.js';
import {
  type ChannelApi,
  type ClientApi,
  itemOf,
  NO_CONNECTION,
  READ_LIMIT,
  type ReadKind,
  type WriteAnswer,
} from '../../../test/sim/model/callers.js';
import { type ReaderRecord, textsIn, type UserHistory, type Write } from '../../../test/sim/model/history.js';

export const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;
const REQUEST_TIMEOUT_MS = 40_000;

/** The data and the options of a publish, as a user writes them. */
function publishOf(write: Write) {
  const { channel: _, data, kind, while: __, ...options } = itemOf(write);
  const more = { ...(write.isBound && { while: 'connected' as const }), ...(kind === 'end' && { end: true as const }) };
  return { data: JSON.parse(data) as unknown, options: { ...options, ...more } };
}

const textsOf = ({ messages }: { readonly messages: readonly { readonly data: unknown }[] }): string[] =>
  messages.flatMap(({ data }) => textsIn(data));

interface Login {
  readonly user: string;
  readonly transport: (typeof TRANSPORTS)[number];
  readonly outbox?: OutboxStorage;
}

export class LibraryApi implements ClientApi {
  readonly client: Client;
  readonly #subscriptions = new Map<string, Subscription>();
  readonly #readings: ReaderRecord[] = [];

  constructor(urls: readonly string[], { user, transport, outbox }: Login, { errors, clientStates }: UserHistory) {
    this.client = connect(urls, { user, transports: [transport], outbox });
    this.client.on('error', (error) => errors.push({ user, at: performance.now(), code: (error as HalodError).code }));
    this.client.on('state', (state) => {
      // a user has a client for each round, which only its channels tell apart
      const [channel] = this.#subscriptions.keys();
      clientStates.push({ user, at: performance.now(), state: JSON.stringify({ ...state, transport, channel }) });
      for (const reading of this.#readings) reading.movedAt?.push(performance.now());
    });
  }

  write(write: Write, done: (answer: WriteAnswer) => void): void {
    const { data, options } = publishOf(write);
    this.client.publish(write.channel, data, options).then(done, (error: HalodError) => done(error));
  }

  read(kind: ReadKind, channel: string, done: (texts: string[]) => void): void {
    this.client.history(channel, { limit: READ_LIMIT, ...(kind === 'state' && { after: kind }) }).then(
      (answer) => done(textsOf(answer)),
      () => undefined,
    );
  }

  join(reading: ReaderRecord, after: string): void {
    const subscription = this.client.subscribe(reading.channel, { after, state: true });
    this.#subscriptions.set(reading.channel, subscription);
    this.#readings.push(reading);
    const { events } = reading;
    const onMessage = ({ id, data, user }: Message): void => {
      for (const text of textsIn(data)) events.push({ at: performance.now(), type: 'message', text, id, user });
    };
    subscription.on('message', onMessage).on('edited', onMessage);
    subscription.on('deleted', ({ id, user }) => events.push({ at: performance.now(), type: 'deleted', id, user }));
    subscription.on('gap', ({ reason }) => events.push({ at: performance.now(), type: 'gap', reason }));
    subscription.on('subscribed', () => {
      reading.subscribedAt = Math.min(reading.subscribedAt, performance.now());
    });
    subscription.on('close', () => {
      reading.endedAt = Math.min(reading.endedAt, performance.now());
    });
  }

  leave(channel: string): void {
    this.#subscriptions.get(channel)!.close();
  }

  stateOf(channel: string): string[] {
    return [...this.#subscriptions.get(channel)!.state.values()].flatMap(textsIn);
  }
}

export class HttpApi implements ChannelApi {
  readonly #url: string;
  readonly #outages: Readonly<UserHistory['outages']>;

  constructor(url: string, outages: Readonly<UserHistory['outages']> = []) {
    this.#url = url;
    this.#outages = outages;
  }

  write(write: Write, done: (answer: WriteAnswer) => void): void {
    const { kind, channel, user, target, sender } = write;
    const { data, options } = publishOf(write);
    const body = JSON.stringify({ channel, data, ...options, ...(user !== '' && { as: user }) });
    const sentAt = performance.now();
    // docs/overload.md: a slow node makes others refuse requests, and callers must retry. The model's callers would
    // give up, because they take `overloaded` for the refusal of a full group.
    const isBackpressure = (error?: ErrorBody): boolean =>
      error?.code === 'overloaded' && this.#outages.some(({ kind, to }) => kind === 'stalled' && to >= sentAt);
    const answer =
      kind === 'delete' || kind === 'clear'
        ? this.#fetch(
            `history?${new URLSearchParams({ channel, ...(target && { id: target }), ...(sender && { as: sender }) })}`,
            'DELETE',
          )
        : this.#fetch('publish', 'POST', body);
    answer
      .then((response) => response.json() as Promise<{ readonly id: string; readonly error?: ErrorBody }>)
      .then(
        ({ id, error }) => done(isBackpressure(error) ? NO_CONNECTION : (error ?? { id })),
        (error: { readonly cause?: { readonly code?: string } }) =>
          done(error.cause?.code === 'ECONNREFUSED' ? NO_CONNECTION : { code: 'timeout', retry: true }),
      );
  }

  read(kind: ReadKind, channel: string, done: (texts: string[]) => void): void {
    this.texts(kind, channel).then(done, () => undefined);
  }

  async texts(kind: ReadKind, channel: string): Promise<string[]> {
    const name = encodeURIComponent(channel);
    if (kind === 'state') return textsIn(await this.#get(`state/${name}`));
    return textsOf(JSON.parse(await this.#get(`history/${name}?limit=${READ_LIMIT}`)));
  }

  async backup(): Promise<string[]> {
    return textsIn(await this.#get('backup'));
  }

  async #get(path: string): Promise<string> {
    const response = await this.#fetch(path);
    const content = await response.text();
    if (!response.ok) throw new Error(`GET ${path}: ${content}`);
    return content;
  }

  #fetch(path: string, method = 'GET', body?: string): Promise<Response> {
    const content = body === undefined ? {} : { body, headers: { 'content-type': 'application/json' } };
    return fetch(`${this.#url}/v1/${path}`, { method, ...content, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  }
}
