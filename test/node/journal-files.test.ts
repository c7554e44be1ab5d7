/** History on disk: records are read back unchanged, and damage affects only what follows it in the same file. */

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdtemp, readdir, readFile, rm, stat, truncate, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { OptionError } from '../../lib/config/options.js';
import type { Restored } from '../../lib/core/channel/ports.js';
import { Stats } from '../../lib/node/stats.js';
import { type HistoryError, JournalFiles } from '../../lib/node/store/journal-files.js';
import { testWithBash } from '../needs.js';
import { until } from './running.js';

const SCOPE = { cluster: 'default', slots: 64 };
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

async function open(t: ExecutionContext, path: string, scope = SCOPE): Promise<Opened> {
  const opened = { stats: new Stats(), warnings: [] as Opened['warnings'], failures: [] as HistoryError[] };
  const events = {
    onWarning: (text: string, isAlarm: boolean) => void opened.warnings.push({ text, isAlarm }),
    onFailure: (error: HistoryError) => void opened.failures.push(error),
  };
  const store = await JournalFiles.open(path, scope, events, opened.stats);
  t.teardown(() => store.close());
  return { ...opened, store };
}

/** Writes these records to a new file without calling `complete`, so older files stay. Returns its path. */
async function writeJournal(t: ExecutionContext, path: string, texts: readonly string[]): Promise<string> {
  const { store } = await open(t, path);
  store.begin();
  for (const text of texts) store.append(Buffer.from(text));
  await store.close();
  return join(path, (await filesOf(path)).at(-1)!);
}

async function filesOf(path: string): Promise<string[]> {
  return (await readdir(path)).filter((name) => name.startsWith('history-')).sort();
}

function textsOf(store: JournalFiles): string[] {
  return [...store.records()].map((record) => Buffer.from(record).toString());
}

/** A fake core that accepts every record. */
function countingRestore(records: Iterable<Uint8Array>): Restored {
  return { messages: [...records].length, channels: 0, bytes: 0, damaged: 0 };
}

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
  // a file is read through a buffer of 1 MiB, and some of these records are larger
  const sizes = [1, 20, 1024 * 1024 - 9, 3 * 1024 * 1024, 7, 1024 * 1024, 5_000_000, 1];
  const records = sizes.map((size, i) => Buffer.alloc(size, i + 1));
  const { store } = await open(t, path);
  store.begin();
  for (const record of records) store.append(record);
  const read = [...store.records()];
  t.deepEqual(
    read.map(({ length }) => length),
    sizes,
  );
  t.true(read.every((record, i) => records[i]!.equals(record)));
});

test('a record is in the file as soon as it is appended', async (t) => {
  const path = await directory(t);
  const { store } = await open(t, path);
  store.begin();
  store.append(Buffer.from('one'));
  // the directory itself is locked while its store is open
  const copy = await directory(t);
  for (const name of await filesOf(path)) await copyFile(join(path, name), join(copy, name));
  t.deepEqual(textsOf((await open(t, copy)).store), ['one']);
});

test('only the system user of the node can read the history files', async (t) => {
  const file = await writeJournal(t, await directory(t), ['one']);
  t.is((await stat(file)).mode & 0o777, 0o600);
});

test('older files are deleted once the new one is complete, and until then all are read, the oldest first', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['a1', 'a2']);
  await writeJournal(t, path, ['b1']);
  const { store, stats } = await open(t, path);
  t.deepEqual(textsOf(store), ['a1', 'a2', 'b1']);
  store.begin();
  store.append(Buffer.from('c1'));
  t.deepEqual(textsOf(store), ['a1', 'a2', 'b1', 'c1']);
  t.deepEqual(await filesOf(path), ['history-000001.log', 'history-000002.log', 'history-000003.log']);
  store.complete();
  store.append(Buffer.from('c2'));
  await store.close();
  t.deepEqual(await filesOf(path), ['history-000003.log']);
  t.deepEqual(textsOf((await open(t, path)).store), ['c1', 'c2']);
  t.is(stats.diskBytes, (await stat(join(path, 'history-000003.log'))).size);
});

test('if a new file begins while older ones are being deleted, the one before it is kept', async (t) => {
  const path = await directory(t);
  await writeJournal(t, path, ['a']);
  const { store } = await open(t, path);
  store.begin();
  store.append(Buffer.from('b'));
  store.complete();
  store.begin();
  store.append(Buffer.from('c'));
  await store.close();
  t.deepEqual(textsOf((await open(t, path)).store), ['b', 'c']);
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
  t.is(store.restore({ restore: countingRestore }, Date.now()).damaged, 1);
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
  store.begin();
  store.complete();
  await store.close();
  t.deepEqual(await filesOf(path), ['history-000001.log.damaged', 'history-000003.log'], 'the damaged one is renamed');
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
  store.begin();
  store.complete();
  await store.close();
  t.deepEqual(await filesOf(path), ['history-000001.log.damaged', 'history-000002.log']);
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
  store.begin();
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
  store.begin();
  store.append(Buffer.from('one'));
  await unlink(join(path, 'history-000001.log'));
  await until(() => failures.length > 0, 'the loss of the file to be noticed');
  t.regex(failures[0]!.message, /^could not write history to .*history-000001\.log: the file was removed/);
  t.is(
    t.throws(() => store.append(Buffer.from('two'))),
    failures[0]!,
  );
  t.is(
    t.throws(() => store.begin()),
    failures[0]!,
  );
});

testWithBash('a failed write is reported with its file and cause, and nothing is written after it', async (t) => {
  const path = await directory(t);
  // the second record does not fit into the 1 KiB that `ulimit` allows for a file
  const program = `
    import { Stats } from ${JSON.stringify(new URL('../../lib/node/stats.js', import.meta.url))};
    import { JournalFiles } from ${JSON.stringify(new URL('../../lib/node/store/journal-files.js', import.meta.url))};
    const store = await JournalFiles.open(${JSON.stringify(path)}, ${JSON.stringify(SCOPE)}, { onWarning() {}, onFailure() {} }, new Stats());
    const attempt = (text) => {
      try { store.append(Buffer.from(text)); return 'written'; } catch (error) { return error.name + ' ' + error.message; }
    };
    store.begin();
    const outcomes = ['one', 'x'.repeat(2_000), 'three'].map(attempt);
    store.complete();
    await store.close();
    console.log(JSON.stringify(outcomes));`;
  const script = `ulimit -f 1; exec "$0" --input-type=module -e "$1"`;
  const { stdout } = await promisify(execFile)('bash', ['-c', script, process.execPath, program]);
  const [one, two, three] = JSON.parse(stdout) as string[];
  t.is(one, 'written');
  t.regex(two!, /^HistoryError could not write history to .*history-000001\.log: EFBIG: file too large, write$/);
  t.is(three, two);
  t.is((await stat(join(path, 'history-000001.log'))).size, 1_024);
  const { store, warnings } = await open(t, path);
  t.deepEqual(textsOf(store), ['one']);
  t.is(warnings.length, 1);
});

test('only one process at a time can use a directory, and a killed process does not leave it locked', async (t) => {
  const path = await directory(t);
  const program = `
    import { Stats } from ${JSON.stringify(new URL('../../lib/node/stats.js', import.meta.url))};
    import { JournalFiles } from ${JSON.stringify(new URL('../../lib/node/store/journal-files.js', import.meta.url))};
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
  await t.throwsAsync(open(t, path), { instanceOf: OptionError, message: /is used by another process$/ });
  await store.close();
});
