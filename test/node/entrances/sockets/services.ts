/** Plain TCP services, a network that can break, and clients that record what happens to a socket. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import {
  type ByteSocket,
  type Client,
  type ClientOptions,
  connect as connectClient,
} from '../../../../lib/client/index.js';
import { until } from '../../running.js';

export interface TcpService {
  readonly port: number;
  /** For the option `sockets`, under the name `service`. */
  readonly sockets: string[];
  readonly connections: Socket[];
}

export async function startService(t: ExecutionContext, serve: (socket: Socket) => void): Promise<TcpService> {
  const connections: Socket[] = [];
  const server = createServer({ noDelay: true }, (socket) => {
    connections.push(socket.on('error', () => undefined));
    serve(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of connections) socket.destroy();
  });
  const { port } = server.address() as AddressInfo;
  return { port, sockets: [`service=127.0.0.1:${port}`], connections };
}

export function startEcho(t: ExecutionContext): Promise<TcpService> {
  return startService(t, (socket) => socket.pipe(socket));
}

export interface FaultyBalancer {
  readonly url: string;
  /** The nodes that new connections go to, in turn. */
  targets: readonly { readonly url: string }[];
  /** Each connection is cut after it has carried this many bytes. */
  bytesUntilCut: () => number;
  /** The connections that it has now carry nothing more, and stay open. */
  silence(): void;
  cut(): void;
  cuts: number;
  swallowsUpgrades: boolean;
}

export async function startBalancer(t: ExecutionContext, targets: FaultyBalancer['targets']): Promise<FaultyBalancer> {
  const sockets = new Set<Socket>();
  const silent = new WeakSet<Socket>();
  let turn = 0;
  const { port } = await startService(t, (client) => {
    const { url } = balancer.targets[turn++ % balancer.targets.length]!;
    const node = connect({ port: Number(new URL(url).port), host: '127.0.0.1', noDelay: true });
    let left = balancer.bytesUntilCut();
    const pass = (from: Socket, to: Socket): void => {
      sockets.add(from.on('error', () => undefined));
      from.on('close', () => sockets.delete(from) && !silent.has(from) && to.destroySoon());
      from.on('data', (data: Buffer) => {
        if (silent.has(from) || left < 0 || (balancer.swallowsUpgrades && /^upgrade:/im.test(String(data)))) return;
        to.write(data.subarray(0, left));
        left -= data.length;
        if (left >= 0) return;
        balancer.cuts++;
        from.destroy();
      });
    };
    pass(client, node);
    pass(node, client);
  });
  const balancer: FaultyBalancer = {
    url: `http://127.0.0.1:${port}`,
    targets,
    bytesUntilCut: () => Number.POSITIVE_INFINITY,
    cuts: 0,
    swallowsUpgrades: false,
    silence() {
      for (const socket of sockets) silent.add(socket);
    },
    cut() {
      for (const socket of sockets) socket.destroy();
    },
  };
  t.teardown(balancer.cut);
  return balancer;
}

export function startClient(t: ExecutionContext, urls: string | string[], options: ClientOptions = {}): Client {
  const client = connectClient(urls, options);
  t.teardown(() => client.close());
  return client.on('state', () => undefined).on('error', () => undefined);
}

/** Records the events of either kind of socket. */
export class Recorded {
  readonly socket: ByteSocket;
  readonly chunks: Buffer[] = [];
  bytes = 0;
  wasOpen = false;
  error = '';
  #closed: { code: number; reason: string } | undefined;

  constructor(socket: ByteSocket | WebSocket) {
    this.socket = socket as ByteSocket;
    this.socket.binaryType = 'arraybuffer';
    this.socket.onopen = () => (this.wasOpen = true);
    this.socket.onerror = (event) => (this.error = (event as ErrorEvent).message);
    this.socket.onclose = ({ code, reason }) => (this.#closed = { code, reason });
    this.socket.onmessage = ({ data }) => {
      this.chunks.push(Buffer.from(data as ArrayBuffer));
      this.bytes += (data as ArrayBuffer).byteLength;
    };
  }

  get received(): Buffer {
    return Buffer.concat(this.chunks);
  }

  get isClosed(): boolean {
    return this.#closed !== undefined;
  }

  async opened(): Promise<this> {
    await until(() => this.wasOpen || this.isClosed, 'the socket to open');
    if (!this.wasOpen) throw new Error(`${this.#closed!.code} ${this.error}`);
    return this;
  }

  async closed(): Promise<{ code: number; reason: string }> {
    await until(() => this.isClosed, 'the socket to close');
    return this.#closed!;
  }

  /** Sends a text to an echo service, and resolves with what has come back since. */
  async echo(text: string): Promise<string> {
    const before = this.bytes;
    this.socket.send(text);
    await until(() => this.bytes >= before + Buffer.byteLength(text) || this.isClosed, `the echo of ${text}`);
    return this.received.subarray(before).toString();
  }

  /** The HTTP status with which the node has refused either kind of socket. */
  async refusal(): Promise<number> {
    const { code } = await this.closed();
    return code === 1006 ? Number(/\d{3}$/.exec(this.error)?.[0]) : code - 4_000;
  }
}

export function openPlain(
  t: ExecutionContext,
  url: string,
  query = '',
  headers: Record<string, string> = {},
  name = 'service',
): Recorded {
  const ws = new WebSocket(`${url.replace(/^http/, 'ws')}/v1/socket/${name}?${query}`, { headers });
  t.teardown(() => ws.terminate());
  return new Recorded(ws);
}

export type SocketWay = 'plain' | 'websocket' | 'sse' | 'poll';

/** Opens the socket `service`, as a plain WebSocket or with halod's client over that transport. */
export function openBy(
  t: ExecutionContext,
  way: SocketWay,
  url: string,
  who: { user?: string; token?: string } = {},
): Recorded {
  if (way === 'plain') return openPlain(t, url, String(new URLSearchParams(who)));
  return new Recorded(startClient(t, url, { ...who, transports: [way] }).openSocket('service'));
}

/** Bytes in which a lost, repeated or swapped part shows: each four of them are their own place. */
export function numbered(length: number): Buffer {
  return Buffer.from(Uint32Array.from({ length: length / 4 }, (_, i) => i).buffer);
}

/** Resolves with a count once it has stopped rising. */
export async function settled(count: () => number): Promise<number> {
  let last = -1;
  let sameChecks = 0;
  await until(() => {
    sameChecks = count() === last ? sameChecks + 1 : 0;
    last = count();
    return last > 0 && sameChecks === 40;
  }, 'a count to stop rising');
  return last;
}

/** More than the buffers of the system hold on the way. */
export const FLOOD_BYTES = 32 * 1_024 * 1_024;
export const PIECE = Buffer.alloc(256 * 1_024);

/** Writes as fast as the other side reads. Returns how much it has written so far. */
export function flood(socket: Socket): () => number {
  let written = 0;
  const write = (): void => {
    written += PIECE.length;
    if (written < FLOOD_BYTES) socket.write(PIECE, (error) => error || write());
    else socket.end(PIECE);
  };
  write();
  return () => written;
}
