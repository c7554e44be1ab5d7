/** Streams during and after a partition, with real cores under virtual time. */
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { SilentWriters, type SilentWritersContext } from '../../../../lib/node/services/streams/silent-writers.js';
import {
  mayBeStopped,
  newestMessage,
  recordHeartbeat,
  WRITER_DIED,
} from '../../../../lib/node/services/streams/writers.js';
import { KeyedCluster } from '../../../core/log/keyed-cluster.js';

function setUp() {
  const cluster = new KeyedCluster(4, { history: { messages: 100, bytes: 50_000, ageMs: 3_600_000 } });
  const contexts = cluster.nodes.map(({ core }) => ({ core, now: () => cluster.now }) as SilentWritersContext);
  const run = async (ms: number): Promise<void> => {
    for (let i = 0; i < 4; i++) await setImmediate(cluster.run(ms / 4));
  };
  const settle = async <T>(call: Promise<T>): Promise<T> => (await Promise.all([call, run(100)]))[0];
  return { cluster, contexts, run, settle, split: () => cluster.isolate(...cluster.nodes.slice(2)) };
}

async function splitWithSilentWriter(t: ExecutionContext) {
  const { cluster, contexts, run, settle, split } = setUp();
  mock.timers.enable({ apis: ['setInterval'] });
  t.teardown(() => mock.timers.reset());
  for (const context of contexts) new SilentWriters(() => context).start();
  const pass = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      mock.timers.tick(1_000);
      await run(1_000);
    }
  };
  const kindsAfter = async (seconds: number) => {
    await pass(seconds);
    const newest = await settle(Promise.all(contexts.map((context) => newestMessage(context, 'answer'))));
    return newest.flatMap((entry) => entry?.kind ?? []);
  };
  await settle(recordHeartbeat(contexts[0]!, 'answer'));
  await kindsAfter(2);
  split();
  return { cluster, pass, kindsAfter };
}

test.serial('a silent writer gets some more seconds after a short partition, but not the whole minute', async (t) => {
  const { cluster, pass, kindsAfter } = await splitWithSilentWriter(t);
  await pass(10);
  cluster.rejoin();
  t.deepEqual(await kindsAfter(12), []);
  t.true((await kindsAfter(15)).includes('failure'));
});

test.serial('a silent writer gets a full minute in a partition, including the time to detect it', async (t) => {
  const { kindsAfter } = await splitWithSilentWriter(t);
  t.deepEqual(await kindsAfter(57), []);
  t.true((await kindsAfter(15)).includes('failure'));
});

test.serial('the first end counts, whatever the other side of a partition has stored after it', async (t) => {
  const { cluster, contexts, settle, split } = setUp();
  const [here, there] = [cluster.nodes[0]!, cluster.nodes[3]!];
  const cases = [
    { channel: 'died', reason: WRITER_DIED, later: 'chunk', kind: undefined, code: 'aborted' },
    { channel: 'stopped', reason: 'stopped', later: 'chunk', kind: undefined, code: 'ended' },
    { channel: 'both', reason: 'stopped', later: WRITER_DIED, kind: 'failure', code: 'ended' },
  ] as const;
  split();
  cluster.run(10_000);
  for (const node of [here, there]) cluster.publish(node, 'open', 'chunk');
  for (const { channel, reason, later, kind } of cases) {
    cluster.publish(there, channel, reason, undefined, 'failure');
    cluster.run(100);
    for (let i = 0; i < 10; i++) cluster.publish(here, channel, 'chunk');
    cluster.publish(here, channel, later, undefined, kind);
    cluster.run(100);
  }
  cluster.rejoin();
  const context = contexts[0]!;
  for (const { channel, later, code } of cases) {
    t.like(await settle(newestMessage(context, channel)), { data: JSON.stringify(later) });
    t.true(await settle(mayBeStopped(context, channel)));
    await settle(t.throwsAsync(recordHeartbeat(context, channel), { code }));
  }
  await settle(t.notThrowsAsync(recordHeartbeat(context, 'open')));
});
