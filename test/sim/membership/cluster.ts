import { LIMITS } from '../../../lib/base/limits.js';
import { type MembershipTiming, TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { MemberState } from '../../../lib/core/cluster/membership/types.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import { frameSize, frameType, idOfNumber, MemberProgram } from './member-program.js';

/** In the view of the node on `host`, the member on host `subject` has changed its state. */
export interface MemberChange {
  readonly time: number;
  readonly host: number;
  readonly subject: number;
  readonly from: MemberState | undefined;
  readonly to: MemberState;
}

export interface SimClusterOptions {
  readonly seed: number;
  readonly size: number;
  readonly timing?: MembershipTiming;
  /** The hosts that the node on a host gets as seeds; default: host 0. */
  readonly seedsOf?: (host: number) => readonly number[];
  /** The number that gives a host's node its key and id; default: the host's own. Hosts with the same number share both. */
  readonly identityOf?: (host: number) => number;
  /** Receives each line of the trace. */
  readonly onTraceLine?: (line: string) => void;
  /** Nodes start as full members, for `startWithFullViews`. */
  readonly startAsMembers?: boolean;
}

export class SimCluster {
  readonly world: World;
  readonly size: number;
  /** For each host, the different numbers of members that its tables have had. */
  readonly tableSizes: Set<number>[] = [];
  /** Called when a node changes the state of a member in its view. */
  onChange: ((change: MemberChange) => void) | undefined;
  readonly #subjectOf = new Map<NodeId, number>();

  constructor(options: SimClusterOptions) {
    const { size } = options;
    this.size = size;
    for (let host = 0; host < size; host++) {
      this.#subjectOf.set(idOfNumber(host), host);
      this.tableSizes.push(new Set());
    }
    const listener = {
      onTransition: (host: number, id: NodeId, from: MemberState | undefined, to: MemberState) =>
        this.onChange?.({ time: this.world.now, host, subject: this.#subjectOf.get(id) as number, from, to }),
      onSend: () => undefined,
      onSuperseded: () => undefined,
      onTableBuilt: (host: number) => {
        const members = this.program(host)?.membership.sizes().provisioned;
        if (members !== undefined) this.tableSizes[host]?.add(members);
      },
    };
    const seedsOf = options.seedsOf ?? (() => [0]);
    const identityOf = options.identityOf;
    this.world = new World({
      seed: options.seed,
      hosts: size,
      network: { ...LAN, sizeOf: frameSize, typeOf: frameType },
      program: (ports) =>
        new MemberProgram(
          {
            timing: options.timing ?? TIMINGS.lan,
            seeds: (host) => seedsOf(host).map((seed) => this.world.hosts[seed]?.url ?? ''),
            ...(identityOf ? { identityOf } : {}),
            startAsMember: options.startAsMembers ?? false,
          },
          ports,
          listener,
        ),
      ...(options.onTraceLine ? { onTraceLine: options.onTraceLine } : {}),
    });
  }

  program(host: number): MemberProgram | undefined {
    return this.world.hosts[host]?.process?.program as MemberProgram | undefined;
  }

  id(host: number): NodeId {
    return idOfNumber(host);
  }

  /** Starts all nodes together. Returns how long it took until every view had all of them as alive; undefined if too long. */
  bootstrap(withinMs = 60_000): number | undefined {
    const from = this.world.now;
    for (let host = 0; host < this.size; host++) this.world.start(host);
    return this.runUntil(() => this.isConverged(), from + withinMs) ? this.world.now - from : undefined;
  }

  /** Starts all nodes with a complete view, which is faster than `bootstrap`, and lets them settle. */
  startWithFullViews(settleMs = 5_000): void {
    for (let host = 0; host < this.size; host++) this.world.start(host);
    const records = Array.from(
      { length: this.size },
      (_, host) => (this.program(host) as MemberProgram).membership.self,
    );
    for (const host of this.world.hosts) {
      const { process } = host;
      if (!process) continue;
      for (let i = 0; i < records.length; i += LIMITS.newsRecordsMax) {
        const news = { type: 'news', records: records.slice(i, i + LIMITS.newsRecordsMax), claims: [] } as const;
        // as if the node on the next host had sent it
        const from = this.id((host.index + 1) % this.size);
        const { membership } = process.program as MemberProgram;
        this.world.call(process, () => membership.onMessage(from, news, this.world.now + process.clockOffset));
      }
    }
    this.world.run(this.world.now + settleMs);
  }

  /** Whether all nodes have the same view, in which exactly the running nodes are alive. */
  isConverged(): boolean {
    let running = 0;
    for (const host of this.world.hosts) if (host.process) running += 1;
    let digest: string | undefined;
    for (let host = this.size - 1; host >= 0; host--) {
      const membership = this.program(host)?.membership;
      if (!membership) continue;
      if (membership.sizes().live !== running) return false;
      digest ??= membership.digest();
      if (membership.digest() !== digest) return false;
    }
    // the digests are equal, so the first view stands for all; suspicions in the others are ignored
    const first = this.world.hosts.find((host) => host.process)?.index ?? 0;
    const members = this.program(first)?.membership.members() ?? [];
    return members.filter((member) => member.state === 'alive').length === running;
  }

  /** The state of the node on host `subject` in the view of the node on host `observer`. */
  stateOf(subject: number, observer: number): MemberState | undefined {
    return this.program(observer)?.membership.get(this.id(subject))?.state;
  }

  start(...hosts: number[]): void {
    for (const host of hosts) this.world.start(host);
  }

  run(forMs: number): void {
    this.world.run(this.world.now + forMs);
  }

  /** Runs until `isDone` returns true, which is checked after each step, or until the deadline. */
  runUntil(isDone: () => boolean, deadline: number, stepMs = 20): boolean {
    while (this.world.now < deadline) {
      if (isDone()) return true;
      this.world.run(Math.min(deadline, this.world.now + stepMs));
    }
    return isDone();
  }
}
