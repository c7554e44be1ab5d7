/** Options for a node inside an app, in addition to the options of every node. */
import cluster from 'node:cluster';
import type { Server as HttpServer } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import { nodeUrlOf } from '../../../config/node-url.js';
import { isLoopback } from '../../../config/openness.js';
import { type NodeOptions, OptionError } from '../../../config/options.js';
import type { AppCallbacks } from '../../access/auth/hooks.js';

/** An `http.Server` or an `https.Server`. */
export type AppServer = HttpServer | HttpsServer;

export interface Embedding extends AppCallbacks {
  /**
   * Your HTTP or HTTPS server. Without it, the node listens on `port`. With it, `host`, `port`, `tlsCert`, `tlsKey` and
   * `workers` are refused. `console` is then off by default, and `relay` is on unless you set `advertise`.
   */
  readonly server?: AppServer;
  /** The path that the node serves on your `server`. A path takes one node at a time. Default: `/halod`. */
  readonly path?: string;
}

export const DEFAULT_PATH = '/halod';

export function hasTls(server: AppServer): boolean {
  return 'setSecureContext' in server;
}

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
