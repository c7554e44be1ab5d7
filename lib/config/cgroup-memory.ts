/**
 * The memory limits of the control groups above this process's own, as of a systemd slice or an ECS task.
 * `process.constrainedMemory` misses them.
 */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';

const ROOT = '/sys/fs/cgroup';

/** Infinite without a limit. With version 2, a container does not see the groups above its own. */
export function inheritedMemoryLimit(read: (path: string) => string = readOrEmpty): number {
  const groups = read('/proc/self/cgroup');
  const ofVersion1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)/m.exec(groups)?.[1];
  if (ofVersion1 !== undefined) return hierarchicalLimitOf(ofVersion1, read);
  const folders = withAncestors(/^0::(.*)/m.exec(groups)?.[1]).map((group) => ROOT + group);
  const limits = folders.flatMap((folder) => [read(`${folder}/memory.max`), read(`${folder}/memory.high`)]);
  return Math.min(...limits.map((text) => Number(text) || Number.POSITIVE_INFINITY));
}

/** Version 1 reports a limit that includes those of the ancestors. In a container, the own group is mounted at the root. */
function hierarchicalLimitOf(ownGroup: string, read: (path: string) => string): number {
  for (const group of withAncestors(ownGroup)) {
    const limit = /^hierarchical_memory_limit (\d+)/m.exec(read(`${ROOT}/memory${group}/memory.stat`))?.[1];
    if (limit !== undefined) return Number(limit);
  }
  return Number.POSITIVE_INFINITY;
}

function withAncestors(group: string | undefined): string[] {
  if (group === undefined) return [];
  const parent = posix.dirname(group);
  return parent === group ? [''] : [group, ...withAncestors(parent)];
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}
