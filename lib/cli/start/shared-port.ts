/**
 * The port that all workers share. The primary process accepts connections and passes them to the workers round-robin.
 * It keeps each socket until the worker confirms it, so that another worker can take over if the first one dies.
 * The port sharing of node:cluster would leave such a connection open and unanswered forever.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { LIMITS } from '../../base/limits.js';
import { StallClock } from '../../core/runtime/stall-clock.js';
import { acceptBacklog } from '../../node/entrances/server/accept-backlog.js';
import { bindAddress } from '../../node/process/net/listen-url.js';

/**
 * A connection that has waited longer is closed. Its client may have retried at another node and sent more requests
 * since, so serving the old request now would reorder them.
 */
const WAIT_MS_MAX = 3_000;
/** How often the process checks whether it has stalled: been blocked or suspended for more than `WAIT_MS_MAX`. */
const STALL_CHECK_MS = 500;

interface Waiting {
  readonly socket: Socket;
  readonly acceptedAt: number;
}

/** `W` identifies a worker. */
export class SharedPort<W> {
  readonly #sendToWorker: (worker: W, socket: Socket) => void;
  readonly #server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#onConnection(socket));
  /** Workers that want connections; the first has waited longest. */
  readonly #workers = new Set<W>();
  /** The connection that each worker has not confirmed yet. With one at a time, a blocked worker delays only that one. */
  readonly #unconfirmed = new Map<W, Waiting>();
  readonly #waiting: Waiting[] = [];
  readonly #stalls = new StallClock();
  readonly #stallTimer = setInterval(() => this.#stalls.onRunning(performance.now()), STALL_CHECK_MS).unref();
  /** A drop accepts all connections that waited in the kernel during a stall. While one runs, `#onConnection` closes them. */
  #runningDrops = 0;
  #listening: Promise<unknown> | null = null;

  constructor(sendToWorker: (worker: W, socket: Socket) => void) {
    this.#sendToWorker = sendToWorker;
    this.#stalls.watch(WAIT_MS_MAX, () => void this.#dropBacklog());
    this.#stalls.onRunning(performance.now());
  }

  get hasWorkers(): boolean {
    return this.#workers.size > 0;
  }

  /** Opens the port on the first call. Rejects if it is taken. */
  async listen(host: string, port: number): Promise<void> {
    if (this.#listening === null) {
      this.#listening = once(this.#server, 'listening');
      // a connection that could not be accepted, for lack of file descriptors, must not end the group
      this.#server
        .on('error', () => undefined)
        .listen({ host: bindAddress(host), port, backlog: LIMITS.listenBacklog });
    }
    await this.#listening;
  }

  close(): void {
    if (this.#server.listening) this.#server.close();
    clearInterval(this.#stallTimer);
    for (const { socket } of this.#waiting.splice(0)) socket.destroy();
  }

  add(worker: W): void {
    this.#workers.add(worker);
    this.#distribute();
  }

  remove(worker: W): void {
    this.#workers.delete(worker);
  }

  onTaken(worker: W): void {
    // the worker now has its own file descriptor, so the connection stays open
    this.#unconfirmed.get(worker)?.socket.destroy();
    this.#unconfirmed.delete(worker);
    this.#distribute();
  }

  onEnded(worker: W): void {
    const unconfirmed = this.#unconfirmed.get(worker);
    this.#unconfirmed.delete(worker);
    this.remove(worker);
    if (unconfirmed !== undefined) this.#waiting.unshift(unconfirmed);
    this.#distribute();
  }

  #onConnection(socket: Socket): void {
    this.#stalls.onRunning(performance.now());
    if (this.#runningDrops > 0 || this.#waiting.length >= LIMITS.listenBacklog) return void socket.destroy();
    this.#waiting.push({ socket, acceptedAt: performance.now() });
    this.#distribute();
  }

  async #dropBacklog(): Promise<void> {
    this.#runningDrops++;
    await acceptBacklog(this.#server);
    this.#runningDrops--;
  }

  #distribute(): void {
    const cutoff = performance.now() - WAIT_MS_MAX;
    while (this.#waiting[0] && this.#waiting[0].acceptedAt < cutoff) this.#waiting.shift()!.socket.destroy();
    for (const worker of [...this.#workers]) {
      if (this.#unconfirmed.has(worker)) continue;
      const next = this.#waiting.shift();
      if (next === undefined) continue;
      this.#unconfirmed.set(worker, next);
      // moves the worker to the end of the queue
      this.#workers.delete(worker);
      this.#workers.add(worker);
      this.#sendToWorker(worker, next.socket);
    }
  }
}
