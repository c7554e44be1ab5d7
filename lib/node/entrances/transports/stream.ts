/**
 * Streams for clients that only read: server-sent events, or one JSON object per line. The response has no length and is not
 * chunked: it ends when its connection closes. So the bytes of a message are the same for all readers, and are written directly
 * to the socket.
 */

import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { CLOSE } from '../../../base/errors.js';
import type { StreamPositions } from '../../../core/clients/session/stream-positions.js';
import type { Entry } from '../../../wire/entry/entry.js';
import type { After, PresenceRequest, ServerMessage } from '../../../wire/messages.js';
import { isStartWord } from '../../../wire/position/after.js';
import type { Access } from '../../access/auth/authenticator.js';
import type { Choice } from '../../access/chosen/choice.js';
import { ChosenPositions } from '../../access/chosen/chosen-positions.js';
import type { Allowance } from '../../access/limits/quotas.js';
import { frameOf, jsonOf, jsonOfMessage, positionOf, sseBlock, streamFrame } from '../connections/frames.js';
import type { DirectUrls } from '../http/direct-urls.js';
import { SSE_HEADERS, SSE_START } from '../http/event-source.js';
import { endWithTimeout } from '../http/respond.js';
import { ClientConnection, type ConnectionContext } from '../pipeline/connection.js';

export interface StreamContext extends ConnectionContext {
  /** Null unless the node is in an app's server, and the app has not set the option `relay`. */
  readonly directUrls: DirectUrls | null;
  readonly streamPongs: PongRouter;
}

export interface PongReceiver {
  onPong(number: number): void;
}

/** Brings the answers to pings to their streams, from whichever node: see app/stream-pongs.ts. */
export interface PongRouter {
  /** Returns the stream's name. The id of a ping is that name, a dot and the ping's number. */
  add(stream: PongReceiver): string;
  delete(name: string): void;
  /** @throws HalodError `bad-request` unless `id` has the form of a ping's id */
  route(id: string): void;
}

/** What a stream or a poll reads. */
export interface HttpReading {
  readonly positions: StreamPositions;
  /** `now`, `start`, `last-50`, or the position that `positions` was resumed from. */
  readonly after: After;
  /** With POST: where each channel starts. Such a client tracks each position itself, and gets no joint position. */
  readonly starts?: ReadonlyMap<string, After>;
  /** The client's position belongs to other channels, so it gets a gap and starts with new messages. */
  readonly hasMismatchedPosition: boolean;
  /** What the client wants to know about each channel's members. */
  readonly presence: ReadonlyMap<string, PresenceRequest>;
}

export interface StreamRequest extends HttpReading {
  readonly framing: 'sse' | 'ndjson';
  readonly access: Access;
  /** No other node may serve the client. */
  readonly relay: boolean;
  /** The client follows `move` events to other nodes, and goes elsewhere if this one falls silent. */
  readonly movable: boolean;
  /** The client answers each event `ping` with a request. */
  readonly answersPings: boolean;
}

const HEADERS = {
  sse: SSE_HEADERS,
  ndjson: { 'content-type': 'application/x-ndjson', 'cache-control': 'no-store', 'x-accel-buffering': 'no' },
} as const;

const HEARTBEAT = { sse: Buffer.from(':\n\n'), ndjson: Buffer.from('\n') } as const;

/** `error` is renamed, because EventSource has its own event of that name. */
const SSE_EVENTS: Partial<Record<string, string>> = { error: 'refused' };
const UNNAMED_EVENT = '';
/** The answer to a ping is a request of its own, which may be lost while the stream works. */
const PING_AGAIN_MS = 1_000;

export class StreamConnection extends ClientConnection<StreamContext> {
  readonly #response: ServerResponse;
  readonly #framing: 'sse' | 'ndjson';
  #positions: StreamPositions;
  readonly #sendsJointPosition: boolean;
  /** All readers can share an entry's frame, unless it must carry the joint position of several channels. */
  readonly #sharesFrames: boolean;
  /** The last entry's position, if it is not in `#positions` yet. It is added when another message needs it. */
  #lastPosition: string | null = null;
  readonly #hasMismatchedPosition: boolean;
  readonly #answersPings: boolean;
  #isInFirstRound = true;
  /** Its name at the `PongRouter`; null until the first ping. */
  #name: string | null = null;

