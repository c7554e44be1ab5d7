/** A run of the judge as data: a cluster, and the faults and operations that it meets. */
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { WhenFull } from '../../../lib/wire/client/groups.js';
import type { Operation } from '../model/workload.js';

/** `reset`: the links break. `silent`: they stay open. `in`, `out`: only this direction fails. */
export type CutKind = 'reset' | 'silent' | 'in' | 'out';

/** New nodes replace all nodes, together or one by one. In an `aborted` deploy, the new nodes are stopped instead of the old. */
export interface Deploy {
  readonly kind: 'deploy';
  readonly how: 'blue-green' | 'rolling' | 'aborted';
  /** The time between the start of a node's drain and its kill. With 0 it does not drain. */
  readonly noticeMs: number;
  /** The old addresses do not even refuse connections afterwards. */
  readonly isSilent: boolean;
  /** Once they are ready, the new nodes keep stalling for this long at a time. The stop comes during a stall. */
  readonly stallMs?: number;
}

/** New nodes start, and end without a drain before any old node is stopped. */
export interface FailedDeploy {
  readonly kind: 'deploy';
  readonly how: 'failed';
  readonly count: number;
  /** The time from their start to their end. By default they end when all are ready. */
  readonly lastsMs?: number;
  /** With `silence` they do not close their connections. */
  readonly ending: 'kill' | 'silence';
}

/** One more node keeps stalling for `stallMs` at a time, and is then drained. */
export interface Canary {
  readonly kind: 'deploy';
  readonly how: 'canary';
  readonly hasOwnLabel: boolean;
  readonly stallMs: number;
}

/** To the old nodes it looks like a failed deploy, but the new ones are only cut off, and serve too. They are drained afterwards. */
export interface SplitDeploy {
  readonly kind: 'deploy';
  readonly how: 'split';
  readonly count: number;
  readonly forMs: number;
}

export type AnyDeploy = Deploy | FailedDeploy | Canary | SplitDeploy;

export type JudgeFault =
  | AnyDeploy
  /** `wipe` is a kill after which the disk is empty. */
  | { readonly kind: 'kill' | 'wipe' | 'drain' | 'stall'; readonly nodes: readonly number[]; readonly forMs: number }
  /** The nodes lose touch with the others, but not with clients. */
  | { readonly kind: 'cut'; readonly nodes: readonly number[]; readonly forMs: number; readonly how: CutKind }
  /** Only the link between these two nodes fails. */
  | { readonly kind: 'link'; readonly nodes: readonly number[]; readonly forMs: number; readonly how: CutKind }
  /** Each frame of a client's publishes waits `ms` for the app. */
  | { readonly kind: 'hook'; readonly ms: number; readonly forMs: number }
  | { readonly kind: 'grow'; readonly nodes: readonly number[] }
  /** All nodes lose their history, and one starts from a backup of them all. */
  | { readonly kind: 'restore' }
  /** After `forMs` all nodes are killed, and start with the backup or the journals of the fault's beginning. */
  | { readonly kind: 'rollback'; readonly forMs: number; readonly to: 'backup' | 'journals' }
  /** The wall clocks of these nodes are put forward, or back if `ms` is negative. */
  | { readonly kind: 'clock'; readonly nodes: readonly number[]; readonly ms: number }
  /** All clocks are put forward. */
  | { readonly kind: 'jump'; readonly ms: number };

/** Steps with the same `partOf` count as one fault. */
export type Step = { readonly at: number; readonly partOf?: string } & (
  | JudgeFault
  | Operation
  | { readonly kind: 'backup' }
  /** The app publishes this many jobs that fail in every attempt, each to a channel of its own. */
  | { readonly kind: 'failing-jobs'; readonly count: number }
);

export interface JudgeScenario {
  readonly seed: number;
  readonly profile: string;
  /** Set if the profile only varies the scenarios of this other one, whose cluster and users it has. */
  readonly basedOn?: string;
  /** The nodes at the start. Hosts up to `nodesMaxOf(nodes)` may join them. */
  readonly nodes: number;
  readonly timing: 'local' | 'lan';
  readonly options: ChannelsOptions;
  readonly channels: readonly string[];
  /** Clients stay at the node that they reach first. */
  readonly relay: boolean;
  /** Set if the platform gives its deployments no labels. */
  readonly isUnlabelled?: boolean;
  /** A pattern and a group read the channels too. */
  readonly hasMany: boolean;
  /** Set if the group's workers stay away until its work has filled the memory. */
  readonly whenFull?: WhenFull;
  /** Set if there are failing jobs, which then wait this long for their first retry. */
  readonly backoffMs?: number;
  /** The group hands out each job this long after its publish. */
  readonly delayMs?: number;
  /** For each worker, the only nodes that it asks. By default it asks all. */
  readonly nodesOfWorkers?: readonly (readonly number[])[];
  /** Two more users write through an outbox. */
  readonly hasOutbox: boolean;
  /** Faults and operations, so that a failing run is reduced to those that it needs. */
  readonly faults: readonly Step[];
  readonly endsAt: number;
  /** A quarter of an hour without faults follows, after which memory and disks must be free of what is gone. */
  readonly rests: boolean;
}

/** The size to which a cluster may grow. The hosts of users and of deploys come after that many. */
export const nodesMaxOf = (nodes: number): number => Math.max(6, nodes + 1);
/** A slow node stalls this many times. */
export const STALLS = 4;
export const USERS_START_MS = 1_500;
/** The time that nodes need to notice that one is down, or that it is back, for each preset of their timing. */
export const NOTICE_MS = { local: 4_000, lan: 6_000 } as const;
