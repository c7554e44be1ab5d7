/** The disk of the torture run, with a small program in the place of a node. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../bench/harness/servers.js';
import { TortureDisk } from '../../bench/torture/harness/disk.js';

const PRELUDE = `
  import { fdatasync, fdatasyncSync, openSync, renameSync, writeSync } from 'node:fs';
  import { open } from 'node:fs/promises';
  const create = (name, text) => { const fd = openSync(name, 'a'); writeSync(fd, text); return fd; };
  const syncDirectory = async () => (await open('.')).sync();`;

/** Runs the program on a new disk, lets the power fail, and returns the text of each file that is left. */
function afterPowerFailure(t: ExecutionContext, program: string, keptShare = 0): Record<string, string> {
  const disk = new TortureDisk(temporaryDirectory(), 2 ** 20);
  t.teardown(() => disk.close());
  const options = { cwd: disk.data, env: { ...process.env, ...disk.environment } };
  execFileSync(process.execPath, ['--input-type=module', '--eval', PRELUDE + program], options);
  disk.losePower(keptShare);
  return Object.fromEntries(disk.files.map((name) => [name, readFileSync(join(disk.data, name), 'utf8')]));
}

test('a power failure keeps what was written before an fsync began, whichever function has made it', (t) => {
  const files = afterPowerFailure(
    t,
    `const [first, second] = [create('history-1.log', 'safe'), create('history-2.log', 'safe')];
    fdatasyncSync(first);
    writeSync(first, 'lost');
    fdatasync(second, () => {});
    writeSync(second, 'lost');
    create('history-3.log.new', 'safe');
    await (await open('history-3.log.new')).sync();
    renameSync('history-3.log.new', 'history-3.log');
    create('history-4.log', 'lost');
    await syncDirectory();`,
  );
  t.deepEqual(files, {
    'history-1.log': 'safe',
    'history-2.log': 'safe',
    'history-3.log': 'safe',
    'history-4.log': '',
  });
});

test('a power failure removes a file whose directory was not synced', (t) => {
  t.deepEqual(afterPowerFailure(t, `fdatasyncSync(create('history-1.log', 'lost'));`), {});
});

test('a power failure can keep a part of what was not synced', (t) => {
  const files = afterPowerFailure(t, `create('history-1.log', 'keptlost'); await syncDirectory();`, 0.5);
  t.deepEqual(files, { 'history-1.log': 'kept' });
});
