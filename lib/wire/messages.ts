/**
 * Every message between a node and its clients over WebSocket, as types; docs/protocol.md says what they mean.
 * In `halod.v1.json` a frame is one JSON object or an array of them; in `halod.v1.msgpack` the same objects in
 * MessagePack, where data may also be bytes. SSE and NDJSON carry the server's messages in their own framing.
 * Unknown fields are ignored, so that both sides can be upgraded one after the other. Unknown types are an error.
 */
import type { ErrorBody, HalodError } from '../base/errors.js';
import type { KindFields, MessageKind } from './message-kind.js';
import type { TaggedFields } from './tagged-fields.js';

export const SUBPROTOCOLS = ['halod.v1.json', 'halod.v1.msgpack'] as const;

/** The data of a message inside nodes: JSON text, passed on as it came, or bytes. */
export type Data = string | Uint8Array;

/**
 * Where a subscription starts: `now`, `start` (the oldest message kept), a count such as `last-50`, or after a
 * position.
 */
export type After = 'now' | 'start' | (string & {});

/** One message to publish. `publisher` and `seq` number it within a publisher session and channel. */
export interface PublishItem extends Omit<TaggedFields, 'repeats' | 'hidden' | 'settles'> {
  readonly channel: string;
  /** JSON text or bytes, which the codecs take from the `data` field of a frame. */
  readonly data: Data;
  /** Makes a retry harmless: a channel keeps only one message with the same id. Default: `<publisher>.<seq>`, or random. */
  readonly id?: string;
  /** Random name of the publisher session: 8 to 32 base64url characters. Requires `seq`. */
  readonly publisher?: string;
  /** 1, 2, 3 … without holes, by publisher session and channel. */
  readonly seq?: number;
  /** Keeps unnumbered messages in order: it fails with `order` unless this node, as the owner, has accepted the one before it. */
  readonly follows?: true;
  /** The user on whose behalf an app sends it. Clients may not set it. */
  readonly as?: string;
  /** Time since the first attempt. A node refuses an old retry of `seq` 1, because the producer state that would detect a duplicate may have expired. */
  readonly ageMs?: number;
  /** Sent as the fields `keep` and `end`. */
  readonly kind?: MessageKind;
  /** Set by the node, never sent: the channel is a stream, so even a client may end it. */
  readonly stopsStream?: true;
  /** Set by the node, never sent: why this message is invalid. The other messages of the frame are still published. */
  readonly error?: HalodError;
}

/** The client wants to see who else uses presence in the channel, and to be seen by them. */
export interface PresenceRequest {
  /** The client's own state in this channel, any JSON value. */
  readonly state?: unknown;
  /** How long ago the state was set. Of all connections of a user, the latest state is the member's `state`. */
  readonly ageMs?: number;
  /** An id that the client keeps across its connections, so that they have one entry in `states`. */
  readonly tab?: string;
  /** The version of the list that the client already has. */
  readonly known?: string;
}

/** A user who reads a channel. A user with several connections is one member. */
export interface PresentMember {
  /** The user's name. */
  readonly user: string;
  /** What your server says about the user, in `authenticate` or in the token. */
  readonly info?: unknown;
  /** What the user's client has set for this channel. With several devices, the state that was sent last applies. */
  readonly state?: unknown;
  /**
   * One state for each of the user's tabs and devices that use presence in this channel, in no particular order. It is `{}` for a tab
   * that has set none. Beyond 16 states or 2 KiB together, those that changed longest ago are left out.
   */
  readonly states: readonly Readonly<Record<string, unknown>>[];
}

