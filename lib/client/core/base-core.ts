/**
 * What the pure cores of the client and the publisher have in common: they open connections, send their token, ping the node,
 * close connections that are silent, and publish. They differ in where they connect, and in which connection a publish uses.
 */

import { CLOSE, CLOSED_ABNORMALLY, type ErrorBody, HalodError } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { ClientMessageOf, ServerMessage, ServerMessageOf } from '../../wire/messages.js';
import { Connection, type ConnectionTarget, errorOfClose, reactionToClose } from './connection.js';
import { CLIENT_LIMITS, type PublishLimits } from './limits.js';
import type { ConnectionId, ConnectionOptions, ConnectionPorts } from './ports.js';
import { PublishSender } from './publish-sender.js';
import { Token } from './token.js';

/** The close code for a frame that is too large to read (RFC 6455). */
const CLOSED_TOO_BIG = 1009;

export abstract class BaseCore {
  readonly token: Token;
  /** The connections that have not ended, the oldest first. */
  readonly connections = new Map<ConnectionId, Connection>();
  readonly sender: PublishSender;
  /** Called with each message from a node before the core handles it. An outbox gets the answers to its publishes this way. */
  onHeard: ((m: ServerMessage, now: number) => void) | undefined;
  readonly #name: string;
  readonly #ports: ConnectionPorts;
  #lastId = 0;
  /** The error that every call throws once the core is closed. */
  #closedError: HalodError | undefined;

  /** `name` is "client" or "publisher", for error messages. */
  constructor(name: string, options: ConnectionOptions, ports: ConnectionPorts, limits: PublishLimits) {
    this.#name = name;
    this.#ports = ports;
    this.token = new Token(options, ports);
    this.sender = new PublishSender(ports, options.publishDeadlineMs, limits);
  }

  abstract start(now: number): void;
  /** Sends the publishes of this turn of the event loop, and earlier ones that had to wait. */
  abstract flush(now: number): void;
  abstract tokenFailed(reason: string, now: number): void;
  /** The fields of `connect` in which a client and a publisher differ. */
  protected abstract greeting(c: Connection): Pick<ClientMessageOf<'connect'>, 'user' | 'after'>;
  /** Gets every message that is not about publishes or the token. */
  protected abstract handle(c: Connection, m: ServerMessage, now: number): void;
  /** The connection has ended, other than by `disconnect`. */
  protected abstract onLost(c: Connection, code: number, reason: string, now: number): void;
  protected abstract onClosed(reason: string, error: ErrorBody | undefined): void;

  get isClosed(): boolean {
    return this.#closedError !== undefined;
  }

  get pending(): number {
    return this.sender.pending;
  }

  publish(...publish: Parameters<PublishSender['publish']>): void {
    this.assertOpen();
    this.sender.publish(...publish);
  }

  setToken(token: string, _now: number): void {
    this.token.set(token);
    this.token.onAnswer();
    for (const c of this.connections.values()) if (c.phase === 'ready') c.send({ type: 'refresh', token });
  }

  /** `error` is set if the nodes have refused this client permanently. */
  close(reason = 'closed by the application', error?: ErrorBody): void {
    if (this.isClosed) return;
    this.#closedError = new HalodError(error?.code ?? 'bad-request', error?.message ?? `the ${this.#name} is closed`);
    this.token.onAnswer();
    for (const c of this.connections.values()) this.disconnect(c, CLOSE.normal, reason);
    this.sender.failAll('the client is closed', error);
    this.onClosed(reason, error);
  }

  // events of connections

  onOpen(conn: ConnectionId, now: number): void {
    const c = this.connections.get(conn);
    if (c?.phase !== 'opening') return;
    c.onOpen(now);
    const token = this.token.value;
    c.send({
      type: 'connect',
      heartbeats: true,
      ...this.greeting(c),
      ...(token && { token }),
      ...(c.relay && { relay: true }),
    });
  }

