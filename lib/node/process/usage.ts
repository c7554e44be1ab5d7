/** How much processor time and network traffic this process uses, to compute how many nodes the cluster needs and how fast clients may move. */
import { readFileSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import type { Stats } from './stats.js';

export class Usage {
  readonly #stats: Pick<Stats, 'bytesOut' | 'frameBytesOut'>;
  readonly #availableCpu = availableCpu(readCpuLimit());
  #readAt = performance.now();
  #cpuUsage = process.cpuUsage();
  #bytesSent = 0;
  #lastUtilization = performance.eventLoopUtilization();

  constructor(stats: Pick<Stats, 'bytesOut' | 'frameBytesOut'>) {
    this.#stats = stats;
  }

  /**
   * Usage since the last call: the share of the available processor time, and bytes sent per second. Time spent waiting for a
   * processor does not count, because more nodes on the same machine would not help.
   */
  read(): { readonly cpu: number; readonly traffic: number } {
    const at = performance.now();
    const cpu = process.cpuUsage();
    const bytesSent = this.#stats.bytesOut + this.#stats.frameBytesOut;
    const elapsedMs = Math.max(1, at - this.#readAt);
    const busyMs = (cpu.user + cpu.system - this.#cpuUsage.user - this.#cpuUsage.system) / 1_000;
    const traffic = ((bytesSent - this.#bytesSent) * 1_000) / elapsedMs;
    this.#readAt = at;
    this.#cpuUsage = cpu;
    this.#bytesSent = bytesSent;
    return { cpu: busyMs / elapsedMs / this.#availableCpu, traffic };
  }

  /** It is 0 only if the runtime does not measure it, although a process may never have been idle. */
  get idleMs(): number {
    const { idle, active } = performance.eventLoopUtilization();
    return active > 0 ? idle + 1 : 0;
  }

  /** The share of the time since the last call in which the event loop worked, or waited for a processor. */
  busyShare(): number {
    const before = this.#lastUtilization;
    this.#lastUtilization = performance.eventLoopUtilization();
    return performance.eventLoopUtilization(this.#lastUtilization, before).utilization;
  }
}

/**
 * How many CPUs the node can use: at most 1, because it runs in one thread, and less if its container has less.
 * `cpuMax` is the content of the cgroup's file `cpu.max`: microseconds of processor time (or `max`) per period, and the period.
 */
export function availableCpu(cpuMax: string): number {
  const [quota, period] = cpuMax.trim().split(' ').map(Number);
  const share = quota! / period!;
  // the share is NaN for `max`
  return share > 0 && share < 1 ? share : 1;
}

function readCpuLimit(): string {
  try {
    return readFileSync('/sys/fs/cgroup/cpu.max', 'utf8');
  } catch {
    return 'max 100000';
  }
}
