/**
 * Proxies a client's packets to the holder of its socket, which is the node connected to the service. It uses separate
 * connections, so that a busy socket does not delay the links between nodes. A packet's key is its only credential.
 */
import http, { type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { ERRORS, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { Core } from '../../../core/core.js';
import { POLL_WAIT_MS, SOCKET_SUBPROTOCOL } from '../../../wire/client/socket-stream.js';
import type { NodeId } from '../../../wire/ids.js';
import { endWithTimeout } from '../http/respond.js';
import { readPacketBody } from './carriers.js';

/** Marks a request from another node, which is never forwarded again. */
export const FORWARDED = 'halod-forwarded';
/** The workers of an app share one port, so it may take many connections to reach the right one. */
const TRIES_PER_NODE_AT_URL = 8;
const KEEP_ALIVE_MS = 30_000;

interface ForwarderContext {
  readonly core: Core;
}

interface Answer {
  readonly response: IncomingMessage;
  /** Present after an upgrade. */
  readonly socket?: Socket;
}

export class Forwarder {
  readonly #context: ForwarderContext;
  readonly #tls: () => ConnectionOptions;
  /** One for each node, because a connection to a shared port leads to only one of its workers. */
  readonly #agents = new Map<NodeId, http.Agent>();

  constructor(context: ForwarderContext, tls: () => ConnectionOptions) {
    this.#context = context;
    this.#tls = tls;
  }

  /** Resolves with the holder's packet. @throws HalodError `unavailable` */
  async exchange(holder: Member, name: string, packet: Buffer, signal: AbortSignal): Promise<Buffer> {
    const headers = { 'content-type': 'application/octet-stream' };
    const timeout = POLL_WAIT_MS + LIMITS.handshakeMs;
    const { response } = await this.#sendToHolder(holder, name, { method: 'POST', headers, timeout, signal }, packet);
    return readPacketBody(response);
  }

  /** Connects the client's WebSocket to the holder. @throws HalodError `unavailable` */
  async upgrade(holder: Member, name: string, request: IncomingMessage, client: Duplex, head: Buffer): Promise<void> {
    const headers: OutgoingHttpHeaders = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-key': request.headers['sec-websocket-key'] ?? '',
      'sec-websocket-version': request.headers['sec-websocket-version'] ?? '',
      'sec-websocket-protocol': SOCKET_SUBPROTOCOL,
    };
    const { response, socket } = await this.#sendToHolder(holder, name, { headers, timeout: LIMITS.handshakeMs });
    if (socket === undefined) {
      response.destroy();
      throw unreachable();
    }
    socket.setTimeout(0).setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    const lines = Object.entries(response.headers).map(([header, value]) => `${header}: ${value}\r\n`);
    client.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`);
    socket.write(head);
    client.pipe(socket).pipe(client);
    socket.on('error', () => socket.destroy()).once('close', () => endWithTimeout(client));
    client.once('close', () => endWithTimeout(socket));
    if (client.destroyed) socket.destroy();
  }

  /** Ends the requests that are under way, so that their clients use another node. */
  stop(): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }

  async #sendToHolder(holder: Member, name: string, options: http.RequestOptions, body?: Buffer): Promise<Answer> {
    const { id, record } = holder;
    const url = `${record.url}/v1/socket/${name}?node=${encodeURIComponent(id)}`;
    const headers = { ...options.headers, [FORWARDED]: '1' };
    const request = { ...this.#tls(), ...options, headers, agent: this.#agentFor(holder) };
    const triesMax = TRIES_PER_NODE_AT_URL * Math.max(1, this.#context.core.membership.countAtUrlOf(id));
    for (let tries = 0; tries < triesMax; tries++) {
      const answer = await send(url, request, body).catch(() => undefined);
      if (answer === undefined) break;
      if (answer.socket !== undefined || answer.response.statusCode === 200) return answer;
      // this also closes the connection, so that the next one may lead to another worker
      answer.response.destroy();
      if (answer.response.statusCode !== ERRORS.moved.status) break;
    }
    throw unreachable();
  }

  #agentFor({ id, record }: Member): http.Agent {
    const known = this.#agents.get(id);
    if (known !== undefined) return known;
    // before adding an agent, delete those of nodes that are gone
    for (const [other, agent] of this.#agents) {
      const member = this.#context.core.membership.get(other);
      if (member !== undefined && isLive(member)) continue;
      agent.destroy();
      this.#agents.delete(other);
    }
    const agent = new (moduleFor(record.url).Agent)({ keepAlive: true });
    this.#agents.set(id, agent);
    return agent;
  }
}

function moduleFor(url: string): typeof http | typeof https {
  return /^https:/i.test(url) ? https : http;
}

function send(url: string, options: http.RequestOptions, body: Buffer | undefined): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const request = moduleFor(url).request(url, options, (response) => resolve({ response }));
    request.on('upgrade', (response, socket, head) => {
      socket.unshift(head);
      resolve({ response, socket });
    });
    request.on('timeout', () => request.destroy()).on('error', reject);
    request.end(body);
  });
}

function unreachable(): HalodError {
  return new HalodError('unavailable', 'the node that holds this socket cannot be reached now; try again');
}
