/** The chat example in a browser, with three instances of its server behind one address, one of which is killed. */

import type { Browser, Page } from 'playwright-core';
import { launch, newPage, readsLeftToRight } from '../console/chromium.js';
import { testWithChromium } from '../needs.js';
import { balance } from '../node/balancer.js';
import { post } from '../node/running.js';
import { KEY, startInstances } from './instances.js';

async function login(browser: Browser, url: string, user: string): Promise<Page> {
  const page = await newPage(browser);
  await page.goto(url);
  await page.getByPlaceholder('name').fill(user);
  await page.keyboard.press('Enter');
  await page.getByText(user).first().waitFor();
  return page;
}

async function say(page: Page, text: string): Promise<void> {
  await page.getByPlaceholder('message').fill(text);
  await page.keyboard.press('Enter');
}

const messages = (page: Page): Promise<string[]> => page.locator('ol li').allTextContents();

testWithChromium('a chat continues when one of its three instances is killed', async (t) => {
  const instances = await startInstances(t, 'chat');
  const { url, upgrades } = await balance(
    t,
    instances.map(({ port }) => port),
  );
  const browser = await launch();
  t.teardown(() => browser.close());

  const alice = await login(browser, url, 'alice');
  const bob = await login(browser, url, 'bob');
  await bob.getByPlaceholder('message').fill('h');
  await alice.getByText('bob is typing').waitFor();
  // bob abandons the draft
  await alice.getByText('bob is typing').waitFor({ state: 'detached' });
  for (let i = 1; i <= 25; i++) await say(alice, `message ${i}.`);
  await bob.getByText('message 25.').waitFor();

  // alice opened the first WebSocket
  const instanceOfAlice = instances.find(({ port }) => port === upgrades[0])!;
  instanceOfAlice.process.kill('SIGKILL');
  await say(bob, 'are you there?');
  await alice.getByText('are you there?').waitFor();
  await say(alice, 'still here');
  for (const page of [alice, bob]) await page.getByText('still here').waitFor();
  const all = [
    ...Array.from({ length: 25 }, (_, i) => `alice message ${i + 1}.`),
    'bob are you there?',
    'alice still here',
  ];
  t.deepEqual(await messages(alice), all);
  t.deepEqual(await messages(bob), all);

  const admin = await login(browser, url, 'admin');
  await admin.getByText('still here').waitFor();
  t.deepEqual(await messages(admin), all.slice(-20), 'a page begins with the newest 20 messages');
  await admin.getByText('older').click();
  await admin.getByText('message 1.').waitFor();
  t.deepEqual(await messages(admin), all);

  await admin.getByText('kick bob').click();
  await bob.getByRole('alert').waitFor();
  // the kick applies only to the first room
  await bob.getByText('garden').click();
  await say(bob, 'alone among flowers');
  await bob.getByText('alone among flowers').waitFor();

  const survivor = { url: `http://127.0.0.1:${instances.find((each) => each !== instanceOfAlice)!.port}/halod` };
  const message = { channel: 'room:garden', as: '\u2069\u202eeve', data: { pay: 100 } };
  t.is((await post(survivor, '/v1/publish', message, { authorization: `Bearer ${KEY}` })).status, 200);
  t.true(await readsLeftToRight(bob.locator('ol li', { hasText: 'pay' }), '{"pay":100}'));
});
