/** `npm run sim -- presence`: checks which users clients see as present, for each seed and profile. */
import { type Family, firstViolation } from '../family.js';
import { PRESENCE_MUTANTS, type PresenceMutant } from './mutants.js';
import { type PresenceOutcome, runPresence } from './run.js';
import { makePresenceScenario, PRESENCE_PROFILES, type PresenceProfile, type PresenceScenario } from './scenario.js';

export const FAMILY: Family<PresenceScenario & { readonly profile: PresenceProfile }, PresenceOutcome> = {
  name: 'presence',
  profiles: PRESENCE_PROFILES,
  scenarioOf: (seed, profile) => ({ ...makePresenceScenario(seed, profile), profile }),
  run: runPresence,
  describe: ({ reportedChanges, checkedAnswers }) =>
    `${reportedChanges} changes reported, ${checkedAnswers} newcomers answered`,
  countsOf: ({ reportedChanges, checkedAnswers }) => [
    ['changes reported', reportedChanges],
    ['newcomers answered', checkedAnswers],
  ],
  mutants: PRESENCE_MUTANTS.map((mutant) => ({ name: mutant.name, edit: mutant, detect: () => detect(mutant) })),
};

function detect({ runsMax, likelySeed, profile, rule }: PresenceMutant): string | undefined {
  return firstViolation({ seedsMax: runsMax, likelySeed }, (seed) =>
    runPresence(makePresenceScenario(seed, profile)).violations.find((violation) => violation.rule === rule),
  );
}
