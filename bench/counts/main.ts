/**
 * `npm run bench -- counts`: prints, as JSON, the function calls and allocated bytes for a message on three simulated nodes.
 * The counts depend neither on the machine nor on its load, so a test and `git bisect run` can rely on them.
 */
import { setFlagsFromString } from 'node:v8';
import { type Entrance, LoadedCluster, type TrafficLoad } from '../traffic/cluster.js';
import { VARIANTS } from '../traffic/variants.js';

export interface MessageCounts {
  readonly calls: number;
  readonly bytes: number;
}

// optimized code allocates less, and the load of the machine decides when it is ready
setFlagsFromString('--no-turbofan --no-maglev --no-flush-bytecode --sampling-heap-profiler-suppress-randomness');

const BUSY: TrafficLoad = { perSecond: 2_000, turnMs: 5, messages: 1_000 };
const QUIET: TrafficLoad = { perSecond: 1_000, turnMs: 0.25, messages: 300 };
/** The histories are so short that each counted message also trims one. */
const SETUP = { seed: 1, nodes: 3, slots: 256, usersPerNode: 40, variant: VARIANTS.halod, history: 6 };

function count(cluster: LoadedCluster, load: TrafficLoad, entrance: Entrance): MessageCounts {
  const bytes = cluster.measureAllocations(load, entrance);
  return { calls: Math.round(cluster.measure(load, entrance).calls), bytes: Math.round(bytes) };
}

const users = new LoadedCluster(SETUP);
const counts: Record<string, MessageCounts> = {
  'with a number, at its owner': count(users, BUSY, 'owner'),
  'as JSON, at any node': count(users, BUSY, 'socket'),
  'alone in its turn': count(users, QUIET, 'socket'),
  'to a room of 20': count(new LoadedCluster({ ...SETUP, roomSize: 20, history: 100 }), BUSY, 'socket'),
};
console.log(JSON.stringify(counts, null, 2));
