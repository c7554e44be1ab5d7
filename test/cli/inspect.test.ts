/** `halod channels`, `halod users` and `halod why`, run as processes. */
import test from 'ava';
import { startNode, TestSocket } from '../node/running.js';
import { run } from './running.js';

test('the commands show channels and users, and let no text control the terminal', async (t) => {
  const node = await startNode(t, { apiKey: 'open sesame' });
  const socket = new TestSocket(t, `${node.url}/v1/ws?user=ann&channel=room`);
  await socket.waitFor('subscribed', 2);
  socket.send({ type: 'subscribe', channel: 'a\u001b[2J' });
  await socket.waitFor('error');
  await node.publish('room', 'Dinner\u009b', { key: 'topic', as: 'bob' });
  const halod = (...args: string[]) => run([...args, '--node', node.url, '--api-key', 'open sesame']);
  const [channels, channel, users, user, why, wrong] = await Promise.all([
    halod('channels', '--match', 'r*', '--sort', 'keys'),
    halod('channels', 'room'),
    halod('users', '--json'),
    halod('users', 'ann'),
    halod('why', 'ann', 'rooms'),
    halod('users', '--sort', 'rate'),
  ]);
  t.regex(channels.stdout, /^room +1 +[\d.]+ +1 +\S+ \S+ +1$/m);
  t.regex(channel.stdout, /^readers +1: ann$.*^topic +"Dinner\\u009b"$.* ago +bob +"Dinner/ms);
  t.like(JSON.parse(users.stdout), { users: [{ user: 'ann', connections: 1 }], problems: [{ code: 'bad-channel' }] });
  t.regex(user.stdout, /websocket .* @ann, room$.*subscribe refused +a\\u001b\[2J +bad-channel/ms);
  t.is(why.stdout, '"ann" is connected, but has not subscribed to "rooms", only to "room".\n');
  t.is(wrong.code, 2);
});
