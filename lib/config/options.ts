/**
 * Every option of a node, in one table: its name, its default, what it means and what it accepts.
 * Flags, environment, config file, `createNode` and docs/options.md are all derived from this table.
 * Each option is `--name` on the command line, `HALOD_NAME` in the environment and `name` in a config file.
 */
import { LIMITS } from '../base/limits.js';
import { HISTORY_OPTIONS } from './history-options.js';
import { DAY, duration, flag, integer, KiB, MiB, type OptionSpec, option, SECOND, secrets, text } from './kinds.js';
import { LIMIT_OPTIONS } from './limit-options.js';
import { DEFAULT_PORT } from './node-url.js';
import { SECURITY_OPTIONS } from './security-options.js';
import type { SourceOptions } from './source.js';

/** What happens to a publish while fewer than `acks` nodes are up. `auto` accepts it only in clusters of one or two nodes. */
export type WhenShort = 'auto' | 'accept' | 'refuse';
/** Timing of failure detection, for one machine, one network or several sites. */
export type Preset = 'local' | 'lan' | 'wan';

/** What halod needs of a [Standard Schema](https://standardschema.dev), which zod, valibot and others implement. */
export interface StandardSchema {
  readonly '~standard': { validate(value: unknown): SchemaResult | Promise<SchemaResult> };
}

interface SchemaResult {
  readonly value?: unknown;
  readonly issues?:
    | readonly {
        readonly message: string;
        readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
      }[]
    | undefined;
}

export interface ChannelOptions {
  /** Messages kept: 0 keeps none, 1 only the latest. */
  readonly history?: number;
  /** By default the node's limit, raised in proportion if `history` is above the node's `--history`. */
  readonly historyBytes?: number | string;
  /** Seconds, or text such as `1h`. */
  readonly historyAge?: number | string;
  /** `historyAge` in milliseconds, named like the node's own option. */
  readonly historyAgeMs?: number;
  /** `historyBytes` and `historyAge` as a config file spells them. */
  readonly 'history-bytes'?: number | string;
  readonly 'history-age'?: number | string;
  /** How many keys the channel keeps. By default the node's `keys`. */
  readonly keys?: number;
  /** A key is removed this long after it was last set: seconds, or text such as `7d`. By default keys do not expire. */
  readonly keyAge?: number | string;
  readonly 'key-age'?: number | string;
  /** Checks the data of clients' messages before they are stored. */
  readonly schema?: StandardSchema;
  /** Whether clients may ask who reads the channel. The default is true. */
  readonly presence?: boolean;
}

/** Options by channel pattern, in which `*` matches any characters. A channel uses the first pattern that matches it. */
export type ChannelPatterns = Readonly<Record<string, ChannelOptions>>;

