/**
 * A group with a `delay` hands out each job that long after its publish. It measures that by wall clocks, so a step of one may move
 * a job in either direction: the clock that stamps the job may not be the one that later finds it due.
 */
import { SKEW_MS } from './channel-model.js';
import {
  describeReading,
  describeWrite,
  NEVER,
  type ReaderRecord,
  seconds,
  type UserHistory,
  type Write,
} from './history.js';
import type { Violation } from './violation.js';

type Clocks = Pick<UserHistory, 'clockSteps'>;

/** The longest that a job may wait for its delay; 0 for a reader without one. */
export function longestDelayMs(clocks: Clocks, { delayMs }: Pick<ReaderRecord, 'delayMs'>): number {
  return delayMs === undefined ? 0 : delayMs + clockErrorMs(clocks, NEVER);
}

/** Reports only the first job that comes too early. `writes` are by their texts. */
export function* judgeDelay(
  clocks: Clocks,
  reading: ReaderRecord,
  writes: ReadonlyMap<string, Write>,
): Generator<Violation> {
  const { delayMs, events } = reading;
  if (delayMs === undefined) return;
  for (const event of events) {
    const job = event.type === 'message' ? writes.get(event.text) : undefined;
    if (job === undefined || event.at >= job.calledAt + delayMs - clockErrorMs(clocks, event.at)) continue;
    const what = `${describeReading(reading)} got ${describeWrite(job)} within its delay of ${seconds(delayMs)}`;
    return yield { rule: 'job-waits', time: event.at, what };
  }
}

function clockErrorMs({ clockSteps }: Clocks, until: number): number {
  return clockSteps.reduce((sum, { at, ms }) => (at <= until ? sum + Math.abs(ms) : sum), SKEW_MS);
}
