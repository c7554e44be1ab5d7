/** History on disk: records are read back unchanged, and damage affects only what follows it in the same file. */

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFile,
  copyFile,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  truncate,
  unlink,
  writeFile,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { OptionError } from '../../../lib/config/options.js';
import { SHARDS } from '../../../lib/core/log/journal/journal-layout.js';
import { type HistoryError, JournalFiles, type JournalOptions } from '../../../lib/node/disk/journal-files.js';
import { Stats } from '../../../lib/node/process/stats.js';
import { testOnUnix, testWithBash } from '../../needs.js';
import { until } from '../running.js';

const SCOPE = { cluster: 'default', slots: 64, historyMemory: 1024 * 1024, fsync: 'second' } as const;
/** The length and two checksums before each record. */
const PREFIX_BYTES = 12;

interface Opened {
  readonly store: JournalFiles;
  readonly stats: Stats;
  readonly warnings: { readonly text: string; readonly isAlarm: boolean }[];
  readonly failures: HistoryError[];
}

async function directory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-store-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

async function open(t: ExecutionContext, path: string, more: Partial<JournalOptions> = {}): Promise<Opened> {
  const opened = { stats: new Stats(), warnings: [] as Opened['warnings'], failures: [] as HistoryError[] };
  const events = {
    onWarning: (text: string, isAlarm: boolean) => void opened.warnings.push({ text, isAlarm }),
    onFailure: (error: HistoryError) => void opened.failures.push(error),
    onSynced: () => undefined,
  };
  const store = await JournalFiles.open(path, { ...SCOPE, ...more }, events, opened.stats);
  t.teardown(() => store.close());
  return { ...opened, store };
}

/** Writes these records to a new file. Returns its path. `isNode`: restores first, and so writes a manifest. */
async function writeJournal(
  t: ExecutionContext,
  path: string,
  texts: readonly string[],
  isNode = false,
): Promise<string> {
  const { store } = await open(t, path);
  if (isNode) restore(store);
  for (const text of texts) store.append(Buffer.from(text));
  await store.close();
  return join(path, (await filesOf(path)).at(-1)!);
}

async function filesOf(path: string): Promise<string[]> {
  return (await readdir(path)).filter((name) => name.startsWith('history-')).sort();
}

/** Restores into a core that accepts every record. */
function restore(store: JournalFiles) {
  const records: Buffer[] = [];
  let hasLostRecords = false;
  const { damaged } = store.restore(
    {
      restore: (all, _, damage) => {
        for (const record of all) records.push(Buffer.from(record));
        hasLostRecords = damage!.hasLostRecords;
        return { messages: records.length, channels: 0, bytes: 0, damaged: 0 };
      },
    },
    0,
  );
  return { records, damaged, hasLostRecords };
}

function textsOf(store: JournalFiles): string[] {
  return restore(store).records.map(String);
}

/** Writes a snapshot of each shard, with the record `shard N`. */
async function writeSnapshots(store: JournalFiles, count = SHARDS): Promise<void> {
  for (let shard = 0; shard < count; shard++) {
    store.beginSnapshot(shard);
    store.addToSnapshot(Buffer.from(`shard ${shard}`));
    store.endSnapshot();
    if (shard % 2 === 0) store.saveSnapshotNow();
    else await until(() => !store.isSavingSnapshot, 'the snapshot to be saved');
  }
}

const SNAPSHOT_TEXTS = Array.from({ length: SHARDS }, (_, shard) => `shard ${shard}`);

test('records are read back unchanged and in their order', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['one', 'two', 'three']);
  const { store, warnings, stats } = await open(t, path);
  t.deepEqual(textsOf(store), ['one', 'two', 'three']);
  t.deepEqual(textsOf(store), ['one', 'two', 'three'], 'and may be read again');
  t.deepEqual(warnings, []);
  t.is(stats.diskBytes, (await stat(join(path, 'history-000001.log'))).size);
});

test('records of every size are read back, wherever they are in the file', async (t) => {
  const path = await directory(t);
  // a file is read through a buffer of 256 KiB, and some of these records are larger
  const sizes = [1, 20, 256 * 1024 - 9, 256 * 1024, 1024 * 1024 - 9, 3 * 1024 * 1024, 7, 1024 * 1024, 5_000_000, 1];
  const records = sizes.map((size, i) => Buffer.alloc(size, i + 1));
  const { store } = await open(t, path);
  for (const record of records) store.append(record);
  const read = restore(store).records;
  t.deepEqual(
    read.map(({ length }) => length),
    sizes,
  );
  t.true(read.every((record, i) => records[i]!.equals(record)));
});

