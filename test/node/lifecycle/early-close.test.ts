/** A node that is closed while it starts leaves no port or file in use. */

import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { freePort } from '../../../bench/harness/servers.js';
import { completeOptions } from '../../../lib/config/complete.js';
import { Core } from '../../../lib/core/core.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../lib/node/node.js';
import { emptyFolder } from '../../compat/stored.js';
import { startNode, within } from '../running.js';

/** Rejects if the port is taken. */
async function checkFree(host: string, port: number): Promise<void> {
  const server = createServer();
  await once(server.listen(port, host), 'listening');
  await once(server.close(), 'close');
}

const MOMENTS: Readonly<Record<string, (node: Node) => Promise<void>>> = {
  'at once': (node) => node.close(),
  // `localhost` is resolved in another thread
  'while its host is resolved': (node) => new Promise((resolve) => process.nextTick(resolve)).then(() => node.close()),
  'a turn later': (node) => nextTurn().then(() => node.close()),
};

for (const [when, close] of Object.entries(MOMENTS)) {
  test.serial(`the start of a node that is closed ${when} ends, and its ports are free`, async (t) => {
    const [host, port, adminPort] = ['localhost', await freePort(), await freePort()];
    const options = completeOptions({ host, port, adminHost: host, adminPort });
    const node = new Node(options, (complete, identity, url, ports) => {
      return new Core(coreOptions(complete, identity, url), ports);
    });
    await within(Promise.all([node.start(), close(node)]), 'the end of the start');
    await t.notThrowsAsync(checkFree(host, port));
    await t.notThrowsAsync(checkFree(host, adminPort));
  });
}

for (const end of ['fails', 'is aborted']) {
  test.serial(`once a start ${end}, it has finished writing, and another node can use the directory`, async (t) => {
    const data = await emptyFolder(t);
    const port = end === 'fails' ? Number(new URL((await startNode(t)).url).port) : 0;
    const node = new Node(completeOptions({ port, data }), () => t.fail('no core may start'));
    const started = node.start();
    await (end === 'fails' ? t.throwsAsync(started) : node.close());
    t.deepEqual(readdirSync(data).sort(), ['generation', 'identity.key']);
    await (await startNode(t, { data })).close();
  });
}

test('a subscription that is made after the node has closed ends, and so does its loop', async (t) => {
  const node = await startNode(t);
  await node.close();
  for (const state of [false, true]) {
    for (const subscribe of [
      () => node.subscribe('room', { state }),
      () => node.subscribe({ match: '*' }, { state }),
    ]) {
      const subscription = subscribe();
      const [step] = await within(
        Promise.all([subscription[Symbol.asyncIterator]().next(), once(subscription, 'close')]),
        'the end',
      );
      t.true(step.done);
    }
  }
});
