/** The calls of an app about a pattern or a group to one node, as over HTTP. */

import type { Core } from '../../../lib/core/core.js';
import type { WorkBatch } from '../../../lib/core/features/groups/fetch.js';
import { entryOf } from '../../../lib/core/features/patterns/items.js';
import type { PatternPage } from '../../../lib/core/features/patterns/reads.js';
import type { ResultCallback } from '../../../lib/core/runtime/result.js';
import { wireMessageOf } from '../../../lib/wire/client/codec-json.js';
import type { PatternItem } from '../../../lib/wire/peer/pattern-items.js';
import { formatPlace } from '../../../lib/wire/position/pattern-position.js';
import {
  type Answered,
  type GroupPlan,
  type PatternApi,
  type RenewalTerms,
  type SeenBatch,
  type SeenPage,
  WAIT_MS,
} from '../model/http-app.js';
import { eventsOf, gapOf, type SeenItem } from '../model/seen-items.js';
import { NodeApi } from './node-api.js';

const GROUP = 'work';
const PAGE_ITEMS = 20;

const matching = (match: string) => ({ names: [match], isLiteral: false });

function seen(item: PatternItem): SeenItem {
  const events = item.gap ? gapOf(item.channel, item.gap) : eventsOf(wireMessageOf(entryOf(item)!));
  return { channel: item.channel, position: formatPlace(item), events };
}

export class SimulatedPatternApi extends NodeApi implements PatternApi {
  /** The process that has got the call. */
  #core: Core | undefined;
  #withdraw: (() => void) | undefined;

  readPattern(match: string, after: string, done: Answered<SeenPage>): void {
    const query = { choice: matching(match), after, limit: PAGE_ITEMS, waitMs: WAIT_MS };
    const convert = ({ items, position }: PatternPage) => ({ items: items.map(seen), position });
    this.#ask((core, answer, now) => core.readPattern(query, answer, now), convert, done);
  }

  putGroup({ match, ...plan }: GroupPlan, done: Answered<true>): void {
    const settings = { choice: matching(match), ...plan };
    this.#ask<unknown, true>(
      (core, answer, now) => void core.putGroup(GROUP, settings, answer, now),
      () => true,
      done,
    );
  }

  next(limit: number, terms: RenewalTerms | undefined, done: Answered<SeenBatch>): void {
    const convert = (batch: WorkBatch) => ({
      items: batch.items.map(seen),
      receipt: batch.receipt,
    });
    this.#ask((core, answer, now) => core.nextBatch(GROUP, limit, WAIT_MS, answer, now, terms), convert, done);
  }

  renew({ receipt }: SeenBatch, done: Answered<'renewed' | 'lost'>): void {
    if (!this.isRunning) return this.later(done);
    const answer: ResultCallback<number> = (result) =>
      this.later(() => done(result.ok ? 'renewed' : result.error.code === 'lease-lost' ? 'lost' : undefined));
    this.call((core, now) => core.renewLease(GROUP, { receipt }, answer, now));
  }

  acknowledge(receipt: string, done: Answered<true>, failed: readonly number[]): void {
    this.#ask<void, true>(
      (core, answer, now) => void core.acknowledgeBatch(GROUP, { receipt, failed }, answer, now),
      () => true,
      done,
    );
  }

  hangUp(): void {
    this.call((core) => core === this.#core && this.#withdraw?.());
  }

  /** `start` may return a function that withdraws the call. */
  #ask<T, A>(
    start: (core: Core, answer: ResultCallback<T>, now: number) => (() => void) | undefined,
    convert: (value: T) => A,
    done: Answered<A>,
  ): void {
    if (!this.isRunning) return this.later(done);
    const answer: ResultCallback<T> = (result) => {
      const converted = result.ok ? convert(result.value) : undefined;
      this.later(() => done(converted));
    };
    this.call((core, now) => {
      this.#core = core;
      this.#withdraw = start(core, answer, now);
    });
  }
}
