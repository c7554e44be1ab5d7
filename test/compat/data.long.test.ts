/** The clusters and backups of all releases open, whole, and so does what `npm run compat:data` would store for this one. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { testClusterAndBackup, testSingleNodes, testWithTar } from './opening.js';
import { RELEASES } from './releases.js';
import { ARCHIVES } from './stored.js';

for (const { commit } of RELEASES) testClusterAndBackup(join(ARCHIVES, `${commit}.tgz`));

const folder = mkdtempSync(join(tmpdir(), 'halod-compat-'));
test.after.always(() => rmSync(folder, { recursive: true }));
const next = join(folder, 'next.tgz');

testWithTar('one command makes the data of this release', async (t) => {
  await promisify(execFile)(process.execPath, [fileURLToPath(new URL('make-data.js', import.meta.url)), next]);
  t.deepEqual(readdirSync(folder), ['next.tgz']);
});
testSingleNodes(next);
testClusterAndBackup(next);
