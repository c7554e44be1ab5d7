/**
 * Tracks all connections to the port, and keeps descriptors free for new ones. The core limits the number of readers, so that a
 * reserve is left for other nodes, the app and monitoring. Any other connection may use that reserve too, but only until it is
 * needed: then the one whose last request is the oldest is closed.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { connectionLimits, descriptorLimit } from '../limits/descriptors.js';
import type { Stats } from '../stats.js';

export class Sockets {
  readonly #open = new Set<Socket>();
  /** The connections that are not kept, in the order in which they would be closed. */
  readonly #spare = new Set<Socket>();
  readonly #stats: Pick<Stats, 'sockets'>;
  readonly #max = connectionLimits(descriptorLimit()).connections;
  readonly #onClose: (this: Socket) => void;

  constructor(stats: Pick<Stats, 'sockets'>) {
    this.#stats = stats;
    const [open, spare] = [this.#open, this.#spare];
    // one function for all sockets, because a closure for each would cost memory
    this.#onClose = function () {
      open.delete(this);
      spare.delete(this);
      stats.sockets = open.size;
    };
  }

  add(socket: Socket): void {
    this.#open.add(socket);
    this.#spare.add(socket);
    this.#stats.sockets = this.#open.size;
    socket.on('close', this.#onClose);
    if (this.#open.size > this.#max) this.#closeOldestSpare();
  }

  /** The connection serves a reader, another node or the app, and is not closed to make room. */
  keep(socket: Socket): void {
    this.#spare.delete(socket);
  }

  /** The connection is not kept any more, but is the last to be closed for now. */
  release(socket: Socket): void {
    this.#spare.delete(socket);
    if (this.#open.has(socket)) this.#spare.add(socket);
  }

  destroyAll(): void {
    for (const socket of this.#open) socket.destroy();
  }

  #closeOldestSpare(): void {
    const [oldest] = this.#spare;
    // its descriptor is free at once, but `close` is only emitted later
    this.#spare.delete(oldest!);
    this.#open.delete(oldest!);
    oldest!.destroy();
  }
}

/** Keeps the connection of a request until its answer has ended. */
export function keepWhileAnswering(keeper: SocketKeeper, response: ServerResponse): void {
  const { socket } = response.req;
  keeper.keep(socket);
  response.once('close', () => keeper.release(socket));
}

/** What those who serve a connection tell its port. */
export type SocketKeeper = Pick<Sockets, 'keep' | 'release'>;
