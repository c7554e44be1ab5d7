/**
 * The pure core of the client. Its inputs are events of connections, calls of the application, and the time; its outputs
 * are calls to ports. It guarantees that the application gets each message once and in the channel's order, or is told of a gap.
 */
import type { After, ServerMessage, ServerMessageOf } from '../../wire/client.js';
import { CLOSE, CLOSED_ABNORMALLY, HalodError } from '../../wire/errors.js';
import type { ChannelMembers } from './channel-members.js';
import { ChannelReaders } from './channel-readers.js';
import type { Connection } from './connection.js';
import { ConnectionManager } from './connection-manager.js';
import { CLIENT_LIMITS } from './limits.js';
import { PendingQueries, type Query, type QueryDone, type QueryRequest } from './pending-queries.js';
import type { ClientCoreOptions, ClientPorts, ClientState, ConnectionId, ExportedState } from './ports.js';
import { PublishSender } from './publish-sender.js';

/** Maximum numbers of publishes in flight, of publishes queued behind them, and of channels with a publisher session. */
const PUBLISH_LIMITS = { windowMax: 1_024, queueMax: 16_384, queuesMax: 1_024 };

export class ClientCore {
  readonly #ports: ClientPorts;
  readonly #options: ClientCoreOptions;
  readonly #connections: ConnectionManager;
  readonly #sender: PublishSender;
  readonly #queries: PendingQueries;
  readonly readers: ChannelReaders;
  #lastRef = 0;

