/** `consume` in the Python client. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { testWithPython } from '../needs.js';
import { startWithGap } from '../node/groups/group-with-gap.js';
import { call, startCluster, startNode, until } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { python } from './python.js';

testWithPython('gaps and failures are reported, and a worker that stops acknowledges what it has done', async (t) => {
  const node = await startWithGap(t);
  await node.publish('order:d', 'd1');
  const program = python(
    t,
    [node.url],
    `
import threading
stop, got = threading.Event(), []
def handle(message):
    got.append(message["data"])
    if got[-1] == "b1" and got.count("b1") == 1: raise ValueError("no database")
    if len(got) == 5: stop.set()
halod.consume("work", handle, match="order:*", stop=stop, on_gap=lambda *gap: say(gap), on_error=lambda e, m: say([str(e), m["data"]]))
say(sorted(got))
say(raised(lambda: halod.consume("work", handle, channels=["other"])).code)`,
  );
  const said = [['order:a', 'size'], ['no database', 'b1'], ['a2', 'b1', 'b1', 'c1', 'd1'], 'exists'];
  t.deepEqual(await program.ended(), said);
  t.like((await call(node, '/v1/groups/work')).body, { lag: 0 });
});

testWithPython('a worker goes on at another node when its node is killed', async (t) => {
  const nodes = await startCluster(t, 3);
  const worker = nodes[1]!.consume('work', { match: 'order:*' }, () => {});
  await worker.ready();
  await worker.close();
  const code = 'halod.consume("work", lambda m: say(m["data"]), match="order:*", lease=2)';
  const { said } = python(
    t,
    nodes.map(({ url }) => url),
    code,
  );
  await nodes[1]!.publish('order:1', 1);
  await until(() => said.includes(1));
  await nodes[0]!.close({ drain: false });
  await nodes[1]!.publish('order:1', 2);
  await until(() => said.includes(2));
  t.deepEqual([...new Set(said)], [1, 2]);
});

testWithPython('handlers follow the conventions of the language', async (t) => {
  const code = `
import asyncio, pickle, threading
def work(name, handler, **options):
    stop = threading.Event()
    halod._open(f"{urls[0]}/v1/groups/{name}", 10, {"match": name}, "PUT").close()
    halod.publish(name, 1, id="once")
    halod.consume(name, lambda m, context: stop.set() or handler(context), match=name, stop=stop, **options)

work("thread", lambda _: say(threading.current_thread() is threading.main_thread()))
async def later(_): say(await asyncio.sleep(0, "awaited"))
work("async", later)
work("generator", lambda _: (yield), on_error=lambda error, _: say(type(error).__name__))
for kind in (KeyboardInterrupt, SystemExit, SystemExit):
    def leave(context): raise kind(context.attempt)
    try: work("exit", leave)
    except kind as error: say(error.args[0])

async def cancelled():
    async def handle(_):
        task.cancel()
        say(await asyncio.sleep(0.1, asyncio.get_running_loop() is task.get_loop()))
    halod.publish("async", 2)
    task = asyncio.create_task(halod.consume_async("async", handle, match="async", concurrency=1, when_full="refuse"))
    await asyncio.wait([task])
asyncio.run(cancelled())

error = pickle.loads(pickle.dumps(HalodError("timeout", "late", retry=True)))
say([str(error), error.retry])`;
  const node = await startNode(t);
  t.deepEqual(await python(t, [node.url], code).ended(), [
    true,
    'awaited',
    'TypeError',
    1,
    1,
    2,
    true,
    ['late (timeout)', true],
  ]);
  t.like((await call(node, '/v1/groups/async')).body, { lag: 0, whenFull: 'refuse' });
});

/** The group `work` has one message in each of `count` channels. */
const withJobs = (count: number): string => `
import asyncio, threading
halod._open(f"{urls[0]}/v1/groups/work", 10, {"match": "job:*"}, "PUT").close()
for i in range(${count}): halod.publish(f"job:{i}", i)
stop = threading.Event()
options = dict(match="job:*", stop=stop, on_error=lambda error, _: say(repr(error)))
`;

testWithPython('async handlers that block the event loop do not use up the timeouts of others', async (t) => {
  const code = `${withJobs(20)}
got = []
async def handle(message):
    time.sleep(0.4)
    got.append(message["data"])
    if len(got) == 20: stop.set()
asyncio.run(halod.consume_async("work", handle, timeout=5, **options))
say(sorted(got))`;
  const node = await startNode(t);
  t.deepEqual(await python(t, [node.url], code).ended(PATIENCE_MS), [[...Array(20).keys()]]);
  t.like((await call(node, '/v1/groups/work')).body, { lag: 0 });
});

testWithPython('a worker ends with its event loop, and fails no message', async (t) => {
  const code = `${withJobs(0)}
async def handle(_): pass
loop = asyncio.new_event_loop()
loop.set_exception_handler(lambda *_: None)
loop.create_task(halod.consume_async("work", handle, **options))
loop.run_until_complete(asyncio.sleep(0))
loop.close()
halod.publish("job:1", 1)
while threading.active_count() > 1: time.sleep(0.01)`;
  t.deepEqual(await python(t, [(await startNode(t)).url], code).ended(), []);
});

