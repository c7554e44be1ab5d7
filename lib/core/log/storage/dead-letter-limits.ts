/**
 * How much of a group's dead-letter channel is kept. These limits are not part of a node's retention policy.
 */
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { HistoryLimits } from '../options.js';

export const DEAD_LETTER_LIMITS: HistoryLimits = { messages: 100_000, bytes: 32 * 1024 * 1024, ageMs: 7 * 86_400_000 };

/**
 * Whether the channel keeps at least `DEAD_LETTER_LIMITS`, given the pattern of the narrowest rule that matches it. As in
 * tokens, only a pattern that begins with `#` is taken to mean such channels.
 */
export function hasDeadLetterLimits(channel: string, pattern = '*'): boolean {
  return channel.startsWith(DEAD_LETTER_PREFIX) && !pattern.startsWith('#');
}
