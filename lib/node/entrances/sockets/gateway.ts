/**
 * `/v1/socket/NAME`: opens byte streams to the addresses in the option `sockets`, and forwards a client that resumes
 * one to the node that holds it. This folder is only loaded if that option is set.
 *
 * A *socket* is such a stream between a client and a *service*, the TCP server at one of those addresses. A *tunnel* is
 * this node's side of an open socket. A resumable socket sends its bytes in *packets* over a *carrier*, which is a
 * WebSocket or HTTP requests. If the carrier breaks, the tunnel stays open for the client's next one.
 */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import type { ServerOptions, WebSocketServer } from 'ws';
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeOptions } from '../../../config/options.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import {
  type PacketHead,
  SERVICE_FAILED,
  SOCKET_LOST,
  SOCKET_SUBPROTOCOL,
  type SocketClose,
} from '../../../wire/client/socket-stream.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Credentials } from '../../access/auth/authenticator.js';
import { credentialsFrom } from '../../access/auth/credentials.js';
import { connectionLimits, descriptorLimit } from '../../process/net/descriptors.js';
import { ClientSocket } from '../connections/client-socket.js';
import { announcedBytes } from '../http/request.js';
import { noSuchSocket } from '../http/respond.js';
import { exchange, type FindTunnel, PACKET_BYTES_MAX, readPacketBody, WebSocketCarrier } from './carriers.js';
import { FORWARDED, Forwarder } from './forwarder.js';
import { splitFrames } from './frame-splitter.js';
import { PlainTunnel } from './plain-tunnel.js';
import { ResumableTunnel } from './resumable-tunnel.js';
import { type RightsContext, SocketRights } from './rights.js';
import { dial, loadServices, type Service, watchForTls } from './service.js';
import { closeFor, LINGER_MS, NODE_LEAVES, type Tunnel, type TunnelContext, type TunnelParts } from './tunnel.js';

const CONNECT_TIMEOUT_MS = 5_000;

export interface GatewayContext extends RightsContext, TunnelContext {
  readonly options: NodeOptions;
}

export interface GatewayPorts {
  /** Creates a server with the limits and the error answers of the node's other WebSockets. */
  createServer(options: ServerOptions): WebSocketServer;
  tls(): ConnectionOptions;
  warn(text: string): void;
}

/** A request or an upgrade at `/v1/socket/NAME`. */
export interface SocketCall {
  readonly request: IncomingMessage;
  readonly name: string;
  readonly query: URLSearchParams;
}

class ServiceUnreachable extends HalodError {}

export class SocketGateway {
  readonly #context: GatewayContext;
  readonly #ports: GatewayPorts;
  readonly #services: ReadonlyMap<string, Service>;
  readonly #forwarder: Forwarder;
  readonly #plainServer: WebSocketServer;
  readonly #resumableServer: WebSocketServer;
  readonly #tunnels = new Set<Tunnel>();
  readonly #resumableByKey = new Map<string, ResumableTunnel>();
  readonly #descriptorsMax = connectionLimits(descriptorLimit()).clients;
  #serviceConnections = 0;
  #isStopped = false;

  /** @throws OptionError if a file that the option `sockets` names cannot be used */
  static async create(context: GatewayContext, ports: GatewayPorts): Promise<SocketGateway> {
    return new SocketGateway(context, ports, await loadServices(context.options.sockets));
  }

  private constructor(context: GatewayContext, ports: GatewayPorts, services: ReadonlyMap<string, Service>) {
    this.#context = context;
    this.#ports = ports;
    this.#services = services;
    this.#forwarder = new Forwarder(context, ports.tls);
    const options = { WebSocket: ClientSocket, autoPong: false };
    // ws accepts the first subprotocol that the client offers; what it means is between the client and the service
    const plain = { ...options, maxPayload: LIMITS.clientFrameBytesMax, closeTimeout: LINGER_MS };
    this.#plainServer = ports.createServer(plain);
    this.#resumableServer = ports.createServer({ ...options, maxPayload: PACKET_BYTES_MAX });
  }

