/** `GET /metrics`: the node's metrics as Prometheus text. Those of Node.js are collected from the first request on. */

import { Counter, collectDefaultMetrics, Gauge, Registry } from 'prom-client';
import type { NodeOptions } from '../../../config/options.js';
import type { ClusterInfo } from '../../../core/cluster/cluster-info.js';
import { hasSuccessor } from '../../../core/cluster/membership/successor.js';
import { DISK_BUDGET_FACTOR } from '../../../core/log/journal/compaction.js';
import type { ChannelStats } from '../../../core/log/stats.js';
import type { MemberSettings } from '../../peers/settings/member-settings.js';
import type { Stats } from '../../process/stats.js';
import type { Certificate } from '../../process/tls/certificate.js';
import { addGroupMetrics, GROUP_METRICS, type GroupMetricsContext } from '../../services/groups/group-metrics.js';
import type { SourceList, SourceStatus } from '../../services/sources/status.js';
import { avoidListingConnections } from './process-metrics.js';

export interface MetricsContext extends GroupMetricsContext {
  readonly options: NodeOptions;
  readonly stats: Stats;
  readonly settings: Pick<MemberSettings, 'countDiffering'>;
  readonly certificate: Pick<Certificate, 'expiresAt'>;
  /** Null if no source is configured. */
  readonly sources: SourceList | null;
}

type StatsField = { [K in keyof Stats]: Stats[K] extends number ? K : never }[keyof Stats];
type CounterRow = readonly [name: string, help: string, from: StatsField, labels?: Record<string, string>];

const HOOK_FAILURES = ['halod_hook_failures_total', 'Failed calls of your app or token issuer, by option'] as const;

const COUNTERS: readonly CounterRow[] = [
  ['halod_published_total', 'Messages received for publishing', 'publishesHttp', { by: 'http' }],
  ['halod_published_total', 'Messages received for publishing', 'publishesWs', { by: 'websocket' }],
  ['halod_publishes_refused_total', 'Publishes over HTTP or WebSocket answered with an error', 'publishesRefused'],
  ['halod_delivered_total', 'Messages written to persistent connections', 'deliveries'],
  ['halod_gaps_total', 'Gaps reported to readers and workers', 'channelGaps'],
  ['halod_client_bytes_out_total', 'Bytes written to persistent connections', 'bytesOut'],
  ['halod_connections_accepted_total', 'Persistent client connections accepted', 'clientsAccepted'],
  ['halod_redirects_total', 'Clients redirected to another node', 'clientsRedirected'],
  ['halod_cut_off_total', 'Connections closed because the client was slow or silent', 'closedSlow', { why: 'slow' }],
  [
    'halod_cut_off_total',
    'Connections closed because the client was slow or silent',
    'closedSilent',
    { why: 'silent' },
  ],
  ['halod_bad_frames_total', 'Malformed frames received from clients', 'badFrames'],
  ['halod_refused_total', 'Requests refused', 'refusedOrigins', { why: 'origin' }],
  ['halod_refused_total', 'Requests refused', 'refusedTokens', { why: 'token' }],
  ['halod_refused_total', 'Requests refused', 'refusedKeys', { why: 'key' }],
  ['halod_refused_total', 'Requests refused', 'refusedChannels', { why: 'channel' }],
  ['halod_refused_total', 'Requests refused', 'refusedLimits', { why: 'limit' }],
  ['halod_refused_total', 'Requests refused', 'refusedOverload', { why: 'overload' }],
  ['halod_backpressure_seconds_total', 'Time during which this node made publishers wait', 'backpressureSeconds'],
  [...HOOK_FAILURES, 'authFailures', { hook: 'auth-url' }],
  [...HOOK_FAILURES, 'publishHookFailures', { hook: 'publish-url' }],
  [...HOOK_FAILURES, 'webhookFailures', { hook: 'events-url' }],
  [...HOOK_FAILURES, 'keySetFailures', { hook: 'token-jwks' }],
  ['halod_internal_errors_total', 'Unexpected errors, each of which closed a connection', 'internalErrors'],
  ['halod_http_requests_total', 'HTTP requests', 'httpRequests'],
  ['halod_peer_frames_total', 'Frames exchanged with other nodes', 'framesIn', { direction: 'in' }],
  ['halod_peer_frames_total', 'Frames exchanged with other nodes', 'framesOut', { direction: 'out' }],
  ['halod_peer_bytes_total', 'Bytes of frames exchanged with other nodes', 'frameBytesIn', { direction: 'in' }],
  ['halod_peer_bytes_total', 'Bytes of frames exchanged with other nodes', 'frameBytesOut', { direction: 'out' }],
  ['halod_service_bytes_total', 'Bytes exchanged with the services of --socket', 'tunnelBytesIn', { direction: 'in' }],
  [
    'halod_service_bytes_total',
    'Bytes exchanged with the services of --socket',
    'tunnelBytesOut',
    { direction: 'out' },
  ],
  ['halod_service_failures_total', 'Failed or broken connections to the services of --socket', 'tunnelFailures'],
  ['halod_disk_written_bytes_total', 'Bytes of history written to disk', 'diskWritten'],
];