test('a record is in the file as soon as it is appended', async (t) => {
  const path = await directory(t);
  const { store } = await open(t, path);
  store.append(Buffer.from('one'));
  // the directory itself is locked while its store is open
  const copy = await directory(t);
  for (const name of await filesOf(path)) await copyFile(join(path, name), join(copy, name));
  t.deepEqual(textsOf((await open(t, copy)).store), ['one']);
});

testOnUnix('only the system user of the node can read the history files', async (t) => {
  const file = await writeJournal(t, await directory(t), ['one']);
  t.is((await stat(file)).mode & 0o777, 0o600);
});

test('log files are deleted once every shard has a later snapshot, and so is a snapshot that a later one replaces', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['old']);
  const { store, stats } = await open(t, path);
  await writeSnapshots(store, SHARDS - 1);
  t.true((await filesOf(path)).includes('history-000001.log'));
  await writeSnapshots(store);
  store.append(Buffer.from('new'));
  await store.close();
  const sizes = await Promise.all((await filesOf(path)).map(async (name) => (await stat(join(path, name))).size));
  t.is(sizes.length, SHARDS + 1);
  t.is(
    stats.diskBytes,
    sizes.reduce((sum, size) => sum + size),
  );
  const next = await open(t, path);
  t.deepEqual(textsOf(next.store), [...SNAPSHOT_TEXTS, 'new']);
  t.deepEqual(next.warnings, []);
});

test('records that are added to a snapshot together are read back one by one', async (t) => {
  const path = await directory(t);
  const { store } = await open(t, path);
  const texts = ['one', 'two', 'three'];
  store.beginSnapshot(0);
  store.addToSnapshot(...texts.map((text) => Buffer.from(text)));
  store.endSnapshot();
  await store.close();
  t.deepEqual(textsOf((await open(t, path)).store), texts);
});

test('an unfinished snapshot leaves nothing behind, whether its process closes or is killed', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['one']);
  const { store } = await open(t, path);
  store.beginSnapshot(0);
  store.addToSnapshot(Buffer.from('half'));
  const killed = await directory(t);
  for (const name of await filesOf(path)) await copyFile(join(path, name), join(killed, name));
  t.deepEqual(await filesOf(killed), ['history-000001.log', 'history-000002.log.new']);
  await store.close();
  t.deepEqual(textsOf((await open(t, killed)).store), ['one']);
  for (const folder of [path, killed]) t.deepEqual(await filesOf(folder), ['history-000001.log']);
});

const LOSSES: Record<string, (fileOf: (number: number) => string) => Promise<void>> = {
  'a snapshot is deleted': (fileOf) => unlink(fileOf(5)),
  'a log file is deleted': (fileOf) => unlink(fileOf(SHARDS + 2)),
  'the last file is deleted': (fileOf) => unlink(fileOf(SHARDS + 3)),
  'the last file is emptied': (fileOf) => truncate(fileOf(SHARDS + 3)),
  'a snapshot is cut between two records': async (fileOf) =>
    truncate(fileOf(5), (await readFile(fileOf(5))).indexOf('shard 3') - PREFIX_BYTES),
  'a log file is cut between two records': async (fileOf) =>
    truncate(fileOf(SHARDS + 2), (await readFile(fileOf(SHARDS + 2))).indexOf('two') - PREFIX_BYTES),
};

for (const [name, lose] of Object.entries(LOSSES)) {
  test(`a node warns, and knows that it has lost records, if ${name}`, async (t) => {
    const path = await directory(t);
    await writeJournal(t, path, ['old']);
    const first = await open(t, path);
    await writeSnapshots(first.store);
    await first.store.close();
    await writeJournal(t, path, ['one', 'two']);
    await writeJournal(t, path, ['three'], true);
    await lose((number) => join(path, `history-${String(number).padStart(6, '0')}.log`));
    const { store, warnings } = await open(t, path);
    t.true(restore(store).hasLostRecords);
    t.true(warnings.length > 0 && warnings.every(({ isAlarm }) => isAlarm));
  });
}

test('a write that a kill has ended at the border of a page is no loss, and its file is not kept', async (t) => {
  const path = await directory(t);
  await truncate(await writeJournal(t, path, ['one', 'x'.repeat(10_000)]), 8_192);
  const { store } = await open(t, path);
  t.like(restore(store), { damaged: 1, hasLostRecords: false });
  await writeSnapshots(store);
  await store.close();
  t.is((await filesOf(path)).length, SHARDS);
});

