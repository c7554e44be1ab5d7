/** `consume` in the Python client. */
import { testWithPython } from '../needs.js';
import { startWithGap } from '../node/groups/group-with-gap.js';
import { call, startCluster, startNode, until } from '../node/running.js';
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
    if got.count("b1") == 2: stop.set()
halod.consume("work", handle, match="order:*", stop=stop, on_gap=lambda *gap: say(gap), on_error=lambda e, m: say([str(e), m["data"]]))
say(sorted(got[:-1]) + got[-1:])
say(raised(lambda: halod.consume("work", handle, channels=["other"])).code)`,
  );
  const said = [['order:a', 'size'], ['no database', 'b1'], ['a2', 'b1', 'c1', 'd1', 'b1'], 'exists'];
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
