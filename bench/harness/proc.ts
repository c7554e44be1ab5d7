/**
 * CPU time and memory of processes, from Linux's /proc. Compare systems by CPU time, because it hardly depends on what else
 * the machine does.
 */
import { readdirSync, readFileSync } from 'node:fs';

/** Linux counts the CPU time in /proc in ticks of 10 ms (USER_HZ is always 100). */
const CPU_TICK_MS = 10;

/** The text of a file below /proc, '' if the process is gone. */
function read(file: string): string {
  try {
    return readFileSync(`/proc/${file}`, 'latin1');
  } catch {
    return '';
  }
}

/** The sum of two neighbouring fields of `stat`, which are a user and a system time. */
function statMs(pid: number, firstField: number): number {
  const text = read(`${pid}/stat`);
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[firstField] ?? 0) + Number(fields[firstField + 1] ?? 0)) * CPU_TICK_MS;
}

/** User and system time of all threads: the fields `utime` and `stime`. */
export function cpuMsOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + statMs(pid, 11), 0);
}

/** For runs too short for ticks of 10 ms. It leaves out threads that have ended. @throws if a process is gone */
export function exactCpuMsOf(pids: readonly number[]): number {
  const threads = pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((thread) => `${pid}/task/${thread}`));
  return threads.reduce((sum, thread) => sum + Number(read(`${thread}/schedstat`).split(' ')[0]) / 1e6, 0);
}

/** Of the commands that this process has run to their end: the fields `cutime` and `cstime`. */
export function endedChildrenCpuMs(): number {
  return statMs(process.pid, 13);
}

/** Time for which the machine's cores were busy, including the time that the hypervisor gave to other machines (`steal`). */
export function machineBusyMs(): number {
  const [, user, nice, system, , , irq, softirq, steal] = read('stat').split('\n', 1)[0]!.split(/\s+/).map(Number);
  return (user! + nice! + system! + irq! + softirq! + steal!) * CPU_TICK_MS;
}

/** Proportional set size: the pages of these processes and their share of shared pages, without the kernel's socket buffers. */
export function pssBytesOf(pids: readonly number[]): number {
  return pids.reduce(
    (sum, pid) => sum + Number(/^Pss:\s+(\d+)/m.exec(read(`${pid}/smaps_rollup`))?.[1] ?? 0) * 1024,
    0,
  );
}

export function descendants(pid: number): number[] {
  const children = read(`${pid}/task/${pid}/children`).split(' ').filter(Boolean).map(Number);
  return children.flatMap((child) => [child, ...descendants(child)]);
}

/** The most resident memory that the process has had. */
export function peakMiB(pid: number): number {
  return Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024;
}
