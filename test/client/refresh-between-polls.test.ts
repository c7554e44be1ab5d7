/** It replaces `fetch`, so it runs in a worker of its own. */
import test from 'ava';
import { connect } from '../../lib/client/index.js';
import { startNode, until } from '../node/running.js';

test('a polling client hears of a refresh that came between two of its polls', async (t) => {
  const node = await startNode(t, { authenticate: () => ({ user: 'ann' }) });
  const plainFetch = fetch;
  let hasRefreshed = false;
  globalThis.fetch = async (url, init) => {
    if (!hasRefreshed && /wait=[1-9]/.test(String(url))) {
      await node.refresh('ann');
      hasRefreshed = true;
    }
    return plainFetch(url, init);
  };
  const client = connect(node.url, { transports: ['poll'] });
  t.teardown(() => client.close());
  let hasHeard = false;
  client.on('refreshed' as never, () => (hasHeard = true));
  await t.notThrowsAsync(until(() => hasHeard, 'the news of the refresh'));
});
