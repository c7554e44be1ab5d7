/** The releases that users have, oldest first, and how to get one of them running. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';
import { followMovedModules } from './moved-modules.js';

export interface Release {
  readonly commit: string;
  readonly version: string;
  /** The newest format of its history on disk. */
  readonly format: number;
  /** The version of its protocol between nodes; 0 for a release with an earlier handshake. */
  readonly wire: number;
}

export const RELEASES: readonly Release[] = [
  { commit: 'a4e7996', version: '0.1.0', format: 1, wire: 0 },
  { commit: '18be9c52', version: '1.0.0-rc.1', format: 2, wire: 1 },
  // the only release that shares its version with another
  { commit: '532e2758', version: '1.0.0-rc.1', format: 2, wire: 1 },
  { commit: '9ae78eb6', version: '1.0.0-rc.2', format: 3, wire: 2 },
  { commit: 'b7056732', version: '1.0.0-rc.3', format: 4, wire: 3 },
  { commit: '5d5625b9', version: '1.0.0-rc.4', format: 5, wire: 4 },
  { commit: 'e9657a83', version: '1.0.0-rc.5', format: 6, wire: 5 },
  { commit: '52e9ff1c', version: '1.0.0', format: 6, wire: 6 },
];

export const LAST_RELEASE = RELEASES.at(-1)!;

/** Ignored by git, and emptied by `npm ci`. */
const CACHE = join(ROOT, 'node_modules/.cache/halod-releases');
const run = promisify(execFile);

/** False in a shallow clone, or in a folder that is not a clone. */
export function isInCheckout({ commit }: Release): boolean {
  return spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT }).status === 0;
}

/**
 * Returns a folder with the release, ready to run. It is compiled without checking types, and finds its dependencies in this
 * checkout.
 */
export async function buildRelease({ commit }: Release): Promise<string> {
  const built = join(CACHE, commit);
  if (existsSync(built)) return built;
  await mkdir(CACHE, { recursive: true });
  const folder = await mkdtemp(`${built}-`);
  try {
    await extract(commit, folder);
    // up to 1.0.0-rc.1 the scripts were a part of lib
    const scripts = existsSync(join(folder, 'scripts')) ? 'scripts' : 'lib/build';
    await compile(folder, ['lib', scripts]);
    // the scripts read files of packages by their paths; the link must not stay, because it leads to a folder above it
    await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    await run(process.execPath, [`dist/${scripts}/assets.js`], { cwd: folder });
    await rm(join(folder, 'node_modules'));
    await rename(folder, built).catch((error: unknown) => {
      // another test may have been faster
      if (!existsSync(built)) throw error;
    });
    return built;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Puts the tests and examples of a release into an empty folder, with today's library in place of its own. */
export async function buildTestsOf({ commit }: Release, folder: string): Promise<void> {
  await extract(commit, folder);
  await compile(folder, ['test/**/*.ts', 'bench', 'examples/**/*.ts']);
  await followMovedModules(join(folder, 'dist'));
  for (const path of ['node_modules', 'package.json', 'dist/lib']) {
    await rm(join(folder, path), { force: true, recursive: true });
    await symlink(join(ROOT, path), join(folder, path));
  }
}

async function extract(commit: string, folder: string): Promise<void> {
  await run('git', ['archive', '--output', join(folder, 'sources.tar'), commit], { cwd: ROOT });
  await run('tar', ['-xf', 'sources.tar'], { cwd: folder });
}

/** Compiles the sources in the `parts` of `folder` into its `dist`. */
async function compile(folder: string, parts: readonly string[]): Promise<void> {
  const output = { target: 'es2023', module: 'esnext', verbatimModuleSyntax: true, rootDir: '.', outDir: 'dist' };
  const compilerOptions = { ...output, noCheck: true, noResolve: true, types: [] };
  const config = join(folder, 'tsconfig.unchecked.json');
  await writeFile(config, JSON.stringify({ compilerOptions, include: parts, exclude: ['lib/sim'] }));
  await run(process.execPath, [join(ROOT, 'node_modules/typescript-native/bin/tsc'), '--project', config]);
}
