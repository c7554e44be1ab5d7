/**
 * The answers of an app's `authorize` for one client. The node asks the app once for each channel and action, and again after a kick, at
 * a refresh and at a recheck. It does not remember refusals, because the user may become a member of the channel a moment later.
 */

import { HalodError, withSubcode } from '../../../base/errors.js';
import { isPromise } from '../../../base/is-promise.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import type { Action, Decisions } from '../../../core/delivery/grants.js';
import type { Revocation } from '../../../wire/peer/revocations.js';
import { errorOfHook } from './app-errors.js';
import { askEach } from './ask-each.js';
import type { AskedPattern, Authorize, Who } from './hooks.js';
import { PatternDecisions } from './pattern-decisions.js';
import type { InTurn } from './recheck-schedule.js';

export interface DecisionsPorts {
  readonly authorize: Authorize;
  lastRefreshOf(user: string): Revocation | undefined;
  warn(text: string): void;
}

const ACTIONS: readonly Action[] = ['subscribe', 'publish'];

export function decisionsOf({ grants }: Pick<ClientAccess, 'grants'>): AppDecisions | undefined {
  return grants.decisions as AppDecisions | undefined;
}

export class AppDecisions implements Decisions {
  #who: Who;
  readonly #ports: DecisionsPorts;
  /** When the app was asked about each channel that it has allowed. */
  readonly #allowedAt: Record<Action, Map<string, number>> = { subscribe: new Map(), publish: new Map() };
  /** Counts the calls of `onRefresh`. Of two concurrent refreshes, the one that has lost leaves the version as it is. */
  #refreshes = 0;
  /** The version of the user's last refresh that these decisions reflect, or that a connection is applying to them. */
  #knownVersion: number;
  #patterns: PatternDecisions | undefined;

  constructor(who: Who, ports: DecisionsPorts) {
    this.#who = who;
    this.#ports = ports;
    this.#knownVersion = this.#refreshVersion;
  }

  /** Separate decisions for the client's byte streams (`--socket`), in which `subscribe` stands for opening one. */
  forSockets(): AppDecisions {
    const { authorize } = this.#ports;
    return new AppDecisions(this.#who, { ...this.#ports, authorize: (who, _, name) => authorize(who, 'socket', name) });
  }

  /** Only for decisions that no other client shares. */
  setIdentity(who: Who): void {
    this.#who = who;
  }

  get patterns(): PatternDecisions {
    this.#patterns ??= new PatternDecisions(
      async (name, pattern) => (await this.#decide('subscribe', name, pattern)) !== undefined,
      this.#refreshedAt,
    );
    return this.#patterns;
  }

  allowedAt(action: Action, channel: string): number | undefined {
    return this.#allowedAt[action].get(channel);
  }

  get isOutdated(): boolean {
    return this.#refreshVersion > this.#knownVersion;
  }

  get #refreshVersion(): number {
    return this.#ports.lastRefreshOf(this.#who.user)?.version ?? 0;
  }

  get #refreshedAt(): number {
    return this.#ports.lastRefreshOf(this.#who.user)?.before ?? 0;
  }

  /** Asks the app, and records its decision for `allowedAt`. @throws HalodError if the app does not answer */
  async ask(action: Action, channel: string): Promise<void> {
    const allowed = this.#allowedAt[action];
    const allowedAt = await this.#decide(action, channel);
    allowed.delete(channel);
    if (allowedAt !== undefined) remember(allowed, channel, allowedAt, LIMITS.decisionsPerClient);
  }

  /** The caller must call `refresh` until that succeeds. The earlier answers apply until then. */
  onRefresh(): void {
    this.#refreshes++;
    this.#knownVersion = this.#refreshVersion;
  }

  /** For a request that has no connection yet, and so has missed a refresh. @throws HalodError if the app does not answer */
  async catchUp(): Promise<void> {
    while (this.isOutdated) {
      const version = this.#refreshVersion;
      // the request already has its turn
      await this.refresh((ask) => ask());
      this.#knownVersion = Math.max(this.#knownVersion, version);
    }
  }

  /** Once this has resolved, no earlier answer applies. @throws HalodError if the app has not answered everything */
  async refresh(inTurn: InTurn): Promise<void> {
    const refreshedAt = this.#refreshedAt;
    await this.#askAgain(inTurn);
    this.#patterns?.forgetChannels(refreshedAt);
  }

  /** @throws HalodError if the app has not answered everything */
  recheck(inTurn: InTurn): Promise<void> {
    this.#patterns?.recheckChannels(inTurn);
    return this.#askAgain(inTurn);
  }

  /** Asks about everything that the app has allowed. A permission stays if the app fails to decide about it. */
  #askAgain(inTurn: InTurn): Promise<void> {
    const aboutChannels = ACTIONS.flatMap((action) =>
      [...this.#allowedAt[action].keys()].map((channel) => () => this.#askAgainAbout(action, channel)),
    );
    return askEach([...aboutChannels, ...(this.#patterns?.questions ?? [])], inTurn);
  }

  async #askAgainAbout(action: Action, channel: string): Promise<void> {
    try {
      await this.ask(action, channel);
    } catch (error) {
      if ((error as HalodError).retry) throw error;
      this.#allowedAt[action].delete(channel);
    }
  }

  /** Resolves with the time of the question if the app allows it. Asks again if a refresh may have outdated the answer. */
  async #decide(action: Action, channel: string, pattern?: AskedPattern): Promise<number | undefined> {
    for (;;) {
      const [refreshes, version, askedAt] = [this.#refreshes, this.#refreshVersion, Date.now()];
      let allowsAll = false;
      const isAllowed = await this.#callAuthorize(action, channel, pattern && { allowAll: () => (allowsAll = true) });
      if (refreshes !== this.#refreshes || this.#refreshVersion > version) continue;
      if (allowsAll) pattern?.allowAll();
      return isAllowed ? askedAt : undefined;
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
      const failure = errorOfHook(
        `authorize for ${action} ${JSON.stringify(channel)}`,
        error,
        'forbidden',
        this.#ports.warn,
      );
      if (failure.retry || failure === error) throw failure;
      return false;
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
