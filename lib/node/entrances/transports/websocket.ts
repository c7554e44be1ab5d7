/**
 * Clients over WebSocket, in any protocol. Each connection is one object without closures, because tens of thousands may be idle
 * and should take little memory. Encoded frames are written directly to the socket, not through ws, which saves two fifths of the
 * cost of a send. If the internals of ws are not as expected, frames are sent through ws instead.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { CLOSE } from '../../../base/errors.js';
import { frameBytesMaxOf, LIMITS } from '../../../base/limits.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Random } from '../../../core/runtime/random.js';
import type { Access } from '../../access/auth/authenticator.js';
import type { Allowance } from '../../access/limits/quotas.js';
import type { ClientMistakes } from '../../access/logs/client-mistakes.js';
import type { Target } from '../../process/net/target.js';
import {
  bypassesWs,
  limitPayload,
  payloadLimitOf,
  socketOf,
  unreadInputMemory,
  watchUnreadInput,
} from '../../process/net/ws-internals.js';
import type { ClientSocket, FrameReceiver } from '../connections/client-socket.js';
import type { Departures } from '../connections/departures.js';
import {
  type ClientFrame,
  closeReason,
  isBinaryFrame,
  isPing,
  isPong,
  numberedPingFrame,
  PING_FRAME,
  payloadOf,
  pongFrame,
} from '../connections/frames.js';
import type { SocketKeeper } from '../connections/sockets.js';
import type { DirectUrls } from '../http/direct-urls.js';
import { ClientPipeline, type PipelineContext } from '../pipeline/client-pipeline.js';
import type { ClientConnection, SessionPlacement } from '../pipeline/connection.js';

export interface WebSocketContext extends PipelineContext {
  readonly options: NodeOptions;
  readonly departures: Departures;
  readonly directUrls: DirectUrls | null;
  readonly mistakes: ClientMistakes;
  readonly random: Random;
}

/** `CallContext`: what the protocol's HTTP calls need. */
export interface WebSocketProtocol<CallContext = unknown> {
  readonly path: string;
  readonly subprotocols: readonly string[];
  /** Reads an upgrade request. Returns what to call once the handshake is done. @throws HalodError to refuse it */
  admit(
    request: IncomingMessage,
    target: Target,
    context: WebSocketContext,
  ): (opened: OpenedSocket) => ClientConnection;
  /** Handles the HTTP calls that belong to the protocol. Returns undefined for another path. @throws HalodError */
  readonly serve?: (
    response: ServerResponse,
    target: Target,
    context: CallContext,
    keeper: SocketKeeper,
  ) => Promise<void> | undefined;
}

export interface OpenedSocket {
  readonly ws: ClientSocket;
  readonly allowance: Allowance;
  readonly keeper: SocketKeeper;
  readonly context: WebSocketContext;
}

const EMPTY_PONG = pongFrame(Buffer.alloc(0));

