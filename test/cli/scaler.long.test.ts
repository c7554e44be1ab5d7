/** `halod cluster --min --max` with real nodes. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { connect } from '../../lib/client/index.js';
import { start } from './running.js';

test('a cluster scales with an API key from a file', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const environment = { HALOD_API_KEY_FILE: join(directory, 'key'), HALOD_TARGET_CLIENTS: '1' };
  await writeFile(environment.HALOD_API_KEY_FILE, 'k'.repeat(32));
  const cluster = start(['cluster', '--json', '--port', '0', '--min', '1', '--max', '2'], { environment });
  t.teardown(async () => {
    cluster.kill('SIGTERM');
    await cluster.ended;
  });
  const { url } = JSON.parse(await cluster.line((line) => line.includes('"ready"')));
  for (const user of ['alice', 'bob', 'carol']) {
    const client = connect([url], { user });
    t.teardown(() => client.close());
  }
  t.like(JSON.parse(await cluster.line((line) => line.includes('"scale"'))), { from: 1, to: 2 });
});
