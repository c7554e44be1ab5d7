/** Every way of reading, in the client and on an embedded node, gets each message or learns that some are missing. */
import test, { type ExecutionContext } from 'ava';
import { type Client, type ClientOptions, connect, type Message } from '../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../lib/index.js';
import { FILLING, PADDING, until } from './cluster.js';

/** What the subscriptions of the client and of a node have in common. */
interface Readable extends AsyncIterable<Message> {
  readonly position: string | undefined;
  on(event: 'gap' | 'message' | 'deleted', listener: (event: { readonly id?: string | null }) => void): unknown;
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

async function start(t: ExecutionContext, options: CreateNodeOptions = {}, clientOptions: ClientOptions = {}) {
  const node = await createNode({ port: 0, historyBytes: 100_000_000, ...options });
  const client = connect(node.url, clientOptions);
  t.teardown(() => client.close().then(() => node.close({ drain: false })));
  return { node, client };
}

/** Publishes messages whose ids are these numbers, and returns the position of the last one. */
async function publish(node: Node, numbers: readonly number[], data = ''): Promise<string> {
  let position = '';
  for (const n of numbers) ({ position } = await node.publish('jobs', data, { id: String(n) }));
  return position;
}

/** Loops up to the message `last`. Returns the ids as numbers, followed by the code of the error if the loop throws. */
async function loop(messages: AsyncIterable<Message>, last: number): Promise<(number | string)[]> {
  const seen: (number | string)[] = [];
  try {
    for await (const { id } of messages) if (seen[seen.push(Number(id)) - 1] === last) break;
  } catch (error) {
    seen.push((error as { code: string }).code);
  }
  return seen;
}

/** Starts a loop that waits after message 0, and returns a function that lets it continue. */
async function stalledLoop(jobs: Readable, node: Node): Promise<(last: number) => ReturnType<typeof loop>> {
  const iterator = jobs[Symbol.asyncIterator]();
  await Promise.all([iterator.next(), publish(node, [0])]);
  return (last) => loop({ [Symbol.asyncIterator]: () => iterator }, last);
}

function recordWarnings(t: ExecutionContext): string[] {
  const warnings: string[] = [];
  const { warn } = console;
  console.warn = (_format: string, text: string) => warnings.push(text);
  t.teardown(() => Object.assign(console, { warn }));
  return warnings;
}

/** Resolves once the client has received all that was published. */
async function settle(client: Client): Promise<void> {
  await client.history('jobs', { limit: 1 });
}

for (const side of ['client', 'node'] as const) {
  const open = async (t: ExecutionContext, history: number) => {
    const { node, client } = await start(t, { history });
    await client.ready();
    const subscribe = (after = 'now'): Readable =>
      (side === 'client' ? client.subscribe('jobs', { after }) : node.subscribe('jobs', { after })) as Readable;
    return { node, client, subscribe };
  };

  test.serial(`${side}: a burst of small messages waits for a slow loop, however short the history is`, async (t) => {
    const { node, client, subscribe } = await open(t, 1_000);
    const resume = await stalledLoop(subscribe('start'), node);
    for (let n = 1; n < 4_000; n += 200) {
      await Promise.all(range(n, n + 200).map((id) => node.publish('jobs', id, { id: String(id) })));
      await settle(client);
    }
    t.deepEqual(await resume(4_000), range(1, 4_001));
  });

  test.serial(`${side}: a loop throws where messages are missing, and the next loop continues there`, async (t) => {
    const { node, client, subscribe } = await open(t, 10);
    const jobs = subscribe('start');
    const resume = await stalledLoop(jobs, node);
    const end = FILLING + 50;
    for (const n of range(1, end)) await publish(node, [n], PADDING).then(() => settle(client));
    const seen = await resume(end - 1);
    t.deepEqual(seen, [...range(1, seen.length), 'gap']);
    t.deepEqual(await loop(jobs, end - 1), range(end - 10, end));
  });

  test.serial(`${side}: a loop continues after a gap if there is a listener, which gets the gap once`, async (t) => {
    const { node, subscribe } = await open(t, 3);
    const position = await publish(node, [0]);
    await publish(node, range(1, 10));
    const jobs = subscribe(position);
    let gaps = 0;
    jobs.on('gap', () => gaps++);
    t.deepEqual(await loop(jobs, 9), [7, 8, 9]);
    t.is(gaps, 1);
  });

  test.serial(`${side}: a gap waits for the first loop, and the position stays before it until then`, async (t) => {
    const { node, client, subscribe } = await open(t, 3);
    const position = await publish(node, [0]);
    await publish(node, range(1, 10));
    const jobs = subscribe(position);
    await settle(client);
    t.is(jobs.position, position);
    t.deepEqual(await loop(jobs, 9), ['gap']);
  });

  test.serial(`${side}: a listener for messages, and a loop from \`start\`, get a warning for a gap`, async (t) => {
    const warnings = recordWarnings(t);
    const { node, subscribe } = await open(t, 3);
    const position = await publish(node, [0]);
    await publish(node, range(1, 10));
    t.deepEqual(await loop(subscribe('start'), 9), [7, 8, 9]);
    t.is(warnings.length, 1);
    let last: unknown;
    subscribe(position).on('message', ({ id }) => (last = id));
    await until('the messages', () => last === '9');
    t.is(warnings.length, 2);
    t.regex(warnings[1]!, /messages of jobs are missing/);
  });

  for (const id of ['0', null]) {
    test.serial(
      `${side}: a loop that is far behind learns once that ${id ? 'a message' : 'the history'} was deleted`,
      async (t) => {
        const { node, client, subscribe } = await open(t, 1_000);
        const jobs = subscribe('start');
        const deleted: unknown[] = [];
        jobs.on('deleted', (event) => deleted.push(event.id));
        jobs.on('gap', () => t.fail('nothing is lost'));
        const resume = await stalledLoop(jobs, node);
        const end = FILLING + 20;
        for (const n of range(1, end)) await publish(node, [n], PADDING).then(() => settle(client));
        await (id === null ? node.deleteHistory('jobs') : node.deleteMessage('jobs', id));
        await publish(node, [end]);
        const seen = await resume(end);
        t.deepEqual(deleted, [id]);
        if (id === null) t.is(seen.at(-1), end);
        else t.deepEqual(seen, range(1, end + 1));
      },
    );
  }

  test.serial(`${side}: a loop does not return a message that was deleted while it waited`, async (t) => {
    const { node, client, subscribe } = await open(t, 100);
    const resume = await stalledLoop(subscribe('start'), node);
    await publish(node, [1, 2, 3]);
    await node.deleteMessage('jobs', '2');
    await settle(client);
    t.deepEqual(await resume(3), [1, 3]);
  });
}

test.serial("the client's listener for gaps lets the loops of all its subscriptions continue", async (t) => {
  const { node, client } = await start(t, { history: 3 });
  const position = await publish(node, [0]);
  await publish(node, range(1, 10));
  let gaps = 0;
  client.on('gap', () => gaps++);
  t.deepEqual(await loop(client.subscribe('jobs', { after: position }), 9), [7, 8, 9]);
  t.deepEqual(await loop(client.subscribe('jobs', { after: position }), 9), [7, 8, 9]);
  t.is(gaps, 2);
});

test.serial('a refused subscription is logged, unless a listener or a loop gets the error', async (t) => {
  const warnings = recordWarnings(t);
  const { client } = await start(t, { authenticate: () => ({ user: 'alice' }), authorize: () => false });
  t.deepEqual(await loop(client.subscribe('a'), 0), ['forbidden']);
  await new Promise((resolve) => client.subscribe('b').on('error', resolve));
  await new Promise((resolve) => client.subscribe('c').on('close', resolve));
  t.is(warnings.length, 1);
  t.regex(warnings[0]!, /^c: .*may not/);
});

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  const transports = [transport];

