/**
 * The interface of a transport: a connection with messages in both directions, which is opened once and closed once. Over
 * HTTP it consists of many requests, but the client's core sees no difference.
 */

import type { ClientMessage, ServerMessage } from '../../wire/messages.js';
import type { ChannelReader } from '../core/reader.js';

/** A way to reach a node: WebSocket, server-sent events or long polling. */
export type TransportName = 'websocket' | 'sse' | 'poll';

/** A transport must not call these from within `open`, `send` or `close`, nor after `close` or `onClose`. */
export interface TransportEvents {
  onOpen(): void;
  /** Data from the node has arrived, so this transport works. */
  onWorking(): void;
  onMessage(message: ServerMessage): void;
  onClose(code: number, reason: string): void;
}

export interface TransportConnection {
  send(message: ClientMessage): void;
  close(code: number, reason: string): void;
}

export interface HeaderOptions {
  readonly apiKey?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** The names are in lower case, so that a header that a transport adds replaces the application's. */
export function headersOf({ apiKey, headers }: HeaderOptions): Record<string, string> {
  const given = Object.entries(headers ?? {}).map(([name, value]) => [name.toLowerCase(), value]);
  return { ...Object.fromEntries(given), ...(apiKey && { authorization: `Bearer ${apiKey}`.trim() }) };
}

export interface TransportContext extends HeaderOptions {
  /** The user on whose behalf an app with the API key connects. */
  readonly user?: string;
  parseJson(text: string): unknown;
  /** Milliseconds since this client was created. The node refuses it if the app has disconnected its user since then. */
  clientAgeMs(): number;
  /** Whether a node has ever sent `subscriptions`. Absent for a publisher. */
  hasHadList?(): boolean;
  /** The client's position in a channel, and its members. Absent for a publisher, which reads no channels. */
  readerOf?(channel: string): Pick<ChannelReader, 'knownPosition' | 'members' | 'isRemoved'> | undefined;
}

export type OpenTransport = (url: string, events: TransportEvents, context: TransportContext) => TransportConnection;

/** Rejects with a HalodError if the transport can never work on this platform. */
export type LoadTransport = () => Promise<OpenTransport>;
