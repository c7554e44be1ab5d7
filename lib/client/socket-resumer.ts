/**
 * The client's end of a resumable socket: a byte stream to a service behind the cluster. A route is an address with a
 * transport, and a link is a connection over a route. When the link breaks, each round tries all routes once.
 */

import { CLOSE, CLOSED_ABNORMALLY } from '../base/errors.js';
import { VERSION } from '../base/version.js';
import {
  decodePacket,
  encodePacket,
  type PacketHead,
  RESUME_MS,
  SOCKET_LOST,
  type SocketPacket,
  StreamEnd,
  WINDOW_BYTES,
} from '../wire/client/socket-stream.js';
import type { ClientOptions } from './options.js';
import type { Platform } from './platform.js';
import { type Link, type LinkPorts, overHttp, overWebSocket } from './socket-links.js';

export interface ResumerHost {
  readonly platform: Platform;
  readonly urls: readonly string[];
  readonly options: ClientOptions;
  readonly client: { readonly state: { readonly state: string } };
  clientAgeMs(): number;
}

interface ResumerPorts {
  onOpen(url: string): void;
  onData(data: Uint8Array): void;
  /** Called after each packet, because it may have acknowledged bytes. */
  onSendBufferSpace(): void;
  onClose(code: number, reason: string): void;
  /** Bytes that the application has not read yet. */
  unreadBytes(): number;
}

/** A link that has not answered within this time after a heartbeat is replaced. */
const HEARTBEAT_MS = 10_000;
/** How long a link may take to reach a node, multiplied by the number of the round, because the network may just be slow. */
const CONNECT_MS = 3_000;
/** How many times every route is tried before a socket that was never open fails. */
const OPEN_ROUNDS = 3;
const ROUND_PAUSE_MS_MAX = 2_000;
const ENDINGS: Record<'end' | 'close', Partial<PacketHead>> = {
  end: { end: true },
  close: { close: [CLOSE.normal, ''] },
};

export class SocketResumer {
  readonly #name: string;
  readonly #host: ResumerHost;
  readonly #ports: ResumerPorts;
  readonly #stream = new StreamEnd();
  readonly #heartbeat = setInterval(() => this.#onHeartbeat(), HEARTBEAT_MS);
  readonly #stopWatching: () => void;
  /** The routes that this round has not tried yet. */
  #routes: [url: string, open: typeof overHttp][] = [];
  /** The number of rounds that have begun since a link last worked. */
  #round = 0;
  #link: Link | undefined;
  /** The deadline for the first token or for a new link, or the pause before the next link. */
  #timer: ReturnType<typeof setTimeout> | undefined;
  #lastWorkingUrl: string | undefined;
  /** The socket's secret name, and the node that is connected to its service. Undefined until the socket has opened. */
  #resumeKey: string | undefined;
  #node: string | undefined;
  /** The token for the next packet. */
  #token: string | undefined;
  #isRenewingToken = false;
  /** When the last working link broke, or at first when the socket was created; undefined while one works. */
  #brokenAt: number | undefined = Date.now();
  #isHeartbeatAnswered = true;
  #owesPing = false;
  #announcedLimit = 0;
  /** What to send after the last byte, and whether it has been sent on the current link. */
  #ending: 'end' | 'close' | undefined;
  #hasSentEnding = false;
  /** Heartbeats since the node last acknowledged bytes of a closing socket. */
  #stuckBeats = 0;
  #isFlushDue = false;
  #isClosed = false;

