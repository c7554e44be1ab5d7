/**
 * Publishers that never pause, and a reader of every kind that stays for the whole run: subscriptions and patterns over each
 * transport, `consume`, and Centrifugo's client. So each fault meets a reader that has something to wait for.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Centrifuge } from 'centrifuge';
import { publisher } from '../../../lib/client/index.js';
import type { ConsumeOptions } from '../../../lib/wire/client/groups.js';
import type { WireMessage } from '../../../lib/wire/messages.js';
import type { Callers } from '../../../test/sim/model/callers.js';
import { NEVER, type ReaderRecord, textsIn, type WorkerLease } from '../../../test/sim/model/history.js';
import { activate, eventsOf, gapOf, newReadings, record } from '../../../test/sim/model/seen-items.js';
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
/** `consume` does not say when an acknowledgement is confirmed, so the model assumes that this takes no longer. */
const ACKNOWLEDGED_MS = 10_000;
const WORKERS = 2;
/** Longer than two leases, so it runs once only if they are renewed. */
const LONG_JOB = { share: 0.03, ms: 18_000 } as const;

export class SteadyUsers {
  /** By user. */
  readonly clients = new Map<string, LibraryApi>();
  readonly #urls: readonly string[];
  readonly #callers: Callers;
  readonly #random: SeededRandom;
  readonly #closers: (() => unknown)[] = [];
  readonly #calm = new AbortController();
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
    this.#calm.abort();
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
    const readings = newReadings({ user, by }, STEADY_CHANNELS, performance.now());
    this.#callers.history.readings.push(...readings);
    return readings;
  }

  /** It has a client of its own, which no channel causes to move. */
  #readPattern(transport: (typeof TRANSPORTS)[number]): void {
    const user = `pattern-${transport}`;
    const readings = this.#begin(user, 'pattern');
    this.#connect(user, transport)
      .client.subscribe({ match: MATCH })
      .on('subscribed', () => activate(readings, performance.now()))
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
    const options: ConsumeOptions = {
      onGap: ({ channel, reason }) =>
        record(readings, channel ?? '', gapOf(channel ?? '', reason), { at: performance.now() }),
      onError: ({ message }) => this.#callers.history.errors.push({ user, at: performance.now(), code: message }),
    };
    for (let i = 0; i < WORKERS; i++) {
      const app = publisher(this.#urls);
      this.#closers.push(() => app.close());
      const worker = app.consume(
        'steady',
        { match: MATCH },
        (m, { signal }) => this.#handle(`worker ${i}`, readings, m, signal),
        options,
      );
      void worker.ready().then(() => activate(readings, performance.now()));
    }
  }

  /** These workers never die, so a message may only come again if its handler was aborted. */
  async #handle(
    worker: string,
    readings: readonly ReaderRecord[],
    message: WireMessage,
    signal: AbortSignal,
  ): Promise<void> {
    const { channel } = message;
    const from = performance.now();
    const lease: WorkerLease = { endsAt: NEVER };
    record(readings, channel, eventsOf(message), { at: from, lease });
    if (this.#random.chance(LONG_JOB.share)) {
      const ends = AbortSignal.any([signal, this.#calm.signal]);
      await pause(LONG_JOB.ms, undefined, { signal: ends }).catch(() => undefined);
      readings.find((reading) => reading.channel === channel)!.pauses!.push({ from, to: performance.now() });
    }
    const to = performance.now();
    if (signal.aborted) lease.endsAt = to;
    else lease.finishedAt = to + ACKNOWLEDGED_MS;
    this.#callers.history.jobs.push({ worker, channel, from, to, lostAt: signal.aborted ? to : undefined });
  }
}

function subscribe(client: Centrifuge, reading: ReaderRecord): void {
  const { channel, events } = reading;
  client
    .newSubscription(channel, RESUBSCRIBE_DELAYS)
    .on('subscribed', ({ wasRecovering, recovered }) => {
      activate([reading], performance.now());
      if (wasRecovering && !recovered) events.push({ at: performance.now(), type: 'gap', reason: 'recovered: false' });
    })
    .on('publication', ({ data }) => {
      for (const text of textsIn(data)) events.push({ at: performance.now(), type: 'message', text, id: text });
    })
    .subscribe();
}