export type ClientMessage =
  /**
   * The first message, unless the URL's query replaces it. `after` is for the user's own channel, `@user`. With `heartbeats`,
   * the node sends `pong` whenever it has been silent for some seconds. With `relay`, it does not redirect the client.
   */
  | { type: 'connect'; user?: string; token?: string; relay?: boolean; after?: After; heartbeats?: boolean }
  /** `wasChosen`: the app had chosen the channel, but may have removed it since. */
  | { type: 'subscribe'; channel: string; after?: After; presence?: PresenceRequest; wasChosen?: true }
  /** Sets the client's presence state in a channel that it reads. */
  | { type: 'state'; channel: string; state: unknown }
  | { type: 'unsubscribe'; channel: string }
  /**
   * `ref` is the client's number for the call, repeated in the answer. `author` is the user as whom it means to publish.
   * Only the HTTP transports send `author`, because the login may change between their requests.
   */
  | { type: 'publish'; ref: number; messages: readonly PublishItem[]; author?: string }
  /** With `match` it asks for a page of that pattern in place of `channel`, and waits up to `wait` seconds for one. */
  | {
      type: 'history';
      ref: number;
      channel: string;
      after?: After;
      before?: string;
      limit?: number;
      match?: string;
      wait?: number;
      /** Asks whether the channel has a writer. */
      writer?: true;
    }
  | { type: 'presence'; ref: number; channel: string }
  | { type: 'refresh'; token: string }
  | { type: 'ping' };

/**
 * Why messages are missing.
 *
 * - `size`, `age`: retention has removed the messages.
 * - `overflow`: too many messages have waited for the client's first `message` listener.
 * - `unknown`: no node knows the position.
 * - `lost`: the nodes that stored the messages are gone.
 * - `reset`: the subscriber has missed the clearing of the channel, or a deletion has arrived late. Load the history
 *   again.
 */
export type GapReason = 'size' | 'age' | 'overflow' | 'unknown' | 'lost' | 'reset';

/** Reports that messages that match a pattern are missing. */
export interface PatternGap {
  /** The channel in which they are missing, or `''` if it may be any channel. */
  readonly channel: string;
  /** Why they are missing. */
  readonly reason: GapReason;
  /** Where the subscription continues. */
  readonly position: string;
}

/** Reports that a message, or a channel's whole history, was deleted. */
export interface ListedDeletion {
  /** The id of the deleted message, or `null` if all messages before `position` were deleted. */
  readonly id: string | null;
  /** If present, only this user's message with that id was deleted. */
  readonly user?: string;
  /** The position of the deletion itself. */
  readonly position: string;
}

/** The acknowledgement of a published message. */
export interface PublishedResult {
  /** The id of the message, with which you can edit or delete it. */
  readonly id: string;
  /** The channel of the message. */
  readonly channel: string;
  /** The position of the message. It is `''` with `keep: false`. */
  readonly position: string;
  /** The number of nodes that have stored the message so far. It is 0 with `keep: false`. */
  readonly copies: number;
}

/** The result of one message in a batch: its acknowledgement, or an error. */
export type PublishOutcome = PublishedResult | { readonly error: ErrorBody };

/** A message as subscribers receive it, on every transport. */
export interface WireMessage<T = unknown> extends KindFields, Omit<TaggedFields, 'hidden' | 'settles'> {
  /** The id, which is the same each time the message is read. */
  readonly id: string;
  /** The channel to which the message was published. */
  readonly channel: string;
  /** The published JSON value, or a `Uint8Array` for bytes. */
  readonly data: T;
  /**
   * An opaque string. Pass it as `after` to continue after this message. It may differ between two reads of the same
   * message.
   */
  readonly position: string;
  /** When the message was published, in milliseconds since 1970 by the cluster's clock. */
  readonly time: number;
  /** The sender, which the node sets. It is absent for the app's own messages and for anonymous clients. */
  readonly user?: string;
  /** The sender's session, if the sender numbers its messages. Clients use it with `seq` for deduplication. */
  readonly publisher?: string;
  /** The number of the message within its session and channel. */
  readonly seq?: number;
  // These repeat `TaggedFields`, because the fields of a mapped type cannot have doc comments.
  /** The key that this message sets or, if `data` is `null`, removes. */
  readonly key?: string | undefined;
  /** `connected` if the key is removed when its user leaves the channel. */
  readonly while?: string | undefined;
  /** The option `ifAbsent` of the publish. */
  readonly ifAbsent?: boolean | undefined;
  /** On an edit, the id of the message that it changes. */
  readonly replaces?: string | undefined;
  /** On an edited message in the history, the time of the edit. */
  readonly edited?: number | undefined;
  /** Orders the values of a key, or the edits of a message. The greater string is the newer one. */
  readonly version?: string | undefined;
  /**
   * The id of the original message, if halod has republished a key's value, for example after an outage. Pass this id
   * to `deleteMessage`.
   */
  readonly repeats?: string | undefined;
}

