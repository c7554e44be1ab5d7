/** Chromium and Firefox, behind nginx and Caddy with the example configurations, while nodes die and leave. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { freePort, SERVER_START_TIMEOUT_MS } from '../../bench/harness/servers.js';
import { type CreateNodeOptions, createNode, type Node } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { CADDY, EARLIER_NGINX, type ExampleProxy, NGINX, NGINX_FOR_APPS, startProxy } from '../deploy/proxies.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { startCluster, startNode, until } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { CHROMIUM } from '../programs.js';

/** The parts of puppeteer-core that are used here. It is not installed with the root package. */
interface Page {
  goto(url: string, options: { timeout: number }): Promise<unknown>;
  evaluate(code: string): Promise<unknown>;
  close(): Promise<void>;
}
interface Browser {
  newPage(): Promise<Page>;
  close(): Promise<void>;
}

const PUPPETEER = join(ROOT, 'test/surroundings/runtimes/node_modules/puppeteer-core');
/** Neither browser resolves any name, so they reach only the servers of these tests. */
const BROWSERS = {
  Chromium: {
    executablePath: CHROMIUM,
    args: ['--no-sandbox', '--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
  },
  Firefox: {
    browser: 'firefox',
    executablePath: findProgram('firefox-esr', 'firefox'),
    extraPrefsFirefox: { 'network.dns.disabled': true, 'network.proxy.type': 0 },
  },
};
type BrowserName = keyof typeof BROWSERS;

const launched = new Map<BrowserName, Browser>();
test.after.always(() => Promise.all([...launched.values()].map((browser) => browser.close())).then(() => undefined));

async function openTab(t: ExecutionContext, name: BrowserName, url: string): Promise<Page> {
  const options = { ...BROWSERS[name], timeout: SERVER_START_TIMEOUT_MS };
  if (!launched.has(name)) launched.set(name, await createRequire(import.meta.url)(PUPPETEER).launch(options));
  const page = await launched.get(name)!.newPage();
  t.teardown(() => page.close().catch(() => undefined));
  await page.goto(url, { timeout: PATIENCE_MS });
  return page;
}

/** Waits until an expression in the page has this value. */
async function expectIn(t: ExecutionContext, page: Page, expression: string, expected: unknown): Promise<void> {
  const read = async (): Promise<unknown> =>
    JSON.parse((await page.evaluate(`JSON.stringify(${expression})`)) as string);
  // less than the time after which a client gives up a silent request
  const end = performance.now() + 50_000;
  while (!isDeepStrictEqual(await read(), expected) && performance.now() < end) await pause(50);
  t.deepEqual(await read(), expected);
}

/** An app whose pages log the visitor in, and load the client from `/halod` or from `scriptUrl`. */
async function startApp(t: ExecutionContext, scriptUrl = '/halod'): Promise<{ url: string; server: Server }> {
  const server = createServer((request, response) => {
    if (request.url!.startsWith('/halod')) return void response.writeHead(404).end();
    response.writeHead(200, { 'content-type': 'text/html', 'set-cookie': 'user=ann; HttpOnly' });
    response.end(`<!doctype html><script src="${scriptUrl}/v1/client.js"></script>`);
  }).listen(0, '127.0.0.1');
  t.teardown(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, server };
}

const WITH_COOKIES: CreateNodeOptions = {
  authenticate: ({ headers }: IncomingMessage) => (headers.cookie?.includes('user=ann') ? { user: 'ann' } : null),
  usersMay: ['read:*', 'publish:*'],
};
const BEHIND_PROXY: CreateNodeOptions = { ...WITH_COOKIES, relay: true, trustProxy: ['loopback'] };

interface Site {
  readonly pageUrl: string;
  /** Where pages reach the nodes. */
  readonly url: string;
  readonly nodes: Node[];
}

/** Nodes behind the proxy. The pages have another origin, unless the nodes are in the app. */
async function startSite(t: ExecutionContext, proxy: ExampleProxy, size: number, port = 0): Promise<Site> {
  if (proxy !== NGINX_FOR_APPS) {
    const nodes = await startCluster(t, size, { ...BEHIND_PROXY, port });
    const { url } = await startProxy(t, proxy, nodes);
    const app = await startApp(t, proxy === EARLIER_NGINX ? nodes[0]!.url : url);
    return { pageUrl: app.url, url, nodes };
  }
  const nodes: Node[] = [];
  while (nodes.length < size) {
    const { server } = await startApp(t);
    const node = await createNode({ ...BEHIND_PROXY, server, seeds: nodes.slice(0, 1).map(({ url }) => url) });
    t.teardown(() => node.close({ drain: false }));
    nodes.push(node);
  }
  await until(() =>
    nodes.every((node) => node.core.cluster().nodes.filter((n) => n.state === 'alive').length === size),
  );
  const { url } = await startProxy(t, proxy, nodes);
  return { pageUrl: url, url: `${url}/halod`, nodes };
}

/** Reads `room` and the user's own channel in each way, and keeps what has arrived in `got`. */
const readInAllWays = (url: string): string => `
  window.got = { websocket: [], sse: [], poll: [], plain: [] };
  window.clients = ['websocket', 'sse', 'poll'].map((transport) => {
    const client = halod.connect('${url}', { transports: [transport], after: 'start' });
    for (const source of [client, client.subscribe('room', { after: 'start' })])
      source.on('message', (m) => got[transport].push(m.data));
    return client;
  });
  window.plain = new EventSource('${url}/v1/subscribe?channel=room&after=start', { withCredentials: true });
  plain.addEventListener('connected', (event) => (plain.node = JSON.parse(event.data).node));
  plain.onmessage = (event) => got.plain.push(JSON.parse(event.data).data);
  0`;

const PROXIES = {
  nginx: NGINX,
  Caddy: CADDY,
  'nginx as configured earlier': EARLIER_NGINX,
  'nginx, in an app': NGINX_FOR_APPS,
};

for (const name of ['Chromium', 'Firefox'] as const) {
  const isThere =
    BROWSERS[name].executablePath && existsSync(PUPPETEER) && findProgram('nginx') && findProgram('caddy');
  const browserTest = testsThatNeed(
    isThere,
    `install ${name}, nginx and Caddy, and run test/surroundings/runtimes/install`,
  );

  for (const [where, proxy] of Object.entries(PROXIES)) {
    browserTest(
      `${name} behind ${where}: each way to read knows the cookie, and survives a drain and a death`,
      async (t) => {
        const { pageUrl, url, nodes } = await startSite(t, proxy, 3);
        const page = await openTab(t, name, pageUrl);
        await page.evaluate(readInAllWays(url));
        const sent: string[] = [];
        const expectAll = (): Promise<void> =>
          expectIn(t, page, 'got', { websocket: sent, sse: sent, poll: sent, plain: sent });
        await nodes[0]!.publish('@ann', 'own');
        sent.push('own');
        await expectAll();
        // each time it is the node of the EventSource, and in the end all but one are gone
        for (const [i, drain] of [true, false].entries()) {
          const id = await page.evaluate('plain.node');
          const [leaving] = nodes.splice(
            nodes.findIndex((node) => node.id === id),
            1,
          );
          const closed = leaving!.close({ drain });
          for (const client of [0, 1, 2]) {
            await page.evaluate(`clients[${client}].publish('room', '${i}.${client}')`);
            sent.push(`${i}.${client}`);
          }
          await closed;
          await nodes[0]!.publish('room', 'gone');
          sent.push('gone');
          await expectAll();
        }
      },
    );
  }

  for (const proxy of [NGINX, CADDY]) {
    browserTest(`${name} behind ${proxy.program}: every reader comes back after a time without any node`, async (t) => {
      // with port 0, another test could get the port while the node is down
      const port = await freePort();
      const { pageUrl, url, nodes } = await startSite(t, proxy, 1, port);
      const page = await openTab(t, name, pageUrl);
      await page.evaluate(readInAllWays(url));
      await page.evaluate('window.errors = 0; plain.onerror = () => errors++; 0');
      await expectIn(t, page, 'plain.readyState', 1);
      await nodes[0]!.close({ drain: false });
      // the end of the stream, and an attempt that finds no node
      await expectIn(t, page, 'errors >= 2', true);
      const node = await startNode(t, { ...BEHIND_PROXY, port });
      await node.publish('room', 1);
      await expectIn(t, page, 'got', { websocket: [1], sse: [1], poll: [1], plain: [1] });
    });
  }

  browserTest(`${name}: an EventSource at a node that is not its home survives the death of the home`, async (t) => {
    const [node, home] = (await startCluster(t, 3)) as [Node, Node];
    const names = Array.from({ length: 100 }, (_, i) => `room${i}`);
    const channel = names.find((each) => node.core.homeOf(each).id === home.id)!;
    const page = await openTab(t, name, (await startApp(t, node.url)).url);
    await page.evaluate(`window.got = [];
      new EventSource('${node.url}/v1/subscribe?channel=${channel}&after=start').onmessage = (e) => got.push(JSON.parse(e.data).data); 0`);
    await node.publish(channel, 1);
    await expectIn(t, page, 'got', [1]);
    await home.close({ drain: false });
    await node.publish(channel, 2);
    await expectIn(t, page, 'got', [1, 2]);
  });

  for (const hasLocks of [true, false]) {
    browserTest(
      `${name} ${hasLocks ? 'with' : 'without'} locks: three tabs that share an outbox keep their order, and get each outcome`,
      async (t) => {
        const { url, server } = await startApp(t);
        let [isAppDown, refusals] = [true, 0];
        const onPublish = (): void => {
          if (isAppDown) throw Object.assign(new Error(`refusal ${++refusals}`), { retry: true });
        };
        const node = (await createNode({ ...WITH_COOKIES, server, onPublish })).on('warning', () => undefined);
        t.teardown(() => node.close({ drain: false }));
        const tabs = [await openTab(t, name, url), await openTab(t, name, url), await openTab(t, name, url)];
        for (const page of tabs) {
          // as on an insecure origin
          if (!hasLocks) await page.evaluate('delete Navigator.prototype.locks');
          await page.evaluate(`window.outcomes = [];
          window.client = halod.connect('/halod', { outbox: localStorage, user: 'ann' }); 0`);
        }
        // a message to itself ends the tab's turn, and unlike a timer is not delayed in the background
        const write = (page: Page, tab: number, from: number) =>
          page.evaluate(`(async () => {
          const { port1, port2 } = new MessageChannel();
          for (let n = ${from}; n < ${from + 50}; n++) {
            client.publish('room', [${tab}, n]).then(() => 'stored', String).then((outcome) => outcomes.push(outcome));
            await new Promise((resolve) => { port1.onmessage = resolve; port2.postMessage(0); });
          }
        })()`);
        await Promise.all(tabs.map((page, tab) => write(page, tab, 0)));
        await until(() => refusals > 0);
        if (hasLocks) t.true(await tabs[0]!.evaluate('navigator.locks.query().then(({ held }) => held.length > 0)'));
        isAppDown = false;
        await Promise.all(tabs.map((page, tab) => write(page, tab, 50)));
        for (const page of tabs) await expectIn(t, page, 'outcomes', Array(100).fill('stored'));
        const stored = (await node.history('room', { limit: 1_000 })).messages.map(({ data }) => data as number[]);
        for (const tab of tabs.keys())
          t.deepEqual(
            stored.flatMap(([of, n]) => (of === tab ? n : [])),
            [...Array(100).keys()],
          );
      },
    );
  }

  browserTest(`${name}: the patterns of all tabs leave connections for the page, over HTTP/1.1`, async (t) => {
    const { url, server } = await startApp(t);
    const node = await createNode({ ...WITH_COOKIES, server });
    t.teardown(() => node.close({ drain: false }));
    const tabs = [await openTab(t, name, url), await openTab(t, name, url), await openTab(t, name, url)];
    for (const page of tabs) {
      await page.evaluate(`window.got = []; window.asked = []; window.plainFetch = fetch.bind(window);
        window.fetch = (url, init) => (url.includes('match=') && asked.push(/wait=[1-9]/.test(url)), plainFetch(url, init));
        window.client = halod.connect('/halod', { transports: ['sse'] });
        for (const match of ['a:*', 'b:*']) client.subscribe({ match }).on('message', (m) => got.push(m.data));
        client.ready().then(() => (asked.length = 0))`);
    }
    // other requests have all three places, so the first tab asks without waiting
    await expectIn(t, tabs[0]!, 'asked.slice(-4)', [false, false, false, false]);
    for (const channel of ['a:1', 'b:1']) await node.publish(channel, 1);
    for (const page of tabs) await expectIn(t, page, 'got', [1, 1]);
    for (const page of tabs.slice(1)) await page.evaluate('client.close()');
    await expectIn(t, tabs[0]!, 'asked.slice(-2)', [true, true]);
  });

  browserTest(
    `${name}: ten tabs with 128 channels each load, publish, read and are present, over HTTP/1.1`,
    async (t) => {
      const { pageUrl, url } = await startSite(t, NGINX_FOR_APPS, 2);
      const tabs: Page[] = [];
      for (let i = 0; i < 10; i++) {
        const page = await openTab(t, name, pageUrl);
        tabs.push(page);
        await page.evaluate(`window.got = [];
        window.client = halod.connect('${url}', { transports: ['${i % 3 === 2 ? 'poll' : 'sse'}'] });
        window.mine = client.subscribe('tab${i}', { presence: true });
        const rooms = Array.from({ length: 126 }, (_, n) => client.subscribe('room' + n));
        for (const room of rooms) room.on('message', (m) => got.push(m.data));
        Promise.all(rooms.map((room) => new Promise((resolve) => room.on('subscribed', resolve)))).then(() => 0)`);
      }
      for (const [i, page] of tabs.entries()) await page.evaluate(`client.publish('room125', ${i})`);
      for (const page of tabs) await expectIn(t, page, 'got', [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
      for (const page of tabs) await page.evaluate('mine.setPresence({ ok: true })');
      for (const page of tabs)
        await expectIn(t, page, 'mine.members', [{ user: 'ann', state: { ok: true }, states: [{ ok: true }] }]);
    },
  );
}
