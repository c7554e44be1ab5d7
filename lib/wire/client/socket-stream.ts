/**
 * The protocol of a socket: a stream of bytes through a node to a service behind it (docs/design/sockets.md). It survives
 * a break of the client's connection, because both ends number the bytes that they send, keep them until they are
 * acknowledged, and drop those that arrive twice.
 */

/** A WebSocket with this subprotocol carries packets. With any other it carries the bytes themselves. */
export const SOCKET_SUBPROTOCOL = 'halod.socket.v1';
/** How many bytes each end accepts beyond those that it has passed on to its consumer. */
export const WINDOW_BYTES = 512 * 1_024;
export const PACKET_DATA_BYTES_MAX = 64 * 1_024;
/** How long a client tries to resume. */
export const RESUME_MS = 30_000;
/** How long a node keeps a poll open while it has no bytes to send. */
export const POLL_WAIT_MS = 10_000;
/** Close code: the service cannot be reached, or the connection to it broke. */
export const SERVICE_FAILED = 4502;
/** Close code: the node that held the connection to the service has died, or was unreachable for too long. */
export const SOCKET_LOST = 4510;

const NEWLINE = 10;

export type SocketClose = readonly [code: number, reason: string];

export interface PacketHead {
  /** The number of bytes in the stream before those of this packet. */
  readonly at: number;
  /** The number of bytes that the sender has received. It accepts bytes up to the offset `limit`. */
  readonly received: number;
  readonly limit: number;
  /** The socket closes after the bytes of this packet. */
  readonly close?: SocketClose | undefined;
  /** The secret name of the socket. A client's packet without it opens a new socket. */
  readonly key?: string | undefined;
  /** From the node, together with `key`: the node's id, by which other nodes find it. */
  readonly node?: string | undefined;
  /** From the node: the client must send a new token. */
  readonly expired?: boolean | undefined;
  readonly token?: string | undefined;
  /** From the client: it sends no bytes after those of this packet, but still reads. */
  readonly end?: boolean | undefined;
  /** From the client, over HTTP: this request is a poll. */
  readonly wait?: boolean | undefined;
}

export interface SocketPacket {
  readonly head: PacketHead;
  readonly data: Uint8Array;
}

/** A packet is its head as one line of JSON, followed by its bytes. */
export function encodePacket(head: PacketHead, data: Uint8Array = new Uint8Array()): Uint8Array<ArrayBuffer> {
  const line = new TextEncoder().encode(`${JSON.stringify(head)}\n`);
  const packet = new Uint8Array(line.length + data.length);
  packet.set(line);
  packet.set(data, line.length);
  return packet;
}

/** Does not check the fields of the head. @throws Error if the head is not JSON */
export function decodePacket(packet: Uint8Array): SocketPacket {
  const start = packet.indexOf(NEWLINE) + 1;
  let line = '';
  for (let i = 0; i < start; i++) line += String.fromCharCode(packet[i]!);
  // `escape` and `decodeURIComponent` together decode UTF-8, because React Native has no TextDecoder
  return { head: JSON.parse(decodeURIComponent(escape(line))) as PacketHead, data: packet.subarray(start) };
}

/** One end of the stream. Invariant: acknowledged <= sent <= written. */
export class StreamEnd {
  /** Holds the unacknowledged bytes from `#start` on. It is one array, because many small ones would take far more memory. */
  #buffer = new Uint8Array();
  #start = 0;
  // Offsets in the outgoing stream. `#peerLimit` is the offset up to which the other end accepts bytes.
  #acknowledged = 0;
  #sent = 0;
  #written = 0;
  #peerLimit = 0;
  /** The offset in the incoming stream. */
  #received = 0;

  get received(): number {
    return this.#received;
  }

  /** Bytes that were written and are not acknowledged yet. */
  get pending(): number {
    return this.#written - this.#acknowledged;
  }

  /** Bytes that `take` may return now. */
  get sendable(): number {
    return Math.max(0, Math.min(this.#written, this.#peerLimit) - this.#sent);
  }

  get hasSentAll(): boolean {
    return this.#sent === this.#written;
  }

  write(bytes: Uint8Array): void {
    const { pending } = this;
    if (this.#start + pending + bytes.length > this.#buffer.length) {
      const kept = this.#buffer.subarray(this.#start, this.#start + pending);
      const needed = pending + bytes.length;
      // Reuse the array if half of it stays free, because allocating takes longer than copying.
      // A new array has spare room for twice the pending bytes.
      if (2 * needed > this.#buffer.length) this.#buffer = new Uint8Array(needed + 2 * pending);
      this.#buffer.set(kept);
      this.#start = 0;
    }
    this.#buffer.set(bytes, this.#start + pending);
    this.#written += bytes.length;
  }

  /** The bytes for the next packet, and their place in the stream. */
  take(bytesMax = PACKET_DATA_BYTES_MAX): [at: number, data: Uint8Array] {
    const at = this.#sent;
    const from = this.#start + at - this.#acknowledged;
    const length = Math.min(this.sendable, bytesMax);
    this.#sent += length;
    return [at, this.#buffer.subarray(from, from + length)];
  }

  /** Must be called for each new connection, because what was sent on the previous one may be lost. */
  rewind(): void {
    this.#sent = this.#acknowledged;
  }

  /** False if the packet skips bytes, or acknowledges some that were never written. Repeated and late packets fit. */
  fits({ head, data }: SocketPacket): boolean {
    return head.received <= this.#written && (data.length === 0 || head.at <= this.#received);
  }

  /** Takes a packet that fits, and returns those of its bytes that are new. */
  accept({ head, data }: SocketPacket): Uint8Array {
    const freed = Math.max(0, head.received - this.#acknowledged);
    this.#acknowledged += freed;
    this.#start += freed;
    this.#sent = Math.max(this.#sent, this.#acknowledged);
    this.#peerLimit = Math.max(this.#peerLimit, head.limit);
    // the array is freed when the stream is idle, but not between two writes of a busy one
    const isIdle = this.pending === 0 && freed === 0 && data.length === 0;
    if (isIdle) this.#buffer = new Uint8Array();
    const fresh = data.subarray(this.#received - head.at);
    this.#received += fresh.length;
    return fresh;
  }

  /** Whether all bytes up to the end of this packet have arrived, so that its `close` or `end` applies. */
  hasAllOf({ head, data }: SocketPacket): boolean {
    return head.at + data.length <= this.#received;
  }
}
