/** The option `sources`: queues whose entries become messages, and the interface through which an app adds its own. */

/** One entry of a queue. `P` is the type of the queue's positions, which may be any JSON value of up to 16 KiB. */
export interface SourceEntry<P = unknown> {
  /** Unique in the queue, and the same whenever the entry is read. The id of the message is `<name of the source>:<id>`. */
  readonly id: string;
  /** The data of the message, as JSON text or as that text in UTF-8. */
  readonly json: string | Uint8Array;
  /** Values for the `{field}`s of the channel. A field that is not among them is taken from `json`. */
  readonly fields?: Readonly<Record<string, unknown>>;
  /** The position from which reading continues after this entry. Do not mutate it after yielding it. */
  readonly position: P;
}

/** What the `read` function of your own source yields. */
export interface SourceBatch<P = unknown> {
  /** The next entries, in the order of the queue. An empty list reports that the queue can be reached. */
  readonly entries: readonly SourceEntry<P>[];
  /** The position from which reading continues after this batch, if it is beyond the last entry. */
  readonly position?: P;
  /** How many entries the queue has after these. */
  readonly lag?: number;
  /** A warning for the operator that the queue has dropped entries before they were read. */
  readonly lost?: string | undefined;
}

interface NamedSource {
  /** The position is kept under this name, so a source with a new name starts over. */
  readonly name: string;
  /** The channel of an entry, in which `{field}` stands for one of its fields. An array gives one channel for each element. */
  readonly channel: string;
}

interface OwnSource extends NamedSource {
  /**
   * Yields what follows `position`, which is undefined at first. It is called again if it throws or ends. `signal` is aborted
   * when this node stops reading.
   */
  read(position: unknown, signal: AbortSignal): AsyncIterable<SourceBatch>;
}

/** A batch from a built-in connector. */
export interface QueueBatch<P = unknown> extends SourceBatch<P> {
  /** What the source currently cannot see or check, although reading works. */
  readonly caveat?: string | undefined;
}

/** The copy of a source's position that the queue itself keeps. */
export interface PositionStore {
  /** What an operator must do so that positions are saved, or entries are deleted. */
  readonly caveat: string | undefined;
  /** All entries up to `position` are published. Writes only what has changed. False if the right to write is missing. */
  save(position: unknown): Promise<boolean>;
  /** Deletes a batch of the entries that are due. Returns whether there may be more. */
  deleteDue?(): Promise<boolean>;
}

export interface Connector {
  /** Without a `position`, it continues from the one in the store. */
  read(position: unknown, signal: AbortSignal): AsyncIterable<QueueBatch>;
  /** The store's connection is closed when `signal` is aborted. */
  readonly openStore?: (signal: AbortSignal) => Promise<PositionStore>;
  /** Without the store, a restart would publish all entries again. The first batch of `read` then has only a position. */
  readonly needsStore?: boolean;
}

/** What the node runs: an app's own source, or a built-in connector. */
export interface Source extends NamedSource, Connector {}

interface BuiltInSource extends NamedSource {
  readonly url: string;
  /** Where a source begins that has no position yet. With `now`, it skips the entries that exist. */
  readonly start?: 'beginning' | 'now' | undefined;
}

/**
 * A queue whose entries become messages. It has a `name`, a `channel`, and either a `url` or `read`.
 *
 * - `name`: the position is kept under this name, so a source with a new name starts over.
 * - `channel`: the channel of an entry, in which `{field}` stands for one of the entry's fields. If the field is an
 *   array, the entry goes to one channel for each element.
 * - `url`: the address of the queue. Add a `table` for PostgreSQL, a `stream` for Redis, or a `topic` for Kafka.
 * - `start`: with `'now'`, a new source with a `url` skips the entries that exist. The default is `'beginning'`.
 * - `deleteAfter`: a time such as `'1d'`, after which rows of a `table` are deleted once every source has read them.
 * - `read(position, signal)`: an async generator for any other queue. It yields each `SourceBatch` that follows
 *   `position`, and is called again if it throws or returns.
 */
export type SourceOptions =
  | OwnSource
  | (BuiltInSource &
      (
        | { readonly table: string; readonly deleteAfter?: string | undefined }
        | { readonly stream: string }
        | { readonly topic: string }
      ));
