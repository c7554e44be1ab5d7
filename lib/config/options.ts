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

/** The rule for the channels that match one pattern of the option `channels`. */
export interface ChannelOptions {
  /** The number of messages to keep. 0 keeps none, and 1 only the latest. Default: the node's `history`. */
  readonly history?: number;
  /**
   * The size of the history, in bytes or as text such as `10m`. Default: the node's limit, raised in proportion if
   * `history` is above the node's.
   */
  readonly historyBytes?: number | string;
  /** How long messages are kept, in seconds or as text such as `1h`. Default: the node's limit. */
  readonly historyAge?: number | string;
  /** `historyAge` in milliseconds, named like the node's own option. */
  readonly historyAgeMs?: number;
  /** `historyBytes`, as a config file spells it. */
  readonly 'history-bytes'?: number | string;
  /** `historyAge`, as a config file spells it. */
  readonly 'history-age'?: number | string;
  /** How many keys the channel keeps. By default the node's `keys`. */
  readonly keys?: number;
  /** A key is removed this long after it was last set: seconds, or text such as `7d`. By default keys do not expire. */
  readonly keyAge?: number | string;
  /** `keyAge`, as a config file spells it. */
  readonly 'key-age'?: number | string;
  /**
   * A Standard Schema, such as one from zod or valibot, that checks the data of clients' messages. It runs before
   * `onPublish`, and its output is stored.
   */
  readonly schema?: StandardSchema;
  /** Whether clients may ask who reads the channel. The default is true. */
  readonly presence?: boolean;
}

/**
 * Options by channel pattern, in which `*` matches any characters. Each setting of a channel comes from the narrowest
 * matching pattern that has it.
 */
export type ChannelPatterns = Readonly<Record<string, ChannelOptions>>;

