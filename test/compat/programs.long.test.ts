/** The programs in programs/ compile against today's types. Each was written for a release, and is never changed. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { RELEASES } from './releases.js';

const FLAGS =
  '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --target es2023 --jsx react-jsx --types node';

test("a program of each release compiles against today's types", (t) => {
  const programs = new Set(RELEASES.map(({ version }) => `test/compat/programs/${version}.tsx`));
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
  const ended = spawnSync(process.execPath, [tsc, ...FLAGS.split(' '), ...programs], { cwd: ROOT, encoding: 'utf8' });
  t.like(ended, { stdout: '', status: 0 });
});
