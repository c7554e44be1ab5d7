/** Channels that the app chooses, in Chromium: two servers run the installed package behind one address, and one is killed. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { build } from 'esbuild';
import { launch, newPage, PAGE_TIMEOUT_MS } from '../../../console/chromium.js';
import { testWithChromium } from '../../../needs.js';
import { environment, install, pack } from '../../../package/packed.js';
import { balance } from '../../balancer.js';
import { until } from '../../running.js';

const SERVER = `
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createNode } from 'halod';

const script = await readFile('page.js');
const server = createServer((request, response) => {
  response.writeHead(200, { 'content-type': 'text/html', 'set-cookie': 'user=bob' });
  response.end('<script type="module">' + script + '</script>');
}).listen(0, '127.0.0.1');
const node = await createNode({
  server,
  seeds: process.argv.slice(2),
  authenticate: ({ headers }) => (headers.cookie === 'user=bob' ? { user: 'bob' } : null),
  authorize: () => false,
  subscriptions: async ({ user }) => JSON.parse(await readFile('rooms.json'))[user],
});
process.on('message', async ([method, ...args]) => process.send(await node[method](...args)));
process.send(server.address().port);
`;

const PAGE = `
import { connect } from 'halod/client';

for (const transport of ['websocket', 'sse', 'poll']) {
  const client = connect('/halod', { transports: [transport] });
  client.on('message', ({ data }) => show(transport, data));
  client.on('gap', () => show(transport, 'gap'));
  client.ready().then(() => show(transport, 'ready'));
}
const source = new EventSource('/halod/v1/subscribe');
source.onmessage = ({ data }) => show('plain', JSON.parse(data).data);
source.addEventListener('gap', () => show('plain', 'gap'));
source.addEventListener('subscribed', function onSubscribed({ lastEventId }) {
  if (lastEventId === '') return;
  source.removeEventListener('subscribed', onSubscribed);
  show('plain', 'ready');
});
`;

async function startServer(t: ExecutionContext, folder: string, ...seeds: string[]) {
  const child = fork(join(folder, 'server.mjs'), seeds, { cwd: folder, env: environment, execArgv: [] });
  t.teardown(() => void child.kill('SIGKILL'));
  const [port] = (await once(child, 'message')) as [number];
  const call = async (...methodAndArguments: string[]): Promise<void> => {
    child.send(methodAndArguments);
    await once(child, 'message');
  };
  return { child, port, call };
}

testWithChromium(
  "a page reads the user's current rooms on every transport, also while its server is killed",
  async (t) => {
    t.timeout(300_000);
    const { folder, packed } = await pack(t);
    await writeFile(join(folder, 'package.json'), '{}');
    await install(folder, packed);
    await writeFile(join(folder, 'server.mjs'), SERVER);
    await build({
      stdin: { contents: PAGE, resolveDir: folder },
      bundle: true,
      format: 'esm',
      outfile: join(folder, 'page.js'),
    });
    const setRooms = (...bob: string[]) => writeFile(join(folder, 'rooms.json'), JSON.stringify({ bob }));
    await setRooms('a', 'b');
    const doomed = await startServer(t, folder);
    const survivor = await startServer(t, folder, `127.0.0.1:${doomed.port}`);
    // at first, all clients are on the server that will be killed
    const ports = [doomed.port];
    const { url } = await balance(t, ports);

    const seen: Record<string, string[]> = { websocket: [], sse: [], poll: [], plain: [] };
    const expectOnly = async (...wanted: string[]): Promise<void> => {
      for (const [reader, got] of Object.entries(seen)) {
        await until(() => got.length >= wanted.length, `${wanted} over ${reader}`, PAGE_TIMEOUT_MS);
        t.deepEqual(got.splice(0).sort(), wanted, reader);
      }
    };
    const refreshAndSay = async (...texts: string[]): Promise<void> => {
      await survivor.call('refresh', 'bob');
      for (const text of texts) await survivor.call('publish', text[0]!, text);
    };
    const browser = await launch();
    t.teardown(() => browser.close());
    const page = await newPage(browser);
    await page.exposeFunction('show', (reader: string, text: string) => seen[reader]!.push(text));
    await page.goto(url);
    await expectOnly('ready');

    await setRooms('b', 'c');
    await refreshAndSay('a1', 'b1', 'c1');
    await expectOnly('b1', 'c1');

    await setRooms('c', 'd');
    ports.push(survivor.port);
    doomed.child.kill('SIGKILL');
    await refreshAndSay('b2', 'c2', 'd2');
    await expectOnly('c2', 'd2');

    await setRooms('a', 'd');
    await refreshAndSay('c3', 'a3', 'd3');
    await expectOnly('a3', 'd3');
  },
);
