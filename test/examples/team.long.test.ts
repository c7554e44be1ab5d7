/** The team example, which docs/database.md describes: every page equals the database. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import type { Page, Route } from 'playwright-core';
import { until } from '../../bench/torture/harness/cluster.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { CHROMIUM } from '../programs.js';
import { HISTORY, shownOn, TeamSite, type TeamTab } from './team-site.js';

const testWithSite = testsThatNeed(
  CHROMIUM && findProgram('nginx') && existsSync('/usr/lib/postgresql'),
  "install Chromium, nginx and Debian's PostgreSQL",
);

const USERS = ['ann', 'bob', 'eve'];
const STATUSES = ['todo', 'doing', 'done'];
const QUERIES = ['issues', 'members', 'messages', 'projects'];
const PROJECT = '/api/projects/1';

/** Gives the first project five issues, and more messages than two pages of the chat hold. */
async function addSamples({ db }: TeamSite): Promise<void> {
  await db.query(`
    insert into issues (project, title) select 1, 'Issue ' || n from generate_series(1, 5) n;
    insert into messages select 1, n, 'ann', 'Old ' || n from generate_series(1, 70) n;
    update projects set last = 70 where id = 1;
    update members set read = 70 where project = 1`);
}

/** Changes the board, the chat and the unread counts, with requests that overlap. Resolves with how many have succeeded. */
async function change(site: TeamSite, round: number): Promise<number> {
  const [user, other] = [USERS[round % 3]!, USERS[(round + 1) % 3]!];
  const issue = `${PROJECT}/issues/${2 + (round % 4)}`;
  const statuses = await Promise.all([
    site.call(user, 'POST', `${PROJECT}/issues`, { title: `Round ${round}` }),
    site.call(user, 'PATCH', issue, { status: STATUSES[round % 3] }),
    site.call(other, 'PATCH', issue, { status: STATUSES[(round + 1) % 3] }),
    site.call(user, 'POST', `${PROJECT}/messages`, { text: `Round ${round}` }),
    site.call(other, 'POST', `/api/projects/${300 - (round % 298)}/messages`, { text: 'Elsewhere' }),
  ]);
  return statuses.filter((status) => status === 200).length;
}

/**
 * Makes changes until the fault is over, and once more. Each round waits for the pages, so that a slow machine does not
 * make them fall behind the history.
 */
async function changeDuring(site: TeamSite, tabs: readonly TeamTab[], fault: () => Promise<unknown>): Promise<number> {
  let [isOver, changes] = [false, 0];
  const keepChanging = async (): Promise<void> => {
    for (let round = 0, isLast = false; !isLast; round++) {
      isLast = isOver;
      changes += await change(site, round);
      await site.untilEqual(tabs);
    }
  };
  await Promise.all([keepChanging(), fault().finally(() => (isOver = true))]);
  return changes;
}

/** Takes the fetches of each tab so far. It first waits for longer than the hook does before it fetches. */
function takeFetches(tabs: readonly TeamTab[]): Promise<string[][]> {
  return Promise.all(
    tabs.map(async ({ page, fetches }) => {
      await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 1_200)));
      return fetches.splice(0).sort();
    }),
  );
}

/** A way to the site that ends its connections at `sleep`, and holds new ones until the returned function is called. */
async function startLaptopLink(t: ExecutionContext, site: TeamSite): Promise<{ url: string; sleep(): () => void }> {
  const sockets = new Set<Socket>();
  let awake = Promise.resolve();
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer(async (client) => {
    sockets.add(client.on('error', () => undefined));
    await awake;
    const upstream = connect(Number(new URL(site.url).port), '127.0.0.1').on('error', () => client.destroy());
    sockets.add(upstream);
    client.pipe(upstream).pipe(client);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close() && cut());
  const sleep = (): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    awake = promise;
    cut();
    return resolve;
  };
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, sleep };
}

async function scrollChatTo(page: Page, text: string): Promise<void> {
  await until(`the chat shows ${text}`, PATIENCE_MS, async () => {
    await page.locator('ol').evaluate((list) => {
      list.scrollTo(0, -list.scrollHeight);
      list.dispatchEvent(new Event('scroll'));
    });
    return (await shownOn(page)).chat.includes(text);
  });
}

