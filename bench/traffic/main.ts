/** `npm run bench -- traffic`: counts the frames, bytes and function calls of simulated nodes for a message, at several sizes. */
import { Command } from 'commander';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
import { oneOrMore, run, wholeNumber } from '../harness/command.js';
import { type Entrance, LoadedCluster, type TrafficLoad } from './cluster.js';
import { shareLayouts } from './shared-layouts.js';
import { risksOf, VARIANTS } from './variants.js';

/** With the light load a turn has about one input. With the heavy one a node is always busy, and a turn has 50 new messages. */
const LOADS: Record<string, TrafficLoad> = {
  light: { perSecond: 1_000, turnMs: 0.25, messages: 24_000 },
  heavy: { perSecond: 10_000, turnMs: 5, messages: 60_000 },
};
const ENTRANCES: Record<string, Entrance> = { publisher: 'owner', apps: 'any' };
/** Enough to use 95 % of the slots of a hundred nodes. */
const USERS_PER_NODE = 500;

interface Options {
  readonly nodes: number[];
  readonly through: string[];
  readonly loads: string[];
  readonly variants: (keyof typeof VARIANTS)[];
  readonly seed: number;
  readonly allocations?: boolean;
}

const sizes = (text: string): number[] => text.split(',').map(wholeNumber(3, 200));
const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

const command = new Command('npm run bench -- traffic')
  .description(
    'Counts frames, bytes and function calls of simulated nodes for each message, with the same load for each node.',
  )
  .option('--nodes <sizes>', 'sizes of the cluster', sizes, [3, 12, 100])
  .option(
    '--through <names>',
    'publisher: straight to the owner; apps: one at each node',
    oneOrMore(Object.keys(ENTRANCES)),
    Object.keys(ENTRANCES),
  )
  .option('--loads <names>', 'light, heavy', oneOrMore(Object.keys(LOADS)), Object.keys(LOADS))
  .option(
    '--variants <names>',
    `where copies go: ${Object.keys(VARIANTS).join(', ')}`,
    oneOrMore(Object.keys(VARIANTS)),
    ['halod'],
  )
  .option('--allocations', 'also estimate the bytes that the nodes allocate')
  .option('--seed <number>', 'of the random times and delays', wholeNumber(0), 1);

await run<Options>(command, async ({ nodes: counts, through, loads, variants, seed, allocations }) => {
  const { slots } = CHANNELS_DEFAULTS;
  shareLayouts();
  for (const name of variants) {
    for (const nodes of counts) {
      const variant = VARIANTS[name];
      console.log(`${name}, ${nodes} nodes`);
      const cluster = new LoadedCluster({ seed, nodes, slots, usersPerNode: USERS_PER_NODE, variant });
      for (const entrance of through) {
        for (const weight of loads) {
          const { frames, bytes, calls } = cluster.measure(LOADS[weight]!, ENTRANCES[entrance]!);
          console.log(
            `  ${entrance}, ${weight} load: ${frames.toFixed(3)} frames, ${bytes.toFixed(0)} bytes and ${calls.toFixed(0)} calls a message`,
          );
        }
        if (!allocations) continue;
        const allocated = cluster.measureAllocations(LOADS['heavy']!, ENTRANCES[entrance]!);
        console.log(`  ${entrance}, heavy load: ${allocated.toFixed(0)} bytes allocated for a message`);
      }
      if (nodes === 3) continue;
      const { fatalShare, slotsLost, heirGrowth, joinCopies, movedTwice } = risksOf(variant, nodes, slots);
      console.log(
        `  three nodes fail: ${percent(fatalShare)} of such sets lose slots, ${slotsLost.toFixed(1)} on average`,
      );
      console.log(
        `  one node fails: an heir grows by up to ${percent(heirGrowth)}; ${percent(movedTwice)} of the slots move again when it is forgotten`,
      );
      console.log(`  one node joins: ${joinCopies.toFixed(2)} times its share is copied`);
    }
  }
  return true;
});
