/** Limits for clients: quotas, time per turn, file descriptors and memory. */
import { mock } from 'node:test';
import test from 'ava';
import { DEFAULTS } from '../../../../lib/config/options.js';
import { type Pausable, Quota, type QuotaLimits } from '../../../../lib/node/access/limits/quota.js';
import { Quotas } from '../../../../lib/node/access/limits/quotas.js';
import { TurnBudget } from '../../../../lib/node/access/limits/turn-budget.js';
import { type ClientBacklog, ClientBacklogs } from '../../../../lib/node/entrances/connections/backlog.js';
import { ClientAddresses } from '../../../../lib/node/process/net/client-address.js';
import { connectionLimits } from '../../../../lib/node/process/net/descriptors.js';
import { Stats } from '../../../../lib/node/process/stats.js';

const NO_LIMITS: QuotaLimits = { connections: 0, connectRate: 0, messageRate: 0, byteRate: 0 };

class Clock {
  now = 0;
  readonly read = (): number => this.now;
}

test('connections are accepted up to the limit, and a new one once another has closed', (t) => {
  const quota = new Quota({ ...NO_LIMITS, connections: 2 }, () => 0);
  t.deepEqual(
    [1, 2, 3].map(() => quota.connect('connection')),
    [true, true, false],
  );
  quota.disconnect();
  t.true(quota.connect('connection'));
});

test("ten seconds' worth of new connections are accepted together, then only the rate per second", (t) => {
  const clock = new Clock();
  const quota = new Quota({ ...NO_LIMITS, connectRate: 3 }, clock.read);
  const accepted = (): number => Array.from({ length: 100 }, () => quota.connect('connection')).filter(Boolean).length;
  // 31 and not 30, because the last is accepted on credit
  t.is(accepted(), 31);
  clock.now = 1_000;
  t.is(accepted(), 3);
  t.true(quota.connect('poll'), 'a long-poll does not count as a new connection');
});

test('without limits no client waits', (t) => {
  const quota = new Quota(NO_LIMITS, () => 0);
  for (let i = 0; i < 10_000; i++) t.true(quota.connect('connection'));
  t.is(quota.spend(1e9, 1e12), 0);
});

test('connections that sent too much are resumed one after the other, each when the debt is paid off', (t) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  t.teardown(() => mock.timers.reset());
  const clock = new Clock();
  const quota = new Quota({ ...NO_LIMITS, messageRate: 100 }, clock.read);
  const events: string[] = [];
  const connection = (name: string): Pausable => ({
    pause: () => events.push(`pause ${name}`),
    // once resumed, each connection immediately sends another second's worth
    resume: () => {
      events.push(`${clock.now} ${name}`);
      quota.spend(100, 0);
    },
  });
  // two seconds' worth are allowed, so the third is a debt
  const waitMs = quota.spend(300, 0);
  t.is(waitMs, 1_000);
  quota.pause(connection('a'), waitMs);
  quota.pause(connection('b'), waitMs);
  while (clock.now < 2_500) {
    clock.now++;
    mock.timers.tick(1);
  }
  t.deepEqual(events, ['pause a', 'pause b', '1000 a', '2000 b']);
});

test("when a turn's time for clients is used up, others wait in a queue that is fair to users and addresses", async (t) => {
  const clock = new Clock();
  const budget = new TurnBudget(clock.read);
  const resumed: string[] = [];
  const connection = (name: string): Pausable => ({ pause: () => undefined, resume: () => resumed.push(name) });
  t.false(budget.pauseIfUsedUp(connection('first'), 'alice', ''));
  // longer than clients may use in one turn
  clock.now += 1_000;
  for (const name of ['a', 'b']) t.true(budget.pauseIfUsedUp(connection(name), name, '203.0.113.7'));
  const gone = connection('gone');
  t.true(budget.pauseIfUsedUp(gone, 'carol', '203.0.113.9'));
  t.true(budget.pauseIfUsedUp(connection('other address'), 'bob', '203.0.113.8'));
  budget.delete(gone);
  await new Promise(setImmediate);
  t.deepEqual(resumed, ['a', 'other address', 'b']);
});

