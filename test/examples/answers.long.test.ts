/** examples/answers in a browser, with its real processes. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { launch, newPage, offScreen } from '../console/chromium.js';
import { testWithChromium } from '../needs.js';
import { within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { type Instance, KEY, startInstances } from './instances.js';

const WORKER = fileURLToPath(new URL('../../examples/answers/worker.js', import.meta.url));

async function startWorker(t: ExecutionContext, instances: readonly Instance[]): Promise<ChildProcess> {
  const urls = instances.map(({ port }) => `http://127.0.0.1:${port}/halod`);
  const child = spawn(process.execPath, [WORKER, ...urls], {
    env: { HALOD_API_KEY: KEY },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  t.teardown(() => child.kill('SIGKILL'));
  await within(once(child.stdout, 'data'), 'the worker', PATIENCE_MS);
  return child;
}

/** Each page has cookies of its own, like another device. */
async function login(browser: Browser, { port }: Instance, user: string): Promise<Page> {
  const page = await newPage(browser, { viewport: { width: 390, height: 400 } });
  await page.goto(`http://127.0.0.1:${port}`);
  await page.getByLabel('Name').fill(user);
  await page.keyboard.press('Enter');
  await page.getByLabel('Question').waitFor();
  return page;
}

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Question').fill(question);
  await page.keyboard.press('Enter');
}

/** Waits until the answer has this status and has counted to `reached`, and resolves with its text. */
function answerTo(page: Page, question: string, status: string, reached = 3): Promise<string | null> {
  return page
    .locator('article', { hasText: question })
    .locator(`.answer.${status} p`, { hasText: String(reached) })
    .textContent();
}

const countTo = (length: number): string => Array.from({ length }, (_, i) => `${i + 1} `).join('');

testWithChromium(
  'answers survive a reload, and the death of an instance and of the worker, and any device stops them',
  async (t) => {
    t.timeout(600_000);
    const instances = await startInstances(t, 'answers', 2);
    const worker = await startWorker(t, instances);
    const browser = await launch();
    t.teardown(() => browser.close());

    const laptop = await login(browser, instances[0]!, 'alice');
    const long = 'Count to 9999';
    await ask(laptop, long);
    await answerTo(laptop, long, 'streaming');
    await laptop.reload();
    const phone = await login(browser, instances[1]!, 'alice');
    await answerTo(phone, long, 'streaming');
    const before = (await answerTo(laptop, long, 'streaming'))!.split(' ').length;
    instances[0]!.process.kill('SIGKILL');
    await answerTo(laptop, long, 'streaming', before + 40);

    await phone.getByRole('button', { name: 'Stop' }).click();
    const text = (await answerTo(laptop, long, 'stopped'))!;
    t.is(text, countTo(text.split(' ').length - 1));
    t.is(await answerTo(phone, long, 'stopped'), text);

    // a user's questions are answered in turn, so this answer also shows that the stop has reached the worker
    const short = 'Count to 120';
    await ask(laptop, short);
    await answerTo(laptop, short, 'streaming');
    worker.kill('SIGKILL');
    await phone.getByRole('alert').getByText('the writer of this stream has died').waitFor();
    const successor = await startWorker(t, instances);
    for (const page of [laptop, phone]) t.is(await answerTo(page, short, 'done'), countTo(120));
    t.is(await answerTo(phone, long, 'stopped'), text);

    const frozen = 'Count to 8888';
    await ask(laptop, frozen);
    await answerTo(laptop, frozen, 'streaming');
    successor.kill('SIGKILL');
    await laptop.getByRole('button', { name: 'Stop' }).click();
    await startWorker(t, instances);
    await laptop.locator('.question').first().scrollIntoViewIfNeeded();
    await ask(laptop, 'Count to 5');
    for (const page of [laptop, phone]) {
      await answerTo(page, 'Count to 5', 'done');
      t.deepEqual(await offScreen(page, 'article:last-of-type, form'), [], 'the new answer is in sight');
    }
    t.truthy(await answerTo(laptop, frozen, 'stopped'), 'a stop after the death of the worker holds for the next one');

    const other = await login(browser, instances[1]!, 'bob');
    await ask(other, 'Please fail');
    await other.getByRole('alert').getByText('the stream has failed').waitFor();
    t.is(await other.locator('article').count(), 1);
  },
);
