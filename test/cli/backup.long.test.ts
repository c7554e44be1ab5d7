/** `halod backup` and `halod restore`, as an operator uses them. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { call, post, startCluster, startNode } from '../node/running.js';
import { run } from './running.js';

const CHANNELS = Array.from({ length: 20 }, (_, i) => `room:${i}`);

async function makeDirectory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-backup-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

test('a backup restores the messages of a lost cluster, with their ids, times and positions', async (t) => {
  const nodes = await startCluster(t, 3, { copies: 1, acks: 1 });
  const readAll = (node: { readonly url: string }) =>
    Promise.all(
      CHANNELS.map(async (name) => (await call(node, `/v1/history/${encodeURIComponent(name)}`)).body.messages),
    );
  for (const channel of CHANNELS) {
    const messages = [1, 2, 3].map((data) => ({ channel, data }));
    t.is((await post(nodes[0]!, '/v1/publish', { messages })).status, 200);
  }
  const before = await readAll(nodes[0]!);
  t.is(before.flat().length, 3 * CHANNELS.length);

  const directory = await makeDirectory(t);
  const [file, data] = [join(directory, 'backup'), join(directory, 'data')];
  t.like(await run(['backup', file, '--node', nodes[1]!.url]), { code: 0, stderr: '' });
  await Promise.all(nodes.map((node) => node.close({ drain: false })));
  t.like(await run(['restore', file, '--data', data]), { code: 0, stderr: '' });

  const first = await startNode(t, { copies: 1, acks: 1, data });
  t.deepEqual(await readAll(first), before);
  const second = await startNode(t, { copies: 1, acks: 1, seeds: [first.url] });
  t.deepEqual(await readAll(second), before, 'the first node hands over the history of a slot with the slot');
});

test('restore refuses a file that is not a backup, and the directory of a running node', async (t) => {
  const directory = await makeDirectory(t);
  const [wrong, file, data] = ['wrong', 'backup', 'data'].map((name) => join(directory, name)) as [
    string,
    string,
    string,
  ];
  await writeFile(wrong, 'something else');
  t.like(await run(['restore', wrong, '--data', data]), { code: 2 });
  const node = await startNode(t, { data });
  t.like(await run(['backup', file, '--node', node.url]), { code: 0 });
  const refused = await run(['restore', file, '--data', data]);
  t.is(refused.code, 1);
  t.regex(refused.stderr, /stop the node first/);
});
