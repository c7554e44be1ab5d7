/** What a row of the benchmark is made of. The rows themselves are in `rows`, one file for each group. */

import type { Inbox } from '../harness/load.js';
import type { Versions } from '../peers/system.js';

/** The rows of a group share their servers and their client process. */
export const GROUPS = [
  'publish',
  'delivery',
  'streams',
  'jobs',
  'rooms',
  'channels',
  'adapters',
  'hooks',
  'http',
  'sources',
] as const;

export interface FeatureRow {
  /** Selects the row on the command line. */
  readonly name: string;
  /** The work whose CPU time the row gives, such as "a message". */
  readonly unit: string;
  /** What the sizes count. */
  readonly input: string;
  readonly sizes: readonly [small: number, large: number];
  readonly halod: Contender;
  /** What a user would pick instead. The title of something that does far less, such as bare Redis, ends in "(floor)". */
  readonly peer?: readonly [title: string, contender: Contender];
}

/** Prepares one system for one size. This is not measured. */
export type Contender = (trial: Trial) => Promise<MeasuredWork>;

export interface MeasuredWork {
  /** The units of work in one step. */
  readonly units: number;
  /** Runs before each step, and is not measured. */
  before?(): Promise<unknown>;
  /** Does the work and checks it. Resolves with delays in ms, or with nothing if the delay is the step's own time. */
  step(): Promise<readonly number[] | undefined>;
}

/** Running servers. */
export interface Fixture {
  pids(): readonly number[];
  readonly versions?: Versions;
}

export interface Trial {
  readonly size: number;
  /** Counts the messages that reach the client process. */
  readonly inbox: Inbox;
  /** Starts servers, unless the group has already started them with this `size`. Their CPU time counts from now on. */
  use<T extends Fixture>(start: (size: number) => Promise<T>, size?: number): Promise<T>;
  /** Calls `close` when this size has been measured. */
  defer(close: () => unknown): void;
}

export async function rowsOf(group: string): Promise<readonly FeatureRow[]> {
  return ((await import(`./rows/${group}.js`)) as { ROWS: readonly FeatureRow[] }).ROWS;
}
