/**
 * The bridge from the core's callbacks to promises: `query` for calls that answer with a result, and `append` for writes. Also the
 * queries that HTTP handlers, protocols and the embedding app share.
 */
import { setImmediate } from 'node:timers/promises';
import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { SurveyResult } from '../../core/clients/surveys.js';
import type { Core } from '../../core/core.js';
import type { HistoryResult } from '../../core/delivery/history/history-answer.js';
import type { PresenceResult, Viewer } from '../../core/features/presence/types.js';
import type { AppendRequest } from '../../core/log/append.js';
import type { ResultCallback } from '../../core/runtime/result.js';
import { type AppendResult, type Entry, shownFieldsOf } from '../../wire/entry/entry.js';
import type { After } from '../../wire/messages.js';
import type { Question } from '../../wire/peer/surveys.js';
import type { Presence } from '../../wire/queries.js';

/** Approximate size of a message in an answer, without its data. */
const FIELDS_BYTES = 200;

export interface CoreAccess {
  readonly core: Core;
  /** The core's monotonic clock, in milliseconds. */
  now(): number;
}

interface ReadQuota {
  readonly debtMs: number;
  spend(messages: number, bytes: number): void;
}

export type CoreCall<T> = (core: Core, answer: ResultCallback<T>, now: number) => void;

const coresThatHold = new WeakSet<Core>();

/** From now on each call of this core keeps the process alive until it is answered, because its node may no longer do so. */
export function holdProcessDuringCalls(core: Core): void {
  coresThatHold.add(core);
}

/** Wraps the answer to a call of the core. */
export function held<T>(core: Core, answer: Promise<T>): Promise<T> {
  if (!coresThatHold.has(core)) return answer;
  const timer = setTimeout(() => undefined, TIMEOUTS.publishDeadlineMs);
  return answer.finally(() => clearTimeout(timer));
}

/**
 * Rejects with a HalodError if the core answers with an error or throws one.
 * @example await query<string[]>(context, (core, answer, now) => core.groupNames(answer, now))
 */
export function query<T>(context: CoreAccess, ask: CoreCall<T>): Promise<T> {
  const answered = new Promise<T>((resolve, reject) => {
    const answer: ResultCallback<T> = (result) =>
      result.ok ? resolve(result.value) : reject(new HalodError(result.error.code, result.error.message));
    ask(context.core, answer, context.now());
  });
  return held(context.core, answered);
}

/** Makes one attempt to store a message. A refusal does not reject the promise, because callers often retry. */
export function append(
  context: CoreAccess,
  message: Omit<AppendRequest, 'done' | 'firstTriedAt'>,
  firstTriedAt: number,
  method: 'publish' | 'setKeyAsOwner' = 'publish',
): Promise<AppendResult> {
  return held(
    context.core,
    new Promise((done) => context.core[method]({ firstTriedAt, done, ...message }, context.now())),
  );
}

/**
 * Charges each answer to the quotas before passing it on, because the core may answer hundreds of queries in one turn, and must
 * stop when a quota is in debt.
 * @throws HalodError
 */
export function readHistory(
  context: CoreAccess,
  channel: string,
  after: After,
  limit: number,
  quotas: readonly ReadQuota[] = [],
): Promise<HistoryResult> {
  return query(context, (core, answer, now) => {
    const chargeAndAnswer: typeof answer = (result) => {
      const entries = result.ok ? result.value.entries : [];
      const bytes = entries.reduce((sum, { data }) => sum + data.length + FIELDS_BYTES, 0);
      for (const quota of quotas) quota.spend(/* messages */ 0, bytes);
      answer(result);
    };
    const mayContinue = (): boolean => !quotas.some((quota) => quota.debtMs > 0);
    core.history(channel, after, limit, chargeAndAnswer, now, { mayContinue });
  });
}

/**
 * The entry of each key that has a value, from all pages. A reader that goes on from `position` misses no change.
 * @throws HalodError
 */
export async function readState(
  context: CoreAccess,
  channel: string,
  quotas: readonly ReadQuota[] = [],
): Promise<HistoryResult> {
  // a page of the state ignores the limit of messages, and `state-<version>` asks for the page after that version
  const firstPage = await readHistory(context, channel, 'state', 1, quotas);
  const pages = [firstPage];
  for (let page = firstPage; page.hasMore; pages.push(page)) {
    await setImmediate();
    page = await readHistory(context, channel, `state-${shownFieldsOf(page.entries.at(-1)!)!.version}`, 1, quotas);
  }
  // only now, because a crowd of readers shares the entries of its pages, but each would have a map of its own
  const values = new Map<string, Entry>();
  for (const page of pages) {
    for (const entry of page.entries) {
      const isRemoval = entry.data === 'null';
      if (isRemoval) values.delete(entry.key!);
      else values.set(entry.key!, entry);
    }
    if (page.hasMore) await setImmediate();
  }
  return { ...firstPage, entries: [...values.values()], hasMore: false };
}

/** @throws HalodError */
export async function readPresence(context: CoreAccess, channel: string, viewer: Viewer): Promise<Presence> {
  const { members, count, anonymous } = await query<PresenceResult>(context, (core, answer, now) =>
    core.presence(channel, viewer, answer, now),
  );
  return { users: members.map(({ user }) => user), count, members, anonymous };
}

/** Asks all nodes about their clients. @throws HalodError */
export function survey(context: CoreAccess, question: Question): Promise<SurveyResult> {
  return query(context, (core, answer, now) => core.survey(question, answer, now));
}
