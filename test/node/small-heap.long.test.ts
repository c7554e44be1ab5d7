/** Apps with default options in a process whose heap is small. `npm run bench -- small-machine` uses real containers. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import test from 'ava';
import { MAIN } from '../../lib/cli/start/processes.js';

const ENTRY = new URL('../../lib/index.js', import.meta.url).href;

/** Runs the body of a function with `node`, and resolves with what it returns, the history memory and the log. */
async function runApp(heapMiB: number, options: object, body: string) {
  const program = `
    const node = await (await import('${ENTRY}')).createNode({ port: 0, slots: 256, ...${JSON.stringify(options)} });
    const result = await (async () => { ${body} })();
    await node.close();
    console.log(JSON.stringify({ result, memoryMiB: node.options.historyMemory / 2 ** 20 }));`;
  const args = [`--max-old-space-size=${heapMiB}`, '--expose-gc', '--input-type=module', '--eval', program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args);
  return { ...JSON.parse(stdout), log: stderr };
}

test.serial('a node evicts small channels before they fill the heap, and says so', async (t) => {
  const { memoryMiB, log } = await runApp(
    80,
    {},
    `for (let from = 0; from < 60_000; from += 500)
       await Promise.all(Array.from({ length: 500 }, (_, i) => node.publish('order:' + (from + i), 1)));`,
  );
  t.is(memoryMiB, 16);
  t.regex(log, /`historyMemory` \(16 MiB\) is full/);
});

test.serial('publishes that the app does not await are refused before they fill the heap', async (t) => {
  const { result } = await runApp(
    128,
    {},
    `const outcomes = new Set();
     for (let from = 0; from < 200_000 && !outcomes.has('overloaded'); from += 1_000) {
       for (let i = 0; i < 1_000; i++) node.publish('news', 1).catch(({ code }) => outcomes.add(code));
       // lets refusals arrive, but gives the node no turn
       for (let i = 0; i < 20; i++) await null;
     }
     return [...outcomes];`,
  );
  t.deepEqual(result, ['overloaded']);
});

test.serial('publishes in one long loop are refused before they fill the heap', async (t) => {
  const { result } = await runApp(
    128,
    {},
    `const outcomes = new Set();
     const note = ({ code }) => outcomes.add(code);
     for (let i = 0; i < 10_000; i++) node.publish('news', 'x'.repeat(20_000)).catch(note);
     await node.publish('news', 1).catch(note);
     return [...outcomes];`,
  );
  t.deepEqual(result, ['overloaded']);
});

test.serial('calls of publishToMany in one long loop are refused before they fill the heap', async (t) => {
  const { result } = await runApp(
    128,
    {},
    `const outcomes = new Set();
     const note = (results) => results.forEach(({ error }) => outcomes.add(error?.code ?? 'stored'));
     const channels = Array.from({ length: 100 }, (_, n) => 'news:' + n);
     await Promise.all(Array.from({ length: 10_000 }, () => node.publishToMany(channels, 'x'.repeat(2_000)).then(note)));
     return [...outcomes].sort();`,
  );
  t.deepEqual(result, ['overloaded', 'stored']);
});

/** Each keeps publishes to `job:*` from being stored, so that they are retried. */
const OBSTACLES = {
  'a backlog is full': `
    const worker = node.consume('jobs', { match: 'job:*' }, () => {});
    await worker.ready();
    await worker.close();`,
  'the other node is silent': `
    const program = \`
      const { readFileSync } = await import('node:fs');
      // blocks until the app has ended, and with it this process's input
      process.on('SIGUSR2', () => process.exit(readFileSync(0).length));
      await (await import('${ENTRY}')).createNode({ port: 0, slots: 256, seeds: ['\${node.url}'] });\`;
    const other = (await import('node:child_process')).spawn(process.execPath, ['--input-type=module', '--eval', program], {
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    other.unref();
    for (let tries = 0; tries < 600 && (await node.publish('job:0', 1)).copies < 2; tries++)
      await new Promise((resolve) => setTimeout(resolve, 100));
    other.kill('SIGUSR2');`,
};

