/**
 * The extra cost of expensive requests, in messages. In the rate limits of users and addresses a message stands for
 * about 50 µs, so a user at the default limit of 1,000 a second takes about 5 % of a core, whatever it asks for.
 */
import { HalodError } from '../../../base/errors.js';
import type { PresenceResult } from '../../features/presence/types.js';

/** For unsubscribing while the owner reads the missed messages. The client never gets them, so it pays for no bytes. */
export const ABANDONED_READ_COST = 50;

/** Refuses a request that was admitted, but whose body or answer would exceed a rate limit. */
export class RateExceeded extends HalodError {}

export function rateError(): HalodError {
  const limits =
    '--user-message-rate, --user-byte-rate, or those of the address (in createNode: userMessageRate, userByteRate)';
  return new RateExceeded('too-many', `too many messages or bytes a second; the limits are ${limits}`);
}

/** Each listed member is described, sent between nodes, sorted and encoded. */
export function presenceCost({ members }: Pick<PresenceResult, 'members'>): number {
  return Math.floor(members.length / 20);
}
