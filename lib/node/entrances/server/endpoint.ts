/**
 * Handles the requests and upgrades of one port, on the node's own server or on an app's. Until the node is ready, they wait.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { type ServerOptions, WebSocketServer } from 'ws';
import { HalodError } from '../../../base/errors.js';
import { frameBytesMaxOf, LIMITS } from '../../../base/limits.js';
import { PEER_PATH, PEER_SUBPROTOCOL } from '../../../wire/peer/handshake.js';
import type { PeerLinks } from '../../peers/links/peer-links.js';
import { addressOf } from '../../peers/links/unproven-links.js';
import { NewConnections } from '../../process/net/new-connections.js';
import { readTarget } from '../../process/net/target.js';
import { NEW_LINK_PAYLOAD_MAX, rememberSocket } from '../../process/net/ws-internals.js';
import { keepTlsWritesShort } from '../../process/tls/short-writes.js';
import { ClientSocket } from '../connections/client-socket.js';
import type { SocketKeeper } from '../connections/sockets.js';
import { Pipelining } from '../http/pipelining.js';
import { destroy, endWithTimeout, noSuchSocket, rawError } from '../http/respond.js';
import { joinSmallChunks } from '../http/small-chunks.js';
import type { ClientConnection } from '../pipeline/connection.js';
import { checkServing } from '../pipeline/serving.js';
import { HALOD_PROTOCOL } from '../protocols/halod.js';
import { Router, type RouterContext, type Scope, type ServedProtocol } from '../routes/router.js';
import type { GatewayContext, SocketGateway } from '../sockets/gateway.js';
import type { WebSocketContext } from '../transports/websocket.js';
import type { FastPathContext } from './fast-path.js';
import { type FastPathRequests, LastAnswers } from './last-answers.js';

/** The most fragments and chunks that a WebSocket may buffer. Each needs extra memory, however small it is. */
const FRAGMENTS_MAX = 256;
const CHUNKS_MAX = 4_096;
const CLOSE_TIMEOUT_MS = 5_000;
/** Below this path are the tunnels of `--socket`: byte streams between clients and TCP services. */
const TUNNEL_PATH = '/v1/socket/';
/** Monitoring must get an answer even without room for more clients. */
const MONITORING_PATHS = /^\/(?:livez|readyz|metrics)\b/;

export interface ServerContext extends RouterContext, WebSocketContext, FastPathContext, GatewayContext {
  /** Keeps the next turns short, because more connections may be waiting. */
  onConnectionAccepted(): void;
}

/** What the endpoint needs from the server that has the port. */
export interface EndpointPorts {
  readonly keeper: SocketKeeper;
  readonly fastPath?: FastPathRequests;
  /** False if the port cannot make room for another connection. */
  hasRoom(): boolean;
  /** Whether connections have passed `newcomers` before their first request, as they do for a TLS handshake. */
  hasQueued(): boolean;
  /** @throws HalodError if the sender may not connect as a node */
  checkNode?(request: IncomingMessage): void;
}

interface EndpointParts {
  readonly context: ServerContext;
  readonly links: Pick<PeerLinks, 'accept'>;
  readonly router: Router;
  readonly gateway: SocketGateway | null;
}

export class HttpEndpoint {
  readonly lastAnswers: LastAnswers;
  readonly newcomers = new NewConnections(() => this.onConnectionAccepted());
  readonly #pipelining = new Pipelining();
  readonly #ports: EndpointPorts;
  /** By path. */
  readonly #protocols = new Map<string, { readonly protocol: ServedProtocol; readonly server: WebSocketServer }>();
  readonly #peerServer: WebSocketServer;
  /** null until the node knows its address. */
  #parts: EndpointParts | null = null;
  /** Requests that arrived before the node was ready; null once it is. */
  #earlyRequests: (() => void)[] | null = [];

