/**
 * A run of the ownership simulation as data, generated from its seed: how many nodes there are, and when they join, leave, crash,
 * pause, are cut off and return. There are four profiles:
 * - `single`: few faults, usually with time to recover after each, so that bounds.ts can say how long slots may lack an owner
 * - `churn`: many joins, leaves and crashes over a network that works
 * - `split`: partitions, some so long that each side declares the other dead
 * - `storm`: everything at once
 */

import { type MembershipTiming, TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { TableParameters } from '../../../lib/core/cluster/table/types.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions } from '../../../lib/core/log/options.js';
import type { Fault } from '../world-faults.js';
import { SeededRandom } from '../world-random.js';

export const OWNERSHIP_PROFILES = ['single', 'churn', 'split', 'storm'] as const;
export type OwnershipProfile = (typeof OWNERSHIP_PROFILES)[number];

export interface OwnershipScenario {
  readonly seed: number;
  readonly profile: OwnershipProfile;
  readonly hosts: number;
  /** Hosts that all nodes get as seeds. If there is only one, it founds a new cluster whenever it starts with an empty disk. */
  readonly seeds: readonly number[];
  readonly table: TableParameters;
  readonly channels: ChannelsOptions;
  readonly timing: MembershipTiming;
  readonly drainTimeoutMs: number;
  readonly faults: readonly Fault[];
  /** The network works again from then on, even if a fault would last longer. */
  readonly faultsEndAt: number;
}

/** `Draft` turns each of these into faults of world-faults.ts. */
type PlannedFault =
  | 'join'
  | 'several joins'
  | 'join and drain'
  | 'drain'
  | 'kill'
  | 'silence'
  | 'stop and return'
  | 'long pause'
  | 'short pause'
  | 'partition'
  | 'one-way cut'
  | 'clog'
  | 'break';

const JOINS_AND_DRAINS: readonly PlannedFault[] = ['join', 'several joins', 'join and drain', 'drain'];
const CRASHES_AND_PAUSES: readonly PlannedFault[] = ['kill', 'silence', 'stop and return', 'long pause'];
/** From here on, what may happen in each profile. A fault that is listed twice is twice as likely. */
const SINGLE: readonly PlannedFault[] = [
  ...CRASHES_AND_PAUSES,
  'kill',
  'silence',
  'short pause',
  'drain',
  'join',
  'partition',
  'one-way cut',
  'break',
];
const CHURN: readonly PlannedFault[] = [
  ...JOINS_AND_DRAINS,
  'join',
  'several joins',
  ...CRASHES_AND_PAUSES,
  'stop and return',
];
const DURING_SPLIT: readonly PlannedFault[] = [
  'join',
  'drain',
  'kill',
  'stop and return',
  'long pause',
  'one-way cut',
  'break',
];
const AFTER_SPLIT: readonly PlannedFault[] = ['kill', 'silence', 'drain', 'join', 'partition', 'one-way cut'];
const STORM: readonly PlannedFault[] = [
  ...JOINS_AND_DRAINS,
  ...CRASHES_AND_PAUSES,
  'short pause',
  'partition',
  'one-way cut',
  'clog',
  'break',
];

/** The first nodes start together. Faults begin after they have found each other. */
export const FAULTS_START_MS = 5_000;
const RANDOM_STREAM = 6;

export function makeOwnershipScenario(
  seed: number,
  profile: OwnershipProfile = OWNERSHIP_PROFILES[seed % OWNERSHIP_PROFILES.length]!,
): OwnershipScenario {
  const random = new SeededRandom(seed, RANDOM_STREAM);
  const hosts = random.pick([3, 3, 4, 4, 5, 5, 6, 8]);
  const forgetsDeadSoon = random.chance(0.25);
  const copies = Math.min(hosts, 1 + random.below(3));
  const initialNodes = profile === 'churn' ? 1 + random.below(hosts) : Math.max(2, hosts - random.below(3));
  const draft = new Draft(hosts, random);
  for (let host = 0; host < initialNodes; host++) draft.start(host, random.between(0, 300));
  draft.at = FAULTS_START_MS;
  // each profile has a method of the same name, which adds its faults
  draft[profile]();
  return {
    seed,
    profile,
    hosts,
    seeds: random.pick([[0], [0, 1], Array.from({ length: hosts }, (_, i) => i)]),
    table: { slots: random.pick([16, 64, 64, 128]), copies, loadTolerance: 0 },
    channels: { ...CHANNELS_DEFAULTS, copies, acks: Math.min(2, copies) },
    timing: forgetsDeadSoon
      ? { ...TIMINGS.local, forgetAfterMs: 6_000 + random.below(10_000), forgetLeftAfterMs: 3_000 }
      : TIMINGS.local,
    drainTimeoutMs: 4_000,
    faults: draft.faults.sort((a, b) => a.at - b.at),
    faultsEndAt: draft.at,
  };
}

/** A list of faults under construction. It tracks which hosts should run at each time, so that a fault usually has an effect. */
class Draft {
  readonly faults: Fault[] = [];
  /** Time of the next fault. */
  at = 0;
  readonly #hosts: number;
  readonly #random: SeededRandom;
  /** Hosts that should run. */
  readonly #up = new Set<number>();

  constructor(hosts: number, random: SeededRandom) {
    this.#hosts = hosts;
    this.#random = random;
  }

  start(host: number, at: number): void {
    this.#up.add(host);
    this.faults.push({ at, kind: 'restart', host, keepsDisk: this.#random.chance(0.6) });
  }

  single(): void {
    const random = this.#random;
    for (let i = 2 + random.below(3); i > 0; i--) {
      const kind = random.pick(SINGLE);
      this.#add(kind);
      this.at += random.chance(0.5) ? random.between(5_500, 8_000) : random.between(1_500, 5_500);
    }
  }

  churn(): void {
    const random = this.#random;
    for (let i = 4 + random.below(8); i > 0; i--) {
      this.#add(random.pick(CHURN));
      this.at += random.chance(0.4) ? random.between(0, 150) : random.between(150, 4_000);
    }
    this.at += random.between(500, 3_000);
  }

  split(): void {
    const random = this.#random;
    const forMs = random.chance(0.25) ? random.between(20_000, 32_000) : random.between(1_000, 12_000);
    const endsAt = this.at + forMs;
    this.#partition(forMs);
    while (this.at < endsAt && random.chance(0.6)) {
      this.at += random.between(200, 9_000);
      this.#add(random.pick(DURING_SPLIT));
    }
    this.at = Math.max(this.at, endsAt);
    if (random.chance(0.5)) {
      this.at += random.between(0, 3_000);
      this.#add(random.pick(AFTER_SPLIT));
    }
    this.at += random.between(500, 4_000);
  }

  storm(): void {
    const random = this.#random;
    for (let i = 5 + random.below(8); i > 0; i--) {
      this.#add(random.pick(STORM));
      this.at += random.between(0, 2_500);
    }
    this.at += random.between(500, 5_000);
  }

  #add(kind: PlannedFault): void {
    const random = this.#random;
    const { at } = this;
    const up = [...this.#up];
    const down = Array.from({ length: this.#hosts }, (_, i) => i).filter((i) => !this.#up.has(i));
    const host = up.length > 0 ? random.pick(up) : 0;
    switch (kind) {
      case 'join':
        if (down.length > 0) this.start(random.pick(down), at);
        return;
      case 'several joins':
        for (const joining of random.shuffled(down).slice(0, 2 + random.below(3)))
          this.start(joining, at + random.between(0, 80));
        return;
      case 'join and drain':
        // the node is told to leave while it is usually still joining
        if (down.length === 0) return;
        this.start(down[0]!, at);
        this.faults.push({ at: at + random.between(5, 400), kind: 'command', host: down[0]!, command: 'drain' });
        this.#up.delete(down[0]!);
        return;
      case 'drain':
        // a restart before the node has left ends it like a crash
        this.faults.push({ at, kind: 'command', host, command: 'drain' });
        this.#up.delete(host);
        if (random.chance(0.4)) this.#restart(host, at + random.between(300, 6_000));
        return;
      case 'kill':
      case 'silence':
        this.#stop(kind, host);
        if (random.chance(0.3)) this.#restart(host, at + random.between(1_000, 8_000));
        return;
      case 'stop and return':
        this.#stop(random.chance(0.7) ? 'kill' : 'silence', host);
        this.#restart(host, at + (random.chance(0.5) ? random.between(2, 400) : random.between(400, 5_000)));
        return;
      case 'long pause':
        this.faults.push({ at, kind: 'stall', host, forMs: random.between(1_000, 8_000) });
        return;
      case 'short pause':
        this.faults.push({ at, kind: 'stall', host, forMs: random.between(50, 1_000) });
        return;
      case 'partition':
        return this.#partition(random.chance(0.3) ? random.between(200, 1_500) : random.between(1_500, 14_000));
      case 'one-way cut':
        return this.#oneWayCut(random.between(500, 9_000));
      case 'clog':
        this.faults.push({
          at,
          kind: 'clog',
          from: host,
          to: this.#otherThan(host),
          forMs: random.between(300, 5_000),
        });
        return;
      case 'break':
        this.faults.push({ at, kind: 'break', a: host, b: this.#otherThan(host) });
        return;
    }
  }

  #otherThan(host: number): number {
    return (host + 1 + this.#random.below(this.#hosts - 1)) % this.#hosts;
  }

  #stop(kind: 'kill' | 'silence', host: number): void {
    this.faults.push({ at: this.at, kind, host });
    this.#up.delete(host);
  }

  /** Starts a stopped host again at the given time. The next fault does not come before that. */
  #restart(host: number, at: number): void {
    this.start(host, at);
    this.at = Math.max(this.at, at);
  }

  /** Cuts all paths between two random groups. */
  #partition(forMs: number): void {
    const shuffled = this.#random.shuffled(Array.from({ length: this.#hosts }, (_, i) => i));
    const sizeOfFirst = 1 + this.#random.below(this.#hosts - 1);
    const groups = [shuffled.slice(0, sizeOfFirst), shuffled.slice(sizeOfFirst)];
    this.faults.push({ at: this.at, kind: 'partition', groups, forMs });
  }

  /** Cuts the paths between one node and some or all others, in one direction only. */
  #oneWayCut(forMs: number): void {
    const random = this.#random;
    const [node, ...others] = random.shuffled(Array.from({ length: this.#hosts }, (_, i) => i));
    const some = random.chance(0.5) ? others : others.slice(0, 1 + random.below(others.length));
    const [from, to] = random.chance(0.5) ? [[node!], some] : [some, [node!]];
    this.faults.push({ at: this.at, kind: 'cut', from, to, forMs });
  }
}

/** A node pauses while it joins, and is suspected. It must own no slots, even when another node dies. */
export const STUCK_JOINER: OwnershipScenario = {
  ...makeOwnershipScenario(4, 'single'),
  hosts: 4,
  seeds: [0, 1, 2, 3],
  faults: [
    ...[0, 1, 2].map((host) => ({ at: 10 * host, kind: 'restart', host, keepsDisk: true }) as const),
    { at: 6_000, kind: 'restart', host: 3, keepsDisk: true },
    { at: 6_008, kind: 'stall', host: 3, forMs: 6_000 },
    { at: 7_000, kind: 'kill', host: 2 },
  ],
  faultsEndAt: 13_000,
};
