/** Translates the answer of a long-poll into the messages that a WebSocket would have delivered. */

import type { LogId } from '../../wire/ids.js';
import type { After, GapReason, ServerMessage, WireMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import {
  EMPTY_POSITION,
  formatPosition,
  isLostName,
  type Position,
  parsePosition,
} from '../../wire/position/position.js';
import { parseStreamPosition } from '../../wire/position/stream-position.js';

export interface PollAnswer {
  readonly messages: readonly WireMessage[];
  /** After GET, the position of all channels together; after POST, `positions` instead. */
  readonly position: string;
  readonly positions?: readonly { readonly channel: string; readonly position: string }[];
  readonly presence?: readonly ServerMessage[];
  readonly gaps?: readonly { readonly channel: string; readonly reason: GapReason }[];
  /** Channels that have ended, if the client already has all their messages. */
  readonly ended?: readonly string[];
  readonly refreshed?: number;
  readonly next?: readonly string[];
  readonly spreadMs: number;
}

export function positionAt(after: After): Position {
  return isStartWord(after) ? EMPTY_POSITION : parsePosition(after);
}

/** `starts`: where the poll began in each channel. `channels` also has the user's own, which every answer includes. */
export function* messagesOf(
  answer: PollAnswer,
  starts: ReadonlyMap<string, After>,
  channels: readonly string[],
): Generator<ServerMessage> {
  const { messages, gaps = [], ended = [], presence = [], next, spreadMs } = answer;
  const positions = answer.positions
    ? new Map(answer.positions.map(({ channel, position }) => [channel, parsePosition(position)]))
    : parseStreamPosition(answer.position, channels);
  if (positions === undefined) throw new Error('the answer belongs to other channels');
  for (const [channel, after] of starts) {
    // the position before this answer's messages; without messages it is the answer's own position, except after `start`
    const isCurrent = after !== 'start' && !messages.some((message) => message.channel === channel);
    yield {
      type: 'subscribed',
      channel,
      position: formatPosition(isCurrent ? positions.get(channel)! : positionAt(after)),
      recovered: !gaps.some((gap) => gap.channel === channel),
      ended: ended.includes(channel),
    };
  }
  for (const { channel, reason } of gaps) {
    // The gap comes before this answer's messages, so it has the position from before the request. If entries of a log are lost,
    // it goes back to the node's position, or the next connection would get the same gap again.
    const start = positionAt(starts.get(channel) ?? 'now');
    const remaining = new Map<LogId, number>();
    for (const [log, s] of positions.get(channel)!) {
      const had = isLostName(log) ? s : start.get(log);
      if (had !== undefined) remaining.set(log, Math.min(s, had));
    }
    yield { type: 'gap', channel, reason, position: formatPosition(remaining) };
  }
  for (const message of messages) yield { type: 'message', ...message };
  yield* presence;
  for (const [channel, position] of positions) yield { type: 'position', channel, position: formatPosition(position) };
  if (next) yield { type: 'next', next, spreadMs };
}
