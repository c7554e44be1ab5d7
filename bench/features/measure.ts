/** The client process of one group. It starts the servers, plays the pages and backends, and measures each row. */
import { setTimeout as pause } from 'node:timers/promises';
import { Inbox } from '../harness/load.js';
import { endedChildrenCpuMs, exactCpuMsOf } from '../harness/proc.js';
import { exposeToParent } from '../harness/remote.js';
import { median, percentiles } from '../harness/stats.js';
import type { Versions } from '../peers/system.js';
import { type Contender, type Fixture, type MeasuredWork, rowsOf, type Trial } from './row.js';

/** The third copy of a message follows within 20 ms, and its CPU time belongs to the work. */
const LAST_COPY_MS = 25;
/** A size gets no further runs once it has taken this many times its planned time. */
const OVERTIME = 2;

export interface RunPlan {
  readonly seconds: number;
  readonly runs: number;
}

export interface UnitCost {
  readonly cpuMicros: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** A cost for each size, or the reason why there is none. */
export type ContenderResult = { readonly costs: readonly UnitCost[] } | { readonly error: string };

interface Run {
  readonly cpuMicros: number;
  readonly delaysMs: readonly number[];
}

const fixtures = new Map<unknown, Map<number, Promise<Fixture>>>();
const versions: Record<string, string> = {};

class RunningTrial implements Trial {
  readonly size: number;
  readonly inbox = new Inbox();
  readonly #used = new Set<Fixture>();
  readonly #closers: (() => unknown)[] = [];

  constructor(size: number) {
    this.size = size;
  }

  async use<T extends Fixture>(start: (size: number) => Promise<T>, size = 0): Promise<T> {
    const bySize = fixtures.get(start) ?? new Map<number, Promise<Fixture>>();
    if (!bySize.has(size)) fixtures.set(start, bySize.set(size, start(size)));
    const fixture = (await bySize.get(size)) as T;
    this.#used.add(fixture);
    Object.assign(versions, fixture.versions);
    return fixture;
  }

  defer(close: () => unknown): void {
    this.#closers.unshift(close);
  }

  /** Repeats the step for at least this long. */
  async run(work: MeasuredWork, seconds: number): Promise<Run> {
    const endMs = performance.now() + seconds * 1_000;
    const delaysOfSteps: (readonly number[])[] = [];
    let cpuMs = 0;
    do {
      if (work.before) await work.before().then(() => pause(LAST_COPY_MS));
      // in this order, because reading the servers' times takes time itself
      cpuMs -= this.#serversCpuMs() + ownCpuMs();
      do {
        const startMs = performance.now();
        delaysOfSteps.push((await work.step()) ?? [performance.now() - startMs]);
      } while (!work.before && performance.now() < endMs);
      await pause(LAST_COPY_MS);
      cpuMs += ownCpuMs() + this.#serversCpuMs();
    } while (performance.now() < endMs);
    this.inbox.checkEmpty();
    return { cpuMicros: (1_000 * cpuMs) / (delaysOfSteps.length * work.units), delaysMs: delaysOfSteps.flat() };
  }

  async close(): Promise<void> {
    for (const close of this.#closers) await close();
  }

  #serversCpuMs(): number {
    return exactCpuMsOf([...this.#used].flatMap((fixture) => fixture.pids())) + endedChildrenCpuMs();
  }
}

function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** One system in one row. After an error it does nothing more, so that the other system is still measured. */
class Lane {
  readonly #contender: Contender;
  readonly #costs: UnitCost[] = [];
  #error: string | undefined;
  #current!: { readonly trial: RunningTrial; readonly work: MeasuredWork; readonly runs: Run[] };

  constructor(contender: Contender) {
    this.#contender = contender;
  }

  get result(): ContenderResult {
    return this.#error === undefined ? { costs: this.#costs } : { error: this.#error };
  }

  prepare(size: number): Promise<void> {
    return this.#attempt(async () => {
      const trial = new RunningTrial(size);
      this.#current = { trial, work: await this.#contender(trial), runs: [] };
    });
  }

  run(seconds: number): Promise<void> {
    return this.#attempt(async () => {
      const { trial, work, runs } = this.#current;
      runs.push(await trial.run(work, seconds));
    });
  }

  /** The first run is a warm-up, unless it was so slow that it stayed the only one. */
  finish(): Promise<void> {
    return this.#attempt(async () => {
      const { trial, runs } = this.#current;
      if (runs.length > 1) runs.shift();
      const delaysMs = runs.flatMap((run) => run.delaysMs);
      const [p50Ms, p99Ms] = percentiles(delaysMs, 0.5, 0.99) as [number, number];
      this.#costs.push({ cpuMicros: median(runs.map((run) => run.cpuMicros)), p50Ms, p99Ms });
      await trial.close();
    });
  }

  async #attempt(action: () => Promise<void>): Promise<void> {
    if (this.#error === undefined) await action().catch((error) => (this.#error = `${error?.message ?? error}`));
  }
}

export class GroupMeter {
  /** Resolves with halod's result, and then the peer's if the row has one. */
  async measure(name: string, sizes: readonly number[], { seconds, runs }: RunPlan): Promise<ContenderResult[]> {
    const { halod, peer } = (await rowsOf(process.env['BENCH_GROUP']!)).find((row) => row.name === name)!;
    const lanes = [new Lane(halod), ...(peer ? [new Lane(peer[1])] : [])];
    for (const size of sizes) {
      for (const lane of lanes) await lane.prepare(size);
      const endMs = performance.now() + OVERTIME * lanes.length * (runs + 1) * seconds * 1_000;
      for (let run = 0; run <= runs && (run === 0 || performance.now() < endMs); run++)
        for (const lane of lanes) await lane.run(seconds);
      for (const lane of lanes) await lane.finish();
    }
    return lanes.map(({ result }) => result);
  }

  /** Of the other systems that have run. */
  versions(): Versions {
    return versions;
  }
}

exposeToParent(() => new GroupMeter());
