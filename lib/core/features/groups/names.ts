/** The channels that belong to a group of workers. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import { SOURCE_PREFIX } from '../../../wire/names.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';

export { GROUP_PREFIX } from '../../../wire/client/groups.js';

export const RETRY_PREFIX = `${SOURCE_PREFIX}retry:`;

/** Messages that keep failing are published to this channel, which apps can read. */
export function deadLetterChannelOf(group: string): string {
  return DEAD_LETTER_PREFIX + group;
}

/** Dead letters wait in this channel to be run again (dead-letter-retry.ts). */
export function retryChannelOf(group: string): string {
  return RETRY_PREFIX + group;
}

/** All that a group reads, given the channels that it was created for. */
export function withRetryChannel(group: string, choice: ChannelChoice): ChannelChoice {
  return { ...choice, also: retryChannelOf(group) };
}

/** @throws HalodError `bad-request` */
export function checkGroupName(name: string): void {
  if (/^\w[\w.:-]*$/.test(name) && name.length <= LIMITS.groupNameBytesMax) return;
  const rule = `up to ${LIMITS.groupNameBytesMax} letters, digits and the signs _ . : -`;
  throw new HalodError('bad-request', `the name of a group has ${rule}, and begins with a letter or a digit`);
}

/** Returns an error if the group does not read the channels that the caller expects. Their order does not matter. */
export function mismatchOf(group: string, actual: ChannelChoice, expected: ChannelChoice): HalodError | null {
  const keyOf = ({ isLiteral, names }: ChannelChoice): string => [isLiteral, ...names.toSorted()].join('\n');
  if (keyOf(actual) === keyOf(expected)) return null;
  const [first, ...more] = actual.names;
  const reads = more.length === 0 ? first : `${first} and ${more.length} more`;
  return new HalodError(
    'exists',
    `the group ${group} reads other channels (${reads}); use another name, or delete it first`,
  );
}
