/** What precedes a graceful stop: the app finishes its work, and the node hands over its data and leaves the cluster. */

import { TIMEOUTS } from '../../base/timeouts.js';
import type { Core } from '../../core/core.js';
import type { NodeState } from '../../core/host/ports.js';
import { whenLeft } from '../process/events.js';
import type { CoreRun } from './core-run.js';
import { LastCalls } from './last-calls.js';
import type { NodeParts } from './parts.js';
import { AppWork, type WorkInProgress } from './shutdown/app-work.js';
import {
  announcesAbortedJoin,
  expectsSuccessor,
  hasData,
  hasPeers,
  hasStayingPeer,
  LAST_COPY_WARNING,
} from './shutdown/successors.js';
import { waitWhile } from './shutdown/wait.js';
import type { Startup } from './startup.js';

/** A drain is aborted if it takes this much longer than `--drain-timeout`. The core gives up and warns about a second earlier. */
const DRAIN_GRACE_MS = TIMEOUTS.lingerMs + TIMEOUTS.extraLingerMs + 1_000;

interface GracefulStopPorts {
  readonly state: NodeState;
  readonly isStopped: boolean;
  readonly run: Pick<CoreRun, 'core' | 'opened' | 'links'>;
  readonly startup: Pick<Startup, 'disk'>;
  stop(): Promise<void>;
}

export class GracefulStop {
  readonly #parts: NodeParts;
  readonly #lifecycle: GracefulStopPorts;
  /** Set when a graceful stop begins. */
  #appWork: AppWork | null = null;
  /** Publishes from before that are still queued in the intake. The time limit of the app's work does not apply to them. */
  #hasEarlierPublishes = false;
  /** Null unless the node stays for the app after its handover, as it does after a signal. */
  #lastCalls: LastCalls | null = null;
  #closing: Promise<void> | null = null;
  #draining: Promise<void> | null = null;
  /** When a graceful stop began. If this is null, the node stops without waiting for its pending webhooks. */
  #since: number | null = null;
  #otherWorkersEnded: Promise<void> | null = null;
  /** Called once the ports and `--data` are free for another process. */
  readonly #onFreedCallbacks: (() => void)[] = [];

