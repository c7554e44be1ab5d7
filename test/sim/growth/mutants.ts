/**
 * Mutants of the code that computes how many nodes are needed: copies with a deliberate bug, made by one edit of the compiled
 * code. Run with its `demand`, each must cause its `violation`.
 */
import type { Edit } from '../edited.js';
import type { DemandName } from './demand.js';

export interface GrowthMutant extends Edit {
  /** What a cluster with this bug does. */
  readonly name: string;
  readonly demand: DemandName;
  /** How the text of the violation begins. */
  readonly violation: string;
}

const LOAD = 'core/cluster/scaling/cluster-load';

export const GROWTH_MUTANTS: readonly GrowthMutant[] = [
  {
    name: 'grows immediately',
    file: LOAD,
    find: 'new SlidingMax(options.riseMs)',
    replace: 'new SlidingMax(0)',
    demand: 'stormy day',
    violation: 'oscillates',
  },
  {
    name: 'shrinks immediately',
    file: LOAD,
    find: 'this.#enough = new SlidingMax(options.fallMs)',
    replace: 'this.#enough = new SlidingMax(0)',
    demand: 'dips',
    violation: 'oscillates',
  },
  {
    name: 'leaves no room after shrinking',
    file: 'core/cluster/scaling/needed-nodes',
    find: 'FILL_AFTER_SHRINKING = 0.8',
    replace: 'FILL_AFTER_SHRINKING = 1',
    demand: 'edge',
    violation: 'oscillates',
  },
  {
    name: 'asks for fewer nodes again while the new ones start',
    file: LOAD,
    find: 'this.#lasting = new SlidingMax(options.fallMs)',
    replace: 'this.#lasting = new SlidingMax(0)',
    demand: 'flapping',
    violation: 'oscillates',
  },
  {
    name: 'asks for fewer nodes than copies',
    file: LOAD,
    find: 'Math.max(needed, this.#copies)',
    replace: 'needed',
    demand: 'spikes',
    violation: 'fewer nodes than copies',
  },
  {
    name: 'counts only the load of the node that answers',
    file: LOAD,
    find: 'const reports = live.flatMap((id) => this.#reports.get(id) ?? []);',
    replace: 'const reports = [this.#reports.get(this.#self) ?? []].flat();',
    demand: 'spikes',
    violation: 'nodes disagree',
  },
  {
    name: 'divides the total load by the number of nodes',
    file: 'core/cluster/scaling/needed-nodes',
    find: 'total + use[resource], 0) / fill',
    replace: 'total + use[resource], 0) / uses.length / fill',
    demand: 'spikes',
    violation: 'overloaded',
  },
];
