/** Three nodes in processes of their own, and the clients that connect to them. */
import { type Client, connect } from '../../lib/client/index.js';
import { type CreateNodeOptions, createToken } from '../../lib/index.js';
import { type RemoteProcess, startRemote } from '../harness/remote.js';
import type { SoakNode } from './node.js';

export const SECRETS = { clusterSecret: 'c'.repeat(32), apiKey: 'k'.repeat(32), tokenSecret: 't'.repeat(32) } as const;
export const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;
const NODES = 3;

export interface SoakCluster {
  readonly nodes: readonly RemoteProcess<SoakNode>[];
  readonly urls: readonly string[];
}

export async function startCluster(options: CreateNodeOptions): Promise<SoakCluster> {
  const nodes: RemoteProcess<SoakNode>[] = [];
  const urls: string[] = [];
  for (let i = 0; i < NODES; i++) {
    const setup = { ...SECRETS, port: 0, seeds: urls, ...options };
    const node = await startRemote<SoakNode>(new URL('node.js', import.meta.url), setup);
    nodes.push(node);
    urls.push(await node.object.url());
  }
  return { nodes, urls };
}

export function connectAs(user: string, urls: readonly string[], transport: (typeof TRANSPORTS)[number]): Client {
  const getToken = () => createToken({ user, secret: SECRETS.tokenSecret, channels: ['*'] });
  return connect(urls, { getToken, transports: [transport] });
}
