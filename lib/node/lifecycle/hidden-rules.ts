/** Finds the rules of the option `channels` that never apply, because an earlier pattern matches all of their channels. */
import type { ChannelPatterns } from '../../config/options.js';
import { matches } from '../../wire/wildcards.js';

/** Returns a warning for each such rule. */
export function hiddenRules(patterns: ChannelPatterns): string[] {
  const rules = Object.entries(patterns);
  return rules.flatMap(([pattern, options], i) => {
    const earlier = rules.slice(0, i).find(([other]) => matches(other, pattern))?.[0];
    if (earlier === undefined || Object.keys(options).length === 0) return [];
    return `--channels: the rule for ${pattern} never applies, because ${earlier} comes first; put it before that`;
  });
}
