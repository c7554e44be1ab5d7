/** The channels that belong to a group of workers. */
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';

export { GROUP_PREFIX } from '../../../wire/client/groups.js';

/** Messages that keep failing are published to this channel, which apps can read. */
export function deadLetterChannelOf(group: string): string {
  return `#failed:${group}`;
}

/** @throws HalodError `bad-request` */
export function checkGroupName(name: string): void {
  if (/^\w[\w.:-]*$/.test(name) && name.length <= LIMITS.groupNameBytesMax) return;
  const rule = `up to ${LIMITS.groupNameBytesMax} letters, digits and the signs _ . : -`;
  throw new HalodError('bad-request', `the name of a group has ${rule}, and begins with a letter or a digit`);
}
