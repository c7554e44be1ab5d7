/** Apps' queries about a channel, and their answers. They are the same for the client and for an embedded node. */
import type { After, ListedDeletion, PatternGap, PresentMember, WireMessage } from './messages.js';

/** The options of a node's subscription to one channel. */
export interface StartOptions {
  /** Where to start: `now`, `start` (the oldest message kept), or after a position. Default: `now`. */
  readonly after?: After | undefined;
  /** Starts with this many of the newest messages. Use it instead of `after`. */
  readonly last?: number;
  /**
   * If `true`, the subscription loads the values of the channel's keys before its first message, and keeps them current
   * in its `state`. Default: `false`.
   */
  readonly state?: boolean | undefined;
  /** Closes the subscription when it aborts. Loops then end without an error, even if messages are unread. */
  readonly signal?: AbortSignal | undefined;
}

/** Selects a page of history. Without `after` or `before`, the page has the newest messages. */
export interface HistoryOptions {
  /** Returns the messages after this position, or the oldest ones with `start`. */
  readonly after?: string | undefined;
  /** Returns the newest messages before this position. Use it to scroll up. */
  readonly before?: string | undefined;
  /** The maximum number of messages, up to 1,000. Default: 100. */
  readonly limit?: number;
}

/** A page of a channel's history. */
export interface History<T = unknown> {
  /** The messages, with the oldest first. They include removals of keys, and the end of the channel. */
  readonly messages: readonly WireMessage<T>[];
  /** To ask for the messages that follow, pass this as `after`. */
  readonly position: string;
  /** Whether some of the requested messages are no longer available. */
  readonly gap: boolean;
  /** The deletions between `after` and `position`, if there are any. */
  readonly deleted?: readonly ListedDeletion[];
  /** The edits between `after` and `position`, if there are any. Each names its message in `replaces`. */
  readonly edited?: readonly WireMessage<T>[];
  /** Present if you asked for the state or for recent messages, and another page follows. */
  readonly more?: true;
}

/** Who reads a channel. */
export interface Presence {
  /** The names of up to 1,000 users. */
  readonly users: readonly string[];
  /** The number of all users, not counting anonymous readers. */
  readonly count: number;
  /** Up to 1,000 users, each with `info`, `state` and `states`. */
  readonly members: readonly PresentMember[];
  /** The number of readers without a user. */
  readonly anonymous: number;
}

/** Selects all channels whose names match a pattern. */
export interface ChannelPattern {
  /**
   * A pattern such as `order:*`, in which `*` stands for any characters. Channels that begin with `@` or `#` match only
   * a pattern that begins with the same character.
   */
  readonly match: string;
}

/**
 * The result of an overload for patterns, which is just `Result`. When the compiler compares overloads it takes `P`, and so this type, as
 * `any`. So a program may still replace the method with a function that only takes the name of a channel.
 */
export type ForPattern<P extends ChannelPattern, Result> = Result | P[never];

/** The options of a subscription to a pattern. There is no `last`. */
export interface PatternOptions {
  /**
   * Where to start: `now`, `start`, or after a position that came from a pattern. `now` is the moment when the
   * subscription becomes active, so wait for `subscribed` before you publish. Default: `now`.
   */
  readonly after?: After | undefined;
  /**
   * If `true`, the subscription first loads the keys of all matching channels, and keeps them current in its `state`.
   * Default: `false`.
   */
  readonly state?: boolean | undefined;
}

/** A map from each channel's name to the values of its keys. Channels without keys are left out. */
export type PatternState<Value = unknown> = ReadonlyMap<string, ReadonlyMap<string, Value>>;

/**
 * The events of a subscription to a pattern. `edited` and `deleted` come in order with the messages, so they wait until
 * a listener or a loop has taken the messages before them.
 */
export interface PatternEvents<T = unknown, Value = unknown> {
  /** A message has arrived in one of the channels. */
  message: WireMessage<T>;
  /** A message was edited. `id` and `user` identify that message, while `data` and `time` come from the edit. */
  edited: WireMessage<T>;
  /** One message, or the whole history of a channel, was deleted. */
  deleted: ListedDeletion & { readonly channel: string };
  /** A publisher has ended a channel with this message. The subscription goes on. */
  ended: WireMessage;
  /** Messages are missing. If there is no listener, loops throw the error `gap` instead. */
  gap: PatternGap;
  /** The subscription's `state` has loaded or changed. This event needs the option `state`. */
  state: PatternState<Value>;
  /** The subscription is active, and has its state. A client emits it again after each reconnect. */
  subscribed: { readonly position: string };
  /** The subscription was refused, or may no longer read. */
  error: Error;
  /** The subscription has ended, for any reason. */
  close: undefined;
}

const DOT_SEGMENT = /(?:^|\/)\.\.?(?:\/|$)/;

/**
 * The path of an HTTP call about a channel, or one of its messages, and the query that goes with it. The names go into the query
 * if they contain `.` or `..` as a segment, which URL parsers and proxies would remove from a path, even if it is percent-encoded.
 */
export function targetOf(call: string, channel: string, id?: string): { path: string; query: [string, string][] } {
  const query: [string, string][] = [['channel', channel]];
  if (id !== undefined) query.push(['id', id]);
  const names = query.map(([, name]) => name);
  if (names.some((name) => DOT_SEGMENT.test(name))) return { path: `/v1/${call}`, query };
  return { path: `/v1/${call}/${names.map(encodeURIComponent).join('/')}`, query: [] };
}
