/** The connections that carry the packets of a resumable socket: a WebSocket, or requests over HTTP. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { CLOSE, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import {
  decodePacket,
  PACKET_DATA_BYTES_MAX,
  POLL_WAIT_MS,
  type SocketClose,
  type SocketPacket,
  WINDOW_BYTES,
} from '../../../wire/client/socket-stream.js';
import type { Allowance } from '../../access/limits/quotas.js';
import type { ClientSocket } from '../connections/client-socket.js';
import { announcedBytes } from '../http/request.js';
import { type MessageReceiver, MeteredSocket } from './metered-socket.js';
import { closingPacket, type PacketCarrier, ResumableTunnel } from './resumable-tunnel.js';
import { closeFor, type TunnelContext } from './tunnel.js';

/** A packet's head may contain a token. */
const HEAD_BYTES_MAX = LIMITS.tokenBytesMax + 1_024;
export const PACKET_BYTES_MAX = HEAD_BYTES_MAX + PACKET_DATA_BYTES_MAX;
const NO_DATA = 0;

/** Opens or finds the socket that a packet is for, or says why there is none. It never rejects. */
export type FindTunnel = (packet: SocketPacket) => Promise<ResumableTunnel | SocketClose>;

export class WebSocketCarrier implements PacketCarrier, MessageReceiver {
  readonly isPoll = false;
  readonly #client: MeteredSocket;
  readonly #find: FindTunnel;
  readonly #addressAllowance: Allowance;
  readonly #context: TunnelContext;
  readonly #firstPacketTimer: NodeJS.Timeout;
  #state: 'new' | 'finding' | 'attached' | 'ended' = 'new';
  #tunnel: ResumableTunnel | null = null;

  /** `addressAllowance` is released at the first packet, because the socket has quotas of its own. */
  constructor(ws: ClientSocket, addressAllowance: Allowance, find: FindTunnel, context: TunnelContext) {
    this.#find = find;
    this.#addressAllowance = addressAllowance;
    this.#context = context;
    this.#client = new MeteredSocket(ws, this, context);
    const late: SocketClose = [CLOSE.timeout, `timeout: no packet within ${LIMITS.handshakeMs} ms`];
    this.#firstPacketTimer = setTimeout(() => this.#client.close(late), LIMITS.handshakeMs);
  }

  get allowance(): Allowance {
    return this.#tunnel?.allowance ?? this.#addressAllowance;
  }

  get user(): string {
    return this.#tunnel?.user ?? '';
  }

  /** No further packet is read until the tunnel for the first one is found. */
  get isFull(): boolean {
    return this.#state === 'finding';
  }

  onMessage(data: Buffer): void {
    const packet = readPacket(data);
    if (this.#tunnel !== null) return this.#tunnel.receive(packet);
    this.#state = 'finding';
    clearTimeout(this.#firstPacketTimer);
    this.#addressAllowance.release();
    this.#attach(packet).catch((error: unknown) => this.close(closeFor(this.#context.boundary.handleError(error))));
  }

  send(packet: Uint8Array): void {
    // the buffer can only grow this large if the client acknowledges bytes that it has not read
    if (this.#client.unsentBytes > 2 * WINDOW_BYTES) this.#client.terminate();
    else this.#client.send(packet);
  }

  dismiss(): void {
    this.#client.close();
  }

  close(why: SocketClose): void {
    if (this.#tunnel === null) this.send(closingPacket(why));
    else this.#tunnel.close(why);
    this.#client.close(why);
  }

  onDisconnected(): void {
    this.#state = 'ended';
    clearTimeout(this.#firstPacketTimer);
    this.#addressAllowance.release();
    this.#tunnel?.detach(this);
  }

  async #attach(packet: SocketPacket): Promise<void> {
    const found = await this.#find(packet);
    if (!(found instanceof ResumableTunnel)) return this.close(found);
    if (this.#state === 'ended') {
      // the client never got the key of a socket that was just opened, so it cannot resume it
      if (packet.head.key === undefined) found.close([CLOSE.goingAway, 'the client has gone']);
      return;
    }
    this.#state = 'attached';
    this.#tunnel = found;
    found.attach(this);
    found.receive(packet);
    this.#client.resume();
  }
}

/** Handles the packet of one request, and resolves with the packet for its answer. @throws HalodError */
export async function exchange(body: Buffer, response: ServerResponse, find: FindTunnel): Promise<Uint8Array> {
  const packet = readPacket(body);
  const found = await find(packet);
  if (!(found instanceof ResumableTunnel)) return closingPacket(found);
  await found.charge(body.length);
  found.receive(packet);
  const isPoll = packet.head.wait;
  if (!isPoll || response.destroyed) return found.nextPacket(NO_DATA);
  return new Promise((resolve) => {
    const poll: PacketCarrier = {
      isPoll: true,
      send: resolve,
      dismiss() {
        clearTimeout(timer);
        response.off('close', poll.dismiss);
        found.detach(poll);
        resolve(found.nextPacket(NO_DATA));
      },
    };
    const timer = setTimeout(poll.dismiss, POLL_WAIT_MS);
    response.on('close', poll.dismiss);
    found.attach(poll);
  });
}

/** @throws HalodError `too-large`, `bad-request` */
export function readPacketBody(request: IncomingMessage): Promise<Buffer> {
  const tooLarge = (): HalodError => new HalodError('too-large', `a packet has at most ${PACKET_BYTES_MAX} bytes`);
  if (announcedBytes(request) > PACKET_BYTES_MAX) throw tooLarge();
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > PACKET_BYTES_MAX) reject(tooLarge());
      else chunks.push(chunk);
    });
    request.on('end', () => resolve(Buffer.concat(chunks)));
    request.on('error', () => reject(new HalodError('bad-request', 'the connection was closed within the packet')));
  });
}

/** @throws HalodError `bad-request` */
function readPacket(bytes: Buffer): SocketPacket {
  try {
    const packet = decodePacket(bytes);
    const { at, received, limit, key = '', token = '' } = packet.head;
    const hasCounts = [at, received, limit].every((count) => Number.isSafeInteger(count) && count >= 0);
    if (hasCounts && typeof key === 'string' && typeof token === 'string') return packet;
  } catch {
    // it is refused below
  }
  throw new HalodError('bad-request', 'a packet must begin with a line of JSON that has at, received and limit');
}
