/**
 * The limits that apply to each channel: the longest of this node's own and those of the other members. What one node removes
 * is also removed from its copies (gone.ts), so otherwise one node with a wrong option would trim the history on all nodes.
 */

import { settingOf } from '../../../wire/channel-settings.js';
import type { RetentionRule } from '../../../wire/peer/announcement.js';
import { matches } from '../../../wire/wildcards.js';
import { assert } from '../../runtime/errors.js';
import { type ChannelsOptions, type HistoryLimits, historyLimitsOf, longestAgeMs } from '../options.js';
import { builtInLimitsOf, replacesBuiltInLimits, streamLimitsOf } from './built-in-limits.js';

/**
 * While the limits of some members are unknown, this node guesses: it multiplies the known limits by the first factor, and so keeps
 * everything. Whenever memory fills up, the next factor applies, because eviction would also remove messages within the known limits.
 */
const FACTORS_IF_UNKNOWN = [2 ** 25, 256, 32, 8, 4, 2, 1];

export interface KeptLimits extends HistoryLimits {
  /** How long messages are kept. It exceeds `ageMs` only while some limits are unknown. When an id may be reused still follows from `ageMs`. */
  readonly keptMs: number;
}

export interface OtherLimits {
  /** The rules of each member whose rules differ from this node's. */
  readonly rules: readonly (readonly RetentionRule[])[];
  /** There may be longer limits than these. */
  readonly hasUnknown: boolean;
}

export class LongestLimits {
  readonly #options: ChannelsOptions;
  #others: OtherLimits = { rules: [], hasUnknown: false };
  /** Invariant: never empty. The first one applies. */
  #factors: readonly number[] = [1];
  /** Channels with the same limits share one object. */
  readonly #shared = new Map<string | HistoryLimits, KeptLimits>();
  #shortestKeptMs = Number.POSITIVE_INFINITY;

  constructor(options: ChannelsOptions) {
    this.#options = options;
  }

  setOthers(others: OtherLimits): void {
    if (others.hasUnknown !== this.#others.hasUnknown) this.#factors = others.hasUnknown ? FACTORS_IF_UNKNOWN : [1];
    this.#others = others;
    this.#shared.clear();
  }

  /** More is kept than any known limit asks for. */
  get isGuessing(): boolean {
    return this.#factors.length > 1;
  }

  lowerGuess(): void {
    assert(this.isGuessing, 'limits are not lowered below the known ones');
    this.#factors = this.#factors.slice(1);
    this.#shared.clear();
  }

  of(channel: string, isStream = false): KeptLimits {
    const known = this.knownOf(channel, isStream);
    const { messages, bytes, ageMs } = known;
    const key = known === this.#options.history ? known : `${messages} ${bytes} ${ageMs}`;
    let limits = this.#shared.get(key);
    if (limits === undefined) {
      const factor = this.#factors[0]!;
      // with the + 1, a limit of 0 messages grows too
      limits = { messages: (messages + 1) * factor - 1, bytes: bytes * factor, ageMs, keptMs: ageMs * factor };
      this.#shared.set(key, limits);
      this.#shortestKeptMs = Math.min(this.#shortestKeptMs, limits.keptMs);
    }
    return limits;
  }

  /** The longest limits that any member is known to have for the channel, without the guess for unknown ones. */
  knownOf(channel: string, isStream = false): HistoryLimits {
    const longer: HistoryLimits[] = this.#rulesOf(channel);
    const builtIn = builtInLimitsOf(channel);
    if (builtIn !== undefined && this.#patternsOf(channel).some((pattern) => !replacesBuiltInLimits(pattern)))
      longer.push(builtIn);
    if (isStream) longer.push(...this.#streamLimitsOf(channel));
    let limits = historyLimitsOf(this.#options, channel);
    for (const { messages, bytes, ageMs } of longer)
      limits = {
        messages: Math.max(limits.messages, messages),
        bytes: Math.max(limits.bytes, bytes),
        ageMs: Math.max(limits.ageMs, ageMs),
      };
    return limits;
  }

  /** Returns infinity if the channel's keys do not expire. `ownMs` is this node's `keyAge` for the channel. */
  keyAgeMsOf(channel: string, ownMs: number): number {
    if (this.#others.hasUnknown) return Number.POSITIVE_INFINITY;
    return Math.max(ownMs, ...this.#rulesOf(channel).map(({ keyAgeMs }) => keyAgeMs ?? Number.POSITIVE_INFINITY));
  }

  /** The lowest `keptMs` that `of` has ever returned. */
  get shortestKeptMs(): number {
    return this.#shortestKeptMs;
  }

  /** How long any channel keeps a message, at most, apart from those with built-in limits. */
  get longestAgeMs(): number {
    return this.#others.rules.flat().reduce((ms, { ageMs }) => Math.max(ms, ageMs), longestAgeMs(this.#options));
  }

  /** The pattern of each member's narrowest rule for the channel. */
  #patternsOf(channel: string): string[] {
    const own = settingOf(this.#options.rules, channel, 'pattern') ?? '*';
    return [own, ...this.#rulesOf(channel).map(({ pattern }) => pattern)];
  }

  /** What each member keeps of a stream. Of other members, a limit counts as set by a rule if it is not their default. */
  #streamLimitsOf(channel: string): HistoryLimits[] {
    const { rules } = this.#options;
    const own = streamLimitsOf((limit) => settingOf(rules, channel, limit) !== undefined);
    const defaults = this.#others.rules.map((ofMember) => ofMember.at(-1)!);
    const others = this.#rulesOf(channel).map((rule, i) =>
      streamLimitsOf((limit) => rule[limit] !== defaults[i]![limit]),
    );
    return [own, ...others];
  }

  /** The rule of each other member for the channel. Every list ends with a rule for all channels. */
  #rulesOf(channel: string): RetentionRule[] {
    return this.#others.rules.map((rules) => rules.find(({ pattern }) => matches(pattern, channel))!);
  }
}

function isAnyLonger(a: KeptLimits, b: KeptLimits): boolean {
  return a.messages > b.messages || a.bytes > b.bytes || a.keptMs > b.keptMs;
}

export function longerOf(a: KeptLimits, b: KeptLimits): KeptLimits {
  if (!isAnyLonger(a, b)) return b;
  if (!isAnyLonger(b, a)) return a;
  const longer = (name: keyof KeptLimits): number => Math.max(a[name], b[name]);
  return { messages: longer('messages'), bytes: longer('bytes'), ageMs: longer('ageMs'), keptMs: longer('keptMs') };
}
