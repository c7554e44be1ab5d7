/**
 * Clients over WebSocket. Each connection is one object without closures, because tens of thousands may be idle and should
 * take little memory. Encoded frames are written directly to the socket, not through ws, which saves two fifths of the cost
 * of a send. If the internals of ws are not as expected, frames are sent through ws instead.
 */
import type { Socket } from 'node:net';
import type { SessionSink } from '../../core/session/types.js';
import type { After, ClientMessage, ClientMessageOf, ServerMessage } from '../../wire/client.js';
import { type MessageHandler, readJsonFrame } from '../../wire/codec-client.js';
import { readMsgpackFrame } from '../../wire/codec-client-msgpack.js';
import type { Entry } from '../../wire/entry.js';
import { plainError } from '../../wire/error-meanings.js';
import { CLOSE, type ErrorBody, HalodError } from '../../wire/errors.js';
import { LIMITS } from '../../wire/limits.js';
import type { Access } from '../auth/authenticator.js';
import type { Turns } from '../auth/turns.js';
import type { SocketKeeper } from '../http/sockets.js';
import type { Allowance } from '../limits/quotas.js';
import type { NodeContext } from '../node-context.js';
import type { ClientSocket, FrameReceiver } from './client-socket.js';
import { ClientConnection } from './connection.js';
import {
  type ClientFrame,
  closeCodeOf,
  closeReason,
  frameOf,
  isPong,
  PING_FRAME,
  payloadOf,
  pongFrame,
  serverFrame,
} from './frames.js';
import { startPositionsOf } from './start-positions.js';
import type { UpgradeRequest } from './upgrade-request.js';
import { WaitingMessages } from './waiting-messages.js';
import { bypassesWs, limitPayload, socketOf, unreadInputBytes } from './ws-internals.js';

/** The connection whose frame is being read. One variable is enough for all, because reading a frame is not interrupted. */
let readingFrom: WebSocketConnection | null = null;
/** Number of messages in the current frame. */
let messagesRead = 0;

/** Messages that may wait while a token is being checked: one read of 64 KiB holds this many of the shortest JSON messages. */
const WAITING_MESSAGES_MAX = 4_096;

type State =
  /** The client is not identified yet. `timer` closes the connection if the client must send a token and does not. */
  | { readonly at: 'new'; readonly upgrade: UpgradeRequest; readonly timer: NodeJS.Timeout | null }
  /** A token is being checked, or the app is being asked who the client is. */
  | { readonly at: 'checking'; readonly waiting: ClientMessage[] };

const EMPTY_PONG = pongFrame(Buffer.alloc(0));
const HEARTBEAT = {
  'ws-json': serverFrame({ type: 'pong' }, 'ws-json'),
  'ws-msgpack': serverFrame({ type: 'pong' }, 'ws-msgpack'),
} as const;

export class WebSocketConnection extends ClientConnection implements SessionSink, MessageHandler, FrameReceiver {
  readonly #ws: ClientSocket;
  readonly #keeper: SocketKeeper;
  readonly #framing: 'ws-json' | 'ws-msgpack';
  /** null while messages are handled immediately, and after the end. */
  #state: State | null;
  /** null unless the app is being asked about a message. */
  #waiting: WaitingMessages | null = null;
  #closed = false;
  #bytesReadAtPing = 0;

