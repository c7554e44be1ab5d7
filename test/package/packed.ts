/** The package as npm publishes it, for tests that install it outside the repository. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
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

export async function npm(folder: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)('npm', args, { cwd: folder, env: environment, maxBuffer: 1e8 });
  return stdout;
}

/** `npm pack` takes many seconds, so the tests of a file share its result. */
let packing: Promise<{ packed: Packed; tarball: Buffer }> | undefined;

/** Packs the current build of halod into a new folder, which is deleted after the test. */
export async function pack(t: ExecutionContext): Promise<{ folder: string; packed: Packed }> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-package-'));
  t.teardown(() => rm(folder, { recursive: true }));
  packing ??= npm(ROOT, 'pack', '--json', '--ignore-scripts', '--pack-destination', folder).then(async (json) => {
    const packed = (JSON.parse(json) as Packed[])[0]!;
    return { packed, tarball: await readFile(join(folder, packed.filename)) };
  });
  const { packed, tarball } = await packing;
  await writeFile(join(folder, packed.filename), tarball);
  return { folder, packed };
}

/** Installs the packed halod and the dependencies in the folder's `package.json`. */
export async function install(folder: string, { filename }: Packed): Promise<void> {
  await npm(folder, 'install', '--prefer-offline', '--no-audit', '--no-fund', join(folder, filename));
}