/** All options of a node. `createNode` takes any subset; defaults fill in the rest. */
export interface NodeOptions {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  /** The URL given to clients and peers; '' means the one that the node listens on. */
  readonly advertise: string;
  /** A separate port for metrics, the console and operators' requests; null for none. */
  readonly adminPort: number | null;
  readonly adminHost: string;
  readonly seeds: readonly string[];
  /** The node may start a cluster alone if it reaches no other node. */
  readonly bootstrap: boolean;
  readonly cluster: string;
  readonly slots: number;
  /** `copies` nodes store each slot. A publish is acknowledged once `acks` of them have stored it. */
  readonly copies: number;
  readonly acks: number;
  readonly whenShort: WhenShort;
  /** Messages kept for each channel. */
  readonly history: number;
  readonly historyBytes: number;
  readonly historyAgeMs: number;
  /** History limits and presence for channels whose names match a pattern. */
  readonly channels: ChannelPatterns;
  /** Maximum bytes of history that this node keeps for all channels, copies included. */
  readonly historyMemory: number;
  /** How fast a joining node gets the existing history, in bytes per second from all other nodes together. */
  readonly fillRate: number;
  /** Keys kept for each channel. */
  readonly keys: number;
  /** Queues whose entries become messages. Give every node the same ones. */
  readonly sources: readonly SourceOptions[];
  readonly weight: number;
  readonly zone: string;
  /**
   * In this list and the next two, the node accepts every secret and uses the first one itself, so that a secret can be
   * replaced without downtime. An empty list means no secret.
   */
  readonly clusterSecret: readonly string[];
  readonly apiKey: readonly string[];
  readonly tokenSecret: readonly string[];
  /** URL or path of a JSON Web Key Set. */
  readonly tokenJwks: string;
  /** A token must name one of these audiences in `aud`; an empty list accepts any, but is refused with `tokenJwks`. */
  readonly tokenAudience: readonly string[];
  /** A token must name this issuer in `iss`; '' accepts any, but is refused with `tokenJwks`. */
  readonly tokenIssuer: string;
  /** URL of an app that says who clients are and what they may do; '' for none. */
  readonly authUrl: string;
  /** URL of an app that accepts, changes or refuses each message of a client; '' for none. */
  readonly publishUrl: string;
  /** Maximum lifetime of a token, from issue to expiry. */
  readonly tokenLifetimeMs: number;
  readonly tokenRequireChannels: boolean;
  /** Directory for history and the node's identity; '' keeps history in memory only. */
  readonly data: string;
  /** `always`: a message is acknowledged only once it is on the disks of `acks` nodes. */
  readonly fsync: 'second' | 'always';
  /** File of the private key that identifies the node; '' means a file in `data`, or without `data` a new key at each start. */
  readonly keyFile: string;
  /** Serve clients whose home is another node, instead of redirecting them. */
  readonly relay: boolean;
  /** Files in PEM format; '' if there is no TLS. */
  readonly tlsCert: string;
  readonly tlsKey: string;
  /** Certificate of the authority that signs the certificates of other nodes; '' means any that the system trusts. */
  readonly tlsCa: string;
  readonly mutualTls: boolean;
  /** Origins of pages that may use the node, such as `https://*.example.com`. */
  readonly origins: readonly string[];
  /** Start without secrets even if other machines can reach the node. */
  readonly insecure: boolean;
  readonly console: boolean;
  /** Serve the clients of Centrifugo, and its server API. */
  readonly centrifugo: boolean;
  /** Directory whose files are served to browsers below `/`; '' serves none. */
  readonly assets: string;
  /** Addresses to which clients may open a byte stream, each as `NAME=HOST:PORT`. */
  readonly sockets: readonly string[];
  /** What one user, or one IP address, may do on this node; 0 sets no limit. Rates are per second. */
  readonly userConnections: number;
  readonly userConnectRate: number;
  readonly userMessageRate: number;
  readonly userByteRate: number;
  readonly addressConnections: number;
  readonly addressConnectRate: number;
  readonly addressMessageRate: number;
  readonly addressByteRate: number;
  /** Proxies in these networks are trusted to report the address of a client. */
  readonly trustProxy: readonly string[];
  /** Memory for data that clients have not read yet, or not finished sending. */
  readonly clientMemory: number;
  /** Channels that one connection may read besides its user's own. */
  readonly clientChannels: number;
  /** How long an HTTP connection stays open between two requests. */
  readonly idleTimeoutMs: number;
  readonly drainTimeoutMs: number;
  /** Clients per second that this node accepts in total. */
  readonly connectRate: number;
  /** Clients per second that other nodes may move to this node. */
  readonly moveRate: number;
  /** If the average load of the nodes is above one of these targets, the cluster reports that it needs more nodes. */
  readonly targetClients: number;
  /** Percent of a processor core. */
  readonly targetCpu: number;
  /** Bytes that a node sends per second. */
  readonly targetTraffic: number;
  /** Where events about users and channels are sent; '' for nowhere. */
  readonly eventsUrl: string;
  readonly eventsSecret: readonly string[];
  readonly preset: Preset;
  /** Nodes that `halod start` runs behind one port; `createNode` ignores it and starts one. */
  readonly workers: number;
}

export type SecretOption = 'clusterSecret' | 'apiKey' | 'tokenSecret' | 'eventsSecret';

/** All options as apps may write them: a single secret need not be in a list. The package exports it as `NodeOptions`. */
export type AllOptions = Omit<NodeOptions, SecretOption | 'fsync'> &
  Partial<Pick<NodeOptions, 'fsync'>> & { readonly [K in SecretOption]: string | readonly string[] };

