/**
 * Node.js accepts only one connection in each turn of the event loop. If turns are long, connections stay in the kernel's backlog,
 * which serves the oldest first, shows no departures, and has health checks and peers at its end. So while every turn accepts a
 * connection, other work yields for a run of turns.
 */

/**
 * The CPU time limits a run on a machine with whole cores. Under a small quota, the same work takes much longer by the clock. That
 * limit is well below the time in which a node must refute a suspicion.
 */
export const RUN_MAX = { cpuMs: 60, ms: 400 } as const;

export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

export class AcceptRun {
  readonly #now: () => number;
  #hasAccepted = false;
  /** Null between runs. */
  #began: { readonly ms: number; readonly cpuMs: number } | null = null;

  constructor(now: () => number) {
    this.#now = now;
  }

  onAccepted(): void {
    this.#hasAccepted = true;
  }

  /** Call it once in each turn in which work waits. Returns true if the work should wait for another turn. */
  goesOn(): boolean {
    const hasAccepted = this.#hasAccepted;
    this.#hasAccepted = false;
    if (hasAccepted) {
      const now = { ms: this.#now(), cpuMs: cpuMs() };
      this.#began ??= now;
      if (now.ms - this.#began.ms < RUN_MAX.ms && now.cpuMs - this.#began.cpuMs < RUN_MAX.cpuMs) return true;
    }
    this.#began = null;
    return false;
  }
}
