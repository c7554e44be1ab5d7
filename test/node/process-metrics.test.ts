import test from 'ava';
import { collectDefaultMetrics, Registry } from 'prom-client';
import { avoidListingConnections } from '../../lib/node/http/process-metrics.js';

test('a node with many clients counts its handles and descriptors without listing them', async (t) => {
  const registry = new Registry();
  collectDefaultMetrics({ register: registry });
  let [clients, listings] = [10, 0];
  avoidListingConnections(registry, () => clients);
  const list = process.getActiveResourcesInfo;
  process.getActiveResourcesInfo = () => {
    listings++;
    return [...Array<string>(clients).fill('TCPSocketWrap'), 'Timeout'];
  };
  t.teardown(() => Object.assign(process, { getActiveResourcesInfo: list }));
  for (clients of [10, 50_000, 50_000, 30_000, 20]) {
    listings = 0;
    const text = await registry.metrics();
    t.is(listings > 0, clients < 100);
    t.true(text.includes(`\nnodejs_active_resources{type="TCPSocketWrap"} ${clients}\n`));
    t.true(text.includes(`\nnodejs_active_resources_total ${clients + 1}\n`));
    if (process.platform === 'linux') t.regex(text, /\nprocess_open_fds [1-9]\d*\n/);
  }
});