async function enter(page: Page, field: string, text: string): Promise<void> {
  await page.getByPlaceholder(field, { exact: true }).fill(text);
  await page.keyboard.press('Enter');
}

testWithSite('ten pages equal the database after a kill, a deploy, and a sleep beyond the history', async (t) => {
  const site = await TeamSite.start(t, 3);
  await addSamples(site);
  const link = await startLaptopLink(t, site);
  const urls = [site.url, site.url, ...Array<string>(8).fill(link.url)];
  const tabs = await Promise.all(urls.map((url, i) => site.open(USERS[i % 3]!, url)));
  const [awake, sleepers] = [tabs.slice(0, 2), tabs.slice(2)];
  await site.untilEqual(tabs);

  // a mount takes a second fetch if the node needs over a second to answer, which a busy machine can cause
  await until('a mount costs one fetch for each query', PATIENCE_MS, async () => {
    const { page, fetches } = tabs[0]!;
    await page.goto('about:blank');
    fetches.length = 0;
    await page.goto(site.url);
    await page.locator('li').first().waitFor();
    await changeDuring(site, tabs, async () => undefined);
    const [fetched] = await takeFetches([tabs[0]!]);
    t.true(fetched!.length <= 2 * QUERIES.length, fetched!.join());
    return fetched!.join() === QUERIES.join();
  });
  await scrollChatTo(sleepers[0]!.page, 'ann Old 20');
  await takeFetches(tabs);

  const owner = await site.ownerOf('board:1');
  t.true((await changeDuring(site, tabs, () => site.stopInstance(owner, 'SIGKILL'))) > 0);
  t.deepEqual((await takeFetches(tabs)).flat(), [], 'the kill causes no fetch');

  const deploy = async (): Promise<void> => {
    await site.startInstance(owner);
    for (const port of site.ports) {
      await site.stopInstance(port, 'SIGTERM');
      await site.startInstance(port);
    }
  };
  t.true((await changeDuring(site, tabs, deploy)) > 0);
  t.deepEqual((await takeFetches(tabs)).flat(), [], 'the deploy causes no fetch');

  const wake = link.sleep();
  t.is(await site.call('ann', 'DELETE', `${PROJECT}/issues/1`), 200);
  for (let round = 0; round <= HISTORY; round++) {
    t.is(await change(site, round), 5);
    if (round % 5 === 0) await site.untilEqual(awake);
  }
  for (const { page } of sleepers) await page.route('**/api/**', (route) => route.fulfill({ status: 503 }));
  wake();
  // the page shows the error once TanStack Query has given up
  for (const { page } of sleepers) await page.locator('.board [role=alert]').waitFor();
  t.true((await shownOn(sleepers[0]!.page)).board.includes('Issue 1 todo'));
  for (const { page } of sleepers) await page.unrouteAll();
  await site.untilEqual(tabs);
  t.deepEqual((await takeFetches(awake)).flat(), []);
  t.deepEqual(site.pageErrors, []);
});

/** Moves an issue to "Done", and resolves with its request, which is held back. */
async function moveToDone(page: Page, id: number): Promise<Route> {
  const held = Promise.withResolvers<Route>();
  await page.route(`**/issues/${id}`, held.resolve, { times: 1 });
  await page.getByRole('combobox', { name: `Issue ${id}` }).selectOption('done');
  return within(held.promise, 'the request', PATIENCE_MS);
}

/** A move is shown until its message arrives or it fails. Its failure does not undo a change that has arrived meanwhile. */
async function checkMoves(t: ExecutionContext, site: TeamSite, ann: TeamTab): Promise<void> {
  await (await moveToDone(ann.page, 4)).fulfill({ json: { id: 4, version: 2 } });
  const failing = await moveToDone(ann.page, 1);
  await site.call('bob', 'PATCH', `${PROJECT}/issues/2`, { status: 'doing' });
  await ann.page.locator('section:nth-of-type(2)').getByText('Issue 2').waitFor();
  t.deepEqual((await shownOn(ann.page)).board.slice(-3), ['Issue 2 doing', 'Issue 1 done', 'Issue 4 done']);
  await failing.fulfill({ status: 500 });
  await ann.page.locator('.board [role=alert]').waitFor();
  await site.call('bob', 'PATCH', `${PROJECT}/issues/4`, { status: 'doing' });
  await site.untilEqual([ann]);
}

