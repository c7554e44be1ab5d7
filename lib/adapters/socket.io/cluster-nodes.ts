/** Which nodes of the cluster are alive, according to this process's node. The adapters of all namespaces share one instance. */
import { randomBytes } from 'node:crypto';
import type { Node, NodeInfo } from '../../index.js';

export interface NodeWatcher {
  /** The channel of the watcher's namespace. */
  readonly channel: string;
  /** The node has failed or left, and its servers with it. */
  onNodeGone(id: string): void;
  /** A node that was gone is back: it was only unreachable, or it has restarted. */
  onNodeBack(): void;
  /** The node of this process has stopped. */
  onStopped(): void;
}

const instances = new WeakMap<Node, ClusterNodes>();

export class ClusterNodes {
  /** Distinguishes this run of the node from an earlier one with the same id. */
  readonly run = randomBytes(4).toString('hex');
  readonly watchers = new Set<NodeWatcher>();
  readonly #node: Node;
  readonly #gone = new Set<string>();
  #alive: Set<string> | null = null;

  static of(node: Node): ClusterNodes {
    if (!instances.has(node)) instances.set(node, new ClusterNodes(node));
    return instances.get(node)!;
  }

  private constructor(node: Node) {
    this.#node = node;
    node.on('member', ({ id, state }) => this.#onMember(id, state));
    node.once('closed', () => {
      for (const watcher of this.watchers) watcher.onStopped();
    });
  }

  /** Includes this node. Must not be read before the node has joined. */
  get alive(): ReadonlySet<string> {
    this.#alive ??= new Set(this.#node.core.cluster().nodes.flatMap(({ id, state }) => (isGone(state) ? [] : [id])));
    return this.#alive;
  }

  /** Whether the node has failed or left. False if this node has not heard of it yet, or has forgotten it. */
  isGone(id: string): boolean {
    return this.#gone.has(id);
  }

  #onMember(id: string, state: NodeInfo['state']): void {
    this.#alive = null;
    const wasGone = this.#gone.delete(id);
    if (state === 'failed' || state === 'left') this.#gone.add(id);
    for (const watcher of this.watchers) {
      if (isGone(state)) watcher.onNodeGone(id);
      else if (wasGone) watcher.onNodeBack();
    }
  }
}

function isGone(state: NodeInfo['state']): boolean {
  return state === 'failed' || state === 'left' || state === 'forgotten';
}
