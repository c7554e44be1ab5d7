/** Runs a block of the manual that creates a node. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { ExecutionContext } from 'ava';
import { type CreateNodeOptions, createNode, type Node, toRequest } from '../../lib/index.js';
import { evaluate } from './recipes.js';

export const SECRET = 'the secret of this test, which is long enough';

/** The node runs on a free port, without seeds, files, databases and signal handlers. `given` has the names that the page assumes. */
export async function startRecipe(t: ExecutionContext, code: string, given: object): Promise<Node> {
  let node: Node | undefined;
  const start = async ({ data: _, ...options }: CreateNodeOptions): Promise<Node> => {
    const server = options.server ?? (await listen(t, createServer()));
    const sources = options.sources?.filter((source) => !('url' in source)) ?? [];
    node = await createNode({ ...options, server, sources, seeds: [], handleSignals: false });
    t.teardown(() => node!.close({ drain: false }).finally(() => server.close()));
    return node;
  };
  const env = { SESSION_SECRET: SECRET, TOKEN_SECRET: SECRET, HALOD_CLUSTER_SECRET: SECRET, GIT_SHA: 'abc' };
  const names = {
    createNode: start,
    sharedNode: start,
    createServer,
    toRequest,
    server: undefined,
    channels: {},
    console: { log: () => undefined, warn: () => undefined },
    process: { argv: ['node', 'server.ts', '0'], env },
    ...given,
  };
  // Nuxt's recipe exports a promise, and Nest's a factory
  const result = code.includes('halodProvider') ? 'halodProvider.useFactory()' : /const (halod) =/.exec(code)?.[1];
  await evaluate(code.replace(/(?<=\.)listen\(\d+\)/, "listen(0, '127.0.0.1')"), names, result);
  return node!;
}

export async function listen(t: ExecutionContext, server: Server): Promise<Server> {
  t.teardown(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}
