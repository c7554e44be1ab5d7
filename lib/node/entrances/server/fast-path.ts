/**
 * Serves the two most frequent requests (simple-http.ts) without `node:http`, whose streams and events cost more than storing a
 * message does: small publishes of apps, and upgrades. Every connection starts here. With the first other request, or one that is refused
 * as a whole, it goes to `node:http` for good, with all bytes that have not been handled. Only in an overload are
 * publishes refused here, including large ones, because the node then needs its time for storing.
 */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import type { NodeOptions } from '../../../config/options.js';
import { type PublishCall, readPublishBody } from '../../../wire/client/codec-json.js';
import type { Access, Authenticator } from '../../access/auth/authenticator.js';
import { credentialsFrom } from '../../access/auth/credentials.js';
import { isForwarded } from '../../access/auth/forwarded.js';
import type { Origins } from '../../access/auth/origin.js';
import type { PublishHook } from '../../access/auth/publish-hook.js';
import { refusalDelayMs } from '../../access/limits/intake.js';
import type { Quotas } from '../../access/limits/quotas.js';
import type { SocketKeeper } from '../connections/sockets.js';
import { announcedBytes, bodyText, checkBodyHeaders, joined } from '../http/request.js';
import { destroy, endWithTimeout, publishResultOf, UNREAD_LINGER_MS } from '../http/respond.js';
import { type BodyBudget, SMALL_BODY_BYTES } from '../pipeline/body-budget.js';
import { agedSince, publishAs, type StoringContext } from '../pipeline/requests.js';
import { mustRefuseAsStale } from '../pipeline/stale.js';
import { ROUTES } from '../routes/routes.js';
import { publishAnswer, readSimpleHead, type SimpleHead, upgradeRequestOf } from './simple-http.js';

/** Like `node:http`, a connection stays open a little longer than its answers say, for a request that is on its way. */
const IDLE_EXTRA_MS = 1_000;
const ADDRESS_WITHOUT_LIMITS = '';
/** A request in more chunks goes to `node:http`, where small ones are joined. The largest body takes about 50 packets. */
const CHUNKS_MAX = 64;
const NO_QUERY = new URLSearchParams();
/** A paused socket reads on until its buffer is full. This fills it, so that no part of a refused body stays in memory. */
const FILLER = Buffer.alloc(SMALL_BODY_BYTES);

export interface FastPathContext extends StoringContext {
  readonly options: NodeOptions;
  readonly authenticator: Authenticator;
  readonly origins: Origins;
  readonly quotas: Quotas;
  readonly publishHook: PublishHook;
  readonly bodies: { readonly ofApps: BodyBudget; readonly ofClients: BodyBudget };
  wasStalled(): boolean;
}

export interface FastPathPorts {
  readonly keeper: SocketKeeper;
  /** How long a connection may be idle between two requests. */
  readonly idleMs: number;
  /** How long to wait for the first bytes, or for the rest of a body. Only then do the time limits of `node:http` begin. */
  readonly handOverAfterMs: number;
  /** Null until the node answers requests. */
  context(): FastPathContext | null;
  onUpgrade(request: IncomingMessage, socket: Socket, rest: Buffer): void;
  /** Gives the connection to `node:http`. */
  handOver(socket: Socket): void;
}

export class FastPath {
  readonly ports: FastPathPorts;
  readonly connections = new Set<FastConnection>();
  /** The node stops, so each answer closes its connection. */
  closesAfterAnswers = false;

  constructor(ports: FastPathPorts) {
    this.ports = ports;
  }

  accept(socket: Socket): void {
    this.connections.add(new FastConnection(socket, this));
  }

  get hasUnanswered(): boolean {
    return [...this.connections].some(({ isUnanswered }) => isUnanswered);
  }

  /** The error `timeout` tells the client that its request may have had its effect. */
  timeOutUnanswered(): void {
    for (const connection of this.connections) connection.answer(plainError('timeout'));
  }

  closeIdle(): void {
    for (const { state, socket } of this.connections) if (state === 'idle') socket.destroy();
  }
}

/** A publish that has not been passed to the core yet. */
interface IncomingPublish {
  readonly bodyStart: number;
  readonly bodyEnd: number;
  readonly access: Access;
  readonly chunks: Buffer[];
  bytes: number;
  /** Only set if the request takes more than one chunk. */
  timer: NodeJS.Timeout | undefined;
}

class FastConnection {
  readonly socket: Socket;
  /** `refusing`: a large body stays unread. `ended`: the connection closes, or `node:http` or ws has taken it over. */
  state: 'new' | 'reading' | 'storing' | 'refusing' | 'idle' | 'ended' = 'new';
  readonly #parent: FastPath;
  #incoming: IncomingPublish | null = null;
  #hasAddressLimits: boolean | undefined;

