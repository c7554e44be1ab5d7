/** What `halod start` logs without being asked to. */
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { escapeControls } from '../../lib/base/control-characters.js';
import { API_KEY_ONLY } from '../../lib/node/access/auth/callers.js';
import { ROUTES } from '../../lib/node/entrances/routes/routes.js';
import { call, post, startNode } from '../node/running.js';
import { makeDirectory } from './backups.js';
import { type Running, run, start } from './running.js';

const TIME = /\d{4}-\d\d-\d\dT[\d:.]{12}Z/;
const user = 'eve\u2028\u202e';
const [channel, id] = ['room', 'm1'];

type Act = readonly [request: string, action: string, target: object];

/** By route. The target of a POST is also its body. */
const ACTS: Readonly<Record<string, Act>> = {
  deleteHistory: ['DELETE /v1/history/room', 'delete-history', { channel }],
  deleteMessage: ['DELETE /v1/history/room/m1', 'delete-message', { channel, id }],
  deleteByQuery: ['DELETE /v1/history?channel=room', 'delete-history', { channel }],
  deleteGroup: ['DELETE /v1/groups/billing', 'delete-group', { group: 'billing' }],
  backup: ['GET /v1/backup', 'backup', {}],
  disconnect: ['POST /v1/disconnect', 'disconnect', { user }],
  kick: ['POST /v1/kick', 'kick', { user, channel, for: '1m' }],
  revoke: ['POST /v1/revoke', 'revoke', { user }],
  refresh: ['POST /v1/refresh', 'refresh', { user }],
  reauthenticate: ['POST /v1/reauthenticate', 'reauthenticate', { user }],
  forget: ['POST /v1/forget', 'forget', { nodes: [] }],
  drain: ['POST /v1/drain', 'drain', {}],
};

function startCommand(t: ExecutionContext, ...flags: string[]): Running {
  const command = start(['start', '--port', '0', ...flags]);
  t.teardown(() => command.kill('SIGKILL'));
  return command;
}

test.serial('every call that needs the API key itself leaves one line, and an invalid call none', async (t) => {
  const guarded = Object.entries(ROUTES).filter(([, { allow }]) => allow === API_KEY_ONLY);
  t.deepEqual(Object.keys(ACTS).sort(), guarded.map(([name]) => name).sort());
  const command = startCommand(t, '--json');
  const node = JSON.parse(await command.line(() => true));
  t.is((await post(node, '/v1/kick', { user })).status, 400);
  for (const [request, action, target] of Object.values(ACTS)) {
    const [method, path] = request.split(' ') as [string, string];
    await (method === 'POST' ? post(node, path, target) : call(node, path, { method }));
    const line = await command.line((text) => text.includes('"event":"admin"'));
    t.like(JSON.parse(line), { action, address: '127.0.0.1', result: 'ok' });
    t.deepEqual(JSON.parse(line).target, target);
  }
  for (const line of (await command.ended).stdout.trim().split('\n')) {
    t.regex(JSON.parse(line).time, TIME);
    t.is(line, escapeControls(line));
  }
});

test.serial('each halod backup leaves one line', async (t) => {
  const other = await startNode(t);
  const command = startCommand(t, '--json', '--seed', other.url);
  const { url } = JSON.parse(await command.line(() => true));
  const folder = await makeDirectory(t);
  for (const name of ['first', 'second']) t.like(await run(['backup', join(folder, name), '--node', url]), { code: 0 });
  command.kill('SIGTERM');
  t.is((await command.ended).stdout.match(/"action":"backup"/g)?.length, 2);
});

test.serial('changes of members are logged as JSON, after the ready line', async (t) => {
  const other = await startNode(t);
  const command = startCommand(t, '--json', '--seed', other.url);
  t.like(JSON.parse(await command.line(() => true)), { event: 'ready' });
  const change = { event: 'member', member: { id: other.id, url: other.url } };
  t.like(JSON.parse(await command.line((line) => line.includes('"previous":"new"'))), change);
  await other.close({ drain: false });
  t.like(JSON.parse(await command.line((line) => line.includes('"state":"failed"'))), change);
});

test.serial('as text, the log goes to stderr, and each line ends with its time', async (t) => {
  const other = await startNode(t);
  const command = startCommand(t, '--seed', other.url);
  const node = { url: /http\S+/.exec(await command.line(() => true))![0] };
  await post(node, '/v1/kick', { user, channel, for: 60 });
  await other.close({ drain: false });
  await command.logged(new RegExp(`^member ${other.id} at ${other.url}: \\w+ → failed .*\n`, 'm'));
  command.kill('SIGKILL');
  const { stderr } = await command.ended;
  t.regex(stderr, /^admin kick user="eve\\u2028\\u202e" channel="room" for=60 from 127.0.0.1: ok /m);
  for (const line of stderr.trim().split('\n')) t.regex(line, new RegExp(` \\[${TIME.source}]$`));
});
