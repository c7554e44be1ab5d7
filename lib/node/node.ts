/**
 * A running node: connects the core to the clock, random numbers, disk, links and clients. Each call of the core is a step. A
 * step must end before the next one begins, so the core's callbacks never call the core. The output of all steps in one turn of
 * the event loop is sent at the end of that turn.
 */

import type { Duplex } from 'node:stream';
import { TIMEOUTS } from '../base/timeouts.js';
import type { NodeOptions, SecretOption } from '../config/options.js';
import { describeEvent, type MemberTransition } from '../core/cluster/events.js';
import type { Core } from '../core/core.js';
import type { NodePorts, NodeState } from '../core/host/ports.js';
import type { Restored } from '../core/log/ports.js';
import type { Generation, NodeId } from '../wire/ids.js';
import { type AdminAct, AdminLog, describeAct } from './admin-log.js';
import { AppCalls } from './app/calls.js';
import { Unreached } from './app/unreached.js';
import { Webhooks } from './app/webhooks.js';
import { AccessControl } from './auth/access-control.js';
import { PublishChecks } from './auth/publish-checks.js';
import { Boundary, describeError } from './boundary.js';
import { linkSecrets, localNode } from './core-options.js';
import { DirectUrls } from './direct-urls.js';
import { type Embedding, sharesPort } from './embedding.js';
import { type CloseOptions, whenLeft, whenServing } from './events.js';
import { hiddenRules } from './hidden-rules.js';
import { Listeners } from './http/listeners.js';
import { sharePort } from './http/shared-port.js';
import { type Identity, idOfKey, loadIdentity, verifySignature } from './identity.js';
import { answerQuestion } from './inspection/questions.js';
import { Trend } from './inspection/trend.js';
import { BodyBudget } from './limits/body-budget.js';
import { Intake } from './limits/intake.js';
import { OwnPublishes } from './limits/own-publishes.js';
import { LinkWarnings, type SeedRefusal, SHARED_IDENTITY_ADVICE } from './links/link-warnings.js';
import { PeerLinks } from './links/peer-links.js';
import { createLog, type Log } from './log.js';
import type { NodeContext } from './node-context.js';
import { waitForPredecessor } from './predecessor.js';
import { CryptoRandom } from './random.js';
import { Scheduler } from './scheduler.js';
import { MemberSettings } from './settings/member-settings.js';
import type { Sources } from './sources/sources.js';
import { Stats } from './stats.js';
import { Disk } from './store/disk.js';
import { SilentWriters } from './streams/silent-writers.js';
import { mayBeStopped } from './streams/writers.js';
import { ClientBacklogs } from './transports/backlog.js';
import { Departures } from './transports/departures.js';
import { Pinger } from './transports/pinger.js';
import { WriteQueue } from './transports/write-queue.js';
import { Usage } from './usage.js';
import { Warnings } from './warnings.js';

export type CreateCore = (options: NodeOptions, identity: Identity, url: string, ports: NodePorts) => Core;

/** Who runs the node: the `halod` command, or an app. */
export interface Starter {
  /** Messages then name options as an app writes them, instead of flags. */
  readonly isApp?: boolean;
  /** If present, clients that come without a proxy may fail over to other nodes (direct-urls.ts). */
  readonly failover?: { readonly usesCookies: boolean } | undefined;
  /** Whether a failed start rejects `createNode`, so that the app never gets the node. */
  awaitsStart?(): boolean;
  /** Called when a seed refuses this node for good. Without this callback, the node keeps trying its seeds. */
  onRefused?(refusal: SeedRefusal): void;
  /** These two are for the command's log. They must not call the node, because the core may be running. */
  onMemberChange?(change: MemberTransition): void;
  onAdminAct?(act: AdminAct): void;
  /** Called by the constructor. The parts may be used once the node has started. */
  takeReloadable?(parts: Reloadable): void;
}

export interface Reloadable {
  /** An option that has secrets must keep at least one, and an empty one must stay empty. */
  replaceSecrets(secrets: Pick<NodeOptions, SecretOption>): void;
  /** These two resolve with whether there was a change. If they reject, the old values stay in use. */
  reloadKeySet(): Promise<boolean>;
  reloadCertificate(): Promise<boolean>;
  /** `listener` is called when the node has switched to new TLS files by itself. */
  onCertificateRenewal(listener: () => void): void;
}

