/** A node with a separate port for operators. */
import test from 'ava';
import { call, post, startNode } from '../../running.js';

test('with an admin port, HTTP calls for operators work only there', async (t) => {
  const node = await startNode(t, { adminPort: 0 });
  const admin = { url: node.adminUrl };
  t.regex(admin.url, /^http:\/\/127\.0\.0\.1:\d+$/);
  for (const path of ['/metrics', '/console', '/console/assets/index.html', '/console/assets/', '/']) {
    t.is((await call(node, path)).status, 404, path);
    t.true((await call(admin, path)).status < 400, path);
  }
  // these work on both ports; the pages of apps may load the client from `/console/client`
  for (const path of ['/livez', '/readyz', '/v1/cluster', '/console/client/index.js', '/v1/history/room']) {
    t.is((await call(node, path)).status, 200, path);
    t.is((await call(admin, path)).status, 200, path);
  }
  for (const [path, body] of [
    ['/v1/disconnect', { user: 'bob' }],
    ['/v1/kick', { user: 'bob', channel: 'room' }],
    ['/v1/revoke', { user: 'bob' }],
    ['/v1/drain', {}],
  ] as const) {
    const refused = await post(node, path, body);
    t.is(refused.status, 404, path);
    t.regex(refused.body.error.message, /--admin-port/);
    t.true((await post(admin, path, body)).status < 300, path);
  }
});

test('if other machines can reach the admin port, a node does not start without a secret', async (t) => {
  await t.throwsAsync(startNode(t, { adminPort: 0, adminHost: '0.0.0.0' }), {
    message: /other machines.*--cluster-secret/,
  });
});
