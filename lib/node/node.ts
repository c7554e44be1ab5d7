/** The public face of a node. app/calls.ts has the calls about messages, and lifecycle/ starts and stops the node. */

import type { Duplex } from 'node:stream';
import type { NodeOptions } from '../config/options.js';
import type { Core } from '../core/core.js';
import type { NodeState } from '../core/host/ports.js';
import type { Restored } from '../core/log/ports.js';
import type { Consumer } from '../reader/consumer.js';
import type { NodeId } from '../wire/ids.js';
import { AppCalls, type AppContext } from './app/calls.js';
import type { Embedding } from './entrances/server/embedding.js';
import { NodeLifecycle } from './lifecycle/node-lifecycle.js';
import type { CreateCore, Starter } from './lifecycle/starter.js';
import type { CloseOptions } from './process/events.js';
import { Stats } from './process/stats.js';

/**
 * A node that runs in your process, as `createNode` returns it. It is an `EventEmitter`, and `NodeEvents` lists its
 * events.
 *
 * Its methods reject with a `HalodError`, and refuse options that are clearly misspelled. A call that comes before the
 * node serves waits for up to 10 s, and then fails with `starting`.
 */
export class Node extends AppCalls {
  /** All options, with the defaults filled in. */
  readonly options: NodeOptions;
  /** The counters behind the node's metrics. */
  readonly stats = new Stats();
  readonly #lifecycle: NodeLifecycle;

  constructor(options: NodeOptions, createCore: CreateCore, embedding: Embedding = {}, starter: Starter = {}) {
    super();
    this.options = options;
    this.#lifecycle = new NodeLifecycle({
      options,
      createCore,
      embedding,
      starter,
      node: this,
      stats: this.stats,
      groups: this.groupService,
      endCalls: () => this.endCalls(),
    });
  }

  /** The node's id in the cluster. */
  get id(): NodeId {
    const { self } = this.#lifecycle.startup;
    if (self === null) throw new TypeError('the node has no id until it has started');
    return self.id;
  }

  /** The URL at which clients and other nodes reach this node. */
  get url(): string {
    return this.#lifecycle.startup.self?.url ?? '';
  }

  /** Undefined until the node has started. @internal */
  get core(): Core {
    return this.#lifecycle.latestRun?.core as Core;
  }

  protected get context(): AppContext {
    return this.#lifecycle.run.opened.context;
  }

  /** @internal */
  protected get awaited(): string {
    return this.#lifecycle.awaited;
  }

  /** @internal */
  protected get stopReason(): string {
    return this.#lifecycle.stopReason;
  }

  /** @internal */
  protected addWorker(group: string, create: () => Consumer): Consumer {
    return this.#lifecycle.addWorker(group, create);
  }

  /** Whether the node is starting, serving or leaving. */
  get state(): NodeState {
    return this.#lifecycle.state;
  }

  /** The URL of `adminPort`, or `''` without that option. */
  get adminUrl(): string {
    return this.#lifecycle.parts.listeners.adminUrl;
  }

  /** The history that the node found on disk when it started, or `null` without the option `data`. */
  get restored(): Restored | null {
    return this.#lifecycle.startup.disk?.restored ?? null;
  }

  /** Serves a connection that arrived at the port that all workers share. @internal */
  acceptSocket(socket: Duplex): void {
    this.#lifecycle.parts.listeners.acceptSocket(socket);
  }

  /** Delays the end of a drain, so that the worker for which `halod drain` waits ends last. @internal */
  endDrainAfter(othersHaveEnded: Promise<void>): void {
    this.#lifecycle.gracefulStop.endDrainAfter(othersHaveEnded);
  }

  /** Ends all connections, and from now on refuses all callers that have no API key. @internal */
  refuseClients(): void {
    this.#lifecycle.parts.accessControl.refuseClients();
    this.#lifecycle.terminateConnections();
  }

  /** @throws Error, for example if the port is taken or a file cannot be read @internal */
  start(): Promise<void> {
    return this.#lifecycle.start();
  }

  /** Hands the node's data and clients over to other nodes, leaves the cluster and stops, as `halod drain` does. */
  drain(): Promise<void> {
    return this.#lifecycle.gracefulStop.drain();
  }

  /**
   * Shuts the node down gracefully. It hands over its data at once, gives your jobs and streams 5 s to finish, and then
   * stops. Your server stays open. Call it before the process ends, unless `handleSignals` is on and a signal ends it.
   * Otherwise the other nodes treat the exit as a crash.
   */
  async close({ drain = true }: CloseOptions = {}): Promise<void> {
    return this.#lifecycle.gracefulStop.close(drain);
  }
}
