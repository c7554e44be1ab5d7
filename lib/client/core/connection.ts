/** One connection of a client or publisher: its phases, when to ping it, and how to react when it is closed. */

import { CLOSE, ERRORS, type ErrorBody, type ErrorCode } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { ClientMessage, ServerMessageOf } from '../../wire/messages.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ConnectionPorts } from './ports.js';
import type { ChannelReader } from './reader.js';

/** The subscription to a channel on one connection. */
export interface ConnectionChannel {
  /** null once the client has sent `unsubscribe`. */
  reader: ChannelReader | null;
  /** The number of unanswered `subscribe` and `unsubscribe` requests. Until it is 0, messages are dropped as outdated. */
  unanswered: number;
  /** The subscription began during a move, at a position that the old connection has already passed. */
  lagsBehind?: boolean;
  /** The client has subscribed without a position, so the node chooses where to begin. */
  readonly hadNoPosition: boolean;
}

export interface ConnectionTarget {
  readonly url: string;
  /** Ask the node to serve the client itself instead of redirecting it. */
  readonly relay: boolean;
  /** How many attempts to open a socket have timed out since the network was last fast. Each makes the next timeout longer. */
  readonly timeouts?: number;
  /** How many pings in a row the node may leave unanswered. Default 1. */
  readonly pingsMax?: number | undefined;
  /** When the network last seemed slow. `pingsMax` returns to 1 after `slowLinkMs` more, on whichever connection. */
  readonly slowAt?: number | undefined;
  /** Number of consecutive redirects that led here. */
  readonly redirects?: number;
  /** The socket may take until this time to open, because the client returns in a crowd. */
  readonly patientUntil?: number;
}

export class Connection {
  readonly id: number;
  readonly url: string;
  readonly relay: boolean;
  readonly redirects: number;
  readonly #patientUntil: number;
  /** These three begin as in `ConnectionTarget`, and adapt to the network's speed. The next connection inherits them. */
  timeouts: number;
  pingsMax: number;
  slowAt: number;
  /** `opening`: no socket yet. `greeting`: the client has sent `connect` and waits for `connected`. `ready`: in use. */
  phase: 'opening' | 'greeting' | 'ready' = 'opening';
  /** When the current phase began. */
  phaseAt: number;
  /** When the last message from the node arrived. */
  heardAt: number;
  /** When the platform reported that this connection may be dead; undefined if it is not suspected. */
  suspectedAt: number | undefined;
  /** When the node last refused the token on this connection. */
  refusedAt: number | undefined;
  /** If the node dies, its clients spread their reconnects over this time. */
  spreadMs = 0;
  /** How long a busy node has asked the client to stay away. */
  retryAfterMs = 0;
  messageSize = 0;
  supportsFollows: boolean | undefined;
  /** The user as whom the node serves this connection; '' if it is anonymous. */
  user = '';
  /** The node's id; '' until the node has stated it. */
  node = '';
  /** SSE or long-poll, whose first `connected` has no node id. The client cannot decline their redirects. */
  isOverHttp = false;
  /**
   * If no subscription is active by this time, `fetch` may have followed a redirect to a silent node. It is undefined
   * before the first subscription over HTTP, and NEVER once one is active.
   */
  firstReadDueAt: number | undefined;
  /** The URL that the node states as its own. `url` is the one that was opened. */
  nodeUrl = '';
  /** The reader of the user's own channel, if its position was sent in `connect`. */
  resumedReader: ChannelReader | undefined;
  /** That reader had no position yet. */
  resumedNothing = false;
  readonly channels = new Map<string, ConnectionChannel>();
  readonly #ports: ConnectionPorts;
  /** How long to wait for the answer to a ping. It is longer if opening the socket showed that the network is slow. */
  #graceMs = 0;
  #pingedAt = 0;
  #unansweredPings = 0;

  constructor(id: number, target: ConnectionTarget, ports: ConnectionPorts, now: number) {
    this.id = id;
    this.url = target.url;
    this.relay = target.relay;
    this.redirects = target.redirects ?? 0;
    this.#patientUntil = target.patientUntil ?? 0;
    this.timeouts = target.timeouts ?? 0;
    this.pingsMax = target.pingsMax ?? 1;
    this.slowAt = target.slowAt ?? 0;
    this.#ports = ports;
    this.phaseAt = now;
    this.heardAt = now;
  }

  get isPingPending(): boolean {
    return this.#unansweredPings > 0;
  }

  send(message: ClientMessage): void {
    this.#ports.send(this.id, message);
  }

  onOpen(now: number): void {
    const isNetworkFast = now - this.phaseAt < TIMEOUTS.openMs / 2;
    if (isNetworkFast) this.timeouts = 0;
    else this.slowAt = now;
    // time in a node's waiting line says nothing about the network
    const openMs = now < this.#patientUntil ? Math.min(now - this.phaseAt, TIMEOUTS.openMs) : now - this.phaseAt;
    this.#graceMs = Math.max(TIMEOUTS.suspectGraceMs, openMs);
    this.phase = 'greeting';
    this.phaseAt = now;
    this.heardAt = now;
  }

