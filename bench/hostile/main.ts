/**
 * `npm run bench -- hostile`: one hostile client with a thousand connections attacks a node in several ways, one after
 * another. A table shows the effect on other clients and on the node's memory. Fails if the node crashed or a reader lost its
 * connection.
 */
import { fork } from 'node:child_process';
import { benchmark, oneOrMore, originOf, run, wholeNumber } from '../harness/command.js';
import { API_KEY, TOKEN_SECRET, tokenOf } from '../harness/credentials.js';
import { cpuMsOf, pssBytesOf } from '../harness/proc.js';
import { ResultFiles, table } from '../harness/report.js';
import { loopbackPlace } from '../torture/harness/network.js';
import { TortureNode } from '../torture/harness/node-process.js';
import type { Attack } from './attacker-process.js';
import { type Latency, OtherClients } from './other-clients.js';
import type { Pattern } from './patterns.js';

const PATTERNS: Readonly<Record<Pattern, string>> = {
  floods: 'pings, publishes of 60 kB, and history requests, as fast as the node accepts them',
  silence: 'connections that send nothing, half a request, or nothing after the WebSocket upgrade',
  slowness: 'clients that request messages and never read them, and request bodies that come byte by byte',
  churn: 'new connections with an invalid token, without a pause',
};
const NAMES = Object.keys(PATTERNS) as Pattern[];

/** Maximum length of each measurement without the hostile client. */
const WITHOUT_ATTACK_MS_MAX = 15_000;
const SAMPLE_INTERVAL_MS = 500;
const ATTACKER = new URL('./attacker-process.js', import.meta.url);

interface Options {
  readonly seconds: number;
  readonly connections: number;
  readonly pattern: readonly Pattern[];
  readonly extend?: boolean;
}

interface Phase {
  readonly when: 'before' | 'during' | 'after';
  readonly delivery: Latency;
  readonly connecting: Latency;
  /** Of the node's memory. */
  readonly peakMiB: number;
  /** The node's CPU time, as a share of one core. */
  readonly cpuShare: number;
}

interface Outcome {
  readonly pattern: Pattern;
  readonly phases: readonly Phase[];
  /** The number of readers whose connections ended, and 1 more if the node crashed. */
  readonly lost: number;
}

const command = benchmark('bench -- hostile', 'Measures how one hostile client affects the other clients of a node.')
  .option('--seconds <n>', 'length of each attack', wholeNumber(2), 60)
  .option('--connections <n>', 'connections of the hostile client', wholeNumber(1, 50_000), 1_000)
  .option('--pattern <names>', `some of ${NAMES.join(', ')}`, oneOrMore(NAMES), NAMES);

await run<Options>(command, async (options) => {
  const { seconds, connections, pattern } = options;
  const files = new ResultFiles('hostile', options);
  const tokens = Array.from({ length: connections }, (_, i) => tokenOf(`hostile${i}`));
  const outcomes: Outcome[] = [];
  for (const name of pattern) {
    console.log(`${name}: ${PATTERNS[name]}`);
    outcomes.push(await attack(name, seconds * 1_000, tokens));
    const origin = originOf(command);
    files.save({ origin, outcomes }, { page: pageOf(outcomes, { seconds, connections }, origin) });
  }
  console.log(`\n${tableOf(outcomes)}\n\n${files.pageFile}`);
  return outcomes.every(({ lost }) => lost === 0);
});

async function attack(pattern: Pattern, durationMs: number, tokens: readonly string[]): Promise<Outcome> {
  // all clients connect from this machine; a header gives each client an address, as if it came through a proxy
  const options = ['--trust-proxy', 'loopback', '--api-key', API_KEY, '--token-secret', TOKEN_SECRET];
  const node = await TortureNode.start({ place: loopbackPlace(pattern), options, isVerbose: false });
  const clients = new OtherClients(node.url);
  const withoutAttackMs = Math.min(WITHOUT_ATTACK_MS_MAX, durationMs / 2);
  try {
    await clients.start();
    await measure('before', node, clients, withoutAttackMs); // a warm-up, not recorded
    const before = await measure('before', node, clients, withoutAttackMs);
    const attacker = fork(ATTACKER);
    attacker.send({ pattern, port: node.process.port, tokens, connections: tokens.length } satisfies Attack);
    const during = await measure('during', node, clients, durationMs);
    attacker.kill('SIGKILL');
    await measure('after', node, clients, withoutAttackMs); // lets the node recover, not recorded
    const after = await measure('after', node, clients, withoutAttackMs);
    return { pattern, phases: [before, during, after], lost: clients.lost + (node.isLive ? 0 : 1) };
  } finally {
    clients.stop();
    await node.kill();
  }
}

async function measure(when: Phase['when'], node: TortureNode, clients: OtherClients, forMs: number): Promise<Phase> {
  clients.takeLatencies();
  const cpuAtStart = cpuMsOf([node.pid]);
  const startedAt = performance.now();
  let peak = 0;
  while (performance.now() - startedAt < forMs) {
    await new Promise((resolve) => setTimeout(resolve, SAMPLE_INTERVAL_MS));
    peak = Math.max(peak, pssBytesOf([node.pid]));
  }
  const cpuShare = (cpuMsOf([node.pid]) - cpuAtStart) / (performance.now() - startedAt);
  return { when, ...clients.takeLatencies(), peakMiB: peak / 2 ** 20, cpuShare };
}

function tableOf(outcomes: readonly Outcome[]): string {
  const head = ['pattern', '', 'messages', 'p50 ms', 'p99 ms', 'p99 ms to connect', 'memory MiB', 'CPU', 'lost'];
  const rows = outcomes.flatMap(({ pattern, phases, lost }) =>
    phases.map(({ when, delivery, connecting, peakMiB, cpuShare }) => [
      when === 'before' ? pattern : '',
      when,
      delivery.count,
      delivery.p50Ms,
      delivery.p99Ms,
      connecting.p99Ms,
      peakMiB,
      `${(cpuShare * 100).toFixed(0)} %`,
      when === 'after' ? lost : '',
    ]),
  );
  return table(head, rows);
}

function pageOf(
  outcomes: readonly Outcome[],
  { seconds, connections }: Omit<Options, 'pattern'>,
  origin: string,
): string {
  const patterns = outcomes.map(({ pattern }) => `- **${pattern}**: ${PATTERNS[pattern]}`);
  return `# One hostile client

One client attacks a node for ${seconds} s, with ${connections.toLocaleString('en')} connections from one address and as many
valid tokens. Meanwhile 100 readers get 200 messages per second through the same node, and four new clients connect to it per
second. The node, the hostile client and the others share the machine.

${patterns.join('\n')}

${tableOf(outcomes)}

\`p50\` and \`p99\`: from the publish to the reader. \`to connect\`: from the first packet of a new client to the answer
\`connected\`. Memory is the peak of the node's process, without kernel buffers. \`lost\`: readers whose connections ended, and
nodes that crashed.

${origin}`;
}
