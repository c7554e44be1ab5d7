import test from 'ava';
import { ChannelMembers } from '../../../lib/client/core/channel-members.js';

test('a change that was sent to the previous subscription does not take the place of the first list', (t) => {
  const members = new ChannelMembers(undefined, 0);
  const common = { channel: 'room', version: 'a.7', count: 1, anonymous: 0 };
  t.is(members.onMessage({ type: 'members-changed', ...common, joined: [], updated: [], left: [] }), null);
  members.onMessage({ type: 'members', ...common, complete: true, members: [{ user: 'ann' }] });
  t.deepEqual(members.presence.users, ['ann']);
});
