/**
 * The tutorial, the README and the first example of "Getting started" work as they are written, outside the repository and
 * in a browser. Only the ports and the source of the package are replaced.
 * With `SCREENSHOTS=1`, the tests also rewrite the tutorial's pictures.
 */

import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { io, type Socket } from 'socket.io-client';
import { freePort } from '../../bench/harness/servers.js';
import { ROOT } from '../architecture/sources.js';
import { launch, newPage } from '../console/chromium.js';
import { readPage } from '../docs/pages.js';
import { pack } from '../package/packed.js';
import { Walkthrough } from './walkthrough.js';

export const TARBALL = '../halod-*.tgz';
const BEFORE_KILL = ['alice What is for dinner?', 'bob Tomato soup'];
const AFTER_KILL = [...BEFORE_KILL, 'bob Your server is gone. Are you there?', 'alice Still here'];

const ports = [await freePort(), await freePort(), await freePort()];
const [FIRST_URL, SECOND_URL] = [`http://127.0.0.1:${ports[0]}`, `http://127.0.0.1:${ports[1]}`];

/** `source` is the argument of `npm install`, as it is written in a shell. */
export async function tryPackage(t: ExecutionContext, source: string): Promise<void> {
  t.timeout(1_200_000);
  const reader = new Walkthrough((await pack(t)).folder);
  t.teardown(() => reader.stopServers());
  const browser = await launch();
  t.teardown(() => browser.close());
  const steps = (await sectionsOf('docs/tutorial.md')).filter((section) => /^\d/.test(section));
  t.true(steps[0]!.includes(TARBALL));
  await reader.follow(steps[0]!.replace(TARBALL, source));
  await followTutorial(t, reader, browser, steps.slice(1));
  await reader.stopServers();
  await followReadme(t, reader, browser, source);
  await reader.stopServers();
  await reader.follow(await sectionOf('README.md', 'Start a cluster'));
  t.regex(await reader.lastPrinted, /Dinner is ready/);
  await reader.stopServers();
  await followSocketIo(t, reader);
  await reader.stopServers();
  await followGettingStarted(t, reader, browser);
}

async function followTutorial(
  t: ExecutionContext,
  reader: Walkthrough,
  browser: Browser,
  steps: string[],
): Promise<void> {
  const step = (title: string): Promise<void> => {
    t.is(steps[0]?.split('\n')[0], title);
    return reader.follow(steps.shift()!);
  };

  await step('2. Start a server with a login');
  const alice = await logIn(t, browser, FIRST_URL, 'alice');
  t.is((await fetch(`${FIRST_URL}/halod/v1/history/room:kitchen`)).status, 401, 'a visitor must not read the room');
  await runLoginTest(reader);

  await step('3. Send messages');
  await alice.reload();
  let bob = await logIn(t, browser, FIRST_URL, 'bob');
  await untilShown('connected', alice, bob);
  await say(alice, 'What is for dinner?', bob);
  await say(bob, 'Tomato soup', alice);
  await expectMessages(t, BEFORE_KILL, alice, bob);
  await photograph(alice, 'messages');
  await alice.reload();
  await expectMessages(t, [], alice);

  await step('4. Show the history');
  await alice.reload();
  await expectMessages(t, BEFORE_KILL, alice);

  await step('5. Show who is online');
  await Promise.all([alice.reload(), bob.reload()]);
  await untilShown('Online: alice, bob', alice, bob);
  await expectMessages(t, BEFORE_KILL, alice, bob);
  await photograph(alice, 'presence');
  await bob.close();
  await untilShown('Online: alice', alice);

  await reader.stopServers();
  await step('6. Run three servers');
  await alice.reload();
  bob = await logIn(t, browser, SECOND_URL, 'bob');
  await untilShown('Online: alice, bob', alice, bob);
  await expectMessages(t, BEFORE_KILL, alice, bob);

  await step('7. Kill a server');
  await t.throwsAsync(fetch(FIRST_URL));
  await say(bob, 'Your server is gone. Are you there?', alice);
  await say(alice, 'Still here', bob);
  await expectMessages(t, AFTER_KILL, alice, bob);
  await untilShown('Online: alice, bob', alice, bob);
  await photograph(alice, 'failover');

  await step('8. Bring the server back');
  await alice.reload();
  await expectMessages(t, AFTER_KILL, alice);
  t.deepEqual(steps, []);
  await Promise.all([alice.close(), bob.close()]);
  await expectTypedData(t, reader);
}

