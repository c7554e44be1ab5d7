/** Checks the name of a group, and the channels that a caller expects it to read. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { checkChannel } from '../../../wire/names.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { isOfSource } from '../../delivery/grants.js';
import { keyOfChoice } from '../../log/storage/work/hold-merge.js';

/** @throws HalodError `bad-request` */
export function checkGroupName(name: string): void {
  if (/^\w[\w.:-]*$/.test(name) && name.length <= LIMITS.groupNameBytesMax) return;
  const rule = `up to ${LIMITS.groupNameBytesMax} letters, digits and the signs _ . : -`;
  throw new HalodError('bad-request', `the name of a group has ${rule}, and begins with a letter or a digit`);
}

/** @throws HalodError */
export function checkChoice({ names, isLiteral }: ChannelChoice): void {
  if (names.length === 0 || names.length > (isLiteral ? LIMITS.groupChannelsMax : 1))
    throw new HalodError('bad-request', `a group reads one pattern, or 1 to ${LIMITS.groupChannelsMax} channels`);
  for (const name of names) {
    checkChannel(name);
    if (isOfSource(name)) throw new HalodError('forbidden', `only the nodes use the channel ${name}`);
  }
}

/** Returns an error if the group does not read the channels that the caller expects. Their order does not matter. */
export function mismatchOf(group: string, actual: ChannelChoice, expected: ChannelChoice): HalodError | null {
  if (keyOfChoice(actual) === keyOfChoice(expected)) return null;
  const [first, ...more] = actual.names;
  const reads = more.length === 0 ? first : `${first} and ${more.length} more`;
  return new HalodError(
    'exists',
    `the group ${group} reads other channels (${reads}); add a second group for further channels, because deleting this one discards its waiting jobs`,
  );
}

export function notFound(group: string): HalodError {
  return new HalodError('not-found', `there is no group ${group}; create it with PUT /v1/groups/${group}`);
}
