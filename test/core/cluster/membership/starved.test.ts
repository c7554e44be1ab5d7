/** A node on an overloaded machine stalls again and again. */
import test from 'ava';
import { TestIdentity, TestMembership } from './harness.js';

/** Whether the node suspects its peer, if a tick is 300 ms late after every 100 ms. */
function suspects(isAnswering: boolean): boolean {
  const [node, peer] = [new TestMembership(), new TestIdentity()];
  node.receive(peer, [peer.record()]);
  while (node.now < 30_000) {
    node.advance(100);
    node.now = Math.max(node.now, node.membership.nextWakeAt()) + 300;
    node.advance(0);
    for (const { message } of node.sent.splice(0))
      if (isAnswering && message.type === 'ping')
        node.membership.onMessage(peer.id, { type: 'ack', seq: message.seq }, node.now);
  }
  return node.transitions.includes(`${peer.id} alive suspect`);
}

test('a node that keeps stalling still notices a silent peer, and does not suspect one that answers', (t) => {
  t.true(suspects(false));
  t.false(suspects(true));
});
