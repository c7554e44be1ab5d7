import test from 'ava';
import { ChannelMembers } from '../../../lib/client/core/channel-members.js';

test('a change that was sent to the previous subscription does not take the place of the first list', (t) => {
  const members = new ChannelMembers(undefined, 0);
  const common = { channel: 'room', version: 'a.7', count: 1, anonymous: 0 };
  t.is(members.onMessage({ type: 'members-changed', ...common, joined: [], updated: [], left: [] }), null);
  members.onMessage({ type: 'members', ...common, complete: true, members: [{ user: 'ann', states: [{}] }] });
  t.deepEqual(members.presence.users, ['ann']);
});

test('a member from a node of 1.0.0 has its one state in `states`', (t) => {
  const members = new ChannelMembers(undefined, 0);
  const list = JSON.parse('[{"user":"ann","state":{"typing":true}},{"user":"bob"}]');
  members.onMessage({
    type: 'members',
    channel: 'room',
    version: 'a.1',
    count: 2,
    anonymous: 0,
    complete: true,
    members: list,
  });
  t.deepEqual(
    members.presence.members.map(({ states }) => states),
    [[{ typing: true }], [{}]],
  );
});
