import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { collectDefaultMetrics, Registry } from 'prom-client';
import { avoidListingConnections } from '../../../../lib/node/entrances/routes/process-metrics.js';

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

test('the first scrape does not make V8 discard compiled loops', async (t) => {
  // in a process of its own, because V8 does so only once
  const program = `
    import { createNode } from '${new URL('../../../../lib/index.js', import.meta.url)}';
    const node = await createNode({ port: 0 });
    await fetch(node.url + '/v1/cluster');
    function sum(numbers) {
      let all = 0;
      for (const number of numbers) all += number;
      return all;
    }
    const numbers = new Set([1, 2]);
    %PrepareFunctionForOptimization(sum);
    sum(numbers);
    %OptimizeFunctionOnNextCall(sum);
    sum(numbers);
    const before = %ActiveTierIsTurbofan(sum);
    const { status } = await fetch(node.url + '/metrics');
    console.log(JSON.stringify({ before, status, after: %ActiveTierIsTurbofan(sum) }));
    await node.close({ drain: false });`;
  const flags = ['--allow-natives-syntax', '--input-type=module'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '--eval', program]);
  t.deepEqual(JSON.parse(stdout), { before: true, status: 200, after: true });
});
