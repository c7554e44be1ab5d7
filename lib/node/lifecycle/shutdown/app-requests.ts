/** Counts the app's own open requests. Those for the node never reach a listener of the server (server-mount.ts). */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AppServer } from '../../entrances/server/embedding.js';
import type { WorkInProgress } from './app-work.js';

/** A GET that lasts longer is probably a long poll or a stream, which only the app's signal handler would end. */
const GETS_MS = 2_000;

export class AppRequests implements WorkInProgress {
  readonly #server: AppServer | undefined;
  readonly #open = new Set<ServerResponse>();
  #closesConnections = false;
  #waitsForGetsUntil = Number.POSITIVE_INFINITY;
  #lastArrivalAt = Number.NEGATIVE_INFINITY;

  constructor(server: AppServer | undefined) {
    this.#server = server;
    server?.prependListener('request', this.#onRequest);
  }

  get isBusy(): boolean {
    if (performance.now() < this.#waitsForGetsUntil) return this.#open.size > 0;
    return [...this.#open].some(({ req }) => req.method !== 'GET');
  }

  /** When the last request of a shutdown has arrived. */
  get lastArrivalAt(): number {
    return this.#lastArrivalAt;
  }

  /** For when the app's signal handlers wait for the requests. */
  limitWaitForGets(): void {
    this.#waitsForGetsUntil = performance.now() + GETS_MS;
  }

  /** From now on each answer closes its connection, so that the client's next request can go to another instance. */
  closeAfterAnswers(): void {
    this.#closesConnections = true;
    for (const response of this.#open) closeAfter(response);
  }

  stop(): void {
    this.#server?.off('request', this.#onRequest);
  }

  readonly #onRequest = ({ method, headers }: IncomingMessage, response: ServerResponse): void => {
    if (this.#closesConnections) closeAfter(response);
    // an `EventSource` never finishes, and reconnects by itself
    if (response.closed || (method === 'GET' && headers.accept === 'text/event-stream')) return;
    if (this.#closesConnections) this.#lastArrivalAt = performance.now();
    this.#open.add(response);
    response.once('close', () => this.#open.delete(response));
  };
}

/** A connection that stays open would also keep the app's `server.close` waiting. */
function closeAfter(response: ServerResponse): void {
  if (!response.headersSent) return void response.setHeader('connection', 'close');
  const { socket } = response;
  response.once('finish', () => socket?.end());
}
