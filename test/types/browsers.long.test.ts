/** The oldest browsers in docs/support.md have the library of ES2021. */
import { spawnSync } from 'node:child_process';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';

test("the client for browsers uses nothing of JavaScript's library that is newer than ES2021", (t) => {
  const flags = '--ignoreConfig --noEmit --module nodenext --target es2022 --lib es2021,dom,dom.iterable'.split(' ');
  const args = ['node_modules/typescript/bin/tsc', ...flags, 'lib/client/browser.ts'];
  t.like(spawnSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' }), { status: 0, stdout: '' });
});
