/** Every guard of a node holds over every protocol. A new protocol is one more row in visitors.ts, and a new guard one more entry here. */
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { type CreateNodeOptions, createNode, createToken, type NewToken } from '../../../../lib/index.js';
import type { Node } from '../../../../lib/node/node.js';
import { call, post, until } from '../../running.js';
import { contextOf } from './entrances.js';
import { PROTOCOLS, type Visitor } from './visitors.js';

const SECRET = 'a secret of the tests that is long enough';
const API_KEY = 'a key of the tests that is long enough';
const NOT_ONE = {
  '~standard': { validate: (value: unknown) => (value === 1 ? { issues: [{ message: 'no' }] } : { value }) },
};

interface Scene {
  readonly node: Node;
  readonly protocol: string;
  /** Ann comes through the protocol of the test. */
  enter(claims?: Partial<NewToken>, origin?: string): Promise<Visitor>;
}

type Guard = readonly [options: CreateNodeOptions, check: (t: ExecutionContext, scene: Scene) => Promise<void>];

function tokenOf(claims: Partial<NewToken> = {}): Promise<string> {
  return createToken({ user: 'ann', secret: SECRET, channels: { sub: ['*'], pub: ['*'] }, ...claims });
}

/** Whether the visitor may read the channel, query its history, and publish to it. */
async function rightsIn(channel: string, visitor: Visitor): Promise<boolean[]> {
  return [await visitor.read(channel), await visitor.history(channel), await visitor.publish(channel, 'hi')];
}

async function stored(node: Node): Promise<unknown[]> {
  return (await node.history('room')).messages.map(({ user, data }) => [user, data]);
}

function stopsAfter(act: (node: Node) => Promise<unknown>): Guard[1] {
  return async (t, { node, protocol, enter }) => {
    const ann = await enter();
    t.true(await ann.read('room'));
    await act(node);
    // a read of a pattern that already waits learns of it with its next page
    if (protocol.includes('pattern')) await node.publish('room', 'too late');
    await until(ann.wasStopped, 'the end of the subscription');
    t.deepEqual(ann.received(), []);
  };
}

/** The refusals that an operator sees for Ann. */
function listed(node: Node): string[] {
  return contextOf(node)
    .userLog.eventsOf('ann')
    .flatMap(({ type, action, code }) => (type === 'refusal' ? `${action} ${code}` : []));
}

async function why(node: Node): Promise<string> {
  return (await call(node, '/v1/why?user=ann&channel=room', { headers: { authorization: `Bearer ${API_KEY}` } })).body
    .reason;
}

function refusesPublish(code: string, claims: Partial<NewToken> = {}, data = 'hi'): Guard[1] {
  return async (t, { node, enter }) => {
    t.false(await (await enter(claims)).publish('room', data));
    t.deepEqual([node.stats.publishesRefused, listed(node), await stored(node)], [1, [`publish ${code}`], []]);
  };
}

/** What the app answers. The tests run one at a time. */
let isMember = true;

