/**
 * The phases of a node, and the transitions between them. Any phase can lead to `stopped`. While the node is running,
 * its core decides whether it joins, serves or drains (core/lifecycle.ts).
 *
 *     opening → running ⇄ restarting
 *        ↓
 *     start-failed
 */

import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeState } from '../../core/host/ports.js';
import type { Consumer } from '../../reader/consumer.js';
import type { Generation } from '../../wire/ids.js';
import { SHARED_IDENTITY_ADVICE } from '../peers/links/link-warnings.js';
import { describeError } from '../process/boundary.js';
import { whenServing } from '../process/events.js';
import type { Log } from '../process/log.js';
import { withOptionNames } from '../process/warnings.js';
import { CoreRun } from './core-run.js';
import { GracefulStop } from './graceful-stop.js';
import { createParts, type NodeParts, type NodeSetup } from './parts.js';
import { type Opened, Startup } from './startup.js';
import { stopParts } from './stop-parts.js';

const NOTICE_OF_SLOW_START_AFTER_MS = 5_000;

type Phase =
  | { readonly name: 'opening'; readonly run: null }
  | { readonly name: 'start-failed'; readonly run: null; readonly error: Error }
  | { readonly name: 'running'; readonly run: CoreRun; readonly isFirstRun: boolean }
  /** The node has abandoned `run`, and is raising its generation. */
  | { readonly name: 'restarting'; readonly run: CoreRun }
  /** The last run stays, because its core refuses late calls. `closed` resolves once all parts have stopped. */
  | { readonly name: 'stopped'; readonly run: CoreRun | null; readonly reason: string; readonly closed: Promise<void> };

export class NodeLifecycle {
  readonly parts: NodeParts;
  readonly startup: Startup;
  readonly gracefulStop: GracefulStop;
  /** Does nothing until the node has its id, which labels each line. */
  readonly log: Log = (topic, text) => this.startup.self?.log(topic, text);
  #phase: Phase = { name: 'opening', run: null };
  /** The first failure. It is not a phase, because the disk can fail in any of them, even while it is being closed. */
  #failure: Error | null = null;
  /** Why the node must not go on, although it is intact. */
  #refusal: Error | null = null;
  #hasHadWorker = false;

  constructor(setup: NodeSetup) {
    this.parts = createParts(setup, this);
    this.startup = new Startup(this.parts);
    this.gracefulStop = new GracefulStop(this.parts, this);
    const { certificate } = this.parts.listeners;
    setup.starter.takeShutDown?.((...args) => this.gracefulStop.shutDown(...args));
    setup.starter.takeReloadable?.({
      replaceSecrets: (secrets) => this.run.replaceSecrets(secrets),
      reloadKeySet: () => this.run.opened.context.authenticator.reloadKeySet(),
      reloadCertificate: () => certificate.reload(),
      onCertificateRenewal: (listener) => certificate.onRenewal(listener),
    });
  }

  get state(): NodeState {
    if (this.#phase.name === 'running') return this.#phase.run.core.state;
    return this.isStopped ? 'left' : 'starting';
  }

  get isStopped(): boolean {
    return this.#phase.name === 'stopped';
  }

  get latestRun(): CoreRun | null {
    return this.#phase.run;
  }

  /** The latest run, for code that gets no input before the first one. */
  get run(): CoreRun {
    const { run } = this.#phase;
    if (run === null) throw new Error('the node has not started');
    return run;
  }

  get awaited(): string {
    return this.#phase.run === null ? this.startup.awaited : 'the other nodes of its cluster';
  }

  /** Null unless the node stops by itself. */
  get #stopCause(): Error | null {
    return this.#failure ?? this.#refusal;
  }

