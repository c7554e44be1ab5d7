/** The apps of examples/frameworks, run with their frameworks' own commands and opened in a browser. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { freePort } from '../../bench/harness/servers.js';
import { launch, newPage } from '../console/chromium.js';
import { testWithChromium } from '../needs.js';
import { balance } from '../node/balancer.js';
import { call, post, within } from '../node/running.js';
import { type AppCommand, FrameworkApp } from './framework-app.js';
import {
  AS_ALICE,
  announce,
  eventually,
  KEY,
  PATIENCE_MS,
  siteAt,
  statesAt,
  untilBothServe,
} from './framework-site.js';

interface Framework {
  readonly example: string;
  /** Files that the test adds to it. */
  readonly files?: Record<string, string>;
  readonly hooks: string;
  readonly dev: string;
  /** Whether an edit of the hooks leaves the server's process or thread running, and so the node. */
  readonly keepsNode: boolean;
  /** An edit of this file makes the development server replace its HTTP server. */
  readonly config?: string;
  readonly build: readonly string[];
  /** The commands of two instances. */
  readonly start: readonly [string, string];
}

/** Outside the app, the output cannot fall back on the app's node_modules. */
const MOVE_STANDALONE = ['mv .next/standalone ..', 'cp -r .next/static ../standalone/.next'];
const CUSTOM_SERVER = `
  import { createServer } from 'node:http';
  import next from 'next';
  const app = next({ dev: false });
  await app.prepare();
  createServer(app.getRequestHandler()).listen(process.env.PORT, process.env.HOST);`;
const NEXT = {
  example: 'next',
  files: { 'next.config.js': "export default { output: 'standalone' };", 'custom-server.js': CUSTOM_SERVER },
  hooks: 'lib/hooks.js',
  keepsNode: true,
};

const FRAMEWORKS: Record<string, Framework> = {
  'Next.js with Turbopack': {
    ...NEXT,
    dev: 'next dev -H $HOST',
    build: ['next build', ...MOVE_STANDALONE],
    start: ['next start -H $HOST', 'node ../standalone/server.js'],
  },
  'Next.js with webpack': {
    ...NEXT,
    dev: 'next dev --webpack -H $HOST',
    build: ['next build --webpack', ...MOVE_STANDALONE],
    start: ['env NODE_ENV=production node custom-server.js', 'node ../standalone/server.js'],
  },
  SvelteKit: {
    example: 'sveltekit',
    hooks: 'src/lib/server/hooks.js',
    dev: 'vite dev --host $HOST --port $PORT',
    keepsNode: true,
    config: 'vite.config.js',
    build: ['vite build'],
    start: ['node build', 'node build'],
  },
  Nuxt: {
    example: 'nuxt',
    hooks: 'server/hooks.js',
    dev: 'nuxt dev --host $HOST --port $PORT',
    keepsNode: false,
    build: ['nuxt build', 'mv .output ..'],
    start: ['node ../.output/server/index.mjs', 'node ../.output/server/index.mjs'],
  },
  NestJS: {
    example: 'nest',
    hooks: 'src/hooks.ts',
    dev: 'nest start --watch',
    keepsNode: false,
    build: ['nest build'],
    start: ['node dist/main.js', 'node dist/main.js'],
  },
};

for (const [name, framework] of Object.entries(FRAMEWORKS)) {
  testWithChromium(
    `${name}: an edited hook takes effect, and a page outlives both instances of the build`,
    async (t) => {
      t.timeout(1_200_000);
      const app = await FrameworkApp.install(t, join('examples/frameworks', framework.example));
      for (const [file, text] of Object.entries(framework.files ?? {})) await writeFile(join(app.folder, file), text);
      const browser = await launch();
      t.teardown(() => browser.close());
      await develop(t, app, framework, browser);
      for (const line of framework.build) await app.run(line, { HALOD_DATA: join(app.folder, 'data') });
      t.false(existsSync(join(app.folder, 'data')), 'the build has started no node');
      await deploy(t, app, framework, browser);
      app.checkQuiet();
    },
  );
}

