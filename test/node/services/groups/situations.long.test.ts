/** One table of situations, for every kind of worker. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { FIRST_TRY_HEADER } from '../../../../lib/wire/client/groups.js';
import { emptyFolder } from '../../../compat/stored.js';
import { testWithPython } from '../../../needs.js';
import { call, startNode, until } from '../../running.js';
import {
  inPython,
  inTypeScript,
  JOBS,
  type KindOptions,
  overHttp,
  type TestJob,
  type WorkerKind,
} from './worker-kinds.js';

const PATH = '/v1/groups/work';
const headers = { 'content-type': 'application/json' };

/** An address of the node that can fail. It passes on only calls about groups, so that a worker learns of no other. */
async function entranceTo(t: ExecutionContext, node: Node) {
  const entrance = {
    url: '',
    renewals: 0,
    isSilent: false,
    losesBatches: false,
    proxyErrors: [] as number[],
    renewalsToFail: 0,
    putDelayMs: 0,
  };
  const server = createServer(async (request, response) => {
    const { url = '', method = '' } = request;
    if (!url.startsWith(PATH)) return response.writeHead(503).end();
    if (entrance.isSilent) return;
    if (url.endsWith('/renew') && entrance.renewalsToFail-- > 0) return response.writeHead(502).end();
    const code = url.endsWith('/next') && entrance.proxyErrors.shift();
    if (code) return response.writeHead(code, headers).end(JSON.stringify({ error: { code, message: 'no backend' } }));
    if (method === 'PUT') await pause(entrance.putDelayMs);
    const firstTry = FIRST_TRY_HEADER in request.headers ? { [FIRST_TRY_HEADER]: '1' } : {};
    const reply = await text(request)
      .then((body) => call(node, url, { method, headers: { ...headers, ...firstTry }, body }))
      .catch(() => null);
    if (reply === null || (entrance.losesBatches && reply.body.messages?.length > 0)) return response.destroy();
    if (url.endsWith('/renew')) entrance.renewals++;
    return entrance.isSilent || response.writeHead(reply.status, headers).end(JSON.stringify(reply.body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  entrance.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return entrance;
}

async function stage(t: ExecutionContext, kind: WorkerKind, given?: Node) {
  const node = given ?? (await startNode(t, { slots: 16 }));
  const folder = await emptyFolder(t);
  const [first, second] = [await entranceTo(t, node), await entranceTo(t, node)];
  const put = (reads: object) => call(node, PATH, { method: 'PUT', headers, body: JSON.stringify(reads) });
  await put(JOBS);
  /** The first letter of a job's name is its channel. */
  const send = (name: string, more: Partial<TestJob> = {}) => node.publish(`job:${name[0]}`, { name, ...more });
  return {
    ...{ t, node, first, second, put, send },
    sendLong: (name: string) => send(name, { waitsFor: join(folder, name) }),
    finish: (name: string) => writeFile(join(folder, name), ''),
    start: (options: KindOptions, entrances = [first]) =>
      kind(
        t,
        entrances.map(({ url }) => url),
        options,
      ),
    hears: (said: unknown[], ...all: string[]) => until(() => all.every((each) => said.includes(each)), `${all}`),
  };
}

const SITUATIONS: Record<string, (given: Awaited<ReturnType<typeof stage>>) => Promise<void>> = {
  async 'a job that fails comes again before the next of its channel'({ t, send, start, hears }) {
    await send('a1', { fails: true });
    await send('a2');
    const said = start({ concurrency: 2 });
    await hears(said, 'a2#1');
    t.deepEqual(said, ['a1#1', 'thrown', 'a1#2', 'a2#1']);
  },

  async 'a job that outlasts its lease runs once'({ t, first, send, sendLong, finish, start, hears }) {
    await sendLong('a1');
    const said = start({ concurrency: 2, lease: 5 });
    await hears(said, 'a1#1');
    await until(() => first.renewals > 5);
    await send('a2');
    await finish('a1');
    await hears(said, 'a2#1');
    t.deepEqual(said, ['a1#1', 'a2#1']);
  },

  async 'a slow job holds up neither a channel of its batch nor a new one'({ t, send, sendLong, start, hears }) {
    await sendLong('a1');
    await send('b1');
    const said = start({ concurrency: 2 });
    await hears(said, 'a1#1', 'b1#1');
    for (const name of ['a2', 'b2', 'c1']) await send(name);
    await hears(said, 'b2#1', 'c1#1');
    t.is(said.length, 4);
  },

  async 'a worker runs no more than its concurrency, and leaves the rest to others'({ t, send, sendLong, start }) {
    // quick jobs make it fetch ahead
    for (const name of 'mnopqrstuvwxyz') await send(name);
    for (const name of 'abcde') await sendLong(name);
    const longOf = (said: unknown[]) => said.filter((each) => /^[a-e]#1/.test(`${each}`));
    const one = start({ concurrency: 2, lease: 300 });
    await until(() => longOf(one).length >= 2);
    const other = start({ concurrency: 4, lease: 300 });
    await until(() => longOf([...one, ...other]).length === 5);
    t.is(longOf(one).length, 2);
  },

  async 'a handler that hangs is aborted, and its job is not done by that'({ t, sendLong, start, hears }) {
    await sendLong('a1');
    const said = start({ concurrency: 1, timeout: 1 });
    await hears(said, 'a1#2');
    // the second attempt times out too, a second later
    t.deepEqual(said.slice(0, 4).sort(), ['a1 aborted', 'a1#1', 'a1#2', 'timeout']);
  },

  async 'a job that has timed out comes again only after its handler has cleaned up'({ t, first, send, start, hears }) {
    const file = join(await emptyFolder(t), 'clean');
    await send('a1', { waitsFor: file, cleansUntil: file });
    const said = start({ concurrency: 2, timeout: 1 });
    await hears(said, 'a1 aborted');
    const { renewals } = first;
    await until(() => first.renewals > renewals + 1 || said.includes('a1#2'));
    t.false(said.includes('a1#2'));
    await writeFile(file, '');
    await hears(said, 'a1#2');
  },

  async 'the job of a worker that is cut off is aborted, and goes on elsewhere'({
    t,
    first,
    second,
    sendLong,
    start,
    hears,
  }) {
    await sendLong('a1');
    const cutOff = start({ concurrency: 1, lease: 4 });
    await hears(cutOff, 'a1#1');
    first.isSilent = true;
    const other = start({ concurrency: 1 }, [second]);
    await hears(cutOff, 'a1 aborted', 'lease-lost');
    await hears(other, 'a1#2');
    first.isSilent = false;
    t.deepEqual(other, ['a1#2']);
  },

  async 'a batch whose answer is lost comes at another address'({ t, first, second, send, start, hears }) {
    first.losesBatches = true;
    await send('a1');
    const said = start({ concurrency: 1, lease: 300 }, [first, second]);
    await hears(said, 'a1#1');
    t.deepEqual(said, ['a1#1']);
  },

  async "a proxy's errors do not stop a worker"({ t, first, send, start, hears }) {
    first.proxyErrors.push(503, 404, 403);
    await send('a1');
    await hears(start({ concurrency: 1 }), 'a1#1');
    t.deepEqual(first.proxyErrors, []);
  },

  async 'a worker leaves a stalled node, and keeps its job'({
    t,
    first,
    second,
    send,
    sendLong,
    finish,
    start,
    hears,
  }) {
    await sendLong('a1');
    const said = start({ concurrency: 2 }, [first, second]);
    await hears(said, 'a1#1');
    first.isSilent = true;
    for (const name of ['a2', 'b1']) await send(name);
    await hears(said, 'b1#1');
    await until(() => second.renewals > 0);
    await finish('a1');
    await hears(said, 'a2#1');
    t.deepEqual(said, ['a1#1', 'b1#1', 'a2#1']);
  },

  async 'a worker stops when its group has become another'({ t, node, put, sendLong, finish, start, hears }) {
    await sendLong('a1');
    const said = start({ concurrency: 1, lease: 300 });
    await hears(said, 'a1#1');
    await call(node, PATH, { method: 'DELETE' });
    await put({ match: 'sms:*' });
    await node.publish('sms:1', { name: 'sms' });
    await finish('a1');
    await hears(said, 'exists');
    t.deepEqual(said, ['a1#1', 'exists']);
    t.like((await call(node, `${PATH}/next`, { method: 'POST' })).body, { attempts: [1] });
  },
};

const PLAIN_PYTHON = inPython('halod.consume("work", plain, **options)');
const ASYNC_PYTHON = inPython('asyncio.run(halod.consume_async("work", awaiting, **options))');

for (const [title, run] of Object.entries(SITUATIONS)) {
  // one situation at a time, because starting all their nodes at once can block this thread beyond the workers' timeouts
  test.serial(`TypeScript and HTTP: ${title}`, async (t) => {
    await Promise.all([inTypeScript, overHttp].map(async (kind) => run(await stage(t, kind))));
  });
  testWithPython(`Python, plain and async: ${title}`, async (t) => {
    await Promise.all([PLAIN_PYTHON, ASYNC_PYTHON].map(async (kind) => run(await stage(t, kind))));
  });
}

for (const [language, kind, testOfKind] of [
  ['TypeScript', inTypeScript, test],
  ['Python', PLAIN_PYTHON, testWithPython],
] as const) {
  testOfKind(
    `${language}: a recreated group has its settings, and the jobs that came while it was gone`,
    async (t: ExecutionContext) => {
      const { node, first, send, sendLong, finish, start, hears } = await stage(t, kind);
      await sendLong('a1');
      const said = start({ concurrency: 1, lease: 300, attempts: 7, backoff: 0.5 });
      await hears(said, 'a1#1');
      first.putDelayMs = 300;
      await call(node, PATH, { method: 'DELETE' });
      await send('a2');
      await finish('a1');
      await hears(said, 'gap', 'a2#1');
      t.is(said.lastIndexOf('a1#1'), 0);
      t.like((await call(node, PATH)).body, { attempts: 7, backoff: 0.5 });
    },
  );

  testOfKind(
    `${language}: a job waits for the delay of its group, and is no lag meanwhile`,
    async (t: ExecutionContext) => {
      const { node, put, send, start, hears } = await stage(t, kind);
      const info = async () => (await call(node, PATH)).body;
      const said = start({ concurrency: 1, delay: 600 });
      for (let i = 0; i < 600 && (await info()).delay !== 600; i++) await pause(50);
      await send('a1');
      t.like(await info(), { delay: 600, lag: 0, leased: 0 });
      await put({ ...JOBS, delay: 0.2 });
      await hears(said, 'a1#1');
    },
  );
}

test.serial('a recreated group gets a job from the millisecond of its deletion', async (t) => {
  const { node, put, send } = await stage(t, overHttp);
  for (let round = 0; round < 200; round++) {
    await call(node, PATH, { method: 'DELETE' });
    const { id } = await send(`a${round}`);
    await put({ ...JOBS, lookback: 60 });
    const { body } = await call(node, `${PATH}/next`, { method: 'POST', headers, body: '{"wait":1}' });
    t.is(body.messages.at(-1)?.id, id);
  }
});

test.serial(
  'a blocked event loop keeps its job despite failed renewals and a preloaded module, and blames no node',
  async (t) => {
    const { node, first, send } = await stage(t, inTypeScript);
    const preload = join(await emptyFolder(t), 'preload.cjs');
    await writeFile(preload, `require('node:assert')(require('node:worker_threads').isMainThread);`);
    first.renewalsToFail = 2;
    await send('a1');
    const program = `
    import { setTimeout } from 'node:timers/promises';
    import { publisher } from '${new URL('../../../../lib/client/index.js', import.meta.url)}';
    const app = publisher('${first.url}');
    app.consume('work', { match: 'job:*' }, async () => {
      // the call for the next batch is under way before and after
      await setTimeout(200);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 12_000);
      await setTimeout(200);
      app.close();
    }, { lease: 10, onError: console.log });`;
    const env = { ...process.env, NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
    const ended = promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { env });
    while (ended.child.exitCode === null && (await call(node, PATH)).body.leased === 0) await pause(20);
    node.consume('work', JOBS, () => t.fail('the message came again'));
    t.is((await ended).stdout, '');
    t.true(first.renewals > 0);
  },
);
