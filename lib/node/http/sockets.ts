/**
 * Tracks all connections to the port, and keeps descriptors free for new ones. The core limits the number of readers, so that a
 * reserve is left for other nodes, the app and monitoring. Any other connection may use that reserve too, but only until it is
 * needed: then the one whose last request is the oldest is closed.
 */
import type { Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { connectionLimits, descriptorLimit } from '../limits/descriptors.js';
import type { Stats } from '../stats.js';

export class Sockets {
  readonly #open = new Set<Socket>();
  /** The connections that are not kept, in the order in which they would be closed. */
  readonly #spare = new Set<Socket>();

  constructor(server: Server, stats: Pick<Stats, 'sockets'>, max = connectionLimits(descriptorLimit()).connections) {
    const [open, spare] = [this.#open, this.#spare];
    // one function for all sockets, because a closure for each would cost memory
    function onClose(this: Socket): void {
      open.delete(this);
      spare.delete(this);
      stats.sockets = open.size;
    }
    server.on('connection', (socket) => {
      open.add(socket);
      spare.add(socket);
      stats.sockets = open.size;
      socket.on('close', onClose);
      if (open.size > max) this.#closeOldestSpare();
    });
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
