/** examples/use-chat in a browser, with the packed halod and each supported major version of the AI SDK. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { BrowserContext, Page } from 'playwright-core';
import { ROOT } from '../architecture/sources.js';
import { launch, PAGE_TIMEOUT_MS } from '../console/chromium.js';
import { testsThatNeed } from '../needs.js';
import { until } from '../node/running.js';
import { pack } from '../package/packed.js';
import { CHROMIUM } from '../programs.js';
import { type Instance, startServers } from './instances.js';

/** The example is written for version 7. The manual says how its server differs with version 6. */
const forVersion6 = (server: string): string =>
  server
    .replace(', toUIMessageStream }', ' }')
    .replaceAll('isStepCount', 'stepCountIs')
    .replace('}).stream', '})')
    .replace('toUIMessageStream({ stream: ask(signal), tools })', 'ask(signal).toUIMessageStream()');

const SDKS = [
  { major: 6, modules: join(ROOT, 'test/surroundings/ai-6/node_modules'), adapt: forVersion6 },
  { major: 7, modules: join(ROOT, 'node_modules'), adapt: (server: string) => server },
];

/** Unpacks halod beside the example, links all other packages, and returns the path of the server. */
async function installExample(t: ExecutionContext, sdkModules: string, adapt: typeof forVersion6): Promise<string> {
  const { folder, packed } = await pack(t);
  const modules = join(folder, 'node_modules');
  await mkdir(join(modules, 'halod'), { recursive: true });
  await promisify(execFile)('tar', [
    'xf',
    join(folder, packed.filename),
    '--strip-components=1',
    '-C',
    join(modules, 'halod'),
  ]);
  for (const from of [sdkModules, join(ROOT, 'node_modules')]) {
    for (const name of await readdir(from))
      if (!existsSync(join(modules, name))) await symlink(join(from, name), join(modules, name));
  }
  await cp(join(ROOT, 'dist/examples/use-chat'), folder, { recursive: true });
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  const server = join(folder, 'server.js');
  await writeFile(server, adapt(await readFile(server, 'utf8')));
  return server;
}

async function openTab(user: BrowserContext, { port }: Instance): Promise<Page> {
  const page = await user.newPage();
  page.setDefaultTimeout(PAGE_TIMEOUT_MS);
  await page.goto(`http://127.0.0.1:${port}`);
  return page;
}

async function switchChat(page: Page, id: string): Promise<void> {
  await page.evaluate((hash) => (location.hash = hash), id);
  await page.getByRole('heading', { name: id }).waitFor();
}

async function ask(page: Page, question: string): Promise<void> {
  await page.getByLabel('Question').fill(question);
  await page.keyboard.press('Enter');
}

const click = (page: Page, name: string): Promise<void> => page.getByRole('button', { name }).press('Enter');

/** Waits until the chat has this status and ends with an answer that includes the text, and resolves with that answer. */
async function answerIn(page: Page, status: string, hasText: string): Promise<string> {
  return (await page.locator(`.${status} .assistant:last-of-type`, { hasText }).textContent())!;
}

const countTo = (length: number): string => Array.from({ length }, (_, i) => `${i + 1} `).join('');
const lastNumberOf = (text: string): number => Number(text.trim().split(' ').at(-1));
const usedTool = (name: string, length: number): string => `I need a tool. [tool-${name}: ${length} characters] `;

