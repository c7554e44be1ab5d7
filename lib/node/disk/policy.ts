/** Converts between the options for retention and the policy that nodes exchange. */
import { createHash } from 'node:crypto';
import { readChannelPatterns } from '../../config/channel-rules.js';
import type { ChannelOptions, NodeOptions } from '../../config/options.js';
import type { ChannelRule } from '../../core/log/options.js';
import type { RetentionPolicy, RetentionRule } from '../../wire/peer/announcement.js';
import { matches } from '../../wire/wildcards.js';

export type RetentionOptions = Pick<NodeOptions, 'history' | 'historyBytes' | 'historyAgeMs' | 'channels'>;
/** The rules of `--channels`, followed by one for `*` with the node's default limits. */
type Rules = readonly RetentionRule[];

export const LIMIT_FLAGS = { messages: '--history', bytes: '--history-bytes', ageMs: '--history-age' } as const;
/** The highest value that `historyBytes` accepts. The limit that `channelRules` derives for a rule may be higher. */
const HISTORY_BYTES_MAX = 2 ** 30;

/** If a rule keeps more messages than `history` but does not set `historyBytes`, its limit in bytes grows in proportion. */
export function channelRules({ channels, history, historyBytes, historyAgeMs }: RetentionOptions): ChannelRule[] {
  return readChannelPatterns(channels).map((rule) => {
    const messages = rule.history ?? history;
    const bytes = rule.historyBytes ?? Math.max(historyBytes, Math.ceil((historyBytes / history) * messages));
    const limits = { messages, bytes, ageMs: rule.historyAge ?? historyAgeMs };
    return { pattern: rule.pattern, history: limits, hasPresence: rule.presence ?? true };
  });
}

/** The digest must stay as it is, because other nodes and `retention.json` have it too. */
export function policyOf(options: RetentionOptions): RetentionPolicy & { readonly rules: Rules } {
  const { history, historyBytes, historyAgeMs, channels } = options;
  const rules = channelRules(options);
  const limits = JSON.stringify([history, historyBytes, historyAgeMs, rules]);
  const keyAges = readChannelPatterns(channels).map(({ keyAge }) => keyAge ?? null);
  return {
    digest: createHash('sha256').update(limits).digest('base64url'),
    rules: [
      ...rules.map((rule, i) => ({ pattern: rule.pattern, ...rule.history, keyAgeMs: keyAges[i]! })),
      { pattern: '*', messages: history, bytes: historyBytes, ageMs: historyAgeMs, keyAgeMs: null },
    ],
  };
}

/** The flags in which two policies differ. There are none if the rules of either are unknown. */
export function differingFlags(a: RetentionPolicy, b: RetentionPolicy): string[] {
  if (a.rules === null || b.rules === null) return [];
  const [defaultsA, defaultsB] = [a.rules.at(-1)!, b.rules.at(-1)!];
  const names = (['messages', 'bytes', 'ageMs'] as const).filter((name) => defaultsA[name] !== defaultsB[name]);
  const haveSameRules = JSON.stringify(a.rules.slice(0, -1)) === JSON.stringify(b.rules.slice(0, -1));
  // the digest also covers the `presence` of each rule
  const channelsDiffer = !haveSameRules || (names.length === 0 && a.digest !== b.digest);
  return [...names.map((name) => LIMIT_FLAGS[name]), ...(channelsDiffer ? ['--channels'] : [])];
}

/** Options with which every channel keeps at least as much as with `own`, and as with each of the `others`. */
export function longestOptions(own: RetentionOptions, others: readonly Rules[]): RetentionOptions {
  const { history, historyBytes, historyAgeMs, channels } = own;
  if (others.length === 0) return { history, historyBytes, historyAgeMs, channels };
  const all = [policyOf(own).rules, ...others];
  const merged = new Map<string, ChannelOptions>();
  for (const { pattern } of all.flatMap((rules) => rules.slice(0, -1))) {
    const applying = all.flatMap((rules) => rulesFor(pattern, rules));
    const { keyAgeMs, ...limits } = longestOf(applying);
    const ownRule = readChannelPatterns(channels).find((candidate) => matches(candidate.pattern, pattern));
    merged.set(pattern, {
      ...limits,
      ...(keyAgeMs < Number.POSITIVE_INFINITY && { keyAge: `${keyAgeMs}ms` }),
      ...(ownRule?.keys !== undefined && { keys: ownRule.keys }),
      ...(ownRule?.presence !== undefined && { presence: ownRule.presence }),
    });
  }
  const { keyAgeMs: _, ...limits } = longestOf(all.map((rules) => rules.at(-1)!));
  return { ...limits, channels: Object.fromEntries(merged) };
}

function longestOf(rules: Rules): Omit<RetentionOptions, 'channels'> & { readonly keyAgeMs: number } {
  const longest = (name: Exclude<keyof RetentionRule, 'pattern'>): number =>
    Math.max(...rules.map((rule) => rule[name] ?? Number.POSITIVE_INFINITY));
  return {
    history: longest('messages'),
    historyBytes: Math.min(longest('bytes'), HISTORY_BYTES_MAX),
    historyAgeMs: longest('ageMs'),
    keyAgeMs: longest('keyAgeMs'),
  };
}

/** The rules that may apply to a channel of the pattern. Those after the first rule that covers all of it never do. */
function rulesFor(pattern: string, rules: Rules): Rules {
  const covering = rules.findIndex((rule) => matches(rule.pattern, pattern));
  const [prefix] = pattern.split('*') as [string];
  return rules.slice(0, covering + 1).filter((rule) => {
    const [rulePrefix] = rule.pattern.split('*') as [string];
    return prefix.startsWith(rulePrefix) || rulePrefix.startsWith(prefix);
  });
}
