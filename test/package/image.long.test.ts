/** The command with which the Dockerfile installs the package, run without Docker. */
import { execFile } from 'node:child_process';
import { copyFile, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { environment, pack } from './packed.js';

type Versions = Record<string, { readonly version: string; readonly dev?: true }>;

async function versionsIn(lockfile: string): Promise<Versions> {
  return (JSON.parse(await readFile(lockfile, 'utf8')) as { packages: Versions }).packages;
}

test('the image installs the locked versions and no tools, and halod runs with them', async (t) => {
  const { folder } = await pack(t);
  await copyFile(join(ROOT, 'package-lock.json'), join(folder, 'package-lock.json'));
  const [, install] = /^RUN (tar .*)/m.exec(await readFile(join(ROOT, 'examples/deploy/Dockerfile'), 'utf8'))!;
  const options = { cwd: folder, env: { ...environment, npm_config_prefer_offline: 'true' } };
  await promisify(execFile)('sh', ['-c', install!], options);

  const locked = await versionsIn(join(ROOT, 'package-lock.json'));
  const installed = await versionsIn(join(folder, 'package/node_modules/.package-lock.json'));
  for (const [name, { version }] of Object.entries(installed)) {
    t.is(version, locked[name]!.version, name);
    t.falsy(locked[name]!.dev, name);
  }
  const { stdout } = await promisify(execFile)('package/dist/lib/cli/main.js', ['--version'], options);
  t.true(stdout.includes(locked['']!.version));
});
