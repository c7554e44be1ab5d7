/** The options of `connect` and `publisher`. */

import { type ErrorBody, HalodError } from '../base/errors.js';
import { warnOfMisspellings } from '../base/misspelling.js';
import { kindOf } from '../wire/message-kind.js';
import type { PublishItem } from '../wire/messages.js';
import { checkChannel, checkId, checkKey } from '../wire/names.js';
import { encodeData } from '../wire/payload.js';
import type { ConnectionOptions, ExportedState } from './core/ports.js';
import type { OutboxStorage } from './core/saved-message.js';
import { WEB } from './platform.js';
import type { TransportName } from './transports/transport.js';

export interface ClientOptions {
  /** The user's name, such as `alice`. The client also reads the user's channel, `@alice`. With a token or a cookie it only names the author of messages that an `outbox` saves before the first connection. */
  readonly user?: string | undefined;
  /** A JWT. */
  readonly token?: string | undefined;
  /** Returns a JWT. Called at the start, and again when a node refuses the current token, or refuses a channel with it. */
  readonly getToken?: (() => Promise<string> | string) | undefined;
  /** The API key of an app, which allows everything. Browsers and workers cannot send it over WebSocket, so they use HTTP. */
  readonly apiKey?: string | undefined;
  /** Sent with every request, such as `{ cookie }` for the app's `authenticate`. Not for browsers, which send their own cookies. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** `true`: any node serves this client, instead of redirecting it to the owner of its channel. Default false. */
  readonly relay?: boolean | undefined;
  /** Where to start reading the user's own channel: `now` (default), `start` (the oldest message kept), or after a position. */
  readonly after?: 'now' | 'start' | (string & {}) | undefined;
  /** Which transports to try, in this order. Default: websocket, sse, poll. */
  readonly transports?: readonly TransportName[] | undefined;
  /** How many channels the client may read besides its user's own. Default 128. For more, raise `--client-channels` on the nodes too. */
  readonly clientChannels?: number | undefined;
  /** The result of `exportState` in an earlier process. */
  readonly state?: ExportedState | undefined;
  /** Where to save messages until the nodes have stored them, such as `localStorage`. They then have no deadline. */
  readonly outbox?: OutboxStorage | undefined;
  /**
   * How long a publish is retried before it fails. The default of 30 s is extended while earlier messages are being stored.
   * Use at most a few minutes, because nodes deduplicate only recent messages. Later they refuse a retry, or store a
   * message with an `id` twice.
   */
  readonly publishDeadlineMs?: number | undefined;
  /** The wait before the client connects again is random × min(cap, base × 2^tries). Defaults: 200 ms and 10 s. */
  readonly backoffBaseMs?: number | undefined;
  readonly backoffCapMs?: number | undefined;
}

export interface SubscribeOptions {
  /** `now`, `start`, or a position after which to resume. Default: the position in the client's option `state`, or else `now`. */
  readonly after?: 'now' | 'start' | (string & {}) | undefined;
  /** Instead of `after`: the number of newest messages to begin with. */
  readonly last?: number | undefined;
  /** Also report who reads the channel. An object is this user's state, which others see, such as `{ status: 'online' }`. */
  readonly presence?: boolean | PresenceState | object | undefined;
  /** Keep the value of each key of the channel in `state`. The subscription begins with them, before its first message. */
  readonly state?: boolean | undefined;
}

export type PresenceState = Readonly<Record<string, unknown>>;

export interface PublishOptions {
  /**
   * Makes it harmless to publish the same message again, even from another process, because a channel keeps only one message
   * for each id. Messages with an id are sent one at a time, so each costs a round trip. The client's own retries do not need it.
   */
  readonly id?: string | undefined;
  /**
   * `false`: the message only goes to current readers and is not stored, which is useful for "is typing" and cursors. It may be
   * lost, and its result has `copies: 0`.
   */
  readonly keep?: boolean | undefined;
  /**
   * `true`: this is the last message of the channel, and its readers' iterators end after it, or without it if `data` is null.
   * `error`: they fail instead, with `data` as the reason. The channel then refuses messages until its history has expired.
   */
  readonly end?: boolean | 'error' | undefined;
  /**
   * The data becomes the value of this key in the channel's state, and `null` removes the key. With `keep: false` it is not stored,
   * but a slow reader only gets the newest message of each key.
   */
  readonly key?: string | undefined;
  /** With `key`: the key is removed when this user no longer reads the channel. */
  readonly while?: 'connected' | undefined;
  /** With `key`: fail with `exists` if the key has a value. In a partition both sides may succeed, so this is not a lock. */
  readonly ifAbsent?: boolean | undefined;
  /** The id of an earlier message of this user. The data replaces its data, and readers get the event `edited`. */
  readonly replaces?: string | undefined;
  /** `false`: the listeners and loops of this client do not get the message. It still changes their `state`. */
  readonly echo?: boolean | undefined;
}

/** A message in the outbox. */
export interface PendingMessage extends Pick<PublishOptions, 'key' | 'replaces' | 'end'> {
  readonly id: string;
  readonly channel: string;
  readonly data: unknown;
  /** When it was written, by the clock of this device. */
  readonly time: number;
  /** Absent if its author is anonymous, or not known yet. */
  readonly user?: string;
}

/** A message has left the outbox without being acknowledged. With the code `unknown`, it may or may not be stored. */
export interface Unsent {
  readonly message: PendingMessage;
  readonly error: HalodError;
}

/** The options of `set` and `remove`. */
export type KeyOptions = Pick<PublishOptions, 'id' | 'while' | 'ifAbsent' | 'keep' | 'echo'>;

