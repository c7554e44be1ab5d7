/**
 * One WebSocket to another node: first the handshake, then frames in both directions. peer-links.ts decides which of two
 * links to the same node stays, and reports links to the core.
 */

import { randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { RawData, WebSocket } from 'ws';
import { escapeControls } from '../../../base/control-characters.js';
import { CLOSE } from '../../../base/errors.js';
import { isPromise } from '../../../base/is-promise.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  ANNOUNCEMENT_MARK,
  type Announcement,
  decodeAnnouncement,
  encodeAnnouncement,
} from '../../../wire/peer/announcement.js';
import {
  HandshakeError,
  joinBytes,
  parseCloseReason,
  type Refusal,
  type RefusalCode,
  type Role,
  refusalReason,
} from '../../../wire/peer/handshake.js';
import { binaryHead } from '../../process/net/frame-head.js';
import {
  bypassesWs,
  limitPayload,
  readWholeMessages,
  rememberSocket,
  socketOf,
} from '../../process/net/ws-internals.js';
import { Handshake, type HandshakeStep, type LinkPeer, type LocalNode } from './handshake.js';
import type { LinkCipher } from './link-cipher.js';
import { isOfTrial, LinkMeter, startTrial } from './link-meter.js';

/**
 * Why a link ended. `refused`: no node listens at the address. `rejected`: one of the nodes ended it for the reason in `code`, in
 * the handshake or later. `timeout`: no answer, or another error of the connection. `closed`: any other end.
 */
export interface LinkEnd {
  readonly kind: 'closed' | 'refused' | 'timeout' | 'rejected';
  readonly code: RefusalCode | '';
  readonly text: string;
  /** True unless the other side closed the link. */
  readonly endedByUs: boolean;
  /** A server answered at the address, but not as a node, or not with an acceptable certificate. */
  readonly isForeign?: boolean;
  /** A certificate or a node's refusal shows that settings are wrong, and not that a node is still starting. */
  readonly isMisconfigured?: boolean;
}

/** An end that this node has caused or noticed, without a refusal by either side. */
export function localEnd(kind: LinkEnd['kind'], text: string): LinkEnd {
  return { kind, code: '', text, endedByUs: true };
}

/** Matches the codes with which Node.js refuses the certificate of a server. */
const CERTIFICATE_ERROR = /(?:^|_)CERT(?:_|$)|^(?:UNABLE_TO_VERIFY|INVALID_(?:CA|PURPOSE)$|PATH_LENGTH)/;

function endAfterError({ code = '', message }: NodeJS.ErrnoException): LinkEnd {
  if (!CERTIFICATE_ERROR.test(code)) return localEnd('timeout', message);
  // after a semicolon, Node.js advises a flag of its own, which --tls-ca overrides
  const [reason] = message.split(';');
  const text = `this node does not accept its TLS certificate (${reason}); check --tls-cert there and --tls-ca here`;
  return { ...localEnd('timeout', text), isForeign: true, isMisconfigured: true };
}

/** Whether the node is certainly not at its address: nothing listens there, or the link was rejected for a lasting reason. */
export function isGone({ kind, code }: LinkEnd): boolean {
  return kind === 'refused' || (kind === 'rejected' && !['busy', 'quarantined', 'timeout'].includes(code));
}

export interface LinkOwner {
  /** The other node has proved its identity. Return a refusal to reject it. The handshake waits for a promise. */
  onIdentified(link: PeerLink, peer: LinkPeer): Refusal | null | Promise<Refusal | null>;
  /** Whether the handshake must end with a trial, which shows that the link carries more than small messages. */
  needsTrial(peer: NodeId): boolean;
  /** One of the two nodes has put the link on trial. */
  onDoubt(peer: NodeId): void;
  /** The handshake is complete. Return a refusal to reject the link. */
  onReady(link: PeerLink, peer: LinkPeer): Refusal | null;
  onFrame(link: PeerLink, bytes: Uint8Array): void;
  onAnnouncement(link: PeerLink, announcement: Announcement): void;
  /** The link has sent something, so the owner should check later whether an answer came. */
  onAwaitingAnswer(): void;
  onCongested(link: PeerLink): void;
  /** Called exactly once. */
  onEnd(link: PeerLink, end: LinkEnd): void;
}

const CLOSE_CODES: Readonly<Partial<Record<RefusalCode, number>>> = {
  protocol: CLOSE.badFrame,
  secret: CLOSE.unauthorized,
  busy: CLOSE.tooMany,
  timeout: CLOSE.timeout,
  unneeded: CLOSE.normal,
  stopping: CLOSE.goingAway,
};

