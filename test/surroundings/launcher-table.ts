/** The launchers and frameworks through which an app's node must lose nothing. launched-site.ts has what happens to each. */
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { BUN } from '../../bench/harness/bun.js';
import { ROOT } from '../architecture/sources.js';
import { FrameworkApp } from '../examples/framework-app.js';
import { testsThatNeed } from '../needs.js';

const APPS = 'test/surroundings/launchers';
export const PM2 = join(ROOT, 'test/surroundings/guest/node_modules/pm2/bin/pm2');

export const launcherTest = testsThatNeed(
  existsSync(PM2) && existsSync(BUN),
  'run test/surroundings/runtimes/install, and npm ci --prefix test/surroundings/guest',
);

export interface Installed {
  readonly app: FrameworkApp;
  /** The script, and its arguments. */
  readonly program: string;
}

export interface Launch {
  readonly line: string;
  readonly variables?: Record<string, string>;
  /** Whether to signal all of its processes, as systemd and a terminal do, instead of only the first. */
  readonly signalsAll?: boolean;
}

const NEXT_FILES = {
  'lib/halod.js': `
    import { sharedNode } from 'halod';
    import { reportReadiness } from './news.js';
    export const halod = await sharedNode({ env: true });
    reportReadiness(halod);`,
  'app/news/route.js': `
    import { halod } from '../../lib/halod.js';
    import { store } from '../../lib/news.js';
    export const POST = async (request) => Response.json(await store(halod, await request.json()));`,
  'app/events/route.js': `
    import { halod } from '../../lib/halod.js';
    import { events } from '../../lib/news.js';
    export const dynamic = 'force-dynamic';
    export const GET = (request) => events(halod, request);`,
};

export async function install(t: ExecutionContext, framework: string): Promise<Installed> {
  const installed = await installApp(t, framework);
  await installed.app.run(`npm pkg set scripts.start='node ${installed.program}'`);
  return installed;
}

async function installApp(t: ExecutionContext, framework: string): Promise<Installed> {
  if (framework !== 'next') return { app: await FrameworkApp.install(t, APPS), program: `${framework}.js` };
  const app = await FrameworkApp.install(t, 'examples/frameworks/next');
  await cp(join(ROOT, APPS, 'news.js'), join(app.folder, 'lib/news.js'));
  for (const [file, text] of Object.entries(NEXT_FILES)) {
    await mkdir(dirname(join(app.folder, file)), { recursive: true });
    await writeFile(join(app.folder, file), text);
  }
  await app.run('next build');
  return { app, program: 'node_modules/next/dist/bin/next start -H 127.0.0.1' };
}

export const LAUNCHERS = {
  node: async ({ program }) => ({ line: `node ${program}` }),
  tsx: async ({ program }) => ({ line: `tsx ${program}` }),
  // npm signals only the shell of its script, and not every shell passes that on
  'npm start': async () => ({ line: 'npm start', signalsAll: true }),
  PM2: (installed) => underPm2(installed, { wait_ready: true, listen_timeout: 120_000 }),
  Bun: async ({ program }) => ({ line: `${BUN} ${program}`, variables: { DO_NOT_TRACK: '1' } }),
} satisfies Record<string, (installed: Installed) => Promise<Launch>>;

export async function underPm2({ app, program }: Installed, settings: object): Promise<Launch> {
  const home = await mkdtemp(join(app.folder, '../pm2-'));
  // without this file and the variable, PM2 asks its makers' server for the newest version
  await writeFile(join(home, 'touch'), '');
  const [file, ...args] = program.split(' ');
  // pm2-runtime passes its own arguments on to the app, and Next.js would take them for its folder
  const script = join(home, 'app.mjs');
  const path = JSON.stringify(join(app.folder, file!));
  await writeFile(
    script,
    `process.argv = [process.execPath, ${path}, ...${JSON.stringify(args)}]; await import(${path});`,
  );
  const config = join(home, 'apps.json');
  const apps = [{ name: 'app', script, cwd: app.folder, exec_mode: 'cluster', instances: 1, ...settings }];
  await writeFile(config, JSON.stringify({ apps }));
  return { line: `node ${PM2}-runtime ${config}`, variables: { PM2_HOME: home, PM2_DISABLE_VERSION_CHECK: 'true' } };
}
