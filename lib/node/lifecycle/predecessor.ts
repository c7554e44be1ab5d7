/**
 * PM2 starts a new worker before it stops the old one, as do most users of `node:cluster`. Until the old worker has
 * drained, it has the data directory and the admin port that the new one needs.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeOptions } from '../../config/options.js';
import { isLocked } from '../disk/lock.js';
import { bareAddress } from '../process/net/listen-url.js';

/** How long the process manager may take to tell the old worker to stop. */
const SIGNAL_WAIT_MS = 30_000;
const CHECK_INTERVAL_MS = 200;

/** Resolves once both are free. It also resolves when the time is up, so that the start fails with its usual error. */
export async function waitForPredecessor(
  options: NodeOptions,
  node: { isClosed(): boolean; onWait(awaited: string): void; onLongWait(awaited: string): void },
): Promise<void> {
  const deadline = performance.now() + SIGNAL_WAIT_MS + options.drainTimeoutMs;
  let warnAt = performance.now() + TIMEOUTS.lastingMs;
  let used = await findUsed(options);
  if (used !== null) node.onWait(`another process to release ${used}`);
  while (used !== null && !node.isClosed() && performance.now() < deadline) {
    if (performance.now() >= warnAt) {
      warnAt = Number.POSITIVE_INFINITY;
      node.onLongWait(`another process to release ${used}`);
    }
    await pause(CHECK_INTERVAL_MS);
    used = await findUsed(options);
  }
}

async function findUsed({ data, adminHost, adminPort }: NodeOptions): Promise<string | null> {
  if (data !== '' && (await isLocked(data))) return data;
  return adminPort && (await isPortTaken(adminHost, adminPort)) ? `port ${adminPort}` : null;
}

async function isPortTaken(host: string, port: number): Promise<boolean> {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ host: bareAddress(host), port, exclusive: true }), 'listening');
    await once(server.close(), 'close');
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE';
  }
}
