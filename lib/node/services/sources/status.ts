/** What operators see of a source: one item of `GET /v1/sources`. */

export interface SourceStatus {
  readonly name: string;
  /** The id of the node that runs it. */
  readonly node: string;
  /** `retrying`: the queue cannot be read. `waiting`: the cluster cannot store or read the position, or take the messages. */
  readonly state: 'starting' | 'running' | 'retrying' | 'waiting';
  /** Entries that are not published yet; null while that is not known. */
  readonly lag: number | null;
  /** Why the source is retrying or waiting. Otherwise the last skipped entry or loss, and what the source cannot check. */
  readonly error: string | null;
  /** Entries that could not become messages, and became dead letters instead. */
  readonly skipped: number;
  /** How often the queue had dropped entries that were not read, or had gone back in its history. */
  readonly losses: number;
}

export interface SourceList {
  /** All sources, wherever they run. */
  list(): Promise<SourceStatus[]>;
  /** The sources that this node runs. */
  listLocal(): SourceStatus[];
}