/** For halod's own packages, which must recognise a message that arrives before its result. */
export interface OwnPublishOptions extends PublishOptions {
  /** A random id. Unlike `id`, it costs no round trip. */
  readonly ownId?: string | undefined;
}

/** Options without a description are as in `ClientOptions`. */
export interface PublisherOptions {
  readonly apiKey?: string | undefined;
  readonly token?: string | undefined;
  readonly getToken?: (() => Promise<string> | string) | undefined;
  readonly publishDeadlineMs?: number | undefined;
  readonly backoffBaseMs?: number | undefined;
  readonly backoffCapMs?: number | undefined;
  /** Called once if the nodes refuse this publisher permanently. */
  readonly onRefused?: ((error: ErrorBody) => void) | undefined;
}

export const CONNECT_OPTIONS: readonly (keyof ClientOptions)[] = [
  'user',
  'token',
  'getToken',
  'apiKey',
  'headers',
  'relay',
  'after',
  'transports',
  'clientChannels',
  'state',
  'outbox',
  'publishDeadlineMs',
  'backoffBaseMs',
  'backoffCapMs',
];
export const MESSAGE_OPTIONS = ['id', 'keep', 'end', 'key', 'while', 'ifAbsent', 'replaces', 'echo'] as const;
export const PUBLISH_OPTIONS: readonly (keyof OwnPublishOptions)[] = [...MESSAGE_OPTIONS, 'ownId'];

/** Warns once about each misspelled option, because a page with a script tag has no TypeScript to catch it. */
export function checkOptions(options: object, known: readonly string[]): void {
  for (const name in options) if (!known.includes(name)) warnOfMisspellings([name], known);
}

/** The capture groups are the `s` of a secure scheme, the host, the port and the path. */
const NODE_URL =
  /^(?:http|ws)(s?):\/\/(?:[^/?#]*@)?(\[[\da-f:.]+\]|[^\s/?#:<>[\]\\^|%]+)(?::(\d*))?((?:\/[^?#]*)?)(?:[?#].*)?$/i;

/** Converts a message for the core. The node checks which options go together. @throws HalodError if it is not valid */
export function itemOf(channel: string, data: unknown, options: PublishOptions): PublishItem {
  const { id, key, replaces, ifAbsent } = options;
  checkChannel(channel);
  if (id !== undefined) checkId(id);
  if (key !== undefined) checkKey(key);
  const item = { channel, data: encodeData(data), id, kind: kindOf(options) } as PublishItem;
  const hasKeyFields = key || replaces !== undefined || ifAbsent || options.while;
  return hasKeyFields ? { ...item, key, replaces, ifAbsent, while: options.while } : item;
}

/** What the core of a client or publisher needs of its options. @throws HalodError `bad-request` */
export function connectionOptionsOf(urls: string | readonly string[], options: PublisherOptions): ConnectionOptions {
  const { token, getToken } = options;
  const fixedToken = token === undefined ? 'none' : { value: token };
  return { ...options, urls: checkUrls(urls), token: getToken ? 'callback' : fixedToken };
}

/** @throws HalodError `bad-request` */
export function checkUrls(urls: string | readonly string[]): string[] {
  const list = typeof urls === 'string' ? [urls] : [...urls];
  if (list.length === 0) throw new HalodError('bad-request', 'pass the address of a node');
  return [...new Set(list.map(checkUrl))];
}

/**
 * Accepts a URL, or `host:port`. In a browser also a path, which means the page's own site. It does not use the class `URL`, of
 * which React Native implements only a part.
 */
function checkUrl(text: string): string {
  let url = String(text).trim();
  if (url.startsWith('//')) url = `${globalThis.location?.protocol}${url}`;
  else if (url.startsWith('/')) url = `${globalThis.location?.origin}${url}`;
  else if (!/^[a-z]+:\/\//i.test(url)) url = `http://${url}`;
  const [, secure, host, port = '', path] = NODE_URL.exec(url) ?? [];
  if (typeof text === 'string' && host !== undefined && Number(port) < 65_536) {
    const defaultPort = secure ? '443' : '80';
    const portPart = port === '' || port === defaultPort ? '' : `:${port}`;
    return `http${secure}://${host}${portPart}`.toLowerCase() + path!.replace(/\/+$/, '');
  }
  throw new HalodError('bad-request', `${JSON.stringify(text)} is not the http or https address of a node`);
}

/** Otherwise a client with an invalid header would try to connect for ever. @throws HalodError `bad-request` */
export function checkHeaders(headers: object): void {
  // `Object.entries` finds nothing in a `Headers` or a `Map`
  if (Symbol.iterator in Object(headers))
    throw new HalodError('bad-request', 'headers must be an object such as { cookie }');
  for (const [name, value] of Object.entries(headers)) {
    const isValid =
      /^[\w!#$%&'*+.^`|~-]+$/.test(name) && typeof value === 'string' && /^[\t -~\x80-\xff]*$/.test(value);
    if (!isValid)
      throw new HalodError(
        'bad-request',
        `the header ${JSON.stringify(name)} needs a valid name, and one line of Latin-1 text`,
      );
  }
}

/** @throws HalodError `bad-request` */
export function checkTransports(names: readonly TransportName[]): readonly TransportName[] {
  // spread, so that a single name instead of a list gets this error too
  if (names.length === 0 || ![...names].every((name) => WEB.transports.includes(name))) {
    throw new HalodError('bad-request', `transports must be some of ${WEB.transports.join(', ')}`);
  }
  return names;
}