  constructor(socket: Socket, parent: FastPath) {
    this.socket = socket;
    this.#parent = parent;
    socket.on('data', this.#onData).on('end', this.#onInputEnded).on('timeout', this.#onTimeout).on('close', this.#end);
    socket.on('error', destroy).setTimeout(parent.ports.handOverAfterMs);
  }

  get isUnanswered(): boolean {
    return this.state === 'reading' || this.state === 'storing' || this.state === 'refusing';
  }

  readonly #onData = (chunk: Buffer): void => {
    if (this.state === 'ended') return;
    // the client is pipelining, so `node:http` takes over after the current answer
    if (this.state === 'storing') return this.socket.pause().unshift(chunk);
    const { ports } = this.#parent;
    const context = ports.context();
    // If the client does not read its responses, hand over to `node:http`, which limits their memory. `writableLength`
    // cannot detect such a client, because with TLS it includes a sent response until the next turn.
    if (context === null || this.socket.writableNeedDrain) return this.#handOver(chunk);
    if (this.#incoming !== null) return this.#receive(this.#incoming, chunk, context);
    const head = readSimpleHead(chunk);
    if (head?.kind === 'upgrade') return this.#upgrade(head, chunk);
    const access = head === null ? null : this.#fastPathAccessOf(head, context);
    if (head === null || access === null) return this.#handOver(chunk);
    if (announcedBytes(head) > SMALL_BODY_BYTES) return this.#onLargeBody(head, chunk, access, context);
    // only an API key protects a connection from being closed to make room
    if (context.authenticator.trustsEveryone) ports.keeper.release(this.socket);
    else ports.keeper.keep(this.socket);
    if (this.state === 'new') this.socket.setTimeout(ports.idleMs + IDLE_EXTRA_MS);
    this.state = 'reading';
    const bodyEnd = head.length + announcedBytes(head);
    this.#incoming = { bodyStart: head.length, bodyEnd, access, chunks: [], bytes: 0, timer: undefined };
    this.#receive(this.#incoming, chunk, context);
  };

  /** Null unless the sender is an app to which no quota and no publish hook applies. */
  #fastPathAccessOf(head: SimpleHead, { authenticator, origins, quotas, publishHook }: FastPathContext): Access | null {
    const { headers } = head;
    if (headers.origin !== undefined) return null;
    try {
      checkBodyHeaders(headers);
      const credentials = credentialsFrom(head, NO_QUERY);
      if (authenticator.trustsEveryone) {
        if (isForwarded(headers)) return null;
        this.#hasAddressLimits ??= quotas.limitsAddressOf({ socket: this.socket, headers });
        if (this.#hasAddressLimits || !origins.allowsHost(head)) return null;
      } else if (!authenticator.isApiKey(credentials.bearer)) return null;
      // the result is not a promise, because neither of these callers has a token to verify
      const access = authenticator.authenticate(credentials) as Access;
      authenticator.checkCaller(access, ROUTES.publish.allow);
      return publishHook.appliesTo(access) ? null : access;
    } catch {
      return null;
    }
  }

  #onLargeBody(head: SimpleHead, chunk: Buffer, { grants }: Access, context: FastPathContext): void {
    const refusal = grants.isApp ? context.bodies.ofApps.tryRefuseUnread(announcedBytes(head)) : null;
    if (refusal === null) return this.#handOver(chunk);
    this.state = 'refusing';
    this.socket.pause().unshift(FILLER);
    this.#refuse(refusal, /* waitedMs */ 0, context);
  }

  #receive(incoming: IncomingPublish, chunk: Buffer, context: FastPathContext): void {
    incoming.chunks.push(chunk);
    incoming.bytes += chunk.length;
    // bytes beyond the body are a pipelined request
    if (incoming.bytes > incoming.bodyEnd || incoming.chunks.length > CHUNKS_MAX) return this.#handOver();
    if (incoming.bytes < incoming.bodyEnd) {
      incoming.timer ??= setTimeout(() => this.#handOver(), this.#parent.ports.handOverAfterMs);
      return;
    }
    clearTimeout(incoming.timer);
    this.state = 'storing';
    if (!context.authenticator.trustsEveryone) return this.#passIntake(incoming, context);
    // without API keys the sender may be any client, so it has to share the event loop fairly
    context.quotas.turnBudget.run(ADDRESS_WITHOUT_LIMITS, () => this.#passIntake(incoming, context));
  }

  #passIntake(incoming: IncomingPublish, context: FastPathContext): void {
    if (context.intake.tryPass(incoming.bytes)) return this.#store(incoming, context);
    const arrivedAt = context.now();
    const refuse = (error: HalodError): void => this.#refuse(error, context.now() - arrivedAt, context);
    // most requests of an overload end here, where they cost no rejected promise
    if (!context.intake.mayWait(incoming.bytes)) return refuse(context.intake.refusal());
    context.intake.passOrRefuse(incoming.bytes).then(() => {
      if (mustRefuseAsStale(arrivedAt, context)) refuse(plainError('copies'));
      else this.#store(incoming, context, arrivedAt);
    }, refuse);
  }

