/** A partition between real processes in separate network namespaces. */

import { TortureCluster } from '../../bench/torture/harness/cluster.js';
import { NamespaceNetwork, namespacesWork } from '../../bench/torture/harness/namespaces.js';
import { testsThatNeed } from '../needs.js';
import { PATIENCE_MS } from './started.js';

const testWithNamespaces = testsThatNeed(namespacesWork(), 'install iproute2, and run it as root on Linux');

testWithNamespaces(
  'two of three nodes continue without the third, and all three agree again after the partition',
  async (t) => {
    const network = new NamespaceNetwork();
    const cluster = new TortureCluster({ network, options: ['--preset', 'local'] });
    t.teardown(() => cluster.close());
    await cluster.startAll(3);
    const before = await cluster.untilAgreed(PATIENCE_MS);
    const [lone, ...pair] = cluster.live;
    for (const other of pair) {
      network.cut(lone!.place, other.place);
      network.cut(other.place, lone!.place);
    }
    await cluster.untilAgreed(PATIENCE_MS, pair);
    const refused = await publish(lone!.url, 'cut off');
    t.is(refused.error?.retry, true, JSON.stringify(refused));
    t.is((await publish(pair[0]!.url, 'still here')).error, undefined);
    network.heal();
    const after = await cluster.untilAgreed(PATIENCE_MS);
    t.is(after.iteration, before.iteration);
    t.is((await publish(lone!.url, 'back')).error, undefined);
  },
);

interface Answer {
  readonly position?: string;
  readonly error?: { readonly code: string; readonly retry: boolean };
}

async function publish(url: string, data: string): Promise<Answer> {
  const response = await fetch(`${url}/v1/publish`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ channel: 'room', data }),
  });
  return (await response.json()) as Answer;
}