  test.serial(`${transport}: a later subscription learns of deletions that the client has not seen`, async (t) => {
    const { node, client } = await start(t, {}, { transports });
    const position = await publish(node, [0, 1]);
    await node.deleteMessage('jobs', '0');
    await publish(node, [2]);
    await node.deleteHistory('jobs');
    await publish(node, [3]);
    client.subscribe('jobs');
    await client.ready();
    const seen: unknown[] = [];
    client
      .subscribe('jobs', { after: position })
      .on('message', ({ id }) => seen.push(id))
      .on('deleted', ({ id }) => seen.push(`deleted ${id}`));
    await until('the last message', () => seen.includes('3'));
    t.deepEqual(seen.slice(-2), ['deleted null', '3']);
  });

  test.serial(`${transport}: a later subscription from now gets no older messages`, async (t) => {
    const { node, client } = await start(t, {}, { transports });
    await publish(node, range(0, 20));
    const all = client.subscribe('jobs', { after: 'start' });
    const later = [client.subscribe('jobs'), client.subscribe('jobs', { after: 'now' })];
    await client.ready();
    await publish(node, [20]);
    t.deepEqual(await Promise.all([all, ...later].map((jobs) => loop(jobs, 20))), [range(0, 21), [20], [20]]);
  });

  test.serial(
    `${transport}: a subscription from a position is active at once, although its channel is quiet`,
    async (t) => {
      const { node, client } = await start(t, {}, { transports });
      const after = await publish(node, [0]);
      await client.ready();
      // the first one is closed before its answer
      client.subscribe('jobs').close();
      let isActive = false;
      client.subscribe('jobs', { after }).on('subscribed', () => (isActive = true));
      await t.notThrowsAsync(until('subscribed', () => isActive));
    },
  );

