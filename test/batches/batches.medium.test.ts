/** Every test runs exactly once, and files in one batch do not disturb each other. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { hasDeadlines } from './isolation.js';
import { FOLDER, longLanes } from './lanes.js';

const FILES = {
  'events.js': 'export const events = []; export const nextTurn = () => new Promise(setImmediate);',
  'late.js': 'await 0;',
  'a.test.js': `import { events, nextTurn } from './events.js';
    test('waits', async (t) => {
      t.teardown(() => nextTurn().then(() => events.push('teardown')));
      await nextTurn();
      t.deepEqual(events, ['concurrent']);
    });
    test('fails', (t) => { events.push('concurrent'); t.fail(); });`,
  'b.test.js': `import { events } from './events.js';
    test('waits', (t) => t.deepEqual(events, ['concurrent', 'teardown']));`,
  'c.test.js': "import './late.js';\ntest('is late', (t) => t.pass());",
  'd.long.test.js': "test('is long', (t) => t.pass());",
  'e.medium.test.js': "test('is medium', (t) => t.pass());",
};

/** Runs the runner in a project that consists of `FILES`. */
async function run(t: ExecutionContext, ...args: string[]): Promise<{ stdout: string }> {
  const cwd = await mkdtemp(join(tmpdir(), 'halod-batches-'));
  t.teardown(() => rm(cwd, { recursive: true }));
  await mkdir(join(cwd, 'dist/test'), { recursive: true });
  await symlink(join(ROOT, 'node_modules'), join(cwd, 'node_modules'));
  await writeFile(join(cwd, 'package.json'), '{"type":"module","ava":{"cache":false}}');
  for (const [name, code] of Object.entries(FILES))
    await writeFile(join(cwd, 'dist/test', name), `import test from 'ava';\n${code}`);

  return promisify(execFile)(process.execPath, [join(ROOT, 'dist/test/batches/main.js'), ...args], { cwd });
}

function resultsOf({ stdout }: { stdout: string }): string[] {
  return (stdout.match(/^(?:not )?ok .*/gm) ?? []).map((line) => line.replace(/ \d+ -/, '')).sort();
}

test('files take turns even after a failure, and one whose fixture has a top-level await runs alone', async (t) => {
  const failure = await t.throwsAsync(run(t, 'quick', '--tap'));
  t.deepEqual(resultsOf(failure as Error & { stdout: string }), [
    'not ok batch-1 › a › fails',
    'ok batch-1 › a › waits',
    'ok batch-1 › b › waits',
    'ok c › is late',
  ]);
});

test('the long suite includes the medium tests', async (t) => {
  t.deepEqual(resultsOf(await run(t, 'long', '--tap')), ['ok is long', 'ok is medium']);
});

test('a file of any suite runs by the path of its source, and the output ends with the count', async (t) => {
  const { stdout } = await run(t, 'quick', 'test/d.long.test.ts', '--no-color');
  t.regex(stdout, /is long.*1 test passed\s*$/s);
});

test('a path without tests is an error', async (t) => {
  await t.throwsAsync(run(t, 'quick', 'test/events.ts'), { code: 2, message: /is neither a test file nor a folder/ });
});

test('each file is in one lane, and the slowest come first', (t) => {
  const names = ['cli/log', 'core/hostile-frames', 'sim/judge/judge', 'tutorial/tutorial'];
  const lanes = longLanes(names.map((name) => `${name}.long.test.js`));
  t.deepEqual(Object.fromEntries(lanes.map(({ name, files }) => [name, files.map((file) => file.split('.')[0])])), {
    'real-time': ['tutorial/tutorial', 'cli/log'],
    computing: ['sim/judge/judge', 'core/hostile-frames'],
  });
});

test('a file has deadlines if its fixture starts real nodes', (t) => {
  t.true(hasDeadlines(join(FOLDER, 'node/lifecycle/young-node.medium.test.js'), FOLDER));
});
