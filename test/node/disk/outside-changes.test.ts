/** Other programs may add, move or delete files in a data directory. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { journalFile, removeUnfinished } from '../../../lib/node/disk/directory.js';
import { LossWatch } from '../../../lib/node/disk/loss-watch.js';
import { OpenFile } from '../../../lib/node/disk/open-file.js';

function makeDirectory(t: ExecutionContext): string {
  const path = fs.mkdtempSync(join(tmpdir(), 'halod-'));
  t.teardown(() => fs.rmSync(path, { recursive: true }));
  return path;
}

function openFile(t: ExecutionContext): OpenFile {
  const file = new OpenFile(journalFile(makeDirectory(t), 1).path);
  t.teardown(() => file.close());
  file.write(Buffer.from('one'));
  return file;
}

for (const change of ['moved', 'replaced']) {
  test(`a write to a file that was ${change} does not count as synced`, async (t) => {
    const file = openFile(t);
    fs.renameSync(file.path, `${file.path}.old`);
    if (change === 'replaced') fs.copyFileSync(`${file.path}.old`, file.path);
    file.write(Buffer.from('two'));
    await t.throwsAsync(file.sync(), { message: /moved or replaced/ });
  });
}

test.serial('a file whose inode number changes does not count as replaced', async (t) => {
  const { statSync } = fs;
  const use = (stat: unknown): void => {
    Object.assign(fs, { statSync: stat });
    syncBuiltinESMExports();
  };
  const file = openFile(t);
  use((path: string) => Object.assign(statSync(path), { ino: -1 }));
  t.teardown(() => use(statSync));
  await t.notThrowsAsync(file.sync());
});

test('a file that was cut short raises one alarm, at the second check', async (t) => {
  const directory = makeDirectory(t);
  fs.writeFileSync(journalFile(directory, 1).path, 'short');
  let alarms = 0;
  const watch = new LossWatch(directory, () => alarms++);
  for (const expected of [0, 1, 1]) {
    await watch.check([[1, 100]]);
    t.is(alarms, expected);
  }
});

test('a node deletes only its own unfinished files', async (t) => {
  const directory = makeDirectory(t);
  const kept = ['history-000001.log', 'history-2026.log.new', 'members', 'members.new', 'report.2026.new'];
  for (const name of [...kept, 'history-000002.log.new', 'members.7.new']) fs.writeFileSync(join(directory, name), '');
  await removeUnfinished(directory);
  t.deepEqual(fs.readdirSync(directory).sort(), kept);
});
