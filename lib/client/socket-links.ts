/** The connections that carry the packets of a socket to a node: a WebSocket, or requests over HTTP. */

import { type PacketHead, POLL_WAIT_MS, SOCKET_SUBPROTOCOL } from '../wire/client/socket-stream.js';
import type { Platform, PlatformSocket } from './platform.js';
import { type HeaderOptions, headersOf } from './transports/transport.js';

export interface LinkPorts extends HeaderOptions {
  /** The address of the node. */
  readonly url: string;
  readonly platform: Platform;
  /** True if the link opens the socket, false if it resumes it. */
  readonly isNew: boolean;
  /** The URL for the next request. */
  target(): string;
  /** Builds a packet without data. */
  packet(fields?: Partial<PacketHead>): Uint8Array<ArrayBuffer>;
  onConnected(): void;
  /** @throws Error if it is not a valid packet */
  onPacket(packet: ArrayBuffer): void;
  onBreak(code?: number, reason?: string): void;
}

/** A link sends its first packet by itself, once it is connected. */
export interface Link {
  /** Whether the link accepts another packet now. If not, it will after the next `onPacket`. */
  isReady(): boolean;
  send(packet: Uint8Array<ArrayBuffer>): void;
  close(): void;
}

const CLOSE_TIMEOUT_MS = 1_000;
const REQUEST_TIMEOUT_MS = POLL_WAIT_MS + 5_000;

export function overWebSocket(ports: LinkPorts): Link {
  let socket: PlatformSocket | undefined;
  let isClosed = false;
  const onBreak = (): void => ports.onBreak();
  ports.platform
    .loadSocket(ports)
    .then((open) => {
      if (isClosed) return;
      socket = Object.assign(open(ports.target().replace(/^http/i, 'ws'), SOCKET_SUBPROTOCOL), {
        binaryType: 'arraybuffer',
      });
      socket.onopen = () => {
        ports.onConnected();
        socket!.send(ports.packet());
      };
      socket.onmessage = ({ data }) => {
        try {
          ports.onPacket(data as ArrayBuffer);
        } catch {
          onBreak();
        }
      };
      socket.onclose = socket.onerror = onBreak;
    })
    .catch(onBreak);
  return {
    isReady: () => true,
    send: (packet) => socket!.send(packet),
    close() {
      isClosed = true;
      socket?.close(1000, '');
    },
  };
}

/** Sends one packet at a time, and polls in parallel. Polls pass every proxy, so this is also used for the transport `sse`. */
export function overHttp(ports: LinkPorts): Link {
  const headers = { ...headersOf(ports), 'content-type': 'application/octet-stream' };
  const requests = new Set<AbortController>();
  let credentials: RequestCredentials = 'same-origin';
  // true from the start, because `run` sends the first packet
  let isSending = true;
  let isClosed = false;
  const onBreak = (): void => ports.onBreak();

  /** With a `body`, it is a POST that resolves with a packet. Otherwise it is a GET that resolves with JSON. */
  async function request<T = ArrayBuffer>(url: string, body?: Uint8Array<ArrayBuffer>): Promise<T> {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), REQUEST_TIMEOUT_MS);
    requests.add(abort);
    try {
      const response = await fetch(url, {
        signal: abort.signal,
        credentials,
        ...(body && { method: 'POST', headers, body }),
      });
      if (response.ok) return (await (body ? response.arrayBuffer() : response.json())) as T;
      // this throws if the answer is not from a node
      const { code, message } = ((await response.json()) as { error: { code: string; message: string } }).error;
      if (code) ports.onBreak(4_000 + response.status, `${code}: ${message}`);
      throw new Error(message);
    } finally {
      clearTimeout(timer);
      requests.delete(abort);
    }
  }

  async function send(packet: Uint8Array<ArrayBuffer>): Promise<void> {
    isSending = true;
    const answer = await request(ports.target(), packet);
    isSending = false;
    ports.onPacket(answer);
  }

  async function run(): Promise<void> {
    if (ports.isNew) {
      // a browser discards the answer if it sends cookies to another origin that has not asked for them
      const hello = await request<{ cookies: boolean }>(`${ports.url}/v1/poll?hello=node`);
      if (hello.cookies) credentials = 'include';
      ports.onConnected();
    }
    if (!isClosed) await send(ports.packet());
    while (!isClosed) ports.onPacket(await request(ports.target(), ports.packet({ wait: true })));
  }

  run().catch(onBreak);
  return {
    isReady: () => !isSending,
    send: (packet) => void send(packet).catch(onBreak),
    close() {
      isClosed = true;
      // the last packet, which confirms the close, needs a moment
      const timer = setTimeout(() => {
        for (const abort of requests) abort.abort();
      }, CLOSE_TIMEOUT_MS);
      // in Node, the timer must not keep the process alive
      (timer as { unref?(): void }).unref?.();
    },
  };
}
