/** Two nodes in the servers of an app, of which the second only joins when the test says so. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { ExecutionContext } from 'ava';
import { createNode, type Node } from '../../lib/index.js';

export async function startWithLateNode(t: ExecutionContext): Promise<{ first: Node; late: Node; join(): void }> {
  const mount = async (server: Server, seeds: string[]): Promise<Node> => {
    const node = await createNode({ server, seeds });
    t.teardown(() => server.close());
    t.teardown(() => node.close({ drain: false }));
    return node;
  };
  const [early, waiting] = [createServer().listen(0, '127.0.0.1'), createServer()];
  await once(early, 'listening');
  const first = await mount(early, []);
  return { first, late: await mount(waiting, [first.url]), join: () => void waiting.listen(0, '127.0.0.1') };
}
