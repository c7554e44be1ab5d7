/** The worst that a malicious member can do. It knows the cluster secret, and can send anything. */
import test from 'ava';
import { LIMITS } from '../../lib/base/limits.js';
import { signedBytes } from '../../lib/core/cluster/membership/record.js';
import { newEntry } from '../../lib/wire/entry/entry-bytes.js';
import { encodeMembership, type MemberRecord } from '../../lib/wire/peer/membership.js';
import { encodeFrame } from '../../lib/wire/peer/peer-frame.js';
import { encodeReplication } from '../../lib/wire/peer/replication.js';
import { type EncodedMessage, encodeRouting } from '../../lib/wire/peer/routing.js';
import { Inspection } from '../sim/delivery/inspection.js';
import { fakeSignature, idOfNumber, keyOfNumber } from '../sim/membership/member-program.js';
import { encodeForwards } from '../wire/peer/forwards-of.js';
import { TestCluster, type TestNode } from './cluster.js';

/** Sends a message from the rogue to every other live node. */
function sendToAll(cluster: TestCluster, rogue: TestNode, message: EncodedMessage): void {
  const frame = encodeFrame(rogue.core.membership.digest(), '', [message]);
  for (const { core } of cluster.nodes.filter((node) => node !== rogue && node.alive))
    core.onFrame(rogue.core.id, new Uint8Array(frame), cluster.now);
}

/** A correctly signed record of a node that does not exist. */
function inventedRecord(number: number): MemberRecord {
  const key = keyOfNumber(number);
  const fields = {
    id: idOfNumber(number),
    key,
    generation: 1_000,
    incarnation: 0,
    state: 'alive',
    url: `http://nowhere${number}:7400`,
    weight: LIMITS.weightMax,
    zone: '',
    version: '0',
  } as const;
  return { ...fields, signature: fakeSignature(key, signedBytes('test', fields)) };
}

test('a member that invents 120 nodes of huge weight gets no slots for them, and publishes still succeed', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(4);
  const rogue = cluster.nodes[3]!;
  const honest = cluster.nodes.slice(0, 3);
  const real = new Set(cluster.nodes.map(({ core }) => core.id));
  for (let from = 0; from < 120; from += LIMITS.newsRecordsMax) {
    const records = Array.from({ length: LIMITS.newsRecordsMax }, (_, i) => inventedRecord(1_000 + from + i));
    sendToAll(cluster, rogue, encodeMembership({ type: 'news', records, claims: [] }));
  }
  for (let second = 0; second < 30; second++) {
    const published = honest.map((node, i) => cluster.publish(node, `room:${second}:${i}`, second));
    cluster.run(1_000);
    for (const { result } of published) t.true(result?.ok, `after ${second} s: ${JSON.stringify(result)}`);
    for (const { core } of honest) {
      const { table } = core.placement;
      const owners = new Set(Array.from(table.owners, (at) => table.members[at]!.id));
      t.true([...owners].every((id) => real.has(id)));
      // each node has links to two others besides the sender, so it accepts at most two members without a link
      t.true(core.membership.members().length <= 4 + 2, 'nearly all invented members are ignored');
    }
  }
});

for (const [what, data] of [
  ['is not JSON', 'nonsense'],
  ['closes the JSON object around it', '1},{"type":"message","channel":"other","data":2'],
  ['is nested a thousand levels deep', '['.repeat(1_000) + ']'.repeat(1_000)],
  ['contains a line break', '[1,\n2]'],
] as const) {
  test(`a member that forwards a publish whose data ${what} keeps its link, and nothing is stored`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3);
    cluster.refusals = [];
    const entry = newEntry({ channel: 'room', user: '', explicitId: 'planted', publisher: '', seq: 0, data });
    sendToAll(cluster, cluster.nodes[2]!, encodeRouting({ type: 'forwards', bytes: encodeForwards({ entry }) }));
    cluster.run(1_000);
    t.deepEqual(cluster.refusals, []);
    const stored = cluster.nodes.flatMap(({ core }) => [...new Inspection(core.channels).entries()]);
    t.deepEqual(stored, []);
  });
}

test('a member that gives itself a huge weight gets a limited share of the slots', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(4);
  cluster.start({ seeds: [0], weight: LIMITS.weightMax });
  cluster.runUntil(() => cluster.agreed(5), 20_000);
  const { table } = cluster.nodes[0]!.core.placement;
  const rogue = table.members.findIndex(({ id }) => id === cluster.nodes[4]!.core.id);
  const share = table.owners.filter((at) => at === rogue).length / table.owners.length;
  t.is(Math.round(share * (8 + 4)), 8, 'eight times the share of each of the four others');
  t.is(new Set(cluster.nodes.map(({ core }) => core.placement.table.iteration)).size, 1);
});

test('a member that asks for a slot that does not exist loses its link', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.refusals = [];
  const slots = [...cluster.nodes[0]!.core.placement.table.owners.keys(), 60_000];
  sendToAll(cluster, cluster.nodes[2]!, encodeReplication({ type: 'ask', request: 1, slots, held: [] }));
  t.deepEqual(cluster.refusals, ['malformed bytes: no such slot', 'malformed bytes: no such slot']);
  t.notThrows(() => cluster.run(5_000));
});