for (const [obstacle, setUp] of Object.entries(OBSTACLES)) {
  test.serial(`publishes that are retried because ${obstacle} are refused before they fill the heap`, async (t) => {
    const { result } = await runApp(
      128,
      {},
      `${setUp}
       let refusal;
       for (let from = 0; from < 200_000 && refusal === undefined; from += 100) {
         for (let n = from; n < from + 100; n++)
           node.publish('job:' + (n % 100), 'x'.repeat(2_000)).catch((error) => (refusal ??= error.message));
         await new Promise((resolve) => setTimeout(resolve, 5));
       }
       await node.close({ drain: false });
       return refusal;`,
    );
    t.regex(result, /^this node receives more than the cluster can store/);
  });
}

test.serial('large bursts pass again after memory was short', async (t) => {
  const { result } = await runApp(
    256,
    {},
    `const countRefused = async () => {
       const results = await Promise.allSettled(Array.from({ length: 12_000 }, (_, n) => node.publish('news:' + (n % 50), n)));
       return results.filter(({ status }) => status === 'rejected').length;
     };
     const ballast = Array.from({ length: 170 * 16 }, () => Array(8_192).fill(1.5));
     const whileShort = await countRefused();
     ballast.length = 0;
     gc();
     return [whileShort > 0, await countRefused()];`,
  );
  t.deepEqual(result, [true, 0]);
});

test.serial('publishes to a node that does not serve yet are refused before they fill the heap', async (t) => {
  const { result } = await runApp(
    128,
    {},
    `const server = (await import('node:http')).createServer();
     const early = await (await import('${ENTRY}')).createNode({ server });
     const outcomes = new Set();
     for (let from = 0; from < 200_000 && outcomes.size === 0; from += 1_000) {
       for (let i = 0; i < 1_000; i++) early.publish('news', 1).catch(({ code }) => outcomes.add(code));
       await new Promise(setImmediate);
     }
     const codes = [...outcomes];
     await early.close();
     return codes;`,
  );
  t.deepEqual(result, ['starting']);
});

const GRAPHQL = new URL('../../lib/adapters/graphql/index.js', import.meta.url).href;
/** Each opens a reader of `channel`, and returns its iterator. */
const READERS = {
  loops: 'node.subscribe(channel)[Symbol.asyncIterator]()',
  'loops with a listener': `node.subscribe(channel).on('message', () => {})[Symbol.asyncIterator]()`,
  'loops over a pattern': `node.subscribe({ match: channel + '*' })[Symbol.asyncIterator]()`,
  'GraphQL subscriptions': 'graphql.createPubSub(node).asyncIterableIterator(trigger)',
  'event streams': `halod.toEventStream(node, channel, new Request('http://127.0.0.1/')).body.values()`,
};

for (const [kind, open] of Object.entries(READERS)) {
  test.serial(`stalled ${kind} do not keep what is published meanwhile`, async (t) => {
    const { result } = await runApp(
      128,
      { history: 10 },
      `const [halod, graphql] = [await import('${ENTRY}'), await import('${GRAPHQL}')];
       const usedMiB = () => (gc(), gc(), (process.memoryUsage().heapUsed + process.memoryUsage().external) / 2 ** 20);
       const readers = Array.from({ length: 40 }, (_, n) => {
         const [trigger, channel] = [n + ':', graphql.channelOf(n + ':')];
         const iterator = ${open};
         iterator.next().then(() => iterator.next()).catch(() => {});
         return { channel, iterator };
       });
       const before = usedMiB();
       const rows = Array.from({ length: 1_000 }, (_, id) => ({ id, city: 'Paris', status: 'on its way' }));
       for (let i = 0; i < 50; i++) await Promise.all(readers.map(({ channel }) => node.publish(channel, rows)));
       return [usedMiB() - before, readers.length];`,
    );
    // 90 MiB were published; the history may take 32, the budget 16, and each reader holds a message or two
    t.true(result[0] < 80, `${result[0]} MiB`);
  });
}

