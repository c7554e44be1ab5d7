/** Groups of workers as apps see them, over HTTP and in `consume`. */
import type { GapReason, WireMessage } from '../messages.js';

/** The owner of the channel with this prefix and a group's name reports the group's metrics. 1.0.0 has stored the group there. */
export const GROUP_PREFIX = '#source:group:';
export const DEAD_LETTER_PREFIX = '#failed:';
/**
 * A worker sends this header with `next` if no earlier call with the same `id` has failed. The node then need not ask all
 * owners for the batch of such a call.
 */
export const FIRST_TRY_HEADER = 'halod-first-try';

/** What a group of workers reads: one pattern, or up to 100 channels. */
export type GroupChannels = { readonly match: string } | { readonly channels: readonly string[] };

/** What happens when a group's waiting messages have used up their memory: the oldest are dropped, or publishers are refused. */
export type WhenFull = 'drop' | 'refuse';

export type GroupDefinition = GroupChannels & {
  readonly name: string;
  /** In seconds. */
  readonly lease: number;
  readonly whenFull: WhenFull;
  /** Absent unless it was set, as are `backoff` and `delay`. */
  readonly attempts?: number;
  /** In seconds. */
  readonly backoff?: number;
  /** In seconds. */
  readonly delay?: number;
};

export type GroupInfo = GroupDefinition & {
  /** The id of the node that reports the group's metrics. */
  readonly node: string;
  /** Messages that are due and not acknowledged, including the `leased` ones that workers have now. */
  readonly lag: number;
  readonly leased: number;
  /** Messages whose `delay` is not over. */
  readonly delayed: number;
  /** The number of dead letters. */
  readonly setAside: number;
};

/** Reports messages that the group will never receive. */
export interface GroupGap {
  /** The channel in which they are missing, or `null` if it may be any of the group's channels. */
  readonly channel: string | null;
  /** Why they are missing. It is `reset` if the group was gone and has been created again. */
  readonly reason: GapReason;
}

export interface GroupBatch<M = WireMessage> {
  readonly messages: readonly M[];
  /** The attempt number of each message, starting at 1. Absent in an empty batch. */
  readonly attempts?: readonly number[];
  readonly gaps?: readonly GroupGap[];
  readonly receipt: string;
  /** In seconds. */
  readonly lease: number;
}

/** The second argument of a worker's handler. */
export interface WorkContext {
  /**
   * Aborts when the handler should give up the message. Its `reason` has the code `timeout` or `lease-lost`. The
   * message has then failed, whatever the handler returns.
   */
  readonly signal: AbortSignal;
  /**
   * The number of this attempt, from 1. Failures count, and so do expired leases, even if the worker had only fetched
   * the message.
   */
  readonly attempt: number;
}

/**
 * Handles one message, which is acknowledged when the result resolves. If the handler throws, the message is retried,
 * by default after 1, 2, 4 and 8 s. After its last attempt, it goes to the dead letter channel `#failed:<group>`.
 *
 * The handler receives `context` only if it declares a second parameter without a default value.
 */
export type WorkHandler<D = unknown> = (message: WireMessage<D>, context: WorkContext) => unknown;

/**
 * A handler whose other parameters are its own and have default values, as in `(message, db: Pool = pool)`.
 *
 * The two signatures cannot be merged, so TypeScript infers the parameters of a callback from `WorkHandler` alone.
 */
export interface MessageOnlyHandler<D = unknown> {
  /** Handles one message. */
  <_>(message: WireMessage<D>): unknown;
  /** Handles one message. */
  (message: WireMessage<D>): unknown;
}

/**
 * The options of `consume`. `whenFull`, `attempts`, `backoff` and `delay` apply to the whole group, which has those of
 * the worker that started last.
 */
export interface ConsumeOptions {
  /** The maximum number of handlers that run at once. Default: the value of `limit`. */
  readonly concurrency?: number | undefined;
  /**
   * The seconds that one message may take before its `signal` aborts. A handler that ignores the signal is abandoned 10
   * s later. Until then it holds up its channel, and counts towards `concurrency`. Default: 600, or the group's lease
   * if that is longer.
   */
  readonly timeout?: number | undefined;
  /**
   * What happens when the group's backlog has filled its share of memory. `refuse` applies backpressure: publishes
   * fail with `overloaded`. `drop` loses the oldest messages. Default: `refuse`.
   */
  readonly whenFull?: WhenFull | undefined;
  /** How often a message is tried before it becomes a dead letter, from 1 to 100. Default: 5. */
  readonly attempts?: number | undefined;
  /** The seconds before the first retry. The wait doubles with each attempt, up to a day. Default: 1. */
  readonly backoff?: number | undefined;
  /** The seconds after its publish at which the group gets a message, up to 30 days. Default: 0. */
  readonly delay?: number | undefined;
  /**
   * The seconds after which the messages of a dead worker go to another. A running worker renews its leases. A value
   * that you set also becomes the group's lease. Default: 8, or the group's lease if that is shorter.
   */
  readonly lease?: number | undefined;
  /** The maximum number of messages in one fetch. Default: 100. */
  readonly limit?: number | undefined;
  /**
   * Called when messages are missing, and awaited before the messages that follow. By default, `onError` receives the
   * error `gap`.
   */
  readonly onGap?: ((gap: GroupGap) => unknown) | undefined;
  /**
   * Called when a handler throws or is aborted, when the nodes have failed for 8 s, and when they refuse the worker. A
   * refusal stops the worker. Its code is `exists` if the group was created again for other channels. By default,
   * errors are logged.
   */
  readonly onError?: ((error: Error, message?: WireMessage) => void) | undefined;
}
