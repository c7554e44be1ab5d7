/** The node's own HTTP server. It closes connections that are idle, or that send a request too slowly. */
import { createServer, type Server } from 'node:http';
import { type AddressInfo, createServer as createNetServer, type Server as NetServer, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { bindAddress, listenUrl } from '../../process/net/listen-url.js';
import type { Stats } from '../../process/stats.js';
import type { Certificate } from '../../process/tls/certificate.js';
import { TlsTerminator } from '../../process/tls/terminator.js';
import { Sockets } from '../connections/sockets.js';
import { endWithTimeout, rawError } from '../http/respond.js';
import { acceptBacklog } from './accept-backlog.js';
import { HttpEndpoint } from './endpoint.js';
import { FastPath } from './fast-path.js';
import { asksForWebSocket, decideUpgrades } from './upgrades.js';

export interface RequestTimeouts {
  readonly headersMs: number;
  readonly requestMs: number;
  /** How often these limits are checked. */
  readonly checkMs: number;
  /** Between two requests. */
  readonly idleMs?: number;
}

type PortStats = Pick<Stats, 'sockets' | 'tlsHandshakes'>;

export const REQUEST_TIMEOUTS: RequestTimeouts = { headersMs: 10_000, requestMs: 30_000, checkMs: 5_000 };
const SILENCE_TIMEOUT_MS = 120_000;
const FAST_PATH_WAIT_MS = 1_000;
const HEADERS_MAX = 100;
const HEADER_BYTES_MAX = 16 * 1024;
/** With Node's default mark, a request that waits would hold two chunks of its body instead of one. */
const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, highWaterMark: 16 * 1024 } as const;

export class HttpListener {
  readonly #httpServer: Server;
  /** Accepts the connections. The HTTP server only gets those that `#fastPath` hands over. */
  #netServer: NetServer = createNetServer(SOCKET_OPTIONS, (socket) => this.#accept(socket));
  readonly #stats: PortStats;
  readonly #sockets: Sockets;
  readonly #fastPath: FastPath;
  readonly endpoint: HttpEndpoint;
  #tls: TlsTerminator | null = null;
  /** Requests that wait until the port is closed; null unless it is being closed. */
  #waitingForClose: (() => void)[] | null = null;

