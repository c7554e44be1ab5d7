/**
 * Messages with which a node asks all others about their clients, with the numbers 120 to 139 (append only, never reuse one). In a
 * frame each message is an array [number, …fields].
 */
import { MalformedFrame } from './errors.js';
import { list, text, uint } from './fields.js';
import { LIMITS } from './limits.js';
import type { EncodedMessage } from './routing.js';

export const SURVEYS_FROM = 120;
/** Nodes of this wire version or a later one know these messages. */
export const WIRE_WITH_SURVEYS = 3;
/** The most channels in the result of a survey. A node that has more names one more than this. */
export const SURVEY_CHANNELS_MAX = 10_000;
export const NOTICE_BYTES_MAX = 64 * 1024;

export type Question =
  /** Which channels do clients read? `match` is a pattern as in tokens. */
  | { readonly type: 'list-channels'; readonly match: string }
  /** Ends the user's subscriptions to the channel, or to all but its own for ''. Unlike after a kick, it may subscribe again. */
  | { readonly type: 'unsubscribe-user'; readonly user: string; readonly channel: string }
  /** Passes a text, which the core does not read, to the transports of the user's connections. */
  | { readonly type: 'notify-transports'; readonly user: string; readonly notice: string };

export type ReadChannel = readonly [channel: string, readers: number];

export type SurveyMessage =
  | (Question & { readonly req: number })
  /** `channels` is empty unless the question was `list-channels`. */
  | { readonly type: 'survey-answer'; readonly req: number; readonly channels: readonly ReadChannel[] };

export function encodeSurvey(m: SurveyMessage): EncodedMessage {
  switch (m.type) {
    case 'survey-answer':
      return [120, m.req, m.channels];
    case 'list-channels':
      return [121, m.req, m.match];
    case 'unsubscribe-user':
      return [122, m.req, m.user, m.channel];
    case 'notify-transports':
      return [123, m.req, m.user, m.notice];
  }
}

/** @throws MalformedFrame if the message is malformed: the link is then closed. */
export function decodeSurvey(e: EncodedMessage): SurveyMessage {
  const req = uint(e[1]);
  switch (e[0]) {
    case 120:
      return { type: 'survey-answer', req, channels: list(e[2], SURVEY_CHANNELS_MAX + 1).map(unpackChannel) };
    case 121:
      return { type: 'list-channels', req, match: text(e[2], LIMITS.channelBytesMax) };
    case 122: {
      const channel = text(e[3], LIMITS.channelBytesMax);
      return { type: 'unsubscribe-user', req, user: text(e[2], LIMITS.userBytesMax), channel };
    }
    case 123: {
      const notice = text(e[3], NOTICE_BYTES_MAX);
      return { type: 'notify-transports', req, user: text(e[2], LIMITS.userBytesMax), notice };
    }
    default:
      throw new MalformedFrame(`unknown survey message ${String(e[0])}`);
  }
}

function unpackChannel(value: unknown): ReadChannel {
  const [channel, readers] = list(value, 2);
  return [text(channel, LIMITS.channelBytesMax), uint(readers)];
}
