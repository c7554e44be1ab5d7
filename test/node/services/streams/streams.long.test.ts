/** One table of situations for the `writable` of a node and that of a publisher. */
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { type Client, type ClientOptions, connect, publisher } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../../../lib/index.js';
import { until } from '../../running.js';

const apiKey = 'the api key of this test';
/** Everybody reads, and only ann publishes. */
const authorize: CreateNodeOptions['authorize'] & {} = ({ user }, action) => action === 'subscribe' || user === 'ann';

/** The tests are serial, because starting all nodes at once blocks this process for longer than a heartbeat may take. */
async function setUp(t: ExecutionContext, kind: 'node' | 'publisher', count = 1, options: CreateNodeOptions = {}) {
  const nodes: Node[] = [];
  t.teardown(() => Promise.all(nodes.map((node) => node.close({ drain: false }))).then());
  for (let i = 0; i < count; i++)
    nodes.push(
      await createNode({ port: 0, slots: 256, apiKey, authorize, seeds: nodes.map(({ url }) => url), ...options }),
    );
  await until(() => nodes.every(({ core }) => core.placement.table.members.length === count), 'the cluster');
  const urls = nodes.map(({ url }) => url);
  const app = kind === 'node' ? nodes.at(-1)! : publisher(urls, { apiKey });
  const kill = () => app.close({ drain: false });
  t.teardown(kill);
  const login = (user: string, options: ClientOptions = {}): Client => {
    const client = connect(urls, { user, ...options });
    t.teardown(() => client.close());
    return client;
  };
  return { nodes, kill, login, open: (channel: string) => app.writable(channel).getWriter(), app };
}

/** The text of the stream, and then how it has failed. */
async function read(client: Client, channel: string): Promise<string> {
  let text = '';
  try {
    for await (const { data } of client.subscribe(channel, { after: 'start' })) text += data;
    return text;
  } catch (error) {
    return `${text}! ${(error as Error).message}`;
  }
}

const stop = (client: Client, channel: string) => client.publish(channel, 'stopped', { end: 'error' });
const firstChunk = (client: Client, channel: string) =>
  client.subscribe(channel, { after: 'start' })[Symbol.asyncIterator]().next();

for (const kind of ['node', 'publisher'] as const) {
  test.serial(`${kind}: a stream has its chunks in order, its end, and nothing else`, async (t) => {
    const { open, login, nodes } = await setUp(t, kind);
    const writer = open('answer');
    // lists are not joined, so many messages are in flight
    const chunks = Array.from({ length: 500 }, (_, i) => [`${i} `]);
    for (const chunk of chunks) await writer.write(chunk);
    await writer.close();
    t.is(await read(login('bob'), 'answer'), chunks.join(''));
    t.like(
      (await nodes[0]!.channels({ match: '*' })).channels.filter(({ messages }) => messages > 0),
      { length: 1, 0: { messages: 501 } },
    );
  });

  test.serial(`${kind}: an abort or an invalid chunk ends the stream with the reason`, async (t) => {
    const { open, login } = await setUp(t, kind);
    const [aborted, invalid] = [open('aborted'), open('invalid')];
    await aborted.write('a');
    await aborted.abort('no credit');
    await Promise.allSettled([invalid.write('a'), invalid.write(1n), invalid.write('b')]);
    t.is(await read(login('bob'), 'aborted'), 'a! no credit');
    t.regex(await read(login('bob'), 'invalid'), /^a! .*BigInt/i);
  });

  for (const state of ['busy', 'idle']) {
    test.serial(`${kind}: a user who may publish stops the stream, which cancels the ${state} source`, async (t) => {
      const { app, login } = await setUp(t, kind);
      let cancelled: unknown;
      const source = new ReadableStream({
        start: (controller) => controller.enqueue('a'),
        async pull(controller) {
          await new Promise((resolve) => setTimeout(resolve, 2));
          if (state === 'busy' && !cancelled) controller.enqueue('a');
        },
        cancel(reason) {
          cancelled = reason;
        },
      });
      const piped = t.throwsAsync(source.pipeTo(app.writable('answer')), { code: 'ended' });
      await firstChunk(login('ann'), 'answer');
      await t.throwsAsync(stop(login('bob'), 'answer'), { code: 'forbidden' });
      await t.throwsAsync(stop(login('ann'), 'room'), { code: 'forbidden' }, 'this channel is no stream');
      await stop(login('ann'), 'answer');
      await piped;
      t.like(cancelled, { code: 'ended' });
      t.regex(await read(login('bob'), 'answer'), /^a+! stopped$/);
      await t.throwsAsync(stop(login('ann'), 'answer'), { code: 'ended' });
    });
  }

  test.serial(
    `${kind}: readers learn that the writer has died, but an idle stream and a reopened channel stay open`,
    async (t) => {
      const { open, login, kill, nodes } = await setUp(t, kind, 3);
      const other = publisher(nodes.map(({ url }) => url).reverse(), { apiKey });
      t.teardown(() => other.close());
      const idle = [nodes[0]!.writable('idle0').getWriter(), other.writable('idle1').getWriter()];
      await open('reopened').close();
      await nodes[0]!.deleteHistory('reopened');
      // so many that the dying node owns some of them, and some of the lists of writers
      const channels = Array.from({ length: 20 }, (_, i) => `answer:${i}`);
      const bob = login('bob');
      open('empty');
      await Promise.all(channels.flatMap((channel) => [open(channel).write('a'), firstChunk(bob, channel)]));
      await kill();
      await nodes[2]!.close({ drain: false });
      for (const channel of channels) t.regex(await read(bob, channel), /^a! the writer of this stream has died/);
      t.regex(await read(bob, 'empty'), /^! the writer of this stream has died/);
      for (const writer of idle) await writer.write('late').then(() => writer.close());
      t.deepEqual([await read(bob, 'idle0'), await read(bob, 'idle1')], ['late', 'late']);
      await t.notThrowsAsync(nodes[0]!.publish('reopened', 'again'));
    },
  );
}

