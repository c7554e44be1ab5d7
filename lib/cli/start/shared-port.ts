/**
 * The port that all workers share. The primary process accepts its connections and gives them to the workers in turn. It keeps
 * each one until the worker has taken it, and gives it to another worker if that one dies first. The same feature of
 * node:cluster leaves such a connection open and unanswered forever.
 */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { LIMITS } from '../../base/limits.js';
import { acceptBacklog } from '../../node/accept-backlog.js';
import { bareAddress } from '../../node/listen-url.js';

/** A connection that has waited longer is closed, because its client may have sent the request to another node, and later ones too. */
const WAIT_MS_MAX = 3_000;
const STALL_CHECK_MS = 500;

interface Waiting {
  readonly socket: Socket;
  readonly since: number;
}

/** `W` identifies a worker. */
export class SharedPort<W> {
  readonly #give: (worker: W, socket: Socket) => void;
  readonly #server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#onConnection(socket));
  /** Workers that want connections; the first has waited longest. */
  readonly #workers = new Set<W>();
  /** A worker gets one connection at a time, so one that is blocked delays no more than that. */
  readonly #given = new Map<W, Waiting>();
  readonly #waiting: Waiting[] = [];
  #ranAt = performance.now();
  readonly #stallTimer = setInterval(() => void this.#dropBacklogIfStalled(), STALL_CHECK_MS).unref();
  /** The number of stalls from which connections may still be in the system's backlog. */
  #stalls = 0;
  #listening: Promise<unknown> | null = null;

  constructor(give: (worker: W, socket: Socket) => void) {
    this.#give = give;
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
        .listen({ host: bareAddress(host), port, backlog: LIMITS.listenBacklog });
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
    // this closes only the file descriptor of this process
    this.#given.get(worker)?.socket.destroy();
    this.#given.delete(worker);
    this.#distribute();
  }

  onEnded(worker: W): void {
    const given = this.#given.get(worker);
    this.#given.delete(worker);
    this.remove(worker);
    if (given !== undefined) this.#waiting.unshift(given);
    this.#distribute();
  }

  #onConnection(socket: Socket): void {
    void this.#dropBacklogIfStalled();
    if (this.#stalls > 0 || this.#waiting.length >= LIMITS.listenBacklog) return void socket.destroy();
    this.#waiting.push({ socket, since: performance.now() });
    this.#distribute();
  }

  async #dropBacklogIfStalled(): Promise<void> {
    const stalledMs = performance.now() - this.#ranAt;
    this.#ranAt += stalledMs;
    if (stalledMs <= WAIT_MS_MAX) return;
    this.#stalls++;
    await acceptBacklog(this.#server);
    this.#stalls--;
  }

  #distribute(): void {
    const oldest = performance.now() - WAIT_MS_MAX;
    while ((this.#waiting[0]?.since ?? oldest) < oldest) this.#waiting.shift()!.socket.destroy();
    for (const worker of [...this.#workers]) {
      const next = this.#given.has(worker) ? undefined : this.#waiting.shift();
      if (next === undefined) continue;
      this.#given.set(worker, next);
      this.#workers.delete(worker);
      this.#workers.add(worker);
      this.#give(worker, next.socket);
    }
  }
}
