/** Each package manager installs halod into an app that has an unsupported version of every optional library. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';
import { environment, npm, pack } from './packed.js';
import { TOOLS, testWithTools } from './tools.js';

const MANAGERS = {
  npm: ['npm', '--no-audit', '--no-fund'],
  pnpm: [
    join(TOOLS, '.bin/pnpm'),
    '--allow-build=msgpackr-extract',
    '--strict-peer-dependencies',
    '--store-dir=store',
    '--config.update-notifier=false',
  ],
  Yarn: [join(TOOLS, '.bin/yarn'), '--non-interactive', '--cache-folder=cache'],
} as const;

const APP = `
import { createNode } from 'halod';
import 'halod/crossws';
const node = await createNode({ port: 0, keyFile: 'node.key' });
await node.publish('room', 'hi');
await node.close({ drain: false });
await import('halod/socket.io').catch((error) => console.log(error.message));`;

const { peerDependencies } = JSON.parse(await readFile(join(ROOT, 'package.json'), 'utf8'));
const registry = (await npm(ROOT, 'config', 'get', 'registry')).trim();

for (const [manager, [program, ...flags]] of Object.entries(MANAGERS)) {
  testWithTools(`${manager} installs halod beside old libraries, and only their adapters object`, async (t) => {
    t.timeout(480_000);
    const { folder, packed } = await pack(t);
    const dependencies: Record<string, string> = {};
    for (const name of Object.keys(peerDependencies)) {
      await mkdir(join(folder, 'old', name), { recursive: true });
      await writeFile(join(folder, 'old', name, 'package.json'), JSON.stringify({ name, version: '0.1.0' }));
      await writeFile(join(folder, 'old', name, 'index.js'), '');
      dependencies[name] = `file:./old/${name}`;
    }
    await writeFile(join(folder, 'package.json'), JSON.stringify({ private: true, dependencies }));
    await writeFile(join(folder, '.yarnrc'), 'disable-self-update-check true\n');
    await writeFile(join(folder, 'app.mjs'), APP);
    const options = { cwd: folder, env: environment };
    // npm fails on peers that are local folders, unless they are installed already
    if (manager === 'npm') await npm(folder, 'install', ...flags);

    await promisify(execFile)(
      program,
      ['add', `file:./${packed.filename}`, '--prefer-offline', `--registry=${registry}`, ...flags],
      options,
    );

    const { stdout, stderr } = await promisify(execFile)(process.execPath, ['app.mjs'], options);
    t.regex(stdout, /^halod needs socket.io-adapter \^2.5.5, but found 0.1.0; run: npm install/);
    t.deepEqual(stderr.match(/halod needs \S+/g), ['halod needs crossws']);
  });
}