  constructor(
    ws: ClientSocket,
    upgrade: UpgradeRequest,
    allowance: Allowance,
    context: NodeContext,
    keeper: SocketKeeper,
  ) {
    super(context, allowance);
    this.#keeper = keeper;
    this.#ws = ws;
    this.#framing = upgrade.subprotocol === 'halod.v1.msgpack' ? 'ws-msgpack' : 'ws-json';
    const { requiresTokens } = context.authenticator;
    const timer = requiresTokens ? setTimeout(() => this.#onTokenTimeout(), LIMITS.handshakeMs) : null;
    if (requiresTokens) limitPayload(ws, LIMITS.unauthenticatedFrameBytesMax);
    this.#state = { at: 'new', upgrade, timer };
    context.stats.webSockets++;
    ws.connection = this;
    ws.departures = context.departures;
    const { socket } = this;
    if (socket !== null) context.departures.watch(socket);
    // pauses if the address has exceeded its quota, so that reconnecting does not evade the limits
    allowance.spend(this, 0, 0);
    if (upgrade.isIdentified) this.#authenticate(upgrade, {});
  }

  // output, called by the session

  entry(entry: Entry, wasMissed: boolean): void {
    if (this.#closed || !this.takes(entry)) return;
    this.context.stats.deliveries++;
    try {
      const frame = frameOf(entry, this.#framing);
      this.push(frame, entry);
      if (wasMissed) this.#chargeAnswer(frame);
    } catch (error) {
      this.onUnexpectedError(error);
    }
  }

  send(message: ServerMessage): void {
    if (this.#closed) return;
    this.newestValues?.onMessage(message);
    if (message.type === 'subscribed') this.#keepSocket(true);
    try {
      const frame = serverFrame(message, this.#framing);
      this.push(frame, message);
      if (message.type === 'history' || message.type === 'presence') this.#chargeAnswer(frame);
    } catch (error) {
      this.onUnexpectedError(error);
    }
  }

  #chargeAnswer(frame: ClientFrame): void {
    // `receive` charges the answers that are sent while it reads
    if (readingFrom !== this) this.allowance?.chargeWork(0, frame.length);
  }

  close(code: number, reason: string): void {
    if (this.#closed) return;
    this.flush();
    this.#closed = true;
    this.#waiting = null;
    this.#keepSocket(false);
    if (code === CLOSE.redirect) this.context.stats.clientsRedirected++;
    try {
      this.#ws.close(code, closeReason(reason));
      // otherwise the client's close frame would not be read
      if (this.#ws.isPaused) this.#ws.resume();
    } catch (error) {
      this.context.boundary.handleError(error);
      this.#ws.terminate();
    }
  }

  // incoming frames

  /** Returns false if the frame must wait until a pause ends. Drops a frame that is too old because the process was stalled. */
  receive(data: Buffer, isBinary: boolean): boolean {
    this.alive = true;
    if (this.context.wasStalled()) return true;
    if (this.allowance?.pauseIfMustWait(this, this.session?.user ?? '')) return false;
    if (this.#closed) {
      // the client has not answered the close frame yet, and may go on sending as fast as it can
      this.allowance?.spend(this, 1, data.length);
      return true;
    }
    readingFrom = this;
    messagesRead = 0;
    const queuedBefore = this.queuedBytes;
    try {
      if (this.#framing === 'ws-json') {
        if (isBinary) throw new HalodError('bad-request', 'this connection uses JSON: send text messages');
        readJsonFrame(data, this);
      } else {
        if (!isBinary) throw new HalodError('bad-request', 'this connection uses MessagePack: send binary messages');
        readMsgpackFrame(data, this);
      }
    } catch (error) {
      this.context.stats.badFrames++;
      this.#closeWith(this.context.boundary.handleError(error));
    }
    // charge the answers too, because a few bytes may ask for megabytes of history
    const answered = Math.max(0, this.queuedBytes - queuedBefore);
    this.allowance?.spend(this, Math.max(1, messagesRead), data.length + answered);
    readingFrom = null;
    this.#waiting?.onFrame(messagesRead, data.length);
    if (this.#waiting?.isFull) this.pause();
    return true;
  }

  pause(): void {
    this.#ws.pause();
  }

  /** Resumes reading, unless a token is being checked, too much waits for the app, or the user or the address has sent too much. */
  resume(): void {
    if (this.#state?.at === 'checking' || this.#waiting?.isFull || this.allowance?.spend(this, 0, 0) === true) return;
    this.probe();
    // do not read what the client sent before it disconnected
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
    if (this.#closed || this.#ws.isPaused) return;
    this.push(pongFrame(data));
    this.allowance?.spend(this, 1, data.length);
  }

  message(message: ClientMessage): void {
    if (this.#closed) return;
    const state = this.#state;
    if (message.type === 'connect' && message.heartbeats) this.wantsHeartbeats = true;
    if (state?.at !== 'new') messagesRead += message.type === 'publish' ? message.messages.length : 1;
    if (state === null) return this.#handle(message);
    if (state.at === 'checking') {
      // with a session, only the rest of one frame waits here, and its size is limited
      if (this.session === null && state.waiting.length >= WAITING_MESSAGES_MAX)
        return this.#closeWith(plainError('too-many'));
      state.waiting.push(message);
      return;
    }
    if (message.type === 'connect') return this.#authenticate(state.upgrade, message);
    // if a client does not begin with `connect`, only its upgrade request says who it is
    this.#authenticate(state.upgrade, {});
    if (!this.#closed) this.message(message);
  }

  onInvalidMessage(error: ErrorBody, ref: number | undefined, channel: string | undefined): void {
    this.context.stats.badFrames++;
    this.send({
      type: 'error',
      ...(ref === undefined ? {} : { ref }),
      ...(channel === undefined ? {} : { channel }),
      error,
    });
  }

  onProtocolError(): void {
    this.context.stats.badFrames++;
  }

  onEnd(): void {
    this.#closed = true;
    this.context.stats.webSockets--;
    if (this.#state?.at === 'new' && this.#state.timer !== null) clearTimeout(this.#state.timer);
    this.#state = null;
    this.context.quotas.turnBudget.delete(this);
    // a client may publish and close without waiting for the answer
    if (this.#waiting === null) this.socketClosed();
    else void this.#waiting.add(() => this.socketClosed());
  }

  // lifecycle

  ping(): void {
    if (this.#closed) return;
    // a paused connection cannot receive the answer to a ping, so it must not time out
    if (this.#ws.isPaused) this.alive = true;
    if (unreadInputBytes(this.#ws) > 0) this.context.backlog.update(this);
    this.#bytesReadAtPing = this.socket?.bytesRead ?? 0;
    this.push(PING_FRAME);
  }

  /** A message, because pages cannot see the pings of WebSocket. */
  protected sendHeartbeat(): void {
    if (!this.#closed) this.push(HEARTBEAT[this.#framing]);
  }

  onPingTimeout(): void {
    // on a slow link, the answer may wait behind a large frame that is still arriving
    if (!this.#closed && (this.socket?.bytesRead ?? 0) > this.#bytesReadAtPing) return;
    this.context.stats.closedSilent++;
    this.#ws.terminate();
  }

  terminate(): void {
    this.#closed = true;
    this.#waiting = null;
    this.#ws.terminate();
  }

  shutDown(): void {
    this.#end(CLOSE.draining, 'draining: this node is stopping');
  }

  /** First asks the client for a new token, and disconnects it if it sends none. */
  onTokenExpiry(isWarning: boolean): void {
    if (this.#closed) return;
    const error = new HalodError('unauthorized', 'the token has expired or is no longer accepted');
    if (isWarning) this.send({ type: 'error', error: error.toBody() });
    else this.#closeWith(error);
  }

  override get waitingBytes(): number {
    return super.waitingBytes + unreadInputBytes(this.#ws);
  }

  protected get socket(): Socket | null {
    return socketOf(this.#ws);
  }

  protected override write(socket: Socket, frame: ClientFrame): void {
    if (bypassesWs) super.write(socket, frame);
    else if (frame === PING_FRAME) this.#ws.ping();
    else if (isPong(frame)) this.#ws.pong(payloadOf(frame));
    else this.#ws.send(payloadOf(frame), { binary: this.#framing === 'ws-msgpack', compress: false });
  }

  protected override get canJoinFrames(): boolean {
    return bypassesWs;
  }

  protected closeSlow(): void {
    // if the client does not read the close frame either, ws closes the connection after a while
    this.#end(CLOSE.slow, 'slow: too much is waiting to be read');
  }

  #authenticate(upgrade: UpgradeRequest, connect: Partial<Extract<ClientMessage, { type: 'connect' }>>): void {
    if (this.#state?.at === 'new' && this.#state.timer !== null) clearTimeout(this.#state.timer);
    const relay = upgrade.relay || connect.relay === true;
    const open = (access: Access): void => this.#open(access, relay, connect.after, upgrade);
    const refuse = (refusal: HalodError): void => this.#closeWith(refusal);
    try {
      const { bearer, clientAgeMs, request } = upgrade;
      const { token = upgrade.token, user = upgrade.user } = connect;
      const access = this.context.authenticator.authenticate({ bearer, token, user, clientAgeMs }, request);
      if (!(access instanceof Promise)) return open(access);
      this.#waitFor(access, open, refuse);
    } catch (error) {
      refuse(this.context.boundary.handleError(error));
    }
  }

  /** Messages that arrive meanwhile wait for the answer, to keep their order. */
  #waitFor<T>(answer: Promise<T>, proceed: (value: T) => void, refuse: (refusal: HalodError) => void): void {
    const { boundary } = this.context;
    const waiting: ClientMessage[] = [];
    this.#state = { at: 'checking', waiting };
    this.pause();
    const settle = (act: () => void): void => {
      if (this.#closed) return;
      this.#state = null;
      act();
      for (const message of waiting) this.message(message);
      this.resume();
    };
    const fail = (refusal: HalodError): void => this.#closeWith(refusal);
    answer.then(
      boundary.guard((value) => settle(() => proceed(value)), fail),
      boundary.guard((error: unknown) => settle(() => refuse(boundary.handleError(error))), fail),
    );
  }

  /** `after`: where to start in the user's own channel, from `connect`. If undefined, `upgrade.after` applies. */
  #open(access: Access, relay: boolean, after: After | undefined, upgrade: UpgradeRequest): void {
    this.#state = null;
    limitPayload(this.#ws, LIMITS.clientFrameBytesMax);
    const { context } = this;
    const { user, grants, firstConnectedAt, info } = access;
    const ownChannel = user !== '' && after === undefined ? [`@${user}`] : [];
    let startOf: (channel: string) => After;
    try {
      const address = this.allowance?.address ?? '';
      this.allowance?.admit(access, 'connection');
      // a node without keys cannot tell the app from a crowd of clients, so all share the time of a turn
      if (access.grants.isApp && !context.authenticator.trustsEveryone) this.allowance = null;
      startOf = startPositionsOf(upgrade.after ?? 'now', [...upgrade.channels, ...ownChannel]);
      const ownStart = user === '' ? {} : { after: after ?? startOf(`@${user}`) };
      const { directUrlOf } = upgrade;
      const request = { user, address, grants, firstConnectedAt, info, relay, movable: true, directUrlOf, ...ownStart };
      // beyond the limit of clients, only the app's own publishers may keep a descriptor
      this.#keepSocket(!context.core.balance.isFull || context.authenticator.isApiKey(upgrade.bearer));
      this.user = user;
      this.session = context.core.openSession(this, request, context.now());
    } catch (error) {
      return this.#closeWith(context.boundary.handleError(error));
    }
    context.expiry.add(this, access);
    context.requestFlush();
    for (const channel of upgrade.channels) this.message({ type: 'subscribe', channel, after: startOf(channel) });
  }

  #keepSocket(isKept: boolean): void {
    const { socket } = this;
    if (socket !== null) this.#keeper[isKept ? 'keep' : 'release'](socket);
  }

  #handle(message: ClientMessage): void {
    if (message.type === 'refresh') return this.#refresh(message.token);
    if (message.type === 'ping' || (this.#waiting === null && !this.#needsApp(message))) return this.#perform(message);
    const waiting = this.#waiting ?? this.#beginWaiting();
    const { boundary } = this.context;
    const check = this.#ask(message, waiting.turns);
    const finish = boundary.guard(
      (result: ClientMessage | HalodError) => {
        if (this.#waiting !== waiting) return;
        if (result instanceof HalodError) this.session?.refuse(message, result);
        else this.#perform(result);
      },
      (refusal) => this.#closeWith(refusal),
    );
    // what the app had allowed may have been revoked while the message waited
    void waiting.add(async () => finish(await (check ?? this.#ask(message, waiting.turns) ?? message)));
  }

  #beginWaiting(): WaitingMessages {
    const onProgress = (hasRoomAgain: boolean): void => {
      if (this.#waiting !== waiting) return;
      if (waiting.isEmpty) this.#waiting = null;
      if (hasRoomAgain && !this.#closed) this.resume();
    };
    const waiting = new WaitingMessages(this.context.boundary.guard(onProgress, (refusal) => this.#closeWith(refusal)));
    this.#waiting = waiting;
    return waiting;
  }

  #needsApp(message: ClientMessage): boolean {
    const { session, context } = this;
    if (session === null) return false;
    if (message.type === 'publish') return context.publishChecks.isNeeded(session, message.messages);
    const reads = message.type === 'subscribe' || message.type === 'history' || message.type === 'presence';
    if (!reads || session.grants.decisions === undefined) return false;
    return !context.core.permissions.maySubscribe(session, message.channel);
  }

  /** Resolves with the message as it is to be handled, or with why the app could not decide. Null if there is nothing to ask. */
  #ask(message: ClientMessage, turns: Turns): Promise<ClientMessage | HalodError> | null {
    if (!this.#needsApp(message)) return null;
    const session = this.session!;
    const { gate, publishChecks, boundary } = this.context;
    const refusalOf = (error: unknown): HalodError => boundary.handleError(error);
    if (message.type === 'publish')
      return publishChecks
        .check(session, message.messages, turns)
        .then((messages) => ({ ...message, messages }), refusalOf);
    const { channel } = message as ClientMessageOf<'subscribe' | 'history' | 'presence'>;
    // if the app forbids the channel, the session refuses the message
    const decide = async (): Promise<unknown> => this.#closed || gate.ask(session, 'subscribe', [channel]);
    return turns.run(channel, decide).then(() => message, refusalOf);
  }

  #perform(message: ClientMessage): void {
    if (message.type === 'publish') this.context.stats.publishesWs += message.messages.length;
    this.session?.onMessage(message, this.context.now());
    this.context.requestFlush();
  }

  #refresh(token: string): void {
    const { authenticator } = this.context;
    if (!authenticator.acceptsTokens) return;
    const verify = (): Access | Promise<Access> =>
      authenticator.authenticate({ bearer: '', token, user: '', clientAgeMs: 0 });
    // earlier messages need the permissions of the old token, and later ones may need those of the new one
    this.#waitFor(
      this.#waiting?.add(() => undefined).then(verify) ?? Promise.resolve(verify()),
      (access) => this.#regrant(access),
      (refusal) => this.send({ type: 'error', error: refusal.toBody() }),
    );
  }

  #regrant(access: Access): void {
    if (this.session === null) return;
    if (access.user !== this.session.user) throw new HalodError('forbidden', 'the token is for another user');
    // a new token does not change what the app has decided about this connection
    const { decisions } = this.session.grants;
    this.session.regrant(decisions === undefined ? access.grants : { ...access.grants, decisions });
    this.context.requestFlush();
    this.context.expiry.add(this, access);
  }

  #onTokenTimeout(): void {
    this.#closeWith(new HalodError('unauthorized', `no token within ${LIMITS.handshakeMs} ms`));
  }

  #closeWith(error: HalodError): void {
    if (this.#closed) return;
    this.send({ type: 'error', error: error.toBody() });
    this.#end(closeCodeOf(error), `${error.code}: ${error.message}`);
  }

  /** An unexpected error in a request of this client, or in writing to it. */
  onUnexpectedError(error: unknown): void {
    const { code, message } = this.context.boundary.handleError(error);
    this.#end(CLOSE.internal, `${code}: ${message}`);
  }

  #end(code: number, reason: string): void {
    if (this.#closed) return;
    this.close(code, reason);
    // in a later turn, because `endSession` calls the core, which may still be running
    setImmediate(() => this.endSession());
  }
}
