/** Empties the backlog of a port, in which the system keeps the connections that the process has not accepted yet. */
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LIMITS } from '../../../base/limits.js';

/**
 * Node.js accepts one connection in each turn of the event loop. So the backlog is empty after a turn without a new
 * connection. If clients keep coming, this stops after one full backlog.
 */
export async function acceptBacklog(server: Server): Promise<void> {
  let accepted = 0;
  const count = (): void => void accepted++;
  server.on('connection', count);
  // the current turn does not count, because it may already be past its I/O phase
  await nextTurn();
  while (accepted < LIMITS.listenBacklog) {
    const before = accepted;
    await nextTurn();
    if (accepted === before) break;
  }
  server.off('connection', count);
}