  get stopReason(): string {
    const phase = this.#phase;
    if (phase.name === 'start-failed') return `the node could not start: ${phase.error.message}`;
    if (this.#failure !== null) return `the node has failed: ${this.#failure.message}`;
    return phase.name === 'stopped' ? phase.reason : (this.#refusal?.message ?? 'the node was closed');
  }

  // starting

  async start(): Promise<void> {
    const { parts, startup } = this;
    if (parts.sharesPort || parts.starter.mayHavePredecessor) await startup.waitForPredecessor(() => this.isStopped);
    if (this.isStopped) return;
    return startup.open().then(
      (opened) => {
        if (this.#hasHadWorker) this.#closeIfGroupsAreRefused();
        return this.isStopped ? startup.undo() : this.#startRun(opened);
      },
      (error: Error) => this.#onStartFailed(error),
    );
  }

  async #onStartFailed(error: Error): Promise<void> {
    if (!this.isStopped && !this.parts.starter.awaitsStart?.()) this.parts.listeners.keepPath();
    await this.startup.undo();
    if (this.isStopped) return;
    this.#phase = { name: 'start-failed', run: null, error };
    this.parts.endCalls();
    throw error;
  }

  async #startRun(opened: Opened): Promise<void> {
    const serving = whenServing(this.parts.node);
    const run = new CoreRun(this.parts, opened, {
      step: (act) => this.#step(act),
      isAppBusy: () => this.gracefulStop.isAppBusy,
      mayStop: () => this.gracefulStop.mayStop(),
      onFailure: (error) => this.onFailure(error),
      onLaterGeneration: (generation) => this.#onLaterGeneration(generation),
      onOriginalFound: () => this.#onOriginalFound(),
    });
    this.#phase = { name: 'running', run, isFirstRun: this.#phase.run === null };
    this.stopOnFailure(() => run.start());
    this.log('node', `${opened.identity.id} generation ${opened.identity.generation} at ${opened.url}`);
    const reportAfter = (ms: number, level: 'notice' | 'warning'): NodeJS.Timeout =>
      setTimeout(() => this.isStopped || this.run.reportIfWaiting(level), ms).unref();
    const reports = [reportAfter(NOTICE_OF_SLOW_START_AFTER_MS, 'notice'), reportAfter(TIMEOUTS.lastingMs, 'warning')];
    await serving.finally(() => reports.forEach(clearTimeout));
    if (this.isStopped && this.#stopCause !== null) throw this.#stopCause;
  }

  // running

  /** For the app's `consume`. @throws HalodError */
  addWorker(group: string, create: () => Consumer): Consumer {
    if (this.#refusal !== null) throw new HalodError('draining', this.stopReason);
    const worker = create();
    this.parts.starter.onWorker?.(group, worker);
    this.#hasHadWorker = true;
    // the check needs the port of the app's server, so a node that is still opening makes it in `start`
    if (this.latestRun !== null) this.#closeIfGroupsAreRefused();
    return worker;
  }

  /** Otherwise the node would acknowledge jobs that no worker will ever run. */
  #closeIfGroupsAreRefused(): void {
    const refusal = this.parts.starter.dataChoice?.refusalOfGroups();
    if (!refusal || this.isStopped) return;
    this.#refusal = refusal;
    this.parts.listeners.keepPath();
    void this.gracefulStop.close(true);
  }

  /** `act` may call a part of the core that does not request a flush itself, so every step requests one. */
  #step(act: (now: number) => void): void {
    if (this.isStopped || this.#failure !== null) return;
    this.stopOnFailure(() => act(this.parts.scheduler.now()));
    this.parts.scheduler.requestFlush();
  }

  /** If a step of the core throws, its state may be inconsistent, so the node must stop. */
  stopOnFailure(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.onFailure(error as Error);
    }
  }

  terminateConnections(): void {
    this.parts.pinger.terminateAll();
    this.parts.listeners.destroySockets();
    this.latestRun?.links.terminateAll();
  }

  /** Stops all output at once, because it may depend on an inconsistent state, or confirm messages that are not on disk. */
  onFailure(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.parts.listeners.keepPath();
    this.parts.scheduler.stop();
    this.log('alarm', describeError(error));
    // this may run within a step of the core, which has to end first
    setImmediate(() => {
      if (this.isStopped) return;
      // a regular close would still write queued data
      this.terminateConnections();
      void this.stop();
    });
  }

  // other processes with this identity

  /** If this process has just started, it starts over with a higher generation. */
  #onLaterGeneration(generation: Generation): void {
    const phase = this.#phase;
    // a second report means that another process with this identity is running, and raises its generation too
    if (phase.name !== 'running' || !phase.isFirstRun || !phase.run.hasJustStarted) return this.#onReplaced(generation);
    const { run } = phase;
    this.log('node', `starting over above generation ${generation}`);
    run.abandon();
    this.#phase = { name: 'restarting', run };
    run.opened.identity
      .raiseGeneration(generation)
      .then((identity) => (this.isStopped ? undefined : this.#startRun({ ...run.opened, identity })))
      .catch((error: Error) => this.onFailure(error));
  }

  #onOriginalFound(): void {
    const cause = 'an earlier process with the identity of this node is still running';
    // the advice is repeated, because a rejected `createNode` may end the process before the alarm is printed
    this.#yieldIdentity(`${cause}; ${withOptionNames(SHARED_IDENTITY_ADVICE)}`, cause);
  }

  #onReplaced(generation: Generation): void {
    const alarm = `replaced by a later process of this node (generation ${generation})`;
    this.#yieldIdentity('the node was replaced by another process with its identity', alarm);
  }

  #yieldIdentity(reason: string, alarm: string): void {
    if (this.isStopped) return;
    this.log('alarm', `${alarm}; ${SHARED_IDENTITY_ADVICE}`);
    this.parts.listeners.keepPath();
    this.#refusal = new Error(reason);
    void this.stop({ isSuperseded: true });
  }

  // stopping

  /** An operator has asked for a drain over HTTP. */
  onDrainRequest(onFreed?: () => void): void {
    this.parts.listeners.keepPath();
    this.parts.node.emit('draining');
    void this.gracefulStop.drain(onFreed);
  }

  /** Stops at once, without a handover. */
  stop({ isSuperseded = false } = {}): Promise<void> {
    if (this.#phase.name === 'stopped') return this.#phase.closed;
    const { run } = this.#phase;
    const closed = stopParts(this.parts, this.startup, run, this.gracefulStop).then(() =>
      this.#emitClosed(isSuperseded),
    );
    this.#phase = { name: 'stopped', run, reason: this.stopReason, closed };
    return closed;
  }

  #emitClosed(isSuperseded: boolean): void {
    const { node, starter } = this.parts;
    this.log('node', 'closed');
    // the app learns the reason before `closed`
    if (isSuperseded) node.emit('superseded');
    const cause = this.#stopCause;
    if (cause !== null && !node.emit('failed', cause)) starter.onUnhandledFailure?.(cause);
    node.emit('closed');
  }
}
