/** `halod channels`, `halod users`, `halod why` and `halod state`, run as processes. */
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

test('state reads a pattern with --match, and points there from a name with a *', async (t) => {
  const node = await startNode(t);
  await node.publish('ticket:2', 'open', { key: 'status' });
  await node.publish('ticket:1', 'done', { key: 'status' });
  await node.publish('other', 1, { key: 'status' });
  const state = (...args: string[]) => run(['state', ...args, '--node', node.url]);
  const [text, json, none, literal, both, neither] = await Promise.all([
    state('--match', 'ticket:*'),
    state('--match', 'ticket:*', '--json'),
    state('--match', 'a&b#*'),
    state('ticket:*'),
    state('other', '--match', 'ticket:*'),
    state(),
  ]);
  t.is(text.stdout, 'ticket:1  status  "done"\nticket:2  status  "open"\n');
  t.deepEqual(JSON.parse(json.stdout).state, { 'ticket:1': { status: 'done' }, 'ticket:2': { status: 'open' } });
  t.regex(none.stderr, /no channel that matches has keys/);
  t.regex(literal.stderr, /has no keys; .* use --match/);
  t.deepEqual([both.code, neither.code], [2, 2]);
});
