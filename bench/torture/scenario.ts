/** What all scenarios have in common: their options, and the check at the end. */
import { verdictFigures } from './harness/check.js';
import type { TortureOutcome } from './harness/outcome.js';
import type { TortureTestbed, TortureTestbedSettings } from './harness/testbed.js';
import type { RecordedEvents } from './recorded-events.js';

export interface ScenarioOptions {
  /** How long the random faults go on. */
  readonly minutes: number;
  /** The names of those faults; by default all. */
  readonly faults?: readonly string[] | undefined;
  /** How many kills, or restarts of each node. */
  readonly times: number;
  /** Clients that read. */
  readonly users: number;
  readonly seed: number;
  /** The folder of another release of halod, to which the nodes are upgraded one by one, and back. */
  readonly release?: string | undefined;
  /** The name under which the Helm chart is installed, on a real Kubernetes. */
  readonly helmName: string;
  /** Shows the progress. */
  say(line: string): void;
}

export interface TortureScenario {
  readonly title: string;
  readonly testbed: TortureTestbedSettings;
  /** The default of the option `times`. */
  readonly times?: number;
  /** The default of the option `users`. */
  readonly users?: number;
  run(testbed: TortureTestbed, options: ScenarioOptions): Promise<TortureOutcome>;
}

/**
 * Stops publishing, waits until every reader has all acknowledged messages, stops the clients, and checks the histories.
 * `events` gets every recorded event.
 */
export async function settleAndCheck(
  testbed: TortureTestbed,
  timeoutMs: number,
  events?: Pick<RecordedEvents, 'add'>,
): Promise<TortureOutcome> {
  const missing = await testbed.settle(timeoutMs);
  const verdict = await testbed.checkHistories((event) => events?.add(event));
  return {
    figures: verdictFigures(verdict),
    failures: [
      ...verdict.violations.map(({ kind, detail }) => `${kind}: ${detail}`),
      ...missing.map((what) => `not delivered in ${timeoutMs / 1_000} s: ${what}`),
    ],
  };
}
