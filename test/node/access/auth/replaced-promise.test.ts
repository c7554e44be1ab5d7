/** zone.js replaces the global `Promise` when Angular renders its first page. This file does so too, and runs in a worker of its own. */
import test from 'ava';
import { connect } from '../../../../lib/client/index.js';
import type { Authenticate } from '../../../../lib/index.js';
import { call, startCluster } from '../../running.js';

globalThis.Promise = class<T> extends Promise<T> {};

test('nodes form a cluster and tell users from visitors although the global Promise is replaced', async (t) => {
  const authenticate: Authenticate = async ({ headers }) => (headers.cookie ? { user: headers.cookie } : null);
  const options = { slots: 16, usersMay: ['read:*', 'publish:*'], authenticate };
  const [node] = await startCluster(t, 2, options);
  const headers = { cookie: 'alice' };
  const client = connect(node!.url, { headers });
  t.teardown(() => client.close());
  await client.ready();

  t.is(client.user, 'alice');
  t.is((await call(node!, '/v1/history/room', { headers })).status, 200);
  t.is((await call(node!, '/v1/history/room')).status, 401);
});