  test.serial(`${transport}: an app with the API key reads the channel of the user it names`, async (t) => {
    const { node } = await start(t, { apiKey: 'the-key-of-the-app' });
    await node.publish('@alice', 'missed');
    const app = connect(node.url, { apiKey: 'the-key-of-the-app', user: 'alice', after: 'start', transports });
    t.teardown(() => app.close());
    t.like(await new Promise((resolve) => app.on('message', resolve)), { data: 'missed' });
  });

  test.serial(`${transport}: a user who is known by a cookie resumes her own channel`, async (t) => {
    const { node, client } = await start(
      t,
      { usersMay: ['read:*', 'publish:*'], authenticate: () => ({ user: 'alice' }) },
      { transports },
    );
    await client.ready();
    const read = new Promise<Message>((resolve) => client.on('message', resolve));
    await node.publish('@alice', 'read');
    const { position } = await read;
    const state = client.exportState();
    await node.publish('@alice', 'missed');
    const cases: [ClientOptions, { after?: string } | undefined, string][] = [
      [{ state }, undefined, 'missed'],
      [{ state }, {}, 'missed'],
      [{ after: position }, undefined, 'missed'],
      [{ after: 'start' }, undefined, 'read missed'],
      [{ after: 'start' }, {}, 'read missed'],
      [{}, { after: 'start' }, 'read missed'],
    ];
    for (const [options, subscription, expected] of cases) {
      const next = connect(node.url, { ...options, transports });
      t.teardown(() => next.close());
      const seen: unknown[] = [];
      if (subscription === undefined) next.on('message', ({ data }) => seen.push(data));
      else next.subscribe('@alice', subscription).on('message', ({ data }) => seen.push(data));
      await next.ready();
      await until(JSON.stringify([options, subscription]), () => seen.includes('missed'));
      t.is(seen.join(' '), expected);
    }
  });
}

test.serial('the exported state keeps channels that the client has not read yet, whatever their names', async (t) => {
  const { node, client } = await start(t);
  const names = ['__proto__', 'constructor', 'jobs'];
  for (const name of names) client.subscribe(name);
  await client.ready();
  const idle = connect(node.url, { state: JSON.parse(JSON.stringify(client.exportState())) });
  const last = connect(node.url, { state: JSON.parse(JSON.stringify(idle.exportState())) });
  t.teardown(() => Promise.all([idle.close(), last.close()]));
  for (const name of names) {
    await node.publish(name, 'missed', { id: '1' });
    t.deepEqual(await loop(last.subscribe(name), 1), [1]);
  }
});

async function aliceWithThreeMessages(t: ExecutionContext) {
  const { node, client } = await start(t, {}, { user: 'alice' });
  await client.ready();
  const state = client.exportState();
  await client.close();
  for (const n of [1, 2, 3]) await node.publish('@alice', n);
  const again = connect(node.url, { user: 'alice', state });
  t.teardown(() => again.close());
  return { node, client: again };
}

test("a listener that is added after `ready()` gets what came to the user's own channel meanwhile", async (t) => {
  const { client } = await aliceWithThreeMessages(t);
  await client.ready();
  // the answer comes after the messages
  await client.history('@alice');
  const got: unknown[] = [];
  client.on('message', ({ data }) => got.push(data));
  await until('the messages', () => got.length === 3);
  t.deepEqual(got, [1, 2, 3]);
});

test("a subscription to the user's own channel does not change what the client's listeners get", async (t) => {
  const { node, client } = await aliceWithThreeMessages(t);
  const [got, last]: unknown[][] = [[], []];
  client.on('message', ({ data }) => got!.push(data));
  client.subscribe('@alice', { last: 1 }).on('message', ({ data }) => last!.push(data));
  await client.ready();
  await node.publish('@alice', 4);
  await until('the last message', () => got!.includes(4) && last!.includes(4));
  t.deepEqual(got, [1, 2, 3, 4]);
  t.deepEqual(last, [3, 4]);
});

test('ids are free again for a reader that has missed the clearing of the channel in a gap', async (t) => {
  const { node, client } = await start(t, { history: 2 });
  const first = client.subscribe('jobs');
  await client.ready();
  await Promise.all([loop(first, 1), publish(node, [1])]);
  const state = client.exportState();
  await node.deleteHistory('jobs');
  await publish(node, [7, 8, 9, 1]);
  const again = connect(node.url, { state });
  t.teardown(() => again.close());
  const jobs = again.subscribe('jobs').on('gap', () => undefined);
  t.deepEqual(await loop(jobs, 1), [9, 1]);
});
