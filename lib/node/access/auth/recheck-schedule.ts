/**
 * Decides when the app is asked again about connected clients: after a `refresh`, and every `recheckEvery`. While the app
 * fails, its earlier answers stay in force.
 */
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Grants } from '../../../core/delivery/grants.js';
import type { HookCalls } from './hook-calls.js';

/** Runs one call to the app, once the limit on concurrent calls has room for it. */
export type InTurn = <T>(ask: () => Promise<T>) => Promise<T>;

/** A connection or a socket. */
export interface RecheckedClient {
  readonly user: string;
  isGone(): boolean;
  /** Asks the app everything that it has decided about the client, and applies the answers that it gets. It must not reject. */
  recheck(inTurn: InTurn): Promise<void>;
}

/** The clients are divided into groups, which take turns. With the default of 15 minutes, one is due each second. */
const GROUPS = { max: 900, turnMsMin: 50 } as const;
const RETRY_MS = { first: 500, max: 30_000 } as const;

export class RecheckSchedule {
  readonly #everyMs: number | false;
  readonly #hookCalls: Pick<HookCalls, 'run'>;
  readonly #groups: Set<RecheckedClient>[] = [];
  readonly #groupOf = new Map<RecheckedClient, Set<RecheckedClient>>();
  readonly #running = new Set<RecheckedClient>();
  /** By subject, the result of the latest call of `untilAnswered`. */
  readonly #latestAnswers = new WeakMap<object, Promise<void>>();
  #addedCount = 0;
  /** Set while there are clients. */
  #timer: NodeJS.Timeout | undefined;

  constructor(everyMs: number | false, hookCalls: Pick<HookCalls, 'run'>) {
    this.#everyMs = everyMs;
    this.#hookCalls = hookCalls;
  }

  /** Ignores a client about which no app has decided. */
  add(client: RecheckedClient, { login, decisions, chosen }: Grants): void {
    if (this.#everyMs === false || (login ?? decisions ?? chosen) === undefined) return;
    const groupCount = Math.min(GROUPS.max, Math.ceil(this.#everyMs / GROUPS.turnMsMin));
    // the groups are filled in the opposite order of their turns, so that the first clients wait longest
    const index = this.#addedCount++ % groupCount;
    this.#groups[index] ??= new Set();
    this.#groupOf.set(client, this.#groups[index].add(client));
    this.#timer ??= this.#startTurns(groupCount, this.#everyMs / groupCount);
  }

  delete(client: RecheckedClient): void {
    this.#groupOf.get(client)?.delete(client);
    if (!this.#groupOf.delete(client) || this.#groupOf.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#addedCount = 0;
  }

  /**
   * Calls `ask` until it succeeds or the subject is gone. It begins in a later turn, because the app may call the core. A
   * later call about the same subject replaces this one, so that an outage does not pile up retries.
   */
  untilAnswered(subject: object, isGone: () => boolean, ask: () => Promise<unknown>): Promise<void> {
    const run = async (): Promise<void> => {
      await setImmediate();
      for (let delayMs: number = RETRY_MS.first; !isGone(); delayMs = Math.min(2 * delayMs, RETRY_MS.max)) {
        const latest = this.#latestAnswers.get(subject);
        if (latest !== answered) return latest;
        try {
          return void (await ask());
        } catch {
          // the failure was logged where the app was called
          await setTimeout(delayMs, undefined, { ref: false });
        }
      }
    };
    const answered = run();
    this.#latestAnswers.set(subject, answered);
    return answered;
  }

  /** The calls of a `refresh` are urgent, because its caller is waiting. */
  turnsOf(client: Pick<RecheckedClient, 'user' | 'isGone'>, { isUrgent }: { isUrgent: boolean }): InTurn {
    const caller = { source: client.user, isUrgent, isPatient: true, isGone: (): boolean => client.isGone() };
    return (ask) => this.#hookCalls.run(ask, () => caller);
  }

  #startTurns(groupCount: number, turnMs: number): NodeJS.Timeout {
    const startedAt = performance.now();
    let turns = 0;
    const takeTurns = (): void => {
      // a timer is always a little late, which would add up over a round
      const dueTurns = Math.round((performance.now() - startedAt) / turnMs);
      for (; turns < dueTurns; turns++)
        for (const client of this.#groups[groupCount - 1 - (turns % groupCount)] ?? []) void this.#recheck(client);
    };
    return setInterval(takeTurns, turnMs).unref();
  }

  async #recheck(client: RecheckedClient): Promise<void> {
    if (client.isGone() || this.#running.has(client)) return;
    this.#running.add(client);
    await client.recheck(this.turnsOf(client, { isUrgent: false }));
    this.#running.delete(client);
  }
}
