/** Options for a node inside an app, in addition to the options of every node. */
import cluster from 'node:cluster';
import type { Server as HttpServer, IncomingMessage } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import { HalodError } from '../base/errors.js';
import { isLoopback } from '../config/complete.js';
import { nodeUrlOf } from '../config/node-url.js';
import { type NodeOptions, OptionError } from '../config/options.js';
import type { Action } from '../core/delivery/grants.js';

export type AppServer = HttpServer | HttpsServer;

export interface ClientIdentity {
  /** The client is subscribed to the channel `@user`, and its messages name this user. */
  readonly user: string | number;
  /** Any JSON value. Others see it in presence. */
  readonly info?: unknown;
}

/** The client whose access is checked. `user` is '' for an anonymous client. */
export interface Who {
  readonly user: string;
  readonly info?: unknown;
}

/** The request, with the properties that the middleware in the option `use` has added. */
// biome-ignore lint/suspicious/noExplicitAny: the app defines the types of its session and user
export type PreparedRequest = IncomingMessage & { readonly session?: any; readonly user?: any };

/** Called with the HTTP or upgrade request. Return null for an anonymous client; throw to refuse the client. */
export type Authenticate = (
  request: PreparedRequest,
) => ClientIdentity | null | undefined | Promise<ClientIdentity | null | undefined>;

/** Middleware for Express or Connect. */
// biome-ignore lint/suspicious/noExplicitAny: every framework has its own kind of request
export type Middleware = (request: any, response: any, next: (error?: unknown) => void) => unknown;

/** With `socket`, the third argument of `authorize` is the name of a socket. */
export type AppAction = Action | 'socket';

/**
 * An `AppAction` that the compiler also accepts as `'subscribe' | 'publish'`, because programs that are older than sockets pass it
 * on as that. TypeScript relates a generic conditional type both through its result for `string` and through its branches.
 */
type AskedAction<A extends string> = A extends unknown ? (string extends A ? Action : A & AppAction) : never;

/** Only given if the third argument of `authorize` is a pattern. After a plain yes, the app is asked about each channel too. */
export interface AskedPattern {
  /** Return its result to allow all channels that match, without further questions. */
  allowAll(): true;
}

/** With sockets, declare the parameter as `action: Action`, so that the compiler notices where `socket` is not handled. */
export type Authorize = <A extends string>(
  who: Who,
  action: AskedAction<A>,
  channel: string,
  pattern?: AskedPattern,
) => boolean | Promise<boolean>;

export interface AboutMessage {
  /** The same when the client tries again. */
  readonly id: string;
  readonly key: string | undefined;
  /** The id of the message that this one edits. */
  readonly replaces: string | undefined;
  readonly keep: boolean;
  /** Only if the key is to be removed when the user has gone. */
  readonly while?: 'connected';
  /** Only if the client stops a stream. The data is then the reason, or null, and cannot be changed. */
  readonly stop?: true;
}

/**
 * Return the data to store, or undefined to change nothing. Throw to refuse the message with the error's text. If the error has
 * `retry: true`, the client tries again instead.
 */
// biome-ignore lint/suspicious/noExplicitAny: the app defines the types of its data
export type OnPublish = (who: Who, channel: string, data: any, about: AboutMessage) => unknown;

export interface Embedding {
  /** The app's own server. The node answers below `path` there, and has no port of its own. */
  readonly server?: AppServer;
  /** The default is `/halod`. */
  readonly path?: string;
  /** Runs before `authenticate`. With the session middleware of the app, `authenticate` can use `request.session`. */
  readonly use?: Middleware;
  readonly authenticate?: Authenticate;
  readonly authorize?: Authorize;
  /** Sees each message of a client before it is stored. */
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
