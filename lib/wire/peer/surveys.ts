/** Messages with which a node asks all others about their clients and channels, with the numbers 120 to 139. */

import { LIMITS } from '../../base/limits.js';
import { list, uint } from './fields.js';
import { codecOf, listOf, type MessageOf, textUpTo } from './layouts.js';

export const SURVEYS_FROM = 120;
/** The most channels in the result of a survey. A node that has more sends one extra, to show that its list is cut short. */
export const SURVEY_CHANNELS_MAX = 10_000;
export const NOTICE_BYTES_MAX = 64 * 1024;

/** A channel that has readers. */
export type ReadChannel = readonly [channel: string, readers: number];

const channel = textUpTo(LIMITS.channelBytesMax);
const user = textUpTo(LIMITS.userBytesMax);
const inspectionText = textUpTo(LIMITS.peerFrameBytesMax);

const MESSAGES = {
  /** `channels` is empty unless the question was `list-channels`. */
  'survey-answer': [120, { req: uint, channels: listOf(channelWithReaders, SURVEY_CHANNELS_MAX + 1) }],
  /** Which channels do clients read? `match` is a pattern as in tokens. */
  'list-channels': [121, { req: uint, match: channel }],
  /** Ends the user's subscriptions to the channel, or for '' to all channels but `@user`. Unlike after a kick, the user may subscribe again. */
  'unsubscribe-user': [122, { req: uint, user, channel }],
  /** Passes a text, which the core does not read, to the transports of the user's connections. */
  'notify-transports': [123, { req: uint, user, notice: textUpTo(NOTICE_BYTES_MAX) }],
  /** A question of an operator, as a text that the core does not read. */
  inspect: [124, { req: uint, question: inspectionText }],
  /** The answer to `inspect`; '' if the node does not know the question. */
  report: [125, { req: uint, report: inspectionText }],
} as const;

export type SurveyMessage = MessageOf<typeof MESSAGES>;
export const { encode: encodeSurvey, decode: decodeSurvey } = codecOf(MESSAGES);

/** The condition makes `Omit` apply to each member of the union. */
type WithoutReq<M> = M extends unknown ? Omit<M, 'req'> : never;
export type Question = WithoutReq<Exclude<SurveyMessage, { type: 'survey-answer' | 'inspect' | 'report' }>>;

function channelWithReaders(value: unknown): ReadChannel {
  const [name, readers] = list(value, 2);
  return [channel(name), uint(readers)];
}
