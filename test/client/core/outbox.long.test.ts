/** The outbox of the whole client, with a real node, and in Chromium. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import test from 'ava';
import { build } from 'esbuild';
import { HalodError } from '../../../lib/base/errors.js';
import { type Client, connect } from '../../../lib/client/index.js';
import { createNode } from '../../../lib/index.js';
import { ROOT } from '../../architecture/sources.js';
import { launch, PAGE_TIMEOUT_MS } from '../../console/chromium.js';
import { testsThatNeed } from '../../needs.js';
import { startNode, until } from '../../node/running.js';
import { CHROMIUM } from '../../programs.js';
import { MemoryStorage } from '../../sim/model/memory-storage.js';

test('bytes are saved before `publish` returns, `keep: false` never is, and a full storage rejects', async (t) => {
  const node = await startNode(t);
  const outbox = new MemoryStorage();
  const client = connect(node.url, { user: 'ann', outbox });
  t.teardown(() => client.close());
  const ephemeral = client.publish('room', 'typing', { keep: false });
  t.is(outbox.length, 0);
  const stored = client.publish('room', Uint8Array.of(1, 2));
  t.not(outbox.length, 0);
  await Promise.all([ephemeral, stored]);
  outbox.charsMax = outbox.chars;
  await t.throwsAsync(client.publish('room', 'more'), { any: true, name: 'QuotaExceededError' });
  t.deepEqual(
    (await client.history('room')).messages.map(({ data }) => data),
    [Uint8Array.of(1, 2)],
  );
});

test('the refusal of a message whose page is gone is an `unsent`, or else an `error`', async (t) => {
  const node = await createNode({ port: 0, onPublish: () => Promise.reject(new HalodError('refused', 'too rude')) });
  t.teardown(() => node.close({ drain: false }));
  const options = { user: 'ann', outbox: new MemoryStorage() };
  const reports: string[] = [];
  for (const event of ['unsent', 'error'] as const) {
    const gone = connect(node.url, options);
    await Promise.all([t.throwsAsync(gone.publish('room', event), { code: 'unknown' }), gone.close()]);
    const client = connect(node.url, options);
    const report = await new Promise<Error>((resolve) =>
      event === 'error' ? client.on(event, resolve) : client.on(event, ({ error }) => resolve(error)),
    );
    reports.push(report.message);
    await until(() => client.pending.length === 0);
    await client.close();
  }
  t.deepEqual(reports, ['too rude', 'a message to room has left the outbox: too rude']);
});

test('over HTTP, a message does not go out with a cookie that has changed since the client connected', async (t) => {
  let user = 'ann';
  const node = await createNode({ port: 0, authenticate: () => ({ user }), authorize: () => true });
  t.teardown(() => node.close({ drain: false }));
  const client = connect(node.url, { user, outbox: new MemoryStorage(), transports: ['sse'] });
  t.teardown(() => client.close());
  await client.ready();
  user = 'bob';
  const ofAnn = client.publish('room', 'of ann');
  await until(() => client.user === 'bob');
  user = 'ann';
  await Promise.all([
    ofAnn,
    t.throwsAsync(client.publish('room', 'of bob'), { code: 'unknown' }),
    ofAnn.then(() => client.close()),
  ]);
  t.deepEqual(
    (await node.history('room')).messages.map((m) => [m.user, m.data]),
    [['ann', 'of ann']],
  );
});

test('a login other than the option `user` is reported once with both names, and sends nothing of that user', async (t) => {
  const node = await createNode({ port: 0, authenticate: () => ({ user: 'ann' }), authorize: () => true });
  t.teardown(() => node.close({ drain: false }));
  const errors: string[] = [];
  for (const user of ['Ann', 'ann']) {
    const client = connect(node.url, { user, outbox: new MemoryStorage() });
    client.on('error', ({ message }) => errors.push(message));
    const early = client.publish('room', `early of ${user}`).catch(() => {});
    await client.ready();
    await client.publish('room', 'connected');
    await Promise.all([client.close(), early]);
  }
  t.deepEqual(errors, [
    'the option user is "Ann", but the client is connected as "ann"; the messages of "Ann" stay in the outbox',
  ]);
  t.deepEqual(
    (await node.history('room')).messages.map(({ data }) => data),
    ['connected', 'early of ann', 'connected'],
  );
});

for (const [saved, written] of [
  [0, 0],
  [3, 0],
  [0, 3],
] as const) {
  test(`an empty \`pending\` event comes once all is stored, with ${saved} saved and ${written} new messages`, async (t) => {
    const node = await startNode(t);
    const options = { user: 'ann', outbox: new MemoryStorage() };
    const gone = connect(node.url, options);
    await Promise.allSettled([...Array.from({ length: saved }, (_, i) => gone.publish('room', i)), gone.close()]);
    const client = connect(node.url, options);
    t.teardown(() => client.close());
    client.on('pending', (messages) => messages.length === 0 && client.close());
    for (let i = 0; i < written; i++) await client.publish('room', i);
    await until(() => client.state.state === 'closed');
    t.is((await node.history('room')).messages.length, saved + written);
  });
}

test.serial('a storage that is null causes a warning', async (t) => {
  const node = await startNode(t);
  const warn = mock.method(console, 'warn', () => undefined);
  t.teardown(() => warn.mock.restore());
  await connect(node.url, { outbox: null as never }).close();
  t.regex(String(warn.mock.calls[0]?.arguments), /outbox is null/);
});

test.serial("a proxy's failure is not taken for a node's refusal", async (t) => {
  const node = await createNode({ port: 0, authorize: (_who, action) => action !== 'publish' });
  t.teardown(() => node.close({ drain: false }));
  const [statuses, direct] = [[502], fetch];
  const proxy = mock.method(globalThis, 'fetch', async (url: string, init: RequestInit) =>
    url.includes('/v1/publish') && statuses.length > 0
      ? new Response('', { status: statuses.pop()! })
      : direct(url, init),
  );
  t.teardown(() => proxy.mock.restore());
  const client = connect(node.url, { user: 'ann', outbox: new MemoryStorage(), transports: ['sse'] });
  t.teardown(() => client.close());
  await t.throwsAsync(client.publish('room', 1), { code: 'unknown' });
});

declare const client: Client;

testsThatNeed(CHROMIUM, "install Debian's chromium")(
  'what two tabs write offline outlasts reloads, even without the code of the outbox, and is stored once and in order',
  async (t) => {
    const contents = `import { connect } from 'halod/client';
      globalThis.client = connect('/halod', { outbox: localStorage, user: 'ann', backoffCapMs: 200 }).on('error', () => undefined);`;
    const bundle = { bundle: true, splitting: true, format: 'esm', outdir: '/', write: false } as const;
    const { outputFiles } = await build({ ...bundle, stdin: { contents, resolveDir: ROOT } });
    const server = createServer();
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => server.close().closeAllConnections());
    const node = await createNode({
      server,
      path: '/halod',
      authenticate: () => ({ user: 'ann' }),
      authorize: () => true,
    });
    t.teardown(() => node.close({ drain: false }));
    const browser = await launch();
    t.teardown(() => browser.close());
    const context = await browser.newContext();
    context.setDefaultTimeout(PAGE_TIMEOUT_MS);
    let isOutboxCached = true;
    // as a service worker would, this serves the page while it is offline
    await context.route(/\/app\//, (route) => {
      const file = outputFiles.find(({ path }) => route.request().url().endsWith(path));
      if (file?.path.includes('outbox') && !isOutboxCached) return route.abort();
      const body = file?.text ?? '<script type="module" src="stdin.js"></script>';
      return route.fulfill({ body, contentType: file ? 'text/javascript' : 'text/html' });
    });
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/app/`;
    const [first, second] = [await context.newPage(), await context.newPage()];
    await first.goto(url);
    await first.evaluate(() => client.publish('room', 1));

    await context.setOffline(true);
    isOutboxCached = false;
    await first.reload();
    await first.evaluate(() => void [2, 3].map((n) => client.publish('room', n)));
    isOutboxCached = true;
    await Promise.all([first.reload(), second.goto(url)]);
    await second.waitForFunction(() => client.pending.length === 2);
    const last = second.evaluate(() => client.publish('room', 4));
    await first.waitForFunction(() => client.pending.map(({ data }) => data).join() === '2,3,4');

    await context.setOffline(false);
    await last;
    for (const page of [first, second]) await page.waitForFunction(() => client.pending.length === 0);
    t.deepEqual(
      (await node.history('room')).messages.map((m) => `${m.user} ${m.data}`),
      ['ann 1', 'ann 2', 'ann 3', 'ann 4'],
    );
  },
);
