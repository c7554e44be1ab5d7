/** The interface between a session and its connection. */

import type { HalodError } from '../../../base/errors.js';
import type { Entry } from '../../../wire/entry/entry.js';
import type { After, ServerMessage } from '../../../wire/messages.js';
import type { Grants } from '../../delivery/grants.js';

/**
 * The write side of one connection, which the transport implements. It must never throw, and must not call the core before the
 * core has returned. It must limit its own queue, and close a slow reader with the code `slow`.
 */
export interface SessionSink {
  /**
   * The hot path: one message. All readers of a channel get the same object in turn, so they can share its encoding.
   * `wasMissed`: the client has asked for it by subscribing from an earlier position.
   */
  entry(entry: Entry, wasMissed: boolean): void;
  send(message: ServerMessage): void;
  /** The queue has exceeded its limit. Further messages are dropped, and the connection is closed after this turn. */
  readonly full?: boolean;
  /** The client's user or address has sent or received too much, so requests that still wait get an error. */
  readonly isInDebt?: boolean;
  /** The name of the transport, for operators. A poll has none, because it is not a lasting connection. */
  readonly transport?: string;
  /** The bytes that the node buffers for the connection, for operators. */
  readonly waitingBytes?: number;
  /** The patterns that the client reads, for operators. */
  readonly patterns?: readonly string[];
  /** Charges the client's user and address for costly work, counted in messages. */
  charge?(messages: number): void;
  /** See `Refreshable`. */
  refresh?(done?: () => void): void;
  /** Receives a text that the app has sent to the connections of this user (../surveys.ts). If it throws, the sender's link is closed. */
  onAppRequest?(text: string): void;
  /** Handles an error while a session that had to wait is admitted, or in its first messages. If absent, it is thrown. */
  onUnexpectedError?(error: unknown): void;
  /**
   * Called when this node temporarily cannot serve the session. Without this method, the client is sent the error and
   * then disconnected.
   */
  onUnserved?(error: HalodError): void;
  /** Closes the connection after everything that was sent before. */
  close(code: number, reason: string): void;
}

/** Translates the URL of another node into one that a certain client can use; '' if there is none. */
export type DirectUrlOf = (nodeUrl: string) => string;

export interface SessionRequest {
  /** '' for anonymous readers. */
  readonly user: string;
  /** The client's address, so that many clients behind one address do not delay others; '' if it is not known. */
  readonly address?: string;
  readonly grants: Grants;
  /** The application's `info` about the user, as JSON. Others see it in presence. */
  readonly info?: string;
  /** The reader does not appear in presence: it is the app itself on an embedded node, or a poll that does not wait. */
  readonly hidden?: boolean;
  /** The session only keeps the user of a long-poll present. It is never queued or refused, because it soon ends. */
  readonly isOnlyForPresence?: boolean;
  /** This node must serve the client, whatever the table says. */
  readonly relay: boolean;
  /** The transport has already decided that the client is not redirected. It may still be moved later. */
  readonly isPlaced?: boolean;
  /**
   * False if the client cannot follow a `move` (a plain EventSource, a long-poll). Then it stays at this node. `when-leaving`: it
   * cannot choose a node, but reconnects on request, so it only gets a `move` if this node leaves.
   */
  readonly movable: boolean | 'when-leaving';
  /** Present if all nodes share one public address (the option `relay`), but this client can also reach them directly. */
  readonly directUrlOf?: DirectUrlOf | undefined;
  /** When the client first connected, in milliseconds since 1970. */
  readonly firstConnectedAt: number;
  /** Where to start reading the user's own channel `@user`, to which every session subscribes. The default is `now`. */
  readonly after?: After;
}
