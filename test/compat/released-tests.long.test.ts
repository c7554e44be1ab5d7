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
  cli: 'inspect.medium',
  client: 'ephemeral first-mistakes keys.medium misspelled-options.medium pattern-access.medium',
  'client/transports': 'headers.medium',
  examples: 'servers.long',
  node: 'channel-rules shared-node',
  'node/access/auth':
    'auth-service.medium callback-mistakes create-token limited-keys.medium origins.medium publish-hook revoking.medium to-request token-mistakes',
  'node/access/chosen': 'chosen-channels',
  'node/app':
    'app-mistakes.medium app-servers.medium calls.long events.medium older-programs.medium stopped-node.medium stream-recipe webhooks writable',
  'node/entrances': 'senders',
  'node/entrances/protocols/centrifugo': 'api.medium commands',
  'node/entrances/routes': 'admin http http-readers.medium state-call',
  'node/entrances/transports': 'presence stream websocket',
  'node/lifecycle': 'early-close',
  'node/services': 'deletions edits',
  'node/services/groups': 'consume groups.medium',
  'node/services/inspection': 'inspection.medium',
  'node/services/patterns': 'patterns',
  'node/services/streams': 'streams.long',
  react: 'channel.medium hooks',
  reader: 'subscriptions.medium',
  views: 'situations',
};

/** The tests that must fail, by title, each with the reason why that is right. A new release empties this list. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'an outage in authenticate is a refusal with a warning':
    'An outage says nothing about the user, so the client now tries again instead of closing with `unauthorized`.',
  'the connections of the node do not look idle to the shutdown of Nuxt':
    'The shutdown of Nuxt now begins only after the handover, so the node no longer sets its private flag.',
};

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
  const runner = spawn(process.execPath, ['dist/test/batches/main.js', 'quick', '--tap'], { cwd });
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