/**
 * Other nodes may report a later generation of this node than its own. Soon after a start, that means that the node
 * chose too low a generation, so it starts over. After this time, it means that another process has replaced this one.
 */
const GENERATION_CHECK_MS = 10_000;
const WARN_OF_SLOW_START_AFTER_MS = 5_000;
/** A drain is aborted if it takes this much longer than `--drain-timeout`. The core gives up and warns about a second earlier. */
const DRAIN_GRACE_MS = TIMEOUTS.lingerMs + TIMEOUTS.extraLingerMs + 1_000;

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
  readonly #usage = new Usage(this.stats);
  readonly #trend = new Trend(this.stats, () => this.#context);
  readonly #silentWriters = new SilentWriters(() => this.#context);
  readonly #createCore: CreateCore;
  readonly #random = new CryptoRandom();
  readonly #pinger = new Pinger(() => this.#core.slices);
  readonly #listeners: Listeners;
  readonly #scheduler: Scheduler;
  readonly #writes: WriteQueue;
  readonly #warnings: Warnings;
  readonly #accessControl: AccessControl;
  readonly #unreached: Unreached;
  readonly #webhooks: Webhooks | undefined;
  readonly #starter: Starter;
  readonly #sharesPort: boolean;
  // `start` sets the fields that are marked with `!`. Code that may run earlier casts them to `| undefined`.
  #identity!: Identity;
  #url = '';
  #core!: Core;
  #links!: PeerLinks;
  #linkWarnings!: LinkWarnings;
  #settings!: MemberSettings;
  #log!: Log;
  #boundary!: Boundary;
  #context!: NodeContext;
  /** The links read this list at each handshake, so a reload changes it in place. */
  #linkSecrets!: Uint8Array[];
  #disk: Disk | null = null;
  #sources: Sources | null = null;
  #failure: Error | null = null;
  #startFailure: Error | null = null;
  #awaitedRelease: string | null = null;
  #startedAt = 0;
  /** The first core of a node that had to start over. */
  #abandonedCore: Core | null = null;
  #wasReplaced = false;
  #draining: Promise<void> | null = null;
  /** When a graceful stop began. If this is null, the node stops without waiting for its pending webhooks. */
  #gracefulStopSince: number | null = null;
  #otherWorkersEnded: Promise<void> | null = null;
  /** Called once the ports and `--data` are free for another process. */
  readonly #onFreedCallbacks: (() => void)[] = [];
  #stopping: Promise<void> | null = null;

  constructor(options: NodeOptions, createCore: CreateCore, embedding: Embedding = {}, starter: Starter = {}) {
    super();
    this.options = options;
    this.#createCore = createCore;
    this.#starter = starter;
    this.#sharesPort = sharesPort(embedding);
    this.#scheduler = new Scheduler(
      () => this.#flush(),
      (now) => this.#stopOnFailure(() => this.#core.tick(now)),
      (stalledMs) => {
        this.#log('alarm', `stalled for ${Math.round(stalledMs)} ms, all connections are cut`);
        this.#terminateConnections();
      },
    );
    this.#warnings = new Warnings(
      this,
      this.#scheduler.now,
      (text) => this.#log?.('node', text),
      starter.isApp === true,
    );
    this.#listeners = new Listeners(options, embedding, this.stats, (text) => this.#warnings.warn(text));
    this.#accessControl = new AccessControl(options, embedding, {
      stats: this.stats,
      core: () => this.#core,
      now: this.#scheduler.now,
      warn: (text) => this.#warnings.warn(text),
    });
    this.#writes = new WriteQueue(
      this.stats,
      () => this.#scheduler.requestFlush(),
      () => this.#core.slices,
    );
    // `Headers` makes Node load `fetch` now, which at its first use would block a serving node for about 50 ms
    if (options.eventsUrl !== '' || options.authUrl !== '' || options.publishUrl !== '') new Headers();
    const webhooks = options.eventsUrl === '' ? undefined : new Webhooks(this, options, () => this.#context);
    this.#webhooks = webhooks;
    this.#unreached = new Unreached(this, () => this.#context, webhooks?.sendUnreached.bind(webhooks));
    starter.takeReloadable?.({
      replaceSecrets: (secrets) => this.#replaceSecrets(secrets),
      reloadKeySet: () => this.#context.authenticator.reloadKeySet(),
      reloadCertificate: () => this.#listeners.certificate.reload(),
      onCertificateRenewal: (listener) => this.#listeners.certificate.onRenewal(listener),
    });
  }

  /** The node's id in the cluster. */
  get id(): NodeId {
    return this.#identity.id;
  }

  /** The URL at which clients and other nodes reach this node. */
  get url(): string {
    return this.#url;
  }

  /** @internal */
  get core(): Core {
    return this.#core;
  }

  protected get context(): NodeContext {
    return this.#context;
  }

  /** @internal */
  protected get awaited(): string {
    if (this.#context !== undefined) return 'the other nodes of its cluster';
    return this.#awaitedRelease ?? (this.#url === '' ? 'its server to listen' : 'its data and keys to load');
  }

  /** @internal */
  protected get stopReason(): string {
    if (this.#startFailure !== null) return `the node could not start: ${this.#startFailure.message}`;
    if (this.#failure !== null) return `the node has failed: ${this.#failure.message}`;
    return this.#wasReplaced ? 'the node was replaced by another process with its identity' : 'the node was closed';
  }

  /** Whether the node is starting, serving or leaving. */
  get state(): NodeState {
    if (this.#stopping !== null) return 'left';
    if (this.#core === this.#abandonedCore) return 'starting';
    return (this.#core as Core | undefined)?.state ?? 'starting';
  }

  /** The URL of `adminPort`, or `''` without that option. */
  get adminUrl(): string {
    return this.#listeners.adminUrl;
  }

  /** The history that the node found on disk when it started, or `null` without the option `data`. */
  get restored(): Restored | null {
    return this.#disk?.restored ?? null;
  }

  /** Also serves the connections to this port, which the workers of `node:cluster` can share. @internal */
  share(host: string, port: number): Promise<void> {
    return sharePort(this, host, port);
  }

  /** Serves a connection that arrived at the port that all workers share. @internal */
  acceptSocket(socket: Duplex): void {
    this.#listeners.acceptSocket(socket);
  }

  /** Delays the end of a drain, so that the worker for which `halod drain` waits ends last. @internal */
  endDrainAfter(othersHaveEnded: Promise<void>): void {
    this.#otherWorkersEnded = othersHaveEnded;
  }

  /** @throws Error, for example if the port is taken or a file cannot be read @internal */
  async start(): Promise<void> {
    const { options } = this;
    if (this.#sharesPort) await this.#waitForPredecessor();
    if (this.#stopping !== null) return;
    const listening = this.#listeners.listen();
    try {
      const [identity, url] = await Promise.all([loadIdentity(options), listening]);
      this.#identity = identity;
      this.#url = url;
      this.#linkSecrets = linkSecrets(options);
      this.#log = createLog(identity.id, (text) => this.#warnings.alarm(text, identity.id));
      this.#boundary = new Boundary(this.stats, this.#log, (error) => this.#onFailure(error));
      this.#disk = await Disk.open(options, this.stats, {
        onWarning: (text, isAlarm) => (isAlarm ? this.#log('alarm', text) : this.#warnings.warn(text)),
        onFailure: (error) => this.#onFailure(error),
        onSynced: () => this.#scheduler.requestFlush(),
        onAppended: (slowWriteMs) => this.#scheduler.onWrite(slowWriteMs, this.#core.slices),
      });
      await this.#accessControl.start();
      for (const text of hiddenRules(options.channels)) this.#warnings.warn(text);
      this.#context = this.#createContext();
      if (options.sources.length > 0) {
        const { Sources } = await import('./sources/sources.js');
        this.#sources = await Sources.load(this.#context, (text, key) => this.#warnings.warnOfCluster(text, key));
      }
      await this.#listeners.prepare(this.#context, { accept: (ws, request) => this.#links.accept(ws, request) });
    } catch (error) {
      if (!this.#starter.awaitsStart?.()) this.#listeners.keepPath();
      await this.#undoStart(listening);
      if (this.#stopping !== null) return;
      this.#startFailure = error as Error;
      this.endCalls();
      throw error;
    }
    return this.#stopping === null ? this.#startCore() : this.#undoStart(listening);
  }

  async #waitForPredecessor(): Promise<void> {
    await waitForPredecessor(this.options, {
      isClosed: () => this.#stopping !== null,
      onWait: (awaited) => {
        this.#awaitedRelease = awaited;
        this.#warnings.warn(`this node waits for ${awaited}; unless it replaces that process, it needs its own`);
      },
    });
    this.#awaitedRelease = null;
  }

  /** Closes what `start` has opened, after it has failed, or after `close` was called while it ran. */
  async #undoStart(listening: Promise<unknown>): Promise<void> {
    await this.#disk?.close();
    await this.#listeners.close();
    // if loading the identity failed quickly, the port may only open after this
    listening.then(() => this.#listeners.close()).catch(() => undefined);
    this.#pinger.stop();
    this.#accessControl.stop();
  }

  /** Hands the node's data and clients over to other nodes, leaves the cluster and stops, as `halod drain` does. */
  drain(): Promise<void> {
    this.#draining ??= this.#drainNow();
    return this.#draining;
  }

  /**
   * Shuts the node down gracefully: it drains, and then stops. Your server stays open. Call it before the process ends,
   * or the other nodes treat the exit as a crash.
   */
  async close({ drain = true }: CloseOptions = {}): Promise<void> {
    const state = (this.#core as Core | undefined)?.state;
    if (drain && (state === 'serving' || state === 'draining') && this.#hasPeers()) return this.drain();
    if (!drain) this.#gracefulStopSince = null;
    // a lone node has no peer to hand over to, and only answers the publishes that have arrived
    if (drain && state === 'serving') {
      this.#gracefulStopSince ??= performance.now();
      await Promise.all([this.groupService.leave(), this.#listeners.finishRequests()]);
      await this.#context.ownPublishes.whenPassed();
    }
    return this.#stop();
  }

  /** Open links to other nodes stay, so that the cluster does not split while only some nodes have reloaded. */
  #replaceSecrets({ clusterSecret, apiKey, tokenSecret, eventsSecret }: Pick<NodeOptions, SecretOption>): void {
    // the parts that call the app read their secret from the options for each call
    Object.assign(this.options, { clusterSecret, apiKey, tokenSecret, eventsSecret });
    this.#context.authenticator.replaceSecrets(this.options);
    this.#linkSecrets.splice(0, this.#linkSecrets.length, ...linkSecrets(this.options));
    // a copy, because `MemberSettings` notices new options by comparing the objects
    this.#settings.renew({ ...this.options });
  }

  // the core and its ports

  async #startCore(): Promise<void> {
    const serving = whenServing(this);
    this.#links = this.#createLinks();
    this.#core = this.#createCore(this.options, this.#identity, this.#url, this.#createPorts());
    this.#settings = this.#createSettings();
    this.#startedAt = this.#scheduler.now();
    this.#stopOnFailure(() => {
      this.#settings.start(this.#startedAt);
      this.#accessControl.revoker.restore(this.#core);
      // reading the disk may have taken seconds, which must not count as time in which no other node answered
      this.#core.start(this.#scheduler.now());
      this.#scheduler.start();
      this.#trend.start();
      this.#listeners.serve();
      this.#sources?.start();
      this.#silentWriters.start();
    });
    this.#log('node', `${this.id} generation ${this.#identity.generation} at ${this.#url}`);
    const slowStart = setTimeout(() => {
      const saved = this.#disk!.ports.savedMembership?.read() ?? null;
      if (this.#stopping === null) this.#linkWarnings.warnIfWaiting(saved);
    }, WARN_OF_SLOW_START_AFTER_MS).unref();
    await serving.finally(() => clearTimeout(slowStart));
  }

  #createPorts(): NodePorts {
    return {
      random: this.#random,
      ...this.#disk!.ports,
      commits: this.#unreached,
      revocationsChanged: () => this.#accessControl.revoker.onChange(),
      openSockets: () => this.#listeners.sockets?.tunnels,
      sendFrame: (peer, url, bytes) => {
        this.stats.framesOut++;
        this.stats.frameBytesOut += bytes.length;
        this.#links.sendFrame(peer, url, bytes);
      },
      closeLink: (peer, why, reason, cause) => {
        if (cause !== undefined) this.#boundary.handleError(cause);
        this.#links.close(peer, why, reason);
      },
      closeStuckLink: (peer) => this.#links.closeIfStuck(peer),
      onUnreachable: (peer, url) => this.#linkWarnings.onUnreachable(peer, url),
      dial: (url) => this.#links.dial(url),
      flushSoon: () => this.#scheduler.requestFlush(),
      flushSessions: () => this.#writes.flush(),
      usage: () => this.#usage.read(),
      busyShare: () => this.#usage.busyShare(),
      idleMs: () => this.#usage.idleMs,
      sign: (bytes) => this.#identity.sign(bytes),
      verify: verifySignature,
      nodeIdOf: idOfKey,
      realNow: () => performance.now(),
      wallNow: Date.now,
      onStateChange: (state) => {
        this.#log('node', state);
        // event listeners may call the core, so they must not run within its step
        setImmediate(() => this.emit('state', state));
      },
      onDrainProgress: (progress) => void setImmediate(() => this.emit('drain', progress)),
      onSuperseded: (generation) => void setImmediate(() => this.#onLaterGeneration(generation)),
      onEvent: (event) => {
        this.#log(event.type, describeEvent(event));
        this.#trend.onEvent(event);
        if (event.type !== 'member') return;
        if (event.id !== this.id) this.#starter.onMemberChange?.(event);
        if (event.to === 'alive') setImmediate(() => this.#settings.checkZones(this.#url, this.#sharesPort));
        setImmediate(() => this.emit('member', { id: event.id, state: event.to }));
      },
      onPublishAnswered: (ms) => this.stats.publishLatency.add(ms),
      onRefusal: (account, error) => this.#context.mistakes.onRefusal(account, error),
      inspect: (question) => answerQuestion(question, this.#context, (error) => this.#boundary.handleError(error)),
      log: (topic, text) => this.#log(topic, text),
      warn: (text) => this.#warnings.warn(text),
    };
  }

  /** `act` may call a part of the core that does not request a flush itself, so every step requests one. */
  #step(act: (now: number) => void): void {
    if (this.#stopping !== null || this.#failure !== null) return;
    this.#stopOnFailure(() => act(this.#scheduler.now()));
    this.#scheduler.requestFlush();
  }

  #createSettings(): MemberSettings {
    // a shared URL is left out, because a later node at the same URL would count as this node's replacement
    const self = { id: this.id, generation: this.#identity.generation, url: this.#sharesPort ? '' : this.#url };
    return new MemberSettings(this.options, self, {
      core: this.#core,
      disk: this.#disk!,
      now: () => this.#scheduler.now(),
      step: (act) => this.#step(act),
      announce: (announcement) => this.#links.announce(announcement),
      warn: (text) => this.#warnings.warnOfCluster(text),
    });
  }

  #createLinks(): PeerLinks {
    const step = this.#step.bind(this);
    const self = localNode(this.options, this.#identity, this.#url, this.#linkSecrets);
    const warnings = new LinkWarnings(self, this.options.bootstrap, this.#sharesPort, {
      core: () => this.#core,
      warn: (text, key) => this.#warnings.warnOfCluster(text, key),
      onRefused: (refusal) => this.#starter.onRefused?.(refusal),
    });
    this.#linkWarnings = warnings;
    return new PeerLinks(
      self,
      {
        tls: () => this.#listeners.certificate.clientOptions,
        onUp: (peer, dialledSeed) => {
          warnings.onUp(peer, dialledSeed);
          this.#settings.onLinkUp(peer);
          step((now) => this.#core.onLinkUp(peer.id, peer.generation, now, dialledSeed, peer.wire));
        },
        announcement: () => this.#settings.announcement(),
        onAnnouncement: (peer, announcement) => this.#settings.onAnnouncement(peer, announcement),
        onDown: (peer, why) => step((now) => this.#core.onLinkDown(peer, why, now)),
        onQuiet: (peer) => step((now) => this.#core.onLinkQuiet(peer, now)),
        onDialFailed: (seed, why, end) => {
          warnings.onDialFailed(seed, why, end);
          step((now) => this.#core.onDialFailed(seed, why, now));
        },
        onHandshakeFailed: (link, end, seed) => warnings.onHandshakeFailed(link, end, seed),
        belongs: (peer, url) => this.#core.membership.belongs(peer, url),
        countAtUrlOf: (peer) => this.#core.membership.countAtUrlOf(peer),
        onFrame: (peer, bytes) => {
          if (this.#scheduler.checkStall()) return;
          this.stats.framesIn++;
          this.stats.frameBytesIn += bytes.length;
          step((now) => this.#core.onFrame(peer, bytes, now));
        },
        onDuplicateIdentity: (generation) => {
          if (generation > this.#identity.generation) this.#onReplaced(generation);
        },
        proofOfSuccessor: (peer, generation) => this.#core.proofOfSuccessor(peer, generation),
      },
      this.#log,
    );
  }

  #createContext(): NodeContext {
    const node = this;
    const { failover } = this.#starter;
    const now = (): number => this.#scheduler.now();
    const hasRoom = (): boolean => this.#core.hasRoomForPublishes(now()) && this.#links.hasRoom();
    const intake = new Intake({ stats: this.stats, hasRoom, now, warn: (text) => this.#warnings.warn(text) });
    const backlog = new ClientBacklogs(this.options.clientMemory, this.stats);
    const bodyPorts = { backlog, intake, now };
    return {
      ...this.#accessControl.contextParts(this.#identity),
      publishChecks: new PublishChecks(
        () => this.#context,
        (channel) => mayBeStopped(this.#context, channel),
      ),
      unreached: this.#unreached,
      options: this.options,
      url: this.#url,
      directUrls: failover ? new DirectUrls(this.#url, this.options.seeds, failover.usesCookies) : null,
      stats: this.stats,
      random: this.#random,
      writes: this.#writes,
      departures: new Departures(() => this.#core.slices),
      intake,
      ownPublishes: new OwnPublishes(intake, () => this.#context),
      bodies: { ofApps: new BodyBudget(bodyPorts), ofClients: new BodyBudget(bodyPorts) },
      backlog,
      pinger: this.#pinger,
      trend: this.#trend,
      certificate: this.#listeners.certificate,
      adminLog: new AdminLog((act) => {
        this.#log('admin', describeAct(act));
        this.#starter.onAdminAct?.(act);
      }),
      groups: this.groupService,
      boundary: this.#boundary,
      now,
      onConnectionAccepted: () => {
        intake.onConnectionAccepted();
        this.#scheduler.onConnectionAccepted();
      },
      wasStalled: () => this.#scheduler.checkStall(),
      drainAndStop: (onFreed) => {
        if (onFreed !== undefined) this.#onFreedCallbacks.push(onFreed);
        this.#listeners.keepPath();
        this.emit('draining');
        void this.drain();
      },
      // getters come last, because V8 stores an object that begins with one as a hash table, and each delivery reads this one
      get core() {
        return node.#core;
      },
      get settings() {
        return node.#settings;
      },
      get sources() {
        return node.#sources;
      },
    };
  }

  // turns of the event loop

  /** Returns the time at which the core's timer is due. */
  #flush(): number {
    const now = this.#scheduler.now();
    this.#writes.expectFlush();
    this.#stopOnFailure(() => this.#core.flush(now));
    return this.#core.nextWakeAt();
  }

  /** If a step of the core throws, its state may be inconsistent, so the node must stop. */
  #stopOnFailure(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#onFailure(error as Error);
    }
  }

  #terminateConnections(): void {
    this.#pinger.terminateAll();
    this.#listeners.destroySockets();
    this.#links.terminateAll();
  }

  // stopping

  async #drainNow(): Promise<void> {
    if (this.state === 'starting') return this.#stop();
    this.#gracefulStopSince ??= performance.now();
    // the app's group workers must finish first, because they can only acknowledge while the node is a member
    const workersFinished = this.groupService.leave();
    if (workersFinished !== undefined) await workersFinished;
    if (!this.#context.ownPublishes.isEmpty) await this.#context.ownPublishes.whenPassed();
    if (this.#stopping !== null) return this.#stopping;
    const left = whenLeft(this, this.options.drainTimeoutMs + DRAIN_GRACE_MS);
    this.#listeners.closeAfterAnswers();
    this.#core.drain(this.#scheduler.now());
    if (this.#core.state !== 'left') await left;
    await this.#listeners.finishRequests();
    await this.#otherWorkersEnded;
    await this.#stop();
  }

  #stop(): Promise<void> {
    this.#stopping ??= this.#stopNow();
    return this.#stopping;
  }

  async #stopNow(): Promise<void> {
    this.#sources?.stop();
    this.#silentWriters.stop();
    this.groupService.stop();
    this.#trend.stop();
    this.#stopOnFailure(() => (this.#core as Core | undefined)?.stop());
    this.#pinger.shutDown();
    this.#scheduler.stop();
    // a node that is closed during its start has no links yet
    (this.#links as PeerLinks | undefined)?.stop();
    (this.#linkWarnings as LinkWarnings | undefined)?.stop();
    (this.#settings as MemberSettings | undefined)?.stop();
    // after a drain the connections are closed last, because `halod drain` waits on one until --data is unlocked
    const wasDrained = this.#draining !== null;
    if (!wasDrained) await this.#listeners.close();
    await this.#accessControl.revoker.close();
    await this.#disk?.close();
    this.#unreached.reportAll();
    if (this.#gracefulStopSince !== null)
      await this.#webhooks?.finish(this.#gracefulStopSince + this.options.drainTimeoutMs + TIMEOUTS.lastWebhooksMs);
    for (const onFreed of this.#onFreedCallbacks) onFreed();
    if (wasDrained) await this.#listeners.close();
    this.#pinger.stop();
    this.#accessControl.stop();
    (this.#log as Log | undefined)?.('node', 'closed');
    // the app learns the reason before `closed`
    if (this.#wasReplaced) this.emit('superseded');
    if (this.#failure !== null) this.emit('failed', this.#failure);
    this.emit('closed');
  }

  /** Stops all output at once, because it may depend on an inconsistent state, or confirm messages that are not on disk. */
  #onFailure(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#listeners.keepPath();
    this.#scheduler.stop();
    this.#log('alarm', describeError(error));
    // this may run within a step of the core, which has to end first
    setImmediate(() => {
      if (this.#stopping !== null) return;
      // a regular close would still write queued data
      this.#terminateConnections();
      void this.#stop();
    });
  }

  #onReplaced(generation: Generation): void {
    if (this.#stopping !== null) return;
    this.#log(
      'alarm',
      `replaced by a later process of this node (generation ${generation}); ${SHARED_IDENTITY_ADVICE}`,
    );
    this.#wasReplaced = true;
    this.#listeners.keepPath();
    void this.#stop();
  }

  /** Other nodes remember a later generation of this node. If this process has just started, it starts over with a higher one. */
  #onLaterGeneration(generation: Generation): void {
    if (this.#stopping !== null) return;
    // a second report means that another process with this identity is running, and raises its generation too
    if (this.#abandonedCore !== null || this.#scheduler.now() - this.#startedAt > GENERATION_CHECK_MS)
      return this.#onReplaced(generation);
    this.#log('node', `starting over above generation ${generation}`);
    this.#pinger.shutDown();
    this.#links.stop();
    this.#linkWarnings.stop();
    this.#settings.stop();
    this.#scheduler.stop();
    // answers the requests that wait in the old core, which would otherwise keep their share of the intake for ever
    this.#core.stop();
    this.#abandonedCore = this.#core;
    this.#identity
      .raiseGeneration(generation)
      .then((identity) => {
        this.#identity = identity;
        if (this.#stopping === null) return this.#startCore();
      })
      .catch((error: Error) => {
        if (this.#failure === null) this.#warnings.warn(error.message);
        this.#listeners.keepPath();
        return this.#stop();
      });
  }

  #hasPeers(): boolean {
    const { nodes, self } = this.#core.cluster();
    return nodes.some((node) => node.id !== self && node.state !== 'left' && node.state !== 'failed');
  }
}
