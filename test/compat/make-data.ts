/**
 * `npm run compat:data [FILE]`: stores data with this release, for later ones to open (stored.ts). By default the archive is
 * named after the commit that is checked out.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { VERSION } from '../../lib/base/version.js';
import { type Client, connect, publisher } from '../../lib/client/index.js';
import { ROOT } from '../architecture/sources.js';
import { type Running, run, start } from '../cli/running.js';
import { call, post } from '../node/running.js';
import { ARCHIVES, BOUND, readChannel, readState, type StoredData, type StoredSet } from './stored.js';

interface StoringNode extends Running {
  readonly id: string;
  readonly url: string;
}

const CONFIG = {
  cluster: 'fixture',
  history: 1000,
  'history-bytes': '2MiB',
  'history-age': '2d',
  'message-size': '1MB',
};
const NAMES = ['room:1', '@alice', '@José/ünï', 'emoji 🎉 with spaces', 'a/b?c=d&e#f%2F', '__proto__', 'x'.repeat(255)];
const VALUES = [null, false, -1.5, '', 'ünï 🎉 "quoted"\n', [1, [2]], { a: { b: null } }, 'long '.repeat(10_000)];
const KEYED = ['keys', 'keys-beyond-history', 'keys-cleared', 'keys-ended'];
const CHANNELS = [
  ...NAMES,
  ...KEYED,
  'trimmed',
  'numbered',
  'named',
  'deleted',
  'cleared',
  'reused',
  'edited',
  'ended',
  'order:1',
  'large',
];
const REPEATS = [
  { message: { channel: 'reused', id: 'a', data: 'a third time' } },
  { message: { channel: 'deleted', id: 'a', data: 'again' }, code: 'deleted' },
  { message: { channel: 'keys-beyond-history', key: 'kept', data: 'other', ifAbsent: true }, code: 'exists' },
];

const RETRIES = { attempts: 9, backoff: 0 };
const GROUPS = [
  { name: 'billing', choice: { match: 'order:*' }, done: 2 },
  { name: 'mail', choice: { channels: ['order:1'], ...RETRIES }, done: 0 },
];
const ORDERS = ['first', 'second', 'third', 'fourth'];
const REVOKED = [
  { kind: 'user', subject: 'mallory', channel: '' },
  { kind: 'token', subject: 'stolen', channel: '' },
  { kind: 'kick', subject: 'trudy', channel: 'room:1' },
];

const commit = (): string => execFileSync('git', ['rev-parse', '--short=8', 'HEAD'], { cwd: ROOT }).toString().trim();
const archive = resolve(process.argv[2] ?? join(ARCHIVES, `${commit()}.tgz`));
if (existsSync(archive)) throw new Error(`${archive} exists, and the data of a release is never replaced`);
const folder = await mkdtemp(join(tmpdir(), 'halod-compat-'));
const config = join(folder, 'config.json');
const started: Running[] = [];
const clients: Client[] = [];

async function startNode(name: string, seed?: StoringNode): Promise<StoringNode> {
  const seeds = seed === undefined ? [] : ['--seed', seed.url];
  const node = start(['start', '--config', config, '--port', '0', '--data', join(folder, name), '--json', ...seeds]);
  started.push(node);
  const { id, url } = JSON.parse(await node.line((line) => line.includes('"ready"')));
  return { ...node, id, url };
}

async function stop(nodes: readonly Running[], signal: NodeJS.Signals): Promise<void> {
  for (const node of nodes) node.kill(signal);
  await Promise.all(nodes.map(({ ended }) => ended));
}

async function succeed(request: ReturnType<typeof call>): Promise<void> {
  const { status, body } = await request;
  if (status !== 200) throw new Error(`the node answered ${status}: ${JSON.stringify(body)}`);
}

async function publishAt(node: StoringNode, messages: object[]): Promise<void> {
  const { body } = await post(node, '/v1/publish', { messages });
  const failed = body.error ?? body.results.find((result: object) => 'error' in result);
  if (failed !== undefined) throw new Error(`the node answered ${JSON.stringify(failed)}`);
}

const remove = (node: StoringNode, path: string) => succeed(call(node, `/v1/history/${path}`, { method: 'DELETE' }));

async function fillKeys(node: StoringNode): Promise<void> {
  const publish = (...messages: object[]) => publishAt(node, messages);
  for (const channel of KEYED) {
    await publish(...NAMES.map((key, i) => ({ channel, key, data: VALUES[i + 1] })));
    await publish(...['kept', 'changed', 'removed', 'deleted'].map((key) => ({ channel, key, id: key, data: 1 })));
    await publish({ channel, key: 'changed', data: 2, as: 'alice' }, { channel, key: 'removed', data: null });
    await publish({ channel, key: 'bytes', data: 'AAH/', encoding: 'base64', ifAbsent: true });
    await remove(node, `${channel}/deleted`);
  }
  for (const from of [0, 550])
    await publish(...Array.from({ length: 550 }, (_, i) => ({ channel: 'keys-beyond-history', data: from + i })));
  await publish({ channel: 'keys-beyond-history', key: NAMES[0], data: null });
  await remove(node, 'keys-cleared');
  await publish({ channel: 'keys-cleared', key: 'after', id: 'kept', data: 3 });
  await publish({ channel: 'keys-ended', data: 1, end: true });
}

async function fillEdits(node: StoringNode): Promise<void> {
  const publish = (id: string, data: number, replaces?: string) =>
    publishAt(node, [{ channel: 'edited', as: 'alice', id, data, replaces }]);
  for (const id of ['twice', 'never', 'deleted']) await publish(id, 0);
  for (const [i, replaces] of ['twice', 'deleted', 'twice'].entries()) await publish(`edit-${i}`, i + 1, replaces);
  await remove(node, 'edited/deleted');
}

async function fillGroups(node: StoringNode): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  for (const { name, choice } of GROUPS)
    await succeed(call(node, `/v1/groups/${name}`, { method: 'PUT', headers, body: JSON.stringify(choice) }));
  await publishAt(
    node,
    ORDERS.map((id) => ({ channel: 'order:1', id, data: id })),
  );
  for (const { name, done } of GROUPS) {
    for (let i = 0; i < done; i++) {
      const { receipt } = (await post(node, `/v1/groups/${name}/next`, { limit: 1 })).body;
      await succeed(post(node, `/v1/groups/${name}/ack`, { receipt }));
    }
  }
}

async function revoke(node: StoringNode): Promise<void> {
  await succeed(post(node, '/v1/revoke', { user: 'mallory' }));
  await succeed(post(node, '/v1/revoke', { id: 'stolen' }));
  await succeed(post(node, '/v1/kick', { user: 'trudy', channel: 'room:1', for: '30d' }));
}

/** The client stays until the nodes have stopped. */
async function bindKey(node: StoringNode): Promise<void> {
  const client = connect(node.url, { user: BOUND.user });
  clients.push(client);
  await client.subscribe(BOUND.channel).set(BOUND.key, true, { while: 'connected' });
}

