/** Loaded into each process in slow motion. It gets two slow cores: one for the main thread, and one for all other threads. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GROUP_VARIABLE, SLOWDOWN } from './slow-motion.js';

/** The least that Linux allows. It enforces a quota at its next tick, so a burst of a few ms runs too fast, and is paid for later. */
const QUOTA_MICROS = 1_000;

/** Through `cgroup.procs` all threads move to the new core, through `tasks` only the main thread. */
function moveToNewCore(file: 'cgroup.procs' | 'tasks'): void {
  const group = join(process.env[GROUP_VARIABLE]!, `${process.pid}-${file}`);
  mkdirSync(group, { recursive: true });
  writeFileSync(join(group, 'cpu.cfs_period_us'), String(QUOTA_MICROS * SLOWDOWN));
  writeFileSync(join(group, 'cpu.cfs_quota_us'), String(QUOTA_MICROS));
  writeFileSync(join(group, file), String(process.pid));
}

moveToNewCore('cgroup.procs');
moveToNewCore('tasks');
