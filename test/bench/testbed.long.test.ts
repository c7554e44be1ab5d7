/** Runs the whole load generator as real processes on loopback, with systems that need no installation. */
import test from 'ava';
import { Testbed } from '../../bench/harness/testbed.js';
import { halodEmbedded } from '../../bench/peers/halod.js';
import { rawWs } from '../../bench/peers/raw-ws.js';

test.serial(
  'a run with raw ws delivers every message once, counts what is lost, and leaves no process behind',
  async (t) => {
    const nodes = 1;
    const testbed = await Testbed.open(rawWs, nodes, { kind: 'own', readers: 20, payloadBytes: 128, wantsAcks: true });
    const { publisher, readers } = testbed;
    await readers.connect(0, 20, 5); // 5 at a time
    t.true(await publisher.burst(50, 30_000)); // 50 messages to each reader's own channel
    await readers.awaitDelivered(1_000, 30_000);
    t.is((await readers.mark()).delivered, 1_000);
    await readers.disconnectAll();
    t.true(await publisher.burst(1, 30_000)); // no reader is connected, so these 20 are lost
    // waits until nothing has been delivered for 200 ms, and counts what is missing then as lost
    const { figures, faults, problems } = await testbed.outcome(200);
    await testbed.close();
    t.like(figures, { sent: 1_020, acked: 1_020, lost: 20, ackedLost: 20 });
    t.deepEqual(faults, { lost: 20, repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 });
    t.deepEqual(problems, []);
    t.true(testbed.cluster.nodes.every((node) => !node.running()));
  },
);

test.serial(
  'with an app at each node, every app reaches every user, and the order is checked for each app',
  async (t) => {
    const apps = { window: 40, batch: 20 };
    const testbed = await Testbed.open(halodEmbedded, 2, { kind: 'own', readers: 20, payloadBytes: 128, apps });
    await testbed.connectAll();
    await testbed.publisher.flood();
    await testbed.readers.awaitDelivered(1_000, 30_000);
    await testbed.publisher.stop();
    const { figures, faults } = await testbed.outcome(30_000);
    const { progress } = await testbed.readers.results();
    await testbed.close();
    t.is(progress.filter(({ next }) => next > 0).length, 2 * 20);
    t.true(figures['sent']! >= 1_000);
    t.deepEqual(faults, { lost: 0, repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 });
  },
);

test.serial('messages that readers miss count as lost', async (t) => {
  const testbed = await Testbed.open(rawWs, 1, { kind: 'own', readers: 10, payloadBytes: 128 });
  await testbed.readers.connect(0, 7, 1); // three of ten stay away
  await testbed.publisher.sweep(0, 10, 1_000);
  await testbed.readers.awaitDelivered(7, 30_000);
  const { figures } = await testbed.outcome(0);
  await testbed.close();
  t.like(figures, { sent: 10, lost: 3 });
});
