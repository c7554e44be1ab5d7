/** How the callers of real nodes learn that a claim is in doubt. */
import test from 'ava';
import { post, startCluster } from '../running.js';

const CLAIM = { key: 'seat', ifAbsent: true } as const;

test('while two of four nodes are down, a claim fails with `unavailable` and holds up no later write', async (t) => {
  const [node, , ...lost] = await startCluster(t, 4);
  await Promise.all(lost.map((each) => each.close({ drain: false })));
  await node!.publish('show', 'the failover is over');
  const claim = t.throwsAsync(node!.publish('show', 'ann', CLAIM), { code: 'unavailable' });
  await node!.publish('show', 'Hamlet', { key: 'title' });
  await claim;
  const reply = await post(node!, '/v1/publish', { channel: 'show', data: 'bob', ...CLAIM });
  t.like(reply, { status: 503, body: { error: { code: 'unavailable', retry: true, subcode: 'claim-in-doubt' } } });
  const { messages } = await node!.history('show');
  t.deepEqual(
    messages.map(({ data }) => data),
    ['the failover is over', 'Hamlet'],
  );
});
