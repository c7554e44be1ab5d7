/** Tracks the app's own open requests. Those for the node never reach a listener of the server (server-mount.ts). */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AppServer } from '../../entrances/server/embedding.js';
import type { WorkInProgress } from './app-work.js';

export class AppRequests implements WorkInProgress {
  readonly #server: AppServer | undefined;
  readonly #open = new Set<ServerResponse>();
  #closesConnections = false;
  #lastArrivalAt = Number.NEGATIVE_INFINITY;

  constructor(server: AppServer | undefined) {
    this.#server = server;
    server?.prependListener('request', this.#onRequest);
  }

  get isBusy(): boolean {
    for (const { req } of this.#open) if (!isEventSource(req)) return true;
    return false;
  }

  /** When the last request of a shutdown has arrived. */
  get lastArrivalAt(): number {
    return this.#lastArrivalAt;
  }

  /** From now on each answer closes its connection, so that the client's next request can go to another instance. */
  closeAfterAnswers(): void {
    this.#closesConnections = true;
    for (const response of this.#open) closeAfter(response);
  }

  stop(): void {
    this.#server?.off('request', this.#onRequest);
  }

  readonly #onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    if (response.closed) return;
    if (this.#closesConnections) closeAfter(response);
    if (this.#closesConnections && !isEventSource(request)) this.#lastArrivalAt = performance.now();
    this.#open.add(response);
    response.once('close', () => this.#open.delete(response));
  };
}

/** Such a request never finishes, and its sender reconnects by itself. */
function isEventSource({ method, headers }: IncomingMessage): boolean {
  return method === 'GET' && headers.accept === 'text/event-stream';
}

/**
 * A connection that stayed open would keep the app's `server.close` waiting, and an `EventSource` would reconnect over it. The
 * header alone is not enough, because a framework may replace it.
 */
function closeAfter(response: ServerResponse): void {
  const { socket, httpVersionMajor } = response.req;
  // in HTTP/2, other requests share the connection
  if (httpVersionMajor > 1) return;
  if (!response.headersSent) response.setHeader('connection', 'close');
  response.once('finish', () => socket.end(() => socket.destroy()));
}
