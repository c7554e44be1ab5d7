/** The manual's recipes for the app's own route, and Vue's hooks under vue-router, with the real libraries in Chromium. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import ava, { type ExecutionContext } from 'ava';
import { build } from 'esbuild';
import type { Browser, Page } from 'playwright-core';
import { createNode } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { launch, newPage } from '../console/chromium.js';
import { readBlocks } from '../docs/recipes.js';
import { testsThatNeed } from '../needs.js';
import { comeAndGo } from '../node/app/passing-readers.js';
import { balance } from '../node/balancer.js';
import { call, post, until, within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { CHROMIUM } from '../programs.js';

const blocks = await readBlocks();
const recipe = (text: string): string => blocks.find(({ code }) => code.includes(text))!.code;

const FOLDER = join(ROOT, 'test/surroundings/routers');
const test = testsThatNeed(
  CHROMIUM && existsSync(join(FOLDER, 'node_modules')),
  'install Chromium, and run npm ci --legacy-peer-deps --prefix test/surroundings/routers',
);

let browser: Browser | undefined;
ava.after.always(() => browser?.close());

async function openWith(t: ExecutionContext, url: string, contents: string): Promise<Page> {
  const [stdin, nodePaths] = [{ contents, resolveDir: ROOT }, [join(FOLDER, 'node_modules')]];
  // Vue's plugins for bundlers define these, and the router needs them
  const define = { __VUE_OPTIONS_API__: 'true', __VUE_PROD_DEVTOOLS__: 'false' };
  const { outputFiles } = await build({ stdin, nodePaths, define, bundle: true, write: false });
  browser ??= await launch();
  const page = await newPage(browser);
  t.teardown(() => page.close());
  await page.goto(url);
  await page.addScriptTag({ content: outputFiles[0]!.text });
  return page;
}

async function untilAnswered(ask: () => Promise<boolean>, what: string): Promise<void> {
  for (let waitedMs = 0; !(await ask()); waitedMs += 50) {
    if (waitedMs > PATIENCE_MS) throw new Error(`waited in vain for ${what}`);
    await sleep(50);
  }
}

interface AppServer {
  readonly process: ChildProcess;
  readonly port: number;
  readonly url: string;
}

async function startServer(
  t: ExecutionContext,
  seeds: readonly AppServer[],
  history = 1_000,
  env = globalThis.process.env,
): Promise<AppServer> {
  const args = [history, ...seeds.map(({ port }) => `127.0.0.1:${port}`)].map(String);
  const process = fork(join(FOLDER, 'server.mjs'), args, { execArgv: [], env });
  t.teardown(() => void process.kill('SIGKILL'));
  const [port] = await within(once(process, 'message'), 'a server to start', PATIENCE_MS);
  return { process, port, url: `http://127.0.0.1:${port}` };
}

function untilSubscribed({ url }: AppServer, count: number): Promise<void> {
  return untilAnswered(async () => (await call({ url }, '/subscriptions')).body === count, `${count} subscriptions`);
}

/** Each script defines the client `trpc`. */
const TRPC_LINKS = {
  httpSubscriptionLink: `
    import { createTRPCClient, httpSubscriptionLink } from '@trpc/client';
    const trpc = createTRPCClient({ links: [httpSubscriptionLink({ url: '/trpc' })] });`,
  wsLink: recipe('wsLink('),
};

const trpcReader = (link: string, input = {}): string => `${link}
  window.fromTrpc = [];
  trpc.onMessage.subscribe(${JSON.stringify(input)}, {
    onData: ({ data }) => data.type === 'subscribed' ? (window.hasTrpc = true) : fromTrpc.push(data.type === 'message' ? data.data : data.type),
    onComplete: () => (window.ending = 'complete'),
    onError: ({ message }) => (window.ending = message),
  });`;

