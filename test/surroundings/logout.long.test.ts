/** The manual's recipe for Better Auth, on two servers that share a PostgreSQL database, with pages in Chromium. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Duplex } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import pg from 'pg';
import type { Browser, Page } from 'playwright-core';
import { ARE_INSTALLED, HOW_TO_INSTALL, PASSWORD, type Server, startPostgres } from '../../bench/sources/servers.js';
import { type CreateNodeOptions, createNode, type Node, toRequest } from '../../lib/index.js';
import type { Authenticate } from '../../lib/node/access/auth/hooks.js';
import { launch, PAGE_TIMEOUT_MS } from '../console/chromium.js';
import { evaluate, readBlocks } from '../docs/recipes.js';
import { testsThatNeed } from '../needs.js';
import { until, untilSettled } from '../node/running.js';
import { CHROMIUM } from '../programs.js';
import { HAS_LOGINS, INSTALL_LOGINS, loadSessions } from './login-libraries.js';

const CAN_RUN = HAS_LOGINS && ARE_INSTALLED && CHROMIUM;
const testWithSites = testsThatNeed(CAN_RUN, `install Chromium, ${HOW_TO_INSTALL}, and run ${INSTALL_LOGINS}`);

/** It lists the room's messages, its client's states, and whether it has come from the back/forward cache. */
const ROOM_PAGE = `<!doctype html>
  <ul id="messages"></ul><ul id="states"></ul><ul id="events"></ul>
  <script src="/halod/v1/client.js"></script>
  <script>
    const add = (id, textContent) =>
      document.getElementById(id).append(Object.assign(document.createElement('li'), { textContent }));
    addEventListener('pageshow', ({ persisted }) => persisted && add('events', 'restored'));
    const client = halod.connect('/halod', { transports: ['websocket'] });
    client.on('state', ({ state, error }) => add('states', state === 'closed' ? error.code : state));
    client.subscribe('room:1', { after: 'start' })
      .on('message', ({ data }) => add('messages', data))
      .on('gap', () => add('messages', 'a gap'));
  </script>`;

interface Site {
  readonly url: string;
  readonly node: Node;
  readonly warnings: readonly string[];
  /** Breaks the WebSockets of pages. */
  cutPages(): void;
}

const blocks = (await readBlocks()).filter(({ page }) => page === 'docs/access.md');
const blockWith = (text: string): string => blocks.find(({ code }) => code.includes(text))!.code;

let postgres: Server;
let database: pg.Pool;
let browser: Browser;

if (CAN_RUN) {
  test.before(async () => {
    [browser, postgres] = await Promise.all([launch({ hasBackForwardCache: true }), startPostgres()]);
    const address = { host: '127.0.0.1', port: postgres.port, database: 'postgres' };
    database = new pg.Pool({ ...address, user: 'app', password: PASSWORD }).on('error', () => undefined);
    await (await loadSessions()).createTables(database);
  });
  test.after.always(() => Promise.all([browser?.close(), database?.end().finally(() => postgres.close())]));
}

testWithSites('a visitor reads nothing', async (t) => {
  const [first, second] = await startSites(t);
  await first.node.publish('room:1', 'private');
  const visitor = await openTab(t);
  await visitor.goto(`${second.url}/room`);
  await untilListed(visitor, 'states', 'unauthorized');
  t.deepEqual(await listed(visitor, 'messages'), []);
  t.is((await visitor.goto(`${second.url}/halod/v1/history/room:1`))!.status(), 401);
});

testWithSites(
  'after a logout, other tabs and the Back button read nothing, while a second device goes on',
  async (t) => {
    const [first, second] = await startSites(t);
    const laptop = await logIn(t, first, 'sign-up');
    const otherTab = await laptop.context().newPage();
    await otherTab.goto(`${second.url}/room`);
    const phone = await logIn(t, second, 'sign-in');
    await first.node.publish('room:1', 'before');
    for (const page of [laptop, otherTab, phone]) await untilListed(page, 'messages', 'before');
    const statesOfPhone = await listed(phone, 'states');

    await laptop.goto(`${first.url}/account`);
    t.is(await callBetterAuth(laptop, 'sign-out', {}), 200);
    await first.node.publish('room:1', 'after the logout');
    await laptop.goBack({ waitUntil: 'commit' });
    await untilListed(laptop, 'events', 'restored');
    await first.node.publish('room:1', 'after going back');

    await untilListed(phone, 'messages', 'after going back');
    t.deepEqual(await listed(phone, 'messages'), ['before', 'after the logout', 'after going back']);
    for (const page of [laptop, otherTab]) {
      await untilListed(page, 'states', 'unauthorized');
      t.deepEqual(await listed(page, 'messages'), ['before']);
    }
    t.deepEqual(await listed(phone, 'states'), statesOfPhone);
  },
);

testWithSites('a logout closes its page also if the sessions are in a secondary storage', async (t) => {
  const values = new Map<string, string>();
  const secondaryStorage = {
    get: (key: string) => values.get(key) ?? null,
    set: (key: string, value: string) => void values.set(key, value),
    delete: (key: string) => void values.delete(key),
  };
  const [first] = await startSites(t, { secondaryStorage });
  const page = await logIn(t, first, 'sign-up');
  t.is(await callBetterAuth(page, 'sign-out', {}), 200);
  await untilListed(page, 'states', 'unauthorized');
});

