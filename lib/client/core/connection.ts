/** The state of one connection of a client, when to ping it, and how to react when it is closed. */
import { CLOSE, ERRORS, type ErrorCode } from '../../wire/errors.js';
import { PUBLIC_LIMITS } from '../../wire/public-limits.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ChannelReader } from './reader.js';

/** `opening`: no socket yet. `greeting`: the client has sent `connect` and waits for `connected`. `ready`: in use. */
export type ConnectionPhase = 'opening' | 'greeting' | 'ready';

/** The subscription to a channel on one connection. */
export interface ConnectionChannel {
  /** null once the client has sent `unsubscribe`. */
  reader: ChannelReader | null;
  /** How many `subscribe` and `unsubscribe` are unanswered. Until it is 0, the channel's messages are outdated and dropped. */
  unanswered: number;
  /** It began during a move, and the old connection has delivered messages since its start. */
  lagsBehind?: boolean;
}

export class Connection {
  readonly id: number;
  readonly url: string;
  /** The node was asked to serve the client itself instead of redirecting it. */
  readonly relay: boolean;
  /** Number of consecutive redirects that led here. */
  readonly redirects: number;
  phase: ConnectionPhase = 'opening';
  /** The current phase must have ended by this time. */
  deadlineAt: number;
  readyAt = 0;
  /** When the last message from the node arrived. */
  heardAt: number;
  /** When the last ping was sent. It is unanswered if nothing has arrived since. */
  pingedAt = 0;
  /** When the platform last doubted this connection; undefined once that is settled. */
  doubtedAt: number | undefined;
  /** When the node last refused the token on this connection. */
  refusedAt = -NEVER;
  /** After this much silence the client sends `ping`. The node names the time in `connected`. */
  pingMs = 0;
  /** If the node dies, its clients spread their reconnects over this time. */
  spreadMs = 0;
  /** The node's id. */
  node = '';
  /** The URL that the node states as its own. `url` is the one that was opened. */
  nodeUrl = '';
  /** The reader whose position was sent in `connect`, as that of the user's own channel. */
  resumedReader: ChannelReader | undefined;
  readonly channels = new Map<string, ConnectionChannel>();

  constructor(id: number, url: string, relay: boolean, redirects: number, now: number, openMs: number) {
    this.id = id;
    this.url = url;
    this.relay = relay;
    this.redirects = redirects;
    this.heardAt = now;
    this.deadlineAt = now + openMs;
  }

  /** Whether all subscriptions are active. Answers to `unsubscribe` do not matter. */
  get isFullySubscribed(): boolean {
    return [...this.channels.values()].every(({ reader, unanswered }) => reader === null || unanswered === 0);
  }

  /** Counts one more expected answer: to `subscribe` for `reader`, or to `unsubscribe` if `reader` is null. */
  expectAnswer(channel: string, reader: ChannelReader | null): void {
    const { unanswered } = this.channels.get(channel) ?? { unanswered: 0 };
    this.channels.set(channel, { reader, unanswered: unanswered + 1 });
  }

  /** Counts an answer. Returns the reader, or null while more answers are expected. */
  onAnswer(channel: string): ChannelReader | null {
    const subscription = this.channels.get(channel);
    if (subscription === undefined || subscription.unanswered === 0) return null;
    if (--subscription.unanswered > 0) return null;
    if (subscription.reader === null) this.channels.delete(channel);
    return subscription.reader;
  }

  /** The reader that gets this channel's messages; null if there is none, or if its subscription is not active yet. */
  readerOf(channel: string): ChannelReader | null {
    const subscription = this.channels.get(channel);
    return subscription === undefined || subscription.unanswered > 0 ? null : subscription.reader;
  }
}

/**
 * When to ping a silent connection, or to give it up if the last ping is unanswered. Both happen sooner while a publish is
 * unanswered. `waitingSince`: when the oldest such publish was sent.
 */
export function heartbeatAt(
  { heardAt, pingedAt }: Pick<Connection, 'heardAt' | 'pingedAt'>,
  pingMs: number,
  waitingSince: number | undefined,
): number {
  const isPingPending = pingedAt > heardAt;
  const silentAt = heardAt + (isPingPending ? pingMs + PUBLIC_LIMITS.clientPongMs : pingMs);
  if (waitingSince === undefined) return silentAt;
  const suspectAt = Math.max(waitingSince, heardAt) + CLIENT_LIMITS.suspectMs;
  return Math.min(silentAt, isPingPending ? Math.max(suspectAt, pingedAt + CLIENT_LIMITS.suspectGraceMs) : suspectAt);
}

/**
 * What the client does after a connection was closed. `elsewhere`: connects to another node, without backoff if the connection
 * was stable. `later`: connects after the backoff. `token`: first asks for a new token. `stop`: closes itself.
 */
export type CloseReaction = 'elsewhere' | 'later' | 'token' | 'stop';

export function reactionToClose(code: number): CloseReaction {
  if (code === CLOSE.unauthorized) return 'token';
  // unlike after other 44xx codes, the client can succeed from its latest position or at another node
  if (code === CLOSE.slow || code === CLOSE.tooMany) return 'later';
  if (code >= 4300 && code < 4400) return 'elsewhere';
  if (code >= 4400 && code < 4500) return 'stop';
  return 'later';
}

/**
 * Whether to ask for a new token after this many consecutive connections were refused with 45xx. The token may be signed with a
 * key that was replaced, or not be valid yet, and then a new one would not be either. So each is kept for longer than the last.
 */
export function renewsTokenAfter(refusals: number): boolean {
  return refusals === 1 || (refusals >= 16 && Number.isInteger(Math.log2(refusals)));
}

/** The time to open a socket after this many attempts have timed out. */
export function openMsAfter(timeouts: number): number {
  return Math.min(CLIENT_LIMITS.openMsMax, CLIENT_LIMITS.openMs * 1.5 ** timeouts);
}

/** The error for a close code after which the client must not reconnect. The code is 4,000 + its HTTP status. */
export function errorOfClose(code: number): ErrorCode {
  for (const [error, { status }] of Object.entries(ERRORS)) if (code === 4_000 + status) return error as ErrorCode;
  return 'bad-request';
}
