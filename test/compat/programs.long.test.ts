/** The programs in programs/ compile against today's types. Each was written for a release, and is never changed. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { RELEASES } from './releases.js';

const FLAGS =
  '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --target es2023 --jsx react-jsx --types node';

test("a program of each release compiles against today's types", (t) => {
  const programs = [...new Set(RELEASES.map(({ version }) => join(ROOT, `test/compat/programs/${version}.tsx`)))];
  // registered channels would change the types of all programs that are compiled with them
  const typed = programs.filter((path) => readFileSync(path, 'utf8').includes('interface Register'));
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
  for (const paths of [programs.filter((path) => !typed.includes(path)), ...typed.map((path) => [path])]) {
    const ended = spawnSync(process.execPath, [tsc, ...FLAGS.split(' '), ...paths], { cwd: ROOT, encoding: 'utf8' });
    t.like(ended, { stdout: '', status: 0 });
  }
});
