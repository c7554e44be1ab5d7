/**
 * Demands: the number of users of a simulated cluster over time, and the faults that break their connections. A node serves up to
 * 10,000 users, the default of `targets.clients`.
 */
import type { SeededRandom } from '../world-random.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
export const DAY_MS = 24 * HOUR;
/** At first the cluster may grow too far, and then shrink once. */
const ONE_CORRECTION = 1;

/**
 * `crash`: a node dies and is replaced; its clients reconnect. `silence`: half of all connections break silently;
 * their clients reconnect, but the nodes notice only when their pings fail.
 */
export interface DemandFault {
  readonly at: number;
  readonly kind: 'crash' | 'silence';
}

export interface Demand {
  readonly durationMs: number;
  users(at: number): number;
  readonly faults: readonly DemandFault[];
  /** How often the number of nodes may change from growing to shrinking or back. */
  readonly reversalsMax: number;
}

export const DEMANDS = { day, 'stormy day': stormyDay, spikes, flapping, edge, dips } as const;
export type DemandName = keyof typeof DEMANDS;

/** From 200 users at four in the morning to 200,000 at four in the afternoon, with random noise of up to 3% each minute. */
function day(random: SeededRandom): Demand {
  const noise = Array.from({ length: 24 * 60 + 1 }, () => random.between(0.97, 1.03));
  const users = (at: number) => {
    const phase = Math.cos(((at - 16 * HOUR) / DAY_MS) * 2 * Math.PI);
    return 200 * 1_000 ** ((1 + phase) / 2) * noise[Math.floor(at / MINUTE)]!;
  };
  return { durationMs: DAY_MS, users, faults: [], reversalsMax: 1 };
}

/** The same day, with a crash or a silent break in each hour but the last. */
function stormyDay(random: SeededRandom): Demand {
  const faults = Array.from({ length: 23 }, (_, hour) => ({
    at: (hour + random.next()) * HOUR,
    kind: random.pick(['crash', 'silence'] as const),
  }));
  return { ...day(random), faults };
}

/** Four times a day, the number of users rises tenfold within a minute, and falls again after five to thirty minutes. */
function spikes(random: SeededRandom): Demand {
  const starts = [3, 9, 15, 21].map((hour) => hour * HOUR + random.between(0, HOUR));
  const lengths = starts.map(() => random.between(5, 30) * MINUTE);
  const users = (at: number) => {
    let factor = 1;
    for (const [i, start] of starts.entries()) {
      const height = clamp((at - start) / MINUTE) - clamp((at - start - lengths[i]!) / MINUTE);
      factor += 9 * height;
    }
    return 12_000 * factor;
  };
  return { durationMs: DAY_MS, users, faults: [], reversalsMax: 8 };
}

/** Three times as many users in every other minute. */
function flapping(random: SeededRandom): Demand {
  const offset = random.between(0, MINUTE);
  const users = (at: number) => (Math.floor((at + offset) / MINUTE) % 2 === 0 ? 30_000 : 90_000);
  return { durationMs: 2 * HOUR, users, faults: [], reversalsMax: ONE_CORRECTION };
}

/** As many users as just fit on five nodes, with random noise of up to 5% each minute. */
function edge(random: SeededRandom): Demand {
  const noise = Array.from({ length: 4 * 60 + 1 }, () => random.between(0.95, 1.05));
  const users = (at: number) => 50_000 * noise[Math.floor(at / MINUTE)]!;
  return { durationMs: 4 * HOUR, users, faults: [], reversalsMax: ONE_CORRECTION };
}

/** A load for five nodes that drops to that of one node for one minute in every ten. */
function dips(random: SeededRandom): Demand {
  const offset = random.between(0, 5);
  const users = (at: number) => {
    // 41,000 users need five nodes; with 36,000 the cluster keeps them, because four would be more than 80 % full
    if (at < 10 * MINUTE) return 41_000;
    return (at / MINUTE + offset) % 10 < 1 ? 10_000 : 36_000;
  };
  return { durationMs: 2 * HOUR, users, faults: [], reversalsMax: 0 };
}

/** Limits `x` to the range from 0 to 1. */
function clamp(x: number): number {
  return Math.min(1, Math.max(0, x));
}
