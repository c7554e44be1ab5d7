/** The demo as its users see it: they run the command, open the page, kill the first node there, and reload. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { testWithChromium } from '../needs.js';
import { post } from '../node/running.js';
import { LAPTOP, launch, offScreen, openPage, PHONE, readsLeftToRight } from './chromium.js';

const MAIN = fileURLToPath(new URL('../../examples/demo/main.js', import.meta.url));

testWithChromium(
  'the cluster grows with its users, those of a killed node reconnect, and no message is missing or repeated',
  async (t) => {
    const demo = spawn(process.execPath, [MAIN, '--port', '0', '--users', '20', '--speed', '2'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ended = once(demo, 'close');
    let summary = '';
    let firstNode = '';
    const address = new Promise<string>((resolve) => {
      createInterface({ input: demo.stdout }).on('line', (line) => {
        const match = /Open {2}(\S+)/.exec(line);
        if (match) resolve(match[1]!);
        firstNode ||= /node \w+ {2}(\S+)/.exec(line)?.[1] ?? '';
        if (line.includes('published,')) summary = line;
      });
    });
    const browser = await launch();
    try {
      const { page, errors } = await openPage(browser, await address);
      // the first message in a room
      await page.locator('.said').first().waitFor();
      // the page shows a card for each node
      t.is(await page.locator('.card').count(), 1);
      t.is(await page.locator('.room').count(), 3);
      // the console, which the page links to, has the same name for the node
      const name = (await page.textContent('.card h3'))!;
      const [consolePage] = await Promise.all([page.waitForEvent('popup'), page.click('#console')]);
      t.is(`node ${await consolePage.textContent('#nodes .node b')}`, name);
      await consolePage.close();
      // anyone can publish anything to a room
      const odd = [
        null,
        7,
        { text: 'no nick' },
        { nick: {}, text: [] },
        { nick: '\u2069\u202e', text: 'pays 100', action: true },
      ];
      await post({ url: firstNode }, '/v1/publish', {
        messages: odd.map((data) => ({ channel: 'room:kitchen', data })),
      });
      await page.locator('.said', { hasText: 'no nick' }).waitFor();
      t.true(
        await readsLeftToRight(page.locator('.said', { hasText: 'pays 100' }), 'pays 100'),
        'a nick reversed the text',
      );
      await page.fill('#users', '100');
      await page.waitForFunction(() => document.getElementById('node-count')!.textContent === '3');
      for (const screen of [PHONE, LAPTOP]) {
        await page.setViewportSize(screen);
        t.deepEqual(
          await offScreen(page, '#console, #halo, #legend, #users, #missing, .kill, .room:first-child input'),
          [],
        );
      }
      t.deepEqual(errors, []);
      // with reduced motion nothing moves, although messages keep coming
      await page.emulateMedia({ reducedMotion: 'reduce' });
      const published = async () => Number((await page.textContent('#published'))!.replaceAll(',', ''));
      const afterMessages = async (count: number) => {
        const wanted = (await published()) + count;
        await page.waitForFunction(
          (n) => Number(document.getElementById('published')!.textContent!.replaceAll(',', '')) >= n,
          wanted,
        );
        return page.evaluate(() => [document.getAnimations().length, document.querySelector('canvas')!.toDataURL()]);
      };
      // the halo also changes as long as slots move to the new nodes
      const looks = [await afterMessages(20), await afterMessages(5)];
      while (looks.length < 40 && looks.at(-1)![1] !== looks.at(-2)![1]) looks.push(await afterMessages(5));
      t.true(looks.length < 40, 'the halo does not come to rest');
      t.is(looks.at(-1)![0], 0);
      await page.emulateMedia({ reducedMotion: 'no-preference' });
      // it needs two users, because one may be this page, whose reconnect is not among the events
      await page.locator('.card[data-node="1"] .people', { hasText: /^([2-9]|\d\d+) users$/ }).waitFor();
      // the page shows only the newest events, and on a busy machine they may be gone before the test looks
      await page.evaluate(() => {
        const events = document.getElementById('events')!;
        const observer = new MutationObserver(() => {
          document.body.dataset['seen'] += events.textContent!;
        });
        observer.observe(events, { childList: true, subtree: true, characterData: true });
      });
      const untilSeen = (text: string) =>
        page.waitForFunction((part) => document.body.dataset['seen']?.includes(part) === true, text);
      await page.click('.card[data-node="1"] .kill');
      await untilSeen(`${name} killed with kill −9`);
      await untilSeen(`of ${name} connected elsewhere`);
      const deliveredBefore = Number((await page.textContent('#delivered'))!.replaceAll(',', ''));
      await page.waitForFunction(
        (before) => Number(document.getElementById('delivered')!.textContent!.replaceAll(',', '')) > before + 100,
        deliveredBefore,
      );
      t.is(await page.textContent('#repeated'), '0');
      await page.reload();
      await page.locator('.said').first().waitFor();
    } finally {
      await browser.close();
      demo.kill('SIGTERM');
      await ended;
    }
    t.regex(summary, /, 0 missing, 0 repeated,/);
  },
);
