/**
 * One run of a core: connects it to the clock, random numbers, disk, links and clients. Each call of the core is a step.
 * A step must end before the next one begins, so the core's callbacks never call the core. The output of all steps in
 * one turn of the event loop is sent at the end of that turn.
 */

import { OptionError } from '../../config/option-error.js';
import type { NodeOptions, SecretOption } from '../../config/options.js';
import { formatBytes } from '../../config/values.js';
import { describeEvent } from '../../core/cluster/events.js';
import type { Core } from '../../core/core.js';
import type { NodePorts } from '../../core/host/ports.js';
import type { Generation } from '../../wire/ids.js';
import { idOfKey, verifySignature } from '../peers/identity.js';
import { LinkWarnings } from '../peers/links/link-warnings.js';
import { PeerLinks, type PeerLinksPorts } from '../peers/links/peer-links.js';
import { MemberSettings } from '../peers/settings/member-settings.js';
import { answerQuestion } from '../services/inspection/questions.js';
import { linkSecrets, localNode } from './core-options.js';
import type { NodeParts } from './parts.js';
import type { Opened } from './startup.js';

/**
 * Other nodes may report a later generation of this node than its own. Soon after a start, that means that the node
 * chose too low a generation, so it starts over. After this time, it means that another process has replaced this one.
 */
const GENERATION_CHECK_MS = 10_000;

interface CoreRunPorts {
  /** Calls `act` unless the node has stopped or failed. */
  readonly step: (act: (now: number) => void) => void;
  isAppBusy(): boolean;
  mayStop(): boolean;
  onFailure(error: Error): void;
  /** Other nodes remember a later generation of this node. */
  onLaterGeneration(generation: Generation): void;
  /** An earlier process with this node's identity is still running. */
  onOriginalFound(): void;
}

export class CoreRun {
  readonly opened: Opened;
  readonly core: Core;
  readonly links: PeerLinks;
  readonly settings: MemberSettings;
  readonly #parts: NodeParts;
  readonly #ports: CoreRunPorts;
  readonly #linkWarnings: LinkWarnings;
  readonly #startedAt: number;

