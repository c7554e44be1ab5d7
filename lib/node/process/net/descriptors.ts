/** How many file descriptors this process may have open, and how many of them client connections may use. */
import { readFileSync } from 'node:fs';
import { LIMITS } from '../../../base/limits.js';

/** Reserved for files that a node always has open, history files and DNS look-ups. */
const RESERVED_FOR_FILES = 64;
/** This share of all descriptors is reserved twice: for incoming and for outgoing links to other nodes. */
const PEER_LINKS_SHARE = 1 / 8;
const PEER_LINKS_MAX = 1_024;

export interface ConnectionLimits {
  /** Maximum number of connections on the port, including those of other nodes. */
  readonly connections: number;
  /** With more connections than this, new clients are refused. */
  readonly clients: number;
}

export function connectionLimits(descriptors: number): ConnectionLimits {
  const peers = Math.min(PEER_LINKS_MAX, Math.floor(descriptors * PEER_LINKS_SHARE));
  const clients = Math.max(1, Math.min(descriptors - RESERVED_FOR_FILES - 2 * peers, LIMITS.connectionsMax));
  return { clients, connections: clients + peers };
}

/** Infinity if the system has no limit or does not report it. Node.js raises the soft limit to the hard one when it starts. */
export function descriptorLimit(): number {
  if (process.platform === 'win32') return Number.POSITIVE_INFINITY;
  const limit = process.platform === 'linux' ? limitFromProc() : limitFromReport();
  return Number.isSafeInteger(limit) ? limit : Number.POSITIVE_INFINITY;
}

function limitFromProc(): number {
  return Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]);
}

/** Takes about 10 ms, so it is only used where there is no /proc. */
function limitFromReport(): number {
  const settings = (process.report ?? {}) as { excludeNetwork?: boolean };
  const { excludeNetwork = false } = settings;
  // the report would block the process while it looks up a host name for each open socket
  settings.excludeNetwork = true;
  const report = process.report?.getReport() as { userLimits?: { open_files?: { soft: unknown } } } | undefined;
  settings.excludeNetwork = excludeNetwork;
  return Number(report?.userLimits?.open_files?.soft);
}
