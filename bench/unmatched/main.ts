/**
 * `npm run bench:unmatched`: what patterns add to a publish that matches none of them. All nodes run in this process and take short
 * turns, because the speed of a shared machine changes from second to second by far more than the goal allows. A second node without
 * patterns shows the error of the method. The app publishes with `node.publish`, so no socket hides the difference.
 */
import { once } from 'node:events';
import { Command } from 'commander';
import { createNode, type Node } from '../../lib/index.js';
import { originOf, run, wholeNumber } from '../harness/command.js';
import { figureTable, missedGoals } from '../harness/figures.js';
import { Progress } from '../harness/progress.js';
import { median } from '../harness/stats.js';

const PATTERN_COUNTS = [0, 0, 100, 10_000] as const;
/** The patterns have these shapes in turn, with a number for N. All but the last begin like the channels. */
const SHAPES = ['room:N:*', 'room:*:N', 'room:*:N:*', '*:seat:N'] as const;
const PER_TURN = 1_000;
const AT_ONCE = 100;
const DATA = 'x'.repeat(126);
const RATIO_MAX = 1.03;

async function nodeWith(patterns: number): Promise<Node> {
  const node = await createNode({ port: 0, history: 100 });
  const matches = Array.from({ length: patterns }, (_, n) => SHAPES[n % SHAPES.length]!.replace('N', `${n}`));
  await Promise.all(
    matches.map((match) =>
      once(
        node.subscribe({ match }).on('message', () => undefined),
        'subscribed',
      ),
    ),
  );
  return node;
}

/** Publishes to each channel. Returns how long that took. */
async function turnOf(node: Node, channels: readonly string[]): Promise<number> {
  const beganAt = performance.now();
  for (let from = 0; from < channels.length; from += AT_ONCE)
    await Promise.all(channels.slice(from, from + AT_ONCE).map((channel) => node.publish(channel, DATA)));
  return performance.now() - beganAt;
}

const command = new Command('npm run bench:unmatched --')
  .description('compare the time of a publish on nodes with and without patterns that it does not match')
  .option('--rounds <N>', 'turns of each node, of which the first quarter warms up', wholeNumber(4), 800)
  .option('--channels <N>', 'channels in use', wholeNumber(1), 1_000);

await run<{ readonly rounds: number; readonly channels: number }>(command, async ({ rounds, channels }) => {
  const nodes = await Promise.all(PATTERN_COUNTS.map(nodeWith));
  const progress = new Progress();
  const times: number[][] = [];
  for (let round = 0; round < rounds; round++) {
    progress.show(`round ${round + 1} of ${rounds}`);
    const names = Array.from({ length: PER_TURN }, (_, i) => `room:${(round * PER_TURN + i) % channels}`);
    const ms: number[] = [];
    for (const place of nodes.keys()) {
      const i = (place + round) % nodes.length;
      ms[i] = await turnOf(nodes[i]!, names);
    }
    if (round >= rounds / 4) times.push(ms);
  }
  progress.done(`${((1e3 * median(times.map(([ms]) => ms!))) / PER_TURN).toFixed(1)} µs a publish without patterns`);
  const figures = PATTERN_COUNTS.slice(1).map((count, i) => ({
    name: `with ${count} patterns ÷ without`,
    value: median(times.map((ms) => ms[i + 1]! / ms[0]!)),
    unit: '×',
    goalMax: RATIO_MAX,
  }));
  console.log(`${figureTable(figures)}\n\n${originOf(command)}`);
  return missedGoals(figures).length === 0;
});
