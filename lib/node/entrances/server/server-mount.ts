/** Runs a node below a path of the app's own server. All other requests and upgrades go to the app. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type EventEmitter, errorMonitor } from 'node:events';
import { type IncomingMessage, type RequestListener, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HalodError } from '../../../base/errors.js';
import { OptionError } from '../../../config/options.js';
import { connectionLimits, descriptorLimit } from '../../process/net/descriptors.js';
import { listenUrl } from '../../process/net/listen-url.js';
import type { Stats } from '../../process/stats.js';
import { destroy, endWithTimeout, rawError, sendError } from '../http/respond.js';
import { type AppServer, hasTls } from './embedding.js';
import { HttpEndpoint } from './endpoint.js';
import { bridgeHttp2 } from './http2-bridge.js';
import { intercept, type ServerEvent } from './intercept.js';

/** How long `listen` may take to look up a host name, or to get its socket from the primary process of `node:cluster`. */
const LISTEN_WAIT_MS = 10_000;
/** The wait if the runtime does not show whether `listen` was called. */
const LISTEN_GUESS_MS = 200;
/** Where a server keeps the paths that have a node. The symbol is global, because hot reloading may load this module twice. */
const PATHS = Symbol.for('halod.paths');
/** Reports each connection that a server of this process accepts. Those for the app share the node's backlog. */
const ACCEPTED = 'net.server.socket';

/**
 * Resolves with true once the server listens. Resolves with false if `listen` fails, or if the app has not called it,
 * as it may wait for `createNode` first.
 */
export async function listensSoon(server: EventEmitter & Pick<AppServer, 'listening'>): Promise<boolean> {
  // only this internal counter of Node, which begins at 1, shows a call of `listen` that is still under way
  const { _listeningId: listeningId } = server as { _listeningId?: number };
  const wasNeverCalled = listeningId === 1;
  if (server.listening || wasNeverCalled) return server.listening;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      server.off('listening', end).off(errorMonitor, end);
      resolve();
    };
    const timer = setTimeout(end, listeningId === undefined ? LISTEN_GUESS_MS : LISTEN_WAIT_MS);
    server.on('listening', end).on(errorMonitor, end);
  });
  return server.listening;
}

export function hasNode(server: AppServer, path: string): boolean {
  return (server as { [PATHS]?: Map<string, ServerMount> })[PATHS]?.has(path) === true;
}

/** Express stores the original URL in this property. */
interface MountedRequest extends IncomingMessage {
  originalUrl?: string;
}

export class ServerMount {
  readonly endpoint: HttpEndpoint;
  readonly #server: AppServer;
  readonly #path: string;
  readonly #stats: Pick<Stats, 'sockets'>;
  readonly #limits = connectionLimits(descriptorLimit());
  /** Connections with an open request or WebSocket for the node. Their earlier and later requests may be for the app. */
  readonly #busy = new Set<Socket>();
  readonly #stopIntercepting: () => void;
  readonly #mounts: Map<string, ServerMount>;
  #onHttp2Request: RequestListener | undefined;
  #keepsPath = false;
  #isClosed = false;
  #abortListen: (() => void) | undefined;