  constructor(name: string, host: ResumerHost, ports: ResumerPorts) {
    this.#name = name;
    this.#host = host;
    this.#ports = ports;
    this.#stopWatching = host.platform.watch((hasNetworkChanged) => {
      if (hasNetworkChanged && this.#resumeKey) this.#onBreak();
    });
    this.#fetchToken().then(
      () => this.#connect(),
      (error: Error) => this.#finish(CLOSE.unauthorized, `getToken failed: ${error?.message}`),
    );
    this.#timer = setTimeout(() => this.#finish(CLOSE.timeout, 'getToken did not answer in time'), RESUME_MS);
  }

  get pending(): number {
    return this.#stream.pending;
  }

  write(bytes: Uint8Array): void {
    if (this.#ending) return;
    this.#stream.write(bytes);
    this.flush();
  }

  /** Takes effect after the bytes written so far: `end` closes this direction, `close` the whole socket. */
  end(ending: 'end' | 'close'): void {
    if (this.#ending === 'close') return;
    this.#ending = ending;
    this.#hasSentEnding = false;
    this.flush();
  }

  abort(reason = 'closed before it was open'): void {
    queueMicrotask(() => this.#finish(CLOSED_ABNORMALLY, reason));
  }

  /** Sends whatever is due in a microtask, so that consecutive writes share a packet. */
  flush(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => {
      this.#isFlushDue = false;
      const stream = this.#stream;
      while (this.#brokenAt === undefined && this.#link?.isReady()) {
        const owesEnding = this.#ending && !this.#hasSentEnding && stream.hasSentAll;
        // acknowledgements are batched, because each packet counts towards the user's rate limit
        const owesLimit = this.#receiveLimit - this.#announcedLimit >= WINDOW_BYTES / 4;
        if (!(this.#owesPing || owesEnding || owesLimit || stream.sendable > 0)) return;
        this.#owesPing = false;
        const [at, data] = stream.take();
        const ending = stream.hasSentAll ? this.#ending : undefined;
        this.#hasSentEnding = ending !== undefined;
        this.#link.send(this.#packet({ at, ...(ending && ENDINGS[ending]) }, data));
      }
    });
  }

  /** The offset up to which the node may send: one window beyond what the application has read. */
  get #receiveLimit(): number {
    return Math.max(0, this.#stream.received - this.#ports.unreadBytes() + WINDOW_BYTES);
  }

  #packet(fields?: Partial<PacketHead>, data?: Uint8Array): Uint8Array<ArrayBuffer> {
    const limit = this.#receiveLimit;
    const head = { at: 0, received: this.#stream.received, limit, key: this.#resumeKey, token: this.#token, ...fields };
    this.#announcedLimit = limit;
    // until the socket has opened, every packet carries the token, because each may go to another node
    if (this.#resumeKey) this.#token = undefined;
    return encodePacket(head, data);
  }

  async #fetchToken(): Promise<void> {
    const { token, getToken } = this.#host.options;
    this.#token = getToken ? await getToken() : token;
  }

  #connect(): void {
    if (this.#isClosed) return;
    const { platform, options, clientAgeMs } = this.#host;
    if (this.#routes.length === 0) this.#beginRound();
    const [base, open] = this.#routes.shift()!;
    const url = base.replace(/\/+$/, '');
    const path = `/v1/socket/${encodeURIComponent(this.#name)}`;
    const user = options.user && !this.#token ? `&user=${encodeURIComponent(options.user)}` : '';
    const ports: LinkPorts = {
      url,
      platform,
      apiKey: options.apiKey,
      headers: options.headers,
      isNew: !this.#resumeKey,
      target: () =>
        `${url}${path}?${this.#node ? `node=${this.#node}` : `halod=${VERSION}&age=${clientAgeMs()}${user}`}`,
      packet: (fields) => this.#packet(fields),
      onConnected: () => {
        if (this.#link === link) clearTimeout(this.#timer);
      },
      onPacket: (bytes) => {
        if (this.#link === link) this.#onPacket(decodePacket(new Uint8Array(bytes)), base, url + path);
      },
      onBreak: (code, reason) => {
        if (this.#link === link) this.#onBreak(code, reason);
      },
    };
    const link = open(ports);
    this.#link = link;
    this.#isHeartbeatAnswered = true;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#onBreak(), CONNECT_MS * this.#round);
  }

  #beginRound(): void {
    const { platform, options, urls, client } = this.#host;
    const names = options.transports ?? platform.transports;
    const kinds = [...new Set(names.map((name) => (name === 'websocket' ? overWebSocket : overHttp)))];
    // a random start spreads the sockets over the nodes; the client's own URL comes last, because it may be an unlisted node
    const start = Math.floor(Math.random() * urls.length);
    const clientUrl = (client.state as { url?: string }).url;
    const known = new Set([this.#lastWorkingUrl, ...urls.slice(start), ...urls, clientUrl]);
    for (const url of known) if (url) for (const kind of kinds) this.#routes.push([url, kind]);
    this.#round++;
  }

  #onPacket(packet: SocketPacket, nodeUrl: string, socketUrl: string): void {
    const { head } = packet;
    const stream = this.#stream;
    const isNew = !this.#resumeKey;
    // the node has refused to open the socket
    if (isNew && head.close && !head.key) return this.#onBreak(...head.close);
    const pendingBefore = stream.pending;
    const data = stream.accept(packet);
    if (stream.pending < pendingBefore) this.#stuckBeats = 0;
    if (this.#brokenAt !== undefined) {
      // this is the first packet on a new link, so send again what the node has not acknowledged
      clearTimeout(this.#timer);
      stream.rewind();
      this.#brokenAt = undefined;
      this.#hasSentEnding = this.#isRenewingToken = false;
      this.#lastWorkingUrl = nodeUrl;
      this.#routes = [];
      this.#round = 0;
    }
    this.#isHeartbeatAnswered = true;
    if (isNew) {
      this.#resumeKey = head.key;
      this.#node = head.node;
      this.#token = undefined;
      this.#ports.onOpen(socketUrl.replace(/^http/i, 'ws'));
    }
    if (data.length > 0) this.#ports.onData(data);
    if (head.close && stream.hasAllOf(packet)) {
      // the node frees the socket at once if it knows that everything has arrived
      this.#link?.send(this.#packet({ close: head.close }));
      return this.#finish(...head.close);
    }
    if (head.expired && !this.#isRenewingToken) {
      this.#isRenewingToken = true;
      this.#fetchToken().then(
        () => this.#ping(),
        () => {},
      );
    }
    this.#ports.onSendBufferSpace();
    this.flush();
  }

  /** `code` is the node's close code, if it has refused to open the socket. */
  #onBreak(code = CLOSED_ABNORMALLY, reason = 'no node could be reached'): void {
    clearTimeout(this.#timer);
    this.#link?.close();
    this.#link = undefined;
    const isRoundOver = this.#routes.length === 0;
    this.#brokenAt ??= Date.now();
    if (!this.#resumeKey) {
      // a refusal is final, unless the node could not be reached or is draining
      const isFinal = code !== CLOSED_ABNORMALLY && code !== CLOSE.draining;
      if (isFinal || (isRoundOver && this.#round >= OPEN_ROUNDS)) return this.#finish(code, reason);
    } else if (Date.now() - this.#brokenAt > RESUME_MS)
      return this.#finish(SOCKET_LOST, 'the node that held this socket has died, or cannot be reached');
    const isDone = this.#ending === 'close' && (this.pending === 0 || this.#host.client.state.state === 'closed');
    // further rounds would keep the process alive after the application has closed everything
    if (isDone && isRoundOver && this.#round > 0) return this.#finish(CLOSED_ABNORMALLY, reason);
    const pauseMs = isRoundOver ? Math.random() * Math.min(ROUND_PAUSE_MS_MAX, 100 * 2 ** this.#round) : 0;
    this.#timer = setTimeout(() => this.#connect(), pauseMs);
  }

  /** Counts heartbeats instead of measuring time, because browsers delay the timers of hidden tabs. */
  #onHeartbeat(): void {
    if (this.#ending === 'close') this.#stuckBeats++;
    if (this.#stuckBeats > RESUME_MS / HEARTBEAT_MS)
      return this.#finish(CLOSED_ABNORMALLY, 'the service has not read the last bytes');
    if (!this.#link) return;
    if (!this.#isHeartbeatAnswered) return this.#onBreak();
    this.#isHeartbeatAnswered = false;
    // a renewal of the token that has failed may be repeated once per heartbeat
    this.#isRenewingToken = false;
    this.#ping();
  }

  #ping(): void {
    this.#owesPing = true;
    this.flush();
  }

  #finish(code: number, reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearInterval(this.#heartbeat);
    clearTimeout(this.#timer);
    this.#stopWatching();
    this.#link?.close();
    this.#link = undefined;
    this.#ports.onClose(code, reason);
  }
}
