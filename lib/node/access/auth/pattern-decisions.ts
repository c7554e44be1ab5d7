/**
 * What an app allows one client that reads patterns. An app that is unaware of patterns may allow `room:*` as if it
 * were one channel. So unless the app calls `allowAll`, it is also asked about each channel that the pattern yields.
 */
import type { HalodError } from '../../../base/errors.js';
import { remember } from '../../../base/remember.js';
import type { AskedPattern } from './hooks.js';
import type { InTurn } from './recheck-schedule.js';

/** After a refusal or a failure, the app is not asked again for this long, or each message of a busy channel would cause a call. */
const PAUSE_MS = 5_000;
const PATTERNS_MAX = 128;
const CHANNELS_MAX = 10_000;
const NEVER = Number.POSITIVE_INFINITY;

type Ask = (name: string, pattern?: AskedPattern) => Promise<boolean>;

interface ChannelDecision {
  readonly isAllowed: boolean;
  askAgainAt: number;
}

export class PatternDecisions {
  /** The app was asked no earlier than this, in milliseconds since 1970. */
  readonly since = Date.now();
  readonly #ask: Ask;
  /** Has only the patterns that the app has allowed. */
  readonly #allowsAllByPattern = new Map<string, boolean>();
  readonly #channels = new Map<string, ChannelDecision>();
  #refreshedAt: number;
  /** Set from the first recheck on. */
  #inTurn: InTurn | undefined;

  constructor(ask: Ask, refreshedAt: number) {
    this.#ask = ask;
    this.#refreshedAt = refreshedAt;
  }

  /** The time of the user's last refresh that all answers follow; 0 if there was none. */
  get refreshedAt(): number {
    return this.#refreshedAt;
  }

  /** For each allowed pattern, a function that asks the app again. It rejects, and changes nothing, if the app fails. */
  get questions(): (() => Promise<unknown>)[] {
    return [...this.#allowsAllByPattern.keys()].map((match) => async () => {
      try {
        await this.#askAboutPattern(match);
      } catch (error) {
        if ((error as HalodError).retry) throw error;
        this.#allowsAllByPattern.delete(match);
      }
    });
  }

  forgetChannels(refreshedAt: number): void {
    this.#channels.clear();
    this.#refreshedAt = Math.max(this.#refreshedAt, refreshedAt);
  }

  /** A pattern may yield thousands of channels, so the app is asked about each only before its next message. */
  recheckChannels(inTurn: InTurn): void {
    this.#inTurn = inTurn;
    for (const decision of this.#channels.values()) decision.askAgainAt = 0;
  }

  /** `some`: the app decides about each channel. @throws HalodError if the app does not answer */
  async aboutPattern(match: string): Promise<'all' | 'some' | 'none'> {
    if (!this.#allowsAllByPattern.has(match)) await this.#askAboutPattern(match);
    if (!this.#allowsAllByPattern.has(match)) return 'none';
    return this.#allowsAllByPattern.get(match) ? 'all' : 'some';
  }

  /** @throws HalodError if the app does not answer, unless it has allowed the channel before */
  async allowsChannel(channel: string): Promise<boolean> {
    let known = this.#channels.get(channel);
    if (known === undefined || performance.now() >= known.askAgainAt)
      known = await (known?.isAllowed ? this.#recheckChannel(channel) : this.#askAboutChannel(channel));
    // deleting first makes the channel the last one to be evicted
    this.#channels.delete(channel);
    remember(this.#channels, channel, known, CHANNELS_MAX);
    return known.isAllowed;
  }

  async #askAboutPattern(match: string): Promise<void> {
    let allowsAll = false;
    const isAllowed = await this.#ask(match, { allowAll: () => (allowsAll = true) });
    this.#allowsAllByPattern.delete(match);
    if (isAllowed) remember(this.#allowsAllByPattern, match, allowsAll, PATTERNS_MAX);
  }

  async #askAboutChannel(channel: string): Promise<ChannelDecision> {
    const isAllowed = await this.#ask(channel);
    return { isAllowed, askAgainAt: isAllowed ? NEVER : performance.now() + PAUSE_MS };
  }

  async #recheckChannel(channel: string): Promise<ChannelDecision> {
    try {
      return await this.#inTurn!(() => this.#askAboutChannel(channel));
    } catch (error) {
      // a refresh may have removed the earlier answer meanwhile
      if (!(error as HalodError).retry || !this.#channels.get(channel)?.isAllowed) throw error;
      return { isAllowed: true, askAgainAt: performance.now() + PAUSE_MS };
    }
  }
}
