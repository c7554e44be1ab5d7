/** Measures the work of a node by how often it looks at a stored entry, which does not depend on the machine. */
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import type { TestCluster, TestNode } from '../cluster.js';

export class WorkMeter {
  #total = 0;
  #atTurn = 0;
  #longestTurn = 0;

  constructor({ core }: TestNode) {
    const { entries } = core.channels.store;
    const segmentOf = entries.segmentOf.bind(entries);
    entries.segmentOf = (address) => {
      this.#total++;
      return segmentOf(address);
    };
    const flush = core.flush.bind(core);
    core.flush = (now) => {
      flush(now);
      this.#longestTurn = Math.max(this.#longestTurn, this.#total - this.#atTurn);
      this.#atTurn = this.#total;
    };
  }

  get total(): number {
    return this.#total;
  }

  get longestTurn(): number {
    return this.#longestTurn;
  }
}

/** Publishes the messages `m0`, `m1` … at the first node, a hundred in each turn. Returns their positions. */
export function publishMany(
  cluster: TestCluster,
  count: number,
  channelOf: (i: number) => string,
  { data = 'text', user = '', from = 0 } = {},
): string[] {
  const positions: string[] = [];
  for (let start = from; start < from + count; start += 100) {
    const turn = Array.from({ length: Math.min(100, from + count - start) }, (_, i) =>
      cluster.publish(cluster.nodes[0]!, channelOf(start + i), data, `m${start + i}`, undefined, { user }),
    );
    cluster.runUntil(() => turn.every(({ result }) => result !== undefined), 1_000);
    for (const { result } of turn) {
      if (!result!.ok) throw new Error(result!.message);
      positions.push(result!.position);
    }
  }
  return positions;
}

export function historyOf(
  cluster: TestCluster,
  node: TestNode,
  channel: string,
  after: string,
  limit = 50,
): HistoryResult {
  let answer: HistoryResult | undefined;
  node.core.history(
    channel,
    after,
    limit,
    (result) => {
      if (!result.ok) throw new Error(result.error.message);
      answer = result.value;
    },
    cluster.now,
  );
  if (answer === undefined) cluster.runUntil(() => answer !== undefined, 5_000);
  return answer!;
}