test('EventSource and tRPC miss and repeat nothing while one of three servers is killed and the others are replaced', async (t) => {
  const first = await startServer(t, []);
  const servers = [first, ...(await Promise.all([startServer(t, [first]), startServer(t, [first])]))];
  // the balancer knows one server at a time, so that each fault hits the readers
  const ports = [first.port];
  const code = recipe("new EventSource('/rooms");
  const script = `${trpcReader(TRPC_LINKS.httpSubscriptionLink)}
    window.shown = []; const show = (data) => shown.push(data); ${code}
    events.addEventListener('subscribed', () => (window.hasEvents = true));`;
  const page = await openWith(t, (await balance(t, ports)).url, script);
  await page.waitForFunction('window.hasTrpc && window.hasEvents');

  const sent: number[] = [];
  const publish = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n++) {
      const data = sent.length;
      t.is((await post(servers.at(-1)!, '/publish', { id: `${data}`, data })).status, 200);
      sent.push(data);
    }
  };
  const stopFirst = async (signal: NodeJS.Signals): Promise<void> => {
    const { process } = servers.shift()!;
    ports[0] = servers[0]!.port;
    process.kill(signal);
    await Promise.all([once(process, 'exit'), publish(20)]);
    await page.waitForFunction(`shown.includes(${sent.at(-1)}) && fromTrpc.includes(${sent.at(-1)})`);
    t.deepEqual(await page.evaluate('[shown, fromTrpc]'), [sent, sent], `after ${signal}`);
  };
  // the readers have got no message yet when their server dies
  await stopFirst('SIGKILL');
  servers.push(...(await Promise.all([startServer(t, servers), startServer(t, servers)])));
  await stopFirst('SIGTERM');
  await stopFirst('SIGTERM');

  await page.close();
  await untilSubscribed(servers[0]!, 0);
});

test("tRPC's client continues behind a gap with both links, and 1,000 readers leave no subscription", async (t) => {
  const server = await startServer(t, [], 5);
  const { position } = (await post(server, '/publish', { id: 'first', data: 0 })).body;
  for (let data = 1; data <= 7; data++) await post(server, '/publish', { id: `${data}`, data });
  for (const [name, link] of Object.entries(TRPC_LINKS)) {
    const page = await openWith(t, server.url, trpcReader(link, { lastEventId: position }));
    await page.waitForFunction('fromTrpc.includes(7)');
    t.deepEqual(await page.evaluate('fromTrpc'), ['gap', 3, 4, 5, 6, 7], name);
    await page.close();
  }

  await comeAndGo(`${server.url}/trpc/onMessage?input={}`, (count) => untilSubscribed(server, count));
});

for (const [end, ending] of [
  [true, 'complete'],
  ['error', 'no credit'],
] as const)
  test(`tRPC's client gets edits, deletions, a long history and the channel's end: ${ending}`, async (t) => {
    // the recipe of 1.0.0 passes on only messages
    const server = await startServer(t, [], 1_000, { ...process.env, MANUAL: 'current' });
    const { position } = (await post(server, '/publish', { id: 'first', data: 0 })).body;
    const numbers = Array.from({ length: 100 }, (_, i) => i + 1);
    for (const data of numbers) await post(server, '/publish', { id: `${data}`, data });
    const pages: Page[] = [];
    for (const link of Object.values(TRPC_LINKS))
      pages.push(await openWith(t, server.url, trpcReader(link, { lastEventId: position })));
    const allWaitFor = (condition: string) => Promise.all(pages.map((page) => page.waitForFunction(condition)));
    await allWaitFor('fromTrpc.includes(100)');

    await post(server, '/publish', { replaces: '1', data: 'one' });
    await post(server, '/delete', { id: '2' });
    await post(server, '/publish', { end, data: end === true ? null : ending });
    await allWaitFor('window.ending');
    for (const page of pages)
      t.deepEqual(await page.evaluate('[fromTrpc, ending]'), [[...numbers, 'edited', 'deleted'], ending]);
  });

test("tRPC's wsLink misses and repeats nothing if its server goes on for a while after the node has closed", async (t) => {
  const first = await startServer(t, []);
  const second = await startServer(t, [first]);
  const ports = [first.port];
  const page = await openWith(t, (await balance(t, ports)).url, trpcReader(TRPC_LINKS.wsLink));
  await page.waitForFunction('window.hasTrpc');
  await post(second, '/publish', { id: '1', data: 1 });
  await page.waitForFunction('fromTrpc.includes(1)');

  await post(first, '/close-node', {});
  await post(second, '/publish', { id: '2', data: 2 });
  await untilAnswered(async () => (await call(first, '/ws-errors')).body >= 2, 'a retry at the closed node');
  ports[0] = second.port;
  first.process.kill('SIGKILL');

  await page.waitForFunction('fromTrpc.includes(2)');
  t.deepEqual(await page.evaluate('fromTrpc'), [1, 2]);
});