for (const { major, modules, adapt } of SDKS) {
  testsThatNeed(CHROMIUM && existsSync(modules), 'install Chromium, and run npm ci --prefix test/surroundings/ai-6')(
    `ai ${major}: two tabs share a chat through tools, a reload, a stop and the death of a server`,
    async (t) => {
      t.timeout(600_000);
      const [first, second] = (await startServers(
        t,
        [process.execPath, await installExample(t, modules, adapt)],
        2,
      )) as [Instance, Instance];
      const modelLog: string[] = [];
      for (const { process } of [first, second])
        createInterface(process.stdout!).on('line', (line) => modelLog.push(line));
      const times = (line: string): number => modelLog.filter((each) => each === line).length;
      const script = await (await fetch(`http://127.0.0.1:${first.port}/page.js`)).text();
      t.true(script.includes('halod/dist/lib/adapters/ai/transport.js'));
      t.is(script.match(/halod\/dist\/lib\/(node\/|core\/|adapters\/ai\/answer-(chat|writer))/g), null);

      const browser = await launch();
      t.teardown(() => browser.close());
      const alice = await browser.newContext({ viewport: { width: 400, height: 400 } });
      const tabs = [await openTab(alice, first), await openTab(alice, second)] as const;
      const [left, right] = tabs;

      // both tabs run the page's tool, but the model continues only once
      await ask(left, 'locate 3');
      for (const tab of tabs) t.is(await answerIn(tab, 'ready', '2 3'), usedTool('locate', 5) + countTo(3));
      t.is(times('asked: locate 3'), 2);

      const session = (await alice.cookies()).find(({ name }) => name === 'session')!;
      const chatUrl = `${right.url()}halod/v1/history/ai:${JSON.parse(atob(session.value)).user}:chat:Chat`;
      const bob = await browser.newContext();
      await bob.request.get(right.url());
      t.is((await alice.request.get(chatUrl)).status(), 200);
      t.is((await bob.request.get(chatUrl)).status(), 403);

      // the other tab approves a tool, and the continued message survives a reload until it is stopped
      await ask(left, 'pay 9999');
      await answerIn(right, 'ready', 'approval-requested');
      await click(right, 'Approve');
      await answerIn(left, 'streaming', '3 4');
      await left.reload();
      await answerIn(left, 'streaming', '3 4');
      await click(left, 'Stop');
      await until(() => times('cancelled: pay 9999') > 0, 'the cancellation', PAGE_TIMEOUT_MS);
      for (const tab of tabs) {
        const text = await answerIn(tab, 'ready', '3 4');
        t.is(text, usedTool('pay', 4) + countTo(lastNumberOf(text)));
      }

      await ask(right, 'cut 2');
      for (const tab of tabs) t.is(await answerIn(tab, 'error', '2'), countTo(2));

      // a regenerated answer replaces the old one in both tabs
      await ask(right, 'search 9999');
      await answerIn(left, 'streaming', '2 3');
      await click(right, 'Stop');
      await answerIn(left, 'ready', '2 3');
      await click(right, 'Regenerate');
      await answerIn(left, 'streaming', '2 3');
      t.deepEqual(await left.locator('.user').allTextContents(), ['pay 9999', 'cut 2', 'search 9999']);
      t.is(await left.locator('.assistant').count(), 3);

      // leaving the chat does not stop its answer, and a server's death fails only the answer that it was writing
      await switchChat(left, 'Other');
      await ask(left, '8888');
      await answerIn(left, 'streaming', '2 3');
      first.process.kill('SIGKILL');
      await left.getByRole('alert').getByText('the writer of this stream has died').waitFor();
      await switchChat(left, 'Chat');
      const reached = lastNumberOf(await answerIn(right, 'streaming', '2 3'));
      for (const tab of tabs) {
        const text = await answerIn(tab, 'streaming', `${reached + 5} ${reached + 6}`);
        t.is(text, usedTool('search', 1_500_000) + countTo(lastNumberOf(text)));
      }
      await click(left, 'Stop');
      await answerIn(right, 'ready', '2 3');
    },
  );
}

test('the manual changes at most ten lines, and they are those of the example', async (t) => {
  const read = (path: string): Promise<string> => readFile(join(ROOT, path), 'utf8');
  const example = (await read('examples/use-chat/page.tsx')) + (await read('examples/use-chat/server.ts'));
  const added = (await read('docs/streams.md')).match(/(?<=^\+).+/gm)!;
  t.true(added.length <= 10);
  for (const line of added) t.true(example.includes(line), line);
});