  constructor(parts: NodeParts, lifecycle: GracefulStopPorts) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
  }

  get #core(): Core {
    return this.#lifecycle.run.core;
  }

  get #isMember(): boolean {
    return this.#lifecycle.state === 'serving' || this.#lifecycle.state === 'draining';
  }

  /** Such a process is stopped at each edit, and is not expected to keep anything. */
  get #isDevelopmentServer(): boolean {
    const { starter, options } = this.#parts;
    const isAlone = options.seeds.length === 0 && this.#core.membership.members().length === 1;
    return starter.launcher === 'app' && isAlone && process.env['NODE_ENV'] !== 'production';
  }

  get isAppBusy(): boolean {
    return this.#hasEarlierPublishes || this.#appWork?.isPending === true;
  }

  get hasDrainBegun(): boolean {
    return this.#draining !== null;
  }

  /** Until when pending webhooks may delay the stop, or null if they may not. */
  get webhooksDeadline(): number | null {
    return this.#since === null ? null : this.#since + this.#parts.options.drainTimeoutMs + TIMEOUTS.lastWebhooksMs;
  }

  close(drain: boolean): Promise<void> {
    this.#lastCalls?.end();
    if (!drain) this.#since = null;
    if (!drain || !this.#isMember) return this.#lifecycle.stop();
    this.#closing ??= this.#closeNow();
    return this.#closing;
  }

  drain(onFreed?: () => void): Promise<void> {
    this.#lastCalls?.end();
    if (onFreed !== undefined) this.#onFreedCallbacks.push(onFreed);
    return this.#drainOnce();
  }

  #drainOnce(): Promise<void> {
    this.#draining ??= this.#drainNow();
    return this.#draining;
  }

  endDrainAfter(othersHaveEnded: Promise<void>): void {
    this.#otherWorkersEnded = othersHaveEnded;
  }

  giveUpAppWork(): void {
    this.#lastCalls?.end();
    this.#appWork?.giveUp();
  }

  onFreed(): void {
    for (const onFreed of this.#onFreedCallbacks) onFreed();
  }

  /** See `ShutDown`. */
  shutDown(workMs: number, requests: WorkInProgress): Promise<void> {
    const { state, startup } = this.#lifecycle;
    this.#parts.node.openStreams.endEventStreams();
    if (state === 'joining' && announcesAbortedJoin(this.#core, startup.disk?.restored ?? null)) return this.drain();
    if (!this.#isMember || this.#appWork !== null) return this.#closing ?? this.#draining ?? this.#lifecycle.stop();
    const { now } = this.#parts.scheduler;
    const deadline = now() + workMs;
    const needsSuccessor = this.#parts.options.data === '' && hasData(this.#core);
    const awaitsSuccessor = (): boolean => needsSuccessor && now() < deadline && expectsSuccessor(this.#core, now());
    if (awaitsSuccessor())
      this.#parts.notice(`this node waits up to ${workMs / 1_000} s for another one to take over its data`);
    this.#finishAppWork(workMs, requests);
    this.#lastCalls = new LastCalls(this.#parts, () => this.#lifecycle.run);
    this.#closing = this.#closeNow(awaitsSuccessor);
    return Promise.race([this.#lastCalls.begun, this.#closing]);
  }

  /** Call it once the handover is complete. It may be called repeatedly. */
  mayStop(): boolean {
    // a node that has left can only forward calls, so without another node they would wait in vain
    if (this.hasDrainBegun && !hasStayingPeer(this.#core)) this.#lastCalls?.end();
    if (this.#lastCalls?.phase === 'planned') {
      // the app may exit at any time from now on
      this.#warnOfLastCopy();
      this.#appWork?.giveUp();
      this.#lastCalls.begin();
    }
    return this.#lastCalls?.phase !== 'begun';
  }

  /** Starts the time that the app has left, unless it is running already. */
  #finishAppWork(limitMs: number = TIMEOUTS.workAfterCloseMs, ...more: WorkInProgress[]): AppWork {
    if (this.#appWork !== null) return this.#appWork;
    this.#since = performance.now();
    this.#parts.groups.leave();
    const { ownPublishes } = this.#lifecycle.run.opened.context;
    this.#hasEarlierPublishes = ownPublishes.isBusy;
    void ownPublishes.whenPassed().then(() => (this.#hasEarlierPublishes = false));
    this.#appWork = new AppWork(limitMs, [this.#parts.groups, this.#parts.node.openStreams, ownPublishes, ...more]);
    return this.#appWork;
  }

  async #closeNow(awaitsSuccessor: () => boolean = () => false): Promise<void> {
    this.#finishAppWork();
    // a lone node keeps serving while it waits, so that another one can still join it
    const mustWait = (): boolean => this.#isMember && (awaitsSuccessor() || (this.isAppBusy && !hasPeers(this.#core)));
    if (mustWait()) await waitWhile(mustWait);
    if (!this.#isMember) return this.#lifecycle.stop();
    if (!hasPeers(this.#core) && !this.mayStop()) await this.#lastCalls?.ended;
    // checked again, because a node may have joined meanwhile
    if (hasPeers(this.#core)) return this.#drainOnce();
    this.#warnOfLastCopy();
    // a source finishes its batch while the core still runs
    await Promise.all([this.#lifecycle.run.opened.sources?.stop(), this.#parts.listeners.finishRequests()]);
    return this.#lifecycle.stop();
  }

  #warnOfLastCopy(): void {
    const { options, warnings, notice } = this.#parts;
    if (options.data !== '' || hasStayingPeer(this.#core) || !hasData(this.#core)) return;
    if (this.#isDevelopmentServer) notice(LAST_COPY_WARNING);
    else warnings.warn(LAST_COPY_WARNING);
  }

  /** The handover does not wait for the app's work, because the process may be killed before that is done. */
  async #drainNow(): Promise<void> {
    if (this.#lifecycle.state === 'starting' || this.#lifecycle.isStopped) return this.#lifecycle.stop();
    const workMs = this.#finishAppWork().limitMs + TIMEOUTS.interruptMs;
    const left = whenLeft(this.#parts.node, Math.max(this.#parts.options.drainTimeoutMs, workMs) + DRAIN_GRACE_MS);
    this.#parts.listeners.closeAfterAnswers();
    this.#core.drain(this.#parts.scheduler.now());
    if (this.#core.state !== 'left') await left;
    if (!this.mayStop()) await this.#lastCalls?.ended;
    if (!this.#lifecycle.isStopped) this.#warnOfLastCopy();
    await this.#parts.listeners.finishRequests();
    await this.#otherWorkersEnded;
    await this.#lifecycle.stop();
  }
}
