/** Groups of workers as apps see them, over HTTP and in `consume`. */
import type { GapReason, WireMessage } from '../messages.js';

/** The prefix of the internal channels whose keys store the settings and the progress of groups. Only nodes may use them. */
export const GROUP_PREFIX = '#source:group:';

/** What a group reads. */
export type GroupChannels = { readonly match: string } | { readonly channels: readonly string[] };

export type GroupInfo = GroupChannels & {
  readonly name: string;
  /** In seconds. */
  readonly lease: number;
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
  readonly gaps?: readonly GroupGap[];
  readonly receipt: string;
  /** In seconds. */
  readonly lease: number;
}

/** A message is acknowledged when the handler's result resolves. If the handler throws, the message is delivered again. */
export type WorkHandler<D = unknown> = (message: WireMessage<D>) => unknown;

export interface ConsumeOptions {
  /** Seconds after which a worker's messages go to another worker; 30 by default. A handler may take four fifths of that time. */
  readonly lease?: number | undefined;
  /** The most messages that are fetched at once, and so the most handlers that run at once; 100 by default. */
  readonly limit?: number | undefined;
  /** Awaited before the messages that follow the gap. Without it, `onError` gets the error `gap`. */
  readonly onGap?: ((gap: GroupGap) => unknown) | undefined;
  /** Gets what a handler has thrown, with its message, and each `HalodError` of the worker. Without it, they are logged. */
  readonly onError?: ((error: Error, message?: WireMessage) => void) | undefined;
}
