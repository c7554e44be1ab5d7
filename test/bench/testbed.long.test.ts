/** Runs the whole load generator once, as real processes on loopback, with a system that needs no installation. */
import test from 'ava';
import { Testbed } from '../../bench/harness/testbed.js';
import { rawCluster } from '../../bench/peers/raw-cluster.js';
import { rawWs } from '../../bench/peers/raw-ws.js';

test('a run with raw ws delivers every message once, counts what is lost, and leaves no process behind', async (t) => {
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
});

test('the bare relays deliver every message once and in order, to readers on all three nodes', async (t) => {
  const testbed = await Testbed.open(rawCluster, 3, { kind: 'own', readers: 20, payloadBytes: 128 });
  await testbed.connectAll();
  await testbed.publisher.pace(2_000);
  await testbed.readers.awaitDelivered(1_000, 30_000);
  await testbed.publisher.stop();
  const { figures, faults } = await testbed.outcome();
  await testbed.close();
  t.true(figures['sent']! >= 1_000);
  t.deepEqual(faults, { lost: 0, repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 });
});
