/** The calls of an app about a pattern or a group to one node, as over HTTP. */

import type { Core } from '../../../lib/core/core.js';
import type { WorkBatch } from '../../../lib/core/features/groups/calls.js';
import { entryOf } from '../../../lib/core/features/patterns/items.js';
import type { PatternPage } from '../../../lib/core/features/patterns/reads.js';
import type { ResultCallback } from '../../../lib/core/runtime/result.js';
import { wireMessageOf } from '../../../lib/wire/client/codec-json.js';
import type { PatternItem } from '../../../lib/wire/peer/pattern-items.js';
import { formatPlace } from '../../../lib/wire/position/pattern-position.js';
import { LEASE_MS, type PatternApi, WAIT_MS } from '../model/many-readers.js';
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
  readPattern(match: string, after: string, done: Parameters<PatternApi['readPattern']>[2]): void {
    const query = { choice: matching(match), after, limit: PAGE_ITEMS, waitMs: WAIT_MS };
    const convert = ({ items, position }: PatternPage) => ({ items: items.map(seen), position });
    this.#ask((core, answer, now) => core.readPattern(query, answer, now), convert, done);
  }

  putGroup(match: string, done: (isStored?: true) => void): void {
    const settings = { choice: matching(match), leaseMs: LEASE_MS };
    this.#ask<void, true>(
      (core, answer, now) => core.putGroup(GROUP, settings, answer, now),
      () => true,
      done,
    );
  }

  next(limit: number, done: Parameters<PatternApi['next']>[1]): void {
    const convert = ({ items, receipt }: WorkBatch) => ({ items: items.map(seen), receipt });
    this.#ask((core, answer, now) => core.nextBatch(GROUP, limit, WAIT_MS, answer, now), convert, done);
  }

  acknowledge(receipt: string, done: (isStored?: true) => void): void {
    this.#ask<void, true>(
      (core, answer, now) => core.acknowledgeBatch(GROUP, { receipt }, answer, now),
      () => true,
      done,
    );
  }

  #ask<T, A>(
    start: (core: Core, answer: ResultCallback<T>, now: number) => void,
    convert: (value: T) => A,
    done: (answer?: A) => void,
  ): void {
    if (!this.isRunning) return this.later(done);
    const answer: ResultCallback<T> = (result) => {
      const converted = result.ok ? convert(result.value) : undefined;
      this.later(() => done(converted));
    };
    this.call((core, now) => start(core, answer, now));
  }
}
