/**
 * The pure core of the app server's publisher. It fetches the table of slots, keeps a connection to each owner that it needs, and
 * sends every publish to the owner of its channel. If it cannot reach the owner, it uses any other node.
 */
import type { Data, ServerMessage } from '../../wire/client.js';
import { CLOSE, type ErrorBody, HalodError } from '../../wire/errors.js';
import type { MessageKind } from '../../wire/message-kind.js';
import { PUBLIC_LIMITS } from '../../wire/public-limits.js';
import { slotOf } from '../../wire/slot.js';
import { type BackoffOptions, backoffMs } from './backoff.js';
import { errorOfClose, heartbeatAt, openMsAfter, reactionToClose, renewsTokenAfter } from './connection.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ConnectionId, ConnectionPorts, PublishDone } from './ports.js';
import { PublishSender } from './publish-sender.js';

/** Maximum numbers of publishes in flight, of publishes queued behind them, and of channels with a publisher session. */
const PUBLISH_LIMITS = { windowMax: 16_384, queueMax: 65_536, queuesMax: 16_384 };
/** How often the table is fetched, unless it seems outdated earlier. */
const TABLE_REFRESH_MS = 10_000;
/** How soon the table is fetched again after a failed attempt or a lost connection. */
const TABLE_RETRY_MS = 300;
/** How long publishes wait for a connection to the owner before they are sent through any node. */
const OWNER_CONNECT_MS = 250;

/** The fields of `GET /v1/cluster` that the publisher uses. */
export interface ClusterTable {
  readonly iteration: string;
  readonly slots: number;
  readonly nodes: readonly { readonly url: string; readonly state: string }[];
  /** owners[slot] is an index into `nodes`, or -1 if no node owns the slot. */
  readonly owners: readonly number[];
}

export interface PublisherPorts extends ConnectionPorts {
  /** The driver answers with `tableFetched`. */
  fetchTable(url: string): void;
  /** For the option `token: 'callback'`: at the start, and when a token is refused. The driver answers with `setToken` or `tokenFailed`. */
  requestToken(): void;
  /** The nodes refuse this publisher permanently. All publishes have ended. */
  onRefused(error: ErrorBody): void;
}

export interface PublisherCoreOptions extends BackoffOptions {
  readonly urls: readonly string[];
  readonly token: 'none' | 'callback' | { readonly value: string };
  readonly publishDeadlineMs: number;
}

interface NodeConnection {
  readonly url: string;
  id: ConnectionId;
  /** `greeting`: the publisher has sent `connect` and waits for `connected`. */
  phase: 'opening' | 'greeting' | 'ready' | 'down';
  phaseSince: number;
  /** While `down`: when to open it again. */
  retryAt: number;
  tries: number;
  /** How many attempts to open it have timed out. */
  timeouts: number;
  /** When the last message from the node arrived. */
  heardAt: number;
  /** When the last ping was sent. It is unanswered if nothing has arrived since. */
  pingedAt: number;
}

export class PublisherCore {
  readonly #ports: PublisherPorts;
  readonly #options: PublisherCoreOptions;
  readonly #sender: PublishSender;
  /** By URL. */
  readonly #connections = new Map<string, NodeConnection>();
  readonly #byId = new Map<ConnectionId, NodeConnection>();
  #table: ClusterTable | undefined;
  #nextFetchAt = 0;
  #fetching = false;
  #failedFetches = 0;
  /** When to try again to find connections for waiting publishes. */
  #retryAt = NEVER;
  #lastId = 0;
  #lastRef = 0;
  #now = 0;
  #token: string | undefined;
  #tokenRequested = false;
  #tokenTries = 0;
  #tokenFailures = 0;
  /** Consecutive connections that a node has refused for now. */
  #refusals = 0;
  /** When to ask for another token. */
  #tokenAt = NEVER;
  #closed = false;
  #refusal: ErrorBody | undefined;

  constructor(options: PublisherCoreOptions, ports: PublisherPorts) {
    if (options.urls.length === 0) throw new HalodError('bad-request', 'a publisher needs the address of a node');
    this.#options = options;
    this.#ports = ports;
    if (typeof options.token === 'object') this.#token = options.token.value;
    const limits = { deadlineMs: options.publishDeadlineMs, ...PUBLISH_LIMITS };
    this.#sender = new PublishSender(ports, limits, () => ++this.#lastRef);
  }

  get table(): ClusterTable | undefined {
    return this.#table;
  }