const GUARDS: Readonly<Record<string, Guard>> = {
  'a valid token reads and publishes, as its user': [
    {},
    async (t, { node, protocol, enter }) => {
      const ann = await enter();
      t.deepEqual(await rightsIn('room', ann), [true, true, true]);
      await until(() => ann.received().length > 0, 'the message');
      t.deepEqual([ann.received(), await stored(node)], [['hi'], [['ann', 'hi']]]);
      t.deepEqual((await node.presence('room')).users, protocol.includes('pattern') ? [] : ['ann']);
    },
  ],
  'a token with another signature allows nothing': [
    {},
    async (t, { enter }) =>
      void t.deepEqual(await rightsIn('room', await enter({ secret: 'x' })), [false, false, false]),
  ],
  'a token allows only its channels': [
    {},
    async (t, { enter }) => {
      const ann = await enter({ channels: { sub: ['news'], pub: ['votes'] } });
      t.deepEqual(await rightsIn('votes', ann), [false, false, true]);
      t.deepEqual(await rightsIn('news', ann), [true, true, false]);
    },
  ],
  'the channels of other users and of apps are private': [
    {},
    async (t, { enter }) => {
      const ann = await enter();
      t.deepEqual(await rightsIn('@bob', ann), [false, false, false]);
      t.false(await ann.publish('#apps', 'hi'));
    },
  ],
  'the app is asked': [
    { authorize: async ({ user }, action, channel) => user === 'ann' && action === channel },
    async (t, { enter }) => {
      const ann = await enter();
      t.deepEqual(await rightsIn('publish', ann), [false, false, true]);
      t.deepEqual(await rightsIn('subscribe', ann), [true, true, false]);
    },
  ],
  'the schema and the hook see each message': [
    {
      channels: { room: { schema: NOT_ONE } },
      onPublish: ({ user }, _channel, data) => data !== 'spam' && { data: `${user}: ${data}` },
    },
    async (t, { node, enter }) => {
      const ann = await enter();
      for (const data of [1, 'spam', 'hi']) t.is(await ann.publish('room', data), data === 'hi');
      t.deepEqual(await stored(node), [['ann', 'ann: hi']]);
    },
  ],
  'pages of other origins are refused': [
    { origins: ['https://app.example'] },
    async (t, { enter }) => {
      t.deepEqual(await rightsIn('room', await enter({}, 'https://other.example')), [false, false, false]);
      t.true(await (await enter({}, 'https://app.example')).read('room'));
    },
  ],
  "a user's connections are limited": [
    { userConnections: 1 },
    async (t, { node, enter }) => {
      t.true(await (await enter()).read('room'));
      t.false(await (await enter()).read('room'));
      t.deepEqual([node.stats.refusedLimits, listed(node)], [1, ['connect too-many']]);
    },
  ],
  'what a user sends counts towards its quota': [
    { userByteRate: 1_024 },
    async (t, { node, enter }) => {
      await (await enter()).publish('room', 'x'.repeat(60_000));
      t.is((await call(node, `/v1/user?token=${await tokenOf()}`)).status, 429);
    },
  ],
  'what a user reads from history counts towards its quota': [
    { userByteRate: 1_024 },
    async (t, { node, enter }) => {
      await node.publish('room', 'x'.repeat(60_000));
      await (await enter()).history('room');
      t.is((await call(node, `/v1/user?token=${await tokenOf()}`)).status, 429);
    },
  ],
  'a full node admits no more readers': [
    {},
    async (t, { node, enter }) => {
      while (!node.core.balance.isFull) node.core.balance.addClientWithoutSession();
      t.false(await (await enter()).read('room'));
    },
  ],
  'a reader and its messages show in the metrics and in `why`': [
    {},
    async (t, { node, enter }) => {
      const ann = await enter();
      await ann.read('room');
      const { stats } = node;
      t.deepEqual([stats.connections, await why(node)], [1, 'nothing-published']);
      const latencies = [mock.method(stats.publishLatency, 'add'), mock.method(contextOf(node).trend, 'onDelivery')];
      await ann.publish('room', 'hi');
      await until(() => ann.received().length > 0, 'the message');
      t.deepEqual(
        [stats.publishesHttp + stats.publishesWs, stats.deliveries, ...latencies.map((each) => each.mock.callCount())],
        [1, 1, 1, 1],
      );
    },
  ],
  'a publisher waits while the cluster does not keep up, and a reader does not': [
    {},
    async (t, { node, enter }) => {
      const ann = await enter();
      await ann.publish('other', 'hi');
      const overload = mock.method(node.core, 'hasRoomForPublishes', () => false);
      t.true(await (await enter()).read('room'));
      const waitedBefore = node.stats.backpressureSeconds;
      const published = ann.publish('room', 'hi');
      await until(() => node.stats.backpressureSeconds > waitedBefore, 'the publisher to wait');
      t.deepEqual(await stored(node), []);
      overload.mock.restore();
      t.true(await published);
    },
  ],
  'a refused token is counted and listed': [
    {},
    async (t, { node, enter }) => {
      await (await enter({ secret: 'x' })).read('room');
      t.deepEqual([node.stats.refusedTokens, listed(node)], [1, ['connect unauthorized']]);
    },
  ],
  'a refused channel is counted, listed and explained': [
    {},
    async (t, { node, enter }) => {
      const ann = await enter({ channels: { sub: ['news'] } });
      await ann.history('room');
      await ann.read('room');
      t.deepEqual([node.stats.refusedChannels, listed(node), await why(node)], [2, ['subscribe forbidden'], 'refused']);
    },
  ],
  'a read about which the app cannot decide is listed': [
    { authorize: () => Promise.reject(new Error('down')) },
    async (t, { node, enter }) => {
      t.false(await (await enter()).read('room'));
      t.deepEqual(listed(node), ['subscribe unavailable']);
    },
  ],
  'a publish to another channel is counted and listed': [
    {},
    refusesPublish('forbidden', { channels: { pub: ['news'] } }),
  ],
  'a publish without any right is counted and listed': [{}, refusesPublish('forbidden', { channels: { pub: [] } })],
  'a publish that is too large is counted and listed': [{}, refusesPublish('too-large', {}, 'x'.repeat(70_000))],
  'a publish that the hook refuses is counted and listed': [{ onPublish: () => false }, refusesPublish('refused')],
  'a publish about which the app cannot decide is counted and listed': [
    { authorize: () => Promise.reject(new Error('down')) },
    refusesPublish('unavailable'),
  ],
  'a kick ends the subscription': [{}, stopsAfter((node) => node.kick('ann', 'room'))],
  'a disconnect ends the connection': [{}, stopsAfter((node) => node.disconnect('ann'))],
  'a revoked token ends the connection': [{}, stopsAfter((node) => node.revoke({ user: 'ann' }))],
  'a refresh asks the app again': [
    { authorize: () => isMember },
    async (t, scene) => {
      isMember = true;
      await stopsAfter((node) => {
        isMember = false;
        return node.refresh('ann');
      })(t, scene);
    },
  ],
};