testWithSite('members share a board and a chat, get mail if they do not read, and can be removed', async (t) => {
  const site = await TeamSite.start(t, 1);
  await addSamples(site);
  const tabs = await Promise.all([site.open('ann'), site.open('bob'), site.open('bob')]);
  const [ann, bob, bobsOther] = tabs;
  await site.untilEqual(tabs);

  // the second project is private, and only the server publishes
  t.is(await site.call('bob', 'GET', '/api/projects/2/issues'), 403);
  t.is(await site.call('bob', 'GET', '/halod/v1/history/board:2'), 403);
  t.is(await site.call('ann', 'GET', '/halod/v1/history/board:2'), 200);
  t.is(await site.call('ann', 'POST', '/halod/v1/publish', { channel: 'board:2', data: {} }), 403);
  t.is(await site.call('a visitor', 'GET', '/api/projects'), 401);
  t.is(await site.call('ann', 'PUT', `${PROJECT}/members/No%20name`), 400);

  await checkMoves(t, site, ann);
  await enter(ann.page, 'New issue', 'Write the post');
  await bob.page.getByRole('combobox', { name: 'Write the post' }).selectOption('doing');
  await ann.page
    .locator('section:nth-of-type(2)')
    .getByRole('combobox', { name: 'Write the post' })
    .selectOption('done');
  await bob.page.locator('section:nth-of-type(3)').getByText('Write the post').waitFor();
  await bob.page.getByLabel('Delete Issue 3').click();
  await ann.page.getByText('Issue 3').waitFor({ state: 'detached' });
  await scrollChatTo(bob.page, 'ann Old 1');
  await site.untilEqual(tabs);
  // a row that is too large for a message, which the example's schema would refuse
  await site.db.query('alter table issues drop constraint issues_title_check');
  t.is(await site.call('ann', 'POST', `${PROJECT}/issues`, { title: 'x'.repeat(70_000) }), 200);
  await site.untilEqual(tabs);

  // there is one mail until its message is read, and the author gets none
  const mailed = async (count: number): Promise<string[]> => {
    await until('the mails', PATIENCE_MS, () => site.mails.length >= count);
    return site.mails.map((mail) => /^Mail to (\w+)/.exec(mail)![1]!).sort();
  };
  await enter(ann.page, 'Message', 'One');
  t.deepEqual(await mailed(2), ['bob', 'eve']);
  await site.call('ann', 'POST', `${PROJECT}/messages`, { text: 'Two' });
  await bob.page.getByRole('button', { name: 'Launch 2' }).waitFor();
  await bob.page.getByText('Mark as read').click();
  await bobsOther.page.getByText('Mark as read').waitFor({ state: 'detached' });
  await site.call('ann', 'POST', `${PROJECT}/messages`, { text: 'Three' });
  t.deepEqual(await mailed(3), ['bob', 'bob', 'eve']);

  // a page that ignores the removal loses its subscription too
  const reader = await bobsOther.page.evaluateHandle(async (path) => {
    const chat = (await import(path)).connect('/halod').subscribe('chat:1');
    const ended = new Promise<string>((resolve) => chat.on('error', ({ code }: { code: string }) => resolve(code)));
    await new Promise((resolve) => chat.once('subscribed', resolve));
    return { ended };
  }, '/halod/v1/client.mjs');
  await ann.page.getByLabel('Remove bob').click();
  const refusal = reader.evaluate(({ ended }) => ended);
  t.is(await within(refusal, 'the end of the subscription', PATIENCE_MS), 'forbidden');
  await bob.page.getByText('Choose one of your projects').waitFor();
  await site.call('ann', 'POST', `${PROJECT}/messages`, { text: 'Without bob' });
  await enter(ann.page, 'Add a member', 'bob');
  await site.untilEqual(tabs);
  await site.call('ann', 'POST', `${PROJECT}/messages`, { text: 'Welcome back' });
  await site.untilEqual(tabs);
  t.deepEqual(site.pageErrors, []);
});
