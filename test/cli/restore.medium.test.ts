/** What `halod restore` refuses, and the options that it chooses. backup.long.test.ts runs the commands on clusters. */

import { existsSync } from 'node:fs';
import { chown, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { runRestore } from '../../lib/cli/backup/restore.js';
import { addOneCommand, addOneHints } from '../../lib/cli/start/start-command.js';
import { completeOptions } from '../../lib/config/complete.js';
import { DAY, MiB } from '../../lib/config/kinds.js';
import type { GivenOptions } from '../../lib/config/options.js';
import { storageOptionsOf } from '../../lib/config/storage-options.js';
import { Core } from '../../lib/core/core.js';
import { BackupContent } from '../../lib/node/disk/backup-content.js';
import { frameOf } from '../../lib/node/disk/records.js';
import { optionsToKeep } from '../../lib/node/disk/restore-options.js';
import { lostNodes } from '../../lib/node/entrances/routes/backup.js';
import { coreOptions } from '../../lib/node/lifecycle/core-options.js';
import { Node } from '../../lib/node/node.js';
import { testsThatNeed } from '../needs.js';
import { post, startNode } from '../node/running.js';
import { makeDirectory, recordsAt } from './backups.js';
import { run } from './running.js';

const HOUR = 3_600_000;
const times = (count: number, make: (i: number) => object): object[] =>
  Array.from({ length: count }, (_, i) => ({ channel: 'room', data: i, ...make(i) }));

async function filledNode(t: ExecutionContext, messages: object[], options: GivenOptions = {}): Promise<Node> {
  const node = await startNode(t, { slots: 16, history: 5_000, ...options });
  for (let i = 0; i < messages.length; i += 500)
    t.is((await post(node, '/v1/publish', { messages: messages.slice(i, i + 500) })).status, 200);
  return node;
}

/** Adds the history twice, as two nodes would send it. */
async function contentOf(node: Node): Promise<BackupContent> {
  const content = new BackupContent();
  const history = (await recordsAt(node)).slice(1, -1);
  for (const record of [...history, ...history]) content.add(record);
  return content;
}

const statedBy = (options: GivenOptions) => storageOptionsOf(completeOptions(options));

test('a backup that is cut short at any byte, or goes on after its end, is refused and leaves nothing', async (t) => {
  const node = await filledNode(t, [{ channel: 'room', data: 1 }]);
  const whole = Buffer.concat((await recordsAt(node)).map(frameOf));
  const folder = await makeDirectory(t);
  const [file, data] = [join(folder, 'backup'), join(folder, 'data')];
  for (const bytes of [...Array.from(whole, (_, i) => whole.subarray(0, i)), Buffer.concat([whole, whole])]) {
    await writeFile(file, bytes);
    await t.throwsAsync(runRestore(file, { data }), { message: /cut short|after its end mark/ }, `${bytes.length}`);
  }
  t.false(existsSync(data));
});

test('the backup of one node adds its revocations to those of the directory, and the newer of two wins', async (t) => {
  const folder = await makeDirectory(t);
  const [file, data] = [join(folder, 'backup'), join(folder, 'data')];
  const saved = await startNode(t);
  await saved.revoke({ id: 'stolen' });
  await saved.kick('ann', 'room', { for: '1h' });
  await writeFile(file, (await recordsAt(saved)).map(frameOf));
  const later = await startNode(t, { data });
  await later.revoke({ user: 'mallory' });
  await later.kick('ann', 'room', { for: '2h' });
  const wanted = [saved.core.revocations.all[0], ...later.core.revocations.all];
  await later.close();
  t.like(await run(['restore', file, '--data', data]), { code: 0, stderr: '' });
  const restored = await startNode(t, { data });
  t.deepEqual(
    restored.core.revocations.all.sort((a, b) => b.subject.localeCompare(a.subject)),
    wanted,
  );
  t.is(restored.restored?.damaged, 0);
});

test('a node refuses ages that would drop restored messages, and the ages that it names keep them', async (t) => {
  const usual = { slots: 16, channels: { 'doc:*': { historyAge: '2h' }, 'log:*': { historyAge: '1d' } } };
  const wallNow = (): number => Date.now() - 4.5 * HOUR;
  const saved = new Node(
    completeOptions({ ...usual, port: 0 }),
    (options, identity, url, ports) => new Core(coreOptions(options, identity, url), { ...ports, wallNow }),
  );
  t.teardown(() => saved.close({ drain: false }));
  await saved.start();
  for (const channel of ['room', 'doc:1', 'log:1']) await saved.publish(channel, 1);
  const folder = await makeDirectory(t);
  const [file, data] = [join(folder, 'backup'), join(folder, 'data')];
  await writeFile(file, (await recordsAt(saved)).map(frameOf));
  t.like(await run(['restore', file, '--data', data]), { code: 0 });

  await t.throwsAsync(startNode(t, { ...usual, data }), {
    code: 'bad-option',
    message: /set --history-age to 6h, and historyAge to 6h in the channel rule "doc:\*"\. /,
  });
  await t.throwsAsync(startNode(t, { ...usual, data, historyAge: '6h' }), { message: /set historyAge to 6h in/ });
  const channels = { ...usual.channels, 'doc:*': { historyAge: '6h' } };
  const restored = await startNode(t, { ...usual, data, historyAge: '6h', channels });
  for (const channel of ['room', 'doc:1', 'log:1']) t.is((await restored.history(channel)).messages.length, 1);
});

const testAsRoot = testsThatNeed(process.getuid?.() === 0, 'run as root');

testAsRoot('what root restores belongs to the owner of the directory, or of its parent', async (t) => {
  const node = await startNode(t);
  await node.revoke({ id: 'stolen' });
  const file = join(await makeDirectory(t), 'backup');
  await writeFile(file, (await recordsAt(node)).map(frameOf));
  for (const below of ['', 'data/worker-1']) {
    const home = await makeDirectory(t);
    await chown(home, 1234, 5678);
    t.like(await run(['restore', file, '--data', join(home, below)]), { code: 0 });
    for (const name of await readdir(home, { recursive: true }))
      t.like(await stat(join(home, name)), { uid: 1234, gid: 5678 }, name);
  }
});

test('a restore that fails halfway leaves the directory as it was', async (t) => {
  const node = await filledNode(t, [{ channel: 'room', data: 1 }]);
  await node.revoke({ user: 'mallory' });
  const folder = await makeDirectory(t);
  const [file, data] = [join(folder, 'backup'), join(folder, 'data')];
  await writeFile(file, (await recordsAt(node)).map(frameOf));
  await mkdir(data);
  await writeFile(join(data, 'revocations.json'), 'damaged');
  await t.throwsAsync(runRestore(file, { data }), { message: /revocations.json is damaged/ });
  t.deepEqual(await readdir(data), ['revocations.json']);
});

const SHAPES: Record<string, (i: number) => object> = {
  'short messages': () => ({}),
  'long messages': () => ({ data: 'x'.repeat(400) }),
  'messages with ids': (i) => ({ id: `id-${i}`, as: `user-${i}` }),
  channels: (i) => ({ channel: `room:${i}` }),
  keys: (i) => ({ key: `key-${i}` }),
  'channels with keys': (i) => ({ channel: `room:${i}`, key: 'a' }),
  'keys beyond the history': (i) => ({ channel: 'short', key: `key-${i}` }),
};
for (const [what, make] of Object.entries(SHAPES)) {
  test(`the memory for ${what} is not underestimated, and copies count once`, async (t) => {
    const node = await filledNode(t, times(1_500, make), { channels: { short: { history: 1 } } });
    const ratio = (await contentOf(node)).memoryBytes / node.core.channels.store.bytes;
    t.true(ratio >= 1 && ratio < 2, `${ratio}`);
  });
}

test('the backlog of a group raises no limit, because it is kept anyway', async (t) => {
  const node = await startNode(t, { history: 5 });
  const worker = node.consume('work', { match: 'job:*' }, () => undefined);
  await worker.ready();
  await worker.close();
  for (let i = 0; i < 20; i++) await node.publish('job:1', i);
  const stated = statedBy({ history: 5 });
  const kept = optionsToKeep(await contentOf(node), { stated: [stated], hasOtherHistory: false }, Date.now() + DAY);
  t.deepEqual(kept, { options: stated, reasons: [] });
});

test('the options of a backup are kept, and only raised for what they would drop', async (t) => {
  const node = await filledNode(t, [...times(1_200, () => ({})), { channel: 'log:1', data: 1 }]);
  const content = await contentOf(node);
  const choose = (stated: object[], afterMs = 0) =>
    optionsToKeep(content, { stated, hasOtherHistory: false }, Date.now() + afterMs);
  const ample = statedBy({ history: 5_000, copies: 1, channels: { 'log:*': { historyAge: '2d', keyAge: 90 } } });
  t.deepEqual(choose([ample, ample]), { options: ample, reasons: [] });
  t.like(choose([ample], 3 * DAY), {
    options: { historyAgeMs: 3 * DAY + 2 * HOUR, channels: { 'log:*': { historyAge: '74h', keyAge: '90s' } } },
  });
  t.like(choose([]).options, { history: 2_000, historyAgeMs: 2 * DAY }, 'a backup of an earlier release');
  t.like(choose([statedBy({}), ample]).options, { history: 5_000, channels: ample.channels }, 'nodes that disagree');
  t.is(choose([statedBy({})]).options.history, 2_000, 'a node that held more than it stated');
  t.regex(choose([ample], 400 * DAY).reasons.join(), /will be dropped/);
  const { options, reasons } = choose([{ ...ample, historyMemory: 1_000 }]);
  t.is(options.historyMemory, 16 * MiB);
  t.regex(reasons.join(), /--history-memory/);
});

test('the raised age leaves an hour for the oldest channel, in any order of the channels', async (t) => {
  const content = await contentOf(
    await filledNode(
      t,
      times(2, (i) => ({ channel: `room:${i}` })),
    ),
  );
  for (const hours of [
    [4.5, 5.9],
    [5.9, 4.5],
  ]) {
    for (const [i, channel] of [...content.channels.values()].entries())
      Object.assign(channel, { oldestAt: Date.now() - hours[i]! * HOUR });
    const { options } = optionsToKeep(content, { stated: [statedBy({})], hasOtherHistory: false }, Date.now());
    t.is(options.historyAgeMs, 7 * HOUR);
  }
});

test('messages that were removed while the nodes were read raise no limit, but those of the directory do', async (t) => {
  const node = await filledNode(
    t,
    times(10, () => ({})),
    { history: 10 },
  );
  const content = await contentOf(node);
  await node.publish('room', 'later');
  for (const record of (await recordsAt(node)).slice(1, -1)) content.add(record);
  const historyWith = (hasOtherHistory: boolean): number =>
    optionsToKeep(content, { stated: [statedBy({ history: 10 })], hasOtherHistory }, Date.now()).options.history;
  t.deepEqual([historyWith(false), historyWith(true)], [10, 1_000]);
});

test('the command to add a node repeats all that decides what is kept, and no secret', (t) => {
  const channels = { "it's:*": { history: 7, schema: { '~standard': { validate: () => ({}) } } } };
  const given = { history: 5_000, historyAge: '7d', channels, apiKey: 'k'.repeat(32), data: '/no/such folder/' };
  t.is(
    addOneCommand(
      completeOptions({ ...given, historyMemory: 512 * MiB, fsync: 'always' }),
      'http://[::1]:7400',
      'start',
    ),
    `halod start --port 7401 --seed '[::1]:7400' --history 5000 --history-age 7d --channels '{"it'\\''s:*":{"history":7}}' ` +
      "--history-memory 512MiB --fsync always --data '/no/such folder-2'",
  );
});

test('the command to add a node keeps it in memory, or leaves it its own default directory', (t) => {
  const commandFor = (data?: false): string =>
    addOneCommand(completeOptions({ apiKey: 'k'.repeat(32), data }, 'start'), 'http://127.0.0.1:7400', 'start');
  t.notRegex(commandFor(), /data/);
  t.regex(commandFor(false), / --no-data$/);
});

test('the other options that a new node needs are named without their values', (t) => {
  const secrets = { clusterSecret: 's'.repeat(32), apiKey: 'k'.repeat(32), authUrl: 'http://127.0.0.1/auth?key=k' };
  t.deepEqual(addOneHints(completeOptions({ ...secrets, zone: 'east', console: false })), [
    'also give it the same --cluster-secret, --api-key, --auth-url, --no-console',
    'also give it its own --zone',
  ]);
  t.deepEqual(addOneHints(completeOptions({ port: 0, cluster: 'shop', history: 5, bootstrap: true })), []);
});

test('forgotten members count as lost if as many as the copies failed together, and were not replaced', (t) => {
  const lostOf = (minutes: number[], { state = 'alive', replaced = '' } = {}): string[] => {
    const membership = {
      members: () => [{ state: 'alive', record: { url: replaced, generation: 2 } }],
      forgotten: () =>
        minutes.map((m, i) => ({ forgottenAt: m * 60_000, record: { id: `${i}`, url: `${i}`, state, generation: 1 } })),
    };
    return lostNodes({ membership } as never, 3).map(({ id }) => id);
  };
  t.deepEqual(lostOf([0, 10, 10, 10.2, 10.5]), ['1', '2', '3', '4']);
  t.deepEqual(lostOf([0, 0, 10, 10]), []);
  t.deepEqual(lostOf([0, 0, 0], { state: 'left' }), []);
  t.deepEqual(lostOf([0, 0, 0], { replaced: '1' }), []);
});