test('with fsync always, a cut in what was not on the disk is no loss, but one in what was is', async (t) => {
  const path = await directory(t);
  const first = await open(t, path, { fsync: 'always' });
  restore(first.store);
  first.store.append(Buffer.from('acknowledged'));
  await first.store.close();
  const file = join(path, 'history-000001.log');
  const { size } = await stat(file);
  await appendFile(file, 'a part');
  for (const hasLostRecords of [false, true]) {
    const { store } = await open(t, path, { fsync: 'always' });
    t.like(restore(store), { hasLostRecords });
    await store.close();
    await truncate(file, size - 1);
  }
});

test('a node warns if its disk is too small for the budget', async (t) => {
  const { warnings } = await open(t, await directory(t), { historyMemory: 2 ** 50 });
  t.regex(warnings[0]!.text, /^the disk of .* has \d+ MiB free, but history may need \d+ MiB more/);
});

test('a record cut off by the end of the file is skipped, and reported with its place', async (t) => {
  const path = await directory(t);
  const file = await writeJournal(t, path, ['one', 'two', 'three']);
  const { size } = await stat(file);
  // leaves `thr`
  await truncate(file, size - 2);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one', 'two']);
  const offset = size - PREFIX_BYTES - 'three'.length;
  const text = `${file} ends within a record that begins at byte ${offset}: skipping ${size - 2 - offset} bytes`;
  t.deepEqual(warnings, [{ text, isAlarm: false }]);
  t.like(restore(store), { damaged: 1, hasLostRecords: true });
});

test('a record cut off within its length and checksums is skipped too', async (t) => {
  const path = await directory(t);
  const file = await writeJournal(t, path, ['one', 'two']);
  // leaves 7 bytes of the 15 for `two`
  await truncate(file, (await stat(file)).size - 8);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.regex(warnings[0]!.text, /: skipping 7 bytes/);
});

test('after a flipped bit the rest of the file is skipped, but not the next file', async (t) => {
  const path = await directory(t);
  const file = await writeJournal(t, path, ['one', 'two', 'three']);
  await writeJournal(t, path, ['four']);
  const bytes = await readFile(file);
  const at = bytes.indexOf('two');
  bytes[at + 1]! ^= 0x10;
  await writeFile(file, bytes);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one', 'four']);
  const text = `${file} is unreadable from the record that begins at byte ${at - PREFIX_BYTES}: skipping ${bytes.length - at + PREFIX_BYTES} bytes`;
  t.deepEqual(warnings, [{ text, isAlarm: true }]);
  await writeSnapshots(store);
  await store.close();
  t.deepEqual(
    (await filesOf(path)).slice(0, 2),
    ['history-000001.log.damaged', 'history-000003.log'],
    'the damaged one is renamed',
  );
  t.deepEqual(await readFile(`${file}.damaged`), bytes);
});

test('a damaged length is not mistaken for a cut-off record', async (t) => {
  const path = await directory(t);
  const file = await writeJournal(t, path, ['one', 'two', 'three']);
  const bytes = await readFile(file);
  // flips a bit in the third byte of the length, so that it exceeds the rest of the file
  bytes[bytes.indexOf('two') - PREFIX_BYTES + 2]! ^= 1;
  await writeFile(file, bytes);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.true(warnings[0]!.isAlarm);
  await writeSnapshots(store);
  await store.close();
  t.deepEqual((await filesOf(path)).slice(0, 2), ['history-000001.log.damaged', 'history-000002.log']);
});

test('zeros at the end of a file, as after a power loss, are not records', async (t) => {
  const path = await directory(t);
  const file = await writeJournal(t, path, ['one']);
  await truncate(file, (await stat(file)).size + 4_096);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.regex(warnings[0]!.text, /: skipping 4096 bytes/);
});

test('a file with a wrong header is skipped with a warning, an empty one without', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['one']);
  await writeFile(join(path, 'history-000007.log'), 'what is this?');
  await writeFile(join(path, 'history-000008.log'), '');
  await writeFile(join(path, 'history.txt'), 'notes');
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.deepEqual(
    warnings.map(({ text }) => /history-000007\.log .* byte 0: skipping 13 bytes/.test(text)),
    [true],
  );
  store.append(Buffer.from('two'));
  t.true((await filesOf(path)).includes('history-000009.log'));
});

