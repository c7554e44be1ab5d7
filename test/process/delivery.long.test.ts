/** Each test causes one fault in a small cluster of real processes under load, and checks what its clients recorded. */
import test from 'ava';
import { verdictFigures } from '../../bench/torture/harness/check.js';
import type { TortureTestbed } from '../../bench/torture/harness/testbed.js';
import { mixedPublishers, mixedReaders, rooms } from '../../bench/torture/users.js';
import { SeededRandom } from '../sim/world-random.js';
import { openTestbed, PATIENCE_MS } from './started.js';

/** How many messages must be acknowledged before the fault, and again after it. */
const ACKED_MIN = 150;

/** Adds 28 readers over all transports, and 6 publishers of all kinds, which send 60 messages per second in total. */
async function populate(testbed: TortureTestbed, seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  const channels = rooms(6);
  await testbed.addClients({ name: 'readers', readers: mixedReaders(28, channels, random) });
  const publishers = mixedPublishers(6, 60, channels, random);
  const source = await testbed.addClients({ name: 'publishers', publishers });
  await source.startPublishing();
}

/** Waits until this many more messages are acknowledged. */
async function untilAcked(testbed: TortureTestbed, more: number): Promise<void> {
  const { acked } = await testbed.counts();
  const deadline = performance.now() + PATIENCE_MS;
  while ((await testbed.counts()).acked < acked + more) {
    if (performance.now() > deadline) throw new Error(`no ${more} messages were acknowledged`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

const FAULTS: readonly { readonly name: string; readonly cause: (testbed: TortureTestbed) => Promise<void> }[] = [
  {
    name: 'a node is killed and restarts',
    async cause({ cluster }) {
      await cluster.node('n2').kill();
      await cluster.untilAgreed(PATIENCE_MS);
      await cluster.start('n2');
    },
  },
  {
    name: 'a node is paused until the others declare it dead',
    async cause({ cluster }) {
      const node = cluster.node('n3');
      node.signal('SIGSTOP');
      await cluster.untilAgreed(
        PATIENCE_MS,
        cluster.live.filter((other) => other !== node),
      );
      node.signal('SIGCONT');
    },
  },
  {
    name: 'a node is drained and another joins',
    async cause({ cluster }) {
      const node = cluster.node('n1');
      node.signal('SIGTERM');
      if ((await node.exited) !== 0) throw new Error(node.log.join('\n'));
      cluster.remove('n1');
      await cluster.start('n4');
    },
  },
];

for (const { name, cause } of FAULTS) {
  test.serial(`nothing is lost, repeated or out of order while ${name}`, async (t) => {
    const seed = Date.now() % 1_000_000;
    t.log(`seed ${seed}`);
    // keeps all messages, because the check counts every gap as a failure
    const history = ['--history', '100000', '--history-bytes', '64MiB'];
    const testbed = await openTestbed(t, { nodes: 3, network: 'loopback', options: history });
    await populate(testbed, seed);
    await untilAcked(testbed, ACKED_MIN);
    await cause(testbed);
    await testbed.cluster.untilAgreed(PATIENCE_MS);
    await untilAcked(testbed, ACKED_MIN);
    const missing = await testbed.settle(PATIENCE_MS);
    t.deepEqual(missing, []);
    const verdict = await testbed.checkHistories();
    for (const { name, value } of verdictFigures(verdict)) t.log(`${name}: ${value}`);
    t.deepEqual(verdict.violations, []);
    t.true(verdict.counts.delivered > ACKED_MIN);
  });
}
