/** A sample of all-launchers.long.test.ts. */
import { deploy, restart } from './launched-site.js';
import { install, launcherTest } from './launcher-table.js';

launcherTest('Fastify under tsx loses nothing in a restart, and Hono under node nothing in deploys', async (t) => {
  const { app } = await install(t, 'fastify');
  await Promise.all([
    restart(t, { app, program: 'fastify.js' }, 'tsx'),
    deploy(t, { app, program: 'hono.js' }, 'node'),
  ]);
});
