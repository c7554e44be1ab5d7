/** The console in a real browser. */

import { createNode } from '../../lib/index.js';
import { testWithChromium } from '../needs.js';
import { launch, offScreen, openPage, PHONE, readsLeftToRight } from './chromium.js';

testWithChromium('the console shows the nodes, watches a channel and publishes to it', async (t) => {
  const first = await createNode({ port: 0, preset: 'local' });
  const second = await createNode({ port: 0, preset: 'local', seeds: [first.url] });
  const browser = await launch();
  try {
    const { page, errors } = await openPage(browser, `${second.url}/console`);
    for (const { id } of [first, second]) await page.getByText(id).waitFor();
    t.is(await page.textContent('#figure-nodes'), '2');

    await page.fill('#channel', 'room:1');
    await page.click('#watch button');
    await page.fill('#data', '{"text":"<img src=x onerror=alert(1)>"}');
    await page.click('#publish button');
    await page.locator('#messages li', { hasText: '<img src=x onerror=alert(1)>' }).waitFor();
    t.is(await page.locator('#messages img').count(), 0, 'published HTML is shown as text');
    t.regex((await page.textContent('#published'))!, /^stored on 2 nodes$/);
    t.deepEqual(await offScreen(page, '#health, #nodes td, #publish button'), []);

    await first.publish('room:1', { name: '\u2069\u202eeve', age: 12 }, { id: 'x'.repeat(60) });
    const line = page.locator('#messages li', { hasText: '"\\u2069\\u202eeve"' });
    t.true(await readsLeftToRight(line, ':12}'));
    await page.setViewportSize(PHONE);
    await page.evaluate(() => scrollTo(0, 0));
    t.deepEqual(await offScreen(page, '#health, #nodes td:not(:empty)'), []);
    t.true((await line.locator('> span').boundingBox())!.width > 0.8 * PHONE.width);

    await first.publish('room:1', 'Dinner', { key: '<b>topic' });
    await page.getByText('1 key').click();
    t.is(await page.textContent('#state dl'), '<b>topic"Dinner"');
    t.deepEqual(errors, []);

    await first.close({ drain: false });
    await page.locator('#health', { hasText: `1 node failed Restart or replace ${first.url}` }).waitFor();
    await second.close({ drain: false });
    await page.locator('#health', { hasText: 'This node does not answer' }).waitFor();
  } finally {
    await browser.close();
    await second.close({ drain: false });
    await first.close({ drain: false });
  }
});

testWithChromium(
  'the console of a cluster with an API key and tokens asks for the key, and watches and publishes with it',
  async (t) => {
    const tokenSecret = 'a secret of more than thirty-two bytes';
    const node = await createNode({ port: 0, apiKey: 'open sesame', tokenSecret });
    const browser = await launch();
    try {
      const { page } = await openPage(browser, `${node.url}/console`);
      await page.setViewportSize(PHONE);
      await page.getByText('This cluster needs its API key').waitFor();
      t.deepEqual(await offScreen(page, '#key input, #key button'), []);
      await page.fill('#key-value', 'open sesame');
      await page.click('#key button');
      await page.getByText(node.id).waitFor();
      await page.fill('#channel', 'room:1');
      await page.click('#watch button');
      await page.fill('#data', '"with the key"');
      await page.click('#publish button');
      await page.locator('#messages li', { hasText: 'with the key' }).waitFor();
      t.regex((await page.textContent('#published'))!, /^stored on 1 node$/);
    } finally {
      await browser.close();
      await node.close();
    }
  },
);
