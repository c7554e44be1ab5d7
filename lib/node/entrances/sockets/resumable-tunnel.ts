/** The tunnel for halod's own client. It outlives the client's connections (carriers), which carry its bytes in packets. */
import { randomBytes } from 'node:crypto';
import { CLOSE, HalodError } from '../../../base/errors.js';
import {
  encodePacket,
  RESUME_MS,
  SOCKET_LOST,
  type SocketClose,
  type SocketPacket,
  StreamEnd,
  WINDOW_BYTES,
} from '../../../wire/client/socket-stream.js';
import { Tunnel, type TunnelParts } from './tunnel.js';

/** Longer than the client tries to resume, because the node may notice a break first. */
const RESUME_WAIT_MS = RESUME_MS + 10_000;
/** A client needs two at a time, a poll and one other request. The rest is for requests that it has abandoned. */
const WAITING_REQUESTS_MAX = 8;

/** The current connection to the client: a WebSocket, or a poll. */
export interface PacketCarrier {
  /** A poll carries one packet, so it is not spent on an acknowledgement alone. */
  readonly isPoll: boolean;
  send(packet: Uint8Array): void;
  /** Called when the tunnel stops using this carrier. */
  dismiss(): void;
}

type State =
  | { readonly at: 'open' }
  /** The service has ended, and the client has not confirmed yet that it has all bytes. */
  | { readonly at: 'ending'; readonly why: SocketClose }
  /** The tunnel is kept for a while, so that a client that comes back learns the reason. */
  | { readonly at: 'closed'; readonly why: SocketClose };

/** The packet that closes a socket, whatever the client has received. */
export function closingPacket(close: SocketClose, received = 0): Uint8Array {
  return encodePacket({ at: 0, received, limit: 0, close });
}

export class ResumableTunnel extends Tunnel {
  /** Any client that knows the key may resume the socket. */
  readonly key = randomBytes(18).toString('base64url');
  readonly #resumeTimer: NodeJS.Timeout;
  #stream = new StreamEnd();
  #state: State = { at: 'open' };
  #carrier: PacketCarrier | null = null;
  #announcedLimit = 0;
  #clientHasKey = false;
  #mustSendPacket = false;
  #isFlushScheduled = false;
  #tokenState: 'valid' | 'expired' | 'checking' = 'valid';
  #waitingRequests = 0;
  #receivedAtClose = 0;

  /** `byKey`: the sockets that clients can resume. The tunnel adds and removes itself. */
  constructor(parts: TunnelParts, byKey: Map<string, ResumableTunnel>) {
    super(parts);
    byKey.set(this.key, this);
    this.#resumeTimer = setTimeout(() => {
      if (this.#carrier !== null) return;
      if (this.#state.at !== 'closed') this.context.stats.closedSilent++;
      this.close([SOCKET_LOST, 'the client did not come back in time']);
      byKey.delete(this.key);
    }, RESUME_WAIT_MS).unref();
  }

  get waitingBytes(): number {
    return this.#stream.pending + this.service.writableLength;
  }

  /** From now on packets go to `carrier`, beginning after the bytes that the client has acknowledged. */
  attach(carrier: PacketCarrier): void {
    this.#carrier?.dismiss();
    this.#carrier = carrier;
    this.#stream.rewind();
    this.#flushSoon({ evenIfEmpty: !carrier.isPoll });
  }

