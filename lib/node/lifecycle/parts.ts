/**
 * Creates and connects the parts that last as long as the node. They exist before the core, and outlive a core that is
 * replaced, so they look it up at each use.
 */

import { frameBytesMaxOf } from '../../base/limits.js';
import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import { AccessControl } from '../access/access-control.js';
import { PublishChecks } from '../access/auth/publish-checks.js';
import { Intake } from '../access/limits/intake.js';
import { OwnPublishes } from '../access/limits/own-publishes.js';
import { AdminLog, describeAct } from '../access/logs/admin-log.js';
import type { AppCalls, AppContext } from '../app/calls.js';
import { ReaderBudget } from '../app/reader-budget.js';
import { StreamPongs } from '../app/stream-pongs.js';
import { Unreached } from '../app/unreached.js';
import { Webhooks } from '../app/webhooks.js';
import { ClientBacklogs } from '../entrances/connections/backlog.js';
import { Departures } from '../entrances/connections/departures.js';
import { Pinger } from '../entrances/connections/pinger.js';
import { WriteQueue } from '../entrances/connections/write-queue.js';
import { DirectUrls } from '../entrances/http/direct-urls.js';
import { BodyBudget } from '../entrances/pipeline/body-budget.js';
import { type Embedding, sharesPort } from '../entrances/server/embedding.js';
import type { ServerContext } from '../entrances/server/endpoint.js';
import { Listeners } from '../entrances/server/listeners.js';
import type { Identity } from '../peers/identity.js';
import type { PeerLinks } from '../peers/links/peer-links.js';
import type { MemberSettings } from '../peers/settings/member-settings.js';
import { Boundary } from '../process/boundary.js';
import type { Log } from '../process/log.js';
import { CryptoRandom } from '../process/random.js';
import { Scheduler } from '../process/scheduler.js';
import type { Stats } from '../process/stats.js';
import { Usage } from '../process/usage.js';
import { Warnings } from '../process/warnings.js';
import type { GroupService } from '../services/groups/group-service.js';
import { Trend } from '../services/inspection/trend.js';
import { RetryOrder } from '../services/retry-order.js';
import type { Sources } from '../services/sources/sources.js';
import { SilentWriters } from '../services/streams/silent-writers.js';
import { mayBeStopped } from '../services/streams/writers.js';
import type { CreateCore, Starter } from './starter.js';

/** Everything that the parts have named as their needs. */
export type AllContexts = AppContext & ServerContext;

export interface NodeSetup {
  readonly options: NodeOptions;
  readonly createCore: CreateCore;
  readonly embedding: Embedding;
  readonly starter: Starter;
  /** The object that the app holds, which emits the node's events. */
  readonly node: AppCalls;
  readonly stats: Stats;
  readonly groups: GroupService;
  /** Fails the app's waiting and later calls, after a start that has failed. */
  endCalls(): void;
}

/** What the parts need from the life cycle. */
interface PartsPorts {
  readonly isStopped: boolean;
  /** @throws Error before the first core exists */
  readonly run: {
    readonly core: Core;
    readonly links: PeerLinks;
    readonly settings: MemberSettings;
    readonly opened: { readonly context: AllContexts; readonly sources: Sources | null };
  };
  readonly log: Log;
  stopOnFailure(step: () => void): void;
  onFailure(error: Error): void;
  terminateConnections(): void;
  onDrainRequest(onFreed?: () => void): void;
}

export type NodeParts = Readonly<ReturnType<typeof createParts>>;

