/** One node of three loses one link or both, while clients still reach it. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { connect, publisher } from '../../../lib/client/index.js';
import type { Node } from '../../../lib/node/node.js';
import { call, startCluster, until } from '../running.js';

const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;
const NAMES = Array.from({ length: 200 }, (_, i) => `name${i}`);

function nameOwnedBy(node: Node, prefix = ''): string {
  return NAMES.find((name) => node.core.locate(prefix + name).owner.id === node.id)!;
}

/** From now on, the node's core has no link with the peer. */
function deafen({ core }: Node, peer: Node): void {
  const [onFrame, onLinkUp] = [core.onFrame.bind(core), core.onLinkUp.bind(core)];
  core.onFrame = (from, ...rest) => void (from === peer.id || onFrame(from, ...rest));
  core.onLinkUp = (from, ...rest) => void (from === peer.id || onLinkUp(from, ...rest));
  core.onLinkDown(peer.core.id, 'closed', core.slices.now);
}

function cut(a: Node, b: Node): void {
  deafen(a, b);
  deafen(b, a);
}

/** One reader on each transport, which knows only the address of its home. */
function readAt(t: ExecutionContext, home: Node, channel: string) {
  const read = async (transport: (typeof TRANSPORTS)[number]) => {
    const client = connect(home.url, { user: nameOwnedBy(home, '@'), transports: [transport] });
    t.teardown(() => client.close());
    const reader = { transport, got: [] as unknown[], errors: [] as string[] };
    client.on('error', ({ message }) => reader.errors.push(message));
    client.subscribe(channel).on('message', ({ data }) => reader.got.push(data));
    await client.ready();
    return reader;
  };
  return Promise.all(TRANSPORTS.map(read));
}

for (const { fault, links, why, status, metric } of [
  { fault: 'is cut off', links: 2, why: /cut off/, status: 503, metric: /^halod_ready 0$/m },
  {
    fault: 'cannot reach the owner',
    links: 1,
    why: /cannot reach/,
    status: 200,
    metric: /^halod_unreachable_members 1$/m,
  },
]) {
  test.serial(`a node that ${fault} says so, and its readers move on every transport`, async (t) => {
    const [home, owner, third] = (await startCluster(t, 3)) as [Node, Node, Node];
    const channel = nameOwnedBy(owner);
    const readers = await readAt(t, home, channel);
    const inApp = home.subscribe(channel).on('message', () => {});
    await once(inApp, 'subscribed');
    const unavailable = once(inApp, 'unavailable');

    for (const peer of [owner, third].slice(0, links)) cut(home, peer);
    await third.publish(channel, 'after');

    t.regex((await unavailable)[0].message, why);
    for (const { transport, got, errors } of readers) {
      await until(() => got.length > 0, `the message over ${transport}`);
      t.deepEqual(got, ['after']);
      t.regex(errors[0]!, why);
    }
    t.is((await call(home, '/readyz')).status, status);
    t.is((await call(third, '/readyz')).status, 200);
    t.regex(await (await fetch(`${home.url}/metrics`)).text(), metric);
  });
}

test.serial('clients that only publish leave a node that is cut off', async (t) => {
  const [home, ...others] = (await startCluster(t, 3)) as [Node, ...Node[]];
  const channel = nameOwnedBy(home);
  const clients = TRANSPORTS.map((transport) => connect(home.url, { transports: [transport] }).on('error', () => {}));
  const publishers = [...clients, publisher(home.url)];
  for (const each of publishers) t.teardown(() => each.close());
  const publishAll = (data: string) => Promise.all(publishers.map((each) => each.publish(channel, data)));
  await publishAll('before');

  for (const peer of others) cut(home, peer);

  for (const { copies } of await publishAll('after')) t.is(copies, 2);
});