type ChannelRow = readonly [name: string, help: string, from: keyof ChannelStats];

const CHANNEL_GAUGES: readonly ChannelRow[] = [
  [
    'halod_incomplete_slots',
    'Slots of which this node lacks evicted messages, while another copy has evicted nothing',
    'incompleteSlots',
  ],
  ['halod_under_replicated', "Messages in this node's channels that are on fewer than --acks nodes", 'underReplicated'],
  ['halod_publishes_in_flight', 'Publishes that this node received as owner and has not answered yet', 'inFlight'],
  ['halod_history_bytes', 'Memory used by history, including copies and overhead', 'totalBytes'],
  ['halod_history_channels', 'Channels in memory', 'channels'],
  ['halod_publishers', 'Publisher sessions in memory', 'producers'],
];
const CHANNEL_COUNTERS: readonly ChannelRow[] = [
  ['halod_committed_total', 'Messages committed in the channels that this node owns', 'committed'],
  ['halod_evicted_total', 'Messages that retention deleted', 'removed'],
  ['halod_evicted_early_total', 'Messages that were evicted because --history-memory was full', 'evictedEarly'],
  ['halod_hedges_total', 'Times that a slot got an extra copy because its replicas were slow to confirm', 'hedges'],
  ['halod_two_owners_total', "Batches received from another node that claimed one of this node's slots", 'twoOwners'],
];

type ReadGauge = (context: MetricsContext, cluster: ClusterInfo) => number;
type ReadSource = (status: SourceStatus) => number | null;

const GAUGES: readonly (readonly [name: string, help: string, read: ReadGauge])[] = [
  ['halod_disk_bytes', 'Size of the history files on disk', ({ stats }) => stats.diskBytes],
  [
    'halod_disk_budget_bytes',
    'Maximum size of the history files; 0 without --data',
    ({ options }) => (options.data === '' ? 0 : options.historyMemory * DISK_BUDGET_FACTOR),
  ],
  [
    'halod_disk_free_bytes',
    'Free space on the disk of --data; NaN if it is not known',
    ({ stats }) => stats.diskFreeBytes,
  ],
  [
    'halod_disk_sync_seconds',
    'Duration of the last fsync, or of the running one if that is longer',
    ({ stats }) => stats.diskSyncMs / 1_000,
  ],
  [
    'halod_sockets',
    'Open TCP connections, including those from other nodes and for HTTP requests',
    ({ stats }) => stats.sockets + stats.tlsHandshakes,
  ],
  [
    'halod_connections_ratio',
    "Fraction of this node's limit of clients that is in use",
    ({ core }) => core.balance.usedShare,
  ],
  ['halod_slots', 'Slots that this node owns', (_, { nodes, self }) => nodes.find(({ id }) => id === self)?.slots ?? 0],
  ['halod_keys', 'Keys with a value on this node, copies included', ({ core }) => core.channels.store.keys.count],
  [
    'halod_keys_memory_ratio',
    'Fraction of the memory for keys that is in use',
    ({ core }) => core.channels.store.keys.reservedBytes / core.channels.store.keys.reservedBytesMax,
  ],
  [
    'halod_copies_missing',
    'Additional nodes needed to reach --copies',
    (_, { copies, nodes }) =>
      Math.max(0, copies - nodes.filter(({ state }) => state !== 'failed' && state !== 'left').length),
  ],
  [
    'halod_members_lost',
    'Failed nodes that were dropped from the cluster and not replaced, in the last three days',
    countLostMembers,
  ],
  [
    'halod_certificate_valid_seconds',
    'Time until --tls-cert or --tls-ca expires; NaN if neither is set',
    ({ certificate }) => Math.round((certificate.expiresAt - Date.now()) / 1_000),
  ],
  [
    'halod_nodes_wanted',
    'Number of nodes that the cluster needs; every node reports the same value',
    (_, cluster) => cluster.wanted.nodes,
  ],
  [
    'halod_ready',
    '1 while this node serves clients',
    ({ core }) => Number(core.state === 'serving' && core.channels.health.outage === null),
  ],
  [
    'halod_unreachable_members',
    'Members that this node cannot reach, although they are not declared failed',
    ({ core }) => core.channels.health.unreachableMembers.size,
  ],
];

function countLostMembers({ core: { membership } }: MetricsContext): number {
  const members = membership.members();
  return [...membership.forgotten()].filter(({ record }) => record.state === 'alive' && !hasSuccessor(record, members))
    .length;
}

const HISTOGRAMS = [
  ['halod_publish_duration_seconds', 'Time from accepting a publish until its result is known', 'publishLatency'],
  [
    'halod_delivery_duration_seconds',
    "Time from a message's arrival at its owner until this node queues it for a client",
    'deliveryLatency',
  ],
] as const;

