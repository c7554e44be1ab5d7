/** Finds the HTTP servers of this process. Most frameworks create theirs without giving it to the app. */
import cluster from 'node:cluster';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { Server as HttpServer, type ServerResponse } from 'node:http';
import { connect, Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import type { AppServer } from '../entrances/server/embedding.js';
import { activeHandles, connectionsOf } from '../process/net/active-handles.js';

const LISTENING = 'tracing:net.server.listen:asyncEnd';
/** These reveal an older server that `activeHandles` has missed. */
const CHANNELS = ['net.server.socket', 'http.server.request.start'];
/** `node:cluster` gives connections to its workers in turn, so it may take as many probes as there are workers. */
const PROBES_MAX = 200;
const PROBE_INTERVAL_MS = 10;
const PROBE_TIMEOUT_MS = 1_000;

/** `setTimeout` tells the servers of HTTP, HTTPS and HTTP/2 from those of TCP and TLS. Bun's do not inherit from `net.Server`. */
function isListeningHttpServer(value: unknown): value is AppServer {
  return (value instanceof HttpServer || (value instanceof Server && 'setTimeout' in value)) && value.listening;
}

export function listeningServers(): AppServer[] {
  return activeHandles().filter(isListeningHttpServer);
}

/** Whether a server may be listening although `listeningServers` does not show it. */
export function mayHideServers(): boolean {
  const isNode = process.versions['bun'] === undefined && process.versions['deno'] === undefined;
  if (!isNode || !('_getActiveHandles' in process)) return true;
  return (cluster.worker as { readonly state?: string } | undefined)?.state === 'listening';
}

/** Calls `onServer` before a server's next request, possibly many times. Returns a function that ends the watch. */
export function watchServers(onServer: (server: AppServer) => void): () => void {
  const onMessage = (message: unknown): void => {
    const { socket, server = socket?.server } = message as { server?: unknown; socket?: { server?: unknown } };
    if (isListeningHttpServer(server)) onServer(server);
  };
  let isWatching = true;
  // Node reports the server just before it notes which port was asked for
  const onListening = (message: unknown): void => process.nextTick(() => isWatching && onMessage(message));
  subscribe(LISTENING, onListening);
  for (const name of CHANNELS) subscribe(name, onMessage);
  return () => {
    isWatching = false;
    unsubscribe(LISTENING, onListening);
    for (const name of CHANNELS) unsubscribe(name, onMessage);
  };
}

/** Opens empty connections to a port of this machine while `isNeeded`, because a connection reveals its server to `watchServers`. */
export async function probe(port: number, isNeeded: () => boolean): Promise<void> {
  for (let i = 0; i < PROBES_MAX && isNeeded(); i++) {
    if (!(await connects('127.0.0.1', port)) && !(await connects('::1', port))) return;
    await pause(PROBE_INTERVAL_MS);
  }
}

function connects(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: PROBE_TIMEOUT_MS });
    const end = (hasConnected: boolean) => (): void => {
      socket.destroy();
      resolve(hasConnected);
    };
    socket.on('connect', end(true)).on('error', end(false)).on('timeout', end(false));
  });
}

/** The responses that the app has not begun to send. None are found if Node's internal `_httpMessage` is missing. */
export function pendingResponses(server: AppServer): ServerResponse[] {
  return connectionsOf(server).flatMap((socket) => {
    const { _httpMessage: response } = socket as { _httpMessage?: ServerResponse };
    return response?.headersSent === false ? [response] : [];
  });
}