/** The options that `createNode` takes. */
export type GivenOptions = Partial<AllOptions> & {
  /** Instead of `historyAgeMs`, as in `channels`: seconds, or a text such as `1h`. */
  readonly historyAge?: number | string;
};

/** An option whose default has the type of its field in `NodeOptions`. */
type NodeOptionSpec = { [K in keyof NodeOptions]: OptionSpec<K, NodeOptions[K]> }[keyof NodeOptions];

const ADDRESS_OPTIONS = [
  option('host', {
    placeholder: 'HOST',
    kind: text(255),
    default: '127.0.0.1',
    help: 'address to listen on',
  }),
  option('port', {
    placeholder: 'PORT',
    kind: integer(0, 65_535),
    default: DEFAULT_PORT,
    help: 'port for clients, backends and other nodes; 0 picks a free one',
  }),
  option('advertise', {
    placeholder: 'URL',
    kind: text(2 * KiB),
    default: '',
    help: 'URL at which clients and other nodes reach this node, if not its listening address',
  }),
  option('adminPort', {
    placeholder: 'PORT',
    kind: integer(0, 65_535),
    default: null,
    help: 'move metrics, the console and administrative calls to this port; 0 picks a free one',
  }),
  option('adminHost', {
    placeholder: 'HOST',
    kind: text(255),
    default: '127.0.0.1',
    help: 'address on which the admin port listens',
  }),
  option('relay', {
    kind: flag,
    default: false,
    help: 'serve every client here instead of redirecting it; use this behind a load balancer',
  }),
];

const CLUSTER_OPTIONS = [
  option('seeds', {
    name: 'seed',
    placeholder: 'ADDR',
    kind: { type: 'list', itemsMax: 64 },
    default: [],
    help: 'any live node of the cluster, as host, host:port or URL; repeatable',
  }),
  option('bootstrap', {
    kind: flag,
    default: false,
    help: 'start alone, instead of waiting, if no seed or former member can be reached',
  }),
  option('cluster', {
    placeholder: 'NAME',
    kind: text(LIMITS.clusterNameBytesMax),
    default: 'default',
    clusterWide: true,
    help: 'name of the cluster; nodes of other clusters are refused',
  }),
  /**
   * To keep the nodes balanced, a join moves about 0.5·√slots more slots than strictly needed. The more slots there are, the
   * smaller the share of users that this surplus moves. The goal is that a join moves at most 1.05 × the strictly needed slots
   * with up to 8 nodes, and 1.15 × with up to 32. 4,096 slots miss this goal; 16,384 meet it, with a table of 32 KB (see
   * docs/design/costs.md).
   */
  option('slots', {
    kind: { type: 'integer', min: 16, max: 65_536, powerOfTwo: true },
    default: 16_384,
    clusterWide: true,
    help: 'number of hash buckets for channels, a power of two',
  }),
  option('weight', {
    kind: integer(1, LIMITS.weightMax),
    default: 1,
    help: "this node's relative share of the channels, capped at eight times the median weight",
  }),
  option('zone', {
    placeholder: 'NAME',
    kind: text(LIMITS.zoneBytesMax),
    default: '',
    help: "this node's rack or availability zone; copies of a message go to different zones",
  }),
  option('preset', {
    placeholder: 'NAME',
    kind: { type: 'choice', choices: ['local', 'lan', 'wan'] },
    default: 'lan',
    help: 'timing of failure detection, for one machine, one network or several sites',
  }),
];

const DELIVERY_OPTIONS = [
  option('copies', {
    kind: integer(1, 8),
    default: 3,
    clusterWide: true,
    help: 'replication factor: the number of nodes that store each message',
  }),
  option('acks', {
    placeholder: 'K',
    kind: integer(1, 8),
    default: 2,
    clusterWide: true,
    help: 'number of nodes that must store a message before it is acknowledged',
  }),
  option('whenShort', {
    placeholder: 'POLICY',
    kind: { type: 'choice', choices: ['auto', 'accept', 'refuse'] },
    default: 'auto',
    help: 'what to do with publishes while fewer than --acks nodes are up; auto accepts them only in clusters of one or two nodes',
  }),
  ...HISTORY_OPTIONS,
  option('sources', {
    placeholder: 'JSON',
    kind: { type: 'sources' },
    default: [],
    help: 'PostgreSQL tables, Redis streams and Kafka topics to publish from; set it on all nodes',
  }),
];

