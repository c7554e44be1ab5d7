/** The example for Next.js, installed into a folder of its own and opened in a browser. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { launch, openPage } from '../console/chromium.js';
import { testWithChromium } from '../needs.js';
import { environment, install, pack } from '../package/packed.js';

/** Starts the server of the example, and resolves with its URL. */
async function run(t: ExecutionContext, folder: string): Promise<string> {
  const server = spawn(process.execPath, ['server.js'], {
    cwd: folder,
    env: { ...environment, NODE_ENV: 'development', PORT: '0', NEXT_TELEMETRY_DISABLED: '1' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(server, 'close');
  t.teardown(async () => {
    server.kill('SIGKILL');
    await ended;
  });
  for await (const line of createInterface({ input: server.stdout })) {
    if (line.startsWith('http://')) return line;
  }
  throw new Error('the server has ended');
}

testWithChromium('Next.js pages read what route handlers publish, and hot reload still works', async (t) => {
  t.timeout(900_000);
  const { folder, packed } = await pack(t);
  await cp(join(ROOT, 'examples/servers/next'), folder, { recursive: true });
  await install(folder, packed);
  const url = await run(t, folder);
  const browser = await launch();
  t.teardown(() => browser.close());
  const { page, errors } = await openPage(browser, url);
  await page.waitForSelector('ul[title=connected]', { state: 'attached' });
  const body = JSON.stringify({ text: 'Dinner is ready' });
  t.is((await fetch(`${url}/news`, { method: 'POST', body })).status, 200);
  await page.waitForSelector('text=Dinner is ready');

  await page.evaluate('window.sameDocument = true');
  const source = join(folder, 'app/page.jsx');
  await writeFile(source, (await readFile(source, 'utf8')).replace('<h1>News</h1>', '<h1>Latest news</h1>'));
  await page.waitForSelector('text=Latest news');
  t.true(await page.evaluate('window.sameDocument'), 'hot reload updated the page without loading it again');
  await page.waitForSelector('text=Dinner is ready');
  t.deepEqual(errors, []);
});
