/** What both servers are asked. */
import { setTimeout as pause } from 'node:timers/promises';
import { API_KEY, type Conversation, inSeconds, tokenOf } from './conversation.js';

export interface DifferentialScenario {
  readonly title: string;
  /** Why halod answers differently, on purpose. */
  readonly differs?: string | undefined;
  /** `name` is for channels and users, and no other scenario has it. */
  run(server: Conversation, name: string): Promise<unknown>;
}

export const SCENARIOS: DifferentialScenario[] = [];

function same(title: string, run: DifferentialScenario['run']): void {
  SCENARIOS.push({ title, run });
}

function different(title: string, differs: string, run: DifferentialScenario['run']): void {
  SCENARIOS.push({ title, differs, run });
}

/** Returns the offset and the epoch of each message. */
async function publish(server: Conversation, channel: string, ...values: unknown[]) {
  const results = [];
  for (const data of values) results.push(await server.api('publish', { channel, data }));
  return results;
}

async function subscribed(server: Conversation, user: string, channel: string, options: object = {}) {
  const client = await server.connect(user);
  await client.send('subscribe', { channel, ...options });
  return client;
}

// the server API

same('publishing every kind of JSON', async (server, channel) => {
  await publish(server, channel, { a: [1, 'ü'] }, 'text', 0, false, [], null);
  await server.api('publish', { channel, b64data: btoa('{"b":1}') });
  await server.api('history', { channel, limit: -1 });
});

same('idempotency keys', async (server, channel) => {
  for (const key of ['a', 'a', 'b', 'ü\n'.repeat(200), 'ü\n'.repeat(200)])
    await server.api('publish', { channel, data: key.length, idempotency_key: key });
  await server.api('broadcast', { channels: [channel, `${channel}b`], data: 2, idempotency_key: 'a' });
  await server.api('history', { channel, limit: 10 });
  await server.api('history', { channel: `${channel}b`, limit: 10 });
});

same('invalid requests', async (server, channel) => {
  for (const method of ['publish', 'broadcast', 'history', 'history_remove', 'presence', 'presence_stats'])
    await server.api(method, {});
  await server.api('publish', { channel });
  await server.api('publish', { channel, b64data: '!' });
  await server.api('broadcast', { channels: ['', channel], data: 1 });
  for (const body of ['', '{', '[]']) await server.api('publish', body);
  await server.api('publish', { channel, data: 1 }, 'a wrong key');
  await server.api('nothing', {});
});

different('a field of the wrong type', 'error 107 in place of the status 400', (server) =>
  server.api('publish', { channel: 1, data: 1 }),
);

same('batches', async (server, channel) => {
  const publishes = [1, 2, 3].map((data) => ({ publish: { channel, data } }));
  await server.api('batch', { commands: [...publishes, { history: { channel, limit: 9 } }, {}, { presence: {} }] });
  await server.api('batch', { commands: [publishes[0], { publish: { data: 1 } }], parallel: true });
  await server.api('batch', { commands: [] });
});

same('the older form of the API', async (server, channel) => {
  const lines = [
    { method: 'publish', params: { channel, data: 1 } },
    { id: 7, method: 'history', params: { channel, limit: 1 } },
    { method: 'presence', params: {} },
  ];
  await server.api('', lines.map((line) => JSON.stringify(line)).join('\n'));
});

same('pages of history in both directions', async (server, channel) => {
  const [, second] = await publish(server, channel, 1, 2, 3, 4, 5);
  await server.api('history', { channel });
  await server.api('history', { channel, since: second, limit: 2 });
  for (const reverse of [false, true]) {
    let since: object | undefined;
    for (let pages = 0; pages < 4; pages++) {
      const { publications, epoch } = await server.api('history', { channel, since, reverse, limit: 2 });
      if (publications.length > 0) since = { offset: publications.at(-1).offset, epoch };
    }
  }
  await server.api('history', { channel, since: { offset: second.offset, epoch: 'other' }, limit: 2 });
});

same('history of an empty channel, and from its top', async (server, channel) => {
  const { offset, epoch } = await server.api('history', { channel, limit: 5 });
  await publish(server, channel, 1, 2);
  await server.api('history', { channel, since: { offset, epoch }, limit: 5 });
});

