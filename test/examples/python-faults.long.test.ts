/** The Python client with real processes, which are killed or stopped. */
import type { ExecutionContext } from 'ava';
import { until } from '../../bench/torture/harness/cluster.js';
import { testWithPython } from '../needs.js';
import { PATIENCE_MS, startCluster } from '../process/started.js';
import { type PythonProgram, python } from './python.js';

const CHANNELS = ['a', 'b', 'c', '@worker'];
const COUNT = 400;

type Handled = readonly [channel: string, n: number, position: string];

/** Waits after each hundred messages until the test has published to `go`. */
const WRITER = `
for n in range(${COUNT}):
    if n % 100 == 0:
        while len(halod.history("go")) < n // 100: time.sleep(0.02)
    halod.publish(${JSON.stringify(CHANNELS)}[n % 4], n)`;

function work(t: ExecutionContext, urls: readonly string[], after: string): PythonProgram {
  const code = `for m in halod.subscribe("a", "b", "c", user="worker", after="${after}"): say([m["channel"], m["data"], m["position"]])`;
  return python(t, urls, code);
}

testWithPython(
  'a worker gets each message once and in order, while it and its nodes are killed or stall',
  async (t) => {
    const cluster = await startCluster(t, 4);
    const { urls, live } = cluster;
    const writer = python(t, urls, WRITER);
    const workers = [work(t, urls, 'start')];
    const handled = (): Handled[] => workers.flatMap(({ said }) => said as Handled[]);
    const untilHandled = (count: number, timeoutMs = PATIENCE_MS) =>
      until(`${count} messages are handled`, timeoutMs, () => handled().length >= count);
    const go = () => python(t, urls.toReversed(), 'halod.publish("go", 1)').ended();

    await untilHandled(30);
    await live[0]!.kill();
    await go();
    await untilHandled(130);
    await workers[0]!.kill();
    workers.push(work(t, urls, handled().at(-1)![2]));
    await cluster.untilAgreed(PATIENCE_MS);
    await go();
    await untilHandled(230);
    // it still accepts connections, and closes none
    live[1]!.signal('SIGSTOP');
    await go();
    // sooner than the timeout of a silent stream
    await untilHandled(COUNT, 30_000);
    await writer.ended();
    await live[1]!.kill();

    for (const [first, channel] of CHANNELS.entries()) {
      const numbers = handled().flatMap(([name, n]) => (name === channel ? [n] : []));
      t.deepEqual(
        numbers,
        Array.from({ length: COUNT / 4 }, (_, i) => first + 4 * i),
        channel,
      );
    }
  },
);
