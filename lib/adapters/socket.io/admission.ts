/**
 * Keeps the clients of a new server waiting until it receives the events of all other servers. An app expects a
 * connected client to get every event, and has no way to wait for this itself.
 */

/** The first client waits at most this long, even if this node is not ready or another node does not answer. */
const WAIT_MS_MAX = 5_000;

/** The private method of a namespace that runs its middleware. */
export interface MiddlewareRunner {
  run(socket: unknown, next: unknown): void;
}

export class Admission {
  /** Null once clients are let in. */
  #waiting: (() => void)[] | null = [];

  /**
   * Wraps `run` instead of calling `use`, because Socket.IO 4.6 replaces a child namespace's middleware after creating
   * its adapter.
   */
  constructor(namespace: MiddlewareRunner) {
    const run = namespace.run.bind(namespace);
    namespace.run = (socket, next) => {
      if (this.#waiting === null) run(socket, next);
      else void this.opened().then(() => run(socket, next));
    };
  }

  opened(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting === null) return resolve();
      if (this.#waiting.length === 0) setTimeout(() => this.open(), WAIT_MS_MAX).unref();
      this.#waiting.push(resolve);
    });
  }

  open(): void {
    for (const resume of this.#waiting ?? []) resume();
    this.#waiting = null;
  }
}
