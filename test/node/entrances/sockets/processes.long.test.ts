/** Sockets with nodes that are processes of their own: they die, or share a port. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { until } from '../../../../bench/torture/harness/cluster.js';
import { startProcess } from '../../../../lib/cli/start/processes.js';
import { run, start } from '../../../cli/running.js';
import { startNode } from '../../running.js';
import { openBy, startBalancer, startEcho, type TcpService } from './services.js';

/** On a busy machine, three workers can take a minute to load their code and form a cluster. */
const APP_START_TIMEOUT_MS = 180_000;

async function startCommand(t: ExecutionContext, { sockets }: TcpService, ...args: string[]) {
  const node = start(['start', '--json', '--port', '0', '--preset', 'local', '--socket', sockets[0]!, ...args]);
  t.teardown(() => {
    node.kill('SIGTERM');
    return node.ended.then(() => {});
  });
  return { ...node, url: (JSON.parse(await node.line(() => true)) as { url: string }).url };
}

/** Each new connection to `url` may reach another worker. */
async function resumesAtEveryWorker(
  t: ExecutionContext,
  service: TcpService,
  url: string,
  token?: string,
): Promise<void> {
  const balancer = await startBalancer(t, [{ url }]);
  const through = balancer.url + new URL(url).pathname.replace(/\/$/, '');
  const who = token === undefined ? {} : { token };
  t.is(await (await openBy(t, 'plain', through, who).opened()).echo('plain'), 'plain');
  const clients = [await openBy(t, 'websocket', through, who).opened(), await openBy(t, 'poll', through, who).opened()];
  for (let i = 0; i < 6; i++) {
    balancer.cut();
    for (const client of clients) {
      const echo = await client.echo(`break ${i}`);
      if (client.isClosed) t.log(await client.closed());
      t.is(echo, `break ${i}`);
    }
  }
  t.is(service.connections.length, 3);
}

test.serial('a socket whose node is killed closes with 4510, once the client has reached another node', async (t) => {
  const service = await startEcho(t);
  const other = await startNode(t, { sockets: service.sockets, relay: true, preset: 'local' });
  const holder = await startCommand(t, service, '--relay', '--seed', other.url);
  const balancer = await startBalancer(t, [holder]);
  const clients = [await openBy(t, 'websocket', balancer.url).opened(), await openBy(t, 'poll', balancer.url).opened()];
  balancer.targets = [holder, other];
  holder.kill('SIGKILL');
  for (const client of clients) t.is((await client.closed()).code, 4510);
  t.is(service.connections.length, 2);
});

test.serial('sockets resume at the shared port of --workers, with a token from the command', async (t) => {
  const service = await startEcho(t);
  const secret = ['--token-secret', 'a secret for the tokens of this test'];
  const { url } = await startCommand(t, service, '--workers', '3', '--relay', ...secret);
  const { stdout } = await run(['token', '--user', 'ann', '--socket', 'service', ...secret]);
  await resumesAtEveryWorker(t, service, url, stdout.trim());
});

test.serial("sockets resume among an app's workers, which have no port of their own", async (t) => {
  const service = await startEcho(t);
  const port = await freePort();
  let ready = 0;
  const worker = fileURLToPath(new URL('./app-worker.js', import.meta.url));
  const app = startProcess([process.execPath, worker, String(port), ...service.sockets], {
    onLine: () => ready++,
    onLog: (line) => console.error(line),
  });
  t.teardown(() => void process.kill(-app.pid, 'SIGKILL'));
  await until('the workers to find each other', APP_START_TIMEOUT_MS, () => ready === 3);
  await resumesAtEveryWorker(t, service, `http://127.0.0.1:${port}/halod`);
});

test.serial('the code of sockets is loaded only by a node that has some', async (t) => {
  const isLoadedWith = async (sockets: string[]): Promise<boolean> => {
    const program = `
      const { createNode } = await import('${new URL('../../../../lib/index.js', import.meta.url)}');
      await (await createNode({ port: 0, sockets: ${JSON.stringify(sockets)} })).close();`;
    const options = { env: { ...process.env, NODE_DEBUG: 'esm' }, maxBuffer: 2 ** 26 };
    const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], options);
    return /lib\/node\/entrances\/sockets\/|socket-stream/.test(stderr);
  };
  t.deepEqual([await isLoadedWith([]), await isLoadedWith(['service=127.0.0.1:1'])], [false, true]);
});
