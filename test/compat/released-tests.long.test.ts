/**
 * The last release's own tests of the public API pass with today's library. They come from git, so a change that breaks
 * programs cannot hide behind a change of its test.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { testWithHistory } from './history.js';
import { buildTestsOf, LAST_RELEASE } from './releases.js';
import { emptyFolder } from './stored.js';

/** By folder, the files that use halod as an app does, and take only seconds. */
const FILES: Readonly<Record<string, string>> = {
  adapters: 'graphql resumable-stream socket-io-broadcast',
  cli: 'inspect',
  client: 'ephemeral first-mistakes headers keys misspelled-options pattern-access',
  examples: 'python.long servers.long',
  node: 'channel-rules deletions early-close edits inspection older-programs patterns presence senders',
  'node/app': 'app-mistakes app-servers calls.long events stopped-node stream-recipe streams.long webhooks writable',
  'node/auth': 'auth-service create-token limited-keys origins publish-hook revoking',
  'node/groups': 'consume groups',
  'node/http': 'admin http http-readers state-call',
  'node/protocols/centrifugo': 'api commands',
  'node/transports': 'stream websocket',
  react: 'channel hooks',
  reader: 'subscriptions',
};

/** The tests that must fail, by title, each with the reason why that is right. A new release empties this list. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  '`onPublish` sees a stop and may refuse it, but the schema does not':
    "A user's own text at the end of a stream is now `forbidden`, before the schema can refuse it.",
};

/** These replace private names of the Python client, and without that would wait or call made-up hosts. test/python has both. */
const LEFT_OUT = [
  'history raises a HalodError that is also the error of the network',
  'addresses share the cap of the backoff while nodes are gone',
];

/** Makes `FILES` the quick tests of the release, whose runner then saves time by loading them in batches. */
async function chooseTests(folder: string): Promise<void> {
  const chosen = Object.entries(FILES).flatMap(([path, names]) =>
    names.split(' ').map((name) => join(path, `${name}.test.js`)),
  );
  for (const file of await readdir(folder, { recursive: true }))
    if (file.endsWith('.test.js') && !chosen.includes(file)) await rm(join(folder, file));
  for (const file of chosen) await rename(join(folder, file), join(folder, file.replace(/\.(long|medium)\./, '-$1.')));
}

testWithHistory(`the tests of ${LAST_RELEASE.commit} pass with today's library`, async (t) => {
  t.timeout(900_000);
  const cwd = await emptyFolder(t);
  await buildTestsOf(LAST_RELEASE, cwd);
  await chooseTests(join(cwd, 'dist/test'));
  const runner = spawn(
    process.execPath,
    ['dist/test/batches/main.js', 'quick', '--tap', ...LEFT_OUT.map((title) => `--match=!*${title}*`)],
    { cwd },
  );
  t.teardown(() => void runner.kill());
  const [tap, stderr] = await Promise.all([text(runner.stdout), text(runner.stderr), once(runner, 'close')]);

  const passed = /^# pass [1-9].*/m.exec(tap)?.[0];
  t.truthy(passed, stderr);
  t.log(passed);
  const failures = [...tap.matchAll(/^not ok \d+ - (?:.* › )?(.*)\n(?:(?: .*)?\n)*/gm)];
  const unexpected = failures.filter(([, title]) => !(title! in EXCEPTIONS));
  t.is(unexpected.length, 0, unexpected.map(([report]) => report).join(''));
  t.deepEqual(failures.map(([, title]) => title).sort(), Object.keys(EXCEPTIONS).sort(), 'each exception is needed');
});
