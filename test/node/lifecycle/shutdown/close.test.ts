/** What `close` does with the node's data, and with the app's jobs and streams. */
import test from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { startCluster, startNode, until, within } from '../../running.js';

const OPTIONS = { slots: 64 };
const JOBS = { channels: ['jobs'] };

async function read(node: Node, channel: string): Promise<unknown[]> {
  const chunks: unknown[] = [];
  for await (const { data } of node.subscribe(channel, { after: 'start' })) chunks.push(data);
  return chunks;
}

test('a node hands over its data while a stream is open, and lets that stream finish', async (t) => {
  const [node, other] = (await startCluster(t, 2, OPTIONS)) as [Node, Node];
  const writer = node.writable('answer').getWriter();
  await writer.write('before');
  let stepsAfterCopying = 0;
  node.on('drain', ({ phase }) => phase === 'moving' && stepsAfterCopying++);
  const closed = node.close();
  await until(() => stepsAfterCopying > 2, 'the handover');
  await writer.write('after');
  await writer.close();
  await closed;
  t.deepEqual(await read(other, 'answer'), ['before', 'after']);
});

test('when the time is up, a stream ends with an error, and a job is returned without losing an attempt', async (t) => {
  const [node, other] = (await startCluster(t, 2, OPTIONS)) as [Node, Node];
  const attempts: number[] = [];
  const options = { lease: 300, onError: () => undefined };
  await node.consume('work', JOBS, (_, { attempt }) => new Promise(() => attempts.push(attempt)), options).ready();
  await node.publish('jobs', 1);
  await until(() => attempts.length === 1, 'the job');
  const stateAtError = node
    .writable('answer')
    .getWriter()
    .closed.catch(({ code }) => [code, node.state]);
  await node.close();
  t.deepEqual(await stateAtError, ['aborted', 'left']);
  await t.throwsAsync(read(other, 'answer'), { message: /has shut down/ });
  other.consume('work', JOBS, (_, { attempt }) => attempts.push(attempt), options);
  await until(() => attempts.length === 2, 'the returned job');
  t.deepEqual(attempts, [1, 1]);
});

test('a batch that is on its way to a closing worker is returned, even if it was asked for twice', async (t) => {
  const [node, other] = (await startCluster(t, 2, OPTIONS)) as [Node, Node];
  const nextBatch = node.core.nextBatch.bind(node.core);
  let isLeased = false;
  // the first call is repeated, as after a change of the group's owner, and no answer reaches the worker
  node.core.nextBatch = (group, limit, _waitMs, _answer, now, terms) => {
    node.core.nextBatch = nextBatch;
    const repeat = () => nextBatch(group, limit, 0, () => (isLeased = true), node.core.slices.now, terms);
    return nextBatch(group, limit, 60_000, () => setImmediate(repeat), now, terms);
  };
  await node.consume('work', JOBS, () => t.fail(), { lease: 300 }).ready();
  await node.publish('jobs', 1);
  await until(() => isLeased, 'the lease');
  await node.close();
  t.like(await within(new Promise((resolve) => other.consume('work', JOBS, resolve)), 'the job'), { data: 1 });
});

async function warningsOfClosing(...nodes: Node[]): Promise<string> {
  let warnings = '';
  await Promise.all(nodes.map((node) => node.on('warning', (text) => (warnings += text)).close()));
  return warnings;
}

test('nodes warn of the last copy only if they have data and no node stays', async (t) => {
  t.notRegex(await warningsOfClosing(await startNode(t, OPTIONS)), /last copy/);
  const [first, ...rest] = await startCluster(t, 3, OPTIONS);
  await first!.publish('doc', 1, { key: 'title' });
  t.notRegex(await warningsOfClosing(first!), /last copy/);
  t.regex(await warningsOfClosing(...rest), /last copy/);
});
