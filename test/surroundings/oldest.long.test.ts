/**
 * The tests of the adapters, the hooks and the sources, with the lowest versions that halod supports. Elsewhere they
 * run with the newest.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, readFile, rm, symlink } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { streamStore } from '../../lib/adapters/resumable-stream/index.js';
import { createAdapter } from '../../lib/adapters/socket.io/index.js';
import { LIBRARY_RANGES } from '../../lib/libraries/versions.js';
import { client } from '../adapters/socket-io-servers.js';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';
import { startCluster, until } from '../node/running.js';

const OLDEST = join(ROOT, 'test/surroundings/oldest');
/** Adapters use these dependencies of halod too. */
const DEPENDENCIES = ['msgpackr', 'ws'];
const testWithOldest = testsThatNeed(
  existsSync(join(OLDEST, 'node_modules')),
  'npm ci --prefix test/surroundings/oldest',
);

const requireOldest = createRequire(join(OLDEST, 'package.json'));

type Versions = Record<string, string>;

async function packageIn(folder: string): Promise<Record<'dependencies', Versions>> {
  return JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'));
}

/** `18.0.0` for `>=18`, and `2.5.5` for `^2.5.5`. */
function lowestOf(range: string): string {
  const [major, minor = 0, patch = 0] = range.replace(/^(\^|~|>=)/, '').split('.');
  return `${major}.${minor}.${patch}`;
}

/** Its lowest version is also the one that all other tests run. */
const KAFKA = '@platformatic/kafka';

test('the versions under test are the lowest that halod supports', async (t) => {
  const [halod, oldest] = await Promise.all([packageIn(ROOT), packageIn(OLDEST)]);
  const ranges: Versions = { ...halod.dependencies, ...LIBRARY_RANGES, react: '>=18' };
  const { version } = JSON.parse(await readFile(join(ROOT, 'node_modules', KAFKA, 'package.json'), 'utf8'));
  const tested: Versions = { [KAFKA]: version, ...oldest.dependencies };
  for (const name of [...Object.keys(LIBRARY_RANGES), 'react', ...DEPENDENCIES])
    t.is(tested[name], lowestOf(ranges[name]!), name);
});

const RUN_MS_MAX = 600_000;

interface FailedRun extends Error {
  readonly stdout: string;
  readonly killed: boolean;
}

/** The failed tests in ava's TAP output, with their details. If there are none, the error of the process. */
function failuresOf({ stdout, killed, message }: FailedRun): string {
  const failures: string[] = stdout.match(/^not ok .*(?:\n(?: .*|$))*/gm) ?? [];
  if (killed) failures.push(`ava was stopped after ${RUN_MS_MAX} ms, following: ${stdout.match(/^ok .*/gm)?.at(-1)}`);
  return failures.join('\n') || message;
}

/** Runs ava in a copy of the build, from which Node finds the old packages first, and all others further up. */
async function runWithOldest(t: ExecutionContext, args: readonly string[]): Promise<string> {
  t.timeout(RUN_MS_MAX + 20_000);
  const copy = join(OLDEST, 'dist');
  await rm(copy, { recursive: true, force: true });
  t.teardown(() => rm(copy, { recursive: true, force: true }));
  for (const path of ['package.json', 'dist/lib', 'dist/test', 'dist/bench'])
    await cp(join(ROOT, path), join(copy, path), { recursive: true });
  await symlink(join(ROOT, 'bench'), join(copy, 'bench'));
  t.true(createRequire(join(copy, 'package.json')).resolve('socket.io-adapter').startsWith(OLDEST));
  const ava = [join(ROOT, 'node_modules/.bin/ava'), '--tap', ...args];
  const { stdout } = await promisify(execFile)(process.execPath, ava, { cwd: copy, timeout: RUN_MS_MAX }).catch(
    (run: FailedRun) => t.fail(failuresOf(run)),
  );
  return stdout;
}

testWithOldest('the tests of the adapters and of the hooks pass with the lowest versions', async (t) => {
  const stdout = await runWithOldest(t, [
    'dist/test/{adapters,react}/*.test.js',
    'dist/test/views/{situations,live-query}.test.js',
    '!**/*.long.test.js',
  ]);
  for (const file of ['socket-io', 'graphql', 'crossws', 'hocuspocus', 'opentelemetry', 'react', 'Vue', 'Svelte'])
    t.regex(stdout, new RegExp(`^ok .*${file}`, 'm'));
  t.regex(stdout, /^ok .*live-query/m);
});

testWithOldest('the tests of how sources connect and read pass with the lowest versions of pg and redis', async (t) => {
  const titles = [
    'a URL may',
    'authority',
    'refused login',
    'half open',
    'UTF-8',
    'is named, and costs',
    'Redis chooses',
  ];
  const matches = titles.flatMap((title) => ['--match', `*${title}*`]);
  const stdout = await runWithOldest(t, ['dist/test/connectors/{postgres,redis}.long.test.js', ...matches]);
  for (const title of titles) t.regex(stdout, new RegExp(`^ok .*${title}`, 'm'));
});

// the other tests need features of Socket.IO 4.6
testWithOldest('Socket.IO 4.0 sends events and requests to other servers', async (t) => {
  const { Server } = requireOldest('socket.io-first') as typeof import('socket.io');
  const [first, second] = await startCluster(t, 2);
  const http = createServer().listen(0, '127.0.0.1');
  await once(http, 'listening');
  const io = new Server(http, { adapter: createAdapter(first!) });
  t.teardown(() => io.close());
  const got: unknown[] = [];
  await client(t, `http://127.0.0.1:${(http.address() as AddressInfo).port}`, got);
  const other = new Server({ adapter: createAdapter(second!) });
  other.emit('said', 'text');
  other.emit('said', Buffer.from('bytes'));
  await until(() => got.length === 2, 'the events');
  t.deepEqual(got, ['text', Buffer.from('bytes')]);
  t.is((await other.fetchSockets()).length, 1);
});

for (const name of ['resumable-stream', 'resumable-stream-newest']) {
  testWithOldest(`${name} resumes a stream at another server, and does not run a finished one again`, async (t) => {
    const { createResumableStreamContext } = requireOldest(`${name}/generic`);
    // the mark that a stream is done must outlast other history
    const nodes = await startCluster(t, 2, { historyAgeMs: 1_000 });
    const finished: Promise<unknown>[] = [];
    const [first, second] = nodes.map((node) =>
      createResumableStreamContext({
        waitUntil: (done: Promise<unknown>) => finished.push(done),
        ...streamStore(node),
      }),
    );
    const source = new TransformStream<string, string>();
    const writer = source.writable.getWriter();
    await first.resumableStream('answer', () => source.readable);
    await writer.write('Hello ');
    const resumed: ReadableStream<string> = await second.resumableStream('answer', () => t.fail('it runs twice'));
    await writer.write('world');
    await writer.close();
    let text = '';
    for await (const chunk of resumed) text += chunk;
    t.is(text, 'Hello world');
    await Promise.all(finished);
    await nodes[0]!.publish('other', 1);
    while ((await nodes[0]!.history('other')).messages.length > 0) await delay(100);
    t.is(await second.resumableStream('answer', () => t.fail('it runs again')), null);
  });
}