  /** Rejects with a HalodError if the upgrade must be refused. */
  async onUpgrade(call: SocketCall, socket: Duplex, head: Buffer): Promise<void> {
    const { request, name, query } = call;
    const isResumable = request.headers['sec-websocket-protocol'] === SOCKET_SUBPROTOCOL;
    if (!isResumable) {
      const parts = await this.#open(call, credentialsFrom(request, query));
      const ws = upgrade(this.#plainServer, request, socket, splitFrames(socket, head));
      if (ws !== null) return void new PlainTunnel(parts, ws);
      parts.service.destroy();
      return parts.allowance.release();
    }
    const holder = this.#otherHolder(call);
    // counted like a poll, because resuming a socket must not use up the rate of new connections
    const allowance = this.#context.quotas.connect(request, 'poll');
    if (socket.destroyed) return allowance.release();
    socket.once('close', () => allowance.release());
    if (holder !== null) return this.#forwarder.upgrade(holder, name, request, socket, head);
    const ws = upgrade(this.#resumableServer, request, socket, head);
    if (ws !== null) new WebSocketCarrier(ws, allowance, this.#finderFor(call), this.#context);
  }

  /** Answers a packet with a packet. @throws HalodError */
  async onRequest(call: SocketCall, response: ServerResponse): Promise<void> {
    const { request, name } = call;
    const { quotas } = this.#context;
    await quotas.waitForTurn(request);
    quotas.chargeAddress(request, announcedBytes(request));
    const body = await readPacketBody(request);
    const holder = this.#otherHolder(call);
    const packet = await (holder === null
      ? exchange(body, response, this.#finderFor(call))
      : this.#forwarder.exchange(holder, name, body, abortOnEarlyClose(response)));
    if (response.headersSent) return;
    response.writeHead(200, {
      'content-type': 'application/octet-stream',
      'content-length': packet.length,
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
    });
    response.end(packet);
  }

  get tunnels(): ReadonlySet<Tunnel> {
    return this.#tunnels;
  }

  stop(): void {
    this.#isStopped = true;
    for (const tunnel of this.#tunnels) tunnel.close(NODE_LEAVES);
    this.#forwarder.stop();
  }

  /** The node to forward to; null if the socket is new, is held here, or its holder is gone. @throws HalodError */
  #otherHolder({ request, name, query }: SocketCall): Member | null {
    const { core } = this.#context;
    const id = query.get('node');
    if (id === null || id === core.id) return null;
    if (request.headers[FORWARDED] !== undefined) throw new HalodError('moved', 'another node holds this socket');
    // throws for an unknown name, which must not be forwarded
    this.#serviceNamed(name);
    if (this.#isStopped) throw plainError('draining');
    // a node that is starting may not know the holder yet
    if (core.state === 'starting') throw plainError('starting');
    const member = core.membership.get(id as NodeId);
    return member !== undefined && isLive(member) ? member : null;
  }

  #finderFor(call: SocketCall): FindTunnel {
    return async ({ head }) => {
      const node = call.query.get('node');
      if (head.key === undefined && node === null) return this.#openResumable(call, head);
      // a forwarded request has neither the origin nor the address of its client, so it must not open a socket
      if (head.key === undefined) return closeFor(new HalodError('bad-request', 'with node, a packet needs a key'));
      const holder = this.#context.core.membership.get(node as NodeId);
      const lost: SocketClose = [SOCKET_LOST, 'the node that held this socket has died, or no longer has it'];
      return this.#resumableByKey.get(head.key) ?? (holder?.state === 'left' ? NODE_LEAVES : lost);
    };
  }

  async #openResumable(call: SocketCall, { token }: PacketHead): Promise<ResumableTunnel | SocketClose> {
    try {
      const credentials = { ...credentialsFrom(call.request, call.query), ...(token && { token }) };
      return new ResumableTunnel(await this.#open(call, credentials), this.#resumableByKey);
    } catch (error) {
      if (error instanceof ServiceUnreachable) return [SERVICE_FAILED, error.message];
      return closeFor(this.#context.boundary.handleError(error));
    }
  }

  /** Connects to the service, once the client is known to be allowed. @throws HalodError */
  async #open({ request, name }: SocketCall, credentials: Credentials): Promise<TunnelParts> {
    const context = this.#context;
    this.#checkServing();
    const address = this.#serviceNamed(name);
    const allowance = context.quotas.connect(request, 'connection');
    let service: Socket | undefined;
    try {
      const rights = await SocketRights.obtain(name, credentials, request, context);
      allowance.admit(rights.access, 'connection');
      service = await this.#connect(name, address);
      // the node's state and the client's rights may have changed meanwhile
      this.#checkServing();
      rights.check();
      return { service, rights, allowance, context, tunnels: this.#tunnels };
    } catch (error) {
      service?.destroy();
      allowance.release();
      throw error;
    }
  }

  async #connect(name: string, address: Service): Promise<Socket> {
    const { host, port, isTls } = address;
    const { stats } = this.#context;
    // `stats.sockets` counts the connections that the node has accepted
    if (stats.sockets + this.#serviceConnections >= this.#descriptorsMax) throw this.#context.core.balance.refusal();
    const { socket: service, readyEvent } = dial(address);
    this.#serviceConnections++;
    service.once('close', () => this.#serviceConnections--);
    const timer = setTimeout(() => service.destroy(new Error('it does not answer')), CONNECT_TIMEOUT_MS);
    try {
      await once(service, readyEvent);
      const warning = `--socket ${name}: the service broke off at the first bytes; if it expects TLS, write tls://${host}:${port}`;
      if (!isTls) watchForTls(service, () => this.#ports.warn(warning));
      return service;
    } catch (error) {
      stats.tunnelFailures++;
      // only the operator may learn the address
      this.#ports.warn(
        `--socket ${name}: cannot connect to ${host} port ${port}: ${describeConnectError(error as NodeJS.ErrnoException)}`,
      );
      throw new ServiceUnreachable('unavailable', `the service behind the socket ${name} cannot be reached`);
    } finally {
      clearTimeout(timer);
    }
  }

  /** @throws HalodError `not-found` */
  #serviceNamed(name: string): Service {
    const address = this.#services.get(name);
    if (address === undefined) throw noSuchSocket(name);
    return address;
  }

  /** A socket cannot move, so a node that is about to leave opens none. @throws HalodError */
  #checkServing(): void {
    const { state } = this.#context.core;
    if (state !== 'serving' || this.#isStopped) throw plainError(state === 'starting' ? 'starting' : 'draining');
  }
}

function describeConnectError({ code = '', message, syscall }: NodeJS.ErrnoException): string {
  if (/SELF_SIGNED|UNABLE_TO_(?:GET|VERIFY)/.test(code)) return `${message}; name its authority with ?ca=FILE`;
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER') return 'it does not speak TLS';
  return syscall === undefined ? message || code : code;
}

/** Null if the client has gone, or if its handshake was invalid and has been refused. ws calls back synchronously. */
function upgrade(server: WebSocketServer, request: IncomingMessage, socket: Duplex, head: Buffer): ClientSocket | null {
  let upgraded: ClientSocket | null = null;
  server.handleUpgrade(request, socket, head, (ws) => {
    upgraded = ws as ClientSocket;
  });
  return upgraded;
}

function abortOnEarlyClose(response: ServerResponse): AbortSignal {
  const abort = new AbortController();
  response.once('close', () => response.writableEnded || abort.abort());
  return abort.signal;
}
