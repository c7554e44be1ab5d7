/** Nodes and clients before `OLDEST_RELEASE` are refused, with that reason. upgrade.long.test.ts has those that work. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import test from 'ava';
import { isTooOld, OLDEST_RELEASE } from '../../lib/base/oldest-release.js';
import { VERSION } from '../../lib/base/version.js';
import { connect } from '../../lib/client/index.js';
import { createNode } from '../../lib/index.js';
import { run } from '../cli/running.js';
import { call, startNode, TestSocket, until } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { testWithHistory } from './history.js';
import { buildRelease, LAST_RELEASE, loadRelease, RELEASES } from './releases.js';
import { emptyFolder } from './stored.js';

const TOO_OLD = RELEASES.findLast(({ version }) => isTooOld(version))!;
const REASON = `${OLDEST_RELEASE} or later`;

test('versions are compared by their numbers, and a prerelease comes before its release', (t) => {
  t.deepEqual(['0.1.0', '0.10.0', '1.0.0-rc.5'].map(isTooOld), [true, true, true]);
  t.deepEqual([LAST_RELEASE.version, VERSION, '1.0.1-rc.1', '10.0.0'].filter(isTooOld), []);
});

testWithHistory(`beside a seed of ${TOO_OLD.version}, a node exits and commands fail, with the reason`, async (t) => {
  const release = await loadRelease<{ createNode: typeof createNode }>(TOO_OLD, 'index.js');
  const old = await release.createNode({ port: 0 });
  t.teardown(() => old.close({ drain: false }));
  for (const command of [
    ['--insecure', '--port', '0', '--seed', old.url, '--bootstrap'],
    ['status', '--node', old.url],
    ['backup', join(await emptyFolder(t), 'backup'), '--node', old.url],
  ]) {
    const { code, stderr } = await run(command);
    t.not(code, 0);
    t.true(stderr.includes(TOO_OLD.version) && stderr.includes(REASON), stderr);
  }
});

testWithHistory(`a node of ${TOO_OLD.version} cannot join, and both nodes give the reason`, async (t) => {
  const node = await startNode(t, { insecure: true });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const main = join(await buildRelease(TOO_OLD), 'dist/lib/cli/main.js');
  const old = spawn(process.execPath, [main, '--port', '0', '--seed', node.url]);
  t.teardown(() => void old.kill('SIGKILL'));
  let output = '';
  old.stderr.on('data', (chunk) => {
    output += chunk;
  });
  await until(() => output.includes(`the other node runs ${VERSION}`), 'the warning of the old node', PATIENCE_MS);
  await until(() => warnings.some((text) => text.includes(REASON)), "the warning of today's node");
  t.is(node.core.cluster().nodes.length, 1);
});

test('a client that states an older release is refused over every transport', async (t) => {
  const node = await startNode(t);
  const query = `halod=${TOO_OLD.version}&channel=room`;
  const closed = await new TestSocket(t, `${node.url}/v1/ws?${query}`).waitForClose();
  t.true(closed.code === 4400 && closed.reason.includes(REASON), closed.reason);
  for (const path of ['/v1/subscribe', '/v1/poll']) {
    const { status, body } = await call(node, `${path}?${query}`);
    t.true(status === 400 && body.error.message.includes(REASON), path);
  }
});

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`the client states its release over ${transport}`, async (t) => {
    const stated = new Set<string | null>();
    const node = await createNode({
      port: 0,
      usersMay: ['read:*', 'publish:*'],
      authenticate: ({ url }) => {
        stated.add(new URL(url!, 'http://node').searchParams.get('halod'));
        return { user: 'ann' };
      },
    });
    t.teardown(() => node.close({ drain: false }));
    const client = connect(node.url, { transports: [transport] });
    t.teardown(() => client.close());
    await client.publish('room', 1);
    t.deepEqual([...stated], [VERSION]);
  });
}