  #refuse(error: HalodError, waitedMs: number, { stats }: FastPathContext): void {
    this.#incoming = null;
    stats.httpRequests++;
    stats.httpErrors++;
    setTimeout(this.answer, refusalDelayMs(error, waitedMs), error);
  }

  #store({ bodyStart, access, chunks }: IncomingPublish, context: FastPathContext, waitedSince?: number): void {
    if (this.state === 'ended') return;
    // if the process was suspended for long, the request may be too old to handle
    if (context.wasStalled()) return void this.socket.destroy();
    const call = tryRead(joined(chunks).subarray(bodyStart), context);
    if (call === null) return this.#handOver();
    this.#incoming = null;
    context.stats.httpRequests++;
    try {
      const { single } = call;
      const items = waitedSince === undefined ? call.items : agedSince(waitedSince, call.items, context);
      publishAs(access, items, context, (outcomes) => this.answer(publishResultOf(single, outcomes)));
    } catch (error) {
      context.stats.httpErrors++;
      this.answer(context.boundary.handleError(error));
    }
  }

  readonly answer = (answer: string | HalodError): void => {
    if (!this.isUnanswered) return;
    const { socket } = this;
    const { ports, closesAfterAnswers } = this.#parent;
    const hasNextRequest = socket.isPaused();
    ports.keeper.release(socket);
    if (!socket.writable) return this.#end();
    if (this.state === 'refusing') {
      this.#end();
      socket.write(publishAnswer(answer, 'close'));
      return void setTimeout(() => socket.destroy(), UNREAD_LINGER_MS).unref();
    }
    // the rest of a body that was not read must not be taken for a request
    if (this.#incoming !== null || (closesAfterAnswers && !hasNextRequest)) {
      this.#end();
      return endWithTimeout(socket.resume(), publishAnswer(answer, 'close'));
    }
    this.state = 'idle';
    socket.write(publishAnswer(answer, ports.idleMs));
    if (hasNextRequest) this.#handOver();
  };

  readonly #onInputEnded = (): void => {
    if (this.state === 'reading') this.answer(new HalodError('bad-request', 'the body is shorter than its length'));
    else this.socket.end();
  };

  /** The other states have time limits of their own: `handOverAfterMs`, and the deadline of a publish. */
  readonly #onTimeout = (): void => {
    if (this.state === 'new') this.#handOver();
    else if (this.state === 'idle') this.socket.destroy();
  };

  #upgrade(head: SimpleHead, chunk: Buffer): void {
    const { socket } = this;
    this.#stopListening();
    // as `node:http` does, so that the next listener for data starts the flow again
    (socket as { readableFlowing: boolean | null }).readableFlowing = null;
    this.#parent.ports.onUpgrade(upgradeRequestOf(head, socket), socket, chunk.subarray(head.length));
  }

  #handOver(...newChunks: Buffer[]): void {
    const { socket } = this;
    // once the client has ended its side, `unshift` is not allowed, and no answer could be sent
    if (socket.readableEnded) return void socket.destroy();
    const unread = joined([...(this.#incoming?.chunks ?? []), ...newChunks]);
    this.#stopListening();
    this.#parent.ports.handOver(socket);
    socket.resume();
    // Asks for more data now. Otherwise the stream would ask in the next tick, and so undo a pause that `unread` has caused.
    socket.read(0);
    if (unread.length > 0) socket.unshift(unread);
  }

  #stopListening(): void {
    this.#end();
    this.socket.off('data', this.#onData).off('end', this.#onInputEnded).off('timeout', this.#onTimeout);
    this.socket.off('close', this.#end).off('error', destroy);
  }

  readonly #end = (): void => {
    clearTimeout(this.#incoming?.timer);
    this.#incoming = null;
    this.state = 'ended';
    this.#parent.connections.delete(this);
  };
}

/** Null for an invalid body, which is handed over to `node:http` and refused there. */
function tryRead(body: Buffer, { options }: FastPathContext): PublishCall | null {
  try {
    return readPublishBody(bodyText(body), options.messageSize);
  } catch {
    return null;
  }
}
