/** Random HTTP requests, most of them almost valid, and bytes that are not HTTP. */
import type { Node } from '../../lib/node/node.js';
import { mutateBytes } from '../core/mutations.js';
import type { SeededRandom } from '../sim/world-random.js';
import { MemorySocket } from './memory-socket.js';
import { channel, messageToPublish } from './messages.js';
import type { FuzzTarget } from './target.js';
import { jsonOf, Values } from './values.js';

const CONNECTIONS = 8;
/** A client gives up on a request after this many turns. None is answered while a stream is open on the same connection. */
const WAIT_TURNS_MAX = 3;

const PATHS = [
  '/v1/publish',
  '/v1/subscribe',
  '/v1/poll',
  '/v1/history/',
  '/v1/presence/',
  '/v1/locate/',
  '/v1/cluster',
  '/v1/disconnect',
  '/v1/kick',
  '/v1/revoke',
  '/v1/ws',
  '/v1/peer',
  '/livez',
  '/readyz',
  '/console',
  '/',
] as const;

/** Fields in the bodies of calls that revoke access, except those that would revoke this target's own token. */
const FIELDS: Readonly<Record<string, readonly string[]>> = {
  '/v1/disconnect': ['user'],
  '/v1/kick': ['user', 'channel', 'for'],
  '/v1/revoke': ['id'],
};

const PARAMETERS = ['channel', 'user', 'token', 'after', 'limit', 'wait', 'relay', 'moves', 'presence'] as const;
const HEADERS = [
  'accept',
  'authorization',
  'connection',
  'content-type',
  'expect',
  'host',
  'if-none-match',
  'last-event-id',
  'origin',
  'sec-websocket-protocol',
  'transfer-encoding',
  'upgrade',
  'x-forwarded-for',
] as const;

interface Client {
  readonly socket: MemorySocket;
  /** What `socket.chunksWritten` was before the last request. If it has grown, the request has been answered. */
  chunksBefore: number;
  turnsWaited: number;
}

export class HttpTarget implements FuzzTarget {
  readonly name = 'requests';
  readonly #node: Node;
  readonly #random: SeededRandom;
  readonly #values: Values;
  readonly #credentials: readonly string[];
  readonly #clients: (Client | null)[] = new Array<Client | null>(CONNECTIONS).fill(null);

  constructor(node: Node, random: SeededRandom, apiKey: string, token: string) {
    this.#node = node;
    this.#random = random;
    this.#values = new Values(random);
    this.#credentials = [`authorization: Bearer ${apiKey}\r\n`, `authorization: Bearer ${token}\r\n`, ''];
  }

  prepare(): void {
    for (let i = 0; i < CONNECTIONS; i++) {
      const client = this.#freeClient(i);
      if (client === null) continue;
      client.chunksBefore = client.socket.chunksWritten;
      client.turnsWaited = 0;
      const request = this.#request();
      client.socket.prepare(this.#random.chance(0.05) ? mutateBytes(request, this.#random) : request);
    }
  }

  send(): number {
    return this.#clients.filter((client) => client?.socket.deliver()).length;
  }

  close(): void {
    for (const client of this.#clients) client?.socket.destroy();
  }

  /** Returns a client that can send a request, or null while its previous request may still be answered. */
  #freeClient(i: number): Client | null {
    const client = this.#clients[i];
    if (client && !client.socket.isClosing && !client.socket.destroyed) {
      if (client.socket.chunksWritten > client.chunksBefore) return client;
      if (++client.turnsWaited < WAIT_TURNS_MAX) return null;
    }
    client?.socket.destroy();
    const socket = new MemorySocket();
    this.#node.acceptSocket(socket);
    const fresh = { socket, chunksBefore: 0, turnsWaited: 0 };
    this.#clients[i] = fresh;
    return fresh;
  }

  #request(): Buffer {
    const random = this.#random;
    const path = random.pick(PATHS);
    const fields = FIELDS[path];
    const isPost = path === '/v1/publish' || fields !== undefined;
    const method = random.chance(0.95) ? (isPost ? 'POST' : 'GET') : random.pick(['HEAD', 'OPTIONS', 'PUT', 'POST']);
    const rest = path.endsWith('/') && path !== '/' ? encode(channel(this.#values)) : '';
    const host = random.chance(0.98) ? '127.0.0.1' : this.#headerValue();
    const header = (): string => `${random.pick(HEADERS)}: ${this.#headerValue()}\r\n`;
    const headers = Array.from({ length: random.below(3) }, header);
    const body = !isPost ? '' : fields === undefined ? this.#publishBody() : this.#bodyWith(fields);
    const length = isPost ? `content-length: ${Buffer.byteLength(body)}\r\n` : '';
    const firstLine = `${method} ${path}${rest}${this.#query()} HTTP/1.1\r\n`;
    const credentials = random.pick(this.#credentials);
    return Buffer.from(`${firstLine}host: ${host}\r\n${credentials}${headers.join('')}${length}\r\n${body}`);
  }

  #query(): string {
    const random = this.#random;
    const fields = Array.from({ length: random.below(4) }, () => {
      const name = random.pick(PARAMETERS);
      const value = name === 'channel' ? channel(this.#values) : String(this.#values.any(0));
      return `${name}=${random.chance(0.9) ? encode(value) : value.replace(/[\s#]/g, '')}`;
    });
    // without `wait=0` a poll would only wait until this target gives up on it
    return `?wait=0&${fields.join('&')}`;
  }

  #publishBody(): string {
    const random = this.#random;
    const one = messageToPublish(this.#values);
    const many = { messages: Array.from({ length: random.below(5) }, () => messageToPublish(this.#values)) };
    const text = jsonOf(random.chance(0.6) ? one : random.chance(0.8) ? many : this.#values.any(), random);
    return random.chance(0.05) ? mutateBytes(Buffer.from(text), random).toString() : text;
  }

  #bodyWith(fields: readonly string[]): string {
    const random = this.#random;
    const given = fields.filter(() => random.chance(0.95));
    return jsonOf(Object.fromEntries(given.map((name) => [name, this.#values.any(random.below(2))])), random);
  }

  /** A value that a header can have. */
  #headerValue(): string {
    return String(this.#values.any(0))
      .replace(/[\r\n\0]/g, ' ')
      .slice(0, 8_000);
  }
}

function encode(text: string): string {
  // a UTF-8 round trip replaces lone surrogates, on which encodeURIComponent would throw
  return encodeURIComponent(Buffer.from(text).toString());
}
