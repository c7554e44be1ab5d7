/** `npm run bench -- features`, with rows that need no other system, at tiny sizes. */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { featureReport, type RowResult } from '../../bench/features/report.js';
import { GROUPS, rowsOf } from '../../bench/features/row.js';
import { Inbox, stamped } from '../../bench/harness/load.js';
import { temporaryDirectory } from '../../bench/harness/servers.js';
import { ROOT } from '../architecture/sources.js';

/** In a directory without bench/peers, so that no peer from npm is installed. */
function features(directory: string, ...args: string[]) {
  const tiny = ['--sizes', '2,3', '--seconds', '0.01', '--runs', '1', '--warm-up', '0'];
  const main = join(ROOT, 'dist/bench/main.js');
  return promisify(execFile)(process.execPath, [main, 'features', ...tiny, ...args], { cwd: directory });
}

test('a row is measured at both sizes, even if its peer is not installed', async (t) => {
  const directory = temporaryDirectory();
  const { stdout } = await features(directory, 'node-publish', 'publisher-id');

  for (const name of ['node-publish', 'publisher-id'])
    t.regex(stdout, new RegExp(`\\| \`${name}\`.* \\| 2; 3 [^|]+\\| [\\d.,]+; [\\d.,]+ \\|.*\\| not installed \\|`));
  t.regex(stdout, /install it with: npm install --prefix bench\/peers/);
  t.is(await readFile(join(directory, 'bench/out/features.md'), 'utf8'), stdout);
});

test('a row that fails does not end the run, and leaves the manual unchanged', async (t) => {
  const error = await t.throwsAsync<Error & { stdout: string }>(
    features(temporaryDirectory(), 'history', 'edit', '--timeout', '0.001', '--docs'),
  );
  t.regex(error.stdout, /- `history`: not done within 0.001 s\n- `edit`: not done/);
  t.regex(error.message, /the manual is unchanged/);
});

test('an unknown name is an error', async (t) => {
  await t.throwsAsync(features(temporaryDirectory(), 'pubish'), { message: /'pubish' is not a row or a group/ });
});

test('each row and group has a name of its own', async (t) => {
  const names = [...GROUPS, ...(await Promise.all(GROUPS.map(rowsOf))).flat().map(({ name }) => name)];
  t.deepEqual(names, [...new Set(names)]);
});

test('the table shows a loss and a growth above 1.3 in bold', async (t) => {
  const rows = await rowsOf('publish');
  const costs = (...micros: number[]) => ({ costs: micros.map((cpuMicros) => ({ cpuMicros, p50Ms: 1, p99Ms: 2 })) });
  const { name, sizes } = rows[0]!;
  const result: RowResult = { name, sizes, halod: costs(10, 20), peer: costs(20, 5), versions: {}, origin: 'a test' };
  t.regex(featureReport(rows, new Map([[name, result]])), /\| 10; 20 \| \*\*2\*\* \|.*\| 0\.50; \*\*4\*\* \|/);
});

test('an inbox notices a wrong message, and one that arrives twice', async (t) => {
  const inbox = new Inbox();
  t.throws(() => inbox.receive({ ...stamped(), text: 'other' }));
  inbox.receive(stamped());
  inbox.receive(stamped());
  await inbox.until(1);
  t.throws(() => inbox.checkEmpty(), { message: /1 more arrived than were sent/ });
});
