/** The Python client with several nodes, one of which dies. */

import { type ChildProcess, spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';
import { testWithPython } from '../needs.js';
import { startCluster, until } from '../node/running.js';

interface Running {
  readonly process: ChildProcess;
  readonly lines: string[];
}

function python(t: ExecutionContext, urls: readonly string[], code: string): Running {
  const script = `import sys\nfrom halod import Halod, HalodError\nhalod = Halod(*sys.argv[1:])\n${code}`;
  const child = spawn('python3', ['-u', '-c', script, ...urls], {
    env: { ...process.env, PYTHONPATH: join(ROOT, 'examples/python'), PYTHONDONTWRITEBYTECODE: '1' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => child.kill());
  const lines: string[] = [];
  createInterface({ input: child.stdout! }).on('line', (line) => lines.push(line));
  return { process: child, lines };
}

const numbersBelow = (n: number): string[] => Array.from({ length: n }, (_, i) => String(i));

testWithPython('a reader and a publisher in Python continue at another node when their node dies', async (t) => {
  const nodes = await startCluster(t, 3);
  const [first, second, dying] = nodes as [(typeof nodes)[0], (typeof nodes)[0], (typeof nodes)[0]];
  const urls = [dying.url, first.url, second.url];
  const reader = python(t, urls, 'for m in halod.subscribe("room", after="start"): print(m["data"])');
  const writer = python(t, urls, 'for n in range(300): print(halod.publish("room", n)["copies"])');
  await until(() => reader.lines.length > 20, 'the first messages');
  await dying.close({ drain: false });
  await until(() => reader.lines.length >= 300 && writer.lines.length >= 300, 'all messages and answers');
  t.deepEqual(reader.lines, numbersBelow(300));
  t.is(writer.lines.length, 300);
});

testWithPython('history returns stored messages, and a refused publish raises an error with its code', async (t) => {
  const [node] = await startCluster(t, 1);
  await node!.publish('a/b', 'hi');
  const { lines } = python(
    t,
    [node!.url],
    `print([m["data"] for m in halod.history("a/b", limit=5)])
try:
    halod.publish("", 1)
except HalodError as error:
    print(error.code, error.retry)`,
  );
  await until(() => lines.length === 2, 'two lines');
  t.deepEqual(lines, ["['hi']", 'bad-channel False']);
});
