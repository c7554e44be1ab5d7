/** The releases whose data users may have, oldest first, and how to get one of them running. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';

export interface Release {
  readonly commit: string;
  readonly version: string;
  /** The newest format of its history on disk. */
  readonly format: number;
}

export const RELEASES: readonly Release[] = [
  { commit: 'a4e7996', version: '0.1.0', format: 1 },
  { commit: '18be9c52', version: '1.0.0-rc.1', format: 2 },
  // the only release that shares its version with another
  { commit: '532e2758', version: '1.0.0-rc.1', format: 2 },
  { commit: '9ae78eb6', version: '1.0.0-rc.2', format: 3 },
  { commit: 'b7056732', version: '1.0.0-rc.3', format: 4 },
  { commit: '5d5625b9', version: '1.0.0-rc.4', format: 5 },
  { commit: 'e9657a83', version: '1.0.0-rc.5', format: 6 },
  { commit: '52e9ff1c', version: '1.0.0', format: 6 },
];

export const LAST_RELEASE = RELEASES.at(-1)!;

/** Ignored by git, and emptied by `npm ci`. */
const CACHE = join(ROOT, 'node_modules/.cache/halod-releases');
const run = promisify(execFile);

/** False in a shallow clone, or in a folder that is not a clone. */
export function isInCheckout({ commit }: Release, cwd = ROOT): boolean {
  return spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd }).status === 0;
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
    await compile(folder);
    // the scripts read files of packages by their paths; the link must not stay, because it leads to a folder above it
    await symlink(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    await run(process.execPath, ['dist/scripts/assets.js'], { cwd: folder });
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

/** Imports a module of a release. `path` is below its `lib`. */
export async function loadRelease<Module>(release: Release, path: string): Promise<Module> {
  return import(pathToFileURL(join(await buildRelease(release), 'dist/lib', path)).href);
}

async function extract(commit: string, folder: string): Promise<void> {
  await run('git', ['archive', '--output', join(folder, 'sources.tar'), commit], { cwd: ROOT });
  await run('tar', ['-xf', 'sources.tar'], { cwd: folder });
}

/** Compiles the library in `folder` into its `dist`. */
async function compile(folder: string): Promise<void> {
  const output = { target: 'es2023', module: 'esnext', verbatimModuleSyntax: true, rootDir: '.', outDir: 'dist' };
  const compilerOptions = { ...output, noCheck: true, noResolve: true, types: [] };
  const config = join(folder, 'tsconfig.unchecked.json');
  await writeFile(config, JSON.stringify({ compilerOptions, include: ['lib', 'scripts'] }));
  await run(process.execPath, [join(ROOT, 'node_modules/typescript-native/bin/tsc'), '--project', config]);
}
