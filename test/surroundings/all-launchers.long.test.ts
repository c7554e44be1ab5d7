/** Each framework under each launcher, with default options. */
import { freePort } from '../../bench/harness/servers.js';
import { until } from '../node/running.js';
import { deploy, LaunchedSite, restart } from './launched-site.js';
import { install, LAUNCHERS, launcherTest, PM2, underPm2 } from './launcher-table.js';

for (const framework of ['express', 'fastify', 'hono', 'nest', 'next']) {
  launcherTest(`${framework} loses nothing in a restart or a deploy, under any launcher`, async (t) => {
    const installed = await install(t, framework);
    for (const launcher of Object.keys(LAUNCHERS) as (keyof typeof LAUNCHERS)[]) {
      // Next.js compiles TypeScript itself
      if (framework === 'next' && launcher === 'tsx') continue;
      await Promise.all([restart(t, installed, launcher), deploy(t, installed, launcher)]);
    }
  });
}

launcherTest('`pm2 reload` loses nothing if PM2 waits for the node, which otherwise refuses to start', async (t) => {
  const installed = await install(t, 'express');
  const port = await freePort();
  const careless = await underPm2(installed, { autorestart: false });
  const refused = installed.app.start(careless.line, { ...careless.variables, PORT: String(port) });
  await until(() => refused.output.includes('set `wait_ready: true`'), 'the refusal', 60_000);
  refused.kill('SIGKILL');

  const site = await LaunchedSite.create(t, installed, 'pm2 reload', port);
  const launch = await underPm2(installed, { instances: 2, wait_ready: true, listen_timeout: 120_000 });
  await site.start(launch, port, { HALOD_DATA: 'false' });
  site.openPage();
  await site.check('before the reload');
  await installed.app.run(`node ${PM2} reload app`, launch.variables);
  await site.check('after the reload');
});
