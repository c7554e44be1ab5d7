/** Options for a node inside an app, in addition to the options of every node. */
import cluster from 'node:cluster';
import type { Server as HttpServer, IncomingMessage } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import { HalodError } from '../base/errors.js';
import { isLoopback } from '../config/complete.js';
import { nodeUrlOf } from '../config/node-url.js';
import { type NodeOptions, OptionError } from '../config/options.js';
import type { Action } from '../core/delivery/grants.js';

/** An `http.Server` or an `https.Server`. */
export type AppServer = HttpServer | HttpsServer;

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
 * Identifies a client by its HTTP request or WebSocket upgrade. Return `null` for an anonymous client, and throw to
 * refuse the client. If the error has `retry: true`, the client tries again.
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
 * channel of a connection, and again after `kick` and `refresh`.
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
 * Checks a client's message before it is stored. Return the data to store, or `undefined` to change nothing. Throw to
 * refuse the message, and the client sees the error's text. If the error has `retry: true`, or the hook takes more than
 * 10 s, the client retries instead.
 *
 * The hook runs in order for each client and channel, but may see a retried message again. It is not called for
 * `node.publish`, or for requests with the API key.
 * @example
 * ```ts
 * import type { OnPublish } from 'halod';
 *
 * const onPublish: OnPublish = (who, channel, data) => {
 *   if (typeof data?.text !== 'string') throw new Error('A message needs a text');
 *   return { text: data.text.trim() };
 * };
 * ```
 */
// biome-ignore lint/suspicious/noExplicitAny: the app defines the types of its data
export type OnPublish = (who: Who, channel: string, data: any, about: AboutMessage) => unknown;

export interface Embedding {
  /**
   * Your HTTP or HTTPS server. Without it, the node listens on `port`. With it, `host`, `port`, `tlsCert`, `tlsKey` and
   * `workers` are refused. `console` is then off by default, and `relay` is on unless you set `advertise`.
   */
  readonly server?: AppServer;
  /** The path that the node serves on your `server`. A path takes one node at a time. Default: `/halod`. */
  readonly path?: string;
  /**
   * Middleware that runs before `authenticate`. Pass your session middleware, and `authenticate` can read
   * `request.session`.
   */
  readonly use?: Middleware;
  /** Says who a client is. Without it and without tokens, all clients of your server are anonymous. */
  readonly authenticate?: Authenticate;
  /**
   * Says what a client may do. Without it, users may read and write all shared channels, and anonymous clients may only
   * read.
   */
  readonly authorize?: Authorize;
  /** Accepts, changes or refuses each message of a client before it is stored. */
  readonly onPublish?: OnPublish;
}

export const DEFAULT_PATH = '/halod';

/** Whether other processes may listen on the port of the app's server too: the workers of `node:cluster`, which PM2 uses. */
export function sharesPort({ server }: Embedding): boolean {
  return server !== undefined && cluster.isWorker;
}

/** @throws OptionError */
export function checkPath(path: string): string {
  if (/^(?:\/[\w.~%-]+)+$/.test(path)) return path;
  throw new OptionError('path', `path: ${JSON.stringify(path)} is not a path such as ${DEFAULT_PATH}`);
}

/** The URL of a seed. If the seed has no path or no scheme, it gets this node's: `path`, and https if `hasTls`. */
export function seedUrl(seed: string, path: string, hasTls: boolean): string {
  const url = nodeUrlOf(seed, hasTls);
  return new URL(url).pathname === '/' ? url + path : url;
}

/** @throws OptionError if a seed may be on another machine and there is no cluster secret */
export function checkSeeds(options: NodeOptions): void {
  if (options.insecure) return;
  const remote = options.seeds.find((seed) => !isLoopback(new URL(nodeUrlOf(seed)).hostname));
  if (remote !== undefined && options.clusterSecret.length === 0) {
    throw new OptionError(
      'clusterSecret',
      `clusterSecret: ${remote} may be another machine, so the nodes need a common secret`,
    );
  }
}

/**
 * A process that connects as a node can read everything. So without a cluster secret, only processes on this machine may do so.
 * @throws HalodError `forbidden`
 */
export function checkSameMachine({ socket, headers }: IncomingMessage): void {
  // a proxy on this machine may forward requests from others
  const isProxied = headers['x-forwarded-for'] !== undefined || headers.forwarded !== undefined;
  const isSameMachine = isLoopback(socket.remoteAddress ?? '') || socket.remoteAddress === socket.localAddress;
  if (isSameMachine && !isProxied) return;
  throw new HalodError(
    'forbidden',
    'nodes on other machines can only connect with a cluster secret, which must be the same on all nodes',
  );
}
