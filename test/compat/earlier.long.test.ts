/** Releases before the last one: their clients work with today's nodes, and so do their nodes as far back as `oldestWire`. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as currentLibrary from '../../lib/client/index.js';
import type * as currentEntry from '../../lib/index.js';
import { WIRE_VERSIONS, WIRE_WITH_KEYS } from '../../lib/wire/peer/handshake.js';
import { call, post, startNode, until } from '../node/running.js';
import { testWithHistory } from './history.js';
import { buildRelease, RELEASES, type Release } from './releases.js';
import { readChannel } from './stored.js';

const CHANNELS = Array.from({ length: 16 }, (_, i) => `room:${i}`);

async function load<Module>(release: Release, path: string): Promise<Module> {
  return import(pathToFileURL(join(await buildRelease(release), 'dist/lib', path)).href);
}

for (const release of RELEASES.slice(0, -1)) {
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
        for (const node of nodes)
          t.deepEqual(
            (await readChannel(node, channel)).messages.map(({ id }) => id),
            ['from-1'],
          );
      }
      if (release.wire >= WIRE_WITH_KEYS) return;
      for (const fields of [{ key: 'a' }, { key: 'a', keep: false }, { replaces: 'from-1' }]) {
        const { body } = await post(nodes[1], '/v1/publish', { channel: CHANNELS[0], data: 1, ...fields });
        t.is(body.error?.code, 'not-upgraded');
      }
      for (const channel of CHANNELS)
        t.deepEqual((await call(nodes[1], `/v1/history/${channel}?after=state`)).body.messages, []);
    },
  );
}