  detach(carrier: PacketCarrier): void {
    if (this.#carrier !== carrier) return;
    this.#carrier = null;
    this.#resumeTimer.refresh();
  }

  /** Charges a request over HTTP, and resolves once the quotas are out of debt. @throws HalodError `too-many` */
  async charge(bytes: number): Promise<void> {
    if (this.#waitingRequests >= WAITING_REQUESTS_MAX)
      throw new HalodError('too-many', 'too many requests wait for this socket');
    this.#waitingRequests++;
    await new Promise<void>((resume) => {
      const isInDebt = this.allowance.spend({ pause() {}, resume }, 1, bytes);
      if (!isInDebt) resume();
    });
    this.#waitingRequests--;
  }

  /** @throws HalodError `bad-request` */
  receive(packet: SocketPacket): void {
    if (this.#state.at === 'closed') return;
    const { head, data } = packet;
    this.#resumeTimer.refresh();
    this.#clientHasKey ||= head.key !== undefined;
    if (!this.#stream.fits(packet)) throw new HalodError('bad-request', 'the packet skips bytes of the stream');
    if (data.length > 0 && head.at + data.length > this.#limit)
      throw new HalodError('bad-request', 'the packet exceeds the limit that the node has announced');
    this.writeToService(this.#stream.accept(packet));
    if (this.#stream.pending < WINDOW_BYTES) this.service.resume();
    if (head.token !== undefined && this.#tokenState === 'expired') void this.#renew(head.token);
    if (head.end && this.#stream.hasAllOf(packet)) this.service.end();
    if (head.close && this.#stream.hasAllOf(packet)) this.close([CLOSE.normal, 'the client has closed the socket']);
    this.#flushSoon({ evenIfEmpty: this.#carrier?.isPoll === false });
  }

  /** The next packet for the client. Requests other than polls pass `bytesMax` 0, because their data could overtake a poll's. */
  nextPacket(bytesMax?: number): Uint8Array {
    const state = this.#state;
    if (state.at === 'closed') return closingPacket(state.why, this.#receivedAtClose);
    const stream = this.#stream;
    const [at, data] = stream.take(bytesMax);
    this.#announcedLimit = this.#limit;
    const head = {
      at,
      received: stream.received,
      limit: this.#announcedLimit,
      ...(!this.#clientHasKey && { key: this.key, node: this.context.core.id }),
      ...(this.#tokenState === 'expired' && { expired: true }),
      ...(state.at === 'ending' && stream.hasSentAll && { close: state.why }),
    };
    return encodePacket(head, data);
  }

  close(why: SocketClose): void {
    if (this.#state.at === 'closed') return;
    this.#state = { at: 'closed', why };
    this.#receivedAtClose = this.#stream.received;
    // frees the buffered bytes
    this.#stream = new StreamEnd();
    this.release();
    this.#flush();
  }

  override onTokenExpiry(isWarning: boolean): void {
    super.onTokenExpiry(isWarning);
    this.#tokenState = 'expired';
    this.#flushSoon({ evenIfEmpty: true });
  }

  protected onServiceData(data: Buffer): void {
    this.#stream.write(data);
    if (this.#stream.pending >= WINDOW_BYTES) this.service.pause();
    this.#flushSoon();
  }

  protected onServiceEnd(why: SocketClose): void {
    if (this.#state.at !== 'open') return;
    this.#state = { at: 'ending', why };
    this.#flushSoon({ evenIfEmpty: true });
  }

  protected onWrittenToService(): void {
    this.#flushSoon();
  }

  /** The stream offset up to which the client may send. It never falls, because each buffered byte also adds to `received`. */
  get #limit(): number {
    return this.#stream.received - this.service.writableLength + WINDOW_BYTES;
  }

  /** Sends pending data at the end of this turn. `evenIfEmpty`: send a packet even without data, because its head has news. */
  #flushSoon({ evenIfEmpty = false } = {}): void {
    this.#mustSendPacket ||= evenIfEmpty;
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    setImmediate(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (this.#carrier !== null && this.#hasPacketFor(this.#carrier)) {
      const carrier = this.#carrier;
      this.#mustSendPacket = false;
      carrier.send(this.nextPacket());
      if (carrier.isPoll || this.#state.at === 'closed') {
        this.detach(carrier);
        carrier.dismiss();
      }
    }
  }

  #hasPacketFor({ isPoll }: PacketCarrier): boolean {
    const { at } = this.#state;
    if (at === 'closed' || this.#mustSendPacket || this.#stream.sendable > 0) return true;
    // an earlier answer that announced the close may have been lost
    if (at === 'ending' && isPoll && this.#stream.hasSentAll) return true;
    // as in TCP, a window update is only worth a packet once the window has opened far enough
    return this.#limit - this.#announcedLimit >= WINDOW_BYTES / 4;
  }

  async #renew(token: string): Promise<void> {
    this.#tokenState = 'checking';
    try {
      await this.rights.renew(token);
    } catch (error) {
      // the client may send another token until the old one has finally expired
      this.context.boundary.handleError(error);
      this.#tokenState = 'expired';
      return;
    }
    if (this.#state.at === 'closed') return;
    this.#tokenState = 'valid';
    this.context.expiry.add(this, this.rights.access);
    this.enforce();
  }
}
