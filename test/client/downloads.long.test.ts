/** A bundled page in Chromium, whose server fails to deliver the parts of the client that are loaded on use. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { build } from 'esbuild';
import { ROOT } from '../architecture/sources.js';
import { launch, newPage } from '../console/chromium.js';
import { testsThatNeed } from '../needs.js';
import { startEcho } from '../node/entrances/sockets/services.js';
import { startNode, until } from '../node/running.js';
import { CHROMIUM } from '../programs.js';

const testInPage = testsThatNeed(CHROMIUM, "install Debian's chromium");

const PARTS = ['channel-state', 'http-transport', 'outbox-driver', 'patterns', 'socket-session'];

const pageFor = (url: string): string => `import { connect } from 'halod/client';
  console.warn = (_, text) => report(text);
  const client = connect('${url}').on('error', () => undefined);
  client.subscribe('room', { state: true }).on('state', (state) => report('state ' + state.get('status')));
  client.subscribe('room', { after: 'start', lats: 1 }).on('message', ({ data }) => report('message ' + data));
  client.openSocket('service').onopen = () => report('socket');
  connect('${url}', { transports: ['sse'] }).ready().then(() => report('sse'));
  client.subscribe({ match: 'ro*' }).on('subscribed', () => report('pattern'));
  connect('${url}', { outbox: localStorage, user: '' }).on('error', () => undefined).on('pending', () => report('outbox'));`;

/** Browsers that remember a failed import never ask for its URL again. This does the same, whatever the version of Chromium does. */
const REMEMBERING_IMPORT = `globalThis.modules ??= new Map();
  const importOnce = (name) => {
    const url = new URL(name, import.meta.url).href;
    return modules.get(url) ?? modules.set(url, import(url)).get(url);
  };`;

for (const failure of ['reset', '503'] as const) {
  testInPage(`every part works once it can be downloaded, after three failures with ${failure}`, async (t) => {
    const node = await startNode(t, {
      sockets: (await startEcho(t)).sockets,
      origins: ['*'],
      authorize: () => true,
    } as never);
    await node.publish('room', 'cooking', { key: 'status' });
    const stdin = { contents: pageFor(node.url), resolveDir: ROOT };
    const { outputFiles } = await build({
      stdin,
      bundle: true,
      splitting: true,
      format: 'esm',
      outdir: '/',
      write: false,
    });
    const failures = new Map(PARTS.map((part) => [part, 0]));
    const server = createServer(({ url = '', socket }, response) => {
      const file = outputFiles.find(({ path }) => path === url);
      const part = PARTS.find((name) => url.startsWith(`/${name}-`));
      response.setHeader('connection', 'close').setHeader('content-type', file ? 'text/javascript' : 'text/html');
      if (part !== undefined && failures.get(part)! < 3) {
        failures.set(part, failures.get(part)! + 1);
        return void (failure === 'reset' ? socket.resetAndDestroy() : response.writeHead(503).end());
      }
      if (file === undefined) return void response.end('<script type="module" src="/stdin.js"></script>');
      response.end(
        failure === 'reset' ? file.text : REMEMBERING_IMPORT + file.text.replace(/\bimport\(/g, 'importOnce('),
      );
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => server.close().closeAllConnections());
    const browser = await launch();
    t.teardown(() => browser.close());
    const page = await newPage(browser);
    const reports = new Set<string>();
    await page.exposeFunction('report', (text: string) => void reports.add(text));
    await page.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
    const expected = [
      'message cooking',
      'outbox',
      'pattern',
      'socket',
      'sse',
      'state cooking',
      'the option lats is ignored; did you mean last?',
    ];
    await until(() => reports.size >= expected.length, 'every part to work');
    t.deepEqual([...reports].sort(), expected);
    t.deepEqual([...new Set(failures.values())], [3]);
  });
}
