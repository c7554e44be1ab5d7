/**
 * The ports through which the client core calls its driver: `../runtime.ts`, or the simulator. The core calls them
 * synchronously. They must not call the core back before it has returned.
 */

import type { ErrorBody } from '../../base/errors.js';
import type { After, ClientMessage, GapReason, PublishOutcome, WireMessage } from '../../wire/messages.js';
import type { MembersChange } from './channel-members.js';

/** 1, 2, 3 … in the order in which connections are opened. */
export type ConnectionId = number;

/**
 * The state of a client's connection, with a `reason` in words.
 *
 * - `connecting`: the client has no connection, and keeps trying.
 * - `connected`: the node at `url` serves the client.
 * - `moving`: the client moves to another node. Unless `silent` is true, the old connection still delivers messages.
 * - `closed`: the client has stopped for good. If an error was the cause, it is in `error`.
 */
export type ClientState =
  | { readonly state: 'connecting'; readonly reason: string }
  | { readonly state: 'connected'; readonly reason: string; readonly url: string; readonly node: string }
  /** The client moves to another node. Unless `silent`, the old connection still delivers messages. */
  | { readonly state: 'moving'; readonly reason: string; readonly url: string; readonly silent: boolean }
  | { readonly state: 'closed'; readonly reason: string; readonly error?: ErrorBody };

/** The value of the event `gap`. */
export interface ClientGap {
  /** The channel in which messages are missing. */
  readonly channel: string;
  /** Why they are missing. */
  readonly reason: GapReason;
  /** Where the subscription continues after the missing messages. */
  readonly position: string;
}

export type PublishDone = (outcome: PublishOutcome) => void;

/** The only source of random numbers. */
export interface ClientRandom {
  /** Uniform in [0, 1). */
  next(): number;
  /** `bytes` random bytes as base64url without padding. */
  name(bytes: number): string;
}

/** The network side, shared by the client and the publisher. */
export interface ConnectionPorts {
  readonly random: ClientRandom;
  /** The driver answers with `onOpen` or `onClose`. */
  open(conn: ConnectionId, url: string): void;
  send(conn: ConnectionId, message: ClientMessage): void;
  /** After this the driver must not pass any event of the connection to the core. */
  close(conn: ConnectionId, code: number, reason: string): void;
  /** The driver calls `flush` after this turn, so that its publishes share a frame. */
  flushSoon(): void;
  /** The driver answers with `setToken` or `tokenFailed`. Only for the option `token: 'callback'`. */
  requestToken(): void;
  /** Optional because a publisher, unlike a client, emits no events. */
  onProblem?(error: ErrorBody): void;
}

export interface ClientPorts extends ConnectionPorts {
  onState(state: ClientState): void;
  /** Each message once, in the channel's order. */
  onMessage(channel: string, message: WireMessage): void;
  /** Messages of this channel are missing before the next one. `before` is the position before them. */
  onGap(gap: ClientGap, before: After): void;
  /** A subscription is active, for the first time or again. `recovered`: no message was missed before `position`. */
  onSubscribed(channel: string, position: string, recovered: boolean): void;
  /** The server has added a channel at `after`. If that has moved its reader, the application had asked for `formerStart`. */
  onChosen?(channel: string, after: After, formerStart: After | undefined): void;
  /** The server has refreshed the user's access. */
  onRefreshed?(): void;
  /** The list of the channels that the server has chosen has changed, or is known for the first time. */
  onChosenList?(channels: readonly string[]): void;
  /** The channel's members have changed, or are known for the first time. */
  onMembers(channel: string, change: MembersChange): void;
  /**
   * The subscription has ended for good; without an error if the channel has ended or the application closes the client.
   * `isRemoved`: the error only says that the server no longer chooses the channel.
   */
  onSubscriptionEnd(channel: string, error: ErrorBody | undefined, isRemoved?: boolean): void;
  /** An error that ends neither the client nor a subscription. */
  onProblem(error: ErrorBody): void;
}

/** Shared by the client and the publisher. The defaults are in `CLIENT_LIMITS`. */
export interface ConnectionOptions {
  readonly urls: readonly string[];
  /** `callback`: the application provides a token when the core calls `requestToken`. */
  readonly token?: 'none' | 'callback' | { readonly value: string };
  readonly publishDeadlineMs?: number | undefined;
  readonly backoffBaseMs?: number | undefined;
  readonly backoffCapMs?: number | undefined;
}

export interface ClientCoreOptions extends ConnectionOptions {
  readonly clientChannels?: number | undefined;
  /** Absent or '' for an anonymous client, and with a token, because the token names the user. */
  readonly user?: string;
  readonly hasApiKey?: boolean | undefined;
  /** Ask each node to serve this client itself instead of redirecting it. */
  readonly relay?: boolean | undefined;
  /** Where to start reading the user's own channel, `@user`. */
  readonly after?: After | undefined;
}

/** What `exportState` returns. Store it as JSON, and pass it to `connect` unchanged. */
export interface ExportedState {
  /** The version of this format. */
  readonly version: 1;
  /** For each channel, the position and what the client needs for deduplication. */
  readonly channels: Readonly<Record<string, ExportedChannel>>;
}

export interface ExportedChannel {
  /** A position, or a word such as `now` while none is known. */
  readonly position: string;
  /** [publisher, highest `seq` received], the most recently active publisher last. */
  readonly marks: readonly (readonly [string, number])[];
  /** The latest message ids, except those that are `<publisher>.<seq>` of their own message. */
  readonly ids: readonly string[];
}
