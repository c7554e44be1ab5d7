/** Whom a node sends its news to. */

import test from 'ava';
import { TestIdentity, TestMembership } from './harness.js';

test('the only linked peer gets every claim, although most members have left', (t) => {
  const node = new TestMembership();
  const peer = new TestIdentity();
  const left = Array.from({ length: 30 }, () => new TestIdentity().record({ state: 'left' }));
  node.receive(peer, [peer.record(), ...left]);
  node.membership.onLinkUp(peer.id, peer.record().generation, node.now);
  for (let i = 0; i < 10; i++) {
    const killed = new TestIdentity();
    node.receive(peer, [killed.record()]);
    node.membership.onLinkDown(killed.id, 'refused', node.now);
    node.advance(30);
    const claims = node.sentTo(peer).flatMap((message) => (message.type === 'news' ? message.claims : []));
    t.true(claims.some(({ id }) => id === killed.id));
  }
});