async function develop(t: ExecutionContext, app: FrameworkApp, framework: Framework, browser: Browser): Promise<void> {
  const port = await freePort();
  const site = siteAt(port);
  const server = app.start(framework.dev, {
    PORT: String(port),
    ...(!framework.keepsNode && { HALOD_DATA: '.halod' }),
  });
  await eventually('the first page', async () => String((await call(site, '/')).body).includes('Say hello'));
  await announce(port, 'before the edit');
  const { page, problems } = await visit(browser, site.url);
  await sayHello(page, 'alice says hello');
  t.deepEqual(problems, []);
  let status = 0;
  // Nuxt answers 503 itself if its proxy does not reach the app
  await eventually('an answer of the node', async () => {
    ({ status } = await call(site, '/halod/v1/history/news'));
    return status !== 503;
  });
  t.is(status, 401, 'a visitor must not read the news');

  await app.edit(framework.hooks, 'says', 'shouts');
  await eventually('the edited hook', async () => {
    // frameworks run an edited module when a request needs it
    await announce(port, 'after the edit');
    await post(site, '/halod/v1/publish', { channel: 'news', data: { text: '' } }, AS_ALICE);
    return (await historyAt(port)).includes('shouts');
  });
  await sayHello(page, 'alice shouts hello');
  if (framework.config !== undefined) {
    await app.edit(framework.config, '\n', '\n\n');
    await eventually('the restart', async () => server.output.includes('server restarted'));
    await announce(port, 'after the restart');
    await page.waitForSelector('text=after the restart');
  }
  t.regex(await historyAt(port), /before the edit/);
  t.notRegex(server.output, /sharedNode cannot|source map for .*node_modules\/halod/);

  server.kill('SIGINT');
  await within(server.ended, 'the end after Ctrl-C', PATIENCE_MS);
  await page.close();
}

async function deploy(t: ExecutionContext, app: FrameworkApp, framework: Framework, browser: Browser): Promise<void> {
  const first = await freePort(2);
  const ports = [first, first + 1] as const;
  const start = (index: 0 | 1): AppCommand =>
    app.start(framework.start[index], {
      PORT: String(ports[index]),
      HALOD_SEED: ports.map((port) => `127.0.0.1:${port}`).join(),
      HALOD_DATA: 'false',
      HALOD_API_KEY: KEY,
      HALOD_CONSOLE: 'true',
    });
  const instances = [start(0), start(1)] as const;
  // the second instance joins without having had a visitor
  await untilBothServe(ports[0]);
  for (const port of ports)
    for (const path of ['/halod/v1/client.js', '/halod/console'])
      t.is((await call(siteAt(port), path)).status, 200, path);

  const targets: number[] = [ports[0]];
  const { page, problems } = await visit(browser, (await balance(t, targets)).url);
  targets.push(ports[1]);
  await page.click('text=Say hello');
  await page.waitForSelector('li');
  await announce(ports[1], 'from the other instance');
  await page.waitForSelector('text=from the other instance');

  instances[0].kill('SIGKILL');
  await announce(ports[1], 'after the crash');
  await page.waitForSelector('text=after the crash');

  const successor = start(0);
  await untilBothServe(ports[0]);
  instances[1].kill('SIGTERM');
  await within(instances[1].ended, 'the end after SIGTERM', PATIENCE_MS);
  await announce(ports[0], 'after the deploy');
  await page.waitForSelector('text=after the deploy');
  await eventually('the instance to have left, not failed', async () => (await statesAt(ports[0])).includes('left'));
  const texts = ['alice shouts hello', 'from the other instance', 'after the crash', 'after the deploy'];
  t.deepEqual(await page.locator('li').allTextContents(), texts);
  t.regex(await historyAt(ports[0]), new RegExp(texts.join('.*')));
  t.notRegex(successor.output + instances[1].output, /sharedNode cannot/);
  t.deepEqual(problems, []);
}

async function historyAt(port: number): Promise<string> {
  return JSON.stringify((await call(siteAt(port), '/halod/v1/history/news', { headers: AS_ALICE })).body);
}

/** Opens the page as Alice, and waits until it has subscribed over WebSocket. */
async function visit(browser: Browser, url: string): Promise<{ page: Page; problems: string[] }> {
  const page = await newPage(browser);
  const problems: string[] = [];
  let usesWebSocket = false;
  // a development server may drop a page while it loads, so only the problems of the last load count
  page.on('request', (request) => request.isNavigationRequest() && problems.splice(0));
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('console', (message) => /hydrat/i.test(message.text()) && problems.push(message.text()));
  page.on('websocket', (socket) => {
    if (socket.url().includes('/halod/'))
      socket.on('framereceived', ({ payload }) => (usesWebSocket ||= payload.includes('news')));
  });
  await page.context().addCookies([{ name: 'user', value: 'alice', url }]);
  // on a busy machine, the client may choose another transport
  await eventually('a subscription over WebSocket', async () => {
    await page.goto(url);
    await page.waitForSelector('p:text-is("connected")');
    for (let i = 0; i < 50 && !usesWebSocket; i++) await pause(100);
    return usesWebSocket;
  });
  return { page, problems };
}

/** Clicks again if necessary, because a development server may reload the page at any time. */
function sayHello(page: Page, expected: string): Promise<void> {
  return eventually(`"${expected}"`, async () => {
    await page.click('text=Say hello');
    await page.waitForSelector(`text=${expected}`, { timeout: 3_000 });
  });
}