  /** Over HTTP a second `connected` follows, because requests may be redirected, and only the stream names the node. */
  onConnected(m: ServerMessageOf<'connected'>, now: number): void {
    this.node = m.node;
    this.isOverHttp ||= !m.node;
    this.user = m.user;
    this.nodeUrl = m.url || this.url;
    this.messageSize = m.messageSize ?? PUBLIC_LIMITS.dataBytesMax;
    this.supportsFollows = m.follows;
    this.spreadMs = m.spreadMs;
    if (this.phase !== 'ready') this.phaseAt = now;
    this.phase = 'ready';
  }

  onHeard(now: number): void {
    if (now > this.slowAt + TIMEOUTS.slowLinkMs) this.pingsMax = 1;
    this.#unansweredPings = 0;
    this.heardAt = now;
  }

  /**
   * A WebSocket reports nothing until a whole frame has arrived, so a large frame on a slow link looks like a stalled
   * node. The next connection will get the same data, and therefore waits longer.
   */
  onTimeout(): void {
    if (this.phase === 'opening') this.timeouts++;
    if (this.isPingPending) this.pingsMax = Math.min(CLIENT_LIMITS.pingsMax, this.pingsMax * CLIENT_LIMITS.pingsFactor);
  }

  /**
   * When to ping a silent connection, or to close it if the handshake or too many pings are unanswered. Pings are due
   * sooner while a publish is unanswered. `waitingSince`: when the oldest such publish was sent, or NEVER.
   */
  dueAt(waitingSince: number): number {
    if (this.phase === 'greeting') return this.phaseAt + TIMEOUTS.connectMs;
    if (this.phase === 'opening') {
      const openMs = Math.min(CLIENT_LIMITS.openMsMax, TIMEOUTS.openMs * 1.5 ** this.timeouts);
      return Math.max(this.phaseAt + openMs, this.#patientUntil);
    }
    // counted from the ping, which is sent late if a browser throttles the timers of a hidden page
    if (this.isPingPending) return this.#pingedAt + this.#graceMs;
    return Math.min(this.heardAt + TIMEOUTS.silenceMs, Math.max(waitingSince, this.heardAt) + TIMEOUTS.suspectMs);
  }

  /**
   * Sends a ping, or returns false if the handshake or too many pings are unanswered. Repeated pings show the node that
   * the client is alive while the node's own ping is stuck behind a large frame.
   */
  ping(now: number): boolean {
    if (this.isPingPending) this.slowAt = now;
    if (this.phase !== 'ready' || this.#unansweredPings >= this.pingsMax) return false;
    this.#unansweredPings++;
    this.#pingedAt = now;
    this.send({ type: 'ping' });
    return true;
  }

  /** Whether all subscriptions are active. Answers to `unsubscribe` do not matter. */
  get isFullySubscribed(): boolean {
    return [...this.channels.values()].every(({ reader, unanswered }) => !reader || unanswered === 0);
  }

  /** Counts one more expected answer: to `subscribe` for `reader`, or to `unsubscribe` if `reader` is null. */
  expectAnswer(
    channel: string,
    reader: ChannelReader | null,
    hadNoPosition = reader?.knownPosition === undefined,
  ): void {
    const unanswered = this.channels.get(channel)?.unanswered ?? 0;
    this.channels.set(channel, { reader, unanswered: unanswered + 1, hadNoPosition });
    if (this.isOverHttp && !this.relay) this.firstReadDueAt ??= this.heardAt + TIMEOUTS.silenceMs + this.#graceMs;
  }

  /** Counts an answer. Returns the reader, or null while more answers are expected. */
  onAnswer(channel: string): ChannelReader | null {
    const subscription = this.channels.get(channel);
    if (!subscription || subscription.unanswered === 0) return null;
    subscription.unanswered--;
    if (subscription.unanswered > 0) return null;
    if (subscription.reader) this.firstReadDueAt = NEVER;
    else this.channels.delete(channel);
    return subscription.reader;
  }

  /** The reader that gets this channel's messages; null if there is none, or if its subscription is not active yet. */
  readerOf(channel: string): ChannelReader | null {
    const subscription = this.channels.get(channel);
    return !subscription || subscription.unanswered > 0 ? null : subscription.reader;
  }
}

/**
 * What the client does after a connection was closed. `elsewhere`: connects to another node, without backoff if the connection
 * was stable. `later`: connects after the backoff. `token`: first asks for a new token. `stop`: closes itself.
 */
export function reactionToClose(code: number): 'elsewhere' | 'later' | 'token' | 'stop' {
  if (code === CLOSE.unauthorized) return 'token';
  // unlike after other 44xx codes, the client can succeed from its latest position or at another node
  if (code === CLOSE.slow || code === CLOSE.tooMany) return 'later';
  // a node's close code is 4,000 + an HTTP status: 3xx is a redirect, and 4xx is the client's fault
  if (code >= 4300 && code < 4400) return 'elsewhere';
  if (code >= 4400 && code < 4500) return 'stop';
  return 'later';
}

/** Whether the error says that this node cannot serve the client, although another node may. */
export function isUnservedError({ code }: ErrorBody): boolean {
  return code === 'unavailable' || code === 'copies';
}

/** The error for a close code after which the client must not reconnect. The code is 4,000 + its HTTP status. */
export function errorOfClose(code: number): ErrorCode {
  for (const [error, { status }] of Object.entries(ERRORS)) if (code === 4_000 + status) return error as ErrorCode;
  return 'bad-request';
}
