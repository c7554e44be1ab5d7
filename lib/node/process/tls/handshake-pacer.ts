/**
 * Spreads new TLS handshakes over turns of the event loop. A newcomer costs some milliseconds, in steps that each need an
 * answer from the client. If every turn began a handshake, every turn would also have one of each later step, and the messages of
 * connected users would wait for such a turn at each hop. A turn without work costs almost nothing, so newcomers hardly wait longer.
 */
import { Deque } from '../../../core/runtime/memory/deque.js';

/** The next handshake begins after this many turns, or once the process has computed for this long, as a busy node soon has. */
export const SPACING = { turns: 6, cpuMs: 8 } as const;

export class HandshakePacer<Connection> {
  readonly #begin: (connection: Connection) => void;
  readonly #waitingMax: number;
  readonly #cpuMs: () => number;
  readonly #waiting = new Deque<Connection>();
  /** What has passed since the last handshake began; null once the next one may begin at once. */
  #spacing: { turns: number; readonly sinceCpuMs: number } | null = null;

  /** Node.js cannot stop accepting, and accepts one connection in each turn. So beyond `waitingMax`, each turn begins a handshake. */
  constructor(begin: (connection: Connection) => void, waitingMax: number, cpuMs = readCpuMs) {
    this.#begin = begin;
    this.#waitingMax = waitingMax;
    this.#cpuMs = cpuMs;
  }

  get waitingCount(): number {
    return this.#waiting.length;
  }

  add(connection: Connection): void {
    this.#waiting.push(connection);
    if (this.#spacing === null) setImmediate(this.#onTurn);
    if (this.#spacing === null || this.#waiting.length > this.#waitingMax) this.#beginOldest();
  }

  *takeWaiting(): Iterable<Connection> {
    while (this.#waiting.length > 0) yield this.#waiting.shift()!;
  }

  #beginOldest(): void {
    this.#spacing = { turns: 0, sinceCpuMs: this.#cpuMs() };
    this.#begin(this.#waiting.shift()!);
  }

  readonly #onTurn = (): void => {
    const spacing = this.#spacing!;
    spacing.turns++;
    const isDue = spacing.turns >= SPACING.turns || this.#cpuMs() - spacing.sinceCpuMs >= SPACING.cpuMs;
    if (isDue && this.#waiting.length === 0) {
      this.#spacing = null;
      return;
    }
    setImmediate(this.#onTurn);
    if (isDue) this.#beginOldest();
  };
}

function readCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