different(
  'history after messages that are gone',
  'error 112, where Centrifugo skips them silently',
  async (server, name) => {
    const [since] = await publish(server, `small:${name}`, 1, 2, 3, 4, 5);
    await server.api('history', { channel: `small:${name}`, since, limit: 5 });
  },
);

same('removing history', async (server, channel) => {
  await publish(server, channel, 1, 2);
  await server.api('history_remove', { channel });
  await publish(server, channel, 3);
  await server.api('history', { channel, limit: 5 });
});

same('a channel without history', async (server, name) => {
  const channel = `plain:${name}`;
  const client = await subscribed(server, name, channel);
  await publish(server, channel, 1);
  await client.push();
  await client.send('history', { channel, limit: 1 });
  await server.api('history', { channel, limit: 1 });
  await server.api('history_remove', { channel });
});

same('a message that skips history', async (server, channel) => {
  const client = await subscribed(server, channel, channel);
  await publish(server, channel, 1);
  await server.api('publish', { channel, data: 2, skip_history: true });
  await client.push();
  await client.push();
  await server.api('history', { channel, limit: 5 });
});

different('tags, versions and subscribing a user', 'they are not available', async (server, channel) => {
  await server.api('publish', { channel, data: 1, tags: { a: 'b' } });
  await server.api('publish', { channel, data: 1, version: 1 });
  await server.api('subscribe', { channel, user: channel });
});

same('listing channels', async (server, name) => {
  for (const channel of [`${name}.a`, `${name}.a`, `${name}.b`]) await subscribed(server, name, channel);
  await server.api('channels', { pattern: `${name}.*` });
  await server.api('channels', { pattern: 'none*' });
});

same('unsubscribing a user, who then subscribes again', async (server, user) => {
  const channel = user;
  const [one, other] = [await subscribed(server, user, channel), await subscribed(server, user, channel)];
  await server.api('unsubscribe', { user, channel, client: one.id });
  await one.push();
  await server.api('unsubscribe', { user, channel });
  await other.push();
  await other.send('subscribe', { channel });
});

same('disconnecting a user', async (server, user) => {
  const [a, b, c] = [await server.connect(user), await server.connect(user), await server.connect(user)];
  await server.api('disconnect', { user, client: a.id, disconnect: { code: 4000, reason: 'again' } });
  await a.push();
  await server.api('disconnect', { user, whitelist: [c.id] });
  await b.push();
  await c.send('subscribe', { channel: user });
  await server.api('disconnect', { user });
  await c.push();
});

same('a body with the type that fetch sends by default', (server, channel) =>
  server.api('publish', { channel, data: 1 }, API_KEY, 'text/plain;charset=UTF-8'),
);

same('12,000 letters, escaped as PHP does', async (server, channel) => {
  await server.api('publish', `{"channel":"${channel}","data":"${'\\u044f'.repeat(12_000)}"}`);
  await server.api('history', { channel, limit: 1 });
});

same('a batch of 1.2 MB', (server, channel) =>
  server.api('batch', { commands: Array(40).fill({ publish: { channel, data: 'x'.repeat(30_000) } }) }),
);

different('a message of 70 kB', 'data is limited to 64 KiB', (server, channel) =>
  publish(server, channel, 'x'.repeat(70_000)),
);

// clients

same('tokens that are not valid', async (server, sub) => {
  const expired = await tokenOf({ sub, exp: inSeconds(-600) });
  for (const token of [expired, await tokenOf({ sub }, 'another secret'), 'nonsense'])
    await (await server.open()).send('connect', { token });
});

different('no token', 'another close code, which is final too', async (server) =>
  (await server.open()).send('connect', {}),
);

same('commands out of order', async (server, channel) => {
  await (await server.open()).send('subscribe', { channel });
  const client = await subscribed(server, channel, channel);
  await client.send('subscribe', { channel });
  await client.send('unsubscribe', { channel: 'never' });
  await client.send('connect', {});
});

same('frames that are not valid', async (server, user) => {
  for (const frame of ['{', '{"id":9}', '{"id":9,"subscribe":{"channel":1}}']) {
    const client = await server.connect(user);
    client.socket.send(frame);
    await client.push();
  }
});

different('subscribing without a channel', 'an error in place of closing the connection', async (server, user) =>
  (await server.connect(user)).send('subscribe', {}),
);

