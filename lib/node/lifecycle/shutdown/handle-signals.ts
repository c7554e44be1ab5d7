/** The option `handleSignals`: what a signal means for one node and for its app's server. */
import type { EventEmitter } from 'node:events';
import type { AppServer } from '../../entrances/server/embedding.js';
import type { NodeEvents } from '../../process/events.js';
import { AppRequests } from './app-requests.js';
import type { WorkInProgress } from './app-work.js';
import { watchSignals } from './signals.js';
import { waitWhile } from './wait.js';

/** Under steady traffic, requests arrive until the time is up. The last of them still gets this long. */
const LATE_REQUEST_MS = 2_000;

/**
 * Like `close`, but also waits for the app's requests and for a successor. All of that may take `workMs`. When an exit would
 * lose nothing, it calls `beforeStop`, and the node keeps serving calls until that resolves.
 */
export type ShutDown = (workMs: number, requests: WorkInProgress, beforeStop?: () => Promise<void>) => Promise<void>;

/** Returns a function that undoes it, which also happens when the node has closed. */
export function shutDownOnSignals(
  node: EventEmitter<NodeEvents>,
  shutDown: ShutDown,
  server: AppServer | undefined,
  workMs: number,
): () => void {
  const requests = new AppRequests(server);
  let deadline = 0;
  const stopWatching = watchSignals({
    shutDown: async (beforeStop, areHandlersWaiting) => {
      deadline = performance.now() + workMs;
      requests.closeAfterAnswers();
      if (areHandlersWaiting) requests.limitWaitForGets();
      // the server keeps listening meanwhile, because other nodes connect through it
      await shutDown(workMs, requests, beforeStop);
      // lets the process end even if the app's handler leaves the server open
      server?.unref();
    },
    closeServer: () => {
      if (server?.listening) {
        server.close();
        deadline = Math.max(deadline, requests.lastArrivalAt + LATE_REQUEST_MS);
      }
      return waitWhile(() => requests.isBusy && performance.now() < deadline);
    },
  });
  const stop = (): void => {
    stopWatching();
    requests.stop();
  };
  node.once('closed', stop);
  return stop;
}
