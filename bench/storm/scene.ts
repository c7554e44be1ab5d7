/** The servers of one storm, whatever the system and the cause. */
import type { RunningProcess } from '../../lib/cli/start/processes.js';

export const STORM_SYSTEMS = ['halod', 'centrifugo'] as const;
export type StormSystem = (typeof STORM_SYSTEMS)[number];

export interface SceneSetup {
  readonly system: StormSystem;
  readonly users: number;
  readonly isSecure: boolean;
  /** For temporary files. */
  readonly directory: string;
  /** The folder of another build of halod, for the nodes. */
  readonly release: string | undefined;
  /** How long the database takes to look up a session. */
  readonly queryMs: number;
}

export interface StormUser {
  readonly name: string;
  /** Where the user connects first. */
  readonly url: string;
}

export interface Scene {
  /** The users who lose their connections. */
  readonly returning: readonly StormUser[];
  /** The users whose nodes keep running. */
  readonly others: readonly StormUser[];
  /** The addresses that clients know, without those of killed nodes. */
  readonly publicUrls: readonly string[];
  readonly login: 'token' | 'cookie';
  /** Called when the returning users are connected, and before the others connect. */
  prepare(): Promise<Stage>;
}

/** The servers just before the kill. */
export interface Stage {
  readonly victims: readonly RunningProcess[];
  /** The addresses of the nodes that keep running. */
  readonly nodeUrls: readonly string[];
  /** They get CPU quotas, and their CPU time is reported. */
  readonly servers: readonly RunningProcess[];
  /** They serve both systems alike, and get no quotas. */
  readonly surroundings: readonly RunningProcess[];
  /** The number of sessions that the apps have looked up so far. */
  lookups?(): Promise<number>;
}
