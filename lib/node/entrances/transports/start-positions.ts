/** Applies `after` in the URL of a WebSocket to each of the channels in the URL. */

import { HalodError } from '../../../base/errors.js';
import type { After } from '../../../wire/messages.js';
import { isStartWord } from '../../../wire/position/after.js';
import { formatPosition } from '../../../wire/position/position.js';
import { parseStreamPosition } from '../../../wire/position/stream-position.js';

/**
 * Returns a function that says where a channel starts. A word such as `now` applies to all channels, and the position of a stream
 * has a part for each. A message's position is refused if there are several channels, because it does not name its channel.
 * @throws HalodError `bad-position`
 */
export function startPositionsOf(after: After, channels: readonly string[]): (channel: string) => After {
  if (isStartWord(after) || channels.length === 0) return () => after;
  const all = [...new Set(channels)];
  const positions = parseStreamPosition(after, all);
  if (positions !== undefined) return (channel) => formatPosition(positions.get(channel)!);
  // only the position of a stream of several channels begins with `1!`
  const reason = after.startsWith('1!')
    ? 'belongs to other channels than these'
    : 'is for one channel, not for several';
  throw new HalodError('bad-position', `the position ${reason}: ${all.join(', ')}`.slice(0, 200));
}