/** Starts in the tutorial's project, and ends in that of the README. */
async function followReadme(t: ExecutionContext, reader: Walkthrough, browser: Browser, source: string): Promise<void> {
  // test/docs/frameworks.test.ts checks the subsection
  const section = (await sectionOf('README.md', 'Add it to your app')).split('###')[0]!;
  await reader.run('rm *.ts *.tsx && cd ..');
  await reader.follow(section.replace(TARBALL, source));
  const page = await newPage(browser);
  await page.goto(FIRST_URL);
  t.is(await page.textContent('p'), 'Dinner is ready');
  // only the tutorial sets up TypeScript
  await reader.run('cp *.ts *.tsx ../chat && cd ../chat');
  await expectTypedData(t, reader);
  await reader.run('cd ../kitchen');
}

async function followSocketIo(t: ExecutionContext, reader: Walkthrough): Promise<void> {
  await reader.run('npm install socket.io@4');
  await reader.follow(await sectionOf('README.md', "Replace Socket.IO's"));
  await reader.startServers([`PORT=${ports[0]} node io.mjs`, `PORT=${ports[1]} node io.mjs`]);
  const [first, second] = [io(FIRST_URL), io(SECOND_URL, { autoConnect: false })];
  const next = (socket: Socket, event: string) => new Promise((resolve) => socket.once(event, resolve));
  await next(first, 'connect');
  const [joined] = await Promise.all([next(first, 'joined'), next(second.connect(), 'connect')]);
  t.is(joined, second.id);
  for (const socket of [first, second]) socket.close();
}

async function followGettingStarted(t: ExecutionContext, reader: Walkthrough, browser: Browser): Promise<void> {
  await reader.follow(await sectionOf('docs/getting-started.md', 'In a Node app'));
  await reader.startServers(['node clock.mjs']);
  const page = await newPage(browser);
  await page.goto(FIRST_URL);
  t.regex((await page.textContent('h1:not(:empty)'))!, /^It is .*\d/);
}

/** The page on testing has an example that needs the tutorial's server. */
async function runLoginTest(reader: Walkthrough): Promise<void> {
  await reader.follow(await sectionOf('docs/testing.md', 'Test authentication'));
  await reader.run('node --test login.test.mjs');
}

async function sectionOf(path: string, heading: string): Promise<string> {
  return (await sectionsOf(path)).find((section) => section.startsWith(heading))!;
}

async function sectionsOf(path: string): Promise<string[]> {
  const text = await readPage(path);
  return text.replace(/\b(?:300|740)([012])\b/g, (_, index) => String(ports[Number(index)])).split(/^## /m);
}

/** Misspells a field of a message, and expects that to be the project's only type error. */
async function expectTypedData(t: ExecutionContext, reader: Walkthrough): Promise<void> {
  await reader.edit('page.tsx', 'm.data.text', 'm.data.txet');
  const { message } = await t.throwsAsync(reader.run('npx tsc'), { message: /'txet' does not exist/ });
  t.is(message.match(/error TS/g)?.length, 1, message);
}

async function logIn(t: ExecutionContext, browser: Browser, url: string, user: string): Promise<Page> {
  const page = await newPage(browser, { viewport: { width: 448, height: 600 } });
  page.on('pageerror', (error) => t.log(`${user}: ${error.message}`));
  await page.goto(url);
  await page.getByPlaceholder('Name').fill(user);
  if (user === 'alice') await photograph(page, 'login');
  await page.getByText('Log in').click();
  await untilShown(`Hello, ${user}`, page);
  return page;
}

async function say(sender: Page, text: string, receiver: Page): Promise<void> {
  await sender.getByPlaceholder('Message').fill(text);
  await sender.getByRole('button', { name: 'Send' }).click();
  await receiver.getByText(text).waitFor();
}

async function untilShown(text: string, ...pages: Page[]): Promise<void> {
  for (const page of pages) await page.getByText(text, { exact: true }).waitFor();
}

async function expectMessages(t: ExecutionContext, messages: readonly string[], ...pages: Page[]): Promise<void> {
  for (const text of ['connected', ...messages]) await untilShown(text, ...pages);
  for (const page of pages) t.deepEqual(await page.locator('li').allTextContents(), messages);
}

async function photograph(page: Page, name: string): Promise<void> {
  if (!process.env['SCREENSHOTS']) return;
  const path = join(ROOT, 'docs/screenshots', `${name}.png`);
  await page.locator('html').screenshot({ path, style: 'html { outline: 1px solid #b6bdcc; outline-offset: -1px }' });
}