  constructor(stats: PortStats, timeouts: RequestTimeouts) {
    this.#stats = stats;
    this.#httpServer = createServer({
      headersTimeout: timeouts.headersMs,
      requestTimeout: timeouts.requestMs,
      connectionsCheckingInterval: timeouts.checkMs,
      keepAliveTimeout: timeouts.idleMs,
      maxHeaderSize: HEADER_BYTES_MAX,
    });
    // closes connections that do not read an answer, or send nothing; streams and polls have their own timeouts
    this.#httpServer.timeout = SILENCE_TIMEOUT_MS;
    this.#httpServer.maxHeadersCount = HEADERS_MAX;
    this.#sockets = new Sockets(stats);
    this.#fastPath = new FastPath({
      keeper: this.#sockets,
      idleMs: this.#httpServer.keepAliveTimeout,
      handOverAfterMs: Math.min(FAST_PATH_WAIT_MS, timeouts.checkMs),
      context: () => (this.#waitingForClose === null ? this.endpoint.context : null),
      onUpgrade: (request, socket, head) => this.endpoint.onUpgrade(request, socket, head),
      handOver: (socket) => this.#httpServer.emit('connection', socket),
    });
    this.endpoint = new HttpEndpoint({
      keeper: this.#sockets,
      fastPath: this.#fastPath,
      // `Sockets` makes room by closing another connection
      hasRoom: () => true,
      hasQueued: () => this.#tls !== null,
      checkNode: ({ socket }) => this.#tls?.checkNodeCertificate(socket),
    });
    this.#httpServer.on('clientError', (error, socket) => {
      const isAnswerPending = this.#waitingForClose !== null || this.endpoint.lastAnswers.owesAnswer(socket as Socket);
      onClientError(error, socket, isAnswerPending);
    });
    this.#httpServer.on('request', (request, response) => {
      if (this.#waitingForClose === null) this.endpoint.onRequest(request, response);
      else this.#waitingForClose.push(() => this.endpoint.onRequest(request, response));
    });
    this.#httpServer.on('upgrade', (request, socket, head) => this.endpoint.onUpgrade(request, socket, head));
    decideUpgrades(this.#httpServer, asksForWebSocket);
  }

  /** Resolves with the listener's URL. Rejects if the port is taken. */
  listen(host: string, port: number, certificate: Certificate | null = null): Promise<string> {
    if (certificate !== null) {
      this.#tls = new TlsTerminator(certificate, {
        stats: this.#stats,
        newcomers: this.endpoint.newcomers,
        sockets: this.#sockets,
        onSecure: (socket) => this.#accept(socket),
      });
      this.#netServer = this.#tls.server;
    }
    const server = this.#netServer;
    return new Promise((resolve, reject) => {
      server.once('error', reject);
      // Node never calls back if the server is closed while it looks up the host
      server.once('close', () => reject(new Error('the node was closed before it listened')));
      // exclusive, because with `--workers` each process needs a port of its own
      server.listen({ port, host: bindAddress(host), exclusive: true, backlog: LIMITS.listenBacklog }, () => {
        server.off('error', reject);
        // only from this event on does the HTTP server check its time limits
        this.#httpServer.emit('listening');
        resolve(listenUrl(host, (server.address() as AddressInfo).port, certificate !== null));
      });
    });
  }

  /** Serves a connection that arrived at the port that all `--workers` share. */
  acceptSocket(socket: Duplex): void {
    this.#netServer.emit('connection', socket);
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket);
    if (this.#tls === null) this.endpoint.onConnectionAccepted();
    // despite its type, it may be any stream that `acceptSocket` was given, and the fast path needs a real socket
    if (socket instanceof Socket) this.#fastPath.accept(socket);
    else this.#httpServer.emit('connection', socket);
  }

  #closeIdle(): void {
    this.#httpServer.closeIdleConnections();
    this.#fastPath.closeIdle();
  }

  /**
   * Closes the port. The system resets the connections that still wait in its backlog, so these are accepted first.
   * Meanwhile requests wait, because each answer would make its client open the next connection.
   */
  async stopAccepting(): Promise<void> {
    if (this.#waitingForClose !== null) return;
    const delayed: (() => void)[] = [];
    this.#waitingForClose = delayed;
    await acceptBacklog(this.#netServer);
    this.#netServer.close();
    this.#closeIdle();
    this.#waitingForClose = null;
    for (const handle of delayed) handle();
  }

  /** Resolves when all connections are closed. Those that are still open are cut after a moment. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#netServer.close(() => resolve());
      this.#closeIdle();
      this.#httpServer.close();
      // give the last bytes time to arrive
      setTimeout(() => this.destroySockets(), 100).unref();
    });
  }

  destroySockets(): void {
    this.#tls?.destroyHandshakes();
    this.#sockets.destroyAll();
  }
}

/** Answers an invalid request, a header that is too large, or a request that takes too long. */
function onClientError(error: NodeJS.ErrnoException, socket: Duplex, isAnswerPending: boolean): void {
  // the client would take the error for the answer to an earlier request that is still being handled
  if (error.code === 'ECONNRESET' || !socket.writable || isAnswerPending) return void socket.destroy();
  endWithTimeout(socket, rawError(refusalOf(error)));
}

function refusalOf({ code, message }: NodeJS.ErrnoException): HalodError {
  // the client or this node was too slow, so the request itself may be valid
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT')
    return new HalodError('timeout', 'the request did not arrive in time; send it again');
  if (code === 'HPE_HEADER_OVERFLOW')
    return new HalodError('too-large', `the URL and the headers are longer than ${HEADER_BYTES_MAX} bytes`);
  return new HalodError('bad-request', `invalid HTTP request: ${code ?? message}`);
}
