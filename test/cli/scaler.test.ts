/** The number of nodes that a cluster wants, as operators see it, and how `halod cluster --min --max` follows it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { Scaler } from '../../lib/cli/scaler.js';
import { createNode } from '../../lib/index.js';
import { run } from './running.js';

/** Fake nodes behind one server. It wants 3 nodes for the copies, and `neededForLoad` for the load. Only the load counts. */
async function fleetOf(t: { teardown(end: () => void): void }, limits: { min: number; max: number }) {
  const fleet = { neededForLoad: 1, nodes: 1, steps: [] as string[] };
  const server = createServer((_, response) => {
    response.end(
      JSON.stringify({ nodes: [], acks: 2, wanted: { nodes: 3, load: { nodes: fleet.neededForLoad, why: 'a test' } } }),
    );
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  let wake = (): void => {};
  const change = (by: number) => {
    fleet.nodes += by;
    fleet.steps.push(by > 0 ? 'start' : 'leave');
    wake();
  };
  const nodes = {
    serving: () => Array.from({ length: fleet.nodes }, () => url),
    start: async () => change(1),
    removeOne: async () => change(-1),
  };
  const scaler = new Scaler(nodes, {
    ...limits,
    onDecision: () => {},
    onError: (message) => fleet.steps.push(message),
  });
  scaler.run();
  t.teardown(() => {
    scaler.stop();
    server.close();
  });
  const untilNodes = async (count: number) => {
    while (fleet.nodes !== count) await new Promise<void>((resolve) => (wake = resolve));
  };
  return { fleet, untilNodes };
}

test('a local cluster has as many nodes as the load needs, within its limits', async (t) => {
  const { fleet, untilNodes } = await fleetOf(t, { min: 1, max: 4 });
  fleet.neededForLoad = 9;
  await untilNodes(4);
  fleet.neededForLoad = 0;
  await untilNodes(1);
  t.deepEqual(fleet.steps, ['start', 'start', 'start', 'leave', 'leave', 'leave']);
});

test('--min above --max, or without it, is wrong usage', async (t) => {
  for (const args of [
    ['--min', '3', '--max', '2'],
    ['--min', '3'],
  ]) {
    const { code, stderr } = await run(['cluster', ...args]);
    t.is(code, 2);
    t.regex(stderr, /--min/);
  }
});

test('with --max, an invalid option for the nodes is wrong usage', async (t) => {
  const { code, stdout } = await run(['cluster', '--json', '--port', '0', '--max', '2', '--copies', 'two']);
  t.regex(JSON.parse(stdout).error.message, /--copies: "two" is not a whole number/);
  t.is(code, 2);
});

test('status and metrics say how many nodes are wanted', async (t) => {
  const node = await createNode({ port: 0, preset: 'local' });
  const { stdout } = await run(['status', '--node', node.url]);
  // two of three nodes would be new, so about 67 % of the slots and clients would move to them
  t.regex(
    stdout,
    /^3 nodes wanted: each message should be kept on 3 nodes, and the load needs no more; the change moves about 67 %/m,
  );
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  t.regex(metrics, /^halod_nodes_wanted 3$/m);
  await node.close();
});
