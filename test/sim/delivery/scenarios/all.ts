/** `npm run sim -- delivery --scenarios`: runs each scripted scenario with the usual checks and its own. */
import type { HistoryEvent } from '../../checkers/history.js';
import { runDelivery } from '../run.js';
import { CRASHES } from './crashes.js';
import { HANDOVERS } from './handovers.js';
import { HISTORIES } from './histories.js';
import { MERGES } from './merges.js';
import { PARTITIONS } from './partitions.js';
import type { ScriptedScenario } from './standard.js';
import { UNSTORED } from './unstored.js';
import { ZONE_SCENARIOS } from './zones.js';

/**
 * Some cases are tested elsewhere, because here each host has its own key and all run the same program: two processes with one
 * identity (test/node/peers/cluster.medium.test.ts), nodes with different protocol versions (test/node/peers/links/handshake.test.ts), and unknown
 * fields and types from clients (test/wire/client/codecs.test.ts). The torture test with real processes covers everything that
 * needs real disks, sockets or bandwidth.
 */
export const SCENARIOS: readonly ScriptedScenario[] = [
  ...CRASHES,
  ...PARTITIONS,
  ...HANDOVERS,
  ...MERGES,
  ...HISTORIES,
  ...UNSTORED,
  ...ZONE_SCENARIOS,
];

/**
 * Runs a scenario and returns what is wrong, without the excused rules. A mutant, which has a deliberate bug, may fail before the
 * intended situation occurs, so `checkSituation` only applies to the original.
 */
export function brokenRules(scripted: ScriptedScenario, product: 'original' | 'mutant' = 'original'): string[] {
  const history: HistoryEvent[] = [];
  const outcome = runDelivery(scripted.scenario, { history });
  const excused = scripted.excused?.rules ?? [];
  const rules = new Set(outcome.violations.map(({ rule }) => rule));
  if (scripted.mustFail !== undefined)
    return scripted.mustFail.some((rule) => rules.has(rule)) ? [] : ['the checkers did not report the expected loss'];
  const broken = outcome.violations
    .filter(({ rule }) => !excused.includes(rule))
    .map(({ rule, what }) => `${rule}: ${what}`);
  const problem = scripted.check?.(outcome, history);
  if (problem !== undefined) broken.push(problem);
  if (product === 'mutant') return broken;
  const missing = scripted.checkSituation?.(outcome, history);
  if (missing !== undefined) broken.push(missing);
  for (const rule of excused)
    if (!rules.has(rule)) broken.push(`the scenario no longer breaks the rule ${rule}: remove it from \`excused\``);
  return broken;
}

export function runScenarios(print: (line: string) => void): boolean {
  let failed = 0;
  for (const scripted of SCENARIOS) {
    const broken = brokenRules(scripted);
    if (broken.length > 0) failed++;
    const { excused } = scripted;
    const note = excused === undefined ? '' : ` (but ${excused.rules.join(', ')}: ${excused.why})`;
    print(`${broken.length === 0 ? '✔' : '✘'} ${scripted.name}${note}`);
    for (const what of broken.slice(0, 5)) print(`    ${what.slice(0, 300)}`);
  }
  print(failed === 0 ? `${SCENARIOS.length} scenarios passed` : `${failed} of ${SCENARIOS.length} scenarios failed`);
  return failed === 0;
}