const RENEWALS: Readonly<Record<string, Partial<NewToken>>> = {
  'a new token ends the subscriptions that it does not allow': { channels: { sub: ['news'] } },
  "another user's token ends the connection": { user: 'bob' },
};

async function startGuarded(t: ExecutionContext, options: CreateNodeOptions): Promise<Node> {
  const node = await createNode({ port: 0, tokenSecret: SECRET, apiKey: API_KEY, centrifugo: true, ...options });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  return node;
}

for (const [protocol, enterAt] of Object.entries(PROTOCOLS)) {
  for (const [guard, [options, check]] of Object.entries(GUARDS)) {
    test.serial(`${protocol}: ${guard}`, async (t) => {
      const node = await startGuarded(t, options);
      const enter: Scene['enter'] = async (claims, origin) =>
        enterAt(t, node, { token: await tokenOf(claims), ...(origin && { origin }) });
      await check(t, { node, protocol, enter });
    });
  }
  for (const [guard, claims] of protocol.includes('POST') ? [] : Object.entries(RENEWALS)) {
    test.serial(`${protocol}: ${guard}`, async (t) => {
      const ann = await enterAt(t, await startGuarded(t, {}), { token: await tokenOf() });
      t.true(await ann.read('room'));
      ann.renew!(await tokenOf(claims));
      await until(ann.wasStopped, 'the end of the subscription');
    });
  }
}

test('the fast path for apps needs the API key, and its messages are counted', async (t) => {
  const node = await startGuarded(t, {});
  const publish = (key: string) =>
    post(node, '/v1/publish', { channel: 'room', data: key }, { authorization: `Bearer ${key}` });
  t.deepEqual([(await publish(API_KEY)).status, (await publish('wrong')).status], [200, 401]);
  t.deepEqual([await stored(node), node.stats.publishesHttp], [[[undefined, API_KEY]], 1]);
});
