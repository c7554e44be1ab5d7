/** The demo as its users see it: they run the command, open the page, and press its buttons. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import type { Page } from 'playwright-core';
import { PULSE_CHANNEL, type Pulse } from '../../examples/demo/page/pulse.js';
import type { ClusterInfo } from '../../lib/core/cluster/cluster-info.js';
import { testWithChromium } from '../needs.js';
import { post } from '../node/running.js';
import { LAPTOP, launch, offScreen, openPage, PHONE, readsLeftToRight } from './chromium.js';

const MAIN = fileURLToPath(new URL('../../examples/demo/main.js', import.meta.url));
const SERVING = '.card[data-status="serving"]';

testWithChromium('whichever buttons a visitor presses, the chat goes on and no message is missing or repeated', (t) =>
  withDemo(t, 1, async (page, errors) => {
    await recordEvents(page);
    await showsOneNodeAndTheRooms(t, page);
    await showsAnyMessageAsText(t, page);
    await page.fill('#users', '100');
    await untilServing(page, 3);
    await restsWithReducedMotion(t, page);
    await addsOneNodeThatStays(t, page);
    await fitsEachScreen(t, page);
    t.deepEqual(errors, []);
    await owesNothingToRemovedUsers(t, page);
    await shrinksAfterTwoKills(t, page);
    // the load does not need this node
    await addsOneNodeThatStays(t, page);
    await page.reload();
    await page.locator('.said').first().waitFor();
  }),
);

testWithChromium('the page says why it stands still while publishes are refused, and once the demo has ended', (t) =>
  withDemo(t, 3, async (page, _, demo) => {
    await page.emulateMedia({ reducedMotion: 'reduce' });
    await page.locator('.said').first().waitFor();
    await saysWhyPublishesAreRefused(t, page, demo);
    demo.kill('SIGTERM');
    await page.locator('#trouble', { hasText: 'No node answers' }).waitFor();
  }),
);

/** Runs the demo with this many nodes at first, and requires that no message is missing or repeated at its end. */
async function withDemo(
  t: ExecutionContext,
  nodes: number,
  visit: (page: Page, errors: string[], demo: ChildProcess) => Promise<void>,
): Promise<void> {
  const options = ['--port', '0', '--nodes', String(nodes), '--users', '20', '--speed', '2'];
  const demo = spawn(process.execPath, [MAIN, ...options], { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = once(demo, 'close');
  let summary = '';
  const address = new Promise<string>((resolve) => {
    createInterface({ input: demo.stdout }).on('line', (line) => {
      const match = /Open {2}(\S+)/.exec(line);
      if (match) resolve(match[1]!);
      if (line.includes('published,')) summary = line;
    });
  });
  const browser = await launch();
  try {
    const { page, errors } = await openPage(browser, await address);
    await visit(page, errors, demo);
  } finally {
    await browser.close();
    demo.kill('SIGTERM');
    await ended;
  }
  t.regex(summary, /, 0 missing, 0 repeated,/);
}

async function showsOneNodeAndTheRooms(t: ExecutionContext, page: Page): Promise<void> {
  await page.locator('.said').first().waitFor();
  t.is(await page.locator('.card').count(), 1);
  t.is(await page.locator('.room').count(), 3);
  // the console, which the page links to, has the same name for the node
  const [consolePage] = await Promise.all([page.waitForEvent('popup'), page.click('#console')]);
  t.is(`node ${await consolePage.textContent('#nodes .node b')}`, (await page.textContent('.card h3'))!);
  await consolePage.close();
}

async function showsAnyMessageAsText(t: ExecutionContext, page: Page): Promise<void> {
  const odd = [
    null,
    7,
    { text: 'no nick' },
    { nick: {}, text: [] },
    { nick: '\u2069\u202e', text: 'pays 100', action: true },
  ];
  await post(await nodeOf(page), '/v1/publish', {
    messages: odd.flatMap((data) => ['room:kitchen', PULSE_CHANNEL].map((channel) => ({ channel, data }))),
  });
  await page.locator('.said', { hasText: 'no nick' }).waitFor();
  const line = page.locator('.said', { hasText: 'pays 100' });
  t.true(await readsLeftToRight(line, 'pays 100'), 'a nick reversed the text');
  await fetch(`${(await nodeOf(page)).url}/v1/history/room:kitchen`, { method: 'DELETE' });
  await line.waitFor({ state: 'detached' });
}

async function addsOneNodeThatStays(t: ExecutionContext, page: Page): Promise<void> {
  const before = await page.locator(`${SERVING} h3`).allTextContents();
  await page.click('#add');
  await untilServing(page, before.length + 1);
  const after = await page.locator(`${SERVING} h3`).allTextContents();
  await untilPublished(page, 8);
  t.deepEqual(await page.locator(`${SERVING} h3`).allTextContents(), after);
  t.is(await page.textContent('#add'), '+ Add a node', 'no other node is starting');
}

/** With four nodes, the cards take two rows on a phone. */
async function fitsEachScreen(t: ExecutionContext, page: Page): Promise<void> {
  for (const screen of [PHONE, LAPTOP]) {
    await page.setViewportSize(screen);
    t.deepEqual(await offScreen(page, '#console, #halo, #users, #missing, .kill, .room:first-child input'), []);
    const lines = await page.$eval(
      '.room ol',
      (list) => list.clientHeight / Number.parseFloat(getComputedStyle(list).lineHeight),
    );
    t.true(lines >= 8, `a room has ${lines} lines on a screen that is ${screen.width} px wide`);
  }
  t.deepEqual(await offScreen(page, '#legend'), []);
}

/** Motion stays reduced afterwards, which leaves more CPU time to the nodes. */
async function restsWithReducedMotion(t: ExecutionContext, page: Page): Promise<void> {
  await page.emulateMedia({ reducedMotion: 'reduce' });
  const afterMessages = async (count: number) => {
    await untilPublished(page, count);
    return page.evaluate(() => [document.getAnimations().length, document.querySelector('canvas')!.toDataURL()]);
  };
  // the halo also changes as long as slots move to the new nodes
  const looks = [await afterMessages(20), await afterMessages(5)];
  while (looks.length < 40 && looks.at(-1)![1] !== looks.at(-2)![1]) looks.push(await afterMessages(5));
  t.true(looks.length < 40, 'the halo does not come to rest');
  t.is(looks.at(-1)![0], 0);
}

/** Makes the calls of the console's buttons Kick and Disconnect. */
async function owesNothingToRemovedUsers(t: ExecutionContext, page: Page): Promise<void> {
  const node = await nodeOf(page);
  await post(node, '/v1/kick', { user: 'ada', channel: 'room:lighthouse' });
  await untilEvent(page, 'removed user ada');
  await post(node, '/v1/disconnect', { user: 'mei' });
  await untilEvent(page, 'removed user mei');
  // at ten messages a second, this is longer than `MISSING_AFTER_MS`
  await untilPublished(page, 70);
  t.is(await page.textContent('#missing'), '0');
}

async function shrinksAfterTwoKills(t: ExecutionContext, page: Page): Promise<void> {
  await killOldestNode(page);
  // 15 seconds
  await untilPublished(page, 150);
  await killOldestNode(page);
  await page.fill('#users', '20');
  await page.waitForFunction(() => document.querySelectorAll('.card').length === 1);
  await untilPublished(page, 4);
  const { nodes } = (await (await fetch(`${(await nodeOf(page)).url}/v1/cluster`)).json()) as ClusterInfo;
  t.deepEqual(
    nodes.filter(({ state }) => state === 'failed'),
    [],
  );
  t.is(await page.textContent('#repeated'), '0');
}

/** The cluster would forget a node by itself if it had only just joined. */
async function killOldestNode(page: Page): Promise<void> {
  // it needs two users, because one may be this page, whose reconnect is not among the events
  const card = page.locator(SERVING).first();
  await card.locator('.people', { hasText: /^([2-9]|\d\d+) users$/ }).waitFor();
  const name = await card.locator('h3').textContent();
  await card.locator('.kill').click();
  await untilEvent(page, `${name} killed with kill −9`);
  await untilEvent(page, `of ${name} connected elsewhere`);
}

/** Two of three nodes crash, while the demo is paused and cannot replace them. */
async function saysWhyPublishesAreRefused(t: ExecutionContext, page: Page, demo: ChildProcess): Promise<void> {
  const answer = await fetch(`${(await nodeOf(page)).url}/v1/poll?channel=${PULSE_CHANNEL}&relay=1`);
  const { messages } = (await answer.json()) as { messages: { data: Pulse }[] };
  const [, ...victims] = messages.at(-1)!.data.nodes.filter(({ status }) => status === 'serving');
  t.is(victims.length, 2);
  demo.kill('SIGSTOP');
  try {
    for (const { pid } of victims) process.kill(pid, 'SIGKILL');
    await page.locator('#trouble', { hasText: /refuses publishes: .*too few nodes/ }).waitFor();
  } finally {
    demo.kill('SIGCONT');
  }
  await page.locator('#trouble').waitFor({ state: 'hidden' });
  await untilPublished(page, 10);
}

/** The node that serves the page. */
async function nodeOf(page: Page): Promise<{ url: string }> {
  return { url: new URL((await page.getAttribute('#console', 'href'))!).origin };
}

async function untilServing(page: Page, nodes: number): Promise<void> {
  await page
    .locator(SERVING)
    .nth(nodes - 1)
    .waitFor();
}

/** Waits until this many more messages have been published. */
async function untilPublished(page: Page, count: number): Promise<void> {
  const wanted = Number((await page.textContent('#published'))!.replaceAll(',', '')) + count;
  await page.waitForFunction(
    (n) => Number(document.getElementById('published')!.textContent!.replaceAll(',', '')) >= n,
    wanted,
  );
}

/** The page shows only the newest events, and on a busy machine they may be gone before the test looks. */
function recordEvents(page: Page): Promise<void> {
  return page.evaluate(() => {
    const events = document.getElementById('events')!;
    const observer = new MutationObserver(() => {
      document.body.dataset['seen'] += events.textContent!;
    });
    observer.observe(events, { childList: true, subtree: true, characterData: true });
  });
}

async function untilEvent(page: Page, text: string): Promise<void> {
  await page.waitForFunction((part) => document.body.dataset['seen']?.includes(part) === true, text);
}
