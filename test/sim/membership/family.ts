/** `npm run sim -- membership`: the membership protocol alone, one scenario for each seed, with the profiles in turn. */
import { type Family, firstViolation } from '../family.js';
import { MEMBERSHIP_MUTANTS, type MembershipMutant } from './mutants.js';
import { type MembershipOutcome, runMembership } from './run.js';
import { MEMBERSHIP_PROFILES, type MembershipScenario, makeMembershipScenario } from './scenario.js';

/** Names in `MembershipOutcome.counts`: faults, what the network did to messages, changes of a member's state, and so on. */
const MUST_HAPPEN = [
  'kill',
  'silence',
  'restart',
  'stall',
  'cut',
  'partition',
  'loss',
  'clog',
  'muffle',
  'duplicate',
  'delay',
  'break',
  'skew',
  'command',
  'network lost',
  'network blocked',
  'network duplicated',
  'network clogged',
  'network overtaken',
  'alive→suspect',
  'suspect→alive',
  'suspect→failed',
  'failed→alive',
  'failed→forgotten',
  'left→forgotten',
  'new→alive',
  'draining→left',
  'running member failed',
  'sync',
  'want',
  'superseded',
  'started over',
  'rebuild',
];

export const FAMILY: Family<MembershipScenario, MembershipOutcome> = {
  name: 'membership',
  profiles: MEMBERSHIP_PROFILES,
  profileOf: (seed) => makeMembershipScenario(seed).profile,
  scenarioOf: makeMembershipScenario,
  run: runMembership,
  describe: ({ scenario, events, convergedMs }) =>
    `${scenario.hosts} hosts, ${events} events, agreed after ${convergedMs ?? '–'} ms`,
  countsOf: ({ counts, events }) => [...counts, ['events', events]],
  mustHappen: { runsMin: 500, names: MUST_HAPPEN },
  newReport() {
    let slowestMs = 0;
    return {
      add({ convergedMs = 0 }) {
        slowestMs = Math.max(slowestMs, convergedMs);
      },
      rows: () => [`slowest agreement after the last fault: ${(slowestMs / 1_000).toFixed(2)} s`],
    };
  },
  mutants: MEMBERSHIP_MUTANTS.map((mutant) => ({
    name: mutant.name,
    edit: { ...mutant, file: `core/cluster/membership/${mutant.file}` },
    detect: () => detect(mutant),
  })),
};

function detect({ runsMax, profile }: MembershipMutant): string | undefined {
  return firstViolation({ seedsMax: runsMax }, (seed) => {
    const scenario = makeMembershipScenario(seed, profile);
    try {
      return runMembership(scenario).violations[0];
    } catch (error) {
      return { rule: 'it threw', what: String(error) };
    }
  });
}
