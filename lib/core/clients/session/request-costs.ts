/**
 * What requests cost beyond the one message that each counts as in the limits of its user and address. A message stands for about
 * 50 µs, so a user at the default limit of 1,000 a second takes about 5 % of a core, whatever it asks for.
 */
import { HalodError } from '../../../base/errors.js';
import type { PresenceResult } from '../../features/presence/types.js';

/** A read of missed messages at the owner whose answer the client does not wait for, and whose bytes it is never charged. */
export const ABANDONED_READ_COST = 50;

/** The error for a request of a client whose user or address is in debt. */
export function rateError(): HalodError {
  const limits = '--user-message-rate, --user-byte-rate, or those of the address';
  return new HalodError('too-many', `too many messages or bytes a second; the limits are ${limits}`);
}

/** Each listed member is described, sent between nodes, sorted and encoded. */
export function presenceCost({ members }: Pick<PresenceResult, 'members'>): number {
  return Math.floor(members.length / 20);
}