test('a connection may use a longer turn only while no other one sends or waits', async (t) => {
  const clock = new Clock();
  const budget = new TurnBudget(clock.read);
  const [busy, other] = [0, 1].map((): Pausable => ({ pause: () => undefined, resume: () => undefined }));
  const isPausedAfter = (ms: number, connection: Pausable): boolean => {
    clock.now += ms;
    return budget.pauseIfUsedUp(connection, '', '');
  };
  t.false(isPausedAfter(0, busy!));
  t.false(isPausedAfter(24, busy!));
  t.true(isPausedAfter(1, busy!));
  budget.delete(busy!);
  await new Promise(setImmediate);

  t.false(isPausedAfter(0, busy!));
  t.false(isPausedAfter(1, other!));
  t.true(isPausedAfter(4, busy!));
});

test('what a request does after an `await` counts towards the time of its turn', async (t) => {
  const clock = new Clock();
  const budget = new TurnBudget(clock.read);
  let handled = 0;
  const request = async (): Promise<void> => {
    await new Promise<void>((resolve) => budget.run('203.0.113.7', resolve));
    await Promise.resolve();
    handled++;
    // this uses up the turn's time, so each turn handles one request
    clock.now += 1_000;
  };
  await request();
  const others = [request(), request(), request()];
  for (const count of [2, 3, 4]) {
    await new Promise(setImmediate);
    t.is(handled, count);
  }
  await Promise.all(others);
});

/** Returns '' for an address without limits. */
const clientAddress = (trustedProxies: string[], remoteAddress: string, forwarded?: string): string =>
  new ClientAddresses(trustedProxies, () => {}).of({
    socket: { remoteAddress } as never,
    headers: forwarded === undefined ? {} : { 'x-forwarded-for': forwarded },
  });

test('a client cannot fake its address with a header', (t) => {
  t.is(clientAddress([], '203.0.113.7', '198.51.100.1'), '203.0.113.7');
  t.is(clientAddress(['10.0.0.0/8'], '203.0.113.7', '198.51.100.1'), '203.0.113.7');
  // the client's own value comes before the one added by the proxy
  t.is(clientAddress(['10.0.0.0/8'], '10.1.2.3', '198.51.100.1, 203.0.113.7'), '203.0.113.7');
  t.is(clientAddress(['private', '192.0.2.9'], '10.1.2.3', '6.6.6.6, 203.0.113.7, 192.0.2.9'), '203.0.113.7');
});

test('addresses are recognized in every form that proxies and sockets use', (t) => {
  t.is(clientAddress(['loopback'], '::ffff:127.0.0.1', '203.0.113.7:4711'), '203.0.113.7');
  t.is(clientAddress(['loopback'], '::1', '[2001:db8::7]:4711'), '2001:db8:0:0::/64');
  t.is(clientAddress([], '2001:DB8:0:5:1:2:3:4'), '2001:db8:0:5::/64');
  // without an address in the header, the proxy's own counts
  t.is(clientAddress(['loopback'], '127.0.0.1', 'unknown'), '');
  t.is(clientAddress(['loopback'], '127.0.0.1', ''), '');
});

test('loopback and private addresses have no limits, because any of them may be an unknown proxy', (t) => {
  const unlimited = ['127.0.0.1', '10.0.0.1', '192.168.1.1', 'fd00::1', 'fe80::1%eth0', ''];
  for (const address of unlimited) t.is(clientAddress([], address), '');
});

