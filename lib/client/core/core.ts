/**
 * The pure core of the client. Its inputs are events of connections, calls of the application, and the time; its outputs
 * are calls to ports. It guarantees that the application gets each message once and in the channel's order, or a gap.
 */

import { CLOSE, CLOSED_ABNORMALLY, type ErrorBody, HalodError } from '../../base/errors.js';
import type { After, ServerMessage, ServerMessageOf } from '../../wire/messages.js';
import { BaseCore } from './base-core.js';
import type { ChannelMembers } from './channel-members.js';
import { ChannelReaders } from './channel-readers.js';
import { type Connection, isUnservedError } from './connection.js';
import { ConnectionManager, type ManagedCore } from './connection-manager.js';
import type { PublishLimits } from './limits.js';
import { PendingQueries, type Query, type QueryDone, type QueryRequest } from './pending-queries.js';
import type { ClientCoreOptions, ClientPorts, ClientState, ConnectionId, ExportedState } from './ports.js';

const PUBLISH_LIMITS: PublishLimits = { windowMax: 1_024, queueMax: 16_384, queuesMax: 1_024, isPaced: true };

export class ClientCore extends BaseCore implements ManagedCore {
  readonly manager: ConnectionManager;
  readonly readers: ChannelReaders;
  readonly #ports: ClientPorts;
  readonly #options: ClientCoreOptions;
  readonly #queries: PendingQueries;
  #refreshVersion = 0;

  constructor(options: ClientCoreOptions, ports: ClientPorts, restored?: ExportedState) {
    super('client', options, ports, PUBLISH_LIMITS);
    this.#options = options;
    this.#ports = ports;
    this.manager = new ConnectionManager(options, ports, this);
    this.#queries = new PendingQueries(ports);
    this.readers = new ChannelReaders(options, ports, this, this.manager, restored);
  }

  get state(): ClientState {
    return this.manager.state;
  }

  get isFullySubscribed(): boolean {
    return this.manager.readyMain?.isFullySubscribed === true;
  }

  start(now: number): void {
    this.manager.start(now);
  }

  // time

  override nextWakeAt(): number {
    return Math.min(super.nextWakeAt(), this.manager.nextWakeAt(), this.#queries.nextWakeAt(), this.readers.nextWakeAt);
  }

  override tick(now: number): void {
    if (this.isClosed) return;
    super.tick(now);
    this.manager.tick(now);
    this.#queries.tick(this.#mainId, now);
    this.readers.tick(now);
  }

  flush(now: number): void {
    this.sender.flush(() => this.manager.readyMain, now);
  }

  // calls of the application

  subscribe(channel: string, after?: After, members: ChannelMembers | null = null): void {
    this.assertOpen();
    this.readers.subscribe(channel, after, members);
  }

  query(request: QueryRequest, done: QueryDone, now: number): void {
    this.assertOpen();
    this.#queries.send({ ...request, ref: this.sender.nextRef() } as Query, done, this.#mainId, now);
  }

  override setToken(token: string, now: number): void {
    super.setToken(token, now);
    this.manager.onToken(now);
    this.readers.onToken();
  }

  tokenFailed(reason: string, now: number): void {
    this.token.onAnswer();
    this.manager.onTokenFailed(reason, now);
    this.readers.onTokenFailed(now);
  }

  protected onClosed(reason: string, error: ErrorBody | undefined): void {
    this.manager.onClosed(reason, error);
    this.#queries.close(error);
    this.readers.close(error);
  }

  // events of connections

  /** Over HTTP, a client that reads no channel learns only from its publishes that the node is cut off. */
  override onMessage(conn: ConnectionId, m: ServerMessage, now: number): void {
    super.onMessage(conn, m, now);
    if (m.type !== 'published') return;
    const c = this.connections.get(conn);
    if (c?.channels.size === 0 && m.results.some((result) => 'error' in result && result.error.code === 'copies'))
      this.manager.onUnserved(c, now);
  }

  protected greeting(c: Connection): { user?: string; after?: After } {
    const { user, hasApiKey } = this.#options;
    // with the API key, the node has already subscribed to the user's channel, and `after` would make it answer twice
    c.resumedReader = hasApiKey ? undefined : this.readers.own;
    c.resumedNothing = c.resumedReader?.knownPosition === undefined;
    return { ...(user && { user }), ...(c.resumedReader && { after: c.resumedReader.resumeAfter }) };
  }

  onReady(c: Connection, user: string): void {
    this.readers.resumeOn(c, user);
  }

  onMainConnection(c: Connection): void {
    this.#queries.resend(c.id);
    this.#ports.flushSoon();
  }

  protected onLost(c: Connection, code: number, reason: string, now: number): void {
    this.manager.onLost(c, code, reason, now);
  }

  protected handle(c: Connection, m: ServerMessage, now: number): void {
    try {
      this.#dispatch(c, m, now);
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      // the node and this client may now disagree about the state of subscriptions, so connect again
      this.#ports.onProblem(error.toBody());
      this.#ports.close(c.id, CLOSE.badFrame, error.message);
      // report another code than the node got, because `badFrame` would close the client instead of reconnecting it
      this.onClose(c.id, CLOSED_ABNORMALLY, error.message, now);
    }
  }

  #dispatch(c: Connection, m: ServerMessage, now: number): void {
    switch (m.type) {
      case 'message':
        return this.readers.onMessage(c, m, now);
      case 'subscribed':
        return this.readers.onSubscribed(c, m, now);
      case 'subscriptions':
        return this.readers.onChosen(c, m);
      case 'refreshed':
        if (m.version <= this.#refreshVersion) return;
        this.#refreshVersion = m.version;
        return this.#ports.onRefreshed?.();
      case 'position':
        return this.readers.onPosition(c, m);
      case 'gap':
        return this.readers.onGap(c, m);
      case 'connected':
        return this.manager.onConnected(c, m, now);
      case 'redirect':
        return this.manager.onRedirect(c, m.url, now);
      case 'move':
        return this.manager.onMove(c, m, now);
      case 'next':
        return this.manager.onFallbacks(c, m);
      case 'unsubscribed':
        return this.readers.onUnsubscribed(c, m.channel, now);
      case 'history':
      case 'presence':
        return this.#queries.onAnswer(m);
      case 'error':
        return this.#onError(c, m, now);
      case 'members':
      case 'members-changed':
        return this.readers.onMembers(m);
      default:
        m.type satisfies 'published' | 'pong';
    }
  }

  #onError(c: Connection, m: ServerMessageOf<'error'>, now: number): void {
    const { ref, channel, error, removed } = m;
    c.retryAfterMs = m.retryAfterMs ?? 0;
    if (ref === undefined && channel !== undefined) return this.readers.onRefused(c, channel, error, now, removed);
    // a failed move is not reported, because the client still has its old connection
    const endsMove = isUnservedError(error) && c === this.manager.next;
    if (isUnservedError(error)) this.manager.onUnserved(c, now);
    if (ref !== undefined) this.#queries.onError(ref, error, now);
    else if (!endsMove) this.#ports.onProblem(error);
  }

  get #mainId(): number | null {
    return this.manager.readyMain?.id ?? null;
  }
}
