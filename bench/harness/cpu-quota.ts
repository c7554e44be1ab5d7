/** Limits processes to a share of a core each, with Linux's control groups of version 1 or 2. */
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = '/sys/fs/cgroup';
/** Linux enforces a quota at its ticks, which are often 4 ms apart. So a tenth of a core needs a period of this length. */
const PERIOD_MICROS = 40_000;

export const isVersion2 = (): boolean => existsSync(join(ROOT, 'cgroup.controllers'));

/** The directory of this process's group in the controller. */
function ownGroup(controller = 'cpu'): string {
  const pattern = isVersion2() ? /^0::(.*)$/m : new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)$`, 'm');
  return join(ROOT, isVersion2() ? '' : controller, pattern.exec(readFileSync('/proc/self/cgroup', 'utf8'))?.[1] ?? '');
}

/** In version 2, only the root may have both processes and groups with limits below it. */
export const parentGroup = (controller = 'cpu'): string => (isVersion2() ? ROOT : ownGroup(controller));

/** Why this process cannot set quotas; undefined if it can. */
export function whyNoQuotas(): string | undefined {
  try {
    accessSync(parentGroup(), constants.W_OK);
    if (!isVersion2() || /\bcpu\b/.test(readFileSync(join(ROOT, 'cgroup.subtree_control'), 'utf8'))) return undefined;
    return `CPU quotas need the CPU controller; run: echo +cpu > ${ROOT}/cgroup.subtree_control`;
  } catch {
    return `CPU quotas need Linux, root, and writable control groups at ${ROOT}`;
  }
}

/** The files of a group that set a quota, with their contents. */
export function cpuLimits(share: number, hasPriority = false): Record<string, string | number> {
  const quota = Math.round(PERIOD_MICROS * share);
  return isVersion2()
    ? { 'cpu.max': `${quota} ${PERIOD_MICROS}`, ...(hasPriority && { 'cpu.weight': 10_000 }) }
    : { 'cpu.cfs_period_us': PERIOD_MICROS, 'cpu.cfs_quota_us': quota, ...(hasPriority && { 'cpu.shares': 102_400 }) };
}

/** Gives each process, with all its threads, `share` of a core while `action` runs. With `hasPriority`, other processes give way. */
export async function withQuotas<T>(
  pids: readonly number[],
  share: number,
  action: () => Promise<T>,
  { hasPriority = false } = {},
): Promise<T> {
  const limits = cpuLimits(share, hasPriority);
  const groups: string[] = [];
  const release = () => {
    for (const group of groups) removeGroup(group);
  };
  // after Ctrl-C, this must run before the hook that kills the servers, because a dying process cannot leave its group
  process.prependOnceListener('exit', release);
  try {
    for (const pid of pids) {
      const group = join(parentGroup(), `halod-bench-${pid}`);
      mkdirSync(group);
      groups.push(group);
      for (const [file, value] of Object.entries(limits)) writeFileSync(join(group, file), `${value}`);
      moveTo(group, pid);
    }
    return await action();
  } finally {
    process.off('exit', release);
    release();
  }
}

/** The process may have ended since it was listed, as PostgreSQL's do when their connections close. */
function moveTo(group: string, pid: number | string): void {
  try {
    writeFileSync(join(group, 'cgroup.procs'), `${pid}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

export function removeGroup(group: string, controller = 'cpu'): void {
  for (const pid of readFileSync(join(group, 'cgroup.procs'), 'utf8').split('\n').filter(Boolean))
    moveTo(ownGroup(controller), pid);
  rmdirSync(group);
}
