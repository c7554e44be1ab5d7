/** Forged records from a member are refused, and its false claims remove no other node. */
import test from 'ava';
import { claim, TestIdentity, TestMembership } from './harness.js';

test('a record with a valid signature is accepted', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  node.receive(peer, [peer.record()]);
  t.is(node.stateOf(peer), 'alive');
  t.deepEqual(node.banned, []);
});

for (const [name, forge] of Object.entries({
  'whose fields were changed': (peer: TestIdentity) => ({ ...peer.record(), url: 'http://elsewhere' }),
  'whose incarnation was raised': (peer: TestIdentity) => ({ ...peer.record(), incarnation: 9 }),
  'whose generation was raised': (peer: TestIdentity) => ({ ...peer.record(), generation: 9_999 }),
  'whose state was changed': (peer: TestIdentity) => ({ ...peer.record(), state: 'left' as const }),
  'whose key does not belong to its id': (peer: TestIdentity, other: TestIdentity) => ({
    ...other.record(),
    id: peer.id,
  }),
  'signed with another key': (peer: TestIdentity, other: TestIdentity) => ({
    ...peer.record(),
    signature: other.record().signature,
  }),
  'of another cluster': (peer: TestIdentity) => peer.record({}, 'elsewhere'),
  'with zeros as its signature': (peer: TestIdentity) => ({ ...peer.record(), signature: new Uint8Array(64) }),
})) {
  test(`a record ${name} is refused before it changes anything`, (t) => {
    const node = new TestMembership();
    const peer = new TestIdentity();
    const sender = new TestIdentity();
    node.receive(sender, [sender.record()]);
    const before = node.membership.digest();
    node.receive(sender, [forge(peer, sender)]);
    t.is(node.stateOf(peer), undefined);
    t.is(node.membership.digest(), before);
    t.deepEqual(node.banned, [sender.id]);
  });

  test(`a known member's record ${name} is refused too`, (t) => {
    const node = new TestMembership();
    const peer = new TestIdentity();
    const sender = new TestIdentity();
    node.receive(peer, [peer.record({ generation: 500 }), sender.record()]);
    const before = node.membership.digest();
    node.receive(sender, [forge(peer, sender)]);
    t.is(node.membership.digest(), before);
    t.is(node.membership.get(peer.id)?.record.generation, 500);
  });
}

test('an outdated record changes nothing, although its signature is valid', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  const old = peer.record({ incarnation: 1, state: 'joining' });
  node.receive(peer, [peer.record({ incarnation: 2 })]);
  const before = node.membership.digest();
  node.receive(peer, [old]);
  node.receive(peer, [peer.record({ generation: 999, incarnation: 100 })]);
  t.is(node.membership.digest(), before);
  t.is(node.stateOf(peer), 'alive');
});

test('a claim about an unknown node does not create a member', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  for (const kind of ['suspect', 'refused', 'failed', 'forgotten'] as const)
    node.receive(peer, [], [claim(kind, peer.record(), peer)]);
  t.is(node.membership.members().length, 1);
});

test('a claim about an unknown incarnation removes no member, but makes the node ask for the new record', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  const sender = new TestIdentity();
  node.receive(sender, [sender.record(), peer.record()]);
  node.receive(sender, [], [claim('failed', peer.record({ incarnation: 4_000_000_000 }), sender)]);
  t.is(node.stateOf(peer), 'alive');
  t.deepEqual(node.sentTo(sender).at(-1), { type: 'want', ids: [peer.id] });
});

test('a claim about an incarnation or generation that this node never had does not change its record', (t) => {
  const node = new TestMembership();
  const sender = new TestIdentity();
  node.receive(sender, [sender.record()]);
  const own = node.membership.self;
  node.receive(sender, [], [claim('failed', { ...own, incarnation: 4_294_967_295 }, sender)]);
  node.receive(sender, [], [claim('forgotten', { ...own, generation: 9_999_999 }, sender)]);
  t.is(node.membership.self, own);
  t.is(node.supersededBy, undefined);
});

test('if only one node declares a member failed, the member becomes suspect and can refute that', (t) => {
  const node = new TestMembership();
  const [peer, liar] = [new TestIdentity(), new TestIdentity()];
  node.receive(liar, [liar.record(), peer.record()]);
  node.receive(liar, [], [claim('failed', peer.record(), liar)]);
  t.is(node.stateOf(peer), 'suspect');
  node.receive(peer, [peer.record({ incarnation: 1 })]);
  t.is(node.stateOf(peer), 'alive');
});

test('a member that refuses connections is declared failed only once a second node reports the same', (t) => {
  const node = new TestMembership();
  const [peer, other] = [new TestIdentity(), new TestIdentity()];
  node.receive(other, [peer.record(), other.record()]);
  node.membership.onLinkDown(peer.id, 'refused', node.now);
  t.is(node.stateOf(peer), 'suspect');
  node.receive(other, [], [claim('refused', peer.record(), other)]);
  t.is(node.stateOf(peer), 'failed');
});

test('a later process with the same key replaces a node only if the record of the later one is signed with that key', (t) => {
  const node = new TestMembership();
  const sender = new TestIdentity();
  node.receive(sender, [{ ...node.membership.self, generation: 2_000 }]);
  t.is(node.supersededBy, undefined);
  t.deepEqual(node.banned, [] as never[], 'the sender is not banned');
  node.receive(sender, [node.identity.record({ generation: 2_000 })]);
  t.is(node.supersededBy, 2_000);
});
