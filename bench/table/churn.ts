/** Measures how many slots an algorithm moves in a long series of restarts, joins and leaves, compared with the minimum. */
import { SeededRandom } from '../../test/sim/world-random.js';
import { mean } from '../harness/stats.js';
import { drawNode, drawNodes, type PlaceSlots } from './algorithms.js';
import { loadsOf } from './balance.js';
import { without } from './moves.js';

export interface ChurnFigures {
  /** Slots moved by all events ÷ the fewest possible: the shares of all nodes that came or went. */
  readonly timesMinimum: number;
  /** The most slots of a live node ÷ the mean, on average over the events. */
  readonly maxToMean: number;
}

/** Returns the owner of each slot while the node `dead`, if given, is dead. */
export type PlaceWithFailover = (nodes: readonly number[], dead?: number) => Int32Array;

/** For algorithms that know no dead nodes: they place the slots on the live nodes alone. */
export function onLiveNodes(place: PlaceSlots): PlaceWithFailover {
  return (nodes, dead) => {
    const index = dead === undefined ? -1 : nodes.indexOf(dead);
    return place(index === -1 ? nodes : without(nodes, index));
  };
}

/**
 * 70 % of the events are restarts (crash, then return), 15 % new nodes, 15 % planned leaves. The number of nodes differs from
 * `size` by three at most, so that the result is typical of that size.
 */
export function measureChurn(place: PlaceWithFailover, slots: number, size: number, events: number): ChurnFigures {
  const random = new SeededRandom(slots + size);
  const maxToMean: number[] = [];
  let nodes = drawNodes(random, size);
  let moved = 0;
  let minimum = 0;
  let owners = place(nodes);
  /** `share`: the slots of the node that comes or goes, if all nodes own equally many. */
  const change = (nodesAfter: number[], dead: number | undefined, share: number): void => {
    const ownersAfter = place(nodesAfter, dead);
    for (let slot = 0; slot < slots; slot++) if (owners[slot] !== ownersAfter[slot]) moved++;
    minimum += share;
    owners = ownersAfter;
    const live = nodesAfter.filter((node) => node !== dead);
    maxToMean.push((Math.max(...loadsOf(owners, live)) * live.length) / slots);
  };
  for (let event = 0; event < events; event++) {
    const percent = random.below(100);
    const index = random.below(nodes.length);
    if (percent < 70) {
      change(nodes, nodes[index]!, slots / nodes.length);
      change(nodes, undefined, slots / nodes.length);
    } else if (nodes.length <= size - 3 || (percent < 85 && nodes.length < size + 3)) {
      nodes = [...nodes, drawNode(random)];
      change(nodes, undefined, slots / nodes.length);
    } else {
      nodes = without(nodes, index);
      change(nodes, undefined, slots / (nodes.length + 1));
    }
  }
  return { timesMinimum: moved / minimum, maxToMean: mean(maxToMean) };
}
