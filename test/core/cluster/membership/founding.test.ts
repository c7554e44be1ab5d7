/** Which of its saved members a restarted node still expects. */

import test from 'ava';
import { TestIdentity, TestMembership } from './harness.js';

/** The state of an absent saved member, once the node has met a new node in these states and has joined. */
function absentAfterMeeting(...states: ('joining' | 'alive')[]): string | undefined {
  const [absent, newNode] = [new TestIdentity(), new TestIdentity()];
  const savedMembership = { members: [absent.record({ url: 'http://absent' })], hasLeft: false };
  const node = new TestMembership({ state: 'joining', savedMembership });
  for (const [incarnation, state] of states.entries()) {
    node.receive(newNode, [newNode.record({ state, incarnation })]);
    node.membership.hasSynced(node.now);
  }
  node.membership.setState('alive', node.now);
  return node.stateOf(absent);
}

test('a restarted node expects its saved members if a new node begins the cluster just before it', (t) => {
  t.is(absentAfterMeeting('joining', 'alive'), 'failed');
});

test('a restarted node does not bring its saved members into a cluster that was already running', (t) => {
  t.is(absentAfterMeeting('alive'), undefined);
});