/** Up to this length, copying a frame behind its head costs less than writing two buffers. */
const JOINED_BYTES_MAX = 4_000;

const CONGESTED_BYTES = 2 * 1024 * 1024;
/** A link that delivers this much during its trial has passed it. */
const EARLY_BYTES_MAX = 1024 * 1024;

export class PeerLink {
  readonly role: Role;
  /** The address of the other node, for the log. */
  readonly remote: string;
  readonly meter = new LinkMeter({
    ping: () => this.#ping(),
    bytesRead: () => socketOf(this.#socket)?.bytesRead ?? 0,
    now: () => performance.now(),
  });
  /** When the handshake was complete, in monotonic ms; null before. */
  upAt: number | null = null;
  /** Number of keep-alive checks since anything was received. */
  missedKeepAlives = 0;
  /** When this node began to wait for an answer, in monotonic ms; null if it is not waiting. */
  #awaitingSince: number | null = null;
  /** The socket's `bytesRead` at the last call of `silentMs`. */
  #bytesRead = 0;
  readonly #socket: WebSocket;
  readonly #owner: LinkOwner;
  readonly #isEncrypted: boolean;
  /** When the handshake is complete, this becomes null and `#cipher` is set. */
  #handshake: Handshake | null;
  #cipher: LinkCipher | null = null;
  #peer: LinkPeer | null = null;
  /** During a trial: the frames of a peer that already uses the link. */
  #early: { readonly frames: Buffer[]; bytes: number } | null = null;
  #closeTimer: NodeJS.Timeout;
  /** Only the first cause is kept, because a socket that is being closed reports more errors. */
  #end: LinkEnd | null = null;
  #hasReportedEnd = false;

  /** `secretIndex`: which of `self.secrets` a dialer uses. */
  constructor(socket: WebSocket, role: Role, remote: string, self: LocalNode, owner: LinkOwner, secretIndex = 0) {
    this.#socket = socket;
    this.role = role;
    this.remote = remote;
    this.#owner = owner;
    this.#isEncrypted = self.isEncrypted;
    this.#handshake = new Handshake(role, self, secretIndex);
    this.#closeTimer = setTimeout(() => this.#timeOut(), LIMITS.handshakeMs);
    socket.on('message', (data: RawData, isBinary: boolean) => this.#onMessage(data as Buffer, isBinary));
    socket.on('upgrade', (response) => rememberSocket(socket, response.socket));
    socket.on('ping', (payload) => {
      if (this.isUp && isOfTrial(payload)) owner.onDoubt(this.#peer!.id);
    });
    socket.on('pong', (payload) => {
      this.missedKeepAlives = 0;
      if (!isOfTrial(payload)) this.meter.onPong();
    });
    socket.on('unexpected-response', (_request, response) => this.#onHttpAnswer(response));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED') this.#end ??= localEnd('refused', 'connection refused');
      else this.#end ??= endAfterError(error);
    });
    socket.on('close', (code: number, reason: Buffer) => this.#onClose(code, reason.toString()));
    if (role === 'listener') this.#write(this.#handshake.hello);
  }

  /** The link no longer keeps the process alive. */
  unref(): void {
    socketOf(this.#socket)?.unref();
  }

  /** The other node; null until it has proved its identity. */
  get peer(): LinkPeer | null {
    return this.#peer;
  }

  get isUp(): boolean {
    return this.upAt !== null && !this.#hasReportedEnd;
  }

  /** Frames are sent faster than the network or the peer takes them. */
  get isCongested(): boolean {
    return this.isUp && this.#socket.bufferedAmount > CONGESTED_BYTES;
  }

  /** Something was sent, and nothing has been received since. */
  get awaitsAnswer(): boolean {
    return this.#awaitingSince !== null;
  }

  /** How long an answer has been awaited; 0 if none is due. Restarts that time if bytes have arrived since the last call. */
  silentMs(now: number): number {
    if (this.#awaitingSince === null) return 0;
    // bytes count as well, because a large frame arrives in many pieces
    const bytesRead = socketOf(this.#socket)?.bytesRead ?? 0;
    if (bytesRead !== this.#bytesRead) this.#awaitingSince = now;
    this.#bytesRead = bytesRead;
    return now - this.#awaitingSince;
  }

  send(frame: Uint8Array): void {
    if (!this.isUp) return;
    if (this.#awaitingSince === null) {
      this.#awaitingSince = performance.now();
      this.#owner.onAwaitingAnswer();
    }
    const wasCongested = this.isCongested;
    this.#write(this.#isEncrypted ? this.#cipher!.seal(frame) : frame);
    this.meter.onSent(frame.length);
    if (!wasCongested && this.isCongested) this.#owner.onCongested(this);
    if (this.#socket.bufferedAmount > LIMITS.peerQueueBytesMax) {
      this.#end ??= localEnd('closed', `it reads too slowly: ${this.#socket.bufferedAmount} bytes are queued`);
      this.#socket.terminate();
    }
  }

  /** Settings are encrypted even if other frames are not, because they include digests of secrets. */
  announce(announcement: Announcement): void {
    if (!this.isUp) return;
    const bytes = encodeAnnouncement(announcement);
    const mark = Uint8Array.of(ANNOUNCEMENT_MARK);
    if (this.#isEncrypted) this.#write(this.#cipher!.seal(joinBytes(mark, bytes)));
    else this.#write(joinBytes(mark, this.#cipher!.seal(bytes)));
  }

  /** Whether the process at the other end answers a ping. Frames do not count, because they may have been sent before it died. */
  answersWithin(ms: number): Promise<boolean> {
    const payload = randomBytes(8);
    return new Promise((resolve) => {
      const end = (hasAnswered: boolean): void => {
        clearTimeout(timer);
        this.#socket.off('pong', onPong).off('close', onSilence);
        resolve(hasAnswered);
      };
      const onPong = (echo: Buffer): void => {
        if (echo.equals(payload)) end(true);
      };
      const onSilence = (): void => end(false);
      const timer = setTimeout(onSilence, ms);
      this.#socket.on('pong', onPong).on('close', onSilence);
      this.#ping(payload);
    });
  }

  #ping(payload?: Buffer): void {
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.ping(payload);
  }

  reject(refusal: Refusal): void {
    this.#end ??= { kind: 'rejected', code: refusal.code, text: refusal.text, endedByUs: true };
    if (this.#socket.readyState === this.#socket.CONNECTING) return this.#socket.terminate();
    this.#socket.close(CLOSE_CODES[refusal.code] ?? CLOSE.forbidden, refusalReason(refusal));
    // do not wait forever for the other side's close frame
    clearTimeout(this.#closeTimer);
    this.#closeTimer = setTimeout(() => this.#socket.terminate(), 1_000).unref();
  }

  terminate(): void {
    this.#end ??= localEnd('closed', 'terminated by this node');
    this.#socket.terminate();
  }

  /** Bypasses ws if possible, and writes head and payload together, because sending through ws costs a third more. */
  #write(bytes: Uint8Array): void {
    const socket = socketOf(this.#socket);
    if (socket === null) return;
    if (!bypassesWs) return this.#socket.send(bytes, { binary: true, compress: false });
    const isMasked = this.role === 'dialer';
    if (bytes.length <= JOINED_BYTES_MAX) {
      const frame = binaryHead(bytes.length, isMasked, bytes.length);
      frame.set(bytes, frame.length - bytes.length);
      return void socket.write(frame);
    }
    socket.cork();
    socket.write(binaryHead(bytes.length, isMasked));
    socket.write(bytes);
    socket.uncork();
  }

  #onMessage(data: Buffer, isBinary: boolean): void {
    this.missedKeepAlives = 0;
    this.#awaitingSince = null;
    if (this.#end !== null) return;
    if (this.#handshake === null) return this.#onFrame(data, isBinary);
    let step: HandshakeStep;
    try {
      if (!isBinary) throw new HandshakeError('protocol', 'messages between nodes must be binary');
      step = this.#handshake.receive(data);
    } catch (error) {
      const isExpected = error instanceof HandshakeError;
      return this.reject(isExpected ? error.refusal : { code: 'protocol', text: 'a message cannot be read' });
    }
    this.#onStep(step);
  }

  /** The upgrade was refused: by a web server, a proxy without a node behind it, or a node that does not let this one begin the handshake. */
  #onHttpAnswer(response: IncomingMessage): void {
    const finish = (body?: Buffer): void => {
      const refusal = refusalIn(body);
      const text = `it answered with HTTP ${response.statusCode}: ${refusal ?? 'no node serves there; check the port and the path'}`;
      this.#end ??= { ...localEnd('refused', text), isForeign: true, isMisconfigured: refusal !== null };
      this.#socket.terminate();
      this.#reportEnd();
    };
    response.once('data', finish).once('close', finish);
    response.on('error', () => undefined);
  }

  #onStep(step: HandshakeStep): void {
    switch (step.type) {
      case 'reply':
        return this.#write(step.bytes);
      case 'dialer-verified':
        return this.#identify(step.peer, () => this.#write(step.bytes));
      case 'listener-verified':
        return this.#identify(step.peer, () => {
          this.#write(this.#handshake!.accept());
          this.#finishHandshake(step.peer);
        });
      case 'complete':
        return this.#finishHandshake(step.peer);
      default:
        step satisfies never;
    }
  }

  #identify(peer: LinkPeer, proceed: () => void): void {
    this.#peer = peer;
    const decide = (refusal: Refusal | null): void => {
      if (refusal !== null) this.reject(refusal);
      else if (this.#end === null) proceed();
    };
    const verdict = this.#owner.onIdentified(this, peer);
    if (isPromise(verdict)) void verdict.then(decide);
    else decide(verdict);
  }

  #finishHandshake(peer: LinkPeer): void {
    this.#cipher = this.#handshake!.cipher;
    // until now, only messages as small as those of the handshake were allowed
    limitPayload(this.#socket, LIMITS.peerFrameBytesMax);
    readWholeMessages(this.#socket, this.role === 'listener', (payload) => this.#onMessage(payload, true));
    this.#handshake = null;
    if (!this.#owner.needsTrial(peer.id)) return this.#goUp(peer);
    this.#owner.onDoubt(peer.id);
    this.#early = { frames: [], bytes: 0 };
    startTrial(this.#socket, () => this.#passTrial());
  }

  #passTrial(): void {
    if (this.#early === null || this.#end !== null) return;
    const { frames } = this.#early;
    this.#early = null;
    this.#goUp(this.#peer!);
    for (const frame of frames) this.#onMessage(frame, true);
  }

  #goUp(peer: LinkPeer): void {
    clearTimeout(this.#closeTimer);
    this.upAt = performance.now();
    const refusal = this.#owner.onReady(this, peer);
    if (refusal !== null) this.reject(refusal);
  }

  #onFrame(data: Buffer, isBinary: boolean): void {
    if (!isBinary) return this.reject({ code: 'protocol', text: 'messages between nodes must be binary' });
    if (this.#early !== null) {
      this.#early.frames.push(data);
      this.#early.bytes += data.length;
      if (this.#early.bytes > EARLY_BYTES_MAX) this.#passTrial();
      return;
    }
    const opened = this.#isEncrypted ? this.#cipher!.open(data) : data;
    if (opened === null) return this.reject({ code: 'protocol', text: 'could not decrypt a frame' });
    if (opened[0] === ANNOUNCEMENT_MARK) return this.#onAnnouncement(opened.subarray(1));
    this.#owner.onFrame(this, opened);
  }

  #onAnnouncement(bytes: Uint8Array): void {
    let announcement: Announcement;
    try {
      // bytes that cannot be decrypted count as empty, which fails to decode
      announcement = decodeAnnouncement(this.#isEncrypted ? bytes : (this.#cipher!.open(bytes) ?? new Uint8Array(0)));
    } catch {
      return this.reject({ code: 'protocol', text: 'an announcement of settings cannot be read' });
    }
    this.#owner.onAnnouncement(this, announcement);
  }

  #timeOut(): void {
    const text =
      this.#early === null
        ? `no handshake within ${LIMITS.handshakeMs} ms`
        : 'the link carries only small messages; check its MTU and its bandwidth';
    this.#end ??= { ...localEnd('timeout', text), code: 'timeout' };
    if (this.#socket.readyState === this.#socket.OPEN) this.#socket.close(CLOSE.timeout, 'timeout: no handshake');
    // the close frame needs a moment to be sent
    setTimeout(() => this.#socket.terminate(), 100).unref();
  }

  #onClose(closeCode: number, reason: string): void {
    const { code, text } = parseCloseReason(reason);
    // WebSocket close codes from 4000 are defined by the application
    if (closeCode >= 4_000) this.#end ??= { kind: 'rejected', code, text, endedByUs: false };
    else this.#end ??= { kind: 'closed', code, text: text || `closed with ${closeCode}`, endedByUs: false };
    this.#reportEnd();
  }

  #reportEnd(): void {
    if (this.#hasReportedEnd) return;
    this.#hasReportedEnd = true;
    clearTimeout(this.#closeTimer);
    this.#owner.onEnd(this, this.#end!);
  }
}

/** If a node has refused the upgrade, returns its reason. That is short enough to be in the body's first chunk. */
function refusalIn(body: Buffer | undefined): string | null {
  try {
    const { code, message } = JSON.parse(String(body)).error;
    if (code === 'forbidden' && typeof message === 'string') return escapeControls(message.slice(0, 200));
  } catch {
    // any other body comes from another program
  }
  return null;
}
