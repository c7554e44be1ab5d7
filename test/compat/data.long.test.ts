/** The clusters and backups of all releases open, whole, and so does what `npm run compat:data` would store for this one. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import { call } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { testClusterAndBackup, testSingleNodes, testWithTar } from './opening.js';
import { RELEASES } from './releases.js';
import { ARCHIVES, BOUND, openStored, readChannel, unpack } from './stored.js';

for (const { commit } of RELEASES) testClusterAndBackup(join(ARCHIVES, `${commit}.tgz`));

for (const { commit } of RELEASES.filter(({ format }) => format >= 3)) {
  testWithTar(`${commit}.tgz: a key that is bound to a user is removed if the user does not come back`, async (t) => {
    const stored = await unpack(t, join(ARCHIVES, `${commit}.tgz`));
    const node = await openStored(t, stored, { data: join(stored.folder, 'killed') });
    const { channel, key, user } = BOUND;
    await until(
      'the key is removed',
      PATIENCE_MS,
      async () => !(key in (await call(node, `/v1/state/${channel}`)).body.state),
    );
    t.like((await readChannel(node, channel)).messages, [
      { key, user, data: true, while: 'connected' },
      { key, data: null },
    ]);
  });
}

const folder = mkdtempSync(join(tmpdir(), 'halod-compat-'));
test.after.always(() => rmSync(folder, { recursive: true }));
const next = join(folder, 'next.tgz');

testWithTar('one command makes the data of this release', async (t) => {
  await promisify(execFile)(process.execPath, [fileURLToPath(new URL('make-data.js', import.meta.url)), next]);
  t.deepEqual(readdirSync(folder), ['next.tgz']);
});
testSingleNodes(next);
testClusterAndBackup(next);
