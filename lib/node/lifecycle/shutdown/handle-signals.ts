/** The option `handleSignals`: what a signal means for one node and for its app's server. */
import type { EventEmitter } from 'node:events';
import type { NodeState } from '../../../core/host/ports.js';
import { StandInServer } from '../../app/stand-in-server.js';
import type { AppServer } from '../../entrances/server/embedding.js';
import { delayCloseEvent } from '../../entrances/server/intercept.js';
import type { NodeEvents } from '../../process/events.js';
import { AppRequests } from './app-requests.js';
import type { WorkInProgress } from './app-work.js';
import { watchSignals } from './signals.js';
import { waitWhile } from './wait.js';

/** Under steady traffic, requests arrive until the time is up. The last of them still gets this long. */
const LATE_REQUEST_MS = 2_000;
/** An app whose server still listens this long after the handover is taken to ignore the signal. */
const STILL_SERVING_MS = 30_000;
const STILL_SERVING =
  'the node has stopped after a signal, but its server still listens; if your app does not stop on SIGTERM and SIGINT, set `handleSignals: false`';

/**
 * Like `close`, but also waits for the app's requests and for a successor. All of that may take `workMs`. It resolves when an
 * exit would lose nothing. The node then serves the app's calls until `close`, and no longer keeps the process alive.
 */
export type ShutDown = (workMs: number, requests: WorkInProgress) => Promise<void>;

/** Returns a function that undoes it, which also happens when the node has closed. */
export function shutDownOnSignals(
  node: EventEmitter<NodeEvents> & { readonly state: NodeState; close(): Promise<void> },
  shutDown: ShutDown,
  server: AppServer | undefined,
  workMs: number,
): () => void {
  const requests = new AppRequests(server);
  let servers: readonly AppServer[] = [];
  let deadline = 0;
  let hasHandedOver = false;
  const warnIfServing = (): void => {
    if (!servers.some(({ listening }) => listening)) return;
    if (!node.emit('warning', STILL_SERVING, false)) process.emitWarning(STILL_SERVING, 'HalodWarning');
  };
  const stopWatching = watchSignals({
    handOver: async () => {
      deadline = performance.now() + workMs;
      servers = server instanceof StandInServer ? server.realServers : server ? [server] : [];
      requests.closeAfterAnswers();
      const handedOver = shutDown(workMs, requests);
      // many apps exit as soon as their server has closed
      for (const each of servers) delayCloseEvent(each, handedOver);
      await handedOver;
      hasHandedOver = true;
      setTimeout(warnIfServing, STILL_SERVING_MS).unref();
      // lets the process end even if the app's handler leaves the server open
      for (const each of servers) each.unref();
    },
    isHandingOver: () => !hasHandedOver && node.state === 'draining',
    closeServer: () => {
      // the server has kept listening until now, because other nodes connect through it
      for (const each of servers) if (each.listening) each.close();
      deadline = Math.max(deadline, requests.lastArrivalAt + LATE_REQUEST_MS);
      return waitWhile(() => requests.isBusy && performance.now() < deadline);
    },
    closeNode: () => node.close(),
  });
  const stop = (): void => {
    stopWatching();
    requests.stop();
  };
  node.once('closed', stop);
  return stop;
}