test('history of another cluster, or of another number of slots, is refused with advice', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['one']);
  const other = await t.throwsAsync(open(t, path, { cluster: 'chat', slots: 64 }), { instanceOf: OptionError });
  t.regex(
    other.message,
    /^--data: .*history-000001\.log belongs to the cluster "default", and this node to "chat"; use/,
  );
  const slots = await t.throwsAsync(open(t, path, { cluster: 'default', slots: 128 }), { instanceOf: OptionError });
  t.regex(slots.message, /was written with --slots 64, and this node has --slots 128; use another directory, or move/);
});

test('an unusable directory is reported as an error of its option', async (t) => {
  const file = join(await directory(t), 'file');
  await writeFile(file, '');
  await t.throwsAsync(open(t, file), { instanceOf: OptionError, message: /^--data: / });
});

test('once a file has disappeared from its directory, nothing more is written', async (t) => {
  const path = await directory(t);
  const { store, failures } = await open(t, path);
  store.append(Buffer.from('one'));
  await unlink(join(path, 'history-000001.log'));
  await until(() => failures.length > 0, 'the loss of the file to be noticed');
  t.regex(failures[0]!.message, /^could not write history to .*history-000001\.log: the file was removed/);
  t.is(
    t.throws(() => store.append(Buffer.from('two'))),
    failures[0]!,
  );
  t.false(store.beginSnapshot(0));
});

test('an idle journal raises an alarm if its directory is deleted, and does not fail', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['one']);
  const { warnings, failures } = await open(t, path, { fsync: 'always' });
  await rm(path, { recursive: true, maxRetries: 5 });
  await until(() => warnings.some(({ text, isAlarm }) => isAlarm && text.includes('were removed')), 'the alarm');
  t.deepEqual(failures, []);
});

testWithBash('a failed write is reported with its file and cause, and nothing is written after it', async (t) => {
  const path = await directory(t);
  // the second record does not fit into the 1 KiB that `ulimit` allows for a file
  const program = `
    import { Stats } from ${JSON.stringify(new URL('../../../lib/node/process/stats.js', import.meta.url))};
    import { JournalFiles } from ${JSON.stringify(new URL('../../../lib/node/disk/journal-files.js', import.meta.url))};
    const store = await JournalFiles.open(${JSON.stringify(path)}, ${JSON.stringify(SCOPE)}, { onWarning() {}, onFailure() {} }, new Stats());
    const attempt = (text) => {
      try { store.append(Buffer.from(text)); return 'written'; } catch (error) { return error.name + ' ' + error.message; }
    };
    const outcomes = ['one', 'x'.repeat(2_000), 'three'].map(attempt);
    await store.close();
    console.log(JSON.stringify(outcomes));`;
  const script = `ulimit -f 1; exec "$0" --input-type=module -e "$1"`;
  const { stdout } = await promisify(execFile)('bash', ['-c', script, process.execPath, program]);
  const [one, two, three] = JSON.parse(stdout) as string[];
  t.is(one, 'written');
  t.regex(two!, /^HistoryError could not write history to .*history-000001\.log: EFBIG: file too large, write$/);
  t.is(three, two);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.deepEqual(warnings, [], 'no part of the failed record is left');
});

test('only one process at a time can use a directory, and a killed process does not leave it locked', async (t) => {
  const path = await directory(t);
  const program = `
    import { Stats } from ${JSON.stringify(new URL('../../../lib/node/process/stats.js', import.meta.url))};
    import { JournalFiles } from ${JSON.stringify(new URL('../../../lib/node/disk/journal-files.js', import.meta.url))};
    await JournalFiles.open(${JSON.stringify(path)}, ${JSON.stringify(SCOPE)}, { onWarning() {}, onFailure() {} }, new Stats());
    console.log('open');
    setInterval(() => {}, 1_000);`;
  const other = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => other.kill('SIGKILL'));
  await once(other.stdout, 'data');
  await t.throwsAsync(open(t, path), {
    instanceOf: OptionError,
    message: `--data: ${path} is used by another process`,
  });
  other.kill('SIGKILL');
  await once(other, 'exit');
  const { store } = await open(t, path);
  await t.throwsAsync(open(t, path), { instanceOf: OptionError });
  await store.close();
  await t.notThrowsAsync(open(t, path));
});

test('a directory is locked even if its path is too long for the socket that serves as lock', async (t) => {
  const path = join(await directory(t), 'd'.repeat(120));
  const { store } = await open(t, path);
  await t.throwsAsync(open(t, path), { instanceOf: OptionError, message: /is used by another node in this process/ });
  await store.close();
});