  get pending(): number {
    return this.#sender.pending;
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  start(now: number): void {
    this.#now = now;
    if (this.#options.token === 'callback') this.#requestToken();
    this.#fetchTable();
    this.#connectTo(this.#options.urls[0]!, now);
  }

  publish(
    channel: string,
    data: Data,
    id: string | undefined,
    done: PublishDone,
    now: number,
    kind?: MessageKind,
  ): void {
    if (this.#closed)
      throw new HalodError(this.#refusal?.code ?? 'bad-request', this.#refusal?.message ?? 'the publisher is closed');
    this.#sender.publish(channel, data, id, done, now, kind);
  }

  flush(now: number): void {
    this.#now = now;
    this.#sender.flush(this.#route, now);
  }

  // events of connections

  onOpen(conn: ConnectionId, now: number): void {
    const connection = this.#byId.get(conn);
    if (connection === undefined) return;
    if (now - connection.phaseSince < CLIENT_LIMITS.openMs / 2) connection.timeouts = 0;
    connection.phase = 'greeting';
    connection.phaseSince = now;
    connection.heardAt = now;
    this.#ports.send(conn, {
      type: 'connect',
      // asks the node not to redirect
      relay: true,
      ...(this.#token === undefined ? {} : { token: this.#token }),
    });
  }

  onMessage(conn: ConnectionId, m: ServerMessage, now: number): void {
    const connection = this.#byId.get(conn);
    if (connection === undefined) return;
    connection.heardAt = now;
    switch (m.type) {
      case 'published':
        return void this.#sender.onAnswer(m.ref, m.results, now);
      case 'connected':
        connection.phase = 'ready';
        connection.tries = 0;
        this.#tokenTries = 0;
        this.#refusals = 0;
        if (this.#table?.iteration !== m.iteration) this.#fetchTable();
        return this.#ports.flushSoon();
      case 'error':
        if (m.ref !== undefined) this.#sender.onError(m.ref, m.error, now);
        else if (m.error.code === 'unauthorized' && connection.phase === 'ready') this.#requestToken();
        return;
      case 'redirect':
      case 'subscribed':
      case 'unsubscribed':
      case 'message':
      case 'gap':
      case 'position':
      case 'history':
      case 'presence':
      case 'members':
      case 'members-changed':
      case 'move':
      case 'next':
      case 'pong':
        // a publisher has no subscriptions or queries, and ignores requests to move
        return;
      default:
        m satisfies never;
    }
  }

  onClose(conn: ConnectionId, code: number, reason: string, now: number): void {
    const connection = this.#byId.get(conn);
    if (connection === undefined) return;
    const isRefused = connection.phase === 'greeting' && code >= CLOSE.internal;
    if (isRefused && renewsTokenAfter(++this.#refusals)) this.#requestToken();
    this.#onDown(connection, now);
    const reaction = reactionToClose(code);
    // another connection was refused with this token before, so a new one has been or will be requested
    if (reaction === 'token' && this.#waitsForToken) return;
    if (
      reaction === 'token' &&
      this.#options.token === 'callback' &&
      this.#tokenTries++ < CLIENT_LIMITS.tokenTriesMax
    ) {
      this.#token = undefined;
      if (this.#tokenTries === 1) this.#requestToken();
      else this.#tokenAt = now + CLIENT_LIMITS.tokenRetryMs * (1 + this.#ports.random.next());
      return;
    }
    if (reaction === 'stop' || reaction === 'token') {
      const error = new HalodError(errorOfClose(code), reason || `the node refused this publisher (${code})`).toBody();
      this.close(error);
      return this.#ports.onRefused(error);
    }
    this.#nextFetchAt = Math.min(this.#nextFetchAt, now + TABLE_RETRY_MS);
    this.#ports.flushSoon();
  }

  /** `table` is undefined if the request failed. */
  tableFetched(table: ClusterTable | undefined, now: number): void {
    this.#fetching = false;
    this.#nextFetchAt = now + (table === undefined ? TABLE_RETRY_MS : TABLE_REFRESH_MS);
    if (table === undefined) {
      this.#failedFetches++;
      return;
    }
    this.#table = table;
    this.#forgetFormerMembers(table);
    this.#ports.flushSoon();
  }

  setToken(token: string, now: number): void {
    this.#token = token;
    this.#tokenRequested = false;
    this.#tokenFailures = 0;
    this.#tokenAt = NEVER;
    for (const connection of this.#connections.values()) {
      if (connection.phase === 'ready') this.#ports.send(connection.id, { type: 'refresh', token });
    }
    this.#now = now;
    this.#ports.flushSoon();
  }

  /** The application has given no token, so it is asked again later. */
  tokenFailed(now: number): void {
    this.#tokenRequested = false;
    this.#tokenAt = now + backoffMs(this.#options, this.#tokenFailures++, this.#ports.random.next());
  }

  // time

  nextWakeAt(): number {
    let at = Math.min(this.#sender.nextWakeAt(), this.#retryAt, this.#tokenAt);
    if (!this.#fetching) at = Math.min(at, this.#nextFetchAt);
    for (const connection of this.#connections.values()) at = Math.min(at, this.#pingOrExpireAt(connection));
    return at;
  }

  tick(now: number): void {
    if (this.#closed) return;
    this.#now = now;
    if (!this.#fetching && now >= this.#nextFetchAt) this.#fetchTable();
    for (const connection of this.#connections.values())
      if (now >= this.#pingOrExpireAt(connection)) this.#pingOrExpire(connection, now);
    this.#sender.tick(now);
    if (now >= this.#tokenAt) this.#requestToken();
    if (now < this.#retryAt) return;
    this.#retryAt = NEVER;
    if (this.pending > 0) this.#ports.flushSoon();
  }

  /** `error`: why the nodes refuse this publisher permanently, if they do. */
  close(error?: ErrorBody): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#refusal = error;
    this.#nextFetchAt = NEVER;
    this.#retryAt = NEVER;
    this.#tokenAt = NEVER;
    for (const connection of this.#connections.values()) {
      if (connection.phase !== 'down') this.#ports.close(connection.id, CLOSE.normal, 'closed by the application');
    }
    this.#connections.clear();
    this.#byId.clear();
    this.#sender.close(error);
  }

  // routing

  /** Returns the connection to the owner, or else any other; null if none is ready, or to wait a moment for the owner's. */
  readonly #route = (channel: string): ConnectionId | null => {
    const owner = this.#ownerUrl(channel);
    if (owner !== undefined) {
      const connection = this.#connectTo(owner, this.#now);
      if (connection.phase === 'ready') return connection.id;
      if (connection.phase !== 'down' && connection.tries === 0 && this.#now < connection.phaseSince + OWNER_CONNECT_MS)
        return null;
    }
    for (const connection of this.#connections.values()) if (connection.phase === 'ready') return connection.id;
    for (const url of this.#options.urls) this.#connectTo(url, this.#now);
    return null;
  };

  #ownerUrl(channel: string): string | undefined {
    const table = this.#table;
    if (table === undefined) return undefined;
    return table.nodes[table.owners[slotOf(channel, table.slots)] ?? -1]?.url;
  }

  /** Returns the connection to a node, and first opens it if it is down and its backoff is over. */
  #connectTo(url: string, now: number): NodeConnection {
    let connection = this.#connections.get(url);
    if (connection === undefined) {
      connection = {
        url,
        id: 0,
        phase: 'down',
        phaseSince: 0,
        retryAt: 0,
        tries: 0,
        timeouts: 0,
        heardAt: now,
        pingedAt: 0,
      };
      this.#connections.set(url, connection);
    }
    if (connection.phase === 'down' && now >= connection.retryAt && !this.#waitsForToken) {
      connection.id = ++this.#lastId;
      connection.phase = 'opening';
      connection.phaseSince = now;
      this.#byId.set(connection.id, connection);
      this.#retryAt = Math.min(this.#retryAt, now + OWNER_CONNECT_MS);
      this.#ports.open(connection.id, url);
    }
    return connection;
  }

  get #waitsForToken(): boolean {
    return this.#options.token === 'callback' && this.#token === undefined;
  }

  #onDown(connection: NodeConnection, now: number): void {
    this.#byId.delete(connection.id);
    connection.phase = 'down';
    connection.retryAt = now + backoffMs(this.#options, connection.tries++, this.#ports.random.next());
    this.#retryAt = Math.min(this.#retryAt, connection.retryAt);
    this.#sender.onConnectionLost(connection.id, now);
  }

  /** Forgets lost connections to nodes that have left the cluster, except to the configured addresses. */
  #forgetFormerMembers(table: ClusterTable): void {
    const members = new Set(table.nodes.map((node) => node.url));
    for (const [url, connection] of this.#connections) {
      if (connection.phase === 'down' && !members.has(url) && !this.#options.urls.includes(url))
        this.#connections.delete(url);
    }
  }

  #pingOrExpireAt(connection: NodeConnection): number {
    switch (connection.phase) {
      case 'down':
        return NEVER;
      case 'opening':
        return connection.phaseSince + openMsAfter(connection.timeouts);
      case 'greeting':
        return connection.phaseSince + CLIENT_LIMITS.connectMs;
      case 'ready':
        return heartbeatAt(connection, PUBLIC_LIMITS.clientPingMs, this.#sender.unansweredSince(connection.id));
    }
  }

  /** Pings a silent connection. Closes it if the last ping, or the handshake, was not answered in time. */
  #pingOrExpire(connection: NodeConnection, now: number): void {
    if (connection.phase === 'ready' && connection.pingedAt <= connection.heardAt) {
      connection.pingedAt = now;
      return this.#ports.send(connection.id, { type: 'ping' });
    }
    if (connection.phase === 'opening') connection.timeouts++;
    this.#ports.close(connection.id, CLOSE.timeout, 'no answer in time');
    this.onClose(connection.id, CLOSE.timeout, 'no answer in time', now);
  }

  /** Fetches the table, after each failure from the next node: first connected ones, then configured ones, then others. */
  #fetchTable(): void {
    if (this.#fetching || this.#closed) return;
    this.#fetching = true;
    const ready = [...this.#connections.values()]
      .filter((connection) => connection.phase === 'ready')
      .map((connection) => connection.url);
    const urls = [...new Set([...ready, ...this.#options.urls, ...(this.#table?.nodes.map((node) => node.url) ?? [])])];
    this.#ports.fetchTable(urls[this.#failedFetches % urls.length]!);
  }

  #requestToken(): void {
    this.#tokenAt = NEVER;
    if (this.#tokenRequested || this.#options.token !== 'callback') return;
    this.#tokenRequested = true;
    this.#ports.requestToken();
  }
}
