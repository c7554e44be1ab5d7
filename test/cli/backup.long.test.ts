/** `halod backup` and `halod restore`, as an operator uses them. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { mock } from 'node:test';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { frameOf } from '../../lib/node/disk/records.js';
import type { Node } from '../../lib/node/node.js';
import { testWithBash } from '../needs.js';
import { call, post, startCluster, startNode, startTogether, until, untilSettled } from '../node/running.js';
import { makeDirectory, recordsAt } from './backups.js';
import { type Ended, type Running, run, start } from './running.js';

const CHANNELS = Array.from({ length: 20 }, (_, i) => `room:${i}`);
const MAIN = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));
const LAST_GOOD = 'the last good backup';

async function fill(t: ExecutionContext, node: Node, data: unknown = 1): Promise<void> {
  t.is((await post(node, '/v1/publish', { messages: CHANNELS.map((channel) => ({ channel, data })) })).status, 200);
}

async function countMessages(node: { readonly url: string }): Promise<number> {
  const answers = await Promise.all(CHANNELS.map((channel) => call(node, `/v1/history/${channel}`)));
  return answers.flatMap(({ body }) => body.messages).length;
}

async function lastGoodFile(t: ExecutionContext): Promise<string> {
  const file = join(await makeDirectory(t), 'backup');
  await writeFile(file, LAST_GOOD);
  return file;
}

async function assertUntouched(t: ExecutionContext, file: string): Promise<void> {
  t.is(await readFile(file, 'utf8'), LAST_GOOD);
  t.deepEqual(await readdir(dirname(file)), ['backup']);
}

async function restoredNode(t: ExecutionContext, file: string): Promise<Node> {
  const data = await makeDirectory(t);
  t.like(await run(['restore', file, '--data', data]), { code: 0 });
  return startNode(t, { data });
}

/** Runs a line of bash in which `halod` is this build. */
function shell(line: string): Promise<Ended> {
  return new Promise((resolve) => {
    const script = `halod() { "${process.execPath}" "${MAIN}" "$@"; }; ${line}`;
    const child = execFile('bash', ['-c', script], (_, stdout, stderr) =>
      resolve({ code: child.exitCode, stdout, stderr }),
    );
  });
}