testWithSites('a page whose session has expired reads until it reconnects', async (t) => {
  const [first, second] = await startSites(t);
  const page = await logIn(t, first, 'sign-up');
  await database.query(`update session set "expiresAt" = now() - interval '1 minute'`);
  await second.node.publish('room:1', 'after the expiry');
  await untilListed(page, 'messages', 'after the expiry');

  for (const site of [first, second]) site.cutPages();
  await second.node.publish('room:1', 'after the cut');
  await untilListed(page, 'states', 'unauthorized');
  t.deepEqual(await listed(page, 'messages'), ['after the expiry']);
});

// Better Auth deletes such a session inside `authenticate`, for which `reauthenticate` may be waiting
testWithSites("a logout also closes the user's page whose session has expired", async (t) => {
  const [first, second] = await startSites(t);
  const phone = await logIn(t, second, 'sign-up');
  await database.query(`update session set "expiresAt" = now() - interval '1 minute'`);
  const laptop = await logIn(t, first, 'sign-in');
  t.is(await callBetterAuth(laptop, 'sign-out', {}), 200);
  await untilListed(phone, 'states', 'unauthorized');
});

testWithSites('a page misses nothing after a reconnect during which the database was down', async (t) => {
  const [first, second] = await startSites(t);
  const page = await logIn(t, first, 'sign-up');
  await second.node.publish('room:1', 'before');
  await untilListed(page, 'messages', 'before');

  await postgres.kill();
  for (const site of [first, second]) site.cutPages();
  await until(() => /authenticate/.test([...first.warnings, ...second.warnings].join()), 'a failed reconnect');
  await second.node.publish('room:1', 'during');
  await postgres.start();
  await second.node.publish('room:1', 'after');

  await page.locator('li', { hasText: /^(after|unauthorized)$/ }).waitFor();
  t.deepEqual(await listed(page, 'messages'), ['before', 'during', 'after']);
});

async function startSites(t: ExecutionContext, authOptions = {}): Promise<[Site, Site]> {
  await database.query('delete from "user"');
  const first = await startSite(t, [], authOptions);
  const second = await startSite(t, [first.node.url], authOptions);
  await untilSettled([first.node, second.node]);
  return [first, second];
}

async function startSite(t: ExecutionContext, seeds: readonly string[], authOptions: object): Promise<Site> {
  const { createBetterAuth, toNodeHandler } = await loadSessions();
  const server = createServer((request, response) => {
    if (request.url!.startsWith('/api/auth/')) void toNodeHandler(auth)(request, response);
    else response.setHeader('content-type', 'text/html').end(request.url === '/room' ? ROOM_PAGE : '');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const lateNode = { reauthenticate: (user: string) => node.reauthenticate(user) };
  const printed = await evaluate<{ session: object }>(blockWith('databaseHooks'), { node: lateNode }, 'options');
  // with its cookie cache, Better Auth accepts the cookies of an ended session unless the recipe prevents that
  const session = { ...printed.session, cookieCache: { enabled: true } };
  const auth = createBetterAuth({ baseURL: url, database, ...printed, session, ...authOptions });

  const socketsOfPages = new Set<Duplex>();
  const join = (options: CreateNodeOptions): Promise<Node> =>
    createNode({
      ...options,
      seeds,
      authenticate: (request) => {
        socketsOfPages.add(request.socket);
        return (options.authenticate as Authenticate)(request);
      },
    });
  const names = { createNode: join, toRequest, auth, server };
  const node: Node = await evaluate(blockWith('auth.api.getSession('), names, 'node');
  t.teardown(() => node.close({ drain: false }).finally(() => server.close()));
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const cutPages = (): void => {
    for (const socket of socketsOfPages) socket.destroy();
  };
  return { url, node, warnings, cutPages };
}

/** A tab on a device of its own. */
async function openTab(t: ExecutionContext): Promise<Page> {
  const device = await browser.newContext();
  t.teardown(() => device.close());
  device.setDefaultTimeout(PAGE_TIMEOUT_MS);
  return device.newPage();
}

/** Logs alice in on a new device, and opens the room. */
async function logIn(t: ExecutionContext, site: Site, how: 'sign-up' | 'sign-in'): Promise<Page> {
  const page = await openTab(t);
  await page.goto(`${site.url}/account`);
  const account = { name: 'alice', email: 'alice@example.com', password: 'a long password' };
  t.is(await callBetterAuth(page, `${how}/email`, account), 200);
  await page.goto(`${site.url}/room`);
  await untilListed(page, 'states', 'connected');
  return page;
}

/** Resolves with the status. */
function callBetterAuth(page: Page, route: string, body: object): Promise<number> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return page.evaluate(async ({ route, init }) => (await fetch(`/api/auth/${route}`, init)).status, { route, init });
}

function listed(page: Page, list: string): Promise<string[]> {
  return page.locator(`#${list} li`).allTextContents();
}

function untilListed(page: Page, list: string, text: string): Promise<void> {
  return page.locator(`#${list} li:text-is("${text}")`).first().waitFor();
}
