/** Empties the backlog of a port, in which the system keeps the connections that the process has not accepted yet. */
import type { Server } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { LIMITS } from '../base/limits.js';

/** Node accepts one connection in each turn, so this resolves after a turn without one, or after as many as the backlog holds. */
export async function acceptBacklog(server: Server): Promise<void> {
  let accepted = 0;
  const count = (): void => void accepted++;
  server.on('connection', count);
  // this turn may be past its I/O, so it says nothing
  await nextTurn();
  for (let before = -1; accepted > before && accepted < LIMITS.listenBacklog; await nextTurn()) before = accepted;
  server.off('connection', count);
}