same('a client publishes and reads', async (server, channel) => {
  const client = await subscribed(server, channel, channel);
  await client.send('publish', { channel, data: { text: 'hi' } });
  await client.push();
  await client.send('history', { channel, limit: 5 });
  await client.send('unsubscribe', { channel });
  await client.send('rpc', { method: 'a', data: {} });
});

same('recovery', async (server, channel) => {
  const first = await server.connect(channel);
  const { epoch, offset } = await first.send('subscribe', { channel });
  await publish(server, channel, 1, 2, 3);
  await subscribed(server, channel, channel, { recover: true, epoch, offset });
  for (let i = 0; i < 3; i++)
    await subscribed(server, channel, channel, { recover: true, epoch, offset: (await first.push()).pub.offset });
  await subscribed(server, channel, channel, { recover: true, epoch: 'other', offset: 1 });
});

same('recovery after messages that are gone', async (server, name) => {
  const channel = `small:${name}`;
  const [since] = await publish(server, channel, 1, 2, 3, 4, 5);
  await subscribed(server, name, channel, { recover: true, ...since });
});

same('presence, join and leave', async (server, channel) => {
  const alice = await subscribed(server, 'alice', channel, { join_leave: true });
  await alice.push();
  const bob = await server.connect('bob', { info: { name: 'Bob' } });
  await bob.send('subscribe', { channel, join_leave: true });
  await alice.push();
  for (const method of ['presence', 'presence_stats']) {
    await alice.send(method, { channel });
    await server.api(method, { channel });
  }
  const carol = await subscribed(server, 'carol', channel, { join_leave: true });
  await alice.push();
  await carol.send('unsubscribe', { channel });
  await alice.push();
});

different('a user with info leaves', 'the event names only the user', async (server, channel) => {
  const bob = await server.connect('bob', { info: { name: 'Bob' } });
  await bob.send('subscribe', { channel, join_leave: true });
  const alice = await subscribed(server, 'alice', channel, { join_leave: true });
  await alice.push();
  await bob.send('unsubscribe', { channel });
  await alice.push();
});

different('presence of a user with two connections', 'halod lists users', async (server, channel) => {
  for (let i = 0; i < 2; i++) await subscribed(server, channel, channel);
  await server.api('presence_stats', { channel });
});

same('refreshing a token', async (server, sub) => {
  const client = await server.connect(sub);
  await client.send('refresh', { token: await tokenOf({ sub }) });
  await client.send('refresh', { token: 'nonsense' });
});

different("refreshing with another user's token", 'another close code, which is final too', async (server, sub) =>
  (await server.connect(sub)).send('refresh', { token: await tokenOf({ sub: 'other' }) }),
);

same('tokens for one channel', async (server, sub) => {
  const client = await server.connect(sub);
  await client.send('subscribe', { channel: sub, token: await tokenOf({ sub, channel: sub }) });
  await client.send('sub_refresh', { channel: sub, token: await tokenOf({ sub, channel: sub }) });
  await client.send('subscribe', { channel: 'a', token: await tokenOf({ sub, channel: 'a', exp: inSeconds(-600) }) });
  await client.send('subscribe', { channel: 'b', token: 'nonsense' });
  await (await server.open()).send('connect', { token: await tokenOf({ sub, channel: sub }) });
});

different('a token for another channel or user', 'an error in place of closing the connection', async (server, sub) => {
  for (const claims of [
    { sub, channel: 'other' },
    { sub: 'other', channel: sub },
  ])
    await (await server.connect(sub)).send('subscribe', { channel: sub, token: await tokenOf(claims) });
});

same('subscriptions by the token', async (server, channel) => {
  const client = await server.connect(channel, { channels: [channel] });
  await publish(server, channel, 1);
  await client.push();
});

different('another channel than those that the token lists', 'the list is also the rights', async (server, channel) =>
  (await server.connect(channel, { channels: [channel] })).send('subscribe', { channel: 'other' }),
);

same('100 subscriptions with tokens in the first frame', async (server, sub) => {
  const commands: object[] = [{ connect: { token: await tokenOf({ sub }) } }];
  for (let i = 0; i < 100; i++) {
    const channel = `${sub}.${i}`;
    commands.push({ subscribe: { channel, token: await tokenOf({ sub, channel }) } });
  }
  await (await server.open()).sendAll(commands);
});

