/** A cluster under virtual time, with calls about patterns and groups that wait for their answers. */

import { HalodError } from '../../../../lib/base/errors.js';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import type { Core } from '../../../../lib/core/core.js';
import type { WorkBatch } from '../../../../lib/core/features/groups/fetch.js';
import { entryOf } from '../../../../lib/core/features/patterns/items.js';
import type { PatternPage } from '../../../../lib/core/features/patterns/reads.js';
import type { ChannelsOptions } from '../../../../lib/core/log/options.js';
import type { ResultCallback } from '../../../../lib/core/runtime/result.js';
import type { PatternItem } from '../../../../lib/wire/peer/pattern-items.js';
import type { TestNode } from '../../cluster.js';
import { KeyedCluster } from '../../log/keyed-cluster.js';

export const matching = (pattern: string) => ({ names: [pattern], isLiteral: false });

/** The data of each message, and `gap in <channel>` for each gap. */
export const shown = (items: readonly PatternItem[]): unknown[] =>
  items.map((item) => (item.gap ? `gap in ${item.channel}` : JSON.parse(entryOf(item)!.data as string)));

export class PatternCluster extends KeyedCluster {
  constructor(
    count: number,
    channels: Partial<ChannelsOptions> = {},
    { hasDisks = false, timing = TIMINGS.local } = {},
  ) {
    super(
      count,
      {
        history: { messages: 1_000, bytes: 1_000_000, ageMs: 3_600_000 },
        formerHolderMs: 300_000,
        ...channels,
      },
      { hasDisks, timing },
    );
  }

  /** @throws HalodError if that is the answer */
  call<T>(start: (core: Core, answer: ResultCallback<T>, now: number) => unknown, node = this.live[0]!): T {
    const results: Parameters<ResultCallback<T>>[0][] = [];
    start(node.core, (result) => void results.push(result), this.now);
    this.runUntil(() => results.length > 0, 90_000);
    const [result] = results;
    if (!result!.ok) throw new HalodError(result!.error.code, result!.error.message);
    return result!.value;
  }

  read(pattern: string, after: string, node?: TestNode, limit = 1_000, waitMs = 0): PatternPage {
    return this.call(
      (core, answer, now) => core.readPattern({ choice: matching(pattern), after, limit, waitMs }, answer, now),
      node,
    );
  }

  /** Reads pages until one is empty. */
  readAll(pattern: string, after: string, node?: TestNode, limit?: number): PatternPage {
    const items: PatternItem[] = [];
    for (let position = after; ;) {
      const page = this.read(pattern, position, node, limit);
      if (page.items.length === 0) return { ...page, items };
      items.push(...page.items);
      position = page.position;
    }
  }

  putGroup(pattern: string, leaseMs = 30_000, node?: TestNode): void {
    this.call((core, answer, now) => core.putGroup('work', { choice: matching(pattern), leaseMs }, answer, now), node);
  }

  next(limit = 100, waitMs = 0, node?: TestNode): WorkBatch {
    return this.call((core, answer, now) => core.nextBatch('work', limit, waitMs, answer, now), node);
  }

  ack({ receipt }: WorkBatch, which: { done?: number[]; failed?: number[] } = {}, node?: TestNode): void {
    this.call((core, answer, now) => core.acknowledgeBatch('work', { receipt, ...which }, answer, now), node);
  }

  status() {
    return this.call<{ lag: number; leased: number; setAside: number }>((core, answer, now) =>
      core.groupStatus('work', answer, now),
    );
  }
}

/** Reads `order:*` from now on, always with a read that waits, until the first error. */
export function follow(cluster: PatternCluster, node: TestNode) {
  const reader = {
    position: cluster.read('order:*', 'now', node).position,
    got: [] as unknown[],
    errors: [] as string[],
  };
  const onPage: ResultCallback<PatternPage> = (result) => {
    if (!result.ok) return void reader.errors.push(result.error.code);
    reader.got.push(...shown(result.value.items));
    reader.position = result.value.position;
    ask();
  };
  const ask = (): void =>
    void node.core.readPattern(
      { choice: matching('order:*'), after: reader.position, limit: 1_000, waitMs: 25_000 },
      onPage,
      cluster.now,
    );
  ask();
  return reader;
}
