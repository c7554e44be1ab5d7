/** Warns operators of refused clients. Any client can cause these warnings, so their number is limited. */
import type { HalodError } from '../../../base/errors.js';
import { asksForRule } from '../../../core/clients/access/refusal-reason.js';
import { starHint } from '../../../wire/client/pattern-pages.js';
import { ANONYMOUS } from '../../../wire/entry/entry.js';
import type { Stats } from '../../process/stats.js';

const REFUSALS_MAX = 20;
const REFUSALS_WINDOW_MS = 60_000;
/** Every page with `halod/ai` asks for this channel and expects a refusal, to make sure that chats are private. */
const NOBODYS_CHAT = 'ai:%:chat:check';

export class ClientMistakes {
  readonly #stats: Stats;
  readonly #warn: (text: string) => void;
  #hasWarnedOfPattern = false;
  #windowStart = Number.NEGATIVE_INFINITY;
  #refusalsInWindow = 0;

  constructor(stats: Stats, warn: (text: string) => void) {
    this.#stats = stats;
    this.#warn = warn;
  }

  /** Called when a client is refused a channel that it wanted to read. `account` comes from `accountOf`. */
  readonly onRefusal = (account: string, channel: string, { code, message }: HalodError): void => {
    if (code === 'forbidden' && channel === NOBODYS_CHAT) return;
    this.#stats[code === 'too-many' ? 'refusedLimits' : 'refusedChannels']++;
    this.#warnOfRefusal(account, message);
  };

  /** Warns only if the node lacks a rule, because an app that refuses a publish knows it. */
  readonly onRefusedPublish = (user: string, message: string): void => {
    if (asksForRule(message) && !message.includes(NOBODYS_CHAT)) this.#warnOfRefusal(user, message);
  };

  #warnOfRefusal(account: string, message: string): void {
    const now = performance.now();
    if (now - this.#windowStart > REFUSALS_WINDOW_MS) {
      this.#windowStart = now;
      this.#refusalsInWindow = 0;
    }
    this.#refusalsInWindow++;
    if (this.#refusalsInWindow > REFUSALS_MAX) return;
    const rest = this.#refusalsInWindow === REFUSALS_MAX ? ' (further refusals of this minute are only counted)' : '';
    this.#warn(`refused ${describeAccount(account)}: ${message}${rest}`);
  }

  /** Warns of the first subscription to a name that looks like a pattern. */
  noteChannel(channel: string): void {
    if (this.#hasWarnedOfPattern || !channel.includes('*')) return;
    this.#hasWarnedOfPattern = true;
    this.#warn(starHint(channel));
  }
}

function describeAccount(account: string): string {
  if (account === '') return 'a backend';
  return account === ANONYMOUS ? 'an anonymous client' : `user ${JSON.stringify(account)}`;
}
