/** The WebSocket to a tunnel's client. It is pinged, and is not read while its quotas are in debt or its receiver is full. */
import { CLOSE } from '../../../base/errors.js';
import { type SocketClose, WINDOW_BYTES } from '../../../wire/client/socket-stream.js';
import type { Pausable } from '../../access/limits/quota.js';
import type { Allowance } from '../../access/limits/quotas.js';
import { unreadInputMemory } from '../../process/net/ws-internals.js';
import type { ClientSocket, FrameReceiver } from '../connections/client-socket.js';
import { closeReason } from '../connections/frames.js';
import type { Pingable } from '../connections/pinger.js';
import { closeFor, NODE_LEAVES, type TunnelContext } from './tunnel.js';

export interface MessageReceiver {
  readonly allowance: Allowance;
  readonly user: string;
  /** While this is true, nothing is read. The receiver must call `resume` when it has room again. */
  readonly isFull: boolean;
  /** @throws HalodError, which closes the socket */
  onMessage(data: Buffer): void;
  /** Lets the receiver recount at regular times how much memory the connection takes. */
  onPingSent?(): void;
  close(why: SocketClose): void;
  onDisconnected(): void;
}

export class MeteredSocket implements FrameReceiver, Pingable, Pausable {
  alive = true;
  pingBucket = 0;
  readonly #ws: ClientSocket;
  readonly #receiver: MessageReceiver;
  readonly #context: TunnelContext;
  #isClosed = false;

  constructor(ws: ClientSocket, receiver: MessageReceiver, context: TunnelContext) {
    this.#ws = ws;
    this.#receiver = receiver;
    this.#context = context;
    ws.connection = this;
    context.pinger.add(this);
  }

  get unsentBytes(): number {
    return this.#ws.bufferedAmount;
  }

  get unreadBytes(): number {
    return unreadInputMemory(this.#ws);
  }

  send(data: Uint8Array, onSent?: () => void): void {
    if (!this.#isClosed) this.#ws.send(data, onSent);
  }

  /** Closes the connection after everything that was sent before. */
  close([code, reason]: SocketClose = [CLOSE.normal, '']): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#ws.close(code, closeReason(reason));
    // a paused connection would never read the client's close frame
    if (this.#ws.isPaused) this.#ws.resume();
  }

  terminate(): void {
    this.#isClosed = true;
    this.#ws.terminate();
  }

  /** Returns false to get the same frame again after a pause. */
  receive(data: Buffer): boolean {
    this.alive = true;
    const receiver = this.#receiver;
    // input that arrived during a long stall of the event loop is too old to handle
    if (this.#context.wasStalled()) return true;
    if (receiver.allowance.pauseIfMustWait(this, receiver.user)) return false;
    try {
      if (!this.#isClosed) receiver.onMessage(data);
    } catch (error) {
      this.#context.stats.badFrames++;
      receiver.close(closeFor(this.#context.boundary.handleError(error)));
    }
    receiver.allowance.spend(this, 1, data.length);
    if (!this.#isClosed && receiver.isFull) this.pause();
    return true;
  }

  pause(): void {
    this.#ws.pause();
  }

  resume(): void {
    const receiver = this.#receiver;
    if (!this.#ws.isPaused || (!this.#isClosed && receiver.isFull)) return;
    this.alive = true;
    const isStillInDebt = receiver.allowance.spend(this, /* messages */ 0, /* bytes */ 0);
    if (!isStillInDebt) this.#ws.resume();
  }

  onPing(data: Buffer): void {
    if (this.#isClosed || this.#ws.isPaused) return;
    // a client that does not read must not be able to fill the memory with pongs
    if (this.unsentBytes < WINDOW_BYTES) this.#ws.pong(data);
    this.#receiver.allowance.spend(this, 1, data.length);
  }

  onProtocolError(): void {
    this.#context.stats.badFrames++;
  }

  onEnd(): void {
    this.#isClosed = true;
    this.#context.pinger.delete(this);
    this.#context.quotas.turnBudget.delete(this);
    this.#receiver.onDisconnected();
  }

  ping(): void {
    // a paused connection cannot receive the pong, and a closed one has its own timeout
    if (this.#isClosed || this.#ws.isPaused) this.alive = true;
    if (this.#isClosed) return;
    this.#ws.ping();
    this.#receiver.onPingSent?.();
  }

  onPingTimeout(): void {
    if (this.#ws.isPaused) return;
    this.#context.stats.closedSilent++;
    this.terminate();
  }

  shutDown(): void {
    this.#receiver.close(NODE_LEAVES);
  }
}
