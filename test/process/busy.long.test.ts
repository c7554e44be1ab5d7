/** A process that is never idle accepts one connection in each turn, so requests wait for seconds although it never stalls. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import test from 'ava';
import { sendAll } from './publishing.js';

const ENTRY = new URL('../../lib/index.js', import.meta.url).href;
const TURN_MS = 25;
const TURNS_BEFORE_CLEARING = 100;
const CONNECTIONS_AHEAD = 130;

const APP = `
  const { readSync } = await import('node:fs');
  const node = await (await import('${ENTRY}')).createNode({ port: 0, slots: 256 });
  console.log(node.url);
  readSync(0, Buffer.alloc(1));
  for (let turn = 0; ; turn++) {
    if (turn === ${TURNS_BEFORE_CLEARING})
      node.publish('room', 'retry', { id: 'id' }).then(() => node.deleteHistory('room'));
    for (const until = performance.now() + ${TURN_MS}; performance.now() < until; );
    if (turn === ${2 * CONNECTIONS_AHEAD}) break;
    await new Promise(setImmediate);
  }`;

test('an attempt that has waited to be accepted does not bring a cleared message back', async (t) => {
  const app = spawn(process.execPath, ['--input-type=module', '--eval', APP], { stdio: ['pipe', 'pipe', 'ignore'] });
  t.teardown(() => app.kill('SIGKILL'));
  const [url] = await once(createInterface(app.stdout), 'line');
  const others = Array.from({ length: CONNECTIONS_AHEAD }, (_, i) => ({ channel: 'other', data: i, id: `id-${i}` }));
  const ahead = await sendAll(url, others);
  const abandoned = await sendAll(url, [{ channel: 'room', data: 'first attempt', id: 'id' }]);
  app.stdin.write('\n');
  t.deepEqual(
    (await ahead.answers).filter(({ error }) => error !== undefined),
    [],
  );
  t.is((await abandoned.answers)[0]!.error?.code, 'copies');
  t.like(await (await fetch(`${url}/v1/history/room`)).json(), { messages: [] });
});
