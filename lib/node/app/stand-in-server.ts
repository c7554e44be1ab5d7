/**
 * The `server` of a shared node. It has no port, but stands for the real servers of the process and repeats their
 * requests. So the node can exist before the framework listens, and outlives a server that the framework replaces.
 */
import { EventEmitter } from 'node:events';
import { type IncomingMessage, Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { isMainThread } from 'node:worker_threads';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeOptions } from '../../config/options.js';
import type { ListeningServer } from '../disk/data-choice.js';
import { endWithTimeout } from '../entrances/http/respond.js';
import { type AppServer, hasTls } from '../entrances/server/embedding.js';
import { intercept, isBelow } from '../entrances/server/intercept.js';
import { hasNode } from '../entrances/server/server-mount.js';
import { listeningServers, mayHideServers, pendingResponses, probe, watchServers } from './find-servers.js';

/** For a lone node on a Unix socket, as under `nuxt dev`. It needs a URL, although no other node will use that. */
const NO_ADDRESS: AddressInfo = { address: '127.0.0.1', family: 'IPv4', port: 0 };

export class StandInServer extends Server {
  readonly #path: string;
  readonly #port: number | undefined;
  /** Each with a function that gives the path back to it. */
  readonly #servers = new Map<AppServer, () => void>();
  #address: AddressInfo | null = null;
  #stopWatching: (() => void) | undefined;
  #isReleased = false;

  /** With `port`, servers on other ports are left alone. */
  constructor(path: string, port: number | undefined) {
    super();
    this.#path = path;
    this.#port = port;
  }

  /** Call it once the node is mounted. Resolves at the app's first server, whose address becomes the node's. */
  watch({ seeds, advertise }: NodeOptions, warn: (text: string) => void): Promise<void> {
    return new Promise((resolve) => {
      const onServer = (server: AppServer): void => {
        if (this.#servers.has(server) || hasNode(server, this.#path)) return;
        const address = addressOf(server);
        if (this.#port !== undefined && address?.port !== this.#port) return;
        this.#add(server);
        if (this.#port === undefined && isToolServer(server)) return;
        if (!this.listening) {
          this.#address = address ?? (seeds.length === 0 ? NO_ADDRESS : null);
          // these are the properties from which a node learns the state, the requested port and the scheme of its server
          Object.defineProperty(this, 'listening', { value: true });
          Object.assign(this, { _connectionKey: (server as ListeningServer)._connectionKey });
          if (hasTls(server)) Object.assign(this, { setSecureContext: undefined });
          resolve();
        } else if (isOnAppPort(server) && address?.port !== this.#address?.port && advertise === '') {
          warn(
            `this node has the address of another server of the process; give sharedNode \`port: ${address?.port}\``,
          );
        }
      };
      this.#stopWatching = watchServers(onServer);
      const servers = listeningServers();
      for (const server of [...servers.filter(isOnAppPort), ...servers]) onServer(server);
      if (!this.listening && mayHideServers()) this.#searchHiddenServer(warn);
    });
  }

  #searchHiddenServer(warn: (text: string) => void): void {
    const isWaiting = (): boolean => !this.listening && !this.#isReleased;
    const port = this.#port ?? Number(process.env['PORT']);
    const knowsPort = Number.isInteger(port) && port > 0 && port < 2 ** 16;
    if (knowsPort) void probe(port, isWaiting);
    const advice = knowsPort
      ? `to start it at once, let the server accept connections at localhost:${port}`
      : 'to start it at once, set PORT or give sharedNode `port`';
    const text = `sharedNode has found no server yet; if yours already listens, the node starts with its first request; ${advice}`;
    setTimeout(() => isWaiting() && warn(text), TIMEOUTS.lastingMs).unref();
  }

  /** Gives the path back to the app. */
  release(): void {
    this.#isReleased = true;
    this.#stopWatching?.();
    for (const remove of this.#servers.values()) remove();
  }

  /** Bypasses the method of `http.Server`, which tracers replace. They would count each request of the app again. */
  override emit(event: string, ...args: unknown[]): boolean {
    return EventEmitter.prototype.emit.call(this, event, ...args);
  }

  override address(): AddressInfo | null {
    return this.#address;
  }

  get realServers(): AppServer[] {
    return [...this.#servers.keys()];
  }

  #add(server: AppServer): void {
    const stopIntercepting = intercept(
      server,
      this.#path,
      (...args) => Reflect.apply(this.emit, this, args),
      // a shutdown waits for the app's own requests
      (request, response) => this.emit('request', request, response),
    );
    const remove = (): void => {
      stopIntercepting();
      server.off('close', remove);
      this.#servers.delete(server);
    };
    server.on('close', remove);
    this.#servers.set(server, remove);
    for (const { req } of pendingResponses(server)) if (isBelow(this.#path, req)) askToRepeat(req);
  }
}

function addressOf(server: AppServer): AddressInfo | null {
  const address = server.address();
  return typeof address === 'string' ? null : address;
}

/**
 * A build may render pages through a server of its own, as Angular's does. No deployment or development server listens
 * like that: in a worker thread, on a port that the system picks, and without keeping the thread alive.
 */
function isToolServer(server: AppServer): boolean {
  // Node sets the internal `_unref` even before the server has a handle to ask
  const { _connectionKey: key, _unref: isUnreferenced } = server as ListeningServer & { readonly _unref?: boolean };
  return !isMainThread && isUnreferenced === true && key?.endsWith(':0') === true;
}

function isOnAppPort(server: AppServer): boolean {
  return addressOf(server)?.port === Number(process.env['PORT']);
}

/**
 * For a request that the framework took before it had loaded the node, and would answer with 404. The redirect bypasses
 * the response object, because the framework will still write to that.
 */
function askToRepeat({ socket, url }: IncomingMessage): void {
  const head = ['HTTP/1.1 307 Temporary Redirect', `Location: ${url}`, 'Content-Length: 0', 'Connection: close'];
  endWithTimeout(socket, `${head.join('\r\n')}\r\n\r\n`);
}
