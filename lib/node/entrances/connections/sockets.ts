/**
 * Tracks all connections to the port, and keeps file descriptors free for new ones. The core limits the number of
 * readers, so that a reserve is left for other nodes, the app and monitoring. Connections that serve none of these,
 * such as idle keep-alive connections, may borrow from the reserve. When descriptors run short, the borrower whose last
 * request is the oldest is closed.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { connectionLimits, descriptorLimit } from '../../process/net/descriptors.js';
import type { Stats } from '../../process/stats.js';

export class Sockets {
  readonly #open = new Set<Socket>();
  /** The connections that are not kept, in the order in which they would be closed. */
  readonly #evictable = new Set<Socket>();
  readonly #stats: Pick<Stats, 'sockets'>;
  readonly #max = connectionLimits(descriptorLimit()).connections;
  readonly #onClose: (this: Socket) => void;

  constructor(stats: Pick<Stats, 'sockets'>) {
    this.#stats = stats;
    const [open, evictable] = [this.#open, this.#evictable];
    // one function for all sockets, because a closure for each would cost memory
    this.#onClose = function () {
      open.delete(this);
      evictable.delete(this);
      stats.sockets = open.size;
    };
  }

  add(socket: Socket): void {
    this.#open.add(socket);
    this.#evictable.add(socket);
    this.#stats.sockets = this.#open.size;
    socket.on('close', this.#onClose);
    if (this.#open.size > this.#max) this.#evictOldest();
  }

  /** For a connection that goes on as another socket, as after the start of a TLS handshake. */
  delete(socket: Socket): void {
    this.#onClose.call(socket.off('close', this.#onClose));
  }

  /** The connection serves a reader, another node or the app, and is not closed to make room. */
  keep(socket: Socket): void {
    this.#evictable.delete(socket);
  }

  /** The connection may be closed to make room, but only after all that were released earlier. */
  release(socket: Socket): void {
    this.#evictable.delete(socket);
    if (this.#open.has(socket)) this.#evictable.add(socket);
  }

  destroyAll(): void {
    for (const socket of this.#open) socket.destroy();
  }

  #evictOldest(): void {
    const [oldest] = this.#evictable;
    // its descriptor is free at once, but `close` is only emitted later
    this.#evictable.delete(oldest!);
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

/** Lets the handler of a connection say whether the port may close it to make room. */
export type SocketKeeper = Pick<Sockets, 'keep' | 'release'>;
