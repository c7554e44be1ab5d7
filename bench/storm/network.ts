/** Lets the real client libraries of thousands of users share a process, and counts the sockets that they open. */
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import tls from 'node:tls';
import { clientTlsOptions } from '../harness/dial.js';

/** One TLS context serves all connections, because making one costs more than a handshake. */
export function shareTlsContext(): void {
  const connect = tls.connect as (options: tls.ConnectionOptions, ...rest: unknown[]) => tls.TLSSocket;
  const sharing: typeof connect = (options, ...rest) => connect({ ...options, ...clientTlsOptions() }, ...rest);
  Object.assign(tls, { connect: sharing });
  syncBuiltinESMExports();
}

/** Calls `onSocket` for each outgoing connection of this process, with or without TLS. */
export function watchSockets(onSocket: () => void): void {
  const { connect } = Socket.prototype;
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    onSocket();
    return Reflect.apply(connect, this, args);
  };
}

/** Gives each user a pool for `fetch`. With one pool, a fallback transport would reuse the connections of other users. */
export async function separateFetchPools(): Promise<void> {
  const { fetch } = globalThis;
  // Node.js does not export the class of its pool, and makes the first pool on the first call.
  await fetch('data:,');
  const Pool: new () => object = Reflect.get(globalThis, Symbol.for('undici.globalDispatcher.1')).constructor;
  const pools = new Map<string | null, object>();
  globalThis.fetch = (url, init) => {
    const user = new URL(String(url)).searchParams.get('token') ?? new Headers(init?.headers).get('cookie');
    if (!pools.has(user)) pools.set(user, new Pool());
    return fetch(url, { ...init, dispatcher: pools.get(user) } as RequestInit);
  };
}
