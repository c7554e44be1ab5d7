/** The public types of the hooks with which an app decides who a client is and what it may do. */
import type { IncomingMessage } from 'node:http';
import type { Action } from '../../../core/delivery/grants.js';

/** What `authenticate` returns for a user who is logged in. */
export interface ClientIdentity {
  /**
   * The user's name or id. The client is subscribed to the channel `@<user>`, and its messages name this user as their
   * sender.
   */
  readonly user: string | number;
  /** Any JSON value. Others see it in presence. */
  readonly info?: unknown;
}

/** The client that a hook is asked about. */
export interface Who {
  /** The user's name, or `''` for an anonymous client. */
  readonly user: string;
  /** The `info` from `authenticate` or from the token. */
  readonly info?: unknown;
}

/** The request, with the properties that the middleware in the option `use` has added. */
// biome-ignore lint/suspicious/noExplicitAny: the app defines the types of its session and user
export type PreparedRequest = IncomingMessage & { readonly session?: any; readonly user?: any };

/**
 * Identifies a client by its HTTP request or WebSocket upgrade. Return `null` for a visitor. To refuse the client, throw a
 * `HalodError` or an error with `retry: false`. After any other error, the client tries again.
 */
export type Authenticate = (
  request: PreparedRequest,
) => ClientIdentity | null | undefined | Promise<ClientIdentity | null | undefined>;

/** Middleware for Express or Connect. */
// biome-ignore lint/suspicious/noExplicitAny: every framework has its own kind of request
export type Middleware = (request: any, response: any, next: (error?: unknown) => void) => unknown;

/**
 * What a client wants to do: `subscribe`, `publish` or `socket`. With `socket`, the third argument of `authorize` is
 * the name of a socket.
 */
export type AppAction = Action | 'socket';

/**
 * An `AppAction` that the compiler also accepts as `'subscribe' | 'publish'`, because programs that are older than sockets pass it
 * on as that. TypeScript relates a generic conditional type both through its result for `string` and through its branches.
 */
type AskedAction<A extends string> = A extends unknown ? (string extends A ? Action : A & AppAction) : never;

/**
 * The fourth argument of `authorize`, which is given only for a subscription to a pattern. If you just return `true`,
 * the node also asks about each matching channel.
 */
export interface AskedPattern {
  /** Return its result to allow all channels that match, without further questions. */
  allowAll(): true;
}

/**
 * Decides whether a client may subscribe to a channel, publish to it, or open a socket. The node asks once for each
 * channel of a connection, and again after `kick` and `refresh`, and every `recheckEvery`.
 *
 * If you use sockets, declare the parameter as `action: Action`, so that the compiler notices where `socket` is not
 * handled.
 * @example
 * ```ts
 * import type { Authorize } from 'halod';
 *
 * const authorize: Authorize = ({ user }, action, channel) =>
 *   channel === 'news' ? action === 'subscribe' : channel === `notes:${user}` && user !== '';
 * ```
 */
export type Authorize = <A extends string>(
  who: Who,
  action: AskedAction<A>,
  channel: string,
  pattern?: AskedPattern,
) => boolean | Promise<boolean>;

/** The fourth argument of `onPublish`. */
export interface AboutMessage {
  /** The id of the message, which stays the same when the client retries. */
  readonly id: string;
  /** The key that the message sets or removes. */
  readonly key: string | undefined;
  /** The id of the message that this one edits. */
  readonly replaces: string | undefined;
  /** Whether the message is to be stored. */
  readonly keep: boolean;
  /** Present if the key is to be removed when the user leaves. */
  readonly while?: 'connected';
  /** Present if the key is to be set only if it has no value. */
  readonly ifAbsent?: true;
  /** Present if the client stops a stream. The data is then the reason or `null`, and you cannot change it. */
  readonly stop?: true;
}

/**
 * Checks a client's message before it is stored. Return nothing to accept it, `{ data }` to replace its data, or `false`
 * to refuse it. To give the user a reason, throw a `HalodError`. After any other error, or if the hook takes more than
 * 10 s, the client tries again.
 *
 * The hook runs in order for each client and channel, but may see a retried message again. It is not called for
 * `node.publish`, or for requests with the API key.
 * @example
 * ```ts
 * import { HalodError, type OnPublish } from 'halod';
 *
 * const onPublish: OnPublish = (who, channel, data) => {
 *   if (typeof data?.text !== 'string') throw new HalodError('refused', 'A message needs a text');
 *   return { data: { text: data.text.trim() } };
 * };
 * ```
 */
// biome-ignore lint/suspicious/noExplicitAny: the app defines the types of its data
export type OnPublish = (who: Who, channel: string, data: any, about: AboutMessage) => unknown;

export interface AppCallbacks {
  /**
   * Middleware that runs before `authenticate`. Pass your session middleware, and `authenticate` can read
   * `request.session`.
   */
  readonly use?: Middleware | false;
  /** Says who a client is. Without it and without tokens, all clients are visitors. */
  readonly authenticate?: Authenticate | false;
  /**
   * Says what a client may do. Without it, a client has only the channels that its token, `subscriptions`,
   * `anonymous` or `usersMay` names, and its user's own.
   */
  readonly authorize?: Authorize | false;
  /**
   * Returns the channels to which a user is subscribed. The node asks when the user connects, after `refresh`, and every
   * `recheckEvery`. The
   * user may read them without `authorize`, and gets their messages in the client's event `message`.
   */
  readonly subscriptions?: (who: Who) => readonly string[] | PromiseLike<readonly string[]>;
  /** Accepts, changes or refuses each message of a client before it is stored. */
  readonly onPublish?: OnPublish | false;
}