testWithPython('an object may be an async handler, and take the context by keyword', async (t) => {
  const code = `${withJobs(2)}
class Handler:
    begun = 0
    async def __call__(self, message, *, context):
        self.begun += 1
        while self.begun < 2: await asyncio.sleep(0.01)
        say(context.attempt)
        stop.set()
halod.consume("work", Handler(), **options)`;
  t.deepEqual(await python(t, [(await startNode(t)).url], code).ended(), [1, 1]);
});

/** Unlike `CDLL`, `PyDLL` keeps the global interpreter lock during a call. */
const holdingTheLock = (seconds: number): string => `${withJobs(1)}
import ctypes
def handle(message):
    say("begun")
    ctypes.PyDLL(None).sleep(${seconds})
    stop.set()
halod.consume("work", handle, **options)`;

for (const [where, setUp] of [
  ['with a child process', ''],
  ['in a frozen app', 'sys.frozen = True'],
]) {
  testWithPython(`a handler that holds the interpreter lock for over 8 s keeps its job, ${where}`, async (t) => {
    const node = await startNode(t);
    const program = python(t, [node.url], setUp + holdingTheLock(10));
    await until(() => program.said.length > 0);
    node.consume('work', { match: 'job:*' }, () => t.fail('the job runs twice'));
    t.deepEqual(await program.ended(PATIENCE_MS), ['begun']);
    t.like((await call(node, '/v1/groups/work')).body, { lag: 0 });
  });
}

testWithPython('the child process does not keep the job of a worker that was killed', async (t) => {
  const node = await startNode(t);
  await node.consume('work', { match: 'job:*' }, () => {}, { lease: 3_600 }).close();
  const program = python(t, [node.url], holdingTheLock(60));
  await until(() => program.said.length > 0);
  await program.kill();
  const attempts: number[] = [];
  node.consume('work', { match: 'job:*' }, (_, { attempt }) => attempts.push(attempt));
  await until(() => attempts.length > 0);
  t.deepEqual(attempts, [2]);
  t.like((await call(node, '/v1/groups/work')).body, { lease: 3_600 });
});

testWithPython('the child process parses each answer, and renews at the next address if it is not JSON', async (t) => {
  const renewals: unknown[] = [];
  const server = createServer(async (request, response) => {
    const body = await json(request).catch(String);
    if (request.url!.startsWith('/proxy/')) return void response.end('<h1>Down for maintenance</h1>');
    renewals.push([request.url, body]);
    response.end('{}');
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const code = `
from halod import _Renewer
renewer = _Renewer(halod, "work", 600)
renewer.keep("r.1")
time.sleep(600)`;
  python(t, [`${url}/proxy`, `${url}/node`], code);
  await until(() => renewals.length > 0, 'a renewal at the second address', PATIENCE_MS);
  t.deepEqual(renewals[0], ['/node/v1/groups/work/renew', { receipt: 'r.1' }]);
});

testWithPython('a decorated handler keeps the default value of a parameter named `context`', async (t) => {
  const code = `${withJobs(1)}
import functools
def handle(message, context="its own"):
    stop.set()
    say(context)
halod.consume("work", functools.wraps(handle)(lambda *all: handle(*all)), **options)`;
  t.deepEqual(await python(t, [(await startNode(t)).url], code).ended(), ['its own']);
});

testWithPython('a worker survives a huge integer, and handlers that fork or change their message', async (t) => {
  const node = await startNode(t);
  const headers = { 'content-type': 'application/json' };
  for (const name of ['number', 'fork', 'async', 'pop'])
    await call(node, `/v1/groups/${name}`, { method: 'PUT', headers, body: '{"match":"a"}' });
  await call(node, '/v1/publish', { method: 'POST', headers, body: `{"channel":"a","data":${'9'.repeat(4_400)}}` });
  const code = `
import logging, os, threading
logging.disable()
def work(name, handler):
    stop = threading.Event()
    halod.consume(name, lambda m: stop.set() or handler(m), match="a", stop=stop, lease=30)
def check(message): say(message["data"] == 10 ** 4400 - 1)
work("number", check)
check(halod.history("a")[0])
check(next(halod.subscribe("a", last=1)))

def fork(leave): return say(os.WEXITSTATUS(os.waitpid(pid, 0)[1])) if (pid := os.fork()) else leave()
work("fork", lambda _: fork(lambda: sys.exit(3)))
async def returns(_): fork(lambda: None)
work("async", returns)
work("pop", lambda m: (m.pop("id"), m.pop("channel"), 1 / 0))`;
  t.deepEqual(await python(t, [node.url], code).ended(), [true, true, true, 3, 0]);
  t.like((await call(node, '/v1/groups/fork')).body, { lag: 0 });
});
