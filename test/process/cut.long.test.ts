/** A partition between real processes in separate network namespaces. */

import { TortureCluster } from '../../bench/torture/harness/cluster.js';
import { NamespaceNetwork, namespacesWork } from '../../bench/torture/harness/namespaces.js';
import { testsThatNeed } from '../needs.js';
import { publishOnce, publishWithRetries } from './publishing.js';
import { PATIENCE_MS } from './started.js';

const message = (id: string) => ({ channel: 'room', data: 1, id });
const testWithNamespaces = testsThatNeed(namespacesWork(), 'install iproute2, and run it as root on Linux');

testWithNamespaces(
  'two of three nodes continue without the third, and all three agree again after the partition',
  async (t) => {
    const network = new NamespaceNetwork();
    const cluster = new TortureCluster({ network, options: [] });
    t.teardown(() => cluster.close());
    await cluster.startAll(3);
    const before = await cluster.untilAgreed(PATIENCE_MS);
    const [lone, ...pair] = cluster.live;
    for (const other of pair) {
      network.cut(lone!.place, other.place);
      network.cut(other.place, lone!.place);
    }
    await cluster.untilAgreed(PATIENCE_MS, pair);
    const refused = await publishOnce(lone!.url, message('cut-off'));
    t.is(refused.error?.retry, true, JSON.stringify(refused));
    t.not(refused.error?.code, 'none');
    t.is((await publishWithRetries(pair[0]!.url, message('still-here'))).error, undefined);
    network.heal();
    const after = await cluster.untilAgreed(PATIENCE_MS);
    t.is(after.iteration, before.iteration);
    t.is((await publishWithRetries(lone!.url, message('back'))).error, undefined);
  },
);
