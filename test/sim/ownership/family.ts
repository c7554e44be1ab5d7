/** `npm run sim -- ownership`: whole nodes without clients, one scenario for each seed, with the profiles in turn. */
import { type Family, firstViolation } from '../family.js';
import { OWNERSHIP_MUTANTS, type OwnershipMutant } from './mutants.js';
import { OutageReport } from './outage-report.js';
import { type OwnershipOutcome, runOwnership } from './run.js';
import { makeOwnershipScenario, OWNERSHIP_PROFILES, type OwnershipScenario } from './scenario.js';

/** Kinds of faults, changes of a member's state, and causes of outages. */
const MUST_HAPPEN = [
  'kill',
  'silence',
  'restart',
  'stall',
  'partition',
  'cut',
  'clog',
  'break',
  'command',
  'joining→alive',
  'draining→left',
  'suspect→failed',
  'suspect→alive',
  'failed→alive',
  'failed→joining',
  'left→joining',
  'failed→forgotten',
  'outage killed',
  'outage silent',
  'outage paused',
  'outage cut off',
  'outage left',
  'outage handover',
];

export const FAMILY: Family<OwnershipScenario, OwnershipOutcome> = {
  name: 'ownership',
  profiles: OWNERSHIP_PROFILES,
  profileOf: (seed) => makeOwnershipScenario(seed).profile,
  scenarioOf: makeOwnershipScenario,
  run: (scenario, onTraceLine) => runOwnership(scenario, onTraceLine ? { onTraceLine } : {}),
  describe: ({ scenario: { hosts, table }, events, convergedMs }) =>
    `${hosts} hosts, ${table.slots} slots, ${table.copies} copies, ${events} events, agreed after ${convergedMs ?? '–'} ms`,
  countsOf: ({ counts, outages }) => [
    ...counts,
    ...outages.map(({ outage }) => [`outage ${outage.cause}`, 1] as const),
  ],
  mustHappen: { runsMin: 500, names: MUST_HAPPEN },
  newReport() {
    const report = new OutageReport();
    let slowestMs = 0;
    return {
      add({ outages, convergedMs = 0 }) {
        for (const measured of outages) report.add(measured);
        slowestMs = Math.max(slowestMs, convergedMs);
      },
      rows: () => [...report.rows(), `slowest agreement after the last fault: ${(slowestMs / 1_000).toFixed(2)} s`],
    };
  },
  mutants: OWNERSHIP_MUTANTS.map((mutant) => ({
    name: mutant.name,
    edit: { ...mutant, file: `core/${mutant.file}` },
    detect: () => detect(mutant),
  })),
};

function detect({ runsMax, likelySeed, scenarios, rule }: OwnershipMutant): string | undefined {
  return firstViolation({ seedsMax: runsMax, likelySeed }, (seed) => {
    const scenario = typeof scenarios === 'string' ? makeOwnershipScenario(seed, scenarios) : scenarios;
    return runOwnership(scenario, { onlyRule: rule }).violations[0];
  });
}
