/**
 * A wire is the protocol of a compared system: how a reader subscribes, resumes and finds payloads in frames, and how the
 * publisher writes a batch. All readers use WebSocket, so a reader's wire only defines the content of frames. The load generator
 * (`bench/harness`) checks messages and measures times in the same way for all systems.
 */

/** Where the load generator connects to a node. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** Where the publisher connects, if not `port`. */
  readonly publishPort?: number;
  /** The node serves TLS, and its readers need tokens. */
  readonly isSecure?: boolean;
  readonly apiKey?: string;
  /** The path of the app's server at which an embedded node is mounted. */
  readonly basePath?: string;
}

/** The headers with which an app identifies itself to halod. */
export function appHeaders({ apiKey }: Endpoint): Record<string, string> {
  return apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
}

/** `own`: reader r is user r and reads its own channel. `shared`: several readers read the same channels. */
export type ChannelKind = 'own' | 'shared';

export function channelName(kind: ChannelKind, channel: number): string {
  return kind === 'own' ? `u${channel}` : `room${channel}`;
}

export function channelNumber(name: string): number {
  return Number(name.replace(/^\D+/, ''));
}

/** What the generator offers to the wire of one reader. */
export interface ReaderLink {
  readonly reader: number;
  readonly kind: ChannelKind;
  /** Name of the channel, without the prefix that the system's protocol adds. */
  readonly channel: string;
  readonly token?: string | undefined;
  /** A load balancer chooses the node, so the reader cannot follow a redirect. */
  readonly isBehindBalancer?: boolean | undefined;
  /** The number of shards among which the channels are divided, for systems whose clients must know it. */
  readonly shards?: number | undefined;
  send(text: string): void;
  /** The reader is subscribed: from now on it must not miss any message of the channel. */
  ready(): void;
  /** Finds all payloads in `data[start, end)`, and counts them as received. */
  deliver(data: Buffer, start: number, end: number): void;
  /** Makes the reader leave its node and immediately connect to this one. */
  redirect(host: string, port: number): void;
  /** Records an unexpected event, which the result then shows. */
  reportProblem(why: string): void;
}

export interface ReaderWire {
  /** Path and subprotocol of the WebSocket, asked for before each connection. */
  upgrade(): { readonly path: string; readonly protocol?: string };
  opened(): void;
  message(data: Buffer, start: number, end: number): void;
  closed?(): void;
  /** Called once a second while the connection is open. */
  everySecond?(): void;
}

/** What the generator offers to the publisher's wire. Ids number all messages of the run: 0, 1, 2 … */
export interface PublisherLink {
  readonly kind: ChannelKind;
  /** Names. `PublisherWire.add` gets a channel as its index in this list. */
  readonly channels: readonly string[];
  /** Whether the workload counts acknowledgements. Where they cost extra, they are requested only then. */
  readonly wantsAcks: boolean;
  readonly shards?: ReaderLink['shards'];
  ready(): void;
  acked(id: number): void;
  /** Acknowledges all messages of the oldest flush that has no answer yet. */
  flushAcked(): void;
  refused(id: number, why: string): void;
  reportProblem(why: string): void;
}

export interface PublisherWire {
  /** Puts a message into the batch. The caller reuses the `payload` buffer after the call, so it must be copied. */
  add(id: number, channel: number, payload: Buffer): void;
  /** Sends the batch, which is not empty. */
  flush(): void;
}

export interface Wire {
  reader(link: ReaderLink): ReaderWire;
  publisher(link: PublisherLink, endpoints: readonly Endpoint[]): PublisherWire;
  /** The HTTP request that publishes a single message, if the system supports that. */
  request?(channel: string, payload: string): { readonly path: string; readonly body: string };
}
