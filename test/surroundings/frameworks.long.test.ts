/** The manual's recipe for other frameworks, run as printed in the apps of the folder `frameworks`. */
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { connect, type Subscription } from '../../lib/client/index.js';
import { ROOT } from '../architecture/sources.js';
import { readBlocks } from '../docs/recipes.js';
import { FrameworkApp } from '../examples/framework-app.js';
import {
  AS_ALICE,
  announce,
  eventually,
  KEY,
  PATIENCE_MS,
  siteAt,
  statesAt,
  untilBothServe,
} from '../examples/framework-site.js';
import { call, within } from '../node/running.js';

interface Framework {
  readonly folder: string;
  /** The files that the app takes from the manual, besides `lib/halod.js`. */
  readonly printed: readonly string[];
  readonly dev: string;
  readonly build: string;
  readonly start: string;
}

const FRAMEWORKS: Record<string, Framework> = {
  Astro: {
    folder: 'astro',
    printed: ['src/middleware.js'],
    // without `--ignore-lock`, Astro may move to the background and outlive the test
    dev: 'astro dev --ignore-lock',
    build: 'astro build',
    start: 'node dist/server/entry.mjs',
  },
  'React Router': {
    folder: 'react-router',
    printed: [],
    dev: 'react-router dev',
    build: 'react-router build',
    start: 'react-router-serve build/server/index.js',
  },
  'TanStack Start': {
    folder: 'tanstack-start',
    printed: ['halod-plugin.js', 'vite.config.js'],
    dev: 'vite dev',
    build: 'vite build',
    start: 'node .output/server/index.mjs',
  },
};

const recipe = (await readBlocks()).filter(({ section }) => section === 'Other frameworks');

for (const [name, framework] of Object.entries(FRAMEWORKS)) {
  test.serial(`${name}: only a user receives a route's message, in development and as a build`, async (t) => {
    t.timeout(1_200_000);
    const app = await FrameworkApp.install(t, join('test/surroundings/frameworks', framework.folder));
    await cp(join(ROOT, 'examples/frameworks/next/lib/hooks.js'), join(app.folder, 'lib/hooks.js'));
    for (const file of ['lib/halod.js', ...framework.printed])
      await writeFile(join(app.folder, file), recipe.find(({ code }) => code.startsWith(`// ${file}\n`))!.code);
    await develop(t, app, framework);
    await app.run(framework.build);
    await deploy(t, app, framework);
    app.checkQuiet();
  });
}

async function develop(t: ExecutionContext, app: FrameworkApp, framework: Framework): Promise<void> {
  const port = await freePort();
  const server = app.start(`${framework.dev} --host $HOST --port ${port}`);
  await eventually('the first page', async () => String((await call(siteAt(port), '/')).body).includes('News'));
  await expectPrivateNews(t, port, port);
  server.kill('SIGINT');
  await within(server.ended, 'the end after Ctrl-C', PATIENCE_MS);
}

async function deploy(t: ExecutionContext, app: FrameworkApp, framework: Framework): Promise<void> {
  const first = await freePort(2);
  const second = first + 1;
  const variables = { HALOD_SEED: `127.0.0.1:${first},127.0.0.1:${second}`, HALOD_API_KEY: KEY, HALOD_DATA: 'false' };
  app.start(framework.start, { ...variables, PORT: String(first) });
  const leaving = app.start(framework.start, { ...variables, PORT: String(second) });
  await untilBothServe(first);
  await expectPrivateNews(t, first, second);
  leaving.kill('SIGTERM');
  await within(leaving.ended, 'the end after SIGTERM', PATIENCE_MS);
  await eventually('the instance to have left, not failed', async () => (await statesAt(first)).includes('left'));
}

/** The clients connect before the first call of the route, because that call would load the node in any case. */
async function expectPrivateNews(t: ExecutionContext, clientPort: number, routePort: number): Promise<void> {
  const url = `${siteAt(clientPort).url}/halod`;
  const alice = connect(url, { transports: ['websocket'], headers: AS_ALICE });
  const visitor = connect(url, { transports: ['websocket'] }).on('state', () => undefined);
  try {
    await t.throwsAsync(firstDataOf(visitor.subscribe('news')), { code: 'unauthorized' });
    const news = alice.subscribe('news');
    const subscribed = new Promise((resolve) => news.on('subscribed', resolve));
    await within(subscribed, 'a subscription over WebSocket', PATIENCE_MS);
    await announce(routePort, 'from the route');
    t.deepEqual(await firstDataOf(news), { text: 'from the route' });
  } finally {
    alice.close();
    visitor.close();
  }
}

async function firstDataOf(subscription: Subscription): Promise<unknown> {
  return (await within(subscription[Symbol.asyncIterator]().next(), 'a message', PATIENCE_MS)).value.data;
}
