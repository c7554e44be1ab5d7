/** Checks the history files of a run with the checkers of the simulators. */
import { createReadStream } from 'node:fs';
import { createInterface } from 'node:readline';
import { HistoryChecker } from '../../../test/sim/checkers/checker.js';
import { type HistoryEvent, parseEvent } from '../../../test/sim/checkers/history.js';
import type { HistoryVerdict } from '../../../test/sim/checkers/verdict.js';
import type { Figure } from '../../harness/figures.js';

/** `onEvent` gets every event too, for the figures of a scenario. */
export async function checkFiles(
  files: readonly string[],
  onEvent: (event: HistoryEvent) => void = () => {},
  excusedReasons: readonly string[] = [],
): Promise<HistoryVerdict> {
  const checker = new HistoryChecker({ excusedReasons });
  for (const file of files) {
    for await (const line of createInterface({ input: createReadStream(file) })) {
      const event = parseEvent(line);
      checker.on(event);
      onEvent(event);
    }
  }
  return checker.finish();
}

export function verdictFigures(verdict: HistoryVerdict): Figure[] {
  const { counts } = verdict;
  return [
    { name: 'published', value: counts.published },
    { name: 'acknowledged', value: counts.acknowledged },
    { name: 'delivered', value: counts.delivered },
    { name: 'acknowledged and lost', value: verdict.count('lost'), goalMax: 0 },
    { name: 'repeated', value: verdict.count('repeated'), goalMax: 0 },
    {
      name: 'repeated over another connection, to clients without the library (allowed)',
      value: counts.repeatsWithoutLibrary,
    },
    { name: 'out of order', value: verdict.count('out-of-order'), goalMax: 0 },
    { name: 'gaps without a cause', value: verdict.count('unjustified-gap'), goalMax: 0 },
  ];
}