/** Only the node that runs a source reports it. */
const FROM_SOURCES: readonly (readonly [name: string, help: string, from: ReadSource])[] = [
  [
    'halod_source_running',
    '1 while the source is read and its entries are published',
    (s) => Number(s.state === 'running'),
  ],
  ['halod_source_lag', 'Entries of the source that are not published yet', (s) => s.lag],
  ['halod_source_skipped_total', 'Entries of the source that could not become messages', (s) => s.skipped],
  ['halod_source_losses_total', 'Times that the source dropped entries before halod had read them', (s) => s.losses],
];

const TABLES = [COUNTERS, CHANNEL_GAUGES, CHANNEL_COUNTERS, GAUGES, HISTOGRAMS, FROM_SOURCES, GROUP_METRICS];
/** The metrics of halod itself, without those of Node.js. */
export const METRIC_NAMES: readonly string[] = [
  ...new Set(TABLES.flat().map(([name]) => name)),
  'halod_connections',
  'halod_members',
  'halod_settings_differ',
];

export class Metrics {
  readonly #context: MetricsContext;
  #registry: Registry | null = null;
  #copyValuesToRegistry: () => void = () => {};
  #collectGroups = async (): Promise<void> => {};

  constructor(context: MetricsContext) {
    this.#context = context;
  }

  async render(): Promise<{ readonly text: string; readonly type: string }> {
    this.#registry ??= this.#create();
    const registry = this.#registry;
    await this.#collectGroups();
    this.#copyValuesToRegistry();
    const histograms = HISTOGRAMS.map(([name, help, from]) => this.#context.stats[from].render(name, help));
    return { text: [await registry.metrics(), ...histograms].join('\n'), type: registry.contentType };
  }

  #create(): Registry {
    const registry = new Registry();
    const registers = [registry];
    collectDefaultMetrics({ register: registry });
    avoidListingConnections(registry, () => this.#context.stats.connections);
    const counters = new Map<string, Counter>();
    for (const [name, help, , labels] of COUNTERS) {
      if (!counters.has(name)) {
        counters.set(name, new Counter({ name, help, registers, labelNames: Object.keys(labels ?? {}) }));
      }
    }
    const gauge = (name: string, help: string, labelNames: string[] = []): Gauge =>
      new Gauge({ name, help, registers, labelNames });
    const gauges = new Map<string, Gauge>();
    for (const [name, help] of CHANNEL_COUNTERS) counters.set(name, new Counter({ name, help, registers }));
    for (const [name, help] of [...CHANNEL_GAUGES, ...GAUGES]) gauges.set(name, gauge(name, help));
    const connections = gauge('halod_connections', 'Connections of clients, by transport', ['transport']);
    const members = gauge('halod_members', 'Nodes of the cluster as this node sees them, by state', ['state']);
    this.#addSources(registry);
    this.#addSettings(registry);
    this.#collectGroups = addGroupMetrics(this.#context, registry);
    this.#copyValuesToRegistry = () => {
      const { core, stats } = this.#context;
      // prom-client can only add to a counter, so start from 0 each time
      for (const counter of counters.values()) counter.reset();
      for (const [name, , from, labels] of COUNTERS) counters.get(name)!.inc(labels ?? {}, stats[from]);
      const channelStats = core.channels.stats();
      for (const [name, , from] of CHANNEL_COUNTERS) counters.get(name)!.inc(channelStats[from]);
      for (const [name, , from] of CHANNEL_GAUGES) gauges.get(name)!.set(channelStats[from]);
      counters.get('halod_gaps_total')!.inc(stats.patternGaps);
      counters.get('halod_refused_total')!.inc({ why: 'full' }, core.balance.refusals);
      connections.set({ transport: 'websocket' }, stats.webSockets);
      connections.set({ transport: 'stream' }, stats.streams);
      connections.set({ transport: 'poll' }, stats.polls);
      connections.set({ transport: 'socket' }, stats.tunnels);
      const cluster = core.cluster();
      for (const [name, , read] of GAUGES) gauges.get(name)!.set(read(this.#context, cluster));
      members.reset();
      for (const { id, state } of cluster.nodes)
        members.inc({ state: state === 'failed' && core.channels.health.isReplaced(id) ? 'replaced' : state });
    };
    return registry;
  }

  #addSettings(registry: Registry): void {
    const metric: Gauge = new Gauge({
      name: 'halod_settings_differ',
      help: 'Live members that differ from this node in a setting',
      registers: [registry],
      labelNames: ['setting'],
      collect: () => {
        for (const [setting, members] of this.#context.settings.countDiffering()) metric.set({ setting }, members);
      },
    });
  }

  #addSources(registry: Registry): void {
    for (const [name, help, from] of FROM_SOURCES) {
      const collect = (): void => {
        metric.reset();
        for (const status of this.#context.sources?.listLocal() ?? []) {
          const value = from(status);
          if (value !== null) metric.inc({ source: status.name }, value);
        }
      };
      const options = { name, help, registers: [registry], labelNames: ['source'], collect };
      const metric = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
    }
  }
}