same('presence of 100 channels at once', async (server, user) =>
  (await server.connect(user)).sendAll(
    Array.from({ length: 100 }, (_, i) => ({ presence: { channel: `${user}.${i}` } })),
  ),
);

async function noteLifetimes(server: Conversation, sub: string, claims: object): Promise<void> {
  const client = await server.open();
  const connection = await client.send('connect', { token: await tokenOf({ sub, ...claims }) });
  const subscription = await client.send('subscribe', {
    channel: sub,
    token: await tokenOf({ sub, channel: sub, ...claims }),
  });
  for (const { ttl } of [connection, subscription]) server.note('minutes left', Math.round(ttl / 60));
}

same('expire_at before exp', (server, sub) => noteLifetimes(server, sub, { expire_at: inSeconds(60) }));

different('expire_at after exp', 'nothing outlasts exp', (server, sub) =>
  noteLifetimes(server, sub, { expire_at: inSeconds(6_000) }),
);

different(
  'a token for one client',
  'for another client, an error in place of closing the connection',
  async (server, sub) => {
    const [one, other] = [await server.connect(sub), await server.connect(sub)];
    const token = await tokenOf({ sub, channel: sub, client: one.id });
    for (const client of [one, other]) await client.send('subscribe', { channel: sub, token });
  },
);

different('the claim caps', 'it is refused, because the token would allow all channels', (server, user) =>
  server.connect(user, { caps: [{ channels: ['news'], allow: ['sub'] }] }),
);

different('tokens without exp', 'they are refused, because they would outlast any revocation', async (server, sub) => {
  await server.connect(sub, { exp: undefined });
  await (await server.connect(sub)).send('subscribe', {
    channel: sub,
    token: await tokenOf({ sub, channel: sub, exp: undefined }),
  });
});

different(
  "an expired token as a subscription's renewal",
  'close code 3006, where Centrifugo 6.9.1 accepts it',
  async (server, sub) => {
    const client = await subscribed(server, sub, sub, { token: await tokenOf({ sub, channel: sub }) });
    await client.send('sub_refresh', {
      channel: sub,
      token: await tokenOf({ sub, channel: sub, exp: inSeconds(-60) }),
    });
  },
);

same('recovery in a channel that was empty, after a restart has lost a message', async (server, channel) => {
  const { epoch } = await (await server.connect(channel)).send('subscribe', { channel });
  await publish(server, channel, 1);
  await server.restart();
  await subscribed(server, channel, channel, { recover: true, epoch });
  await server.api('history', { channel, since: { epoch }, limit: 5 });
});

same('recovery after a removal of history has aged out', async (server, user) => {
  const channel = `brief:${user}`;
  const [since] = await publish(server, channel, 1);
  await server.api('history_remove', { channel });
  const { epoch, offset } = await (await server.connect(user)).send('subscribe', { channel, recover: true, ...since });
  await pause(4_000);
  await subscribed(server, user, channel, { recover: true, epoch, offset });
});

different(
  'no message follows a removal of history',
  'the client is asked to subscribe again, for a later offset',
  async (server, user) => {
    const channel = `brief:${user}`;
    await publish(server, channel, 1);
    const client = await subscribed(server, user, channel);
    await server.api('history_remove', { channel });
    await client.push();
  },
);

different("the sender's details", 'halod knows users, and keeps their info only in presence', async (server, sub) => {
  const client = await server.connect(sub, { info: { name: 'Ann' } });
  await client.send('subscribe', { channel: sub, token: await tokenOf({ sub, channel: sub, info: { role: 'host' } }) });
  await client.send('publish', { channel: sub, data: 1 });
  server.note('info.client is the id of the connection', (await client.push()).pub.info.client === client.id);
  await client.send('presence', { channel: sub });
});

same('data and headers for proxies, while there are none', async (server, sub) => {
  const client = await server.open();
  await client.send('connect', { token: await tokenOf({ sub }), data: { a: 1 }, headers: { b: '2' } });
  await client.send('subscribe', { channel: sub, data: { a: 1 } });
});

different('the time between pings', 'it is short, so that clients leave a stalled node soon', async (server, sub) =>
  server.note('seconds', (await (await server.open()).send('connect', { token: await tokenOf({ sub }) })).ping),
);
