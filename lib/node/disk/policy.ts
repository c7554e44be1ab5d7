/** Converts between the options for retention and the policy that nodes exchange. */
import { createHash } from 'node:crypto';
import { type ParsedChannelOptions, readChannelPatterns } from '../../config/channel-rules.js';
import { OptionError } from '../../config/option-error.js';
import type { ChannelOptions, NodeOptions } from '../../config/options.js';
import { type ChannelRule, defaultBytesFor, type HistoryLimits } from '../../core/log/options.js';
import { overlaps, settingOf } from '../../wire/channel-settings.js';
import type { RetentionPolicy, RetentionRule } from '../../wire/peer/announcement.js';
import { matches } from '../../wire/wildcards.js';

export type RetentionOptions = Pick<NodeOptions, 'history' | 'historyBytes' | 'historyAgeMs' | 'channels'>;
/** The rules of `--channels`, followed by one for `*` with the node's default limits. */
type Rules = readonly RetentionRule[];
type RuleLimit = Exclude<keyof RetentionRule, 'pattern'>;

export const LIMIT_FLAGS = { messages: '--history', bytes: '--history-bytes', ageMs: '--history-age' } as const;
const LIMIT_OF_SETTING = {
  history: 'messages',
  historyBytes: 'bytes',
  historyAge: 'ageMs',
  keyAge: 'keyAgeMs',
} as const;
/** The highest value that `historyBytes` accepts. The limit that `defaultBytesFor` derives for a rule may be higher. */
const HISTORY_BYTES_MAX = 2 ** 30;

export function channelRules({ channels }: RetentionOptions): ChannelRule[] {
  return readChannelPatterns(channels).map(({ pattern, history, historyBytes, historyAge, presence }) => ({
    pattern,
    ...(history !== undefined && { messages: history }),
    ...(historyBytes !== undefined && { bytes: historyBytes }),
    ...(historyAge !== undefined && { ageMs: historyAge }),
    ...(presence !== undefined && { hasPresence: presence }),
  }));
}

/**
 * Each rule of a policy has all limits, including those that it takes from wider rules. Where these differ among its
 * channels, it has the longest, because a policy only tells other nodes how much they must keep at least.
 *
 * The digest must stay as it is, because other nodes and `retention.json` have it too.
 */
export function policyOf(options: RetentionOptions): RetentionPolicy & { readonly rules: Rules } {
  const { history, historyBytes, historyAgeMs, channels } = options;
  const defaults: HistoryLimits = { messages: history, bytes: historyBytes, ageMs: historyAgeMs };
  const given = readChannelPatterns(channels);
  let isExact = true;
  const completed = given.map(({ pattern }, i) => {
    const candidates = given.slice(i);
    const longest = (name: 'history' | 'historyBytes' | 'historyAge' | 'keyAge', otherwise: number): number => {
      const values = valuesWithin(pattern, candidates, name).map((value) => value ?? otherwise);
      isExact &&= new Set(values).size === 1;
      return Math.max(...values);
    };
    const messages = longest('history', history);
    const bytes = longest('historyBytes', defaultBytesFor(messages, defaults));
    const limits = { messages, bytes, ageMs: longest('historyAge', historyAgeMs) };
    const keyAgeMs = longest('keyAge', Number.POSITIVE_INFINITY);
    return { pattern, limits, keyAgeMs: Number.isFinite(keyAgeMs) ? keyAgeMs : null };
  });
  const digested = completed.map(({ pattern, limits }) => ({
    pattern,
    history: limits,
    hasPresence: settingOf(given, pattern, 'presence') ?? true,
  }));
  // different options can have the same longest limits
  const details = isExact ? [] : [channelRules(options)];
  const text = JSON.stringify([history, historyBytes, historyAgeMs, digested, ...details]);
  return {
    digest: createHash('sha256').update(text).digest('base64url'),
    rules: [
      ...completed.map(({ pattern, limits, keyAgeMs }) => ({ pattern, ...limits, keyAgeMs })),
      { pattern: '*', ...defaults, keyAgeMs: null },
    ],
  };
}

/** The values that a setting may have in the channels of the pattern. Undefined stands for the node's default. */
function valuesWithin<Name extends keyof ParsedChannelOptions>(
  pattern: string,
  rules: readonly ParsedChannelOptions[],
  name: Name,
): (ParsedChannelOptions[Name] | undefined)[] {
  const setting = rules.filter((rule) => rule[name] !== undefined);
  return [...rulesFor(pattern, setting).map((rule) => rule[name]), settingOf(setting, pattern, name)];
}

/**
 * Refuses a rule that would newly take a shorter limit from an unchanged wider rule, because that deletes stored data although
 * no limit was lowered. In 1.0.0, rules took nothing from each other. `before` are the rules of the previous process.
 * @throws OptionError
 */
export function checkInheritedLimits(options: RetentionOptions, before: Rules): void {
  const given = readChannelPatterns(options.channels);
  const { rules } = policyOf(options);
  for (const [name, limit] of Object.entries(LIMIT_OF_SETTING) as [keyof typeof LIMIT_OF_SETTING, RuleLimit][]) {
    const limitsIn = (all: Rules): Map<string, number> =>
      new Map(all.slice(0, -1).map((rule) => [rule.pattern, rule[limit] ?? Number.POSITIVE_INFINITY]));
    const [earlier, present] = [limitsIn(before), limitsIn(rules)];
    for (const { pattern } of given) {
      const wider = given.find((rule) => rule[name] !== undefined && matches(rule.pattern, pattern));
      const isWiderUnchanged = wider !== undefined && present.get(wider.pattern) === earlier.get(wider.pattern);
      if (isWiderUnchanged && present.get(pattern)! < (earlier.get(pattern) ?? 0))
        throw new OptionError(
          'channels',
          `the channel rule "${pattern}" would now take a shorter ${name} from the rule "${wider.pattern}", which deletes stored data; set ${name} in "${pattern}" itself`,
        );
    }
  }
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
  const ownRules = readChannelPatterns(channels);
  const merged = new Map<string, ChannelOptions>();
  for (const { pattern } of all.flatMap((rules) => rules.slice(0, -1))) {
    const applying = all.flatMap((rules) => rulesFor(pattern, rules));
    const { keyAgeMs, ...limits } = longestOf(applying);
    const ownRule = ownRules.find((rule) => rule.pattern === pattern);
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
  const longest = (name: RuleLimit): number => Math.max(...rules.map((rule) => rule[name] ?? Number.POSITIVE_INFINITY));
  return {
    history: longest('messages'),
    historyBytes: Math.min(longest('bytes'), HISTORY_BYTES_MAX),
    historyAgeMs: longest('ageMs'),
    keyAgeMs: longest('keyAgeMs'),
  };
}

/** The rules that may apply to a channel of the pattern. Those after the first rule that covers all of it never do. */
function rulesFor<R extends { readonly pattern: string }>(pattern: string, rules: readonly R[]): R[] {
  const covering = rules.findIndex((rule) => matches(rule.pattern, pattern));
  return (covering < 0 ? rules : rules.slice(0, covering + 1)).filter((rule) => overlaps(rule.pattern, pattern));
}
