/**
 * Limits, diagnostics and metrics hold at every route. Which rules apply to a route follows from its row in entrances.ts, so a new
 * route gets them without being named here. guards.medium.test.ts does the same for what happens on a connection.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { createToken } from '../../../../lib/node/access/auth/create-token.js';
import { METHODS } from '../../../../lib/node/entrances/protocols/centrifugo/api/methods.js';
import { CENTRIFUGO_PROTOCOL } from '../../../../lib/node/entrances/protocols/centrifugo/protocol.js';
import { HALOD_PROTOCOL } from '../../../../lib/node/entrances/protocols/halod.js';
import { CALLS, type CallName, type CallSpec } from '../../../../lib/node/entrances/routes/calls.js';
import { HELLO_ROUTES } from '../../../../lib/node/entrances/routes/routes.js';
import type { Node } from '../../../../lib/node/node.js';
import type { Stats } from '../../../../lib/node/process/stats.js';
import { ROOT } from '../../../architecture/sources.js';
import { TestSocket, until } from '../../running.js';
import {
  API_PARAMS,
  API_ROWS,
  CREDENTIALS,
  contextOf,
  HELLO_ROWS,
  NOT_SUPPORTED,
  ROWS,
  SECRET,
  securedNode,
  type TestCaller,
} from './entrances.js';
import { SUBPROTOCOLS } from './visitors.js';

interface Entrance {
  readonly method: string;
  readonly path: string;
  readonly body?: object | undefined;
  readonly allowed: readonly TestCaller[];
}

/** The request of the row; and if the route takes both, one for a channel and one for a pattern. */
function entrancesOf(name: CallName): Entrance[] {
  const [allowed, path, body] = ROWS[name];
  const { method, query = [] }: CallSpec = CALLS[name];
  const takesBoth = method === 'GET' && query.includes('channel') && query.includes('match');
  const paths = takesBoth ? ['channel', 'match'].map((by) => path.replace(/\?[^&]*/, `?${by}=room:1`)) : [path];
  return paths.map((each) => ({ method, path: each, body, allowed }));
}

const SOCKET: Entrance = { method: 'UPGRADE', path: '/v1/socket/db', allowed: ['token'] };
const ENTRANCES: readonly Entrance[] = [
  SOCKET,
  ...Object.entries(HELLO_ROWS).map(([name, allowed]) => ({
    method: 'GET',
    path: `/v1/poll?hello=${name}&id=node.sixteen-letters0.0`,
    allowed,
  })),
  ...Object.entries(API_ROWS)
    .filter(([method]) => !NOT_SUPPORTED.split(' ').includes(method))
    .flatMap(([method, allowed]) =>
      Object.entries({
        [`/${method}`]: API_PARAMS,
        '/batch': { commands: [{ [method]: API_PARAMS }] },
        '': { method, params: API_PARAMS },
      }).map(([form, body]) => ({ method: 'POST', path: `/api${form}`, body, allowed })),
    ),
  // last, because the last of them drains the node
  ...(Object.keys(ROWS) as CallName[]).flatMap(entrancesOf),
];

const identifies = ({ allowed }: Entrance): boolean => !allowed.includes('none');
const isForUsers = (entrance: Entrance): boolean => identifies(entrance) && entrance.allowed.includes('token');
const reads = ({ allowed }: Entrance): boolean => allowed.join() === 'token,read';
const publishes = ({ allowed, body }: Entrance): boolean =>
  body !== undefined && allowed.filter((caller) => caller !== 'token').join() === 'publish';
/** A drain does not read its body. */
const readsBody = ({ body, path }: Entrance): boolean => body !== undefined && path !== CALLS.drain.path;

type Counter = { [Name in keyof Stats]: Stats[Name] extends number ? Name : never }[keyof Stats];

/** One request, by a user who has made no other. */
class Probe {
  readonly node: Node;
  readonly entrance: Entrance;
  readonly user: string;
  readonly #t: ExecutionContext;
  readonly #before: Pick<Stats, Exclude<Counter, 'connections'>>;

