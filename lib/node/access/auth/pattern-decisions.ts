/**
 * What an app allows one client that reads patterns. An app that is unaware of patterns may allow `room:*` as if it
 * were one channel. So unless the app calls `allowAll`, it is also asked about each channel that the pattern yields.
 */
import { remember } from '../../../base/remember.js';
import type { AskedPattern } from './hooks.js';

/** A refusal is kept briefly, or each message of a busy channel would cause a call to the app. */
const REFUSAL_CACHE_MS = 5_000;
const PATTERNS_MAX = 128;
const CHANNELS_MAX = 10_000;

type Ask = (name: string, pattern?: AskedPattern) => Promise<boolean>;

export class PatternDecisions {
  /** The app was asked no earlier than this, in milliseconds since 1970. */
  readonly since = Date.now();
  readonly #ask: Ask;
  /** Has only the patterns that the app has allowed. */
  readonly #allowsAllByPattern = new Map<string, boolean>();
  readonly #channels = new Map<string, { readonly isAllowed: boolean; readonly decidedAt: number }>();

  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /** `some`: the app decides about each channel. @throws HalodError if the app does not answer */
  async aboutPattern(match: string): Promise<'all' | 'some' | 'none'> {
    let allowsAll = this.#allowsAllByPattern.get(match);
    if (allowsAll === undefined) {
      allowsAll = false;
      if (!(await this.#ask(match, { allowAll: () => (allowsAll = true) }))) return 'none';
      remember(this.#allowsAllByPattern, match, allowsAll, PATTERNS_MAX);
    }
    return allowsAll ? 'all' : 'some';
  }

  /** @throws HalodError if the app does not answer */
  async allowsChannel(channel: string): Promise<boolean> {
    let known = this.#channels.get(channel);
    if (known === undefined || (!known.isAllowed && performance.now() > known.decidedAt + REFUSAL_CACHE_MS))
      known = { isAllowed: await this.#ask(channel), decidedAt: performance.now() };
    // deleting first makes the channel the last one to be evicted
    this.#channels.delete(channel);
    remember(this.#channels, channel, known, CHANNELS_MAX);
    return known.isAllowed;
  }
}
