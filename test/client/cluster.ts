/** Real nodes in the test's process, for tests of the client. They listen on free loopback ports. */

import { createNode, type GivenOptions, type Node } from '../../lib/index.js';
import { BACKLOG_BYTES_MAX } from '../../lib/reader/backlog.js';
import { untilSettled, until as untilTrue } from '../node/running.js';

export class ClientTestCluster {
  readonly nodes: Node[] = [];
  readonly #options: GivenOptions;

  private constructor(options: GivenOptions) {
    this.#options = options;
  }

  static async start(size: number, options: GivenOptions = {}): Promise<ClientTestCluster> {
    const cluster = new ClientTestCluster(options);
    for (let i = 0; i < size; i++) await cluster.add();
    await cluster.converge();
    return cluster;
  }

  get urls(): string[] {
    return this.nodes.map((node) => node.url);
  }

  async add(): Promise<Node> {
    const seeds = this.nodes.slice(0, 1).map((node) => node.url);
    const node = await createNode({ port: 0, seeds, ...this.#options });
    this.nodes.push(node);
    return node;
  }

  converge(): Promise<void> {
    return untilSettled(this.nodes);
  }

  ownerOf(channel: string): Node {
    const { owner } = this.nodes[0]!.core.locate(channel);
    return this.nodes.find((node) => node.id === owner.id)!;
  }

  /** Returns a channel that begins with `prefix` and whose slot `node` owns. */
  channelOwnedBy(node: Node, prefix: string): string {
    for (let i = 0; ; i++) if (this.ownerOf(`${prefix}${i}`) === node) return `${prefix}${i}`;
  }

  /** With `drain` the node first hands over its slots and clients. Without it, the others see it die. */
  async stop(node: Node, { drain }: { drain: boolean }): Promise<void> {
    this.nodes.splice(this.nodes.indexOf(node), 1);
    await node.close({ drain });
  }

  async close(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.close({ drain: false })));
  }
}

/** Padding with which `FILLING` messages are more than an iterator keeps. */
export const PADDING = 'x'.repeat(60_000);
export const FILLING = Math.ceil(BACKLOG_BYTES_MAX / PADDING.length) + 50;

/** Waits until `holds` returns true; rejects after the deadline, with `what` in the error. */
export function until(what: string, holds: () => boolean, deadlineMs?: number): Promise<void> {
  return untilTrue(holds, what, deadlineMs);
}
