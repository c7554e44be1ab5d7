/**
 * Runs a Node program as if each of its processes had cores of its own, on a machine that has too few. All clocks run at a quarter
 * of their speed (libfaketime), and a quarter of a core stands for a whole one (own-cores.ts). This is time dilation, as in
 * "DieCast: Testing Distributed Systems with an Accurate Scale Model" (Gupta, Vishwanath and Vahdat, 2008).
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { accessSync, constants, mkdtempSync, readdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ownGroup } from './cpu-quota.js';
import { outputOf } from './machine.js';

export const SLOWDOWN = 4;
/** In slow motion, this variable names the control group below which each process creates its own. */
export const GROUP_VARIABLE = 'BENCH_CPU_GROUP';

const CPU_CONTROLLER = '/sys/fs/cgroup/cpu';
/** How often, 100 ms apart, to try to remove groups whose processes are still ending. */
const REMOVALS_MAX = 50;

/** Why this machine cannot run anything in slow motion; undefined if it can. */
export function whyNoSlowMotion(): string | undefined {
  if (outputOf(['faketime', '--version']) === '') return 'slow motion needs faketime: apt-get install faketime';
  try {
    accessSync(join(ownGroup(), 'cpu.cfs_quota_us'), constants.W_OK);
    return undefined;
  } catch {
    return `slow motion needs root, and control groups of version 1 at ${CPU_CONTROLLER}`;
  }
}

/** `args` are passed to `node`. Resolves with true if the program succeeds. */
export async function runInSlowMotion(args: readonly string[]): Promise<boolean> {
  const obstacle = whyNoSlowMotion();
  if (obstacle !== undefined) throw new Error(obstacle);
  const group = mkdtempSync(join(ownGroup(), 'halod-bench-'));
  const options = `${process.env['NODE_OPTIONS'] ?? ''} --import=${new URL('own-cores.js', import.meta.url)}`;
  // the terminal's signals reach the program too, and this process must outlive it to remove the groups
  const ignore = (): void => undefined;
  const signals = ['SIGINT', 'SIGHUP'] as const;
  for (const signal of signals) process.removeAllListeners(signal).on(signal, ignore);
  try {
    const child = spawn('faketime', ['-m', '-f', `+0 x${1 / SLOWDOWN}`, process.execPath, ...args], {
      stdio: 'inherit',
      env: { ...process.env, NODE_OPTIONS: options, [GROUP_VARIABLE]: group },
    });
    return (await once(child, 'exit'))[0] === 0;
  } finally {
    await remove(group);
    for (const signal of signals) process.off(signal, ignore);
  }
}

async function remove(group: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      for (const entry of readdirSync(group, { withFileTypes: true }))
        if (entry.isDirectory()) rmdirSync(join(group, entry.name));
      return rmdirSync(group);
    } catch (error) {
      if (attempt === REMOVALS_MAX) throw error;
      await pause(100);
    }
  }
}