export abstract class WebSocketConnection<Command>
  extends ClientPipeline<Command, WebSocketContext>
  implements FrameReceiver
{
  readonly #ws: ClientSocket;
  readonly #keeper: SocketKeeper;
  #bytesReadAtPing = 0;
  #pausedAt: number | null = null;

  /** `extraBytes` raises the size limit before authentication, for a protocol whose first frame carries more than the token. */
  constructor({ ws, allowance, keeper, context }: OpenedSocket, extraBytes = 0) {
    super(context, allowance);
    this.#keeper = keeper;
    this.#ws = ws;
    if (context.authenticator.requiresTokens)
      limitPayload(ws, Math.min(LIMITS.unauthenticatedFrameBytesMax + extraBytes, LIMITS.clientFrameBytesMax));
    context.stats.webSockets++;
    ws.connection = this;
    watchUnreadInput(ws, this);
    ws.departures = context.departures;
    const { socket } = this;
    if (socket !== null) context.departures.watch(socket);
    // pauses if the address has exceeded its quota, so that reconnecting does not evade the limits
    allowance.spend(this, 0, 0);
  }

  protected allowLargeFrames(): void {
    limitPayload(this.#ws, frameBytesMaxOf(this.context.options));
  }

  protected override admit(access: Access, placement: SessionPlacement): void {
    this.allowLargeFrames();
    // on a full node, only an app's connection is protected from being closed to free a file descriptor
    const { core, options } = this.context;
    const isAppWithKey = access.grants.isApp === true && options.apiKey.length > 0;
    this.keepSocket(!core.balance.isFull || isAppWithKey);
    super.admit(access, placement);
  }

  close(code: number, reason: string): void {
    if (this.isClosed) return;
    this.logEnd(code, reason);
    this.flush();
    this.dropInput();
    this.keepSocket(false);
    try {
      this.#ws.close(code, closeReason(reason));
      // a paused socket would not read the client's close frame
      if (this.#ws.isPaused) this.#ws.resume();
    } catch (error) {
      this.context.boundary.handleError(error);
      this.#ws.terminate();
    }
  }

  protected get isPaused(): boolean {
    return this.#ws.isPaused;
  }

  pause(): void {
    this.#pausedAt ??= this.context.now();
    this.#ws.pause();
  }

  resume(): void {
    if (!this.mayRead() || this.#pausedAt === null) return;
    this.closeIfStale(this.#pausedAt);
    this.#pausedAt = null;
    this.probe();
    // if the probe has failed, the client is gone, and what it sent during the pause is dropped
    if (this.socket?.errored) this.terminate();
    else this.#ws.resume();
  }

  /** Writes an empty pong, which no client answers. During a pause, only a failed write shows that the client is gone. */
  probe(): void {
    const { socket } = this;
    if (socket !== null) this.write(socket, EMPTY_PONG);
  }

  /** Answers pings itself, because ws would need a closure for each connection. */
  onPing(data: Buffer): void {
    // a client that has sent too much gets no answer until it is resumed
    if (this.isClosed || this.#ws.isPaused) return;
    this.push(pongFrame(data));
    this.allowance?.spend(this, 1, data.length);
  }

  onUnreadInput(): void {
    this.context.backlog.update(this);
  }

  onProtocolError(error: NodeJS.ErrnoException): void {
    this.context.stats.badFrames++;
    const isTooLarge = error.code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH';
    const code = isTooLarge ? 'too-large' : 'bad-request';
    const limit = isTooLarge ? payloadLimitOf(this.#ws) : undefined;
    const message = limit === undefined ? error.message : `the frame is larger than ${limit} bytes`;
    if (this.session === null) this.context.userLog.onRefusal('', 'connect', '', { code, message });
    else this.logEnd(code, message);
  }

  onEnd(): void {
    this.context.stats.webSockets--;
    this.onInputEnded();
  }

  ping(): void {
    if (this.isClosed) return;
    // a paused connection cannot receive the answer to a ping, so it must not time out
    if (this.#ws.isPaused) this.alive = true;
    this.#bytesReadAtPing = this.socket?.bytesRead ?? 0;
    this.push(PING_FRAME);
  }

  protected get answersPings(): boolean {
    return true;
  }

  protected writePing(number: number): void {
    this.push(numberedPingFrame(number));
  }

  onPingTimeout(): void {
    // on a slow link, the answer may wait behind a large frame that is still arriving
    if (!this.isClosed && (this.socket?.bytesRead ?? 0) > this.#bytesReadAtPing) return;
    this.context.stats.closedSilent++;
    this.logEnd('silent', 'the client did not answer a ping');
    this.#ws.terminate();
  }

  terminate(): void {
    this.dropInput();
    this.#ws.terminate();
  }

  shutDown(): void {
    this.end(CLOSE.draining, 'draining: this node is stopping');
  }

  override get waitingBytes(): number {
    return super.waitingBytes + unreadInputMemory(this.#ws);
  }

  protected get socket(): Socket | null {
    return socketOf(this.#ws);
  }

  protected override write(socket: Socket, frame: ClientFrame): void {
    if (bypassesWs) super.write(socket, frame);
    else if (isPing(frame)) this.#ws.ping(payloadOf(frame));
    else if (isPong(frame)) this.#ws.pong(payloadOf(frame));
    else this.#ws.send(payloadOf(frame), { binary: isBinaryFrame(frame), compress: false });
  }

  protected override get canJoinFrames(): boolean {
    return bypassesWs;
  }

  protected closeSlow(): void {
    // if the client does not read the close frame either, ws closes the connection after a while
    this.end(CLOSE.slow, 'slow: too much is waiting to be read');
  }

  /** A connection that is not kept may be closed to make room for another. */
  protected keepSocket(isKept: boolean): void {
    const { socket } = this;
    if (socket === null) return;
    if (isKept) this.#keeper.keep(socket);
    else this.#keeper.release(socket);
  }
}
