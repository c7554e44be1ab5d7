/**
 * Sends the same commands to Centrifugo and to a cluster of three nodes, and compares the answers. It fails if they differ in a
 * scenario that gives no reason for that, or are the same in one that does. An argument selects scenarios by a part of their title.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort, killTree, startServer, temporaryDirectory } from '../../../../../bench/harness/servers.js';
import { centrifugo, centrifugoBinary } from '../../../../../bench/peers/centrifugo.js';
import { createNode } from '../../../../../lib/index.js';
import { API_KEY, Conversation, TOKEN_SECRET } from './conversation.js';
import { type DifferentialScenario, SCENARIOS } from './scenarios.js';

/** Centrifugo with what halod does by default. */
async function startCentrifugo() {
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
        { name: 'plain', ...plain },
      ],
    },
  };
  writeFileSync(file, JSON.stringify(configuration));
  return { url: `http://127.0.0.1:${port}`, process: await startServer([centrifugoBinary(), '--config', file], port) };
}

function startNode(seeds: string[]) {
  const channels = { 'small:*': { history: 2 }, 'plain:*': { history: 0 } };
  return createNode({ port: 0, seeds, centrifugo: true, apiKey: API_KEY, tokenSecret: TOKEN_SECRET, channels });
}

async function play(scenario: DifferentialScenario, url: string, name: string): Promise<string[]> {
  const conversation = new Conversation(url);
  const failure = await scenario.run(conversation, name).then(
    () => [],
    (error: Error) => [`the scenario failed: ${error.message}`],
  );
  return [...conversation.end(), ...failure];
}

console.log(`Centrifugo ${centrifugo.versions()['centrifugo']}`);
const reference = await startCentrifugo();
const first = await startNode([]);
const nodes = [first, await startNode([first.url]), await startNode([first.url])];
const counts = { same: 0, known: 0, unexpected: 0, answers: 0 };
for (const [index, scenario] of SCENARIOS.entries()) {
  if (!scenario.title.includes(process.argv[2] ?? '')) continue;
  const urls = [reference.url, nodes[index % nodes.length]!.url];
  const [theirs, ours] = (await Promise.all(urls.map((url) => play(scenario, url, `n${index}`)))) as [
    string[],
    string[],
  ];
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
killTree(reference.process);
await Promise.all(nodes.map((node) => node.close({ drain: false })));
console.log(counts);
process.exitCode = counts.unexpected > 0 ? 1 : 0;
