/** A workload has variants, which run and return figures, and columns, which say how the report shows them. */
import type { Figures, Testbed, TestbedSetup } from '../harness/testbed.js';
import type { ComparedSystem } from '../peers/system.js';

export interface WorkloadOptions {
  /** Length of a measurement. */
  readonly seconds: number;
  readonly users: number;
  /** Size of a message. */
  readonly bytes: number;
  /** Seconds of warm-up in `capacity`, for each server that runs on Node.js. */
  readonly warmUp: number;
  /** Messages that halod keeps for each channel in `capacity`. */
  readonly history: number;
}

export interface FigureColumn {
  /** Name of a figure that `run` or `Testbed.outcome` returns. */
  readonly key: string;
  readonly title: string;
  readonly better?: 'less' | 'more';
}

/** One way to run a workload, for example on three nodes at a certain rate. */
export interface Variant {
  readonly name: string;
  /** Number of nodes; a system that cannot form a cluster runs as one. */
  readonly nodes: number;
  /** A system's variants with the same number of machines are alternatives: all run once, and then only the best. */
  readonly machines?: number;
  /** Name of the only system that runs this variant. */
  readonly system?: string;
  setup(options: WorkloadOptions): TestbedSetup;
  run(testbed: Testbed, options: WorkloadOptions): Promise<Figures>;
}

export interface Workload {
  readonly name: string;
  readonly title: string;
  /** Describes the setup of a workload that does not use the systems' usual configuration. */
  readonly configuration?: string;
  readonly columns: readonly FigureColumn[];
  /** Keys of the figures reported as ratios between systems. The first also has a chart. */
  readonly headlines: readonly string[];
  readonly variants: readonly Variant[];
  /** Whether the workload runs with this system. Without this function it runs with every system. */
  fits?(system: ComparedSystem): boolean;
  /** Why this machine cannot run the workload; undefined if it can. */
  obstacle?(options: WorkloadOptions): string | undefined;
}

export const COST_COLUMNS: readonly FigureColumn[] = [
  { key: 'perSecond', title: 'delivered/s', better: 'more' },
  { key: 'serverMicros', title: 'server CPU µs per delivery', better: 'less' },
  { key: 'brokerMicros', title: 'of which Redis' },
  { key: 'generatorMicros', title: 'generator CPU µs per delivery' },
];

/** Users who each read a channel of their own. */
export function oneUserPerChannel({ users, bytes }: Pick<WorkloadOptions, 'users' | 'bytes'>): TestbedSetup {
  return { kind: 'own', readers: users, payloadBytes: bytes };
}
