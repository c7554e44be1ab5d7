/** Queries history, state and presence from the core, for HTTP handlers and for the app in whose process the node runs. */
import { setImmediate } from 'node:timers/promises';
import { HalodError } from '../base/errors.js';
import type { SurveyResult } from '../core/clients/surveys.js';
import type { HistoryResult } from '../core/delivery/history/history-answer.js';
import type { PresenceResult } from '../core/features/presence/types.js';
import type { ResultCallback } from '../core/runtime/result.js';
import { type Entry, shownFieldsOf } from '../wire/entry/entry.js';
import type { After } from '../wire/messages.js';
import type { Question } from '../wire/peer/surveys.js';
import type { Presence } from '../wire/queries.js';
import { areInDebt, type Quota } from './limits/quota.js';
import type { NodeContext } from './node-context.js';

/** Approximate size of a message in an answer, without its data. */
const FIELDS_BYTES = 200;

/**
 * Charges each answer to the quotas before passing it on, because the core may answer hundreds of queries in one turn, and must
 * stop when a quota is in debt.
 * @throws HalodError
 */
export function readHistory(
  context: NodeContext,
  channel: string,
  after: After,
  limit: number,
  quotas: readonly Quota[] = [],
): Promise<HistoryResult> {
  return query(context, (answer) => {
    const chargeAndAnswer: typeof answer = (result) => {
      const entries = result.ok ? result.value.entries : [];
      const bytes = entries.reduce((sum, { data }) => sum + data.length + FIELDS_BYTES, 0);
      for (const quota of quotas) quota.spend(0, bytes);
      answer(result);
    };
    const mayContinue = (): boolean => !areInDebt(quotas);
    context.core.history(channel, after, limit, chargeAndAnswer, context.now(), { mayContinue });
  });
}

/**
 * The entry of each key that has a value, from all pages. A reader that goes on from `position` misses no change.
 * @throws HalodError
 */
export async function readState(
  context: NodeContext,
  channel: string,
  quotas: readonly Quota[] = [],
): Promise<HistoryResult> {
  const values = new Map<string, Entry>();
  const first = await readHistory(context, channel, 'state', 1, quotas);
  for (let page = first; ; ) {
    for (const entry of page.entries) {
      if (entry.data === 'null') values.delete(entry.key!);
      else values.set(entry.key!, entry);
    }
    if (!page.hasMore) return { ...first, entries: [...values.values()], hasMore: false };
    await setImmediate();
    page = await readHistory(context, channel, `state-${shownFieldsOf(page.entries.at(-1)!)!.version}`, 1, quotas);
  }
}

/** @throws HalodError */
export async function readPresence(context: NodeContext, channel: string): Promise<Presence> {
  const { members, count, anonymous } = await query<PresenceResult>(context, (answer) =>
    context.core.presence(channel, answer, context.now()),
  );
  return { users: members.map(({ user }) => user), count, members, anonymous };
}

/** Asks all nodes about their clients. @throws HalodError */
export function survey(context: NodeContext, question: Question): Promise<SurveyResult> {
  return query(context, (answer) => context.core.survey(question, answer, context.now()));
}

export function query<T>(
  context: Pick<NodeContext, 'requestFlush'>,
  ask: (answer: ResultCallback<T>) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    ask((result) => {
      if (result.ok) resolve(result.value);
      else reject(new HalodError(result.error.code, result.error.message));
    });
    context.requestFlush();
  });
}
