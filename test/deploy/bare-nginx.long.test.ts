/** Nodes without a cluster secret, behind an nginx on their machine. */
import { createServer } from 'node:http';
import { freePort } from '../../bench/harness/servers.js';
import { devCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { createNode } from '../../lib/index.js';
import { emptyFolder } from '../compat/stored.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { call } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { FORWARDING_NGINX, SILENT_NGINX } from './bare-nginx.js';
import { startProxy } from './proxies.js';

const testWithNginx = testsThatNeed(findProgram('nginx'), 'install nginx');

for (const [kind, nginx] of Object.entries({ with: FORWARDING_NGINX, without: SILENT_NGINX }))
  testWithNginx(`${kind} forwarding headers, the node of another system user cannot join`, async (t) => {
    const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
    t.teardown(() => void server.close());
    for (const place of [{ server }, { port: await freePort() }]) {
      const node = await createNode({ ...place, authenticate: () => null, authorize: () => false });
      t.teardown(() => node.close({ drain: false }));
      const site = await startProxy(t, nginx, [node.on('warning', () => undefined)]);
      const seed = node.url.replace(new URL(node.url).origin, site.url);
      const settings = { environment: { HOME: await emptyFolder(t) }, readyTimeoutMs: PATIENCE_MS };
      const joining = startNodeProcess(devCommand(['--port', '0', '--seed', seed]), settings);
      await t.throwsAsync(
        joining.then((stranger) => stranger.kill('SIGKILL')),
        { message: /same cluster secret/ },
      );
      t.is(node.core.cluster().nodes.length, 1);
    }
  });

testWithNginx('halod dev refuses what nginx declares as forwarded', async (t) => {
  const node = await startNodeProcess(devCommand(['--port', '0']), { readyTimeoutMs: PATIENCE_MS });
  t.teardown(() => node.kill('SIGKILL'));
  const site = await startProxy(t, FORWARDING_NGINX, [node]);
  t.is((await call(node, '/v1/history/news')).status, 200);
  for (const path of ['/v1/history/news', '/v1/backup', '/metrics'])
    t.regex((await call(site, path)).body.error.message, /use halod start/, path);
  t.is((await call(site, '/v1/publish', { method: 'POST', body: '{"channel":"news","data":1}' })).status, 403);
});
