/** Earlier releases: their clients work with today's nodes, and so do their nodes as far back as `oldestWire`. */
import { execFile, spawn } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type * as currentLibrary from '../../lib/client/index.js';
import type * as currentEntry from '../../lib/index.js';
import { WIRE_VERSIONS } from '../../lib/wire/peer/handshake.js';
import { WIRE_WITH_LOGOUTS } from '../../lib/wire/peer/revocations.js';
import { makeDirectory } from '../cli/backups.js';
import { run } from '../cli/running.js';
import { call, startNode, TestSocket, until } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { testWithHistory } from './history.js';
import { buildRelease, RELEASES, type Release } from './releases.js';
import { readChannel } from './stored.js';

const CHANNELS = Array.from({ length: 16 }, (_, i) => `room:${i}`);

async function load<Module>(release: Release, path: string): Promise<Module> {
  return import(pathToFileURL(join(await buildRelease(release), 'dist/lib', path)).href);
}

for (const release of RELEASES) {
  testWithHistory(`a client of ${release.commit} publishes and reads at today's nodes`, async (t) => {
    const { connect } = await load<typeof currentLibrary>(release, 'client/index.js');
    const node = await startNode(t);
    const client = connect(node.url, { user: 'ann' });
    t.teardown(() => client.close());
    const seen: unknown[] = [];
    await node.publish('room', 'stored');
    client.subscribe('room', { after: 'start' }).on('message', ({ data }) => seen.push(data));
    await client.publish('room', 'live');
    await until(() => seen.length === 2, 'both messages');
    t.deepEqual(seen, ['stored', 'live']);
  });

  if (release.wire < WIRE_VERSIONS.oldestWire) continue;
  testWithHistory(
    `a node of ${release.commit} shares its channels with today's, which sends it nothing newer`,
    async (t) => {
      const { createNode } = await load<typeof currentEntry>(release, 'index.js');
      const old = await createNode({ port: 0 });
      t.teardown(() => old.close({ drain: false }));
      const nodes = [old, await startNode(t, { seeds: [old.url] })] as const;
      for (const channel of CHANNELS) {
        for (const [data, node] of nodes.entries()) await node.publish(channel, data, { id: `from-${data}` });
        t.like(await call(nodes[1], `/v1/history/${channel}/from-0`, { method: 'DELETE' }), { status: 200 });
        for (const node of nodes) await t.throwsAsync(node.publish(channel, 0, { id: 'from-0' }), { code: 'deleted' });
        for (const node of nodes)
          t.deepEqual(
            (await readChannel(node, channel)).messages.map(({ id }) => id),
            ['from-1'],
          );
      }
    },
  );
}

testWithHistory('a node of an earlier release counts as missing in a logout, and closes no connection', async (t) => {
  const release = RELEASES.findLast(({ wire }) => wire < WIRE_WITH_LOGOUTS)!;
  const { createNode } = await load<typeof currentEntry>(release, 'index.js');
  const old = await createNode({ port: 0, relay: true, authenticate: () => ({ user: 'ann' }) });
  t.teardown(() => old.close({ drain: false }));
  const node = await startNode(t, { seeds: [old.url] });
  const socket = new TestSocket(t, `${old.url}/v1/ws?channel=room`);
  await socket.waitFor('subscribed', 2);

  t.deepEqual(await node.reauthenticate('ann'), { nodes: 1, missing: 1 });

  t.deepEqual(old.core.revocations.all, node.core.revocations.all);
  await node.publish('room', 1);
  await socket.waitFor('message');
});