  constructor(
    options: { [K in keyof ClientCoreOptions]?: ClientCoreOptions[K] | undefined } & Pick<ClientCoreOptions, 'urls'>,
    ports: ClientPorts,
    restored?: ExportedState,
  ) {
    const { urls, user = '', token = 'none', hasApiKey, relay = false, after = 'now' } = options;
    const { publishDeadlineMs = CLIENT_LIMITS.publishDeadlineMs } = options;
    const { backoffBaseMs = CLIENT_LIMITS.backoffBaseMs, backoffCapMs = CLIENT_LIMITS.backoffCapMs } = options;
    this.#options = { urls, user, token, hasApiKey, relay, after, publishDeadlineMs, backoffBaseMs, backoffCapMs };
    this.#ports = ports;
    this.#connections = new ConnectionManager(this.#options, ports, {
      sendConnect: (c, token) => this.#sendConnect(c, token),
      onReady: (c, user) => this.readers.resumeOn(c, user),
      onMainConnection: (c) => {
        this.#queries.resend(c.id);
        this.#ports.flushSoon();
      },
      onLost: (c) => this.#sender.onConnectionLost(c.id, c.heardAt),
      onClosed: () => this.#onClosed(),
      unansweredSince: (c) => this.#sender.unansweredSince(c.id),
    });
    const limits = { deadlineMs: this.#options.publishDeadlineMs, ...PUBLISH_LIMITS };
    this.#sender = new PublishSender(ports, limits, () => ++this.#lastRef);
    this.#queries = new PendingQueries((conn, query) => ports.send(conn, query));
    this.readers = new ChannelReaders(this.#options, ports, this.#connections, restored);
  }

  get state(): ClientState {
    return this.#connections.state;
  }

  /** The client is connected, and all its subscriptions are active. */
  get isFullySubscribed(): boolean {
    return this.#connections.readyMain?.isFullySubscribed === true;
  }

  /** Number of publishes without an answer. */
  get pending(): number {
    return this.#sender.pending;
  }

  start(now: number): void {
    this.#connections.start(now);
  }

  // events of connections

  onOpen(conn: ConnectionId, now: number): void {
    this.#connections.onOpen(conn, now);
  }

  onClose(conn: ConnectionId, code: number, reason: string, now: number): void {
    this.#connections.onClose(conn, code, reason, now);
  }

  onMessage(conn: ConnectionId, m: ServerMessage, now: number): void {
    const c = this.#connections.find(conn);
    if (c === undefined) return;
    c.heardAt = now;
    try {
      this.#handle(c, m, now);
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      // the node and this client may now disagree about the state of subscriptions, so connect again
      this.#ports.onProblem(error.toBody());
      this.#ports.close(c.id, CLOSE.badFrame, error.message);
      this.#connections.onClose(c.id, CLOSED_ABNORMALLY, error.message, now);
    }
  }

  // time

  nextWakeAt(): number {
    return Math.min(
      this.#connections.nextWakeAt(),
      this.#sender.nextWakeAt(),
      this.#queries.nextWakeAt(),
      this.readers.nextWakeAt,
    );
  }

  tick(now: number): void {
    if (this.#connections.closed) return;
    this.#connections.tick(now);
    this.#sender.tick(now);
    this.#queries.tick(this.#connections.readyMain?.id ?? null, now);
    this.readers.tick(now);
  }

  /** Sends the publishes of this turn, and earlier ones that had to wait. */
  flush(now: number): void {
    const conn = this.#connections.readyMain?.id ?? null;
    this.#sender.flush(() => conn, now);
  }

  // calls of the application

  /** The default of `after` is the position in `restored`, or `now`. */
  subscribe(channel: string, after?: After, members: ChannelMembers | null = null): void {
    this.#assertOpen();
    this.readers.subscribe(channel, after, members);
  }

  publish(...publish: Parameters<PublishSender['publish']>): void {
    this.#assertOpen();
    this.#sender.publish(...publish);
  }

  query(request: QueryRequest, done: QueryDone, now: number): void {
    this.#assertOpen();
    const conn = this.#connections.readyMain?.id ?? null;
    this.#queries.send({ ...request, ref: ++this.#lastRef } as Query, done, conn, now);
  }

  check(hasNetworkChanged: boolean, now: number): void {
    this.#connections.check(hasNetworkChanged, now);
  }

  setToken(token: string, now: number): void {
    this.#connections.setToken(token, now);
    this.readers.onToken();
  }

  tokenFailed(reason: string, now: number): void {
    this.#connections.tokenFailed(reason, now);
    this.readers.onTokenFailed(now);
  }

  close(reason = 'closed by the application'): void {
    this.#connections.close(reason);
  }

  #sendConnect(c: Connection, token: string | undefined): void {
    const { user } = this.#options;
    // with the API key the node has begun to read that channel already, and would answer a second time
    c.resumedReader = this.#options.hasApiKey ? undefined : this.readers.own;
    const after = c.resumedReader?.resumeAfter;
    this.#ports.send(c.id, {
      type: 'connect',
      ...(user === '' ? {} : { user }),
      ...(token === undefined ? {} : { token }),
      ...(c.relay ? { relay: true } : {}),
      ...(after === undefined ? {} : { after }),
    });
  }

  // messages from the node

  #handle(c: Connection, m: ServerMessage, now: number): void {
    switch (m.type) {
      case 'message':
        return this.readers.onMessage(c, m, now);
      case 'published':
        return void this.#sender.onAnswer(m.ref, m.results, now);
      case 'subscribed':
        return this.readers.onSubscribed(c, m, now);
      case 'position':
        return this.readers.onPosition(c, m);
      case 'gap':
        return this.readers.onGap(c, m);
      case 'connected':
        return this.#connections.onConnected(c, m, now);
      case 'redirect':
        return this.#connections.onRedirect(c, m.url, now);
      case 'move':
        return this.#connections.onMove(c, m, now);
      case 'next':
        return this.#connections.onFallbacks(c, m);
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
      case 'pong':
        return;
      default:
        m satisfies never;
    }
  }

  #onError(c: Connection, m: ServerMessageOf<'error'>, now: number): void {
    const { ref, channel, error } = m;
    if (ref !== undefined) {
      if (!this.#sender.onError(ref, error, now)) this.#queries.onError(ref, error, now);
      return;
    }
    if (channel !== undefined) return this.readers.onRefused(c, channel, error, now);
    if (error.code === 'unauthorized') {
      // before `connected`, the node also closes the connection, and then `onClose` asks for a new token
      if (c.phase !== 'ready') return;
      // if the new token is refused too, asking for one after another would flood the application
      const isRepeated = now - c.refusedAt < CLIENT_LIMITS.tokenRetryMs;
      c.refusedAt = now;
      if (!isRepeated && this.#connections.renewToken()) return;
    }
    this.#ports.onProblem(error);
  }

  #assertOpen(): void {
    if (!this.#connections.closed) return;
    const { code, message } = this.#connections.refusal ?? { code: 'bad-request', message: 'the client is closed' };
    throw new HalodError(code, message);
  }

  #onClosed(): void {
    this.#sender.close(this.#connections.refusal);
    this.#queries.close(this.#connections.refusal);
    this.readers.close(this.#connections.refusal);
  }
}
