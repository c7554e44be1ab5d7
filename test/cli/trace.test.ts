/** `halod trace` follows one message to every node. */
import test from 'ava';
import { post, startCluster } from '../node/running.js';
import { run, start } from './running.js';

/** What `halod trace --json` prints. */
interface Traced {
  readonly id: string;
  readonly stored?: { readonly copies: number };
  readonly delivered: readonly { readonly role: string; readonly ms: number | null }[];
}

test('trace publishes a message, and says when it was stored and when each node delivered it', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64, copies: 2, acks: 2 });
  const { code, stdout } = await run(['trace', 'room:1', 'hi', '--json', '--node', nodes[0]!.url]);
  const { stored, delivered } = JSON.parse(stdout) as Traced;
  t.is(code, 0);
  t.is(stored?.copies, 2);
  t.deepEqual(delivered.map(({ role }) => role).sort(), ['copy', 'other', 'owner']);
  t.true(delivered.every(({ ms }) => ms !== null && ms >= 0));
});

test('without data, trace follows the next message that another client publishes', async (t) => {
  const nodes = await startCluster(t, 2, { slots: 64 });
  const trace = start(['trace', 'room:1', '--json', '--node', nodes[0]!.url]);
  await trace.logged(/waiting for the next message/);
  await post(nodes[1]!, '/v1/publish', { channel: 'room:1', data: 'hi', id: 'order-17' });
  const { stdout } = await trace.ended;
  const { id, delivered } = JSON.parse(stdout) as Traced;
  t.is(id, 'order-17');
  t.is(Math.min(...delivered.map(({ ms }) => ms!)), 0, 'times are measured from the first delivery');
});
