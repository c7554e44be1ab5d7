/** `npm run sim -- delivery`: whole nodes and real clients that publish and read, for each seed and profile. */
import { type Family, firstViolation } from '../family.js';
import { DELIVERY_MUTANTS, type DeliveryMutant } from './mutants.js';
import { type DeliveryOutcome, runDelivery } from './run.js';
import { DELIVERY_PROFILES, makeDeliveryScenario } from './scenario.js';
import { brokenRules, runScenarios, SCENARIOS } from './scenarios/all.js';
import type { DeliveryScenario } from './types.js';

/** Faults, events that nodes log, and counts of what the checkers saw. */
const MUST_HAPPEN = [
  'kill',
  'restart',
  'stall',
  'partition',
  'cut',
  'clog',
  'break',
  'command',
  'acknowledged',
  'gaps',
  'restored',
];

export const FAMILY: Family<DeliveryScenario, DeliveryOutcome> = {
  name: 'delivery',
  profiles: DELIVERY_PROFILES,
  scenarioOf: makeDeliveryScenario,
  run: (scenario, onTraceLine) =>
    runDelivery(scenario, onTraceLine && { onTraceLine, onEvent: (event) => onTraceLine(JSON.stringify(event)) }),
  describe: ({ scenario: { nodes, channels, triggers }, counts }) =>
    [
      `${nodes} nodes, copies ${channels.copies}, acks ${channels.acks}`,
      `${counts.acknowledged} acknowledged of ${counts.published}, ${counts.delivered} delivered, ${counts.gaps} gaps`,
      ...triggers.map((trigger) => `${trigger.do} after ${trigger.on} number ${trigger.nth}`),
    ].join('; '),
  // `copiesMin` is not a count, so it is not added up
  countsOf: ({ eventCounts, counts: { copiesMin: _, ...counts } }) => [...eventCounts, ...Object.entries(counts)],
  mustHappen: { runsMin: 100, names: MUST_HAPPEN },
  runScripted: runScenarios,
  mutants: DELIVERY_MUTANTS.map((mutant) => ({ ...mutant, detect: () => detect(mutant) })),
};

function detect({ scenarios, seedsMax, likelySeed, profiles }: DeliveryMutant): string | undefined {
  for (const scripted of SCENARIOS.filter(({ scenario }) => scenarios?.includes(scenario.profile))) {
    const [first] = brokenRules(scripted, 'mutant');
    if (first !== undefined) return `scenario "${scripted.name}", ${first.slice(0, 140)}`;
  }
  return firstViolation({ seedsMax, likelySeed }, (seed) => {
    for (const profile of profiles) {
      const [first] = runDelivery(makeDeliveryScenario(seed, profile)).violations;
      if (first !== undefined) return { ...first, rule: `${profile}, ${first.rule}` };
    }
    return undefined;
  });
}
