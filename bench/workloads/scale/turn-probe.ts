/**
 * Loaded into each node with `--import`. It finds the most processor time that the main thread used between two runs of a
 * timer. Unlike a delay, that hardly depends on what else the machine does. On SIGUSR2 it prints the result and starts again.
 */
import { openSync, readSync } from 'node:fs';

/** A turn may seem up to this much longer than it was. */
const INTERVAL_MS = 4;

/** Its first number is the thread's processor time in nanoseconds, without that of the garbage collector's threads. */
const schedstat = openSync('/proc/thread-self/schedstat', 'r');
const text = Buffer.alloc(64);

function threadCpuMs(): number {
  return Number.parseInt(text.toString('latin1', 0, readSync(schedstat, text, 0, text.length, 0)), 10) / 1e6;
}

let lastMs = threadCpuMs();
let longestMs = 0;

function sample(): void {
  const ms = threadCpuMs();
  longestMs = Math.max(longestMs, ms - lastMs);
  lastMs = ms;
}

setInterval(sample, INTERVAL_MS).unref();
process.on('SIGUSR2', () => {
  sample();
  const { user, system } = process.cpuUsage();
  console.log(JSON.stringify({ event: 'turns', longestMs, cpuMs: (user + system) / 1e3 }));
  longestMs = 0;
});
