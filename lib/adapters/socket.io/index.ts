/**
 * `import { createAdapter } from 'halod/socket.io'`: Socket.IO servers reach each other through the halod nodes in their
 * processes. Each namespace is a channel. With connection state recovery, all clients get events in the same order, and a
 * client that reconnects to any server gets those that it missed.
 */
import type { Adapter } from 'socket.io-adapter';
import type { Node } from '../../index.js';
import { type AdapterOptions, HalodAdapter } from './adapter.js';

export type { AdapterOptions } from './adapter.js';

/**
 * Creates a Socket.IO adapter, so that rooms and broadcasts work across all servers of the cluster. With
 * `connectionStateRecovery`, a client can reconnect to any server and receive the events that it missed.
 * @example
 * ```ts
 * import { createAdapter } from 'halod/socket.io';
 * import { Server } from 'socket.io';
 *
 * const io = new Server(server, { adapter: createAdapter(node), connectionStateRecovery: {} });
 * ```
 */
export function createAdapter(node: Node, options: AdapterOptions = {}): (namespace: object) => Adapter {
  // Socket.IO calls this function with `new`, so it must not be an arrow function
  return function adapterOf(namespace) {
    return new HalodAdapter(namespace, node, options);
  };
}