  onMessage(conn: ConnectionId, m: ServerMessage, now: number): void {
    const c = this.connections.get(conn);
    if (!c || c.phase === 'opening') return;
    c.onHeard(now);
    this.onHeard?.(m, now);
    if (m.type === 'published') return void this.sender.onAnswer(m.ref, m.results, now);
    // over HTTP each call carries the token, so a call may be the first to find that it has expired
    if (m.type === 'error' && m.ref !== undefined && this.token.mayFix(m.error)) {
      this.token.onCallRefused(now);
      m = { ...m, error: { ...m.error, retry: true } };
    }
    if (m.type === 'error' && this.#tryHandleError(c, m, now)) return;
    if (m.type === 'connected') {
      this.token.onAccepted();
      this.sender.connectionProblem = undefined;
      this.sender.messageSize = m.messageSize ?? PUBLIC_LIMITS.dataBytesMax;
    }
    this.handle(c, m, now);
  }

  onClose(conn: ConnectionId, code: number, reason: string, now: number): void {
    const c = this.connections.get(conn);
    if (!c) return;
    // every node would refuse this `connect` again
    if (code === CLOSED_TOO_BIG && c.phase === 'greeting') [code, reason] = [CLOSE.tooLarge, 'the token is too long'];
    this.#remove(c);
    this.sender.connectionProblem = `the connection to ${c.url} failed (${code}${reason && `: ${reason}`})`;
    this.onLost(c, code, reason, now);
  }

  // time

  nextWakeAt(): number {
    let at = Math.min(this.sender.nextWakeAt(), this.token.requestAt);
    for (const c of this.connections.values()) at = Math.min(at, c.dueAt(this.sender.unansweredSince(c.id)));
    return at;
  }

  tick(now: number): void {
    if (now >= this.token.requestAt) this.token.request();
    for (const c of this.connections.values()) {
      if (now < c.dueAt(this.sender.unansweredSince(c.id))) continue;
      const hasPinged = c.ping(now);
      if (!hasPinged) this.expire(c, now);
    }
    this.sender.tick(now);
  }

  // for the code that chooses where to connect

  open(target: ConnectionTarget, now: number): Connection {
    const c = new Connection(++this.#lastId, target, this.#ports, now);
    this.connections.set(c.id, c);
    this.#ports.open(c.id, c.url);
    return c;
  }

  disconnect(c: Connection, code: number, reason: string): void {
    this.#ports.close(c.id, code, reason);
    this.#remove(c);
  }

  /** Gives up a connection that has not answered in time. */
  expire(c: Connection, now: number): void {
    c.onTimeout();
    this.sender.connectionProblem = `${c.url} does not answer`;
    this.disconnect(c, CLOSE.timeout, 'no answer in time');
    this.onLost(c, c.phase === 'ready' ? CLOSE.timeout : CLOSED_ABNORMALLY, 'no answer in time', now);
  }

  /** If the close code rules out simply reconnecting, requests a new token or closes the core, and returns true. */
  handleRefusal(code: number, reason: string, now: number): boolean {
    const reaction = reactionToClose(code);
    if (reaction !== 'token' && reaction !== 'stop') return false;
    if (reaction === 'token' && this.token.onRefused(reason, now)) return true;
    const why = `the node refused this ${this.#name} (${code}${reason && `: ${reason}`})`;
    const errorCode = errorOfClose(code);
    this.close(why, new HalodError(errorCode, reason.replace(`${errorCode}: `, '') || why).toBody());
    return true;
  }

  protected assertOpen(): void {
    if (this.#closedError) throw new HalodError(this.#closedError.code, this.#closedError.message);
  }

  /** Returns false if the error is about neither a publish nor a token that can be replaced. */
  #tryHandleError(c: Connection, { ref, channel, error }: ServerMessageOf<'error'>, now: number): boolean {
    if (ref !== undefined) return this.sender.onAnswer(ref, [], now, error);
    if (channel !== undefined || error.code !== 'unauthorized') return false;
    // before `connected`, the node also closes the connection, and then `handleRefusal` asks for a new token
    if (c.phase !== 'ready') return true;
    // request at most one token per `tokenRetryMs`, or repeated refusals would flood the application
    const isRepeated = c.refusedAt !== undefined && now - c.refusedAt < CLIENT_LIMITS.tokenRetryMs;
    c.refusedAt = now;
    return !isRepeated && this.token.request();
  }

  #remove(c: Connection): void {
    this.connections.delete(c.id);
    this.sender.onConnectionLost(c.id, c.heardAt);
  }
}
