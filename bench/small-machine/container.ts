/** The limits of a container on memory and CPU time, with Linux's control groups. */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { cpuLimits, isVersion2, parentGroup } from '../harness/cpu-quota.js';

export class Container {
  /** Version 1 has a group for each controller, and version 2 has one for both. */
  readonly #groups = new Set<string>();

  constructor(name: string, bytes: number, cores: number) {
    const [limit, swap] = isVersion2()
      ? ['memory.max', 'memory.swap.max']
      : ['memory.limit_in_bytes', 'memory.swappiness'];
    const memory = this.#addGroup('memory', name);
    writeFileSync(join(memory, limit), `${bytes}`);
    if (existsSync(join(memory, swap))) writeFileSync(join(memory, swap), '0');
    const cpu = this.#addGroup('cpu', name);
    for (const [file, value] of Object.entries(cpuLimits(cores))) writeFileSync(join(cpu, file), `${value}`);
  }

  #addGroup(controller: string, name: string): string {
    const group = join(parentGroup(controller), `halod-bench-${process.pid}-${name}`);
    mkdirSync(group, { recursive: true });
    this.#groups.add(group);
    return group;
  }

  /** The limits must apply before the command starts, because Node derives the size of its heap from them. */
  wrap(command: readonly string[]): string[] {
    const enter = (group: string): string[] => ['sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', group];
    return [...[...this.#groups].flatMap(enter), ...command];
  }

  /** Its process must have ended. */
  remove(): void {
    for (const group of this.#groups) rmdirSync(group);
  }
}
