/** The client in Chromium, loaded from a node as plain modules, without a bundler. */
import { existsSync } from 'node:fs';
import test from 'ava';
import { type Browser, chromium, type Page } from 'playwright-core';
import { connect } from '../../lib/client/index.js';
import { newPage } from '../console/chromium.js';
import { APP, APP_RESULT } from '../surroundings/app.js';
import { ClientTestCluster, until } from './cluster.js';

const CHROMIUM = process.env['CHROMIUM'] ?? '/usr/bin/chromium';
const browserTest = existsSync(CHROMIUM) ? test.serial : test.serial.skip;

let browser: Browser;

test.before(async () => {
  if (existsSync(CHROMIUM)) browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox'] });
});
test.after.always(() => browser?.close());

/** What the page got: messages of the user's own channel and of `room`, errors and gaps, and which nodes served it. */
interface Seen {
  own: unknown[];
  room: unknown[];
  urls: string[];
  errors: string[];
}

/** Opens a page of the node at `origin`, and starts a client in it that connects to this node first. */
async function openPage(origin: string, user: string, transport: string): Promise<Page> {
  const page = await newPage(browser);
  await page.goto(`${origin}/livez`);
  await page.evaluate(
    async ({ user, transport }) => {
      const seen: Seen = { own: [], room: [], urls: [], errors: [] };
      const module = `${location.origin}/console/client/index.js`;
      const { connect } = (await import(module)) as typeof import('../../lib/client/index.js');
      const client = connect(location.origin, { user, transports: [transport as 'sse'] });
      client.on('state', (s) => s.state === 'connected' && seen.urls.push(s.url));
      client.on('error', (error) => seen.errors.push(error.message));
      client.on('gap', (gap) => seen.errors.push(`gap ${gap.reason}`));
      client.on('message', (m) => seen.own.push(m.data));
      client.subscribe('room', { after: 'start' }).on('message', (m) => seen.room.push(m.data));
      Object.assign(globalThis, { seen, client });
    },
    { user, transport },
  );
  return page;
}

function seenBy(page: Page): Promise<Seen> {
  return page.evaluate(() => (globalThis as unknown as { seen: Seen }).seen);
}

async function seenUntil(page: Page, holds: (seen: Seen) => boolean): Promise<Seen> {
  let seen = await seenBy(page);
  const end = performance.now() + 15_000;
  while (!holds(seen)) {
    if (performance.now() > end) throw new Error(`not in time: ${JSON.stringify(seen)}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
    seen = await seenBy(page);
  }
  return seen;
}

for (const transport of ['websocket', 'sse', 'poll']) {
  browserTest(
    `over ${transport}: a page that first connects to a node other than its home misses nothing, even when its home leaves`,
    async (t) => {
      const cluster = await ClientTestCluster.start(3);
      t.teardown(() => cluster.close());
      const home = cluster.nodes[2]!;
      const ownChannel = cluster.channelOwnedBy(home, '@user');
      const writer = connect(cluster.urls[0]!);
      t.teardown(() => writer.close());
      await writer.publish('room', 0);
      const page = await openPage(cluster.urls[0]!, ownChannel.slice(1), transport);
      t.teardown(() => page.close());
      await seenUntil(page, ({ room }) => room.length === 1);
      await page.evaluate(() =>
        (globalThis as unknown as { client: ReturnType<typeof connect> }).client.publish('room', 1),
      );
      await writer.publish(ownChannel, 'hello');
      const seen = await seenUntil(page, (s) => s.room.length === 2 && s.own.length === 1);
      t.deepEqual(seen.room, [0, 1]);
      t.deepEqual(seen.own, ['hello']);
      // long-poll does not tell the client which node answers
      if (transport !== 'poll') t.is(seen.urls.at(-1), home.url);
      const stopped = cluster.stop(home, { drain: true });
      for (let n = 2; n < 30; n++) await writer.publish('room', n);
      await stopped;
      await writer.publish('room', 30);
      await writer.publish(ownChannel, 'still there?');
      const after = await seenUntil(page, (s) => s.room.length >= 31 && s.own.length >= 2);
      t.deepEqual(
        after.room,
        Array.from({ length: 31 }, (_, n) => n),
      );
      t.deepEqual(after.own, ['hello', 'still there?']);
      t.deepEqual(after.errors, []);
    },
  );
}

browserTest('a page loads the client with one script tag, and notices by itself that it is online again', async (t) => {
  const cluster = await ClientTestCluster.start(1);
  t.teardown(() => cluster.close());
  const url = cluster.urls[0]!;
  const page = await newPage(browser);
  t.teardown(() => page.close());
  await page.goto(`${url}/livez`);
  await page.addScriptTag({ url: `${url}/v1/client.js` });
  t.is(await page.evaluate(`{ ${APP} app(halod, '/') }`), APP_RESULT);
  // browsers before 2024 lack this function
  t.is(await page.evaluate(`delete AbortSignal.any; ${APP} app(halod, '/', { transports: ['sse'] })`), APP_RESULT);

  await page.context().setOffline(true);
  // with this backoff, only the browser's event can make it try again
  await page.evaluate(`client = halod.connect('/', { backoffBaseMs: 1e9, backoffCapMs: 1e9, transports: ['poll'] });
    new Promise((resolve) => client.on('state', ({ reason }) => reason.startsWith('no connection') && resolve()))`);
  await page.context().setOffline(false);
  await t.notThrowsAsync(page.evaluate('client.ready({ timeoutMs: 15000 })'));
});

browserTest('the client in a page consists of modules from base/, wire/, reader/ and client/ only', async (t) => {
  const cluster = await ClientTestCluster.start(1);
  t.teardown(() => cluster.close());
  const page = await newPage(browser);
  t.teardown(() => page.close());
  const loaded: string[] = [];
  page.on('response', (response) => loaded.push(new URL(response.url()).pathname));
  await page.goto(`${cluster.urls[0]!}/livez`);
  await page.evaluate(() => import(`${location.origin}/console/client/index.js`));
  await until('modules', () => loaded.some((path) => path.endsWith('/client/index.js')));
  t.true(
    loaded
      .filter((path) => path.endsWith('.js'))
      .every((path) => /^\/console\/(?:base|wire|reader|writer|client)\//.test(path)),
  );
});
