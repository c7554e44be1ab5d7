/** What a worker needs from the publisher or the node that it runs in. */
import type { GroupBatch, GroupDefinition } from '../wire/client/groups.js';

export interface NextFields {
  readonly id: string;
  readonly limit: number;
  readonly concurrency: number;
  readonly lease: number;
  readonly wait: number;
}

/** The calls take the fields of their HTTP bodies, and reject with a HalodError. */
export interface GroupLink {
  put(settings: { readonly lookback: number; readonly [field: string]: unknown }): Promise<GroupDefinition>;
  /** `isFirst`: no earlier call with this id can have got a batch. */
  next(request: NextFields, signal: AbortSignal, isFirst?: boolean): Promise<GroupBatch>;
  renew(request: { receipt: string; done?: number[]; failed?: number[]; returned?: number[] }): Promise<unknown>;
  /** `channel` is that of a job in the batch. Its owner can store that job's outcome without asking another node. */
  ack(request: { receipt: string; done: number[] | undefined; failed: number[] }, channel?: string): Promise<unknown>;
  /** Unless `standBy` is called again within `everyMs`, another thread starts renewing the lease, for up to `forMs`. */
  standBy?(receipt: string, everyMs: number, forMs: number): void;
  /** True once the node that the worker runs in is about to stop, or has stopped, so that handlers must end. */
  hasStopped?(): boolean;
  /** An `AsyncLocalStorage`, which tells `close` that a handler is calling it. */
  readonly handlerScope: { run<R>(store: object, callback: () => R): R; getStore(): object | undefined };
}
