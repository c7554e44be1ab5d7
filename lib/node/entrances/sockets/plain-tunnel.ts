/** A plain socket, which any WebSocket client can use: its messages form the byte stream, which cannot be resumed. */
import { type SocketClose, WINDOW_BYTES } from '../../../wire/client/socket-stream.js';
import type { ClientSocket } from '../connections/client-socket.js';
import { type MessageReceiver, MeteredSocket } from './metered-socket.js';
import { Tunnel, type TunnelParts } from './tunnel.js';

export class PlainTunnel extends Tunnel implements MessageReceiver {
  readonly #client: MeteredSocket;

  constructor(parts: TunnelParts, ws: ClientSocket) {
    super(parts);
    this.#client = new MeteredSocket(ws, this, parts.context);
  }

  get isFull(): boolean {
    return this.service.writableLength >= WINDOW_BYTES;
  }

  get waitingBytes(): number {
    return this.#client.unsentBytes + this.#client.unreadBytes + this.service.writableLength;
  }

  onMessage(data: Buffer): void {
    this.writeToService(data);
  }

  onPingSent(): void {
    this.context.backlog.update(this);
  }

  onDisconnected(): void {
    this.release();
  }

  close(why: SocketClose): void {
    this.#client.close(why);
    this.release();
  }

  override terminate(): void {
    super.terminate();
    this.#client.terminate();
  }

  protected onServiceData(data: Buffer): void {
    this.#client.send(data, this.#onSent);
    if (this.#client.unsentBytes >= WINDOW_BYTES) this.service.pause();
  }

  protected onServiceEnd(why: SocketClose): void {
    // the quotas stay in use until the client has read the rest
    this.#client.close(why);
  }

  protected onWrittenToService(): void {
    this.#client.resume();
  }

  readonly #onSent = (): void => {
    if (!this.service.isPaused()) return;
    // a ping waits behind these bytes, so a client that reads slowly cannot answer it in time
    this.#client.alive = true;
    if (this.#client.unsentBytes < WINDOW_BYTES) this.service.resume();
  };
}
