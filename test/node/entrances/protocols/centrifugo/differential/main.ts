/**
 * Sends the same commands to Centrifugo and to a cluster of three nodes, and compares the answers. It fails if they differ in a
 * scenario that gives no reason for that, or are the same in one that does. An argument selects scenarios by a part of their title.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, killTree, startServer, temporaryDirectory } from '../../../../../../bench/harness/servers.js';
import { centrifugoBinary, centrifugoVersion } from '../../../../../../bench/peers/centrifugo.js';
import { createNode } from '../../../../../../lib/index.js';
import { API_KEY, Conversation, TOKEN_SECRET } from './conversation.js';
import { type DifferentialScenario, SCENARIOS } from './scenarios.js';

const stops: (() => unknown)[] = [];

/** Centrifugo with what halod does by default. */
async function startCentrifugo(): Promise<string> {
  const allowed = ['subscribe', 'publish', 'history', 'presence'].map((action) => [`allow_${action}_for_client`, true]);
  const plain = { ...Object.fromEntries(allowed), presence: true, join_leave: true };
  const kept = (size: number) => ({ ...plain, history_size: size, history_ttl: '600s', force_recovery: true });
  const port = await freePort();
  const file = join(temporaryDirectory(), 'centrifugo.json');
  const configuration = {
    http_server: { address: '127.0.0.1', port },
    usage_stats: { disabled: true },
    client: { token: { hmac_secret_key: TOKEN_SECRET } },
    http_api: { key: API_KEY },
    channel: {
      without_namespace: kept(100),
      namespaces: [
        { name: 'small', ...kept(2) },
        { name: 'brief', ...kept(100), history_ttl: '2s' },
        { name: 'plain', ...plain },
      ],
    },
  };
  writeFileSync(file, JSON.stringify(configuration));
  const server = await startServer([centrifugoBinary(), '--config', file], port);
  stops.push(() => killTree(server));
  return `http://127.0.0.1:${port}`;
}

async function startNode(seeds: string[] = []): Promise<string> {
  const channels = { 'small:*': { history: 2 }, 'plain:*': { history: 0 }, 'brief:*': { historyAge: '2s' } };
  const node = await createNode({
    port: 0,
    seeds,
    centrifugo: true,
    apiKey: API_KEY,
    tokenSecret: TOKEN_SECRET,
    channels,
  });
  stops.push(() => node.close({ drain: false }));
  return node.on('warning', () => undefined).url;
}

async function play(scenario: DifferentialScenario, conversation: Conversation, name: string): Promise<string[]> {
  const failure = await scenario.run(conversation, name).then(
    () => [],
    (error: Error) => [`the scenario failed: ${error.message}`],
  );
  return [...conversation.end(), ...failure];
}

console.log(`Centrifugo ${centrifugoVersion()['centrifugo']}`);
const reference = await startCentrifugo();
const first = await startNode();
const nodes = [first, await startNode([first]), await startNode([first])];
const counts = { same: 0, known: 0, unexpected: 0, answers: 0 };
for (const [index, scenario] of SCENARIOS.entries()) {
  if (!scenario.title.includes(process.argv[2] ?? '')) continue;
  const [theirs, ours] = await Promise.all([
    play(scenario, new Conversation(reference, startCentrifugo), `n${index}`),
    play(scenario, new Conversation(nodes[index % nodes.length]!, startNode), `n${index}`),
  ]);
  const differing = (ours.length > theirs.length ? ours : theirs).flatMap((_, i) =>
    theirs[i] === ours[i] ? [] : `\n    Centrifugo  ${theirs[i]}\n    halod       ${ours[i]}`,
  );
  const isExpected = differing.length > 0 === (scenario.differs !== undefined);
  const outcome = !isExpected ? 'unexpected' : differing.length > 0 ? 'known' : 'same';
  counts[outcome]++;
  counts.answers += theirs.length;
  console.log(
    `${outcome.padEnd(11)}${scenario.title}${scenario.differs ? `: ${scenario.differs}` : ''}${differing.join('')}`,
  );
}
await Promise.all(stops.map((stop) => stop()));
console.log(counts);
process.exitCode = counts.unexpected > 0 ? 1 : 0;
