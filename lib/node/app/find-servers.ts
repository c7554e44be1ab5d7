/** Finds the HTTP servers of this process. Most frameworks create theirs without giving it to the app. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ServerResponse } from 'node:http';
import { Server, Socket } from 'node:net';
import type { AppServer } from '../entrances/server/embedding.js';

/** The first reports a server that begins to listen. The others reveal an older one that `activeHandles` has missed. */
const CHANNELS = ['tracing:net.server.listen:asyncEnd', 'net.server.socket', 'http.server.request.start'];

/** Only this undocumented function shows a server that has had no visitor. It omits those that are `unref`ed. */
function activeHandles(): unknown[] {
  return (process as { _getActiveHandles?(): unknown[] })._getActiveHandles?.() ?? [];
}

/** `setTimeout` tells the servers of HTTP, HTTPS and HTTP/2 from those of TCP and TLS. */
function isListeningHttpServer(value: unknown): value is AppServer {
  return value instanceof Server && 'setTimeout' in value && value.listening;
}

export function listeningServers(): AppServer[] {
  return activeHandles().filter(isListeningHttpServer);
}

/** Calls `onServer` before a server's next request, possibly many times. Returns a function that ends the watch. */
export function watchServers(onServer: (server: AppServer) => void): () => void {
  const onMessage = (message: unknown): void => {
    const { socket, server = socket?.server } = message as { server?: unknown; socket?: { server?: unknown } };
    if (isListeningHttpServer(server)) onServer(server);
  };
  for (const name of CHANNELS) subscribe(name, onMessage);
  return () => {
    for (const name of CHANNELS) unsubscribe(name, onMessage);
  };
}

/** The responses that the app has not begun to send. */
export function pendingResponses(server: AppServer): ServerResponse[] {
  return activeHandles().flatMap((handle) => {
    if (!(handle instanceof Socket)) return [];
    const { server: owner, _httpMessage: response } = handle as { server?: unknown; _httpMessage?: ServerResponse };
    return owner === server && response?.headersSent === false ? [response] : [];
  });
}
