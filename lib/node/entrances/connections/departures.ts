/**
 * Ends the connections of clients in slices. It takes about 90 µs to end one, mostly in Node and ws, and Node reports all that have
 * ended in the same turn. Without this, the audience of a large room would stop the node for a second when it leaves.
 */
import type { Socket } from 'node:net';
import { Deque } from '../../../core/runtime/memory/deque.js';
import { COST, type Slices, type Work } from '../../../core/runtime/slices.js';

export class Departures {
  readonly #steps = new Deque<() => void>();
  readonly #slices: () => Pick<Slices, 'add'>;
  /** One function for all sockets, because a closure for each would cost memory. */
  readonly #deferringEmit: Socket['emit'];

  constructor(slices: () => Pick<Slices, 'add'>) {
    this.#slices = slices;
    const departures = this;
    this.#deferringEmit = function (this: Socket, event: string | symbol, ...args: unknown[]): boolean {
      const { emit } = Object.getPrototypeOf(this) as { emit(event: string | symbol, ...args: unknown[]): boolean };
      if (event !== 'end' && event !== 'close') return emit.call(this, event, ...args);
      departures.add(() => void emit.call(this, event, ...args));
      return true;
    };
  }

  /** Defers the socket's events `end` and `close` to a slice, unless another library has replaced its `emit`. */
  watch(socket: Socket): void {
    if (!Object.hasOwn(socket, 'emit')) socket.emit = this.#deferringEmit;
  }

  /** Runs a step after all earlier ones: at the end of this turn, unless many are waiting. */
  add(step: () => void): void {
    this.#steps.push(step);
    if (this.#steps.length === 1) this.#slices().add(this.#run());
  }

  *#run(): Work {
    for (;;) {
      // the step stays in the queue while it runs, so that adding another one does not start a second loop
      this.#steps.peek()!();
      this.#steps.shift();
      if (this.#steps.length === 0) return;
      yield 2 * COST.send;
    }
  }
}