  constructor(ports: EndpointPorts) {
    this.#ports = ports;
    this.lastAnswers = new LastAnswers(ports.fastPath);
    this.addProtocol(HALOD_PROTOCOL);
    this.#peerServer = createWebSocketServer({
      // raised once the link is up
      maxPayload: NEW_LINK_PAYLOAD_MAX,
      handleProtocols: (offered) => (offered.has(PEER_SUBPROTOCOL) ? PEER_SUBPROTOCOL : false),
    });
  }

  /** Accepts WebSockets at the protocol's path. Call it before `prepare`. */
  addProtocol(protocol: ServedProtocol): void {
    const server = createWebSocketServer({
      maxPayload: LIMITS.clientFrameBytesMax,
      WebSocket: ClientSocket,
      autoPong: false,
      handleProtocols: (offered) => chooseSubprotocol(offered, protocol),
    });
    this.#protocols.set(protocol.path, { protocol, server });
  }

  /** @throws Error if files that are to be served cannot be read */
  async prepare(
    context: ServerContext,
    links: Pick<PeerLinks, 'accept'>,
    scope: Scope = 'all',
    gateway: SocketGateway | null = null,
  ): Promise<void> {
    const maxPayload = frameBytesMaxOf(context.options);
    const maxFragments = FRAGMENTS_MAX * (maxPayload / LIMITS.clientFrameBytesMax);
    for (const { server } of this.#protocols.values()) Object.assign(server.options, { maxPayload, maxFragments });
    const protocols = Array.from(this.#protocols.values(), ({ protocol }) => protocol);
    const router = new Router(context, scope, gateway, this.#ports.keeper, protocols);
    this.#parts = { context, links, gateway, router };
    await router.files.check();
  }

  /** Null until requests are answered. */
  get context(): ServerContext | null {
    return this.#earlyRequests === null ? this.#parts!.context : null;
  }

  /** Starts answering requests, beginning with those that have waited. */
  serve(): void {
    const early = this.#earlyRequests ?? [];
    this.#earlyRequests = null;
    for (const answer of early) answer();
  }

  /** Keeps the next turns short, because more connections may be waiting. */
  onConnectionAccepted(): void {
    this.newcomers.onConnectionAccepted();
    this.context?.onConnectionAccepted();
  }

  onRequest(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#pipelining.admits(response)) return;
    // `release` makes this connection the last to be closed for room; a pipelined request has no socket yet, and does not count
    if (response.socket !== null) this.#ports.keeper.release(request.socket);
    keepTlsWritesShort(request.socket);
    joinSmallChunks(request);
    this.lastAnswers.onRequest(request, response);
    const isAdmitted = this.#ports.hasRoom() || MONITORING_PATHS.test(request.url ?? '');
    this.#whenServing(() => this.#parts!.router.handle(request, response, isAdmitted));
  }

  onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', destroy);
    this.#ports.keeper.release(request.socket);
    const upgrade = (): void => this.#upgradeOrRefuse(request, socket, head);
    this.#whenServing(() => {
      const { quotas } = this.#parts!.context;
      // addresses share the event loop fairly, but `runInTurn` would count all nodes in a private network as one
      if (request.url?.startsWith(PEER_PATH)) return quotas.turnBudget.run(addressOf(request), upgrade);
      if (this.#ports.hasQueued() || !this.#ports.hasRoom()) return quotas.runInTurn(request, upgrade);
      const source = quotas.addressOf(request);
      this.newcomers.add(socket, { source, isUrgent: source === '' }, upgrade);
    });
  }

  #whenServing(answer: () => void): void {
    if (this.#earlyRequests === null) answer();
    else this.#earlyRequests.push(answer);
  }

  #upgradeOrRefuse(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    try {
      this.#upgrade(request, socket, head);
    } catch (error) {
      this.#refuse(socket, error);
    }
  }

  #refuse(socket: Duplex, error: unknown): void {
    const { stats, boundary } = this.#parts!.context;
    stats.httpErrors++;
    endWithTimeout(socket, rawError(boundary.handleError(error)));
  }

  /** A tunnel has no session, but counts towards the limit of clients. @throws HalodError `too-many` */
  #countAsClient({ socket }: IncomingMessage): void {
    const { balance } = this.#parts!.context.core;
    if (balance.isFull) throw balance.refusal();
    if (socket.destroyed) return;
    this.#ports.keeper.keep(socket);
    const removeClient = balance.addClientWithoutSession();
    socket.once('close', removeClient);
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { context, links, gateway } = this.#parts!;
    const target = readTarget(request.url ?? '/');
    if (target.path === PEER_PATH) {
      this.#ports.checkNode?.(request);
      // only browsers send an origin, and a web page is not a node
      if (request.headers.origin !== undefined) throw new HalodError('forbidden', 'this path is for other nodes');
      this.#peerServer.handleUpgrade(request, socket, head, (ws) => {
        socket.off('error', destroy);
        this.#ports.keeper.keep(request.socket);
        links.accept(ws, request);
      });
      return;
    }
    keepTlsWritesShort(socket);
    const tunnelName = target.path.startsWith(TUNNEL_PATH) ? target.path.slice(TUNNEL_PATH.length) : null;
    const registered = this.#protocols.get(target.path);
    if (registered === undefined && tunnelName === null) throw new HalodError('not-found', 'WebSockets are at /v1/ws');
    if (!this.#ports.hasRoom()) throw context.core.balance.refusal();
    context.origins.check(request);
    if (tunnelName !== null) {
      if (gateway === null) throw noSuchSocket(tunnelName);
      this.#countAsClient(request);
      const upgraded = gateway.onUpgrade({ request, name: tunnelName, query: target.query }, socket, head);
      return void upgraded.catch((error: unknown) => this.#refuse(socket, error));
    }
    checkServing(context);
    const { protocol, server } = registered!;
    const connect = protocol.admit(request, target, context);
    const allowance = context.quotas.connect(request, 'connection');
    let connection: ClientConnection | undefined;
    // the answer to the handshake and the first messages share one write
    socket.cork();
    server.handleUpgrade(request, socket, head, (ws) => {
      socket.off('error', destroy);
      rememberSocket(ws, socket);
      connection = connect({ ws: ws as ClientSocket, allowance, keeper: this.#ports.keeper, context });
    });
    connection?.flush();
    socket.uncork();
    // `handleUpgrade` has already called back, unless it refused the handshake
    if (connection === undefined) return allowance.release();
    // measure again, because `flush` has counted the corked bytes as the backlog of a slow client
    context.backlog.update(connection);
  }
}

export function createWebSocketServer(options: ServerOptions): WebSocketServer {
  const commonOptions = {
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxFragments: FRAGMENTS_MAX,
    maxBufferedChunks: CHUNKS_MAX,
    closeTimeout: CLOSE_TIMEOUT_MS,
  };
  return new WebSocketServer({ ...commonOptions, ...options }).on('wsClientError', onBadHandshake);
}

/**
 * The first subprotocol in the client's order that both sides know. Returns the constant, because ws would keep the client's
 * string in memory for each connection.
 */
function chooseSubprotocol(offered: ReadonlySet<string>, { subprotocols }: ServedProtocol): string | false {
  for (const name of offered) {
    const known = subprotocols.find((subprotocol) => subprotocol === name);
    if (known !== undefined) return known;
  }
  return false;
}

/** Answers with JSON, where ws would send HTML. */
function onBadHandshake(error: Error, socket: Duplex): void {
  const refusal = new HalodError('bad-request', `invalid WebSocket handshake: ${error.message}`);
  // RFC 6455 requires the header if the client asked for another version
  endWithTimeout(socket, rawError(refusal, 'Sec-WebSocket-Version: 13'));
}