export type ServerMessage =
  /**
   * `iteration`: digest of the table of slots. `next`: URLs to connect to if this node dies, best first, after a random delay
   * of up to `spreadMs`.
   */
  | {
      type: 'connected';
      node: string;
      url: string;
      user: string;
      iteration: string;
      pingMs: number;
      next: readonly string[];
      spreadMs: number;
      /** The client of 1.0.0 sends keys and edits only to a node that says this. */
      keys?: true;
      /** The node supports `follows` in publishes. Only apps are notified, because a hook would see a refused message twice. */
      follows?: true;
      /** The largest data that the node accepts, in bytes. If it is absent, the limit is 64 KiB. */
      messageSize?: number;
    }
  /** The connection is closed with 4301 after this. */
  | { type: 'redirect'; url: string; reason: string }
  /** Sent before the first message of a (re)subscription. `recovered`: no message between `after` and `position` is missing. */
  | {
      type: 'subscribed';
      channel: string;
      position: string;
      recovered: boolean;
      /** The channel has ended and the client has all its messages, so nothing follows. */
      ended?: boolean;
    }
  | { type: 'unsubscribed'; channel: string }
  /** All channels that the app has chosen for the user. The client subscribes to new ones at `after`, and leaves former ones. */
  | {
      type: 'subscriptions';
      channels: readonly { readonly channel: string; readonly after: After }[];
      /** Identifies the list in requests over HTTP. */
      digest: string;
      /** Orders the lists of two nodes during a move. */
      refreshedAt: number;
      /** How many channels a client may read. If the app has chosen more, `error` says so. */
      limit: number;
      error?: ErrorBody;
    }
  /** The app has refreshed the user, so a refused channel may be allowed now. `version` grows with each refresh. */
  | { type: 'refreshed'; version: number }
  | ({ type: 'message' } & WireMessage)
  /** Sent instead of missing messages; `position` is after them. After a gap, the `seq` of each publisher may jump. */
  | { type: 'gap'; channel: string; reason: GapReason; position: string }
  /** The reader has everything up to this position, although no message came. */
  | { type: 'position'; channel: string; position: string }
  | { type: 'published'; ref: number; results: readonly PublishOutcome[] }
  | {
      type: 'history';
      ref: number;
      messages: readonly WireMessage[];
      position: string;
      gap: boolean;
      deleted?: readonly ListedDeletion[];
      edited?: readonly WireMessage[];
      more?: true;
      gaps?: readonly PatternGap[];
      accessChangedAt?: number;
      hasWriter?: boolean;
    }
  | {
      type: 'presence';
      ref: number;
      users: readonly string[];
      count: number;
      members: readonly PresentMember[];
      anonymous: number;
    }
  /**
   * Who is in a channel now. `members` is null if there are too many to list. If the list is not `complete`, other members
   * that the client knows may still be there.
   */
  | {
      type: 'members';
      channel: string;
      version: string;
      complete: boolean;
      members: readonly PresentMember[] | null;
      count: number;
      anonymous: number;
    }
  /** What has changed since the last `members` or `members-changed`. `left` lists the names of users. */
  | {
      type: 'members-changed';
      channel: string;
      version: string;
      joined: readonly PresentMember[];
      updated: readonly PresentMember[];
      left: readonly string[];
      count: number;
      anonymous: number;
    }
  /**
   * `removed`: the subscription ends only because the app no longer chooses the channel, which is not a failure.
   * `retryAfterMs`: the node is busy and closes the connection; wait this long before the next one.
   */
  | { type: 'error'; ref?: number; channel?: string; error: ErrorBody; removed?: true; retryAfterMs?: number }
  /** After `afterMs`, open a connection to `url`. Resume there and close this one within another `deadlineMs`. */
  | { type: 'move'; url: string; afterMs: number; deadlineMs: number }
  /** Replaces `next` and `spreadMs` of `connected`. */
  | { type: 'next'; next: readonly string[]; spreadMs: number }
  | { type: 'pong' };

export type ClientMessageOf<T extends ClientMessage['type']> = Extract<ClientMessage, { type: T }>;
export type ServerMessageOf<T extends ServerMessage['type']> = Extract<ServerMessage, { type: T }>;