test('the operator is warned once of a private proxy missing from --trust-proxy, never because of an internet client', (t) => {
  const warnings: string[] = [];
  const warn = (text: string): void => void warnings.push(text);
  const clients = new ClientAddresses(['10.0.0.1'], warn);
  const addressOf = (remoteAddress: string): string =>
    clients.of({ socket: { remoteAddress } as never, headers: { 'x-forwarded-for': '203.0.113.7' } });
  t.deepEqual(['203.0.113.9', '10.0.0.1'].map(addressOf), ['203.0.113.9', '203.0.113.7']);
  t.deepEqual(warnings, []);
  t.deepEqual(['10.0.0.2', '10.0.0.2'].map(addressOf), ['', '']);
  t.deepEqual(warnings.length, 1);
  t.regex(warnings[0]!, /--trust-proxy 10\.0\.0\.2 /);
});

test('the operator is not warned of a proxy that forwards only local clients, as that of a development server does', (t) => {
  const clients = new ClientAddresses([], (text) => t.fail(text));
  for (const client of ['127.0.0.1', '::1', '192.168.1.7, 127.0.0.1'])
    t.is(clients.of({ socket: { remoteAddress: '127.0.0.1' } as never, headers: { 'x-forwarded-for': client } }), '');
});

test('the operator is warned once if the clients of a public proxy reach a limit together', (t) => {
  const options = { ...DEFAULTS, trustProxy: ['private'], addressConnections: 1, addressMessageRate: 1 };
  for (const limit of ['connections', 'messages']) {
    const warningsOf = (remoteAddress: string, forwarded: string): string => {
      const warnings: string[] = [];
      const quotas = new Quotas(options, { stats: new Stats(), now: () => 0, warn: (text) => warnings.push(text) });
      const request = { socket: { remoteAddress }, headers: { 'x-forwarded-for': forwarded } } as never;
      const use = () =>
        limit === 'messages' ? quotas.chargeAddress(request, 1) : quotas.connect(request, 'connection');
      t.throws(() => Array.from({ length: 100 }, use), { code: 'too-many' });
      t.throws(use, { code: 'too-many' });
      return warnings.join('\n');
    };
    t.regex(warningsOf('10.0.0.1', '198.51.100.1, 203.0.113.9'), /^203\.0\.113\.9 .*--trust-proxy$/);
    t.regex(warningsOf('203.0.113.9', '198.51.100.1'), /^203\.0\.113\.9 .*--trust-proxy$/);
    t.is(warningsOf('10.0.0.1', '198.51.100.1'), '');
  }
});

test('some file descriptors are reserved for other nodes and for files', (t) => {
  // reserved: 64 for files, an eighth (at most 1,024) for links from other nodes, and as many for links to them
  t.deepEqual(connectionLimits(400), { clients: 236, connections: 286 });
  t.deepEqual(connectionLimits(20_000), { clients: 17_888, connections: 18_912 });
  // the maximum for any number of descriptors
  t.is(connectionLimits(Number.POSITIVE_INFINITY).clients, 100_000);
});

class TestBacklog implements ClientBacklog {
  waitingBytes: number;
  isClosed = false;

  constructor(waitingBytes: number) {
    this.waitingBytes = waitingBytes;
  }

  terminate(): void {
    this.isClosed = true;
    this.waitingBytes = 0;
  }
}

test('when all slow clients together have too much buffered, those with the most are closed first', (t) => {
  const stats = new Stats();
  const backlogs = new ClientBacklogs(1_000, stats);
  const [small, large, larger] = [100, 400, 450].map((bytes) => new TestBacklog(bytes));
  for (const client of [small!, large!, larger!]) backlogs.update(client);
  t.is(stats.closedSlow, 0);
  const another = new TestBacklog(100);
  backlogs.update(another);
  t.deepEqual(
    [small, large, larger, another].map((client) => client!.isClosed),
    [false, false, true, false],
  );
  t.is(stats.closedSlow, 1);
});

test('data that slow clients have read no longer counts', (t) => {
  const backlogs = new ClientBacklogs(1_000, new Stats());
  const clients = Array.from({ length: 100 }, () => new TestBacklog(900));
  for (const client of clients) {
    backlogs.update(client);
    client.waitingBytes = 0;
  }
  t.false(clients.some((client) => client.isClosed));
});
