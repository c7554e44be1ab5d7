/** Apps' queries about a channel, and their answers. They are the same for the client and for an embedded node. */
import type { After, ListedDeletion, PatternGap, PresentMember, WireMessage } from './messages.js';

/** How a subscription begins. */
export interface StartOptions {
  /** `now`, `start`, or a position after which to resume. */
  readonly after?: After;
  /** Instead of `after`: the number of newest messages to begin with. */
  readonly last?: number;
  /** Keep the value of each key of the channel in `state`. The subscription begins with them, before its first message. */
  readonly state?: boolean | undefined;
}

export interface HistoryOptions {
  /** The answer begins after this position, or at the `start`. Without `after` it has the latest messages. */
  readonly after?: string | undefined;
  /** The position of a message. The answer has the latest messages before it, to scroll up. */
  readonly before?: string | undefined;
  readonly limit?: number;
}

export interface History<T = unknown> {
  readonly messages: readonly WireMessage<T>[];
  /** To ask for the messages that follow, pass this as `after`. */
  readonly position: string;
  /** Some messages after the requested `after` are no longer there. */
  readonly gap: boolean;
  /** With `after`: the deletions up to `position`, if there are any. */
  readonly deleted?: readonly ListedDeletion[];
  /** With `after`: the edits up to `position`, if there are any. Each names its message in `replaces`. */
  readonly edited?: readonly WireMessage<T>[];
  /** With `after: 'state'`: another page of keys follows. */
  readonly more?: true;
}

/** Who reads a channel. `count` is the number of all users, of whom at most 1,000 are named. */
export interface Presence {
  readonly users: readonly string[];
  readonly count: number;
  readonly members: readonly PresentMember[];
  /** Readers without a user. */
  readonly anonymous: number;
}

/** All channels whose names match. `*` stands for any characters, as in tokens. */
export interface ChannelPattern {
  readonly match: string;
}

/**
 * The result of an overload for patterns, which is just `Result`. When the compiler compares overloads it takes `P`, and so this type, as
 * `any`. So a program may still replace the method with a function that only takes the name of a channel.
 */
export type ForPattern<P extends ChannelPattern, Result> = Result | P[never];

export interface PatternOptions {
  /** `now` (default), `start`, or the position of a subscription to a pattern or of one of its messages. */
  readonly after?: After | undefined;
  /** Keep the value of each key of all matching channels in `state`. The subscription begins by loading these values. */
  readonly state?: boolean | undefined;
}

/** By channel, the newest value of each key. Channels without keys are left out. */
export type PatternState<Value = unknown> = ReadonlyMap<string, ReadonlyMap<string, Value>>;

export interface PatternEvents<T = unknown, Value = unknown> {
  message: WireMessage<T>;
  /** A message was edited. `id` and `user` are those of that message, `data` and `time` those of the edit. */
  edited: WireMessage<T>;
  /** The message with this `id` was deleted or, if it is null, all messages of the channel so far. */
  deleted: ListedDeletion & { readonly channel: string };
  /** A publisher has ended a channel with this message. The subscription goes on. */
  ended: WireMessage;
  /** Messages are missing. If there is no listener, loops throw the error `gap` instead. */
  gap: PatternGap;
  /** With the option `state`: the subscription's `state`, once it is known and after changes. */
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