  constructor(t: ExecutionContext, node: Node, entrance: Entrance) {
    this.#t = t;
    this.node = node;
    this.entrance = entrance;
    this.user = `user${ENTRANCES.indexOf(entrance)}`;
    this.#before = { ...node.stats };
  }

  token(claims: object = {}): Promise<string> {
    return createToken({ user: this.user, secret: SECRET, ...claims });
  }

  /** Resolves with the status. `change` edits the body. */
  async send(
    bearer = CREDENTIALS.apiKey as string,
    more: object = {},
    change = (json: string): string => json,
  ): Promise<number> {
    const { method, path, body } = this.entrance;
    const headers = { authorization: `Bearer ${bearer}`, 'content-type': 'application/json', ...more };
    if (this.entrance === SOCKET) {
      const opened = new TestSocket(this.#t, this.node.url + path, [], { headers }).opened();
      return opened.then(
        () => 101,
        (error: Error) => Number(/\d{3}/.exec(error.message)),
      );
    }
    const response = await fetch(this.node.url + path, {
      method,
      headers,
      ...(body && { body: change(JSON.stringify(body)) }),
    });
    await response.body?.cancel();
    return response.status;
  }

  counted(name: Exclude<Counter, 'connections'>): number {
    return this.node.stats[name] - this.#before[name];
  }

  /** The codes of the refusals that an operator sees for the user. */
  get listed(): string {
    return contextOf(this.node)
      .userLog.eventsOf(this.user)
      .flatMap(({ type, code }) => (type === 'refusal' ? code : []))
      .join();
  }
}

function rule(
  title: string,
  appliesTo: (entrance: Entrance) => boolean,
  expected: readonly unknown[],
  observe: (probe: Probe) => Promise<unknown[]>,
): void {
  test.serial(title, async (t) => {
    const node = await securedNode(t, { origins: ['https://app.example'], trustProxy: ['loopback'] });
    node.on('warning', () => undefined);
    const entrances = ENTRANCES.filter(appliesTo);
    const wrong: string[] = [];
    for (const entrance of entrances) {
      const seen = JSON.stringify(await observe(new Probe(t, node, entrance)));
      if (seen !== JSON.stringify(expected)) wrong.push(`${entrance.method} ${entrance.path}: ${seen}`);
      mock.reset();
    }
    t.not(entrances.length, 0);
    t.deepEqual(wrong, []);
  });
}

test('every route, question, method of the server API, protocol and subprotocol is listed', (t) => {
  t.deepEqual(Object.keys(ROWS).sort(), Object.keys(CALLS).sort());
  t.deepEqual(Object.keys(HELLO_ROWS).sort(), [...HELLO_ROUTES.keys()].sort());
  t.deepEqual(Object.keys(API_ROWS).sort(), [...METHODS.keys()].sort());
  const protocols = { centrifugo: CENTRIFUGO_PROTOCOL, 'halod.ts': HALOD_PROTOCOL };
  t.deepEqual(Object.keys(protocols), readdirSync(join(ROOT, 'lib/node/entrances/protocols')).sort());
  t.deepEqual(
    Object.keys(SUBPROTOCOLS).sort(),
    Object.values(protocols)
      .flatMap(({ subprotocols }) => subprotocols)
      .sort(),
  );
});

rule(
  'another origin is refused and counted',
  () => true,
  [403, 1],
  async (probe) => [await probe.send(undefined, { origin: 'https://other.example' }), probe.counted('refusedOrigins')],
);

rule('a forged token is refused, counted and listed', identifies, [401, 1, 'unauthorized'], async (probe) => [
  await probe.send(await probe.token({ secret: 'another secret' })),
  probe.counted('refusedTokens'),
  probe.listed,
]);

rule('a revoked token is refused, counted and listed', isForUsers, [401, 1, 'unauthorized'], async (probe) => {
  const token = await probe.token();
  await probe.node.revoke({ user: probe.user });
  return [await probe.send(token), probe.counted('refusedTokens'), probe.listed];
});

rule(
  'a limited key without the right is refused and counted',
  ({ allowed }) => !allowed.includes('elsewhere'),
  [403, 1],
  async (probe) => [
    await probe.send(CREDENTIALS.elsewhere),
    probe.counted('refusedKeys') + probe.counted('refusedChannels') + probe.counted('publishesRefused'),
  ],
);

rule(
  'reading without the right is refused, counted and listed',
  (each) => reads(each) || each === SOCKET,
  [403, 1, 'forbidden'],
  async (probe) => [
    await probe.send(await probe.token({ channels: { sub: ['news'] } })),
    probe.counted('refusedChannels'),
    probe.listed,
  ],
);

// a socket is slowed down instead, like a WebSocket
rule(
  "a request over the user's rate is refused, counted and listed",
  (each) => isForUsers(each) && each !== SOCKET,
  [429, 1, 'too-many'],
  async (probe) => {
    contextOf(probe.node).quotas.chargeUser(probe.user, 2 ** 40);
    return [await probe.send(await probe.token()), probe.counted('refusedLimits'), probe.listed];
  },
);

rule(
  "a request over the address's rate is refused before its token is checked",
  (each) => each !== SOCKET && (identifies(each) || readsBody(each)),
  [429, 1, 0],
  async (probe) => {
    const headers = { 'x-forwarded-for': `203.0.113.${ENTRANCES.indexOf(probe.entrance)}` };
    contextOf(probe.node).quotas.chargeAddress({ headers, socket: { remoteAddress: '127.0.0.1' } } as never, 2 ** 40);
    return [await probe.send('not.a.token', headers), probe.counted('refusedLimits'), probe.counted('refusedTokens')];
  },
);

rule('the size of a body is limited', readsBody, [413], async (probe) => {
  const bytesMax = probe.entrance.path.startsWith('/api') ? LIMITS.serverApiBodyBytesMax : LIMITS.clientFrameBytesMax;
  return [await probe.send(undefined, {}, (json) => json.padEnd(bytesMax + 1))];
});

rule('a published message is counted', publishes, [200, 1, 1, 0], async (probe) => [
  await probe.send(),
  probe.counted('httpRequests'),
  probe.counted('publishesHttp'),
  probe.counted('publishesRefused'),
]);

rule('data that is too large is counted as refused, and not stored', publishes, [1, 0], async (probe) => {
  await probe.send(undefined, {}, (json) => json.replace('"data":1', `"data":"${'x'.repeat(LIMITS.dataBytesMax)}"`));
  return [probe.counted('publishesRefused'), (await probe.node.history('room:1')).messages.length];
});

rule(
  'what only the API key may do is logged',
  ({ allowed }) => allowed.length === 0,
  [1],
  async (probe) => {
    const { adminLog } = contextOf(probe.node);
    const [tracked, begun] = [mock.method(adminLog, 'track'), mock.method(adminLog, 'onBegin')];
    await probe.send();
    return [tracked.mock.callCount() + begun.mock.callCount()];
  },
);

// the packets of sockets, whose callers are identified later, are always small
rule(
  'a body counts towards the memory for bodies',
  (each) => readsBody(each) && identifies(each),
  [1],
  async (probe) => {
    const budgets = Object.values(contextOf(probe.node).bodies).map((budget) => mock.method(budget, 'run'));
    await probe.send(undefined, {}, (json) => json.padEnd(200_000));
    return [budgets.flatMap((budget) => budget.mock.calls).length];
  },
);

rule('a publisher waits while the cluster does not keep up', publishes, [0, 200], async (probe) => {
  const overload = mock.method(probe.node.core, 'hasRoomForPublishes', () => false);
  const waitedBefore = probe.node.stats.backpressureSeconds;
  const answered = probe.send();
  await until(() => probe.node.stats.backpressureSeconds > waitedBefore, 'the publisher to wait');
  const passed = probe.counted('publishesHttp');
  overload.mock.restore();
  return [passed, await answered];
});

rule(
  'readers and workers are served while the cluster does not keep up',
  (each) => each.path.startsWith('/v1/') && (reads(each) || each.allowed.join() === 'group'),
  [true, 0],
  async (probe) => {
    mock.method(probe.node.core, 'hasRoomForPublishes', () => false);
    return [(await probe.send()) < 500, probe.counted('refusedOverload')];
  },
);
