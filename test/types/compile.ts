/** Compiles an app in a folder where only halod and the named packages are installed. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';

const FLAGS = ['--strict', '--noEmit', '--module', 'nodenext', '--target', 'es2022', '--jsx', 'react-jsx'];

export const COMPILERS = {
  oldest: join(ROOT, 'test/surroundings/oldest/node_modules/typescript/bin/tsc'),
  newest: join(ROOT, 'node_modules/typescript/bin/tsc'),
};

export interface App {
  /** The code, by the name of its file. */
  readonly files: Readonly<Record<string, string>>;
  readonly packages: readonly string[];
  readonly flags: readonly string[];
}

/** Resolves with the compiler's output, which is empty if there is no error. */
export async function compile({ files, packages, flags }: App, compiler = COMPILERS.newest): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-types-'));
  try {
    await mkdir(join(folder, 'node_modules/@types'), { recursive: true });
    await symlink(ROOT, join(folder, 'node_modules/halod'));
    for (const name of packages) await symlink(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
    await writeFile(join(folder, 'package.json'), '{"type":"module"}');
    for (const [name, code] of Object.entries(files)) await writeFile(join(folder, name), code);
    const args = [compiler, ...FLAGS, ...flags, ...Object.keys(files)];
    return await promisify(execFile)(process.execPath, args, { cwd: folder }).then(
      ({ stdout }) => stdout,
      (error: Error & { stdout: string }) => error.stdout || error.message,
    );
  } finally {
    await rm(folder, { recursive: true });
  }
}