/** Publishes something of every kind that a node stores. */
async function fill(node: StoringNode): Promise<void> {
  const publish = (...messages: object[]) => publishAt(node, messages);
  for (const channel of NAMES) await publish(...VALUES.map((data, i) => ({ channel, data, id: `ï-${i}` })));
  for (const from of [0, 650])
    await publish(...Array.from({ length: 650 }, (_, i) => ({ channel: 'trimmed', data: from + i })));
  for (const channel of ['deleted', 'cleared', 'reused'])
    await publish(...['a', 'b'].map((id) => ({ channel, id, data: id })));
  for (const path of ['deleted/a', 'cleared', 'reused']) await remove(node, path);
  await publish({ channel: 'reused', id: 'a', data: 'again' }, { channel: 'reused', id: 'c', data: 'new' });
  await publish({ channel: 'cleared', data: 'after' }, { channel: 'named', data: 1, as: 'alice' });
  await publish({ channel: 'ended', data: 1 }, { channel: 'ended', data: 2, end: true });
  await revoke(node);
  const numbering = publisher([node.url]);
  for (const data of ['text', new Uint8Array([0, 1, 255]), 3]) await numbering.publish('numbered', data);
  await numbering.close();
  await fillKeys(node);
  await fillEdits(node);
  await fillGroups(node);
}

async function describe(nodes: readonly StoringNode[]): Promise<StoredSet> {
  const read = await Promise.all(CHANNELS.map(async (name) => ({ name, ...(await readChannel(nodes[0]!, name)) })));
  const states = await Promise.all(KEYED.map(async (name) => [name, await readState(nodes[0]!, name)]));
  return {
    ids: nodes.map(({ id }) => id),
    channels: read.map(({ name, messages }) => ({ name, messages })),
    resume: read
      .filter(({ positions }) => positions.length > 1)
      .map(({ name, positions }) => ({ channel: name, position: positions[0]!, rest: positions.length - 1 })),
    refuses: ['ended', 'keys-ended'],
    states: Object.fromEntries(states),
    repeats: REPEATS,
    groups: Object.fromEntries(GROUPS.map(({ name, done }) => [name, ORDERS.slice(done)])),
    retries: { mail: RETRIES },
    revoked: REVOKED,
  };
}

/**
 * A node that was stopped, and whose file was rewritten at a restart, with a backup of it. Only this set has a large message, so
 * the archive has both formats that a release writes.
 */
async function makeSingle(backup: string): Promise<StoredSet> {
  const first = await startNode('single');
  await fill(first);
  await publishAt(first, [{ channel: 'large', data: 'large '.repeat(30_000) }]);
  await stop([first], 'SIGTERM');
  const node = await startNode('single');
  await succeed(post(node, '/v1/publish', { channel: NAMES[0], data: 'in a second log' }));
  await bindKey(node);
  const set = await describe([node]);
  const { code, stderr } = await run(['backup', join(folder, backup), '--node', node.url]);
  if (code !== 0) throw new Error(stderr);
  await stop([node], 'SIGTERM');
  return set;
}

async function makeKilled(names: readonly string[]): Promise<StoredSet> {
  const nodes: StoringNode[] = [];
  for (const name of names) nodes.push(await startNode(name, nodes[0]));
  await fill(nodes[0]!);
  await bindKey(nodes[0]!);
  const set = await describe(nodes);
  await stop(nodes, 'SIGKILL');
  return set;
}

try {
  await writeFile(config, JSON.stringify(CONFIG));
  const [createdAt, backup] = [Date.now(), 'single.backup'];
  const sets = {
    single: await makeSingle(backup),
    killed: await makeKilled(['killed']),
    cluster: await makeKilled(['cluster-0', 'cluster-1', 'cluster-2']),
  };
  const expected: StoredData = { madeBy: VERSION, createdAt, sets, backup };
  await writeFile(join(folder, 'expected.json'), JSON.stringify(expected));
  // a reserve only occupies space on the disk, and does not compress
  execFileSync('tar', ['-czf', archive, '--exclude', 'lock-*', '--exclude', 'reserve', '-C', folder, '.']);
  console.log(`wrote ${archive}`);
} finally {
  await stop(started, 'SIGKILL');
  await Promise.all(clients.map((client) => client.close()));
  await rm(folder, { recursive: true });
}
