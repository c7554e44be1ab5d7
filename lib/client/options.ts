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

/**
 * The options of `connect`. A misspelled option is ignored, and the client logs one warning that names the right one.
 */
export interface ClientOptions {
  /**
   * The user's name, for standalone nodes that do not authenticate clients. With a token or a cookie, this option only
   * tells an `outbox` whose messages to show and save until the client has connected.
   */
  readonly user?: string | undefined;
  /** A JWT that authenticates the user. Use `getToken` if the client may outlive the token. */
  readonly token?: string | undefined;
  /** Returns a JWT. The client calls it at the start, and again when a node refuses the current token or a channel. */
  readonly getToken?: (() => Promise<string> | string) | undefined;
  /**
   * The API key, which allows everything, or a limited key. Use it only on servers. Where a WebSocket cannot send
   * headers, the client then uses HTTP.
   */
  readonly apiKey?: string | undefined;
  /**
   * Headers to send with every request, such as `{ cookie }`. This option is not for browsers, which send their own
   * cookies.
   */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** If `true`, the client stays at the node that it first reaches, instead of being redirected. Default: `false`. */
  readonly relay?: boolean | undefined;
  /**
   * Where to start reading the user's own channel: `now`, `start` (the oldest message kept), or after a position.
   * Default: `now`.
   */
  readonly after?: 'now' | 'start' | (string & {}) | undefined;
  /** The transports to try, in order. Default: `['websocket', 'sse', 'poll']`. */
  readonly transports?: readonly TransportName[] | undefined;
  /**
   * How many channels the client may read besides its user's own. For a higher limit, up to 1,000, raise
   * `--client-channels` on the nodes too. Default: 128.
   */
  readonly clientChannels?: number | undefined;
  /**
   * What `exportState()` returned in an earlier page or process. Each channel continues where it stopped once you
   * subscribe to it.
   */
  readonly state?: ExportedState | undefined;
  /**
   * A storage such as `localStorage`, in which unsent messages survive a reload. These messages have no deadline. By
   * default, they are kept only in memory. An outbox needs the option `user`, which is `''` without a login.
   */
  readonly outbox?: OutboxStorage | undefined;
  /**
   * How long a publish is retried before it fails. The default of 30,000 is extended while earlier messages are being
   * stored, but a time that you set is not. Use a few minutes at most, because nodes deduplicate only recent messages.
   * After that time they refuse a retry, or store a message with an `id` twice.
   */
  readonly publishDeadlineMs?: number | undefined;
  /**
   * The upper bound of the first random wait before a reconnect. It doubles after each failed attempt. Default: 200.
   */
  readonly backoffBaseMs?: number | undefined;
  /** The longest wait between two attempts to connect. Default: 10,000. */
  readonly backoffCapMs?: number | undefined;
}

/** The options of a client's subscription to one channel. */
export interface SubscribeOptions {
  /**
   * Where to start: `now`, `start` (the oldest message kept), or after a position. Default: the position in the
   * client's option `state`, or else `now`.
   */
  readonly after?: 'now' | 'start' | (string & {}) | undefined;
  /** Starts with this many of the newest messages. Use it instead of `after`. */
  readonly last?: number | undefined;
  /**
   * If `true`, the subscription reports who uses presence in the channel, and those users see this one. An object
   * such as `{ status: 'online' }` does the same, and becomes the state that others see of this user. Default: `false`.
   */
  readonly presence?: boolean | PresenceState | object | undefined;
  /**
   * If `true`, the subscription loads the values of the channel's keys before its first message, and keeps them current
   * in its `state`. Default: `false`.
   */
  readonly state?: boolean | undefined;
}

/** What a user shows to the others in a channel, such as `{ typing: true }`. It may have up to 1 KiB as JSON. */
export type PresenceState = Readonly<Record<string, unknown>>;

