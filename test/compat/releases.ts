/** The releases that users have, oldest first, and how to get one of them running. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';

export interface Release {
  readonly commit: string;
  readonly version: string;
  /** The format of its history on disk. */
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
];

export const LAST_RELEASE = RELEASES.at(-1)!;

/** Ignored by git, and emptied by `npm ci`. */
const CACHE = join(ROOT, 'node_modules/.cache/halod-releases');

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
  const run = promisify(execFile);
  try {
    await run('git', ['archive', '--output', join(folder, 'sources.tar'), commit], { cwd: ROOT });
    await run('tar', ['-xf', 'sources.tar'], { cwd: folder });
    // up to 1.0.0-rc.1 the scripts were a part of lib
    const scripts = existsSync(join(folder, 'scripts')) ? 'scripts' : 'lib/build';
    for (const part of ['lib', scripts]) await compile(folder, part);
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

async function compile(folder: string, part: string): Promise<void> {
  const { default: ts } = await import('typescript');
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext, verbatimModuleSyntax: true };
  for (const name of await readdir(join(folder, part), { recursive: true })) {
    if (!name.endsWith('.ts') || name.endsWith('.d.ts') || name.startsWith('sim')) continue;
    const target = join(folder, 'dist', part, name.replace(/ts$/, 'js'));
    const source = await readFile(join(folder, part, name), 'utf8');
    await mkdir(dirname(target), { recursive: true });
    await writeFile(target, ts.transpileModule(source, { compilerOptions }).outputText);
  }
}
