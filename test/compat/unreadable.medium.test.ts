/** A node never deletes or overwrites a file that it could not read whole, and leaves the data of a later release alone. */

import { existsSync } from 'node:fs';
import { appendFile, lstat, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { VERSION } from '../../lib/base/version.js';
import { journalFilesIn } from '../../lib/node/disk/directory.js';
import { FORMAT } from '../../lib/node/disk/header.js';
import { lockDirectory } from '../../lib/node/disk/lock.js';
import { frameOf, readHeader } from '../../lib/node/disk/records.js';
import { loadIdentity } from '../../lib/node/peers/identity.js';
import { run } from '../cli/running.js';
import { testOnUnix } from '../needs.js';
import { startNode, until } from '../node/running.js';
import { testWithTar, untilRewritten } from './opening.js';
import { ARCHIVES, assertHolds, checksumsOf, emptyFolder, openStored, unpack } from './stored.js';

const FIRST_FILE = 'history-000001.log';

/** The directory of a node that has stored a message and a revocation. */
async function usedFolder(t: ExecutionContext): Promise<string> {
  const data = await emptyFolder(t);
  const node = await startNode(t, { data });
  await node.publish('room', 'hello');
  await node.revoke({ user: 'mallory' });
  await node.close();
  return data;
}

async function restart(t: ExecutionContext, data: string, isDone = (): boolean => true): Promise<void> {
  const node = await startNode(t, { data });
  t.like(await node.history('room'), { messages: [{ data: 'hello' }] });
  await until(isDone, 'the damaged file to be replaced');
  await node.close();
}

function laterHistory(fields: object): Buffer {
  const header = { halod: 'history', release: '7.1.0', cluster: 'default', slots: 1024, ...fields };
  return Buffer.concat([frameOf(Buffer.from(JSON.stringify(header))), frameOf(Buffer.from('unknown'))]);
}

const BOTH_VERSIONS = `written by halod 7.1.0 in format ${FORMAT + 1}, and this is halod ${VERSION}, which reads formats 1 to ${FORMAT}`;

const ENDINGS = {
  'a record that was cut off': frameOf(Buffer.from('a record')).subarray(0, 15),
  'a wrong checksum': Buffer.alloc(40),
  'an intact record that makes no sense': frameOf(Buffer.from('\x02nonsense')),
};
for (const [what, bytes] of Object.entries(ENDINGS)) {
  test(`history with ${what} is set aside, beside what was set aside before`, async (t) => {
    const data = await usedFolder(t);
    await appendFile(join(data, FIRST_FILE), bytes);
    await writeFile(join(data, `${FIRST_FILE}.damaged`), 'earlier');
    const before = await checksumsOf(data);
    await restart(t, data, () => !existsSync(join(data, FIRST_FILE)));
    t.like(await checksumsOf(data), {
      [`${FIRST_FILE}.damaged`]: before[`${FIRST_FILE}.damaged`],
      [`${FIRST_FILE}.damaged.2`]: before[FIRST_FILE],
    });
  });
}

testWithTar('an invalid record of format 1 costs only itself and a gap, and its file is set aside', async (t) => {
  const stored = await unpack(t, join(ARCHIVES, 'a4e7996.tgz'));
  const data = join(stored.folder, 'killed');
  const bytes = await readFile(join(data, FIRST_FILE));
  const headerEnd = 12 + bytes.readUInt32LE(0);
  const changed = Buffer.concat([bytes.subarray(0, headerEnd), frameOf(Buffer.of(1, 0, 9)), bytes.subarray(headerEnd)]);
  await writeFile(join(data, FIRST_FILE), changed);
  const node = await openStored(t, stored, { data });
  t.is(node.restored!.damaged, 1);
  await assertHolds(t, node, stored.sets['killed']!, { hasGaps: true });
  await untilRewritten(data);
  t.true(changed.equals(await readFile(join(data, `${FIRST_FILE}.damaged`))));
});

for (const name of ['members', 'generation']) {
  test(`an unreadable file "${name}" is set aside, and the node starts`, async (t) => {
    const data = await usedFolder(t);
    await writeFile(join(data, name), 'not what it should be');
    await restart(t, data);
    t.is(await readFile(join(data, `${name}.damaged`), 'utf8'), 'not what it should be');
  });
}

for (const [name, text] of [
  ['identity.key', ''],
  ['identity.key', 'not a key'],
  ['revocations.json', '[80,0,fal'],
  ['revocations.json', '[81,0]'],
] as const) {
  test(`a node refuses to start with ${JSON.stringify(text)} in ${name}, and leaves the file`, async (t) => {
    const data = await usedFolder(t);
    await writeFile(join(data, name), text);
    await t.throwsAsync(startNode(t, { data }), { message: new RegExp(`^--data: .*${name} `) });
    t.is(await readFile(join(data, name), 'utf8'), text);
  });
}

for (const name of ['identity.key', 'generation', 'revocations.json']) {
  test(`${name} as a link to a missing file is not replaced`, async (t) => {
    const data = await usedFolder(t);
    await rm(join(data, name));
    await symlink(join(data, 'not-mounted', name), join(data, name));
    await t.throwsAsync(startNode(t, { data }), { message: /is a link to a file that does not exist/ });
    t.true((await lstat(join(data, name))).isSymbolicLink());
  });
}

test('text files keep their meaning if an editor on Windows has saved them', async (t) => {
  const encodings = [
    (text: string) => Buffer.from(text),
    (text: string) => Buffer.from(text, 'utf16le'),
    (text: string) => Buffer.from(text, 'utf16le').swap16(),
  ];
  for (const encode of encodings) {
    const data = await usedFolder(t);
    const { id } = await loadIdentity({ data, keyFile: '' });
    await writeFile(join(data, 'generation'), '4000000000000\n');
    for (const name of ['identity.key', 'generation', 'revocations.json'])
      await writeFile(join(data, name), encode(`\ufeff${(await readFile(join(data, name), 'utf8')).trim()}\r\n`));
    const node = await startNode(t, { data });
    t.is(node.id, id);
    t.is(await readFile(join(data, 'generation'), 'utf8'), '4000000000001\n');
    t.like(node.core.revocations.all, [{ subject: 'mallory' }]);
    await node.close();
  }
});

for (const fields of [{ format: FORMAT + 1 }, { format: 1, records: FORMAT + 1 }]) {
  test(`a directory with ${JSON.stringify(fields)} is refused with both versions, and stays as it is`, async (t) => {
    const data = await usedFolder(t);
    await writeFile(join(data, 'history-000002.log'), laterHistory(fields));
    const before = await checksumsOf(data);
    const { message } = await t.throwsAsync(startNode(t, { data }));
    t.true(message.includes(BOTH_VERSIONS), message);
    t.deepEqual(await checksumsOf(data), before);
  });
}

test('restore refuses a later backup, and a later directory, with both versions and without changing it', async (t) => {
  const [used, later] = [await usedFolder(t), await emptyFolder(t)];
  await writeFile(join(later, FIRST_FILE), laterHistory({ format: FORMAT + 1 }));
  for (const [from, to] of [
    [later, used],
    [used, later],
  ] as const) {
    const before = await checksumsOf(to);
    const { code, stderr } = await run(['restore', join(from, FIRST_FILE), '--data', to]);
    t.is(code, 2);
    t.true(stderr.includes(BOTH_VERSIONS), stderr);
    t.deepEqual(await checksumsOf(to), before);
  }
});

testWithTar('a directory of an earlier release is closed to it from the first start on', async (t) => {
  for (const archive of ['a4e7996', '532e2758', '9ae78eb6', 'b7056732']) {
    const stored = await unpack(t, join(ARCHIVES, `${archive}.tgz`));
    const data = join(stored.folder, 'killed');
    const node = await openStored(t, stored, { data });
    await untilRewritten(data);
    await node.close();
    t.like(readHeader(journalFilesIn(data).at(-1)!.path), { records: FORMAT }, archive);
  }
});

testOnUnix('a file that is only named like a lock stays', async (t) => {
  const data = await emptyFolder(t);
  await writeFile(join(data, 'lock-notes.txt'), 'mine');
  await (await lockDirectory(data)).release();
  t.is(await readFile(join(data, 'lock-notes.txt'), 'utf8'), 'mine');
});
