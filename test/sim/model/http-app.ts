/** A reader of a pattern or a worker with plain HTTP. It stays at a node for as long as that answers, and then asks the next. */
import type { WhenFull } from '../../../lib/wire/client/groups.js';
import { NEVER, type ReaderRecord } from './history.js';
import type { SeenItem } from './seen-items.js';

/** It gets undefined after an error, and may never be called. */
export type Answered<T> = (answer?: T) => void;

export interface SeenPage {
  readonly items: readonly SeenItem[];
  readonly position: string;
}

export interface SeenBatch {
  readonly items: readonly SeenItem[];
  readonly receipt: string;
}

export interface GroupPlan {
  readonly match: string;
  readonly leaseMs: number;
  readonly whenFull: WhenFull;
  readonly backoffMs?: number;
  readonly delayMs?: number;
}

/** What a worker that renews its leases says about itself. */
export interface RenewalTerms {
  readonly id: string;
  readonly leaseMs: number;
}

/** The calls over one connection to one node. */
export interface PatternApi {
  /** The node's name in outages, if that is known. */
  readonly node?: string;
  readPattern(match: string, after: string, done: Answered<SeenPage>): void;
  putGroup(plan: GroupPlan, done: Answered<true>): void;
  /** `not-found`: the group does not exist. */
  next(limit: number, terms: RenewalTerms | undefined, done: Answered<SeenBatch | 'not-found'>): void;
  renew(batch: SeenBatch, done: Answered<'renewed' | 'lost'>): void;
  /** `failed`: the indexes of the items that have failed. Only the simulator has such jobs. */
  acknowledge(receipt: string, done: Answered<true>, failed: readonly number[]): void;
  hangUp(): void;
}

export interface ManyPorts {
  now(): number;
  after(ms: number, run: () => void): void;
  /** Any whole number stands for some node. */
  api(number: number): PatternApi;
}

/** APIs let `readPattern` and `next` wait this long for messages. */
export const WAIT_MS = 2_000;
const ATTEMPT_MS = 2_000;
const RETRY_MS = 200;

export class HttpApp {
  /** One for each channel. */
  readonly readings: readonly ReaderRecord[];
  readonly #ports: ManyPorts;
  #node: number;

  constructor(ports: ManyPorts, readings: readonly ReaderRecord[], node: number) {
    this.readings = readings;
    this.#ports = ports;
    this.#node = node;
  }

  /** Asks one node after the other until one answers. `askedAt` and `node` are those of the last attempt. */
  ask<T>(
    call: (api: PatternApi, done: Answered<T>) => void,
    then: (answer: T, askedAt: number, node: string | undefined) => void,
    waitMs = 0,
  ): void {
    if (this.#hasEnded) return;
    const [api, askedAt] = [this.#ports.api(this.#node), this.#ports.now()];
    let isOver = false;
    const done = (answer?: T): void => {
      if (isOver || this.#hasEnded) return;
      isOver = true;
      if (answer !== undefined) return then(answer, askedAt, api.node);
      api.hangUp();
      this.moveOn();
      this.#ports.after(RETRY_MS, () => this.ask(call, then, waitMs));
    };
    this.#ports.after(waitMs + ATTEMPT_MS, done);
    call(api, done);
  }

  moveOn(): void {
    this.#node++;
    for (const reading of this.readings) reading.movedAt?.push(this.#ports.now());
  }

  /** Until the returned function is called, it is the app's own fault if it gets nothing. */
  beginPause(): () => void {
    const pause = { from: this.#ports.now(), to: NEVER };
    for (const reading of this.readings) reading.pauses?.push(pause);
    return () => {
      pause.to = this.#ports.now();
    };
  }

  pause(ms: number, then: () => void): void {
    const endPause = this.beginPause();
    this.#ports.after(ms, () => {
      endPause();
      then();
    });
  }

  get #hasEnded(): boolean {
    return this.readings[0]!.endedAt !== NEVER;
  }
}
