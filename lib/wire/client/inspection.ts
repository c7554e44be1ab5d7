/** What operators learn about channels and users: the answers of `/v1/channels`, `/v1/users`, `/v1/why` and `/v1/trends`. */

export const CHANNEL_SORTS = ['name', 'rate', 'readers', 'bytes', 'keys'] as const;
export const USER_SORTS = ['name', 'connections', 'backlog'] as const;

export interface ListOptions<Sort> {
  /** Lists only the names that match this pattern, in which `*` stands for any characters. */
  readonly match?: string | undefined;
  /** Sorts by name, or by a figure with the highest value first. Default: `name`. */
  readonly sort?: Sort | undefined;
  /** The maximum number of rows, up to 1,000. Default: 100. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. Only lists that are sorted by name have pages. */
  readonly after?: string | undefined;
}

/**
 * The options of `node.channels`.
 * @interface
 */
export type ChannelListOptions = ListOptions<(typeof CHANNEL_SORTS)[number]>;
/**
 * The options of `node.users`.
 * @interface
 */
export type UserListOptions = ListOptions<(typeof USER_SORTS)[number]>;

export interface ClusterWide {
  /** Nodes whose data is missing from the answer, because they did not answer in time or run an earlier release. */
  readonly missing: readonly { readonly node: string; readonly why: 'silent' | 'not-upgraded' }[];
}

/** The statistics of one channel. */
export interface ChannelFigures {
  /** The name of the channel. */
  readonly channel: string;
  /** The number of clients' subscriptions, not counting patterns. */
  readonly readers: number;
  /** Messages per second, over about the last 10 s. */
  readonly rate: number;
  /** The number of messages in its history. */
  readonly messages: number;
  /** The size of its history and keys, on each node that holds the channel. */
  readonly bytes: number;
  /** The number of its keys. */
  readonly keys: number;
}

/** The result of `node.channels`. */
export interface ChannelList extends ClusterWide {
  /** The channels on this page. */
  readonly channels: readonly ChannelFigures[];
  /** The number of all channels that match. */
  readonly total: number;
  /** The `after` for the next page, or `null` if there is none. */
  readonly next: string | null;
}

/** The result of `node.channelInfo`. */
export interface ChannelInfo extends ChannelFigures, ClusterWide {
  /** Up to 100 of the users who read it. */
  readonly users: readonly string[];
  /** When its newest stored message was published, in milliseconds since 1970; null if none is known. */
  readonly lastPublished: number | null;
  /** The limits that the channel's owner applies, or `null` if the owner did not answer. */
  readonly retention: {
    readonly messages: number;
    readonly bytes: number;
    readonly ageMs: number;
    readonly keys: number;
  } | null;
  /** The nodes that store the channel, with the owner first. */
  readonly holders: readonly { readonly id: string; readonly url: string }[];
}

/** The statistics of one connected user. */
export interface UserFigures {
  /** The user's name. */
  readonly user: string;
  /** The number of the user's connections, on all nodes. */
  readonly connections: number;
  /** Bytes that nodes have queued for the user's connections. */
  readonly backlog: number;
}

/** A refusal, a gap or a disconnect. */
export interface UserIncident {
  /** What has happened. */
  readonly type: 'refusal' | 'gap' | 'disconnect';
  /** The user, or `''` if the client is anonymous or could not be identified. */
  readonly user: string;
  /** Only for a refusal: what the client wanted to do. */
  readonly action?: 'connect' | 'subscribe' | 'publish';
  /** The channel, or `''` if the incident is not about one channel. */
  readonly channel: string;
  /** The code of the error, the reason of the gap, or why the connection ended. */
  readonly code: string;
  /** The explanation, in words. */
  readonly message: string;
  /** How often it has happened on this node. */
  readonly count: number;
  /** When it last happened, in milliseconds since 1970. */
  readonly time: number;
  /** The id of the node on which it happened. */
  readonly node: string;
}

/** The result of `node.users`. */
export interface UserList extends ClusterWide {
  /** The users on this page. */
  readonly users: readonly UserFigures[];
  /** The number of connections without a user. */
  readonly anonymous: number;
  /** The latest refusals, gaps and unusual disconnects of the users that match, the newest first. */
  readonly problems: readonly UserIncident[];
  /** The `after` for the next page, or `null` if there is none. */
  readonly next: string | null;
}

/** One connection of a user. */
export interface ConnectionInfo {
  /** The id of the node that serves it. */
  readonly node: string;
  /** `websocket`, `sse`, `ndjson`, `poll` or `centrifugo`. */
  readonly transport: string;
  /** How long it has been open. */
  readonly ageMs: number;
  /** The channels and patterns that it reads. */
  readonly channels: readonly string[];
  /** The bytes that the node has queued for it. */
  readonly backlog: number;
}

/** The result of `node.userInfo`. Each list of incidents has the newest first. */
export interface UserInfo extends ClusterWide {
  /** The user's name. */
  readonly user: string;
  /** The user's open connections. */
  readonly connections: readonly ConnectionInfo[];
  /** The latest requests that were refused. */
  readonly refusals: readonly UserIncident[];
  /** The latest gaps that the user was sent. */
  readonly gaps: readonly UserIncident[];
  /** The latest connections that have ended. */
  readonly disconnects: readonly UserIncident[];
}

/** The result of `node.why`. */
export interface Explanation extends ClusterWide {
  /** The user that you asked about. */
  readonly user: string;
  /** The channel that you asked about. */
  readonly channel: string;
  /** The answer, for programs. */
  readonly reason:
    | 'not-connected'
    | 'not-subscribed'
    | 'refused'
    | 'kicked'
    | 'behind'
    | 'nothing-published'
    | 'receiving';
  /** The answer, in one sentence. */
  readonly message: string;
}

/** The figures of one node for the two seconds before `time`. */
export interface TrendSample {
  readonly time: number;
  readonly clients: number;
  /** Messages per second. */
  readonly stored: number;
  readonly delivered: number;
  /** The longest sampled time from the owner's storing a message until it was queued for a client; null without deliveries. */
  readonly delayMs: number | null;
  /** The memory of the process, and the part of it that history takes, in bytes. */
  readonly memory: number;
  readonly history: number;
}

export interface TrendMark {
  readonly time: number;
  readonly node: string;
  readonly change: 'joined' | 'draining' | 'failed';
}

export interface Trends extends ClusterWide {
  readonly nodes: readonly { readonly node: string; readonly samples: readonly TrendSample[] }[];
  /** Changes of the membership, as the answering node has seen them. */
  readonly marks: readonly TrendMark[];
}