testWithHistory(
  'large messages wait for the upgrade, and then 1.0.0-rc.4 can only read them as a client',
  async (t) => {
    const release = RELEASES.find(({ wire }) => wire === 4)!;
    const { createNode } = await load<typeof currentEntry>(release, 'index.js');
    const { connect } = await load<typeof currentLibrary>(release, 'client/index.js');
    const main = join(await buildRelease(release), 'dist/lib/cli/main.js');
    const runOld = (...args: string[]) =>
      promisify(execFile)(process.execPath, [main, ...args], { timeout: PATIENCE_MS });
    const [data, folder] = [await makeDirectory(t), await makeDirectory(t)];
    const large = 'x'.repeat(999_998);
    const old = await createNode({ port: 0 });
    t.teardown(() => old.close({ drain: false }));
    const node = await startNode(t, { seeds: [old.url], messageSize: '1MB' });
    for (const keep of [true, false])
      await t.throwsAsync(node.publish('room', large, { keep }), { code: 'not-upgraded' });
    await node.publish('room', 'small');

    await old.close();
    await until(() => (node.core.membership.get(old.id)?.state ?? 'left') === 'left', 'the old node to leave');
    await node.publish('room', large);
    const withDefault = await startNode(t, { seeds: [node.url], data });
    const client = connect(withDefault.url);
    t.teardown(() => client.close());
    const seen: unknown[] = [];
    client.subscribe('room', { after: 'start' }).on('message', (message) => seen.push(message.data));
    await until(() => seen.length === 2, 'both messages');
    t.true(seen[1] === large);

    await t.throwsAsync(runOld('start', '--port', '0', '--seed', withDefault.url), {
      message: /messages above 64 KiB/,
    });
    const backup = join(folder, 'backup');
    t.like(await run(['backup', backup, '--node', node.url]), { code: 0 });
    await t.throwsAsync(runOld('restore', backup, '--data', join(folder, 'data')), { message: /in format 6/ });
    await withDefault.close({ drain: false });
    await t.throwsAsync(createNode({ port: 0, data }), { message: /in format 6/ });
  },
);

// groups came with wire version 3
for (const release of RELEASES.filter(({ wire }) => wire >= 3)) {
  testWithHistory(`a node of ${release.commit} takes over the group of today's single node`, async (t) => {
    const { createNode } = await load<typeof currentEntry>(release, 'index.js');
    const node = await startNode(t);
    const done: unknown[] = [];
    const worker = node.consume('work', { match: 'job:*' }, ({ data }) => void done.push(data));
    await worker.ready();
    await node.publish('job:1', 'finished');
    await until(() => done.length > 0, 'the first job');
    await worker.close();
    await node.publish('job:1', 'waiting');
    const old = await createNode({ port: 0, seeds: [node.url] });
    t.teardown(() => old.close({ drain: false }));
    await node.close();
    const { body } = await call(old, '/v1/groups/work/next', { method: 'POST' });
    t.deepEqual(
      body.messages.map(({ data }: { data: unknown }) => data),
      ['waiting'],
    );
  });
}

const WAY_TO_UPGRADE = 'upgrade all nodes to 1.0.0-rc.2 or 1.0.0-rc.3 first';

for (const release of RELEASES.filter(({ wire }) => wire === 1)) {
  testWithHistory(`today's node exits beside a seed of ${release.commit}, and says how to upgrade`, async (t) => {
    const { createNode } = await load<typeof currentEntry>(release, 'index.js');
    const old = await createNode({ port: 0 });
    t.teardown(() => old.close({ drain: false }));
    const { code, stderr } = await run(['--port', '0', '--seed', old.url, '--bootstrap']);
    t.not(code, 0);
    t.true(stderr.includes(`runs 1.0.0-rc.1, which is too old for this release; ${WAY_TO_UPGRADE}`), stderr);
  });

  testWithHistory(`today's node refuses a node of ${release.commit}, and both say how to upgrade`, async (t) => {
    const node = await startNode(t);
    const warnings: string[] = [];
    node.on('warning', (text) => warnings.push(text));
    const folder = await buildRelease(release);
    const { bin } = JSON.parse(await readFile(join(folder, 'package.json'), 'utf8'));
    const old = spawn(process.execPath, [join(folder, bin.halod), '--port', '0', '--seed', node.url]);
    t.teardown(() => void old.kill('SIGKILL'));
    let output = '';
    old.stderr.on('data', (chunk) => {
      output += chunk;
    });
    await until(() => output.includes(WAY_TO_UPGRADE), 'the warning of the old node', PATIENCE_MS);
    await until(() => warnings.some((text) => text.includes(WAY_TO_UPGRADE)), "the warning of today's node");
    t.is(node.core.cluster().nodes.length, 1);
  });
}
