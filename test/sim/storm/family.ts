/** `npm run sim -- storm`: the users of a dead node return to nodes that admit only a few in a second. */
import type { Edit } from '../edited.js';
import { type Family, firstViolation } from '../family.js';
import { makeStormScenario, runStorm, STORM_PROFILES, type StormOutcome, type StormScenario } from './run.js';

const MUTANTS: readonly { readonly name: string; readonly edit: Edit }[] = [
  {
    name: 'a node serves the oldest connection first',
    edit: { file: 'core/clients/session/waiting-line', find: 'FRESH_MS = 250', replace: 'FRESH_MS = Infinity' },
  },
  {
    name: 'a node redirects users during a storm',
    edit: { file: 'core/clients/session/balance', find: 'ports.newcomers?.isStorm()', replace: 'false' },
  },
  {
    name: 'users stay at the node that has admitted them in a storm',
    edit: { file: 'core/clients/session/balance', find: 'this.#parts.sessionMoves.rescan();', replace: ';' },
  },
];

export const FAMILY: Family<StormScenario, StormOutcome> = {
  name: 'storm',
  profiles: STORM_PROFILES,
  scenarioOf: makeStormScenario,
  run: runStorm,
  describe: ({ returning, tookMs, leastMs, attempts, handshakes }) =>
    `${returning} users back after ${tookMs / 1_000} s (least possible: ${(leastMs / 1_000).toFixed(1)}), with ${attempts} attempts and ${handshakes} handshakes`,
  countsOf: ({ returning, attempts, handshakes }) => [
    ['users returned', returning],
    ['attempts', attempts],
    ['handshakes', handshakes],
  ],
  mutants: MUTANTS.map((mutant) => ({
    ...mutant,
    detect: () =>
      firstViolation({ seedsMax: 3 }, (seed) => runStorm(makeStormScenario(seed, 'impatient')).violations[0]),
  })),
};
