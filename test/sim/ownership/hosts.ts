/** A simulated cluster of whole nodes, and faults in it. */

import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { Core } from '../../../lib/core/core.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import type { Fault } from '../world-faults.js';
import { NodeProgram, type NodeProgramOptions } from './node-program.js';

export const SECOND = 1_000;
/** Starts a node, with its old disk if it ran before. Callers add `host` and `at`. */
export const START: Omit<Extract<Fault, { kind: 'restart' }>, 'at' | 'host'> = { kind: 'restart', keepsDisk: true };

interface HostsOptions {
  /** For the random numbers of the world. */
  readonly seed?: number;
  readonly hosts: number;
  /** Hosts that every node contacts to find the cluster. */
  readonly seeds: readonly number[];
  /** Each node may found a cluster alone if it reaches no other. */
  readonly bootstrap?: boolean;
  readonly faults?: readonly Fault[];
}

export class Hosts {
  readonly world: World;
  /** By host: what differs from the common options for the nodes that start there from now on. */
  readonly options = new Map<number, Partial<NodeProgramOptions>>();

  constructor({ seed = 1, hosts, seeds, bootstrap = false, faults = [] }: HostsOptions) {
    const ignore = (): void => undefined;
    this.world = new World({
      seed,
      hosts,
      network: { ...LAN, lossMode: 'break', killLosesSuffix: true, typeOf: () => 'frame' },
      faults,
      program: (ports) =>
        new NodeProgram(
          {
            table: { slots: 64, copies: 3, loadTolerance: 0 },
            channels: CHANNELS_DEFAULTS,
            timing: TIMINGS.lan,
            seeds: seeds.map((host) => this.world.hosts[host]!.url),
            bootstrap,
            drainTimeoutMs: 4_000,
            listener: {
              onMemberChange: ignore,
              onTableChange: ignore,
              onStateChange: ignore,
              onMisbehaved: ignore,
              onStop: ignore,
            },
            ...this.options.get(ports.host),
          },
          ports,
        ),
    });
  }

  run(ms: number): void {
    this.world.run(this.world.now + ms);
  }

  /** Causes these faults now. */
  do(...faults: readonly (Fault extends infer F ? (F extends Fault ? Omit<F, 'at'> : never) : never)[]): void {
    for (const fault of faults) this.world.inject({ ...fault, at: this.world.now } as Fault);
  }

  core(host: number): Core | undefined {
    return this.program(host)?.core;
  }

  program(host: number): NodeProgram | undefined {
    return this.world.hosts[host]!.process?.program as NodeProgram | undefined;
  }

  url(host: number): string {
    return this.world.hosts[host]!.url;
  }

  start(...hosts: number[]): void {
    for (const host of hosts) this.do({ ...START, host });
  }

  /** By host: how many live members its table has, or its state if not serving; undefined if stopped. */
  get liveCounts(): (number | string | undefined)[] {
    return this.world.hosts.map(({ index }) => {
      const core = this.core(index);
      if (core?.state !== 'serving') return core?.state;
      return core.placement.table.members.filter((m) => m.live).length;
    });
  }
}