  constructor(parts: NodeParts, opened: Opened, ports: CoreRunPorts) {
    const { options } = parts;
    const { identity, url } = opened;
    this.opened = opened;
    this.#parts = parts;
    this.#ports = ports;
    const self = localNode(options, identity, url, opened.linkSecrets);
    this.#linkWarnings = new LinkWarnings(self, options.bootstrap, parts.sharesPort, {
      core: () => this.core,
      now: parts.scheduler.now,
      notice: parts.notice,
      warn: (text, key) => parts.warnings.warn(text, key),
      onRefused: (refusal) => parts.starter.onRefused?.(refusal),
    });
    this.links = new PeerLinks(self, this.#linkPorts(), parts.log);
    this.core = parts.createCore(options, identity, url, this.#corePorts());
    this.settings = this.#createSettings();
    this.#startedAt = parts.scheduler.now();
  }

  get hasJustStarted(): boolean {
    return this.#parts.scheduler.now() - this.#startedAt <= GENERATION_CHECK_MS;
  }

  start(): void {
    const { accessControl, scheduler, trend, listeners, silentWriters } = this.#parts;
    this.settings.start(this.#startedAt);
    accessControl.revoker.restore(this.core);
    // reading the disk may have taken seconds, which must not count as time in which no other node answered
    this.core.start(scheduler.now());
    scheduler.start();
    trend.start();
    listeners.serve();
    this.opened.sources?.start();
    silentWriters.start();
  }

  reportIfWaiting(level: 'notice' | 'warning'): void {
    this.#linkWarnings.reportIfWaiting(level, this.opened.disk.ports.savedMembership?.read() ?? null);
  }

  stopPeers(): void {
    this.links.stop();
    this.#linkWarnings.stop();
    this.settings.stop();
  }

  /** Ends this run so that another can follow. The ports and the disk stay open. */
  abandon(): void {
    this.#parts.pinger.shutDown();
    this.stopPeers();
    this.#parts.scheduler.stop();
    // answers the requests that wait in the old core, which would otherwise keep their share of the intake for ever
    this.core.stop();
  }

  /** Open links to other nodes stay, so that the cluster does not split while only some nodes have reloaded. */
  replaceSecrets({ clusterSecret, apiKey, tokenSecret, eventsSecret }: Pick<NodeOptions, SecretOption>): void {
    const { options } = this.#parts;
    // the parts that call the app read their secret from the options for each call
    Object.assign(options, { clusterSecret, apiKey, tokenSecret, eventsSecret });
    this.opened.context.authenticator.replaceSecrets(options);
    this.opened.linkSecrets.splice(0, this.opened.linkSecrets.length, ...linkSecrets(options));
    // a copy, because `MemberSettings` notices new options by comparing the objects
    this.settings.renew({ ...options });
  }

  /**
   * Without a directory, a deploy to smaller machines would lose the jobs that do not fit, so its nodes stop before they own
   * any. A node that is as large as its peers always joins, because it relieves a cluster that is too full.
   */
  #checkRoomForJobs(): boolean {
    const { data, historyMemory } = this.#parts.options;
    const isSmaller = data === '' && historyMemory < this.settings.peersMemory;
    if (!isSmaller || this.core.channels.store.work.fitsMemory) return true;
    const sizes = `${formatBytes(historyMemory)}, and other nodes have ${formatBytes(this.settings.peersMemory)}`;
    const cause = `the cluster's keys and waiting jobs do not fit into this node, whose --history-memory is ${sizes}`;
    this.#ports.onFailure(
      new OptionError('historyMemory', `${cause}; give it more memory, or first let workers catch up and remove keys`),
    );
    return false;
  }

  #corePorts(): NodePorts {
    const { node, stats, log, warnings, scheduler, usage, boundary, listeners, writes, trend, starter } = this.#parts;
    const { accessControl } = this.#parts;
    const { revoker } = accessControl;
    const { identity, disk, context } = this.opened;
    return {
      random: this.#parts.random,
      ...disk.ports,
      commits: this.#parts.unreached,
      revocationsChanged: () => revoker.onChange(),
      refresh: (user, clients, done) => void accessControl.refresh(user, clients).then(() => this.#ports.step(done)),
      reauthenticate: (user, logins, done) =>
        void accessControl.reauthenticate(user, logins).then(() => this.#ports.step(done)),
      openSockets: () => listeners.sockets?.tunnels,
      sendFrame: (peer, url, bytes) => {
        stats.framesOut++;
        stats.frameBytesOut += bytes.length;
        this.links.sendFrame(peer, url, bytes);
      },
      closeLink: (peer, why, reason, cause) => {
        if (cause !== undefined) boundary.handleError(cause);
        this.links.close(peer, why, reason);
      },
      closeStuckLink: (peer) => this.links.closeIfStuck(peer),
      onUnreachable: (peer, url) => this.#linkWarnings.onUnreachable(peer, url),
      dial: (url) => this.links.dial(url),
      flushSoon: () => scheduler.requestFlush(),
      flushSessions: () => writes.flush(),
      usage: () => usage.read(),
      busyShare: () => usage.busyShare(),
      newcomers: {
        perSecond: () => listeners.newcomers.perSecond,
        isStorm: () =>
          [listeners.newcomers, accessControl.hookCalls.line].some((line) => line.isCrowded(scheduler.now())),
      },
      idleMs: () => usage.idleMs,
      sign: (bytes) => identity.sign(bytes),
      verify: verifySignature,
      nodeIdOf: idOfKey,
      realNow: () => performance.now(),
      wallNow: Date.now,
      onStateChange: (state) => {
        log('node', state);
        // event listeners may call the core, so they must not run within its step
        setImmediate(() => node.emit('state', state));
      },
      mayJoin: () => this.#checkRoomForJobs(),
      isAppBusy: () => this.#ports.isAppBusy(),
      mayStop: () => this.#ports.mayStop(),
      onDrainProgress: (progress) => {
        if (progress.phase === 'leaving') setImmediate(() => this.#parts.unreached.onLeaving());
        setImmediate(() => node.emit('drain', progress));
      },
      onSuperseded: (generation) => void setImmediate(() => this.#ports.onLaterGeneration(generation)),
      onEvent: (event) => {
        log(event.type, describeEvent(event));
        trend.onEvent(event);
        if (event.type !== 'member') return;
        if (event.id !== identity.id) starter.onMemberChange?.(event);
        setImmediate(() => node.emit('member', { id: event.id, state: event.to }));
      },
      onPublishAnswered: (ms) => stats.publishLatency.add(ms),
      onRefusal: (account, channel, error) => context.mistakes.onRefusal(account, channel, error),
      inspect: (question) => answerQuestion(question, context, (error) => boundary.handleError(error)),
      log,
      warn: (text) => warnings.warn(text),
      notice: this.#parts.notice,
    };
  }

  #linkPorts(): PeerLinksPorts {
    const { stats, scheduler, listeners } = this.#parts;
    const { step } = this.#ports;
    const warnings = this.#linkWarnings;
    return {
      tls: () => listeners.certificate.clientOptions,
      onUp: (peer, dialledSeed) => {
        warnings.onUp(peer, dialledSeed);
        step((now) => this.core.onLinkUp(peer.id, peer.generation, now, dialledSeed));
      },
      announcement: () => this.settings.announcement(),
      onAnnouncement: (peer, announcement) => {
        this.settings.onAnnouncement(peer, announcement);
        this.#parts.unreached.onAnnouncement(peer.id, announcement.wantsUnreached === true);
      },
      onDown: (peer, why) => step((now) => this.core.onLinkDown(peer, why, now)),
      onQuiet: (peer) => step((now) => this.core.onLinkQuiet(peer, now)),
      onDialFailed: (seed, why, end) => {
        warnings.onDialFailed(seed, why, end);
        step((now) => this.core.onDialFailed(seed, why, now));
      },
      onHandshakeFailed: (link, end, seed) => warnings.onHandshakeFailed(link, end, seed),
      belongs: (peer, url) => this.core.membership.belongs(peer, url),
      countAtUrlOf: (peer) => this.core.membership.countAtUrlOf(peer),
      onFrame: (peer, bytes) => {
        if (scheduler.checkStall()) return;
        stats.framesIn++;
        stats.frameBytesIn += bytes.length;
        step((now) => this.core.onFrame(peer, bytes, now));
      },
      onOriginalFound: (isProven) => {
        if (isProven || this.core.state === 'joining' || this.hasJustStarted) this.#ports.onOriginalFound();
      },
      proofOfSuccessor: (peer, generation) => this.core.proofOfSuccessor(peer, generation),
    };
  }

  #createSettings(): MemberSettings {
    const { options, scheduler, writes, warnings } = this.#parts;
    const { identity, url, disk } = this.opened;
    // a shared URL is left out, because a later node at the same URL would count as this node's replacement
    const self = { id: identity.id, generation: identity.generation, url: this.#parts.sharesPort ? '' : url };
    return new MemberSettings(options, self, {
      core: this.core,
      disk,
      now: () => scheduler.now(),
      step: this.#ports.step,
      announce: (announcement) => this.links.announce(announcement),
      allowLargeMessages: () => writes.allowLargeMessages(),
      wantsUnreached: () => this.#parts.unreached.listens,
      warn: (text) => warnings.warn(text),
      notice: this.#parts.notice,
    });
  }
}