/** Each layout renders the route's component `page`. `/away` takes a moment to load, during which Suspense keeps the old page. */
const LAYOUTS = {
  'one kept page for all rooms': 'h(KeepAlive, null, [page])',
  'a kept page for each room': 'h(KeepAlive, null, [h(page, { key: route.path })])',
  'a transition and Suspense': 'h(Transition, () => h(KeepAlive, null, [h(Suspense, () => page)]))',
};

const vueApp = (layout: string): string => `
  import { createApp, h, KeepAlive, onActivated, onUnmounted, ref, Suspense, Transition } from 'vue';
  import { createMemoryHistory, createRouter, RouterView, useRoute } from 'vue-router';
  import { HalodProvider, useChannel, useMessages, usePresence } from 'halod/vue';
  window.unmountedRows = 0;
  window.hasLateChild = ref(false);
  const Row = { props: ['data'], setup: (props) => (onUnmounted(() => unmountedRows++), () => h('i', props.data)) };
  const Late = { setup: () => (usePresence('late'), () => h('hr')) };
  const Room = { setup() {
    const route = useRoute();
    const channel = () => 'room:' + route.params.id;
    const { messages, status, publish } = useChannel(channel);
    usePresence(channel, () => ({ path: route.path }));
    useMessages(channel, () => {});
    onActivated(() => window.greeting && publish(greeting));
    const rows = () => messages.value.map(({ id, data }) => h(Row, { key: id, data }));
    return () => h('div', [h('p', [status.value, ...rows()]), hasLateChild.value && h(Late)]);
  } };
  const render = () => h('p', 'away');
  const Away = { setup: () => ${layout.includes('Suspense')} ? new Promise((done) => setTimeout(done, 100, render)) : render };
  const routes = [{ path: '/room/:id', component: Room }, { path: '/away', component: Away }];
  window.router = createRouter({ history: createMemoryHistory(), routes });
  const view = () => h(RouterView, ({ Component: page, route }) => ${layout});
  router.push('/room/1').then(() => createApp(() => h(HalodProvider, view)).use(router).mount('main'));`;

for (const [name, layout] of Object.entries(LAYOUTS))
  test(`Vue, with ${name}: a hidden page follows no route, joins no room, and catches up`, async (t) => {
    const server = createServer((_, response) => response.setHeader('content-type', 'text/html').end('<main></main>'));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const asked = new Set<string>();
    const authorize = (_who: unknown, _action: unknown, channel: string): boolean => Boolean(asked.add(channel));
    const node = await createNode({ server, authenticate: () => ({ user: 'alice' }), authorize });
    t.teardown(() => node.close({ drain: false }).then(() => void server.close()));
    const page = await openWith(t, `http://127.0.0.1:${(server.address() as AddressInfo).port}`, vueApp(layout));
    const shows = (text: string) => page.waitForFunction(`document.querySelector('main').textContent === '${text}'`);
    const go = (path: string) => page.evaluate(`router.push('${path}')`);
    await shows('connected');
    await node.publish('room:1', 'a');
    await shows('connecteda');

    await go('/away');
    await shows('away');
    await page.evaluate('hasLateChild.value = true');
    await untilAnswered(async () => (await node.presence('room:1')).count === 0, 'the room to be left');
    await node.publish('room:1', 'b');
    t.deepEqual([...asked], ['room:1']);
    await go('/room/1');
    await shows('connectedab');
    await until(() => asked.has('late'), 'the child to join');
    t.is(await page.evaluate('unmountedRows'), 0);

    await go('/away');
    await shows('away');
    await page.evaluate("window.greeting = 'hi'");
    await go('/room/2');
    await untilAnswered(async () => (await node.history('room:2')).messages.length > 0, 'the greeting');
    t.is((await node.history('room:1')).messages.length, 2);
    t.deepEqual([...asked].sort(), ['late', 'room:1', 'room:2']);
  });
