/**
 * Readers of a pattern and the workers of a group, as apps with plain HTTP are: they keep nothing but a position or a receipt, ask
 * any node, and ask another if they get no answer. What they get is recorded for each channel, like a subscription's events.
 */

import type { SeededRandom } from '../world-random.js';
import { NEVER, type Period, type ReaderEvent, type ReaderRecord, type UserHistory } from './history.js';
import { record, type SeenItem } from './seen-items.js';

/** The calls to one node. `done` gets undefined after an error, and may never be called. */
export interface PatternApi {
  readPattern(match: string, after: string, done: (page?: { items: SeenItem[]; position: string }) => void): void;
  putGroup(match: string, done: (isStored?: true) => void): void;
  next(limit: number, done: (batch?: { items: SeenItem[]; receipt: string }) => void): void;
  acknowledge(receipt: string, done: (isStored?: true) => void): void;
}

export interface ManyPorts {
  now(): number;
  after(ms: number, run: () => void): void;
  /** Any whole number stands for some node. */
  api(number: number): PatternApi;
}

/** APIs create the group with this lease, and let calls wait this long for messages. */
export const LEASE_MS = 4_000;
export const WAIT_MS = 2_000;
const ATTEMPT_MS = WAIT_MS + 2_000;
const RETRY_MS = 200;
const WORKERS = 2;
/** docs/workers.md: a message may be handed out for this long after its deletion. */
const GROUP_STALE_MS = 1_000;

/** A reader or a worker. It stays at a node for as long as that answers. */
interface App {
  readonly readings: readonly ReaderRecord[];
  readonly pauses: Period[];
  node: number;
}

export class ManyReaders {
  readonly #ports: ManyPorts;
  readonly #history: UserHistory;
  readonly #random: SeededRandom;
  readonly #match: string;
  readonly #channels: readonly string[];
  readonly #readings: ReaderRecord[] = [];
  /** Readers no longer pause, and workers no longer crash. */
  #isCalm = false;
  #hasEnded = false;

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
    this.#read({ ...this.#begin('pattern'), restarts }, after);
  }

  /** Its workers begin `idleMs` after the group exists. */
  addGroup(idleMs = 0): void {
    const app = this.#begin('group');
    this.#ask<true>(
      app,
      (api, done) => api.putGroup(this.#match, done),
      () => {
        const now = this.#ports.now();
        for (const reading of app.readings) Object.assign(reading, { subscribedAt: now, beganAt: now + idleMs });
        this.#pause(app, idleMs, () => {
          for (let i = 0; i < WORKERS; i++) this.#work({ ...app, node: app.node + i });
        });
      },
    );
  }

  calmDown(): void {
    this.#isCalm = true;
  }

  end(): void {
    this.#hasEnded = true;
    for (const reading of this.#readings) reading.endedAt = this.#ports.now();
  }

  #begin(by: 'pattern' | 'group'): App {
    const pauses: Period[] = [];
    const times = { calledAt: this.#ports.now(), subscribedAt: NEVER, endedAt: NEVER };
    const user = by === 'group' ? 'a group' : 'a reader of a pattern';
    const readings = this.#channels.map((channel) => ({
      user,
      channel,
      by,
      ...times,
      pauses,
      movedAt: [],
      events: [],
    }));
    this.#readings.push(...readings);
    this.#history.readings.push(...readings);
    return { readings, pauses, node: this.#random.below(60) };
  }

  #pause({ pauses }: App, ms: number, then: () => void): void {
    const pause = { from: this.#ports.now(), to: NEVER };
    pauses.push(pause);
    this.#ports.after(ms, () => {
      pause.to = this.#ports.now();
      then();
    });
  }

  #read(app: App & { readonly restarts: number }, after: string): void {
    const random = this.#random;
    let askedAt = 0;
    this.#ask<{ items: SeenItem[]; position: string }>(
      app,
      (api, done) => {
        askedAt = this.#ports.now();
        api.readPattern(this.#match, after, done);
      },
      ({ items, position }) => {
        for (const reading of app.readings) reading.subscribedAt = Math.min(reading.subscribedAt, this.#ports.now());
        // its process ends in the middle of a page, and the next one continues elsewhere after a while
        const restarts = !this.#isCalm && items.length > 0 && random.chance(app.restarts);
        const taken = restarts ? items.slice(0, 1 + random.below(items.length)) : items;
        this.#record(app, taken, { currentAt: askedAt });
        if (!restarts) return this.#ports.after(1, () => this.#read(app, position));
        app.node++;
        this.#pause(app, random.pick([1, 300, 3_000]), () => this.#read(app, taken.at(-1)!.position));
      },
    );
  }

  #work(app: App): void {
    const random = this.#random;
    const again = (): void => this.#work(app);
    let askedAt = 0;
    this.#ask<{ items: SeenItem[]; receipt: string }>(
      app,
      (api, done) => {
        askedAt = this.#ports.now();
        api.next(random.pick([1, 3, 100]), done);
      },
      ({ items, receipt }) => {
        if (items.length === 0) return again();
        if (!this.#isCalm && random.chance(0.02)) return this.#pause(app, RETRY_MS, again);
        const workMs = this.#isCalm ? 1 : random.pick([1, 1, 50]);
        const from = this.#ports.now();
        const lease = { endsAt: askedAt + LEASE_MS };
        this.#record(app, items, { currentAt: askedAt - GROUP_STALE_MS, lease });
        for (const channel of new Set(items.map((item) => item.channel)))
          this.#history.jobs.push({ channel, from, to: Math.min(from + workMs, lease.endsAt) });
        const onAcknowledged = (): void => {
          if (this.#ports.now() < lease.endsAt) lease.endsAt = NEVER;
          again();
        };
        this.#ports.after(workMs, () =>
          this.#ask<true>(app, (api, done) => api.acknowledge(receipt, done), onAcknowledged),
        );
      },
    );
  }

  #record({ readings }: App, items: readonly SeenItem[], more: Pick<ReaderEvent, 'currentAt' | 'lease'>): void {
    const at = this.#ports.now();
    for (const { channel, events } of items) record(readings, channel, events, { ...more, at });
  }

  /** Asks one node after the other until one answers. */
  #ask<T>(app: App, call: (api: PatternApi, done: (answer?: T) => void) => void, then: (answer: T) => void): void {
    if (this.#hasEnded) return;
    let isOver = false;
    const done = (answer?: T): void => {
      if (isOver || this.#hasEnded) return;
      isOver = true;
      if (answer !== undefined) return then(answer);
      app.node++;
      for (const reading of app.readings) reading.movedAt?.push(this.#ports.now());
      this.#ports.after(RETRY_MS, () => this.#ask(app, call, then));
    };
    this.#ports.after(ATTEMPT_MS, done);
    call(this.#ports.api(app.node), done);
  }
}
