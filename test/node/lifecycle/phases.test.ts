/** What a node answers in each phase of its life. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { completeOptions } from '../../../lib/config/complete.js';
import { Core } from '../../../lib/core/core.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../lib/node/node.js';
import { startNode, until } from '../running.js';

function unstarted(t: ExecutionContext, port = 0): { node: Node; reportLaterGeneration(): void } {
  let report = (): void => {};
  const node = new Node(completeOptions({ port }), (options, identity, url, ports) => {
    report = () => ports.onSuperseded(identity.generation);
    return new Core(coreOptions(options, identity, url), ports);
  });
  node.on('warning', (text) => t.log(text));
  t.teardown(() => node.close({ drain: false }));
  return { node, reportLaterGeneration: () => report() };
}

test('a call before the start waits for it, and a call after the stop fails', async (t) => {
  const { node } = unstarted(t);
  t.deepEqual([node.state, node.url, node.restored, node.core], ['starting', '', null, undefined]);
  await Promise.all([node.publish('room', 1), node.start()]);
  const { id, url } = node;
  await node.close();
  t.deepEqual([node.state, node.id, node.url], ['left', id, url]);
  await t.throwsAsync(node.publish('room', 2), { code: 'draining', message: /was closed/ });
});

test('calls give the reason for a failed start, also after a close', async (t) => {
  const { node } = unstarted(t, Number(new URL((await startNode(t)).url).port));
  const expected = { code: 'draining', message: /could not start/ };
  await Promise.all([t.throwsAsync(node.publish('room', 1), expected), t.throwsAsync(node.start())]);
  await node.close();
  await t.throwsAsync(node.publish('room', 2), expected);
});

test('a node starts over when it hears of a later generation, but stops the second time', async (t) => {
  const { node, reportLaterGeneration } = unstarted(t);
  await node.start();
  const { generation } = node.core;
  reportLaterGeneration();
  await until(() => node.core.generation > generation && node.state === 'serving', 'the second run');
  await node.publish('room', 1);

  const events: string[] = [];
  for (const event of ['superseded', 'failed', 'closed'] as const) node.on(event, () => events.push(event));
  reportLaterGeneration();
  await once(node, 'closed');
  t.deepEqual(events, ['superseded', 'failed', 'closed']);
  await t.throwsAsync(node.publish('room', 2), { message: /replaced by another process/ });
});
