import { join } from 'node:path';
import test from 'ava';
import { post, startNode, until } from '../node/running.js';
import { makeDirectory } from './backups.js';
import { run, start } from './running.js';

test('after halod forget, the last of four nodes publishes and is backed up again', async (t) => {
  const last = await startNode(t, { slots: 16 });
  const args = ['start', '--port', '0', '--slots', '16', '--seed', last.url, '--json'];
  const others = [start(args), start(args), start(args)];
  const killOthers = () => {
    for (const other of others) other.kill('SIGKILL');
  };
  t.teardown(killOthers);
  const idsIn = (state: string) => last.core.cluster().nodes.flatMap((node) => (node.state === state ? node.id : []));
  await until(() => idsIn('alive').length === 4, 'four nodes', 60_000);
  killOthers();
  await until(() => idsIn('failed').length === 3, 'three failed nodes');
  const failed = idsIn('failed');

  t.regex((await run(['forget', ...failed, last.id, '--node', last.url])).stderr, /only a failed node/);
  t.is((await post(last, '/v1/forget', { nodes: failed[0] })).status, 400);
  t.deepEqual(idsIn('failed'), failed);

  t.deepEqual(JSON.parse((await run(['forget', ...failed, '--node', last.url, '--json'])).stdout), {
    forgotten: failed,
  });
  await last.publish('room', 1);
  const backup = await run(['backup', join(await makeDirectory(t), 'backup'), '--node', last.url, '--json']);
  t.like(JSON.parse(backup.stdout), { whole: true, lacks: [] });
});

test('`halod status` shows the label of a deployment', async (t) => {
  const node = start(['start', '--port', '0', '--json', '--deployment', 'own']);
  t.teardown(() => node.kill('SIGKILL'));
  const { url } = JSON.parse(await node.line(() => true));
  t.regex((await run(['status', '--node', url])).stdout, / alive .* own$/m);
});
