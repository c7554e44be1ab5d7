/** The limits of a container on memory and CPU time, with Linux's control groups. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cpuLimits, isVersion2, parentGroup, removeGroup } from '../harness/cpu-quota.js';

/**
 * Returns a prefix for a command. The limits must apply before the command starts, because Node derives the size of its
 * heap from them. They last until this process exits.
 */
export function createContainer(name: string, bytes: number, cores: number): string[] {
  const [memory, cpu] = [groupOf('memory', name), groupOf('cpu', name)];
  const [limit, swap] = isVersion2()
    ? ['memory.max', 'memory.swap.max']
    : ['memory.limit_in_bytes', 'memory.swappiness'];
  writeFileSync(join(memory, limit), `${bytes}`);
  if (existsSync(join(memory, swap))) writeFileSync(join(memory, swap), '0');
  for (const [file, value] of Object.entries(cpuLimits(cores))) writeFileSync(join(cpu, file), `${value}`);
  return [memory, cpu].flatMap((group) => ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', group]);
}

/** Version 1 has a group for each controller, and version 2 has one for all. */
function groupOf(controller: string, name: string): string {
  const group = join(parentGroup(controller), `halod-bench-${process.pid}-${name}`);
  if (existsSync(group)) return group;
  mkdirSync(group);
  // this must run before the hook that kills the servers, because a dying process cannot leave its group
  process.prependOnceListener('exit', () => removeGroup(group, controller));
  return group;
}
