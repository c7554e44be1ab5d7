/**
 * Keeps the clients of a new server waiting until events of all servers reach it. An app cannot wait for that itself, and expects
 * a connected client to get every event.
 */

/** If the node does not serve or another one does not answer, clients are still let in this long after the first has come. */
const WAIT_MS_MAX = 5_000;

/** The private method of a namespace that runs its middleware. */
export interface Entrance {
  run(socket: unknown, next: unknown): void;
}

export class Admission {
  /** Null once clients are let in. */
  #waiting: (() => void)[] | null = [];

  /** `use` would not do, because Socket.IO 4.6 replaces the middleware of a child namespace once it has its adapter. */
  constructor(namespace: Entrance) {
    const run = namespace.run.bind(namespace);
    namespace.run = (socket, next) => {
      if (this.#waiting === null) run(socket, next);
      else void this.opened().then(() => run(socket, next));
    };
  }

  opened(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting === null) resolve();
      else if (this.#waiting.push(resolve) === 1) setTimeout(() => this.open(), WAIT_MS_MAX).unref();
    });
  }

  open(): void {
    for (const resume of this.#waiting ?? []) resume();
    this.#waiting = null;
  }
}
