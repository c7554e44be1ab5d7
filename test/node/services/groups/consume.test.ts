/** `consume` of the publisher and of the node, at real nodes. */
import { execFile } from 'node:child_process';
import { setTimeout as pause, setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { HalodError } from '../../../../lib/base/errors.js';
import { publisher } from '../../../../lib/client/index.js';
import type { Node } from '../../../../lib/node/node.js';
import { GROUP_PREFIX, type GroupGap } from '../../../../lib/wire/client/groups.js';
import { call, startCluster, startNode, until, within } from '../../running.js';
import { startWithGap } from './group-with-gap.js';

const apiKey = 'a key that is long enough';
const ORDERS = { match: 'order:*' };
const headers = { 'content-type': 'application/json', authorization: `Bearer ${apiKey}` };
const infoOf = async (node: Node) => (await call(node, '/v1/groups/work', { headers })).body;

function appAt(t: ExecutionContext, nodes: readonly Node[], key = apiKey) {
  const app = publisher(
    nodes.map(({ url }) => url),
    { apiKey: key },
  );
  t.teardown(() => app.close());
  return app;
}

/** The messages wait in the group, so that the first batch has all of them. Each text is `<channel><number>`. */
async function withWork(t: ExecutionContext, texts: readonly string[]): Promise<Node> {
  const node = await startNode(t, { apiKey });
  await call(node, '/v1/groups/work', { method: 'PUT', headers, body: JSON.stringify(ORDERS) });
  for (const text of texts) await node.publish(`order:${text[0]}`, text);
  return node;
}

function latch(): { opened: Promise<void>; open: () => void } {
  let open!: () => void;
  return { opened: new Promise((resolve) => (open = resolve)), open };
}

for (const where of ['publisher', 'node'] as const) {
  const hostOf = (t: ExecutionContext, node: Node) => (where === 'node' ? node : appAt(t, [node]));

  test(`${where}: it creates the group, and gets values and bytes`, async (t) => {
    const node = await startNode(t, { apiKey });
    const got: unknown[] = [];
    await hostOf(t, node)
      .consume('work', { channels: ['a'] }, ({ data }) => got.push(data instanceof Uint8Array ? [...data] : data))
      .ready();
    for (const data of [{ n: 1 }, new Uint8Array([7])]) await node.publish('a', data);
    await until(() => got.length === 2);
    t.deepEqual(got, [{ n: 1 }, [7]]);
  });

  test(`${where}: only a handler that requires a second argument gets the context`, async (t) => {
    const node = await startNode(t, { apiKey });
    const [host, got] = [hostOf(t, node), new Set<unknown>()];
    await host.consume('default', ORDERS, (_, db: unknown = 'the pool') => got.add(db)).ready();
    await host.consume('rest', ORDERS, (...all) => got.add(`${all.length} argument`)).ready();
    await host.consume('context', ORDERS, (_, { attempt }) => got.add(`attempt ${attempt}`)).ready();
    await node.publish('order:1', 1);
    await until(() => got.size === 3);
    t.deepEqual([...got].sort(), ['1 argument', 'attempt 1', 'the pool']);
  });

  test(`${where}: channels run at once, and close finishes what has begun and returns the rest`, async (t) => {
    const node = await withWork(t, ['a1', 'a2', 'b1']);
    const [begun, { opened, open }] = [[] as unknown[], latch()];
    const worker = hostOf(t, node).consume('work', ORDERS, ({ data }) => begun.push(data) && opened);
    await until(() => begun.length === 2);
    const closed = worker.close();
    open();
    await closed;
    t.deepEqual(begun, ['a1', 'b1']);
    t.like(await infoOf(node), { lag: 1, leased: 0 });
  });
}

test('a message whose handler throws is reported, and comes again before the next of its channel', async (t) => {
  const node = await withWork(t, ['a1', 'a2', 'b1']);
  const [got, errors] = [[] as unknown[], [] as unknown[]];
  const handle = ({ data }: { data: unknown }): void => {
    if (got.push(data) === 1) throw new Error('no database');
  };
  appAt(t, [node]).consume('work', ORDERS, handle, { onError: (error, m) => errors.push([error.message, m?.data]) });
  await until(() => got.length === 4);
  t.deepEqual([got, errors], [['a1', 'b1', 'a1', 'a2'], [['no database', 'a1']]]);
});

test.serial('a handler that hangs fails alone, and the rest is acknowledged', async (t) => {
  const node = await withWork(t, ['a1', 'b1']);
  const [got, errors] = [[] as unknown[], [] as unknown[]];
  const onError = (error: Error) => errors.push((error as HalodError).code);
  node.consume('work', ORDERS, ({ data }) => got.push(data) === 1 && latch().opened, { timeout: 0.2, onError });
  await until(() => got.length === 3);
  t.deepEqual([got, errors], [['a1', 'b1', 'a1'], ['timeout']]);
});

test.serial('a batch that takes longer than the lease is handled once, also with a second worker', async (t) => {
  const texts = Array.from({ length: 55 }, (_, i) => `a${i}`);
  const node = await withWork(t, texts);
  const got: unknown[] = [];
  const slowly = ({ data }: { data: unknown }) => new Promise((resolve) => setTimeout(resolve, 100, got.push(data)));
  for (const host of [node, appAt(t, [node])]) host.consume('work', ORDERS, slowly, { lease: 5 });
  await until(() => got.includes('a54'));
  t.deepEqual(got, texts);
});

test('a copy of the context has the signal', async (t) => {
  const node = await withWork(t, ['a1']);
  const signal = await new Promise((resolve) => node.consume('work', ORDERS, (_, { ...copy }) => resolve(copy.signal)));
  t.true(signal instanceof AbortSignal);
});

test('a generator is refused as a handler', async (t) => {
  const node = await withWork(t, []);
  for (const handler of [function* () {}, async function* () {}])
    t.throws(() => node.consume('work', ORDERS, handler), { message: /generator/ });
});

test('a plain object that a handler throws is the cause of the error', async (t) => {
  const node = await withWork(t, ['a1', 'b1']);
  const [declined, bare, errors] = [{ message: 'declined' }, Object.create(null), [] as Error[]];
  node.consume('work', ORDERS, ({ data }) => Promise.reject(data === 'a1' ? declined : bare), {
    onError: (error) => errors.push(error),
  });
  await until(() => errors.length >= 2);
  t.deepEqual([errors[0]!.message, errors[0]!.cause, errors[1]!.cause], ['declined', declined, bare]);
});

test('a handler may wait for the close of its own worker', async (t) => {
  const node = await withWork(t, ['a1', 'a2']);
  const { opened, open } = latch();
  const worker = node.consume('work', ORDERS, async (): Promise<void> => {
    await setImmediate();
    await worker.close();
    open();
  });
  await opened;
  await worker.close();
  t.like(await infoOf(node), { lag: 1, leased: 0 });
});

test('a handler that ignores its timeout still counts towards the concurrency', async (t) => {
  const node = await withWork(t, ['a1', 'b1']);
  const [got, timedOut, { opened, open }] = [[] as unknown[], latch(), latch()];
  node.consume('work', ORDERS, ({ data }) => got.push(data) && opened, {
    concurrency: 1,
    timeout: 0.1,
    onError: timedOut.open,
  });
  await timedOut.opened;
  const others: unknown[] = [];
  node.consume('work', ORDERS, ({ data }) => others.push(data));
  await until(() => others.length > 0);
  t.deepEqual([got, others], [['a1'], ['b1']]);
  open();
});

test.serial('a handler that blocks the event loop keeps its lease', async (t) => {
  const node = await withWork(t, ['a1']);
  const program = `
    import { publisher } from '${new URL('../../../../lib/client/index.js', import.meta.url)}';
    const app = publisher('${node.url}', { apiKey: '${apiKey}' });
    app.consume('work', { match: 'order:*' }, () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 11_000);
      app.close();
    }, { lease: 10 });`;
  const ended = promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  while (ended.child.exitCode === null && (await infoOf(node)).leased === 0) await pause(20);
  node.consume('work', ORDERS, () => t.fail('the message came again'));
  await ended;
  t.like(await infoOf(node), { lag: 0 });
});

test('gaps are reported, also that of a group which was gone', async (t) => {
  const node = await startWithGap(t);
  const got: unknown[] = [];
  node.consume('work', ORDERS, ({ data }) => got.push(data), {
    onGap: (gap: GroupGap) => got.push(gap),
    onError: () => {},
  });
  await until(() => got.length === 4);
  await call(node, '/v1/groups/work', { method: 'DELETE' });
  await until(() => got.length === 5);
  t.deepEqual(
    [got[0], got.slice(1, 4).sort(), got[4]],
    [{ channel: 'order:a', reason: 'size' }, ['a2', 'b1', 'c1'], { channel: null, reason: 'reset' }],
  );
});

test('a worker that is refused says so, and stops', async (t) => {
  const errors: Error[] = [];
  const app = appAt(t, [await startNode(t, { apiKey })], 'another key');
  const worker = app.consume('work', ORDERS, () => {}, { onError: (error) => errors.push(error) });
  await t.throwsAsync(worker.ready(), { code: 'unauthorized' });
  await until(() => errors.length > 0);
  t.regex(errors[0]!.message, /the worker has stopped/);
});

test('a node that closes lets its workers finish and acknowledge', async (t) => {
  const [node, other] = (await startCluster(t, 2, { slots: 64, apiKey })) as [Node, Node];
  const [begun, { opened, open }] = [latch(), latch()];
  await node.consume('work', ORDERS, () => Promise.all([begun.open(), opened])).ready();
  await node.publish('order:a', 1);
  await begun.opened;
  const closed = node.close();
  await setImmediate();
  open();
  await closed;
  t.like(await infoOf(other), { lag: 0 });
});

test('a worker ends with its node, although a handler hangs', async (t) => {
  const node = await withWork(t, ['a1']);
  const signals: AbortSignal[] = [];
  const worker = node.consume('work', ORDERS, (_, { signal }) => signals.push(signal) && latch().opened, {
    onError: () => {},
  });
  await until(() => signals.length > 0);
  await node.close({ drain: false });
  await within(worker.close(), 'the end of the worker');
  t.like(signals[0]!.reason, { code: 'lease-lost' });
});

for (const how of ['killed', 'drained'] as const) {
  test.serial(`two workers get every message in order while the group's node is ${how}`, async (t) => {
    const nodes = await startCluster(t, 3, { slots: 64, apiKey });
    const got: number[][] = Array.from({ length: 8 }, () => []);
    const apps = [appAt(t, nodes), appAt(t, nodes.toReversed())];
    const handle = ({ data }: { data: number }) => got[data % 8]!.push(data);
    for (const app of apps)
      await app.consume<number>('work', ORDERS, handle, { lease: how === 'killed' ? 3 : 60, limit: 5 }).ready();
    const owner = nodes.find(({ id }) => id === nodes[0]!.core.locate(`${GROUP_PREFIX}work`).owner.id)!;
    let closed: Promise<void> | undefined;
    let sent = 0;
    for (; sent < 120 || owner.state !== 'left'; sent++) {
      if (sent === 60) closed = owner.close({ drain: how === 'drained' });
      await apps[0]!.publish(`order:${sent % 8}`, sent);
    }
    await closed;
    await until(() => new Set(got.flat()).size === sent, 'all messages');
    // only a crash may repeat messages
    const firsts = how === 'killed' ? got.map((each) => [...new Set(each)]) : got;
    t.deepEqual(
      firsts,
      got.map((_, channel) => [...Array(sent).keys()].filter((n) => n % 8 === channel)),
    );
  });
}