test.serial('a backup restores the messages of a lost cluster, with their ids, times and positions', async (t) => {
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

test.serial('a backup has each message and value once, although three nodes hold it', async (t) => {
  const nodes = await clusterWithValues(t);
  const file = join(await makeDirectory(t), 'backup');
  t.like(await run(['backup', file, '--node', nodes[1]!.url]), { code: 0, stderr: '' });
  t.deepEqual(countIn(await readFile(file, 'utf8')), new Set([1]));
  const restored = await restoredNode(t, file);
  for (const name of CHANNELS)
    t.deepEqual((await call(restored, `/v1/state/${name}`)).body.state, { topic: `value of ${name}.` });
});

/** Three nodes that each hold all channels. Each channel has a message, and a value that has left its history. */
async function clusterWithValues(t: ExecutionContext): Promise<Node[]> {
  const nodes = await startCluster(t, 3, { history: 1 });
  for (const channel of CHANNELS) {
    await nodes[0]!.publish(channel, `value of ${channel}.`, { key: 'topic' });
    await nodes[0]!.publish(channel, `message of ${channel}.`);
  }
  const hasAll = ({ core }: Node): boolean =>
    CHANNELS.every((channel) => core.channels.store.keys.of(channel)?.kept.size === 1);
  await until(() => nodes.every(hasAll), 'the third copies');
  return nodes;
}

async function backupText(t: ExecutionContext, node: Node): Promise<string> {
  const file = join(await makeDirectory(t), 'backup');
  t.like(await run(['backup', file, '--node', node.url]), { code: 0, stderr: '' });
  return readFile(file, 'utf8');
}

const countIn = (text: string): Set<number> =>
  new Set(CHANNELS.flatMap((name) => ['value', 'message'].map((what) => text.split(`${what} of ${name}.`).length - 1)));

test.serial('the nodes send each message and value once for a backup', async (t) => {
  const nodes = await clusterWithValues(t);
  let sent = '';
  for (const { core } of nodes) {
    const backup = core.channels.backup.bind(core.channels);
    mock.method(core.channels, 'backup', function* (...slots: Parameters<typeof backup>) {
      for (const record of backup(...slots)) {
        sent += Buffer.from(record).toString();
        yield record;
      }
    });
  }
  await backupText(t, nodes[1]!);
  t.deepEqual(countIn(sent), new Set([1]));
});

test.serial('a backup takes from the copies the entries and the values that an owner lacks', async (t) => {
  const nodes = await clusterWithValues(t);
  const ownerOf = (channel: string) => nodes.find(({ core }) => core.homeOf(channel).self)!.core;
  const [first, second] = [ownerOf('room:1'), ownerOf('room:2')];
  const backup = first.channels.backup.bind(first.channels);
  mock.method(first.channels, 'backup', (includes = (_: number) => true) =>
    backup((slot) => slot !== first.placement.slotOf('room:1') && includes(slot)),
  );
  second.channels.store.keys.forgetSlot(second.placement.slotOf('room:2'));
  t.deepEqual(countIn(await backupText(t, nodes[1]!)), new Set([1]));
});

test('a node refuses a malformed set of slots for a backup', async (t) => {
  const { status } = await call(await startNode(t), '/v1/backup', { headers: { 'halod-backup-slots': 'all' } });
  t.is(status, 400);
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

for (const [count, down, options] of [
  [4, 2, {}],
  [2, 1, {}],
  [3, 1, { whenShort: 'accept' }],
  [3, 1, { acks: 1 }],
] as const) {
  test(`with ${down} of ${count} nodes down and ${JSON.stringify(options)}, only --partial makes a backup`, async (t) => {
    const nodes = await startCluster(t, count, { slots: 64, ...options });
    await fill(t, nodes[0]!);
    const dead = nodes.slice(-down);
    await Promise.all(dead.map((node) => node.close({ drain: false })));
    const file = await lastGoodFile(t);
    const { code, stderr } = await run(['backup', file, '--node', nodes[0]!.url]);
    t.is(code, 1);
    for (const { id } of dead) t.true(stderr.includes(id), stderr);
    await assertUntouched(t, file);

    const saved = await run(['backup', file, '--partial', '--json', '--node', nodes[0]!.url]);
    t.like(JSON.parse(saved.stdout), { whole: false, lacks: dead.map(({ id }) => id).sort() });
    const { stdout } = await run(['restore', file, '--data', `${file}.data`]);
    t.regex(stdout, new RegExp(`missing: node ${dead[0]!.id}.*the backup is partial`, 's'));
  });
}

test('a node that has not found its cluster gives no backup', async (t) => {
  const [own, seed] = [await freePort(), await freePort()];
  const node = start(['dev', '--port', `${own}`, '--seed', `127.0.0.1:${seed}`]);
  t.teardown(() => node.kill('SIGKILL'));
  await node.logged(/connection refused/);
  const file = await lastGoodFile(t);
  const { code, stderr } = await run(['backup', file, '--node', `:${own}`]);
  t.is(code, 1);
  t.regex(stderr, /has not found its cluster/);
  await assertUntouched(t, file);
});

test.serial('with one of three nodes down a backup is whole, and names that node', async (t) => {
  const nodes = await startTogether(t, 3, { copies: 2 });
  await fill(t, nodes[0]!);
  await nodes[2]!.close({ drain: false });
  await until(() => nodes[0]!.core.cluster().nodes.some(({ state }) => state === 'failed'), 'the failure');
  const file = await lastGoodFile(t);
  const { code, stderr } = await run(['backup', file, '--node', nodes[0]!.url]);
  t.is(code, 0);
  t.regex(stderr, new RegExp(`missing: node ${nodes[2]!.id}.*is whole`, 's'));
  t.is(await countMessages(await restoredNode(t, file)), CHANNELS.length);
});

test('a backup is not whole while the node that stopped last has not returned, and names it', async (t) => {
  const first = await freePort(3);
  const seeds = [0, 1, 2].map((i) => `127.0.0.1:${first + i}`);
  const directories = await Promise.all(seeds.map(() => makeDirectory(t)));
  const startAt = (i: number) => startNode(t, { port: first + i, seeds, insecure: true, data: directories[i]! });
  const nodes = await Promise.all([0, 1, 2].map(startAt));
  await untilSettled(nodes);
  const last = nodes[2]!;
  const [started, finished] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const job = (): Promise<void> => {
    started.resolve();
    return finished.promise;
  };
  await last.consume('mail', { channels: ['job'] }, job).ready();
  await last.publish('job', 1);
  await started.promise;
  const closing = nodes.map((node) => node.close());
  await Promise.all(closing.slice(0, 2));
  finished.resolve();
  await closing[2];

  const [early] = await Promise.all([0, 1].map(startAt));
  const { stderr } = await run(['backup', await lastGoodFile(t), '--partial', '--node', early!.url]);
  t.regex(stderr, new RegExp(`${last.id}.* has not returned since all nodes stopped`));
  t.notRegex(stderr, /is whole/);
});

type Answer = (response: ServerResponse, frames: Buffer[], cluster: { iteration: string }) => void;

/** A fake single node. `answer` handles the first request after the survey. */
async function standIn(t: ExecutionContext, answer: Answer): Promise<string> {
  const node = await startNode(t);
  await fill(t, node);
  const [cluster, frames] = [(await call(node, '/v1/cluster')).body, (await recordsAt(node)).map(frameOf)];
  let backups = 0;
  const server = createServer(({ url }, response) => {
    if (url === '/v1/cluster') response.end(JSON.stringify(cluster));
    else if (backups++ === 0) response.end(Buffer.concat(frames));
    else answer(response, frames, cluster);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const MISHAPS: Record<string, Answer> = {
  'a node dies': (response, frames) => response.write(frames[0], () => response.destroy()),
  'an answer ends between two records': (response, frames) => response.end(Buffer.concat(frames.slice(0, -1))),
  'an answer ends within a record': (response, frames) => response.end(Buffer.concat(frames).subarray(0, -1)),
  'an answer is damaged': (response, frames) => response.end(Buffer.concat(frames.with(1, frames[1]!.fill(0, 20, 40)))),
  'the table changes': (response, frames, cluster) => {
    cluster.iteration = 'another';
    response.end(Buffer.concat(frames));
  },
};
for (const [what, answer] of Object.entries(MISHAPS)) {
  test(`a backup fails and keeps the last file if ${what}`, async (t) => {
    const file = await lastGoodFile(t);
    const { code, stderr } = await run(['backup', file, '--node', await standIn(t, answer)]);
    t.is(code, 1);
    t.regex(stderr, /\(incomplete\)/);
    await assertUntouched(t, file);
  });
}

test('a backup that is ended by a signal leaves nothing behind', async (t) => {
  const file = await lastGoodFile(t);
  const backup: Running = start(['backup', file, '--node', await standIn(t, () => backup.kill('SIGTERM'))]);
  t.like(await backup.ended, { code: null });
  await assertUntouched(t, file);
});

testWithBash('backup and restore fail if their file cannot be written whole, and leave nothing behind', async (t) => {
  const node = await startNode(t);
  await fill(t, node, 'x'.repeat(1_000));
  const [file, other] = [await lastGoodFile(t), await makeDirectory(t)];
  const backup = `halod backup --node ${node.url}`;
  t.like(await shell(`ulimit -f 8; ${backup} ${file}`), { code: 1 });
  t.like(await shell(`ulimit -f 8; ${backup} - > ${other}/backup`), { code: 1 });
  await assertUntouched(t, file);
  t.like(await shell(`set -o pipefail; ${backup} - | cat > ${other}/backup`), { code: 0 });
  const { code, stderr } = await shell(`ulimit -f 8; halod restore ${other}/backup --data ${other}/new/data`);
  t.like({ code, isTooLarge: stderr.includes('EFBIG') }, { code: 1, isTooLarge: true });
  t.deepEqual(await readdir(other), ['backup']);
});

testWithBash('the command that restore prints keeps a history that exceeds every default', async (t) => {
  const channels = { "it's $big": { historyBytes: '4MiB' } };
  const nodes = await startTogether(t, 3, {
    copies: 1,
    history: 2_000,
    historyMemory: 16 << 20,
    channels,
    cluster: 'a b',
  });
  for (let i = 0; i < 3; i++)
    await post(nodes[0]!, '/v1/publish', { messages: Array(500).fill({ channel: 'long', data: i }) });
  for (const channel of [...CHANNELS, "it's $big", "it's $big"])
    for (let i = 0; i < 16; i++) await nodes[0]!.publish(channel, 'x'.repeat(55_000));
  const held = nodes.reduce((sum, { core }) => sum + core.channels.store.sizes.entries, 0);
  const file = await lastGoodFile(t);
  t.like(await run(['backup', file, '--node', nodes[0]!.url]), { code: 0 });
  const { stdout } = await run(['restore', file, '--data', `${file} "data"`]);
  t.regex(stdout, /note: .*--history-memory of 16MiB/);
  const words = await shell(`printf '%s\\n' ${/halod (start .*)/.exec(stdout)![1]}`);
  const node = start([...words.stdout.trim().split('\n'), '--port', '0', '--json']);
  t.teardown(() => node.kill('SIGKILL'));
  t.like(JSON.parse(await node.line((line) => line.includes('"history"'))), { messages: held, damaged: 0 });
});

test.serial(
  'a backup that is restored into one node of a running cluster reaches the others, and their next backup',
  async (t) => {
    const [file, data, options] = [await lastGoodFile(t), await makeDirectory(t), { copies: 1 }];
    const former = await startNode(t, options);
    await fill(t, former);
    await former.revoke({ user: 'mallory' });
    t.like(await run(['backup', file, '--node', former.url]), { code: 0 });
    const [running] = await startCluster(t, 2, options);
    await fill(t, running!);
    t.like(await run(['restore', file, '--data', data]), { code: 0 });
    await startNode(t, { ...options, data, seeds: [running!.url] });
    t.like(await run(['backup', file, '--node', running!.url]), { code: 0 });
    t.is(await countMessages(await restoredNode(t, file)), 2 * CHANNELS.length);
    t.is(await countMessages(running!), 2 * CHANNELS.length);
    await until(() => running!.core.revocations.all.length === 1, 'the revocation');
  },
);