export function createParts(setup: NodeSetup, lifecycle: PartsPorts) {
  const { options, embedding, node, stats } = setup;
  const { log } = lifecycle;
  const { launcher = 'start' } = setup.starter;
  const core = (): Core => lifecycle.run.core;
  const slices = (): Core['slices'] => core().slices;
  const context = (): AllContexts => lifecycle.run.opened.context;
  const writes: WriteQueue = new WriteQueue(stats, () => scheduler.requestFlush(), slices);
  const scheduler = createScheduler(lifecycle, writes);
  const warnings = new Warnings(node, scheduler.now, (text) => log('node', text), launcher === 'app');
  const warn = (text: string): void => warnings.warn(text);
  /** Logs an event that is worth knowing, but needs no action. */
  const notice = (text: string): void => {
    log('node', text);
    setup.starter.onNotice?.(text);
  };
  // `Headers` makes Node load `fetch` now, which at its first use would block a serving node for about 50 ms
  if (options.eventsUrl !== '' || options.authUrl !== '' || options.publishUrl !== '') new Headers();
  const webhooks = options.eventsUrl === '' ? undefined : new Webhooks(node, options, context);
  return {
    ...setup,
    lifecycle,
    log,
    writes,
    scheduler,
    warnings,
    notice,
    webhooks,
    sharesPort: sharesPort(embedding),
    random: new CryptoRandom(),
    usage: new Usage(stats),
    boundary: new Boundary(stats, log, (error) => lifecycle.onFailure(error)),
    listeners: new Listeners(options, embedding, stats, warn),
    accessControl: new AccessControl(options, embedding, { launcher, stats, core, now: scheduler.now, warn }),
    pinger: new Pinger(slices),
    trend: new Trend(stats, context),
    silentWriters: new SilentWriters(context),
    unreached: new Unreached(node, {
      context,
      post: webhooks?.sendUnreached.bind(webhooks),
      // a node that is starting has no links yet, and each new link begins with the announcement
      announce: () => node.state === 'starting' || lifecycle.isStopped || lifecycle.run.settings.announce(),
    }),
    streamPongs: new StreamPongs(node, context),
  };
}

function createScheduler(lifecycle: PartsPorts, writes: WriteQueue): Scheduler {
  const flush = (): number => {
    const { core } = lifecycle.run;
    const now = scheduler.now();
    writes.expectFlush();
    lifecycle.stopOnFailure(() => core.flush(now));
    return core.nextWakeAt();
  };
  const tick = (now: number): void => lifecycle.stopOnFailure(() => lifecycle.run.core.tick(now));
  const scheduler = new Scheduler(flush, tick, (stalledMs) => {
    lifecycle.log('alarm', `stalled for ${Math.round(stalledMs)} ms, all connections are cut`);
    lifecycle.terminateConnections();
  });
  return scheduler;
}

/** The object from which entrances and services take what they need. */
export function createContext(parts: NodeParts, identity: Identity, url: string): AllContexts {
  const { options, stats, scheduler, starter, lifecycle } = parts;
  const { failover } = starter;
  const { now } = scheduler;
  const hasRoom = (): boolean => lifecycle.run.core.hasRoomForPublishes(now()) && lifecycle.run.links.hasRoom();
  const intake = new Intake({ stats, hasRoom, now, warn: (text) => parts.warnings.warn(text) });
  const backlog = new ClientBacklogs(options.clientMemory, stats);
  const bodyBudget = (): BodyBudget => new BodyBudget({ backlog, intake, now }, frameBytesMaxOf(options));
  const context: AllContexts = {
    ...parts.accessControl.contextParts(identity),
    publishChecks: new PublishChecks(
      () => context,
      (channel) => mayBeStopped(context, channel),
    ),
    unreached: parts.unreached,
    streamPongs: parts.streamPongs,
    options,
    url,
    directUrls: failover ? new DirectUrls(url, options.seeds, failover.usesCookies) : null,
    stats,
    random: parts.random,
    writes: parts.writes,
    departures: new Departures(() => lifecycle.run.core.slices),
    intake,
    ownPublishes: new OwnPublishes(intake, () => context),
    retryOrder: new RetryOrder(),
    bodies: { ofApps: bodyBudget(), ofClients: bodyBudget() },
    backlog,
    readerBudget: new ReaderBudget(options.clientMemory),
    pinger: parts.pinger,
    trend: parts.trend,
    certificate: parts.listeners.certificate,
    adminLog: new AdminLog((act) => {
      parts.log('admin', describeAct(act));
      starter.onAdminAct?.(act);
    }),
    groups: parts.groups,
    dataChoice: starter.dataChoice,
    boundary: parts.boundary,
    now,
    onConnectionAccepted: () => {
      intake.onConnectionAccepted();
      scheduler.onConnectionAccepted();
    },
    wasStalled: () => scheduler.checkStall(),
    drainAndStop: (onFreed) => lifecycle.onDrainRequest(onFreed),
    // getters come last, because V8 stores an object that begins with one as a hash table, and each delivery reads this one
    get core() {
      return lifecycle.run.core;
    },
    get settings() {
      return lifecycle.run.settings;
    },
    get sources() {
      return lifecycle.run.opened.sources;
    },
  };
  return context;
}
