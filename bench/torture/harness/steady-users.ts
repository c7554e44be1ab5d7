/**
 * Publishers that never pause, and a reader of every kind that stays for the whole run: subscriptions and patterns over each
 * transport, `consume`, and Centrifugo's client. So each fault meets a reader that has something to wait for.
 */

import type { Centrifuge } from 'centrifuge';
import { publisher } from '../../../lib/client/index.js';
import type { Callers } from '../../../test/sim/model/callers.js';
import { NEVER, type ReaderRecord, textsIn } from '../../../test/sim/model/history.js';
import { eventsOf, gapOf, record } from '../../../test/sim/model/seen-items.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import { Addresses } from '../clients/addresses.js';
import { balancedCentrifuge, RESUBSCRIBE_DELAYS } from '../clients/centrifugo-reader.js';
import { LibraryApi, TRANSPORTS } from './apis.js';

export const STEADY_CHANNELS = Array.from({ length: 8 }, (_, i) => `usual:steady:${i}`);
const MATCH = 'usual:steady:*';
const PULSE_MS = 400;
/** This share of the messages goes to users who are never connected. */
const ABSENT = { share: 0.2, users: 8 } as const;
/** No other write has such a number. */
const NUMBERS_FROM = 6_000_000;
const WORKERS = 2;

export class SteadyUsers {
  /** By user. */
  readonly clients = new Map<string, LibraryApi>();
  readonly #urls: readonly string[];
  readonly #callers: Callers;
  readonly #random: SeededRandom;
  readonly #closers: (() => unknown)[] = [];
  #timer: NodeJS.Timeout | undefined;
  #number = NUMBERS_FROM;

  constructor(urls: readonly string[], callers: Callers, random: SeededRandom) {
    this.#urls = urls;
    this.#callers = callers;
    this.#random = random;
  }

  start(): void {
    for (const transport of TRANSPORTS) {
      this.#connect(transport, transport);
      for (const channel of STEADY_CHANNELS)
        this.#callers.perform({ kind: 'join', user: transport, channel, after: 'now' });
      this.#readPattern(transport);
    }
    for (const first of this.#urls.keys()) this.#readWithCentrifuge(first);
    this.#consume();
    this.#timer = setInterval(() => this.#publish(), PULSE_MS);
  }

  calmDown(): void {
    clearInterval(this.#timer);
  }

  async close(): Promise<void> {
    await Promise.all(this.#closers.map((close) => close()));
  }

  #publish(): void {
    const random = this.#random;
    const number = ++this.#number;
    const isToAbsent = random.chance(ABSENT.share);
    const channel = isToAbsent ? `@absent${random.below(ABSENT.users)}` : random.pick(STEADY_CHANNELS);
    const app = { user: '', node: random.below(60), id: `${number}` };
    const caller = isToAbsent || random.chance(0.5) ? app : { user: random.pick(TRANSPORTS) };
    this.#callers.perform({ kind: 'publish', number, channel, bytes: 16, ...caller });
  }

  #connect(user: string, transport: (typeof TRANSPORTS)[number]): LibraryApi {
    const api = new LibraryApi(this.#urls, { user, transport }, this.#callers.history);
    this.clients.set(user, api);
    this.#closers.push(() => api.client.close());
    return api;
  }

  #begin(user: string, by: NonNullable<ReaderRecord['by']>): ReaderRecord[] {
    const times = { calledAt: performance.now(), subscribedAt: NEVER, endedAt: NEVER };
    const readings = STEADY_CHANNELS.map((channel) => ({ user, by, channel, ...times, pauses: [], events: [] }));
    this.#callers.history.readings.push(...readings);
    return readings;
  }

  /** It has a client of its own, which no channel causes to move. */
  #readPattern(transport: (typeof TRANSPORTS)[number]): void {
    const user = `pattern-${transport}`;
    const readings = this.#begin(user, 'pattern');
    this.#connect(user, transport)
      .client.subscribe({ match: MATCH })
      .on('subscribed', () => activate(readings))
      .on('message', (message) => record(readings, message.channel, eventsOf(message), { at: performance.now() }))
      .on('gap', ({ channel, reason }) => record(readings, channel, gapOf(channel, reason), { at: performance.now() }));
  }

  #readWithCentrifuge(first: number): void {
    const user = `centrifugo-${first}`;
    const client = balancedCentrifuge(new Addresses(this.#urls, first), 'json');
    client.on('connecting', ({ code }) =>
      this.#callers.history.errors.push({ user, at: performance.now(), code: `${code}` }),
    );
    for (const reading of this.#begin(user, 'centrifugo')) subscribe(client, reading);
    client.connect();
    this.#closers.push(() => client.disconnect());
  }

  #consume(): void {
    const user = 'consume';
    const readings = this.#begin(user, 'group');
    const { history } = this.#callers;
    for (let i = 0; i < WORKERS; i++) {
      const app = publisher(this.#urls);
      this.#closers.push(() => app.close());
      const worker = app.consume(
        'steady',
        { match: MATCH },
        async (message) => {
          record(readings, message.channel, eventsOf(message), { at: performance.now() });
        },
        {
          onGap: ({ channel, reason }) =>
            record(readings, channel ?? '', gapOf(channel ?? '', reason), { at: performance.now() }),
          onError: (error) => history.errors.push({ user, at: performance.now(), code: error.message }),
        },
      );
      void worker.ready().then(() => activate(readings));
    }
  }
}

function activate(readings: readonly ReaderRecord[]): void {
  for (const reading of readings) reading.subscribedAt = Math.min(reading.subscribedAt, performance.now());
}

function subscribe(client: Centrifuge, reading: ReaderRecord): void {
  const { channel, events } = reading;
  client
    .newSubscription(channel, RESUBSCRIBE_DELAYS)
    .on('subscribed', ({ wasRecovering, recovered }) => {
      activate([reading]);
      if (wasRecovering && !recovered) events.push({ at: performance.now(), type: 'gap', reason: 'recovered: false' });
    })
    .on('publication', ({ data }) => {
      for (const text of textsIn(data)) events.push({ at: performance.now(), type: 'message', text, id: text });
    })
    .subscribe();
}
