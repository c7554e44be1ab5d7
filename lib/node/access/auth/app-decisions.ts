/**
 * The answers of an app's `authorize` for one client. The node asks the app once for each channel and action, and again after a kick or a
 * refresh. It does not remember refusals, because the user may become a member of the channel a moment later.
 */

import { HalodError, withSubcode } from '../../../base/errors.js';
import { isPromise } from '../../../base/is-promise.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { textOfThrown } from '../../../base/thrown.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { Action, Decisions } from '../../../core/delivery/grants.js';
import type { AskedPattern, Authorize, Who } from './hooks.js';
import { PatternDecisions } from './pattern-decisions.js';

export interface DecisionsPorts {
  readonly authorize: Authorize;
  warn(text: string): void;
}

const RETRY_DELAY_MS = 500;
const TRIES_MAX = 3;

export class AppDecisions implements Decisions {
  readonly #who: Who;
  readonly #ports: DecisionsPorts;
  /** When the app was asked about each channel that it has allowed. */
  readonly #allowedAt: Record<Action, Map<string, number>> = { subscribe: new Map(), publish: new Map() };
  /** Counts refreshes. If one happens while the app is being asked, the answer may be stale, and `ask` asks again. */
  #refreshes = 0;
  #patterns: PatternDecisions | undefined;

  constructor(who: Who, ports: DecisionsPorts) {
    this.#who = who;
    this.#ports = ports;
  }

  /** Separate decisions for the client's byte streams (`--socket`), in which `subscribe` stands for opening one. */
  forSockets(): AppDecisions {
    const { authorize, warn } = this.#ports;
    return new AppDecisions(this.#who, { authorize: (who, _, name) => authorize(who, 'socket', name), warn });
  }

  get patterns(): PatternDecisions {
    this.#patterns ??= new PatternDecisions((name, pattern) => this.#callAuthorize('subscribe', name, pattern));
    return this.#patterns;
  }

  forgetPatterns(): void {
    this.#patterns = undefined;
  }

  allowedAt(action: Action, channel: string): number | undefined {
    return this.#allowedAt[action].get(channel);
  }

  get firstAskedAt(): number {
    const { subscribe, publish } = this.#allowedAt;
    return Math.min(...subscribe.values(), ...publish.values());
  }

  /** Asks the app, and records its decision for `allowedAt`. @throws HalodError if the app does not answer */
  async ask(action: Action, channel: string): Promise<void> {
    const allowed = this.#allowedAt[action];
    for (;;) {
      const refreshes = this.#refreshes;
      const askedAt = Date.now();
      const isAllowed = await this.#callAuthorize(action, channel);
      if (refreshes !== this.#refreshes) continue;
      allowed.delete(channel);
      if (isAllowed) remember(allowed, channel, askedAt, LIMITS.decisionsPerClient);
      return;
    }
  }

  /** Asks again about all subscriptions now, and about publishing at the next publish to each channel. */
  async refresh(): Promise<void> {
    this.#refreshes++;
    this.forgetPatterns();
    this.#allowedAt.publish.clear();
    await Promise.all([...this.#allowedAt.subscribe.keys()].map((channel) => this.#askWithRetries(channel)));
  }

  /** Retries for a while, so that an app whose database is briefly unavailable does not lose its readers. Then it withdraws the permission. */
  async #askWithRetries(channel: string): Promise<void> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.ask('subscribe', channel);
      } catch {
        if (tries === TRIES_MAX) return void this.#allowedAt.subscribe.delete(channel);
        await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
      }
    }
  }

  async #callAuthorize(action: Action, channel: string, pattern?: AskedPattern): Promise<boolean> {
    try {
      const patternIfAny = pattern === undefined ? [] : [pattern];
      const answer: unknown = await withTimeout(this.#ports.authorize(this.#who, action, channel, ...patternIfAny));
      if (answer && answer !== true)
        this.#ports.warn(
          `authorize returned a value of type ${typeof answer}, which denies access; only true allows it`,
        );
      return answer === true;
    } catch (error) {
      if (error instanceof HalodError) throw error;
      this.#ports.warn(`authorize failed for ${action} ${JSON.stringify(channel)}: ${textOfThrown(error)}`);
      throw new HalodError('unavailable', 'the application could not decide; try again');
    }
  }
}

/** @throws HalodError `timeout` */
export async function withTimeout<T>(answer: T | Promise<T>): Promise<T> {
  // database libraries return objects with `then` that are not instances of Promise
  if (!isPromise(answer)) return answer;
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    const giveUp = (): void =>
      reject(withSubcode('app-timeout', new HalodError('timeout', 'the application did not answer')));
    timer = setTimeout(giveUp, TIMEOUTS.appAnswerMs);
  });
  return Promise.race([answer, timeout]).finally(() => clearTimeout(timer));
}
