import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { type Message, publisher } from '../../lib/client/index.js';
import type { Node } from '../../lib/node/node.js';
import { call, post, startNode } from '../node/running.js';
import { run } from './running.js';

const MAIL = { match: 'mail:*' };
const headers = { 'content-type': 'application/json' };
const put = async (node: Node, name: string, fields: object) =>
  (await call(node, `/v1/groups/${name}`, { method: 'PUT', headers, body: JSON.stringify({ ...MAIL, ...fields }) }))
    .body;

const infoOf = async (node: Node, name: string) => (await call(node, `/v1/groups/${name}`)).body;

async function untilMailHas(node: Node, field: string, value: number): Promise<void> {
  for (let left = 400; (await infoOf(node, 'mail'))[field] !== value; await pause(50))
    if (left-- === 0) throw new Error(`${field} has not become ${value}`);
}

for (const where of ['publisher', 'node'] as const) {
  test(`${where}: a retry gives the original messages to their group alone, and only once`, async (t) => {
    const node = await startNode(t);
    const app = publisher(node.url);
    t.teardown(() => app.close());
    const got: Message[] = [];
    const failAtFirst = (message: Message): void => {
      if (got.push(message) <= 4) throw new Error('the service is down');
    };
    const options = { attempts: 2, backoff: 0, onError: () => {} };
    await (where === 'node' ? node : app).consume('mail', MAIL, failAtFirst, options).ready();
    await put(node, 'other', {});
    for (const data of [{ to: 'bob' }, new Uint8Array([7])]) await node.publish('mail:1', data);
    await untilMailHas(node, 'setAside', 2);
    for (const retried of [2, 0]) {
      const { stdout } = await run(['groups', 'retry', 'mail', '--json', '--node', node.url]);
      t.deepEqual(JSON.parse(stdout), { name: 'mail', retried, skipped: 0 });
    }
    await untilMailHas(node, 'lag', 0);
    t.deepEqual(got.slice(4), [got[0], got[2]]);
    t.like([await infoOf(node, 'mail'), await infoOf(node, 'other')], [{ attempts: 2, backoff: 0 }, { lag: 2 }]);
  });
}

test('wrong settings and unknown groups are refused', async (t) => {
  const node = await startNode(t);
  for (const fields of [{ attempts: 0 }, { attempts: 101 }, { backoff: '1' }, { backoff: 86_401 }, { lookback: -1 }])
    t.like(await put(node, 'mail', fields), { error: { code: 'bad-request' } });
  t.is((await post(node, '/v1/groups/mail/retry', {})).status, 404);
});
