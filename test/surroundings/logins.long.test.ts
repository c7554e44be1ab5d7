/** Runs the manual's recipes for login libraries with the real libraries. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { connect } from '../../lib/client/index.js';
import { createNode, type Node, toRequest } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { testsThatNeed } from '../needs.js';

const FOLDER = join(ROOT, 'test/surroundings/logins');
const testWithLogins = testsThatNeed(
  existsSync(join(FOLDER, 'node_modules')),
  'npm ci --prefix test/surroundings/logins',
);

const LIBRARIES = [
  { name: 'Better Auth', logIn: 'withBetterAuth', call: 'getSession(' },
  { name: 'Auth.js', logIn: 'withAuthJs', call: 'getToken(' },
];

for (const { name, logIn, call } of LIBRARIES)
  testWithLogins(`a session of ${name} identifies its user on every transport`, async (t) => {
    const sessions = await import(pathToFileURL(join(FOLDER, 'sessions.mjs')).href);
    const { given, cookie, user } = await sessions[logIn]();
    const blocks = (await readFile(join(ROOT, 'docs/access.md'), 'utf8')).split('```');
    const recipe = blocks.find((block) => block.includes(call))!;
    const server = createServer().listen(0, '127.0.0.1');
    const names = { ...given, server, createNode, toRequest };
    const node: Node = await runInNewContext(recipe.slice(recipe.indexOf('createNode(')), names);
    t.teardown(() => node.close({ drain: false }).finally(() => server.close()));

    for (const transport of ['websocket', 'sse', 'poll'] as const) {
      const alice = connect(node.url, { transports: [transport], headers: { cookie } });
      const stranger = connect(node.url, {
        transports: [transport],
        headers: { cookie: cookie.replaceAll('=', '=x') },
      });
      t.teardown(() => alice.close().then(() => stranger.close()));
      const room = alice.subscribe(transport, { after: 'start' });
      await alice.publish(transport, 'hi');
      t.is((await room[Symbol.asyncIterator]().next()).value.user, user);
      t.is(alice.user, user);
      await t.throwsAsync(stranger.publish(transport, 'hi'), { code: 'forbidden' });
    }
  });
