/** A process with a group of users. It records when each subscribes again after the kill, and what each receives. */
import { nowMicros } from '../harness/clock.js';
import { exposeToParent } from '../harness/remote.js';
import { type ConnectUser, type LibrarySetup, loadLibrary } from './libraries.js';
import { separateFetchPools, shareTlsContext, watchSockets } from './network.js';
import type { StormUser } from './scene.js';

const CONNECT_AT_ONCE = 32;

export interface StormArrival {
  readonly user: string;
  readonly id: number;
  readonly sentMicros: number;
  readonly delayMs: number;
}

export class StormUsers {
  readonly #connectUser: ConnectUser;
  readonly #closers = new Map<string, () => void>();
  /** By user, the time from the kill until the subscription was active again. */
  readonly #backMs = new Map<string, number>();
  readonly #arrivals: StormArrival[] = [];
  #killedMicros = Number.POSITIVE_INFINITY;
  #sockets = 0;

  constructor(connectUser: ConnectUser) {
    this.#connectUser = connectUser;
    watchSockets(() => this.#sockets++);
  }

  /** Resolves when all are subscribed. */
  async connect(users: readonly StormUser[]): Promise<void> {
    const waiting = users.values();
    const connectWaiting = async () => {
      for (const user of waiting) await this.#connect(user);
    };
    await Promise.all(Array.from({ length: CONNECT_AT_ONCE }, connectWaiting));
  }

  /** Called just before the kill. */
  begin(killedMicros: number): void {
    this.#killedMicros = killedMicros;
    this.#sockets = 0;
  }

  countBack(): number {
    return this.#backMs.size;
  }

  /** Ends the storm by closing the clients that are not back. */
  end(): { backMs: Map<string, number>; sockets: number } {
    for (const [name, close] of this.#closers) if (!this.#backMs.has(name)) close();
    return { backMs: this.#backMs, sockets: this.#sockets };
  }

  /** The messages that were published after the kill, as often as each has arrived. */
  arrivals(): StormArrival[] {
    return this.#arrivals.filter(({ sentMicros }) => sentMicros >= this.#killedMicros);
  }

  #connect(user: StormUser): Promise<void> {
    const { name } = user;
    return new Promise((resolve) => {
      const close = this.#connectUser(user, {
        onSubscribed: () => {
          resolve();
          const sinceKillMs = (nowMicros() - this.#killedMicros) / 1e3;
          if (sinceKillMs > 0 && !this.#backMs.has(name)) this.#backMs.set(name, sinceKillMs);
        },
        onMessage: ({ id, sentMicros }) => {
          this.#arrivals.push({ user: name, id, sentMicros, delayMs: (nowMicros() - sentMicros) / 1e3 });
        },
      });
      this.#closers.set(name, close);
    });
  }
}

exposeToParent(async (setup: LibrarySetup) => {
  shareTlsContext();
  await separateFetchPools();
  return new StormUsers(await loadLibrary(setup));
});