test.serial('stored history that exceeds the default of a smaller machine stays until the option is set', async (t) => {
  const data = await mkdtemp(join(tmpdir(), 'halod-small-'));
  t.teardown(() => rm(data, { recursive: true }));
  const count = 'return node.core.channels.store.sizes.entries;';
  const fill = `for (let i = 0; i < 400; i++) await node.publish('file:' + i, 'x'.repeat(50_000)); ${count}`;
  t.like(await runApp(1_024, { data }, fill), { result: 400, memoryMiB: 256 });

  for (const lacksRecord of [false, false, true]) {
    // as in a directory of an early release, or a restored one
    if (lacksRecord) await rm(join(data, 'last-held'));
    const { result, log } = await runApp(80, { data }, count);
    t.is(result, 400);
    t.regex(log, /has room for 16 MiB of history, but the node takes (29|30) MiB .* set `historyMemory` to 16MiB/);
  }

  await rm(join(data, 'last-held'));
  t.like(await runApp(128, { data }, count), { result: 400, memoryMiB: 32, log: '' }, 'no alarm if it fits');

  const { result, log } = await runApp(80, { data, historyMemory: '16MiB' }, count);
  t.regex(log, new RegExp(`this start drops about ${400 - result} stored messages`));
});

test.serial('a history memory that cannot fit gets a warning with a size that can', async (t) => {
  const { memoryMiB, log } = await runApp(128, { historyMemory: '256MiB' }, '');
  t.is(memoryMiB, 256);
  t.regex(log, /`historyMemory` \(256MiB\) does not fit into a JavaScript heap of 128 MiB.* set it to 32MiB/);
});

test.serial('each of two workers counts half of the machine as its memory', async (t) => {
  const flags = ['--workers', '2', '--port', '0', '--slots', '256', '--client-memory', '64GiB', '--json'];
  // the size of the machine is replaced, so that the setting cannot fit
  const preload = 'data:text/javascript,process.constrainedMemory=()=>2**31';
  const child = spawn(process.execPath, ['--import', preload, MAIN, 'start', ...flags], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const ended = once(child, 'close');
  t.teardown(async () => {
    child.stdout.resume();
    child.kill();
    await ended;
  });
  for await (const line of createInterface(child.stdout)) {
    const size = /does not fit into the (\d+) MiB of memory/.exec(line)?.[1];
    if (size !== undefined) return void t.is(size, '1024');
  }
});

for (const path of ['state/board', 'state?match=b*']) {
  test.serial(`a crowd that asks for /v1/${path} and does not read stays within the budget`, async (t) => {
    const { result } = await runApp(
      256,
      { clientMemory: 32 * 2 ** 20 },
      `const { connect } = await import('node:net');
       for (let i = 0; i < 100; i++) await node.publish('board', 'x'.repeat(60_000), { key: 'k' + i });
       const used = () => (gc(), process.memoryUsage().heapUsed + process.memoryUsage().arrayBuffers);
       const before = used();
       let peak = 0;
       const sampler = setInterval(() => (peak = Math.max(peak, used())), 100);
       const sockets = Array.from({ length: 40 }, () => connect(new URL(node.url).port, '127.0.0.1'));
       await Promise.all(sockets.map((socket) => new Promise((resolve) => {
         socket.on('error', resolve).once('readable', resolve).write('GET /v1/${path} HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\n\\r\\n');
       })));
       clearInterval(sampler);
       const statuses = new Set(sockets.map((socket) => String(socket.read(12))));
       for (const socket of sockets) socket.destroy();
       return { addedMiB: (Math.max(peak, used()) - before) / 2 ** 20, statuses: [...statuses] };`,
    );
    t.log(`${Math.round(result.addedMiB)} MiB`);
    t.true(result.statuses.includes('HTTP/1.1 200'), String(result.statuses));
    t.true(result.addedMiB < 100);
  });
}
