/** What the clients of a process do: which channels they read, over which transport, and what they publish. */
import type { GapReason } from '../../../lib/wire/messages.js';

/** Those that begin with `library` use the client library, and `centrifugo` that of Centrifugo. The others speak the protocol themselves. */
export const TRANSPORTS = [
  'library',
  'library-sse',
  'library-poll',
  'ws-json',
  'ws-msgpack',
  'sse',
  'ndjson',
  'poll',
  'centrifugo-json',
  'centrifugo-protobuf',
] as const;
export type Transport = (typeof TRANSPORTS)[number];

/** The reason of a gap that Centrifugo's client has reported. */
export const NOT_RECOVERED = 'not recovered' as GapReason;

/** The secrets of nodes that require credentials. */
export interface Secrets {
  readonly apiKey: string;
  readonly tokenSecret: string;
}

export interface ReaderPlan {
  /** The name of the reader in the history. */
  readonly client: string;
  readonly transport: Transport;
  /** '' for an anonymous reader. The others, all with the library, also read `@<user>`. */
  readonly user: string;
  readonly channels: readonly string[];
  /** Asks each node to serve the reader itself instead of redirecting it to its home. */
  readonly relay: boolean;
  /** For nodes that require one. Only the library sends it. */
  readonly token?: string | undefined;
}

/** The client for browsers, the library's publisher for app servers, or plain HTTP requests. */
export const PUBLISHER_KINDS = ['client', 'publisher', 'http'] as const;
export type PublisherKind = (typeof PUBLISHER_KINDS)[number];

export interface PublisherPlan {
  /** The publisher's name in the history and in its messages. */
  readonly name: string;
  readonly via: PublisherKind;
  /** An acknowledged message must have at least this many copies. The default is 2. */
  readonly copies?: number;
  readonly channels: readonly string[];
  readonly perSecond: number;
  /** How the channel of the next message is chosen. */
  readonly channelOrder: 'random' | 'round-robin';
  /** For nodes that require one. Only publishers over HTTP send it. */
  readonly apiKey?: string | undefined;
}

export interface ClientsSetup {
  /** Path of the history file. */
  readonly file: string;
  readonly urls: readonly string[];
  readonly readers: readonly ReaderPlan[];
  readonly publishers: readonly PublisherPlan[];
}

/** The acknowledged messages of a publisher to a channel, which every reader of the channel must get. */
export interface Acked {
  readonly channel: string;
  readonly publisher: string;
  /** Only the highest one if messages arrive in order, because the reader then has the others too. */
  readonly numbers: readonly number[];
}
