/**
 * Requests for one particular member. A new connection to a URL that workers of `node:cluster` share reaches any of
 * them, so a request is repeated until the right one answers.
 */
import type { ClusterInfo } from '../../core/cluster/cluster-info.js';
import type { BackupSource } from '../../node/disk/backup-file.js';
import { CommandError } from '../failure.js';
import { getCluster, type NodeTarget } from '../request.js';
import { type BackupHeaders, NodeBackup } from './node-backup.js';

/** If connections are spread at random, this many tries miss a worker with a probability below e^-20. */
const TRIES_PER_WORKER = 20;

export interface MemberTarget extends NodeTarget {
  readonly id: string;
  /** The number of live members with this member's URL. */
  readonly countAtUrl: number;
}

export function getClusterOf(member: MemberTarget): Promise<ClusterInfo> {
  return untilReached(member, async (target) => {
    const view = await getCluster(target);
    return view.self === member.id ? view : null;
  });
}

/** The caller must close the backup. */
export function openBackupOf(
  member: MemberTarget,
  headers: BackupHeaders,
): Promise<{ backup: NodeBackup; source: BackupSource }> {
  return untilReached(member, async (target) => {
    const backup = new NodeBackup(target, headers);
    let isReached = false;
    try {
      const source = await backup.open();
      isReached = source.id === member.id;
      return isReached ? { backup, source } : null;
    } finally {
      if (!isReached) backup.close();
    }
  });
}

async function untilReached<T>(member: MemberTarget, ask: (target: NodeTarget) => Promise<T | null>): Promise<T> {
  const isShared = member.countAtUrl > 1;
  const triesMax = isShared ? TRIES_PER_WORKER * member.countAtUrl : 1;
  for (let tries = 0; tries < triesMax; tries++) {
    const answer = await ask({ ...member, closesConnection: isShared });
    if (answer !== null) return answer;
  }
  throw new CommandError('unreachable', 'another node answers at its address');
}
