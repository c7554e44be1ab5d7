/** The package as npm publishes it, for tests that install it outside the repository. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';

/** The environment without the settings of `npm test`, which apply only to this repository. */
export const environment = Object.fromEntries(
  Object.entries(process.env).filter(
    ([name]) => !/^(?:HALOD_|npm_(?:package|lifecycle|command|config_local_prefix))/i.test(name),
  ),
);

/** What `npm pack --json` says about a package. */
export interface Packed {
  readonly filename: string;
  readonly unpackedSize: number;
  readonly files: readonly { readonly path: string }[];
}

/** On Windows, `npm` is a batch file, which only a shell can run. */
const NPM =
  process.platform === 'win32'
    ? [
        process.execPath,
        process.env['npm_execpath'] ?? join(dirname(process.execPath), 'node_modules/npm/bin/npm-cli.js'),
      ]
    : ['npm'];

export async function npm(folder: string, ...args: string[]): Promise<string> {
  const [program, ...script] = NPM;
  const { stdout } = await promisify(execFile)(program!, [...script, ...args], {
    cwd: folder,
    env: environment,
    maxBuffer: 1e8,
  });
  return stdout;
}

interface Tarball {
  readonly packed: Packed;
  readonly base64: string;
}

let packing: Promise<Tarball> | undefined;

/** `npm pack` takes many seconds, so all files of a run share its result. */
async function packOnce(folder: string): Promise<Tarball> {
  const shared = join(process.env['TEST_RUN_FOLDER'] ?? folder, 'tarball.json');
  if (existsSync(shared)) return JSON.parse(await readFile(shared, 'utf8')) as Tarball;
  const report = await npm(ROOT, 'pack', '--json', '--ignore-scripts', '--pack-destination', folder);
  const packed = (JSON.parse(report) as Packed[])[0]!;
  const tarball = { packed, base64: await readFile(join(folder, packed.filename), 'base64') };
  const unfinished = join(folder, 'tarball.unfinished');
  await writeFile(unfinished, JSON.stringify(tarball));
  await rename(unfinished, shared);
  return tarball;
}

/** Packs the current build of halod into a new folder, which is deleted after the test. */
export async function pack(t: ExecutionContext): Promise<{ folder: string; packed: Packed }> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-package-'));
  t.teardown(() => rm(folder, { recursive: true }));
  packing ??= packOnce(folder);
  const { packed, base64 } = await packing;
  await writeFile(join(folder, packed.filename), base64, 'base64');
  return { folder, packed };
}

/** Installs the packed halod and the dependencies in the folder's `package.json`. */
export async function install(folder: string, { filename }: Packed): Promise<void> {
  await npm(folder, 'install', '--prefer-offline', '--no-audit', '--no-fund', join(folder, filename));
}