  /**
   * `path` begins with a slash and does not end with one.
   * @throws OptionError if another node serves the path
   */
  constructor(server: AppServer, path: string, stats: Pick<Stats, 'sockets'>) {
    const marked = server as { [PATHS]?: Map<string, ServerMount> };
    marked[PATHS] ??= new Map();
    this.#mounts = marked[PATHS];
    this.#mounts.get(path)?.releaseIfClosed();
    if (this.#mounts.has(path)) {
      const advice = 'close that one first, also before a module is reloaded, or use another path';
      throw new OptionError('path', `path: another node already serves ${path} on this server; ${advice}`);
    }
    this.#mounts.set(path, this);
    this.#server = server;
    this.#path = path;
    this.#stats = stats;
    this.endpoint = new HttpEndpoint({
      // the connections are the app's, so none is closed to make room
      keeper: { keep: () => undefined, release: () => undefined },
      hasRoom: () => this.#busy.size <= this.#limits.connections,
      hasQueued: () => false,
    });
    this.#stopIntercepting = intercept(server, path, (...args) => this.#handle(...args));
    subscribe(ACCEPTED, this.#onAccepted);
  }

  readonly #onAccepted = (): void => this.endpoint.onConnectionAccepted();

  /** Resolves with the URL of the path once the app has made its server listen; with '' if the server has no port. */
  async listen(): Promise<string> {
    const server = this.#server;
    if (!server.listening) {
      await new Promise<void>((resolve, reject) => {
        server.once('listening', resolve);
        this.#abortListen = () => {
          server.off('listening', resolve);
          reject(new Error('the node was closed before its server listened'));
        };
      });
    }
    const address = server.address();
    if (address === null || typeof address === 'string') return '';
    return listenUrl(address.address, address.port, hasTls(server)) + this.#path;
  }

  acceptSocket(socket: Duplex): void {
    this.#server.emit('connection', socket);
  }

  /** Does nothing, because the app decides when its server stops. */
  stopAccepting(): void {}

  /** The address at which the app's server listens; '' if it has no port. */
  get host(): string {
    const address = this.#server.address();
    return address === null || typeof address === 'string' ? '' : address.address;
  }

  /**
   * Makes the path answer 503 after `close`, until another node takes it. Otherwise a catch-all route of the app would
   * pass the health checks of a dead node.
   */
  keepPath(): void {
    this.#keepsPath = true;
  }

  releaseIfClosed(): void {
    if (!this.#isClosed) return;
    this.#stopIntercepting();
    if (this.#mounts.get(this.#path) === this) this.#mounts.delete(this.#path);
  }

  /** The server stays open, because it belongs to the app. */
  async close(): Promise<void> {
    this.#isClosed = true;
    unsubscribe(ACCEPTED, this.#onAccepted);
    if (!this.#keepsPath) this.releaseIfClosed();
    this.#abortListen?.();
    // Give the last bytes time to arrive. The timer keeps the process alive, because the app's server waits for these sockets.
    if (this.#busy.size > 0) setTimeout(() => this.destroySockets(), 100);
  }

  destroySockets(): void {
    for (const socket of this.#busy) socket.destroy();
  }

  #handle(...[event, request, responseOrSocket, head]: ServerEvent): void {
    if (event === 'request' && 'stream' in request && request.httpVersionMajor === 2) {
      this.#onHttp2Request ??= bridgeHttp2((...bridged) => this.#handle('request', ...bridged));
      return void this.#onHttp2Request(request, responseOrSocket);
    }
    if (this.#isClosed) return refuse(responseOrSocket);
    const url = request.url ?? '/';
    (request as MountedRequest).originalUrl ??= url;
    const rest = url.slice(this.#path.length);
    request.url = rest.startsWith('/') ? rest : `/${rest}`;
    this.#trackSocket(request.socket, responseOrSocket);
    if (event === 'request') this.endpoint.onRequest(request, responseOrSocket);
    else this.endpoint.onUpgrade(request, responseOrSocket, head);
  }

  /** Counts the connection as busy until `responseOrSocket` closes. */
  #trackSocket(socket: Socket, responseOrSocket: ServerResponse | Duplex): void {
    this.#busy.add(socket);
    this.#stats.sockets = this.#busy.size;
    responseOrSocket.once('close', () => {
      this.#busy.delete(socket);
      this.#stats.sockets = this.#busy.size;
    });
  }
}

/** The answer leaves out the cause, because anyone may ask. It closes the connection, so that a retry can reach another worker. */
function refuse(to: ServerResponse | Duplex): void {
  const error = new HalodError('draining', 'this node has stopped');
  if (to instanceof ServerResponse) sendError(to.setHeader('connection', 'close'), error);
  else endWithTimeout(to.on('error', destroy), rawError(error));
}
