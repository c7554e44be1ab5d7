/**
 * The questions that nodes ask each other for an operator (core/clients/surveys.ts), and how a node answers them. Both are JSON, so a later
 * release may add questions and fields.
 */
import type { NodeContext } from '../node-context.js';
import { LocalChannels } from './local-channels.js';
import { LocalUsers } from './local-users.js';
import type { RankQuestion, Scan } from './ranking.js';

type Inspected = Pick<NodeContext, 'core' | 'userLog' | 'trend'>;

const channels = ({ core }: Inspected): LocalChannels => new LocalChannels(core);
const users = ({ core, userLog }: Inspected): LocalUsers => new LocalUsers(core, userLog);

const ANSWERS = {
  rankChannels: (from: Inspected, question: RankQuestion) => channels(from).rank(question),
  channelFigures: (from: Inspected, names: readonly string[]) => channels(from).figures(names),
  channel: (from: Inspected, name: string) => channels(from).describe(name),
  similarChannel: (from: Inspected, name: string) => channels(from).similarTo(name),
  rankUsers: (from: Inspected, question: RankQuestion) => users(from).rank(question),
  userFigures: (from: Inspected, names: readonly string[]) => users(from).figures(names),
  user: (from: Inspected, about: { user: string; channel: string }) => users(from).describe(about.user, about.channel),
  // biome-ignore lint/correctness/useYield: it is one step
  *trend({ core, trend }: Inspected, after: number) {
    return { node: core.id, samples: trend.samplesAfter(after) };
  },
};

export type Topic = keyof typeof ANSWERS;
export type ArgumentOf<T extends Topic> = Parameters<(typeof ANSWERS)[T]>[1];
export type AnswerOf<T extends Topic> = ReturnType<(typeof ANSWERS)[T]> extends Scan<infer Answer> ? Answer : never;

/** Returns '' if the question is unknown or malformed. It must not throw, because that would stop the node. */
export function* answerQuestion(question: string, from: Inspected, onError: (error: unknown) => void): Scan<string> {
  try {
    const [topic, argument] = JSON.parse(question) as [Topic, never];
    return Object.hasOwn(ANSWERS, topic) ? JSON.stringify(yield* ANSWERS[topic](from, argument)) : '';
  } catch (error) {
    onError(error);
    return '';
  }
}