/** All options of a node. `createNode` takes any subset; defaults fill in the rest. */
export interface NodeOptions {
  /** The address to listen on. */
  readonly host: string;
  /** The port for clients, apps and other nodes. 0 picks a free port. */
  readonly port: number;
  /** The URL that clients and other nodes use for this node. By default, it is the one that the node listens on. */
  readonly advertise: string;
  /** A separate port for metrics, the console and operators' requests. By default, `port` serves them. */
  readonly adminPort: number | null;
  /** The address on which `adminPort` listens. */
  readonly adminHost: string;
  /**
   * The addresses of nodes through which this node joins the cluster. Give all nodes the same list. With `server`, a
   * seed without a path gets this node's `path`.
   */
  readonly seeds: readonly string[];
  /** The node may start a cluster alone if it reaches no other node. */
  readonly bootstrap: boolean;
  /** The name of the cluster. Nodes with another name are refused. */
  readonly cluster: string;
  /** The number of hash buckets for channels, which is a power of two. */
  readonly slots: number;
  /** The replication factor: the number of nodes that store each message. */
  readonly copies: number;
  /** The number of nodes that must store a message before it is acknowledged. */
  readonly acks: number;
  /** Whether publishes are accepted while fewer than `acks` nodes are up. */
  readonly whenShort: WhenShort;
  /** The number of messages that each channel keeps. */
  readonly history: number;
  /** The maximum size of each channel's history. */
  readonly historyBytes: number;
  /** How long a channel keeps a message. */
  readonly historyAgeMs: number;
  /** Retention, presence and schemas by channel pattern. Each setting comes from the narrowest pattern that has it. */
  readonly channels: ChannelPatterns;
  /** Maximum bytes of history that this node keeps for all channels, copies included. The default is lower on a small machine. */
  readonly historyMemory: number;
  /** How fast a joining node gets the existing history, in bytes per second from all other nodes together. */
  readonly fillRate: number;
  /** The number of keys that each channel can have. */
  readonly keys: number;
  /** Queues whose entries become messages. Give every node the same ones. */
  readonly sources: readonly SourceOptions[];
  /** This node's share of the channels, relative to other nodes. */
  readonly weight: number;
  /**
   * The location of this node, such as a data centre. Messages are stored in two zones where possible. The default is
   * the host in the node's address, so that copies go to different machines.
   */
  readonly zone: string;
  /**
   * Labels the nodes that are started and replaced together, for example with a commit's hash. Without a label, nodes
   * that join without data keep a copy of everything for ten minutes. Set one if old and new nodes run side by side for
   * longer, as in a blue/green deploy.
   */
  readonly deployment: string;
  /**
   * The secret with which nodes authenticate each other. Like the other secrets, it can be a list: the node accepts all
   * of them and uses the first, so that you can rotate a secret without downtime.
   */
  readonly clusterSecret: readonly string[];
  /** The key with which your servers and operators authenticate. It allows everything. */
  readonly apiKey: readonly string[];
  /** The secret that verifies clients' tokens (HS256). */
  readonly tokenSecret: readonly string[];
  /** URL or path of a JSON Web Key Set. */
  readonly tokenJwks: string;
  /** The audiences of which a token must name one in `aud`. Without it, a token that has `aud` is refused. */
  readonly tokenAudience: readonly string[];
  /** The issuer that a token must name in `iss`. Required with `tokenJwks`. */
  readonly tokenIssuer: string;
  /**
   * The public channels, such as `['news:*']`. Visitors without a login may read these and nothing else. With `true`,
   * visitors may read the shared channels that `authorize` allows, or all if there is none. By default, and with
   * `false`, a client that has neither a user nor an API key gets `unauthorized`.
   */
  readonly anonymous: boolean | readonly string[] | null;
  /** What every logged-in user may do, whatever a token or `authorize` says: `['read:room:*', 'publish:room:*']`. */
  readonly usersMay: readonly string[];
  /** The URL at which your app says who clients are and what they may do. */
  readonly authUrl: string;
  /** Whether `authUrl` is also asked which channels each user is subscribed to. Default: `false`. */
  readonly authSubscriptions: boolean;
  /**
   * How often the node asks `authenticate`, `authorize` and `subscriptions`, or the auth URL, again about each connected
   * client. `false` means never. Default: 15 minutes.
   */
  readonly recheckEveryMs: number | false;
  /** The URL at which your app accepts, changes or refuses each message of a client. */
  readonly publishUrl: string;
  /** Maximum lifetime of a token, from issue to expiry. */
  readonly tokenLifetimeMs: number;
  /** Whether to refuse tokens that lack the claim `channels`. */
  readonly tokenRequireChannels: boolean;
  /**
   * The directory for history, keys, jobs, revocations and the node's identity. Pass `false` to keep them in memory
   * only; `node.options` then has `''`. With `NODE_ENV=production`, the node does not start without one of the two. A
   * worker group needs the choice too, unless `NODE_ENV` is `development` or `test`, or the port is 0.
   */
  readonly data: string;
  /**
   * When to flush history to disk. With `always`, a message is acknowledged only once it is on the disks of `acks`
   * nodes.
   */
  readonly fsync: 'second' | 'always';
  /**
   * The file of the private key that identifies the node. By default it is in `data`. Without `data`, each start makes
   * a new key.
   */
  readonly keyFile: string;
  /** Serve clients whose home is another node, instead of redirecting them. */
  readonly relay: boolean;
  /** The PEM file of the node's TLS certificate. */
  readonly tlsCert: string;
  /** The PEM file of the certificate's private key. */
  readonly tlsKey: string;
  /**
   * The certificate of the authority that signs other nodes' certificates. By default, the system's authorities are
   * trusted.
   */
  readonly tlsCa: string;
  /** Whether nodes must present certificates to each other. */
  readonly mutualTls: boolean;
  /** Origins of pages that may use the node, such as `https://*.example.com`. */
  readonly origins: readonly string[];
  /** Start without secrets, and admit every client and node that no other option refuses. */
  readonly insecure: boolean;
  /** Whether to serve the web console at `/console`. */
  readonly console: boolean;
  /** Serve the clients of Centrifugo, and its server API. */
  readonly centrifugo: boolean;
  /** A directory whose files the node serves to browsers below `/`. */
  readonly assets: string;
  /** Addresses to which clients may open a byte stream, each as `NAME=HOST:PORT`. */
  readonly sockets: readonly string[];
  /** The connections that one user may have on this node. For each limit of a user or an address, 0 means no limit. */
  readonly userConnections: number;
  /** The rate limit for a user's new connections, per second. */
  readonly userConnectRate: number;
  /** The rate limit for a user's messages, per second. */
  readonly userMessageRate: number;
  /** The rate limit for a user's bytes, per second. */
  readonly userByteRate: number;
  /** The connections that one IP address may have on this node. */
  readonly addressConnections: number;
  /** The rate limit for an IP address's new connections, per second. */
  readonly addressConnectRate: number;
  /** The rate limit for an IP address's messages, per second. */
  readonly addressMessageRate: number;
  /** The rate limit for an IP address's bytes, per second. */
  readonly addressByteRate: number;
  /** Proxies in these networks are trusted to report the address of a client. */
  readonly trustProxy: readonly string[];
  /** The largest `data` that this node accepts in a message, up to 1,000,000 bytes. `historyBytes` defaults to 16 times this. */
  readonly messageSize: number;
  /** Memory for data that clients have not read yet, or not finished sending. The default is lower on a small machine. */
  readonly clientMemory: number;
  /** Channels that one connection may read besides its user's own. */
  readonly clientChannels: number;
  /** How long an HTTP connection stays open between two requests. */
  readonly idleTimeoutMs: number;
  /** How long a leaving node may take to hand over its data and clients. */
  readonly drainTimeoutMs: number;
  /** Clients per second that this node accepts in total. */
  readonly connectRate: number;
  /** Clients per second that other nodes may move to this node. */
  readonly moveRate: number;
  /** The average number of clients per node above which the cluster asks for more nodes. */
  readonly targetClients: number;
  /** The average CPU load, in percent of one core, above which the cluster asks for more nodes. */
  readonly targetCpu: number;
  /** The average bytes sent per node and second above which the cluster asks for more nodes. */
  readonly targetTraffic: number;
  /** The URL that receives webhooks about users and channels. */
  readonly eventsUrl: string;
  /** The secret that signs the webhooks to `eventsUrl`. */
  readonly eventsSecret: readonly string[];
  /** The timing of failure detection. */
  readonly preset: Preset;
  /** Nodes that `halod start` runs behind one port; `createNode` ignores it and starts one. */
  readonly workers: number;
}

