/** What operators learn about channels and users: the answers of `/v1/channels`, `/v1/users`, `/v1/why` and `/v1/trends`. */

export const CHANNEL_SORTS = ['name', 'rate', 'readers', 'bytes', 'keys'] as const;
export const USER_SORTS = ['name', 'connections', 'backlog'] as const;

export interface ListOptions<Sort> {
  /** A pattern in which `*` matches any characters. */
  readonly match?: string | undefined;
  /** By name, which is the default, or with the highest figure first. */
  readonly sort?: Sort | undefined;
  /** 100 by default, and at most 1,000. */
  readonly limit?: number | undefined;
  /** The `next` of the page before. Only for the order by name. */
  readonly after?: string | undefined;
}

export type ChannelListOptions = ListOptions<(typeof CHANNEL_SORTS)[number]>;
export type UserListOptions = ListOptions<(typeof USER_SORTS)[number]>;

export interface ClusterWide {
  /** Nodes whose data is missing from the answer, because they did not answer in time or run an earlier release. */
  readonly missing: readonly { readonly node: string; readonly why: 'silent' | 'not-upgraded' }[];
}

export interface ChannelFigures {
  readonly channel: string;
  /** Subscriptions of clients. */
  readonly readers: number;
  /** Messages per second, over about the last 10 s. */
  readonly rate: number;
  /** Messages in its history. */
  readonly messages: number;
  /** The size of its history and keys, on each node that holds the channel. */
  readonly bytes: number;
  readonly keys: number;
}

export interface ChannelList extends ClusterWide {
  readonly channels: readonly ChannelFigures[];
  /** Number of channels that match. */
  readonly total: number;
  /** The `after` for the next page; null if there is none. */
  readonly next: string | null;
}

export interface ChannelInfo extends ChannelFigures, ClusterWide {
  /** Up to 100 of the users who read it. */
  readonly users: readonly string[];
  /** When its newest stored message was published, in milliseconds since 1970; null if none is known. */
  readonly lastPublished: number | null;
  /** The limits at its owner; null if the owner is missing. */
  readonly retention: {
    readonly messages: number;
    readonly bytes: number;
    readonly ageMs: number;
    readonly keys: number;
  } | null;
  /** The owner first. */
  readonly holders: readonly { readonly id: string; readonly url: string }[];
}

export interface UserFigures {
  readonly user: string;
  readonly connections: number;
  /** Bytes that nodes have queued for the user's connections. */
  readonly backlog: number;
}

/** A refusal, a gap or a disconnect. */
export interface UserIncident {
  readonly type: 'refusal' | 'gap' | 'disconnect';
  /** '' if the client is anonymous or could not be identified. */
  readonly user: string;
  /** Only for a refusal: what the client wanted to do. */
  readonly action?: 'connect' | 'subscribe' | 'publish';
  /** '' if it is not about one channel. */
  readonly channel: string;
  /** The code of the error, the reason of the gap, or why the connection ended. */
  readonly code: string;
  readonly message: string;
  /** How often it has happened on this node, and when it last did, in milliseconds since 1970. */
  readonly count: number;
  readonly time: number;
  readonly node: string;
}

export interface UserList extends ClusterWide {
  readonly users: readonly UserFigures[];
  /** Connections without a user. */
  readonly anonymous: number;
  /** The latest refusals, gaps and unusual disconnects of the users that match, the newest first. */
  readonly problems: readonly UserIncident[];
  readonly next: string | null;
}

export interface ConnectionInfo {
  readonly node: string;
  /** `websocket`, `sse`, `ndjson`, `poll` or `centrifugo`. */
  readonly transport: string;
  readonly ageMs: number;
  readonly channels: readonly string[];
  readonly backlog: number;
}

/** Each list of events has the newest first. */
export interface UserInfo extends ClusterWide {
  readonly user: string;
  readonly connections: readonly ConnectionInfo[];
  readonly refusals: readonly UserIncident[];
  readonly gaps: readonly UserIncident[];
  readonly disconnects: readonly UserIncident[];
}

export interface Explanation extends ClusterWide {
  readonly user: string;
  readonly channel: string;
  readonly reason:
    | 'not-connected'
    | 'not-subscribed'
    | 'refused'
    | 'kicked'
    | 'behind'
    | 'nothing-published'
    | 'receiving';
  /** One sentence. */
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
