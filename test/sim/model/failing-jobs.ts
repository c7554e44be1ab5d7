/**
 * The rules about jobs that fail in every attempt. There may be thousands, each in a channel of its own, so the group has no
 * reading of those channels, and these rules take one pass. They expect no fault that may repeat or drop a job.
 */
import { SKEW_MS } from './channel-model.js';
import { describeWrite, type FailedAttempt, NEVER, seconds, type UserHistory } from './history.js';
import type { Violation } from './violation.js';

export const FAILING_PREFIX = 'failing:';

export const isFailing = (channel: string): boolean => channel.startsWith(FAILING_PREFIX);

/** Reports only the first job that breaks each rule. */
export function* judgeFailingJobs({ writes, failedAttempts }: UserHistory): Generator<Violation> {
  const latest = new Map<string, FailedAttempt>();
  let early: Violation | undefined;
  for (const attempt of failedAttempts) {
    const { channel, at } = attempt;
    const { lease, backoffMs = 0, at: failedAt = NEVER } = latest.get(channel) ?? {};
    latest.set(channel, attempt);
    // the attempt after an expired lease does not wait
    if (lease?.finishedAt === undefined || at >= failedAt + backoffMs - SKEW_MS) continue;
    const what = `the job in ${channel} has failed at ${seconds(failedAt)}, and came again before its backoff was over`;
    early ??= { rule: 'job-waits', time: at, what };
  }
  if (early !== undefined) yield early;
  const untried = writes.filter((w) => isFailing(w.channel) && w.outcome === 'stored' && !latest.has(w.channel));
  if (untried.length === 0) return;
  const what = `${untried.length} failing jobs were never tried, the first of them ${describeWrite(untried[0]!)}`;
  yield { rule: 'work-is-kept', time: untried[0]!.returnedAt, what };
}