  constructor(response: ServerResponse, request: StreamRequest, allowance: Allowance, context: StreamContext) {
    super(context, allowance);
    this.#response = response;
    this.#framing = request.framing;
    this.#positions = request.positions;
    this.#sendsJointPosition = request.starts === undefined;
    const hasOneChannel = request.positions.channels.length === 1 && !(request.positions instanceof ChosenPositions);
    this.#sharesFrames = hasOneChannel || !this.#sendsJointPosition;
    this.#hasMismatchedPosition = request.hasMismatchedPosition;
    this.#answersPings = request.answersPings;
    this.wantsHeartbeats = request.movable;
    context.stats.streams++;
    response.useChunkedEncodingByDefault = false;
    response.writeHead(200, HEADERS[request.framing]);
    response.flushHeaders();
    response.socket?.setNoDelay(true);
    // the stream has its own heartbeat, and a timer for each idle connection would cost memory
    response.socket?.setTimeout(0);
    response.on('close', () => this.#onEnd());
    if (request.framing === 'sse') this.push(SSE_START);
    this.#open(request);
  }

  get transport(): string {
    return this.#framing;
  }

  protected writeEntry(entry: Entry): void {
    if (this.#sharesFrames) {
      this.#lastPosition = positionOf(entry);
      this.push(frameOf(entry, this.#framing));
    } else {
      this.#positions.advance(entry);
      this.#pushJson(UNNAMED_EVENT, jsonOf(entry));
    }
  }

  protected writeMessage(message: ServerMessage): void {
    this.#includeLastEntry();
    switch (message.type) {
      case 'subscribed':
        // keep the position that the client sent, because the messages after it are still to come
        if (this.#positions.positionOf(message.channel) === undefined)
          this.#positions.set(message.channel, message.position);
        if (this.#hasMismatchedPosition) return this.#startWithGap(message);
        break;
      case 'gap':
      case 'position':
        this.#positions.set(message.channel, message.position);
        break;
      case 'next':
        // `next` lists fallback nodes, which a stream's client only uses if it has direct URLs for them (direct-urls.ts)
        if (this.context.directUrls === null) return;
        break;
      case 'redirect':
      case 'pong':
        // not needed: the client was redirected over HTTP before, and reconnects to the same URL
        return;
      case 'connected':
      case 'subscriptions':
      case 'refreshed':
      case 'unsubscribed':
      case 'message':
      case 'published':
      case 'history':
      case 'presence':
      case 'members':
      case 'members-changed':
      case 'error':
      case 'move':
        break;
      default:
        message satisfies never;
    }
    this.#pushJson(message.type, jsonOfMessage(message));
  }

  close(code: number, reason: string): void {
    if (this.isClosed) return;
    this.logEnd(code, reason);
    this.#includeLastEntry();
    this.#pushJson('close', JSON.stringify({ type: 'close', code, reason }));
    this.flush();
    this.#endSocket();
  }

  ping(): void {
    // an answer costs a request, which a stream that has opened in this round is spared
    if (this.#answersPings && !this.#isInFirstRound) this.pingBehindData();
    else this.alive = true;
    this.#isInFirstRound = false;
    if (!this.wantsHeartbeats) this.sendHeartbeat();
  }

  protected sendHeartbeat(): void {
    if (!this.isClosed) this.push(HEARTBEAT[this.#framing]);
  }

  protected get answersPings(): boolean {
    return this.#answersPings;
  }

  protected writePing(number: number): void {
    this.#name ??= this.context.streamPongs.add(this);
    const json = JSON.stringify({ type: 'ping', id: `${this.#name}.${number}` });
    this.push(streamFrame(this.#framing === 'sse' ? sseBlock('ping', '', json) : `${json}\n`));
  }

  override onTick(): void {
    super.onTick();
    this.pingAgainAfter(PING_AGAIN_MS);
  }

  onPingTimeout(): void {
    this.context.stats.closedSilent++;
    this.logEnd('silent', 'the client did not answer a ping');
    this.#response.destroy();
  }

  terminate(): void {
    this.isClosed = true;
    this.#response.destroy();
  }

  shutDown(): void {
    this.end(CLOSE.draining, 'this node is stopping');
  }

  override onUnexpectedError(error: unknown): void {
    // adding this entry to the position may be what failed, and `close` would try it again
    this.#lastPosition = null;
    this.closeWith(this.context.boundary.handleError(error));
  }

  protected get socket(): Socket | null {
    const { socket } = this.#response;
    return this.isClosed || socket === null || socket.destroyed ? null : socket;
  }

  protected closeSlow(): void {
    this.logEnd(CLOSE.slow, 'too much is waiting to be read');
    this.#endSocket();
    setImmediate(() => this.endSession());
  }

  #endSocket(): void {
    this.isClosed = true;
    const { socket } = this.#response;
    if (socket !== null) endWithTimeout(socket);
  }

  #open(request: StreamRequest): void {
    const { context } = this;
    const { access, relay, movable } = request;
    const { user } = access;
    const startOf = (channel: string): After => {
      if (isStartWord(request.after)) return request.starts?.get(channel) ?? request.after;
      return this.#positions.positionOf(channel) ?? 'now';
    };
    const directUrlOf = context.directUrls?.for(this.#response.req);
    const after = user === '' ? 'now' : startOf(`@${user}`);
    const session = this.openSession(access, { relay, isPlaced: true, movable, directUrlOf, after });
    for (const channel of this.#positions.channels) {
      // every session reads its user's own channel anyway
      if (user !== '' && channel === `@${user}`) continue;
      const presence = request.presence.get(channel);
      const options = presence === undefined ? {} : { presence };
      session.onMessage({ type: 'subscribe', channel, after: startOf(channel), ...options }, context.now());
    }
  }

  protected override subscribeToChosen({ stays }: Choice): void {
    const { session, context } = this;
    const old = this.#positions;
    if (!(old instanceof ChosenPositions) || session === null) return;
    for (const channel of old.stays.keys())
      if (!stays.has(channel)) session.onMessage({ type: 'unsubscribe', channel }, context.now());
    const added = new Map([...stays].filter(([channel, stay]) => old.stays.get(channel) !== stay));
    this.#positions = new ChosenPositions(this.user, stays);
    for (const channel of this.#positions.channels) {
      const position = added.get(channel)?.after ?? old.positionOf(channel) ?? 'now';
      if (position !== 'now') this.#positions.set(channel, position);
    }
    for (const [channel, { after }] of added) session.onMessage({ type: 'subscribe', channel, after }, context.now());
  }

  #startWithGap(message: Extract<ServerMessage, { type: 'subscribed' }>): void {
    const { channel, position } = message;
    this.context.stats.channelGaps++;
    this.#pushJson('subscribed', jsonOfMessage({ ...message, recovered: false }));
    this.#pushJson('gap', jsonOfMessage({ type: 'gap', channel, reason: 'unknown', position }));
  }

  /** Adds the last entry to the position, so that a client that resumes from the next event does not get it again. */
  #includeLastEntry(): void {
    if (this.#lastPosition === null) return;
    this.#positions.set(this.#positions.channels[0]!, this.#lastPosition);
    this.#lastPosition = null;
  }

  #pushJson(event: string, json: string): void {
    if (this.#framing === 'ndjson')
      return this.push(streamFrame(`${this.#sharesFrames ? json : this.#withJointPosition(json)}\n`));
    const id = this.#sendsJointPosition ? this.#positions.toString() : '';
    this.push(streamFrame(sseBlock(SSE_EVENTS[event] ?? event, id, json)));
  }

  /** NDJSON has no event ids, so the position becomes a field. */
  #withJointPosition(json: string): string {
    const position = this.#positions.toString();
    return position === '' ? json : `${json.slice(0, -1)},"stream":"${position}"}`;
  }

  #onEnd(): void {
    this.isClosed = true;
    this.context.stats.streams--;
    if (this.#name !== null) this.context.streamPongs.delete(this.#name);
    this.socketClosed();
  }
}
