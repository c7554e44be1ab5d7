/**
 * Runs the nodes of all Python tests in one process, which is much cheaper than a process for each. A test connects, sends
 * `[name, ...arguments]` as a line of JSON, and reads the result. What it has started lasts until it disconnects.
 */

import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import type { ExecutionContext } from 'ava';
import { writeCertificate } from '../../bench/harness/credentials.js';
import type { GivenOptions } from '../../lib/config/options.js';
import type * as entry from '../../lib/index.js';
import { readReleased } from '../compat/released-manual.js';
import { isInCheckout, LAST_RELEASE, loadRelease } from '../compat/releases.js';
import { emptyFolder } from '../compat/stored.js';
import { startCluster, startNode } from '../node/running.js';
import { startWithGap } from '../node/services/groups/group-with-gap.js';

const CALLS: Record<string, (t: ExecutionContext, ...args: never[]) => Promise<unknown>> = {
  node: async (t, options: GivenOptions) => (await startNode(t, options)).url,
  cluster: async (t, count: number, options: GivenOptions) =>
    (await startCluster(t, count, options)).map(({ url }) => url),
  'node-with-gap': async (t) => (await startWithGap(t)).url,
  'node-with-tls': async (t) => {
    const { cert, key } = writeCertificate(await emptyFolder(t));
    return [(await startNode(t, { tlsCert: cert, tlsKey: key })).url, cert];
  },
  'last-release': async () => (isInCheckout(LAST_RELEASE) ? LAST_RELEASE.commit : null),
  'released-page': (_t, path: string) => readReleased(path),
  'released-node': async (t) => {
    const { createNode } = await loadRelease<typeof entry>(LAST_RELEASE, 'index.js');
    const node = await createNode({ port: 0 });
    t.teardown(() => node.close({ drain: false }));
    return node.url;
  },
};

const server = createServer(async (socket) => {
  const teardowns: (() => unknown)[] = [];
  const t = { teardown: (end: () => unknown) => void teardowns.unshift(end) } as ExecutionContext;
  for await (const line of createInterface({ input: socket })) {
    const [name, ...args] = JSON.parse(line) as [string, ...never[]];
    const answer = await CALLS[name]!(t, ...args).then(
      (result) => ({ result }),
      (error: Error) => ({ error: error.stack }),
    );
    socket.write(`${JSON.stringify(answer)}\n`);
  }
  for (const end of teardowns) await end();
}).listen(0, '127.0.0.1');
await once(server, 'listening');
console.log((server.address() as AddressInfo).port);
process.stdin.resume().on('end', () => process.exit());