export type SecretOption = 'clusterSecret' | 'apiKey' | 'tokenSecret' | 'eventsSecret';

/** A complete set of a node's options, as `CreateNodeOptions` describes them. A single secret need not be in a list. */
export type AllOptions = Omit<
  NodeOptions,
  SecretOption | 'fsync' | 'anonymous' | 'deployment' | 'messageSize' | 'data'
> &
  Partial<Pick<NodeOptions, 'fsync' | 'anonymous'>> & {
    readonly [K in keyof Pick<NodeOptions, 'deployment'>]?: string | undefined;
  } & {
    readonly [K in keyof Pick<NodeOptions, 'data'>]?: string | false | undefined;
  } & {
    readonly [K in keyof Pick<NodeOptions, 'messageSize'>]?: number | string | undefined;
  } & {
    readonly [K in keyof Pick<NodeOptions, SecretOption>]: string | readonly string[];
  };

/** For these options, `false` means none. */
type OptionalProtection =
  | 'apiKey'
  | 'tokenSecret'
  | 'tokenJwks'
  | 'tokenAudience'
  | 'tokenIssuer'
  | 'authUrl'
  | 'publishUrl'
  | 'origins'
  | 'adminPort'
  | 'channels';

/** The part of `CreateNodeOptions` that a standalone node has too. */
export type GivenOptions = {
  readonly [K in keyof AllOptions]?: AllOptions[K] | (K extends OptionalProtection ? false : never);
} & {
  /** Instead of `historyAgeMs`, as in `channels`: seconds, or a text such as `1h`. */
  readonly historyAge?: number | string;
  /** Instead of `recheckEveryMs`: seconds, a text such as `5m`, or `false` for never. */
  readonly recheckEvery?: number | string | false;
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
   * docs/design/table.md).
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
    help: "this node's rack or availability zone; copies of a message go to different zones; default: the host in the node's address, so that they go to different machines",
  }),
  option('deployment', {
    placeholder: 'NAME',
    kind: text(1_024),
    default: '',
    help: 'labels the nodes that are replaced together, for a long blue/green pause; without it, nodes that join without data keep a copy of everything for ten minutes',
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

export { OptionError } from './option-error.js';
