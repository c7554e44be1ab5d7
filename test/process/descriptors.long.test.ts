/** A client opens more connections than a node has file descriptors. Some are reserved for peers and files. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { until, viewOf } from '../../bench/torture/harness/cluster.js';
import { TortureNode } from '../../bench/torture/harness/node-process.js';
import { PATIENCE_MS } from './started.js';

/** Node.js opens about 200 files at once while it imports halod. */
const DESCRIPTORS_MAX = 256;
/** A prefix for a node's command that sets this limit. */
const LIMITING_SHELL = ['sh', '-c', `ulimit -n ${DESCRIPTORS_MAX}; exec "$@"`, 'sh'];

async function start(t: ExecutionContext, name: string, prefix: readonly string[], extra: string[]): Promise<string> {
  const data = await mkdtemp(join(tmpdir(), 'halod-'));
  const place = { name, prefix, options: ['--host', '127.0.0.1', '--port', '0'] };
  const options = ['--data', data, ...extra];
  const node = await TortureNode.start({ place, options });
  t.teardown(async () => {
    await node.kill();
    await rm(data, { recursive: true, force: true });
  });
  return node.url;
}

/** Sends `request`, perhaps incomplete or empty, and keeps the connection open. */
async function openConnection(t: ExecutionContext, url: string, request: string): Promise<Socket> {
  const socket = connect({ port: Number(new URL(url).port), host: '127.0.0.1', allowHalfOpen: true });
  t.teardown(() => socket.destroy());
  socket.on('error', () => {}).resume();
  await Promise.race([once(socket, 'connect'), once(socket, 'close')]);
  socket.write(request);
  return socket;
}

for (const [what, request] of [
  ['sends nothing', ''],
  ['sends half a request', 'GET /v1/cluster HTTP/1.1\r\n'],
  [
    'opens WebSockets',
    'GET /v1/ws HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
  ],
] as const) {
  test.serial(
    `a client that uses up all connections and ${what} affects neither other nodes nor the history on disk`,
    async (t) => {
      const full = await start(t, 'full', LIMITING_SHELL, []);
      for (let i = 0; i < 2 * DESCRIPTORS_MAX; i++) await openConnection(t, full, request);
      const other = await start(t, 'other', [], ['--seed', full]);
      await until('two nodes', PATIENCE_MS, async () => {
        const alive = (await viewOf(other))?.nodes.filter((node) => node.state === 'alive');
        return alive?.length === 2 || undefined;
      });
      // a node confirms its copy only after writing it to disk, so two copies mean that the full node can still write
      const response = await fetch(`${other}/v1/publish`, {
        method: 'POST',
        body: JSON.stringify({ channel: 'room', data: 1 }),
        headers: { 'content-type': 'application/json' },
      });
      t.is(((await response.json()) as { copies: number }).copies, 2);
      t.is((await fetch(`${full}/livez`)).status, 200);
    },
  );
}

test.serial('a node outlives a time in which its app has used up all descriptors', async (t) => {
  const program = `
    import { closeSync, openSync } from 'node:fs';
    import { createNode } from '${new URL('../../lib/index.js', import.meta.url)}';
    const node = await createNode({ host: '127.0.0.1', port: 0 });
    const taken = [];
    try { for (let i = 0; i < ${DESCRIPTORS_MAX}; i++) taken.push(openSync('/dev/null')); } catch {}
    // waits until the node measures its memory
    const { rss } = process.memoryUsage;
    await new Promise((resolve) => (process.memoryUsage.rss = () => (resolve(), rss())));
    for (const fd of taken) closeSync(fd);
    await node.publish('room', 1);
    await node.close();
    console.log('served');`;
  const [shell, ...args] = [...LIMITING_SHELL, process.execPath, '--input-type=module', '-e', program];
  t.is((await promisify(execFile)(shell!, args)).stdout, 'served\n');
});
