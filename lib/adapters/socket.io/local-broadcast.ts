/**
 * Sends an event to clients on this server. Socket.IO makes one system call per event and client, which is most of the cost of a
 * broadcast. Here, all events for a client in one turn share one call. With ten events in a turn, a delivery takes a fifth of
 * the CPU time.
 */
import type { Socket as TcpSocket } from 'node:net';
import type { BroadcastOptions } from 'socket.io-adapter';

// The types below describe private parts of Socket.IO, Engine.IO and ws. If one is missing, Socket.IO sends the event itself.

interface Adapter {
  readonly nsp: { readonly name: string; readonly sockets: ReadonlyMap<string, ServerSocket> };
  _encode?(packet: object, options: PacketOptions): unknown;
  apply?(opts: BroadcastOptions, send: (socket: ServerSocket) => void): void;
}

interface PacketOptions {
  readonly preEncoded: true;
  readonly compress: boolean | undefined;
  readonly volatile: boolean | undefined;
  /** Set by `_encode`, except for an event that contains binary data. */
  wsPreEncodedFrame?: readonly Uint8Array[];
}

interface ServerSocket {
  readonly conn: Connection;
  readonly client: { writeToEngine?(encoded: unknown, options: PacketOptions): void };
  /** Since Socket.IO 4.5. */
  notifyOutgoingListeners?(packet: object): void;
  packet(encoded: unknown, options: PacketOptions): void;
}

interface Connection extends Emitter {
  readonly readyState: string;
  readonly server: Emitter;
  readonly writeBuffer?: readonly unknown[];
  readonly transport: {
    readonly writable: boolean;
    readonly socket?: { readonly _socket?: TcpSocket | null };
    /** Only WebSockets have it. It returns false if messages may be compressed. */
    _canSendPreEncodedFrame?(packet: { readonly options: PacketOptions }): boolean;
  };
}

interface Emitter {
  listenerCount(event: string): number;
}

/** Connections that are flushed at the end of this turn. */
const corked: TcpSocket[] = [];

/** Returns false if Socket.IO must send the event itself, because a private method is missing. */
export function broadcastLocally(adapter: object, packet: object, opts: BroadcastOptions): boolean {
  const { nsp, _encode, apply } = adapter as Adapter;
  const anySocket = nsp.sockets.values().next().value;
  if (!_encode || !apply || (anySocket?.notifyOutgoingListeners && !anySocket.client.writeToEngine)) return false;
  const { compress, volatile } = opts.flags ?? {};
  const packetOptions: PacketOptions = { preEncoded: true, compress, volatile };
  const encoded = _encode.call(adapter, Object.assign(packet, { nsp: nsp.name }), packetOptions);
  // a volatile event is left to Socket.IO, which drops it for slow clients
  const frame = !volatile && packetOptions.wsPreEncodedFrame && Buffer.concat(packetOptions.wsPreEncodedFrame);
  apply.call(adapter, opts, (socket) => {
    // early versions have no `writeToEngine`, or one with other arguments
    if (!socket.notifyOutgoingListeners) return socket.packet(encoded, { ...packetOptions });
    socket.notifyOutgoingListeners(packet);
    if (!frame || !tryWrite(socket.conn, frame, packetOptions)) socket.client.writeToEngine!(encoded, packetOptions);
  });
  return true;
}

/** Returns false if Engine.IO must send the event itself, because it has to buffer or compress it, or to notify the app. */
function tryWrite(connection: Connection, frame: Uint8Array, options: PacketOptions): boolean {
  const { readyState, server, transport, writeBuffer } = connection;
  if (readyState !== 'open' || !transport.writable || writeBuffer?.length !== 0) return false;
  if (!transport._canSendPreEncodedFrame?.({ options }) || isWatched(connection) || isWatched(server)) return false;
  const tcp = transport.socket?._socket;
  if (!tcp?.writable) return false;
  if (tcp.writableCorked === 0) {
    // the client is slow, so leave it to Engine.IO, which buffers its further events and drops volatile ones
    if (tcp.writableLength > 0) return false;
    tcp.cork();
    if (corked.length === 0) process.nextTick(uncorkAll);
    corked.push(tcp);
  }
  tcp.write(frame);
  return true;
}

/** Whether the app listens for what Engine.IO sends. */
function isWatched(emitter: Emitter): boolean {
  return emitter.listenerCount('packetCreate') + emitter.listenerCount('flush') + emitter.listenerCount('drain') > 0;
}

function uncorkAll(): void {
  for (const tcp of corked.splice(0)) tcp.uncork();
}
