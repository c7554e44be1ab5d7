/** A node in this process, by default without a data directory, that reads one source and subscribes to `to:0`. */
import type { ExecutionContext } from 'ava';
import type { Order } from '../../bench/sources/queues.js';
import type { Node, SourceOptions } from '../../lib/index.js';
import { startNode, until } from '../node/running.js';
import { collect, statusWhen, warningsOf } from '../node/services/sources/list.js';

export class Embedded {
  readonly node: Node;
  readonly warnings: readonly string[];
  readonly #received: readonly Order[];

  static async start(t: ExecutionContext, source: SourceOptions, options: object = {}): Promise<Embedded> {
    return new Embedded(await startNode(t, { sources: [source], ...options }));
  }

  private constructor(node: Node) {
    this.node = node;
    this.warnings = warningsOf(node);
    this.#received = collect(node, 'to:0') as Order[];
  }

  /** Resolves with the numbers of all orders so far, once the one with this number has arrived. */
  async upTo(n: number): Promise<number[]> {
    await until(() => this.#received.some((order) => order.n === n), `order ${n}`);
    return this.#received.map((order) => order.n).filter((each) => each !== undefined);
  }

  /** Resolves with the error of the status, once it matches. */
  async error(pattern: RegExp): Promise<string> {
    return (await statusWhen(this.node, ({ error }) => pattern.test(error ?? ''))).error!;
  }
}