/** The options of a message that a client or a publisher sends. */
export interface PublishOptions {
  /**
   * An idempotency key: a channel stores only one message with this id, even if another process publishes it again.
   * Only a publisher with the API key sends several such messages to a channel at once; otherwise each costs a round
   * trip. The client's own retries need no id. By default, each message gets a unique id.
   */
  readonly id?: string | undefined;
  /**
   * If `false`, the message goes only to current subscribers and is not stored, which suits typing indicators and
   * cursors. It may be lost, and its result has `copies: 0`. Default: `true`.
   */
  readonly keep?: boolean | undefined;
  /**
   * Ends the channel. With `true`, subscriptions close after this message, or without it if `data` is `null`. With
   * `'error'`, they fail with `data` as the reason. The channel refuses further messages until the end has expired or
   * is deleted.
   */
  readonly end?: boolean | 'error' | undefined;
  /**
   * Makes the data the value of this key in the channel's state. The data `null` removes the key. With `keep: false`
   * the state does not change, but a slow subscriber still receives the newest message of each key.
   */
  readonly key?: string | undefined;
  /** Removes the `key` within about three seconds after this user has stopped reading the channel on all devices. */
  readonly while?: 'connected' | undefined;
  /**
   * If `true`, the publish fails with `exists` if the `key` already has a value. A node that cannot know, as in a network
   * partition, fails with `unavailable`. Default: `false`.
   */
  readonly ifAbsent?: boolean | undefined;
  /** Edits this user's earlier message with the given id. Subscribers receive the event `edited`. */
  readonly replaces?: string | undefined;
  /**
   * If `false`, this client's own listeners and loops do not receive the message. It still changes their `state`.
   * Default: `true`.
   */
  readonly echo?: boolean | undefined;
}

/** A message in the outbox. */
export interface PendingMessage extends Pick<PublishOptions, 'key' | 'replaces' | 'end'> {
  /** The id under which the message will be stored. */
  readonly id: string;
  /** The channel to which it is published. */
  readonly channel: string;
  /** The data, as it was published. */
  readonly data: unknown;
  /** When the message was written, in milliseconds since 1970 by the clock of this device. */
  readonly time: number;
  /** The author. It is absent if the author is anonymous or not known yet. */
  readonly user?: string;
}

/** The value of the event `unsent`. */
export interface Unsent {
  /** The message that has left the outbox without an acknowledgement. */
  readonly message: PendingMessage;
  /** Why it has left. With the code `unknown`, the message may or may not be stored. */
  readonly error: HalodError;
}

/** The options of `set` and `remove`. */
export type KeyOptions = Pick<PublishOptions, 'id' | 'while' | 'ifAbsent' | 'keep' | 'echo'>;

/** For halod's own packages, which must recognise a message that arrives before its result. */
export interface OwnPublishOptions extends PublishOptions {
  /** A random id. Unlike `id`, it costs no round trip. */
  readonly ownId?: string | undefined;
}

/** The options of `publisher`. */
export interface PublisherOptions {
  /** The API key of the cluster, or a limited key. */
  readonly apiKey?: string | undefined;
  /** A JWT, to publish with a user's permissions instead of a key. */
  readonly token?: string | undefined;
  /** Returns a JWT. The publisher calls it at the start, and again when a node refuses the current token. */
  readonly getToken?: (() => Promise<string> | string) | undefined;
  /** How long a publish is retried before it fails, as in `ClientOptions`. Default: 30,000. */
  readonly publishDeadlineMs?: number | undefined;
  /** The upper bound of the first random wait before a reconnect. Default: 200. */
  readonly backoffBaseMs?: number | undefined;
  /** The longest wait between two attempts to connect. Default: 10,000. */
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
export function itemOf(channel: string, data: unknown, options: PublishOptions, messageSize: number): PublishItem {
  const { id, key, replaces, ifAbsent } = options;
  checkChannel(channel);
  if (id !== undefined) checkId(id);
  if (key !== undefined) checkKey(key);
  const item = { channel, data: encodeData(data, messageSize), id, kind: kindOf(options) } as PublishItem;
  const hasKeyFields = key || replaces !== undefined || ifAbsent || options.while;
  return hasKeyFields ? { ...item, key, replaces, ifAbsent, while: options.while } : item;
}

/** What the core of a client or publisher needs of its options. @throws HalodError `bad-request` */
export function connectionOptionsOf(urls: string | readonly string[], options: PublisherOptions): ConnectionOptions {
  const { token, getToken, apiKey } = options;
  // the error of `fetch` would quote the key
  if (/[\r\n]\s*\S/.test(`${apiKey}`)) throw new HalodError('bad-request', 'apiKey must be one line');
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
  const hint = url.startsWith('undefined/') ? '; a path works only in a browser, not in server rendering' : '';
  throw new HalodError('bad-request', `${JSON.stringify(text)} is not the http or https address of a node${hint}`);
}

/** Rejects invalid headers early, because the client would otherwise try to connect forever. @throws HalodError `bad-request` */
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