const OPERATION_OPTIONS = [
  option('idleTimeoutMs', {
    kind: duration(SECOND, DAY),
    // Caddy keeps idle connections for 120 s, Traefik for 90 s, and nginx and AWS's load balancer for 60 s
    default: 125 * SECOND,
    help: "how long an idle HTTP connection stays open; must be longer than the load balancer's idle timeout",
  }),
  option('drainTimeoutMs', {
    kind: duration(0, DAY),
    default: 60 * SECOND,
    help: 'how long a node may take to hand over its data and clients when it shuts down',
  }),
  option('moveRate', {
    kind: integer(1, 100_000),
    default: 2_000,
    help: 'maximum clients per second that other nodes move to this node',
  }),
  option('targetClients', {
    kind: integer(1, LIMITS.connectionsMax),
    default: 10_000,
    help: 'autoscaling target for the average number of clients per node',
  }),
  option('targetCpu', {
    placeholder: 'PERCENT',
    kind: integer(1, 100),
    default: 60,
    help: 'autoscaling target for the average CPU load per node, in percent of one core',
  }),
  option('targetTraffic', {
    kind: { type: 'bytes', min: KiB, max: 64 * 1_024 * MiB },
    default: 64 * MiB,
    help: 'autoscaling target for the average outgoing bytes per second and node',
  }),
  option('eventsUrl', {
    placeholder: 'URL',
    kind: text(4 * KiB),
    default: '',
    help: 'send webhooks to this URL when users connect, join and leave; set it on all nodes',
  }),
  option('eventsSecret', {
    placeholder: 'S',
    kind: secrets,
    default: [],
    help: 'secret that signs webhooks, as specified by Standard Webhooks; repeatable',
  }),
  option('workers', {
    kind: integer(1, 64),
    default: 1,
    help: 'number of nodes to run on this machine behind one shared port',
  }),
  option('console', {
    kind: flag,
    default: true,
    help: 'serve the web console at /console',
  }),
  option('centrifugo', {
    kind: flag,
    default: false,
    help: "serve Centrifugo's clients at /connection/websocket, and its server API at /api",
  }),
  option('sockets', {
    name: 'socket',
    placeholder: 'NAME=HOST:PORT',
    kind: { type: 'list', itemsMax: 64 },
    default: [],
    help: 'TCP service that clients may reach at /v1/socket/NAME; for TLS, use NAME=tls://HOST:PORT[?ca=FILE]; repeatable',
  }),
  option('assets', {
    placeholder: 'DIR',
    kind: text(4 * KiB),
    default: '',
    help: 'serve the static files in this directory',
  }),
];

/** The options, grouped by their heading in `halod start --help`. */
export const OPTION_GROUPS: Readonly<Record<string, readonly NodeOptionSpec[]>> = {
  Address: ADDRESS_OPTIONS,
  Cluster: CLUSTER_OPTIONS,
  Delivery: DELIVERY_OPTIONS,
  Security: SECURITY_OPTIONS,
  Limits: LIMIT_OPTIONS,
  Operation: OPERATION_OPTIONS,
};

export const OPTIONS: readonly NodeOptionSpec[] = Object.values(OPTION_GROUPS).flat();

export const DEFAULTS = Object.freeze(
  Object.fromEntries(OPTIONS.map((spec) => [spec.key, spec.default])),
) as unknown as NodeOptions;

export function environmentName(optionName: string): string {
  return `HALOD_${optionName.toUpperCase().replaceAll('-', '_')}`;
}

/** An unknown option, or an invalid value. The command then exits with code 2. */
export class OptionError extends Error {
  override readonly name = 'OptionError';
  readonly code = 'bad-option';
  /** `--port`, `HALOD_PORT`, `port in halod.json`, or the field of `createNode`. */
  readonly option: string;

  constructor(option: string, message: string) {
    super(message);
    this.option = option;
  }
}
