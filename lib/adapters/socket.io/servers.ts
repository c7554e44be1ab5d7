/**
 * The other servers of a namespace. `socket.io-adapter` lists each server that it hears from, and removes it after ten seconds of
 * silence. This class removes a server as soon as it is known to be gone, and tracks which nodes may have servers not yet listed.
 */
import type { Node } from '../../index.js';
import { ClusterNodes, type NodeWatcher } from './cluster-nodes.js';
import { RecentNames } from './recent-names.js';

export interface ServersPorts {
  /** The ids of the servers that `socket.io-adapter` lists. */
  listed(): Iterable<string>;
  remove(server: string): void;
  /** Sends a greeting (`INITIAL_HEARTBEAT`), which all servers answer with a heartbeat. */
  greet(): void;
  onStopped(): void;
}

// A server's id (`uid`) consists of its node's id, `ClusterNodes.run`, and a random part.
const NODE_ID_LENGTH = 20;
const RANDOM_LENGTH = 16;

/** For this long after a greeting, events also go to nodes without a known server, whose answer may still be on the way. */
const ANSWER_MS_MAX = 10_000;
/** How long a new server's requests wait for answers to its greeting. Nodes without a server for the namespace never answer. */
const FIRST_REQUEST_WAIT_MS = 500;
/** The last events of a server may arrive after it has closed, because they take another route. */
const CLOSED_MEMORY_MS = 30_000;

export function nodeOf(server: string): string {
  return server.slice(0, NODE_ID_LENGTH);
}

export class Servers implements NodeWatcher {
  /** Resolves once a server is known on every node, or after `FIRST_REQUEST_WAIT_MS`. */
  readonly known: Promise<void>;
  readonly channel: string;
  readonly #node: Node;
  readonly #nodes: ClusterNodes;
  readonly #ports: ServersPorts;
  readonly #closed = new RecentNames(CLOSED_MEMORY_MS);
  #resolveKnown!: () => void;
  /** Set while answers to a greeting are expected. */
  #greetingTimer: NodeJS.Timeout | null = null;
  #hasStarted = false;
  #isClosed = false;
  /** Whether this node had another server for the same namespace when the greeting was sent. */
  #hasSibling = false;

  constructor(node: Node, channel: string, ports: ServersPorts) {
    this.channel = channel;
    this.#node = node;
    this.#nodes = ClusterNodes.of(node);
    this.#ports = ports;
    this.#nodes.watchers.add(this);
    this.known = new Promise((resolve) => {
      this.#resolveKnown = resolve;
    });
    setTimeout(() => this.#resolveKnown(), FIRST_REQUEST_WAIT_MS).unref();
  }

  /** The id for this server. The node only has an id once it has started. */
  fullIdOf(random: string): string {
    return `${this.#node.id}${this.#nodes.run}${random}`;
  }

  /** Called once this server receives messages. Returns the nodes that may have other servers. */
  start(): Iterable<string> {
    this.#hasStarted = true;
    this.#greet();
    return this.#nodes.alive;
  }

  close(): void {
    this.#isClosed = true;
    this.#nodes.watchers.delete(this);
    this.#resolveKnown();
  }

  /** The nodes that have not answered the greeting yet, or all nodes once this server is closed and no longer tracks the others. */
  nodesOfUnlisted(): Set<string> {
    if (this.#isClosed) return new Set(this.#nodes.alive);
    if (this.#greetingTimer === null) return new Set();
    const nodes = new Set(this.#nodes.alive);
    if (!this.#hasSibling) nodes.delete(this.#node.id);
    for (const server of this.#ports.listed()) nodes.delete(nodeOf(server));
    return nodes;
  }

  /** Called after each message, because `socket.io-adapter` lists its sender again even if that server is gone. */
  afterMessageFrom(server: string): void {
    if (this.#closed.has(server) || this.#nodes.isGone(nodeOf(server))) this.#ports.remove(server);
    else this.#endWaitIfComplete();
  }

  /** Removes the servers of the node's earlier run, because a node that restarts within seconds may never be declared failed. */
  onGreeting(server: string): void {
    for (const other of this.#ports.listed()) {
      const isSameRun = other.slice(0, -RANDOM_LENGTH) === server.slice(0, -RANDOM_LENGTH);
      if (nodeOf(other) === nodeOf(server) && !isSameRun) this.#ports.remove(other);
    }
  }

  onClosed(server: string): void {
    this.#closed.removeExpired();
    this.#closed.add(server);
  }

  onNodeGone(id: string): void {
    for (const server of this.#ports.listed()) if (nodeOf(server) === id) this.#ports.remove(server);
    this.#endWaitIfComplete();
  }

  onNodeBack(): void {
    if (this.#hasStarted) this.#greet();
  }

  onStopped(): void {
    this.#ports.onStopped();
  }

  #greet(): void {
    clearTimeout(this.#greetingTimer ?? undefined);
    this.#greetingTimer = setTimeout(() => {
      this.#greetingTimer = null;
    }, ANSWER_MS_MAX).unref();
    this.#hasSibling = [...this.#nodes.watchers].some((other) => other !== this && other.channel === this.channel);
    this.#ports.greet();
    this.#endWaitIfComplete();
  }

  #endWaitIfComplete(): void {
    if (this.#greetingTimer === null || this.nodesOfUnlisted().size > 0) return;
    clearTimeout(this.#greetingTimer);
    this.#greetingTimer = null;
    this.#resolveKnown();
  }
}
