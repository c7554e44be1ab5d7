/**
 * `npm run bench -- growth`: `halod cluster --min 1 --max 6` under a load that grows tenfold and falls again, with real processes
 * and clients. The checkers of the torture test check what the clients record.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { startProcess } from '../../lib/cli/start/processes.js';
import { benchmark, originOf, run, wholeNumber } from '../harness/command.js';
import { type Figure, figureTable, missedGoals } from '../harness/figures.js';
import { Progress } from '../harness/progress.js';
import { ResultFiles } from '../harness/report.js';
import { killTree } from '../harness/servers.js';
import { monotonicMs } from '../torture/harness/recorder.js';
import { TortureTestbed } from '../torture/harness/testbed.js';
import { RecordedEvents } from '../torture/recorded-events.js';
import { settleAndCheck } from '../torture/scenario.js';
import { rooms } from '../torture/users.js';

const MAIN = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));
const CHANNELS = rooms(10);
const FEW_CLIENTS = 10;
const MANY_CLIENTS = 100;
/** The most clients that a node should serve. So 100 clients need four nodes, and the publisher's connections a fifth one. */
const CLIENTS_PER_NODE = 25;
/** How long the load stays low before it rises. */
const LOW_LOAD_MS = 10_000;
/** Goal: the last new node joins within this time after the load has grown. */
const GROWN_GOAL_S = 30;
const SHRINK_TIMEOUT_MS = 300_000;
const MESSAGES_PER_SECOND_AND_CHANNEL = 5;
const LAST_DELIVERY_TIMEOUT_MS = 5_000;

const command = benchmark('bench -- growth', 'Lets a cluster grow and shrink by itself under load.').option(
  '--seconds <N>',
  'how long the high load lasts',
  wholeNumber(30),
  60,
);

await run<{ seconds: number; extend?: boolean }>(command, async (options) => {
  const say = new Progress().done;
  const changes: { readonly at: number; readonly nodes: number }[] = [];
  const nodeCount = () => changes.at(-1)?.nodes ?? 0;
  const url = await new Promise<string>((resolve) => {
    const onChange = (by: 1 | -1): void => {
      changes.push({ at: performance.now(), nodes: nodeCount() + by });
      say(`${nodeCount()} nodes`);
    };
    const args = ['--min', '1', '--max', '6', '--port', '0', '--target-clients', String(CLIENTS_PER_NODE), '--json'];
    const cluster = startProcess([process.execPath, MAIN, 'cluster', ...args], {
      onLine(line) {
        const { event, url, why } = JSON.parse(line) as { event: string; url: string; why: string };
        if (event === 'scale') say(why);
        if (event === 'draining') onChange(-1);
        if (event !== 'ready') return;
        onChange(1);
        resolve(url);
      },
      onLog: say,
    });
    // this process kills only its own children when it exits, and not the nodes that the command has started
    process.prependOnceListener('exit', () => killTree(cluster));
  });
  // the testbed starts only clients, because the command above has started the nodes
  const testbed = await TortureTestbed.open({ nodes: 0, network: 'loopback' });
  const addUsers = (name: string, from: number, to: number) => {
    const readers = Array.from({ length: to - from }, (_, i) => {
      const user = `user-${from + i}`;
      const channels = [CHANNELS[i % CHANNELS.length]!];
      return { client: user, user, transport: 'library', channels, relay: false } as const;
    });
    return testbed.addClients({ name, readers, urls: [url] });
  };
  /**
   * Waits for `ms`, or until `isDone`. Returns the seconds until the last node came or began to leave; NaN if none did.
   */
  const phase = async (what: string, ms: number, isDone = () => false): Promise<number> => {
    say(what);
    const from = performance.now();
    while (performance.now() - from < ms && !isDone()) await pause(100);
    const lastChangeMs = changes.at(-1)!.at - from;
    return lastChangeMs < 0 ? Number.NaN : lastChangeMs / 1_000;
  };
  try {
    await addUsers('users', 0, FEW_CLIENTS);
    const perSecond = MESSAGES_PER_SECOND_AND_CHANNEL * CHANNELS.length;
    // while there is only one node, a message has only one copy
    const plan = { via: 'publisher', channels: CHANNELS, channelOrder: 'round-robin', perSecond, copies: 1 } as const;
    await (
      await testbed.addClients({ name: 'publisher', publishers: [{ name: 'p1', ...plan }], urls: [url] })
    ).startPublishing();
    await phase(`${FEW_CLIENTS} clients`, LOW_LOAD_MS);
    const more = await addUsers('more users', FEW_CLIENTS, MANY_CLIENTS);
    const connectedAt = monotonicMs();
    const grownS = await phase(`${MANY_CLIENTS} clients`, options.seconds * 1_000);
    const nodesMax = nodeCount();
    await testbed.removeClients(more);
    const shrunkS = await phase(`${FEW_CLIENTS} clients`, SHRINK_TIMEOUT_MS, () => nodeCount() === 1);
    const events = new RecordedEvents();
    const { figures: verdict, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
    const outageMs = Math.max(0, ...events.outages(connectedAt, monotonicMs()));
    const figures: Figure[] = [
      { name: `nodes for ${MANY_CLIENTS} clients`, value: nodesMax },
      { name: `nodes for ${FEW_CLIENTS} clients in the end`, value: nodeCount(), goalMax: 1 },
      { name: 'from the rise in clients until the last node joined', value: grownS, unit: 's', goalMax: GROWN_GOAL_S },
      { name: 'from the drop in clients until the last node left', value: shrunkS, unit: 's' },
      { name: 'number of joins and leaves', value: changes.length - 1, goalMax: 2 * (nodesMax - 1) },
      ...verdict,
      { name: 'longest time of a client without a connection', value: outageMs, unit: 'ms' },
    ];
    const files = new ResultFiles('growth', options);
    const page = `# A cluster that follows its load

${originOf(command)}, while other programs were running.

\`halod cluster --min 1 --max 6\` under ${FEW_CLIENTS} clients, then ${MANY_CLIENTS}, then ${FEW_CLIENTS} again. A node should serve
${CLIENTS_PER_NODE} clients at most.

${figureTable(figures)}`;
    files.save({ changes, figures }, { page });
    console.log(`${page}\n\nwritten to ${files.pageFile}`);
    for (const failure of failures) console.log(`broken: ${failure}`);
    return missedGoals(figures).length + failures.length === 0;
  } finally {
    await testbed.close();
  }
});
