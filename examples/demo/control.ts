/**
 * A small HTTP server on loopback, through which the page sets the load, and adds, drains and kills nodes. It requires a key
 * that is only in the address printed by the demo, because any other page open in the same browser can reach the server too.
 * It also passes on the page from any node that is up, so that the printed address outlives each node.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

const NODE_TIMEOUT_MS = 5_000;

export interface ControlActions {
  /** URLs of the nodes that are up. */
  urls(): readonly string[];
  add(): void;
  drain(node: number): void;
  kill(node: number): void;
  /** Sets the number of users; the message rate grows with it. */
  setUsers(users: number): void;
}

export interface ControlServer {
  readonly port: number;
  readonly key: string;
  close(): void;
}

export async function startControl(actions: ControlActions): Promise<ControlServer> {
  const key = randomBytes(18).toString('base64url');
  const server: Server = createServer((request, response) => {
    if (request.method === 'GET') return void passOn(request, response, actions.urls());
    response.setHeader('access-control-allow-origin', '*');
    response.setHeader('access-control-allow-headers', 'authorization');
    if (request.method === 'OPTIONS') {
      response.writeHead(204).end();
      return;
    }
    const [status, text] = act(request, key, actions);
    response.writeHead(status, { 'content-type': 'text/plain; charset=utf-8' }).end(text);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { port: (server.address() as AddressInfo).port, key, close: () => void server.close() };
}

async function passOn(request: IncomingMessage, response: ServerResponse, nodes: readonly string[]): Promise<void> {
  // another site may have pointed its own name at this address
  const isForThisServer = request.headers.host === `127.0.0.1:${request.socket.localPort}`;
  if (!isForThisServer || !request.url?.startsWith('/')) return void response.writeHead(403).end();
  for (const node of nodes) {
    try {
      const answer = await fetch(node + request.url, { signal: AbortSignal.timeout(NODE_TIMEOUT_MS) });
      const body = Buffer.from(await answer.arrayBuffer());
      const headers = [...answer.headers].filter(([name]) => /^content-(type|security-policy)$/.test(name));
      return void response.writeHead(answer.status, headers.flat()).end(body);
    } catch {
      // this node has just been killed
    }
  }
  response.writeHead(503).end('no node answers');
}

function act(request: IncomingMessage, key: string, actions: ControlActions): readonly [number, string] {
  if (!sameKey(request.headers.authorization ?? '', `Bearer ${key}`))
    return [401, 'Open the address that the demo printed.'];
  const match = /^\/(add|drain|kill|load)(?:\/(\d{1,6}))?$/.exec(request.url ?? '');
  if (request.method !== 'POST' || !match) return [404, 'no such action'];
  try {
    if (match[1] === 'add') actions.add();
    else if (match[1] === 'drain') actions.drain(Number(match[2]));
    else if (match[1] === 'load') actions.setUsers(Number(match[2]));
    else actions.kill(Number(match[2]));
    return [200, 'done'];
  } catch (error) {
    return [409, (error as Error).message];
  }
}

function sameKey(given: string, wanted: string): boolean {
  const a = Buffer.from(given);
  const b = Buffer.from(wanted);
  return a.length === b.length && timingSafeEqual(a, b);
}
