/**
 * The questions that nodes ask each other for an operator (core/clients/surveys.ts), and how a node answers them. Both are JSON, so a later
 * release may add questions and fields.
 */

import type { Core } from '../../../core/core.js';
import type { UserLog } from '../../access/logs/user-log.js';
import { Listings } from './listings.js';
import { LocalChannels } from './local-channels.js';
import { LocalUsers } from './local-users.js';
import type { RankQuestion, Scan } from './ranking.js';
import type { Trend } from './trend.js';

const channels = ({ core }: QuestionContext): LocalChannels => new LocalChannels(core);
const users = ({ core, userLog }: QuestionContext): LocalUsers => new LocalUsers(core, userLog);

const listingsByCore = new WeakMap<
  Core,
  { channels: Listings<{ total: number }>; users: Listings<{ anonymous: number }> }
>();

function listings({ core }: QuestionContext) {
  if (!listingsByCore.has(core)) listingsByCore.set(core, { channels: new Listings(core), users: new Listings(core) });
  return listingsByCore.get(core)!;
}

const ANSWERS = {
  rankChannels: (from: QuestionContext, question: RankQuestion) =>
    channels(from).rank(question, listings(from).channels),
  channelFigures: (from: QuestionContext, names: readonly string[]) => channels(from).figures(names),
  channel: (from: QuestionContext, name: string) => channels(from).describe(name),
  similarChannel: (from: QuestionContext, name: string) => channels(from).similarTo(name),
  rankUsers: (from: QuestionContext, question: RankQuestion) => users(from).rank(question, listings(from).users),
  userFigures: (from: QuestionContext, names: readonly string[]) => users(from).figures(names),
  user: (from: QuestionContext, about: { user: string; channel: string }) =>
    users(from).describe(about.user, about.channel),
  // biome-ignore lint/correctness/useYield: it is one step
  *trend({ core, trend }: QuestionContext, after: number) {
    return { node: core.id, samples: trend.samplesAfter(after) };
  },
};

interface QuestionContext {
  readonly core: Core;
  readonly userLog: UserLog;
  readonly trend: Trend;
}

export type Topic = keyof typeof ANSWERS;
export type ArgumentOf<T extends Topic> = Parameters<(typeof ANSWERS)[T]>[1];
export type AnswerOf<T extends Topic> = ReturnType<(typeof ANSWERS)[T]> extends Scan<infer Answer> ? Answer : never;

/** Returns '' if the question is unknown or malformed. It must not throw, because that would stop the node. */
export function* answerQuestion(
  question: string,
  from: QuestionContext,
  onError: (error: unknown) => void,
): Scan<string> {
  try {
    const [topic, argument] = JSON.parse(question) as [Topic, never];
    return Object.hasOwn(ANSWERS, topic) ? JSON.stringify(yield* ANSWERS[topic](from, argument)) : '';
  } catch (error) {
    onError(error);
    return '';
  }
}
