/** The channels that belong to a group of workers. */
import { HalodError } from '../../wire/errors.js';
import { LIMITS } from '../../wire/limits.js';
import { SOURCE_PREFIX } from '../session/grants.js';

/** Begins the channels whose keys are the settings and the progress of groups. Like those of sources, they are only for nodes. */
export const GROUP_PREFIX = `${SOURCE_PREFIX}group:`;

/** Messages that keep failing are published to this channel, which apps can read. */
export function setAsideChannelOf(group: string): string {
  return `#failed:${group}`;
}

/** @throws HalodError `bad-request` */
export function checkGroupName(name: string): void {
  if (/^\w[\w.:-]*$/.test(name) && name.length <= LIMITS.groupNameBytesMax) return;
  const rule = `up to ${LIMITS.groupNameBytesMax} letters, digits and the signs _ . : -`;
  throw new HalodError('bad-request', `the name of a group has ${rule}, and begins with a letter or a digit`);
}
