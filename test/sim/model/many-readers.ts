/**
 * Readers of a pattern and the workers of a group, as apps with plain HTTP are: they keep nothing but a position or a receipt, ask
 * any node, and ask another if they get no answer. What they get is recorded for each channel, like a subscription's events.
 */

import type { WhenFull } from '../../../lib/wire/client/groups.js';
import type { SeededRandom } from '../world-random.js';
import type { ReaderRecord, UserHistory } from './history.js';
import { type GroupPlan, HttpApp, type ManyPorts, type SeenPage, WAIT_MS } from './http-app.js';
import { HttpWorker, LEASE_MS } from './http-worker.js';
import { activate, newReadings, record } from './seen-items.js';

export interface GroupHabits {
  readonly renews: boolean;
  /** The workers begin this long after the group exists. */
  readonly idleMs: number;
  readonly whenFull: WhenFull;
  /** Set if the group also reads the channels of failing jobs, which then wait this long for a retry. */
  readonly backoffMs?: number | undefined;
  readonly delayMs?: number | undefined;
  /** For each worker, the numbers of the only nodes that it asks. By default it asks all. */
  readonly nodesOfWorkers?: readonly (readonly number[])[] | undefined;
}

const WORKERS = 2;
/** The default, for which workers that renew must never have to wait. */
const GROUP_LEASE_MS = 30_000;

export class ManyReaders {
  readonly #ports: ManyPorts;
  readonly #history: UserHistory;
  readonly #random: SeededRandom;
  readonly #match: string;
  readonly #channels: readonly string[];
  readonly #readings: ReaderRecord[] = [];
  #readers = 0;
  /** Readers no longer pause, and workers no longer crash. */
  #isCalm = false;

  /** `channels`: all that match. */
  constructor(
    ports: ManyPorts,
    history: UserHistory,
    random: SeededRandom,
    match: string,
    channels: readonly string[],
  ) {
    this.#ports = ports;
    this.#history = history;
    this.#random = random;
    this.#match = match;
    this.#channels = channels;
  }

  /** `restarts`: the share of the pages in the middle of which it restarts. */
  addReader(after: 'now' | 'start', restarts = 0.15): void {
    const user = `reader ${++this.#readers} of a pattern`;
    this.#read(this.#newApp(this.#begin({ user, by: 'pattern' })), after, restarts);
  }

  addGroup({ renews, idleMs, whenFull, backoffMs, delayMs, nodesOfWorkers }: GroupHabits): void {
    const [ports, random] = [this.#ports, this.#random];
    const readings = this.#begin({ user: 'a group', by: 'group', refuses: whenFull === 'refuse', delayMs });
    const plan: GroupPlan = {
      match: this.#match,
      leaseMs: renews ? GROUP_LEASE_MS : LEASE_MS.fixed,
      whenFull,
      ...(backoffMs !== undefined && { match: '*', backoffMs }),
      ...(delayMs !== undefined && { delayMs }),
    };
    const setup = { ports, random, plan, renews, history: this.#history, isCalm: () => this.#isCalm };
    const startWorkers = (): void => {
      for (const reading of readings) reading.beganAt = ports.now();
      for (let i = 0; i < WORKERS; i++)
        new HttpWorker(this.#newApp(readings, nodesOfWorkers?.[i]), { ...setup, name: `worker ${i}` }).work();
    };
    const app = this.#newApp(readings);
    app.ask<true>(
      (api, done) => api.putGroup(plan, done),
      () => {
        activate(readings, ports.now());
        app.pause(idleMs, startWorkers);
      },
    );
  }

  calmDown(): void {
    this.#isCalm = true;
  }

  end(): void {
    for (const reading of this.#readings) reading.endedAt = this.#ports.now();
  }

  #begin(reader: Pick<ReaderRecord, 'user' | 'by' | 'refuses' | 'delayMs'>): ReaderRecord[] {
    const readings = newReadings(reader, this.#channels, this.#ports.now());
    this.#readings.push(...readings);
    this.#history.readings.push(...readings);
    return readings;
  }

  #newApp(readings: readonly ReaderRecord[], nodes?: readonly number[]): HttpApp {
    const api = (number: number) => this.#ports.api(nodes?.[number % nodes.length] ?? number);
    return new HttpApp({ ...this.#ports, api }, readings, this.#random.below(60));
  }

  #read(app: HttpApp, after: string, restarts: number): void {
    const random = this.#random;
    const onPage = ({ items, position }: SeenPage, currentAt: number): void => {
      const at = this.#ports.now();
      activate(app.readings, at);
      // its process ends in the middle of a page, and the next one continues elsewhere after a while
      const ends = !this.#isCalm && items.length > 0 && random.chance(restarts);
      const taken = ends ? items.slice(0, 1 + random.below(items.length)) : items;
      for (const { channel, events } of taken) record(app.readings, channel, events, { at, currentAt });
      if (!ends) return this.#ports.after(1, () => this.#read(app, position, restarts));
      app.moveOn();
      app.pause(random.pick([1, 300, 3_000]), () => this.#read(app, taken.at(-1)!.position, restarts));
    };
    app.ask((api, done) => api.readPattern(this.#match, after, done), onPage, WAIT_MS);
  }
}
