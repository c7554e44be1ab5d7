/**
 * Runs a node below a path of the app's own server. All other requests and upgrades go to the app. The app's listeners must
 * not see requests for the node, because many refuse unknown paths. Some listeners are added after the node has started. So
 * the node intercepts the server's events before any listener gets them.
 */

import { type EventEmitter, errorMonitor } from 'node:events';
import { type IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HalodError } from '../../base/errors.js';
import { OptionError } from '../../config/options.js';
import type { AppServer } from '../embedding.js';
import { connectionLimits, descriptorLimit } from '../limits/descriptors.js';
import { listenUrl } from '../listen-url.js';
import type { Stats } from '../stats.js';
import { HttpEndpoint } from './endpoint.js';
import { destroy, endWithTimeout, rawError, sendError } from './respond.js';

export function hasTls(server: AppServer): boolean {
  return 'setSecureContext' in server;
}

/** How long `listen` may take to look up a host name, or to get its socket from the primary process of `node:cluster`. */
const LISTEN_WAIT_MS = 10_000;
/** The wait if the runtime does not show whether `listen` was called. */
const LISTEN_GUESS_MS = 200;
/** Where a server keeps the paths that have a node. The symbol is global, because hot reloading may load this module twice. */
const PATHS = Symbol.for('halod.paths');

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
  #keepsPath = false;
  #isClosed = false;
  #abortListen: (() => void) | undefined;

  /**
   * `path` begins with a slash and does not end with one. `checkNode` throws if the sender may not connect as a node.
   * @throws OptionError if another node serves the path
   */
  constructor(
    server: AppServer,
    path: string,
    stats: Pick<Stats, 'sockets'>,
    checkNode: (request: IncomingMessage) => void,
  ) {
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
      checkNode,
    });
    this.#stopIntercepting = this.#intercept();
  }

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
    if (!this.#keepsPath) this.releaseIfClosed();
    this.#abortListen?.();
    // give the last bytes time to arrive
    setTimeout(() => this.destroySockets(), 100).unref();
  }

  destroySockets(): void {
    for (const socket of this.#busy) socket.destroy();
  }

  /** Returns a function that ends the interception. */
  #intercept(): () => void {
    const server = this.#server;
    const { emit } = server;
    const handleIfOwn = (event: unknown, args: unknown[]): boolean => this.#handleIfOwn(event, args);
    let hasEnded = false;
    function emitUnlessOwn(this: AppServer, event: string, ...args: unknown[]): boolean {
      return (!hasEnded && handleIfOwn(event, args)) || Reflect.apply(emit, this, [event, ...args]);
    }
    server.emit = emitUnlessOwn as typeof emit;
    // Node only emits `upgrade` if there is a listener
    server.on('upgrade', ignore);
    return () => {
      // a second call would remove the listener of another node on this server
      if (hasEnded) return;
      hasEnded = true;
      server.off('upgrade', ignore);
      // if another library has wrapped `emit` since, this wrapper has to stay, and passes every event on
      if (server.emit === emitUnlessOwn) server.emit = emit;
    };
  }

  /** Returns false if the app must still get the event. */
  #handleIfOwn(event: unknown, args: unknown[]): boolean {
    if (event !== 'request' && event !== 'upgrade') return false;
    const [request, responseOrSocket, head] = args as [MountedRequest, ServerResponse | Duplex, Buffer];
    const url = request.url ?? '/';
    const isOwn = url.startsWith(this.#path) && /^(?:[/?]|$)/.test(url.slice(this.#path.length));
    if (!isOwn) return event === 'upgrade' && this.#passOnAsRequest(request, responseOrSocket as Socket, head);
    if (this.#isClosed) {
      refuse(responseOrSocket);
      return true;
    }
    request.originalUrl ??= url;
    const rest = url.slice(this.#path.length);
    request.url = rest.startsWith('/') ? rest : `/${rest}`;
    this.#trackSocket(request.socket, responseOrSocket);
    if (responseOrSocket instanceof ServerResponse) this.endpoint.onRequest(request, responseOrSocket);
    else this.endpoint.onUpgrade(request, responseOrSocket, head);
    return true;
  }

  /**
   * If the app has no upgrade listener, it gets the upgrade as a plain request, as it would without the node. Java and curl offer
   * HTTP/2 with such upgrades. Returns false if the app has a listener.
   */
  #passOnAsRequest(request: IncomingMessage, socket: Socket, head: Buffer): boolean {
    if (this.#server.listeners('upgrade').some((listener) => listener !== ignore)) return false;
    const lines = [`${request.method} ${request.url} HTTP/${request.httpVersion}`];
    for (let i = 0; i < request.rawHeaders.length; i += 2) {
      const name = request.rawHeaders[i]!;
      if (name.toLowerCase() !== 'upgrade') lines.push(`${name}: ${request.rawHeaders[i + 1]}`);
    }
    // Node parses the request again, now without its Upgrade header
    socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]));
    this.#server.emit(hasTls(this.#server) ? 'secureConnection' : 'connection', socket);
    return true;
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

function ignore(): void {}
