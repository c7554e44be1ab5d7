/** The Python client: positions, ids and gaps. python-faults.long.test.ts kills its nodes. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { SignJWT } from 'jose';
import { createToken } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { testWithHistory } from '../compat/history.js';
import { buildRelease, LAST_RELEASE, RELEASES } from '../compat/releases.js';
import { emptyFolder } from '../compat/stored.js';
import { testWithPython } from '../needs.js';
import { startCluster, startNode, until } from '../node/running.js';
import { CLIENT_FOLDER, python } from './python.js';

const [apiKey, secret] = ['an-api-key-for-the-tests', 'a-token-secret-for-the-tests'];

testWithPython('the position of any message resumes all channels, with the own one of a token', async (t) => {
  const nodes = await startCluster(t, 3, { apiKey, tokenSecret: secret });
  const token = await createToken({ user: 'worker', secret });
  const program = python(
    t,
    nodes.map(({ url }) => url),
    `
app, worker = Halod(*urls, key="${apiKey}"), Halod(*urls, key="${token}")
def check(client, named, channels, **start):
    for c in channels: app.publish(c, "old")
    got = take(len(channels), client.subscribe(*named, **start))
    for c in channels: app.publish(c, "new")
    for count in {1, len(got)}:
        rest = take(2 * len(channels) - count, client.subscribe(*named, after=got[count - 1]["position"]))
        say(all(data(m for m in got[:count] + rest if m["channel"] == c) == ["old", "new"] for c in channels))
    return got[-1]
many = [f"a&b={n} ü" for n in range(40)]
check(app, many, many, last=1)
last = check(worker, ["c"], ["c", "@worker"], after="start")
say(data(worker.history(last["channel"], after=last["position"])))
app.publish("added", "first")
say(sorted(data(take(3, worker.subscribe("c", "added", after=last["position"])))))`,
  );
  t.deepEqual(await program.ended(), [true, true, true, true, ['new'], ['first', 'new', 'new']]);
});

testWithPython("the positions of a publish and of a node's stream are starts too", async (t) => {
  const node = await startNode(t);
  const program = python(
    t,
    [node.url],
    `
from urllib.request import urlopen
published = halod.publish("a", 1)["position"]
stream = json.load(urlopen(urls[0] + "/v1/poll?channel=a&channel=b&wait=0"))["position"]
for n in (2, 3): halod.publish("a", n)
say(data(take(2, halod.subscribe("a", after=published, user="ann"))))
[first] = take(1, halod.subscribe("a", "b", after=stream))
say(data([first] + take(1, halod.subscribe("a", "b", after=first["position"]))))
say(raised(lambda: next(halod.subscribe("a", "b", after=published))).code)
say(raised(lambda: next(halod.subscribe("a", after="nonsense"))).code)`,
  );
  t.deepEqual(await program.ended(), [[2, 3], [2, 3], 'gap', 'bad-position']);
});

testWithPython('text in other scripts may fill a message as in JavaScript', async (t) => {
  const node = await startNode(t);
  const { said } = python(t, [node.url], 'halod.publish("a", "\\xe9" * 30000 + "\\ud83d"); say("stored")');
  await until(() => said.length > 0, 'the publish');
  t.like((await node.history('a')).messages, [{ data: `${'é'.repeat(30_000)}\ud83d` }]);
});

testWithPython('an id is new in another channel, from another user, and after a clearing', async (t) => {
  const node = await startNode(t);
  await node.publish('a', 'first', { id: '1' });
  const { said } = python(t, [node.url], 'for m in halod.subscribe("a", "b", after="start"): say(m["data"])');
  const steps = [
    () => node.publish('b', 'other channel', { id: '1' }),
    () => node.publish('a', 'other user', { id: '1', as: 'ann' }),
    () => node.deleteHistory('a'),
    () => node.publish('a', 'again', { id: '1' }),
    () => node.publish('a', 'typing', { id: '1', keep: false }),
  ];
  for (const [i, step] of [...steps, () => {}].entries()) {
    await until(() => said.length > i, `message ${i}`);
    await step();
  }
  t.deepEqual(said, ['first', 'other channel', 'other user', null, 'again', 'typing']);
});

testWithPython(
  'a message that two nodes have stored comes once, but its id is free later and after a gap',
  async (t) => {
    const message = (data: string, time: number): string =>
      `data: ${JSON.stringify({ id: '1', channel: 'a', data, time, position: '1~' })}\n\n`;
    const gap = 'event: gap\ndata: {"channel":"a","reason":"size","position":"1~"}\n\n';
    // each stream breaks, the first one within an event
    const streams = [
      message('first', 0) + message('cut', 200_000).slice(0, -1),
      message('repeated', 9_000) + message('much later', 200_000) + gap + message('after the gap', 200_001),
    ];
    const server = createServer((_, response) => response.end(streams.shift())).listen(0, '127.0.0.1');
    t.teardown(() => server.close());
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const program = python(
      t,
      [url],
      'say(data(take(3, halod.subscribe("a", after="1~", on_gap=lambda *gap: say(gap)))))',
    );
    t.deepEqual(await program.ended(), [
      ['a', 'size'],
      ['first', 'much later', 'after the gap'],
    ]);
  },
);

testWithPython('a gap is raised or passed to on_gap, unless it only precedes the oldest message', async (t) => {
  const node = await startNode(t, { history: 2 });
  const program = python(
    t,
    [node.url],
    `
halod.publish("other", 0)
[seen] = take(1, halod.subscribe("a", "other", after="start"))
for n in range(5): halod.publish("a", n)
for start in ({"after": "start"}, {"last": 50}, {"last": 50, "presence": 1}): say(data(take(2, halod.subscribe("a", **start))))
say(data(halod.history("a", after="start")))
gap = raised(lambda: next(halod.subscribe("a", "other", after=seen["position"])))
say([gap.code, data(take(2, halod.subscribe("a", "other", after=gap.position)))])
say(data(take(2, halod.subscribe("a", "other", after=seen["position"], on_gap=lambda *gap: say(gap)))))
say(raised(lambda: halod.history("a", after=seen["position"])).code)
def fail(*gap): raise OSError("the handler has failed")
try: next(halod.subscribe("a", after="start", on_gap=fail))
except OSError as error: say(str(error))`,
  );
  const kept = [3, 4];
  t.deepEqual(await program.ended(), [
    kept,
    kept,
    kept,
    kept,
    ['gap', kept],
    ['a', 'size'],
    kept,
    'gap',
    'the handler has failed',
  ]);
});

testWithPython('a reader asks for a new token when its own is revoked, and ends when it is disconnected', async (t) => {
  const node = await startNode(t, { apiKey, tokenSecret: secret });
  const sign = (id: string): Promise<string> =>
    new SignJWT({ sub: 'ann', jti: id })
      .setProtectedHeader({ alg: 'HS256' })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(Buffer.from(secret));
  const program = python(
    t,
    [node.url],
    `
token = "${await sign('first')}"
def read():
    global token
    for m in Halod(*urls, key=lambda: token).subscribe("a", after="start"):
        token = "${await sign('second')}"
        say(m["data"])
say(raised(read).code)`,
  );
  await node.publish('a', 1);
  await until(() => program.said.length === 1, 'the first message');
  await node.revoke({ id: 'first' });
  await node.publish('a', 2);
  await until(() => program.said.length === 2, 'the second message');
  await node.disconnect('ann');
  t.deepEqual(await program.ended(), [1, 2, 'forbidden']);
});

testWithPython('without an answer, history raises a HalodError that is also the error of the network', async (t) => {
  const program = `
import pickle, socket, halod as module
from urllib.error import URLError
module._ANSWER_MAX_S = 0.2
server = socket.socket()
server.bind(("127.0.0.1", 0))
client = Halod(f"http://127.0.0.1:{server.getsockname()[1]}")
down = raised(lambda: client.history("a"))
server.listen()
paused = raised(lambda: client.history("a"))
for error, kind in (down, URLError), (pickle.loads(pickle.dumps(down)), URLError), (paused, socket.timeout):
    say([error.code, error.retry, isinstance(error, kind), str(error).endswith("(unreachable)")])
say(isinstance(down.reason, OSError))`;
  const expected = ['unreachable', true, true, true];
  t.deepEqual(await python(t, ['unused'], program).ended(), [expected, expected, expected, true]);
});

testWithPython('an unknown keyword causes a warning in the calling code, and the call still works', async (t) => {
  const program = `
import warnings
warnings.showwarning = lambda text, kind, file, *rest: say(f"{file}: {text}")
halod.publish("a", 1, as_="bob", timeout=1)
halod.publish("b", 1, key="k", ifAbsent=True, **{"as": "bob"})
say(data(halod.history("a", limit=1, newest=1) + take(1, halod.subscribe("a", last=1, timeout=1))))`;
  t.deepEqual(await python(t, [(await startNode(t)).url], program).ended(), [
    "<string>: publish() got an unknown keyword argument 'as_'; write **{'as': ...}",
    "<string>: publish() got an unknown keyword argument 'timeout'; use patience",
    "<string>: history() got an unknown keyword argument 'newest'",
    "<string>: subscribe() got an unknown keyword argument 'timeout'",
    [1, 1],
  ]);
});

const RELEASED_PROGRAM = `
say([halod.publish("a/b", n, f"id-{n}", 5, **{"as": "ann"})["id"] for n in range(2)])
messages = take(2, halod.subscribe("a/b", last=50))
say(data(messages + halod.history("a/b", before=messages[1]["position"], limit=5)))
say(data(take(1, halod.subscribe("a/b", after=messages[0]["position"]))))
for call in (lambda: halod.publish("", 1), lambda: next(halod.subscribe(""))):
    error = raised(call)
    say([error.code, error.retry])`;
const ITS_OUTPUT = [['id-0', 'id-1'], [0, 1, 0], [1], ['bad-channel', false], ['bad-channel', false]];

testWithHistory('a program for the released client works with that and with this one', async (t) => {
  const released = await emptyFolder(t);
  const source = execFileSync('git', ['show', `${LAST_RELEASE.commit}:examples/python/halod.py`], { cwd: ROOT });
  await writeFile(join(released, 'halod.py'), source);
  for (const folder of [released, CLIENT_FOLDER])
    t.deepEqual(await python(t, [(await startNode(t)).url], RELEASED_PROGRAM, folder).ended(), ITS_OUTPUT);
});

testWithHistory('it also works with a node of 1.0.0-rc.1, which only takes GET', async (t) => {
  const release = await buildRelease(RELEASES.findLast(({ version }) => version === '1.0.0-rc.1')!);
  const { createNode } = await import(pathToFileURL(join(release, 'dist/lib/index.js')).href);
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  t.deepEqual(await python(t, [node.url], RELEASED_PROGRAM).ended(), ITS_OUTPUT);
});

testWithPython('addresses share the cap of the backoff while nodes are gone, but not after a refusal', async (t) => {
  const code = `
import random, halod as module
from unittest.mock import Mock
random.random = lambda: 1
for error in (ConnectionRefusedError(), HalodError("starting", "", True), HalodError("overloaded", "", True)):
    module._is_alive, module.urlopen = lambda _: True, Mock(side_effect=error)
    for call in (lambda: halod.publish("a", 1), lambda: next(halod.subscribe("a"))):
        time.sleep = Mock(side_effect=[None] * 10 + [HalodError("aborted", "")])
        raised(call)
        say(time.sleep.call_args[0][0])`;
  t.deepEqual(await python(t, ['http://a', 'http://b'], code).ended(), [5, 5, 5, 5, 10, 10]);
});

testWithPython('a subscription starts at the call, and raises its errors in the loop', async (t) => {
  const code = `
for options in ({}, {"last": 1}, {"presence": 1, "user": "ann"}):
    channel = f"room:{len(options)}"
    messages = halod.subscribe("other", channel, **options)
    for n in (1, 2): halod.publish(channel, n)
    say(data(take(2, messages)))
    messages.close()
refused = halod.subscribe("")
say(raised(lambda: next(refused)).code)`;
  t.deepEqual(await python(t, [(await startNode(t)).url], code).ended(), [[1, 2], [1, 2], [1, 2], 'bad-channel']);
});

testWithPython('subscribe returns if no node answers, and warns if messages may be missed', async (t) => {
  const code = `
import logging, socket
logging.getLogger("halod").warning = say
server = socket.socket()
server.bind(("127.0.0.1", 0))
for after in ("now", "start"): Halod(f"http://127.0.0.1:{server.getsockname()[1]}").subscribe("a", after=after)`;
  t.deepEqual(await python(t, ['unused'], code).ended(), [
    'could not subscribe yet; messages may be missed until a node answers',
  ]);
});

testWithPython('a key is stripped, and no error quotes it', async (t) => {
  const code = `
key = "${apiKey}\\r\\n"
for given in (key, lambda: key): say(Halod(*urls, key=given).publish("a", 1)["channel"])
for given in (key + key, "\\ufeff" + key):
    error = raised(lambda: Halod(*urls, key=given).history("a"))
    say([error.code, key.strip() in repr(error)])`;
  const refused = ['unauthorized', false];
  t.deepEqual(await python(t, [(await startNode(t, { apiKey })).url], code).ended(), ['a', 'a', refused, refused]);
});

testWithPython('a pattern or a list in place of a name is reported to the caller', async (t) => {
  const code = `
import asyncio, threading, warnings
warnings.showwarning = lambda text, *rest: say(str(text))
stop = threading.Event()
stop.set()
halod.subscribe("a*")
halod.consume("b", say, channels=["b*"], stop=stop)
asyncio.run(halod.consume_async("c", say, channels=["c*"], stop=stop))
for call in (Halod, halod.subscribe):
    try: call(urls)
    except TypeError as error: say(str(error))`;
  const said = await python(t, [(await startNode(t)).url], code).ended();
  t.regex(said.join(), /match='a\*'.*match='b\*'.*match='c\*'.*\*urls.*\*channels/);
});
