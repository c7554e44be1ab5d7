/** Groups of workers as apps see them, over HTTP and in `consume`. */
import type { GapReason, WireMessage } from '../messages.js';

/** The prefix of the internal channels whose keys store the settings and the progress of groups. Only nodes may use them. */
export const GROUP_PREFIX = '#source:group:';

/** What a group reads. */
export type GroupChannels = { readonly match: string } | { readonly channels: readonly string[] };

/** What happens when a group's waiting messages have used up their memory: the oldest are dropped, or publishers are refused. */
export type WhenFull = 'drop' | 'refuse';

export type GroupDefinition = GroupChannels & {
  readonly name: string;
  /** In seconds. */
  readonly lease: number;
  readonly whenFull: WhenFull;
};

export type GroupInfo = GroupDefinition & {
  /** The id of the node that owns the group. */
  readonly node: string;
  /** Messages that are not acknowledged, including the `leased` ones that workers have now. */
  readonly lag: number;
  readonly leased: number;
  /** The number of dead letters. */
  readonly setAside: number;
};

/** Messages that the group will never get. */
export interface GroupGap {
  /** Null if they may be of any of its channels. */
  readonly channel: string | null;
  readonly reason: GapReason;
}

export interface GroupBatch<M = WireMessage> {
  readonly messages: readonly M[];
  /** For each message, counted from 1. Absent if the lease cannot be renewed, because a node is too old. */
  readonly attempts?: readonly number[];
  readonly gaps?: readonly GroupGap[];
  readonly receipt: string;
  /** In seconds. */
  readonly lease: number;
}

export interface WorkContext {
  /** Aborts when the message is no longer this handler's, because of its `timeout` or a lost lease. */
  readonly signal: AbortSignal;
  /** Counts from 1. Failures count, and so do leases that ran out. */
  readonly attempt: number;
}

/** A message is acknowledged when the handler's result resolves. If the handler throws, the message is delivered again. */
export type WorkHandler<D = unknown> = (message: WireMessage<D>, context: WorkContext) => unknown;

export interface ConsumeOptions {
  /** The most handlers that run at once; `limit` by default. */
  readonly concurrency?: number | undefined;
  /** Seconds after which a handler is aborted, and its message has failed; 600 by default, or the group's lease if that is longer. */
  readonly timeout?: number | undefined;
  /** Unchanged by default, which is `drop` for a new group. */
  readonly whenFull?: WhenFull | undefined;
  /** Seconds after which the messages of a dead worker go to another; 8 by default. A worker that lives renews its leases. */
  readonly lease?: number | undefined;
  /** The most messages that are fetched at once; 100 by default. */
  readonly limit?: number | undefined;
  /** Awaited before the messages that follow the gap. Without it, `onError` gets the error `gap`. */
  readonly onGap?: ((gap: GroupGap) => unknown) | undefined;
  /** Gets what a handler has thrown, with its message, and each `HalodError` of the worker. Without it, they are logged. */
  readonly onError?: ((error: Error, message?: WireMessage) => void) | undefined;
}