test.serial(
  'a node that may be split off waits longer for a silent writer, which may be writing on the other side',
  async (t) => {
    const [split, whole] = await Promise.all([setUp(t, 'publisher'), setUp(t, 'publisher')]);
    Object.defineProperty(split.nodes[0]!.core.channels.health, 'mayBeSplit', { value: true });
    await split.open('answer').write('a');
    await split.kill();
    // the second writer begins later, so the first has been silent for longer when the second is found dead
    await delay(2_000);
    await whole.open('answer').write('a');
    await whole.kill();
    t.regex(await read(whole.login('bob'), 'answer'), /has died/);
    await t.notThrowsAsync(split.nodes[0]!.publish('answer', 'b'));
  },
);

test.serial('`onPublish` sees a stop and may refuse it, but the schema does not', async (t) => {
  const { open, login } = await setUp(t, 'node', 1, {
    channels: {
      '*': { schema: { '~standard': { validate: () => ({ issues: [{ message: 'only the app writes' }] }) } } },
    },
    onPublish: (_who, channel, _data, about) => (about.stop && channel === 'answer' ? { data: 'ignored' } : false),
  });
  await Promise.all([open('answer').write(''), open('log').write('')]);
  await t.throwsAsync(stop(login('ann'), 'log'), { code: 'refused' });
  await t.throwsAsync(login('ann').publish('answer', 'forged'), { message: 'only the app writes' });
  await stop(login('ann'), 'answer');
  t.is(await read(login('bob'), 'answer'), '! stopped');
});

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test.serial(`${transport}: a user cannot end a stream with a text of their own`, async (t) => {
    const { open, login } = await setUp(t, 'node');
    const ann = login('ann', { transports: [transport] });
    await open('answer').write('a');
    await firstChunk(ann, 'answer');
    const refusal = { code: 'forbidden', message: /publish "stopped"/ };
    for (const data of ['my text', 'stopped!', ''])
      await t.throwsAsync(ann.publish('answer', data, { end: 'error' }), refusal);
    for (const data of ['my text', 'stopped', { text: 'mine' }, new Uint8Array(1)])
      await t.throwsAsync(ann.publish('answer', data, { end: true }), refusal);
    await t.throwsAsync(ann.publish('answer', 'stopped', { end: 'error', key: 'my text' }), { code: 'bad-request' });
    await stop(ann, 'answer');
    t.is(await read(login('bob'), 'answer'), 'a! stopped');
  });
}

test.serial('a publisher without the API key is told so before it writes', async (t) => {
  const { nodes } = await setUp(t, 'node');
  const app = publisher(nodes[0]!.url);
  t.teardown(() => app.close());
  await t.throwsAsync(app.writable('answer').getWriter().write('a'), { code: 'unauthorized', message: /API key/ });
});
