/**
 * The pure core of the app server's publisher. It fetches the table of slots, keeps a connection to each owner that it needs, and
 * sends every publish to the owner of its channel. If it cannot reach the owner, it uses any other node.
 */

import type { ErrorBody } from '../../base/errors.js';
import type { ServerMessage } from '../../wire/messages.js';
import { slotOf } from '../../wire/slot.js';
import { backoffMs } from './backoff.js';
import { BaseCore } from './base-core.js';
import type { Connection } from './connection.js';
import { NEVER, type PublishLimits } from './limits.js';
import type { ConnectionOptions, ConnectionPorts } from './ports.js';

const PUBLISH_LIMITS: PublishLimits = { windowMax: 16_384, queueMax: 65_536, queuesMax: 16_384 };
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
  readonly nodes: readonly { readonly id: string; readonly url: string; readonly state: string }[];
  /** owners[slot] is an index into `nodes`, or -1 if no node owns the slot. */
  readonly owners: readonly number[];
}

export interface PublisherPorts extends ConnectionPorts {
  /** The driver answers with `tableFetched`. */
  fetchTable(url: string): void;
  /** The nodes refuse this publisher permanently. All publishes have ended. */
  onRefused(error: ErrorBody): void;
}

/** What the publisher knows of the node at one address. */
interface Address {
  connection?: Connection | undefined;
  /** When to connect again. */
  retryAt: number;
  /** Lost connections since the last one that was ready. */
  tries: number;
  /** How many attempts to open a socket have timed out. Each makes the next timeout longer. */
  timeouts: number;
}

export class PublisherCore extends BaseCore {
  readonly #ports: PublisherPorts;
  readonly #options: ConnectionOptions;
  readonly #addressesByUrl = new Map<string, Address>();
  #table: ClusterTable | undefined;
  #nextFetchAt = 0;
  #fetching = false;
  #failedFetches = 0;
  /** When to try again to find connections for waiting publishes. */
  #retryAt = NEVER;
  #tokenFailures = 0;

  constructor(options: ConnectionOptions, ports: PublisherPorts) {
    super('publisher', options, ports, PUBLISH_LIMITS);
    this.#options = options;
    this.#ports = ports;
  }

  start(now: number): void {
    this.token.request();
    this.#fetchTable();
    this.#connectIfDue(this.#options.urls[0]!, now);
  }

  flush(now: number): void {
    // any other node cannot know in time whether the owner accepts a message, so it would refuse those that follow
    const takesChains = (c: Connection, channel: string): boolean =>
      c.supportsFollows === true && !c.isOverHttp && c.node === this.#owner(channel)?.id;
    this.sender.flush((channel) => this.#route(channel, now), now, takesChains);
  }

  ownerOf(channel: string): string | undefined {
    return this.#owner(channel)?.url;
  }

  #owner(channel: string): ClusterTable['nodes'][number] | undefined {
    const table = this.#table;
    return table?.nodes[table.owners[slotOf(channel, table.slots)] ?? -1];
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
    this.#removeFormerMembers(table);
    this.#ports.flushSoon();
  }

  override setToken(token: string, now: number): void {
    super.setToken(token, now);
    this.#tokenFailures = 0;
    this.#ports.flushSoon();
  }

  /** The application has given no token, so it is asked again later. */
  tokenFailed(_reason: string, now: number): void {
    this.token.onAnswer(now + backoffMs(this.#options, this.#tokenFailures++, this.#ports.random.next()));
  }

  // events of connections

  protected greeting(): object {
    return {};
  }

  /** A publisher has no subscriptions or queries, and ignores requests to move. */
  protected handle(c: Connection, m: ServerMessage, now: number): void {
    if (m.type !== 'connected') return;
    c.onConnected(m, now);
    this.#addressesByUrl.get(c.url)!.tries = 0;
    if (this.#table?.iteration !== m.iteration) this.#fetchTable();
    this.#ports.flushSoon();
  }

  protected onLost(c: Connection, code: number, reason: string, now: number): void {
    const { tries } = this.#addressesByUrl.get(c.url)!;
    const retryAt = now + backoffMs(this.#options, tries, this.#ports.random.next());
    this.#addressesByUrl.set(c.url, { retryAt, tries: tries + 1, timeouts: c.timeouts });
    this.#retryBy(retryAt);
    if (this.token.shouldRenewAfter(c, code)) this.token.request();
    if (this.handleRefusal(code, reason, now)) return;
    this.#nextFetchAt = Math.min(this.#nextFetchAt, now + TABLE_RETRY_MS);
    this.#ports.flushSoon();
  }

  protected onClosed(_reason: string, error: ErrorBody | undefined): void {
    this.#nextFetchAt = NEVER;
    this.#retryAt = NEVER;
    if (error !== undefined) this.#ports.onRefused(error);
  }

  // time

  override nextWakeAt(): number {
    return Math.min(super.nextWakeAt(), this.#retryAt, this.#fetching ? NEVER : this.#nextFetchAt);
  }

  override tick(now: number): void {
    if (this.isClosed) return;
    if (now >= this.#nextFetchAt) this.#fetchTable();
    super.tick(now);
    if (now < this.#retryAt) return;
    this.#retryAt = NEVER;
    if (this.pending > 0) this.#ports.flushSoon();
  }

  /** Only the earliest time is kept, so call this each time that a publish has to wait. */
  #retryBy(time: number): void {
    this.#retryAt = Math.min(this.#retryAt, time);
  }

  // routing

  /** The connection to the owner, or else any other that is ready. Returns null if the publishes must wait. */
  #route(channel: string, now: number): Connection | null {
    const owner = this.ownerOf(channel);
    if (owner !== undefined) {
      const { connection, tries } = this.#connectIfDue(owner, now);
      if (connection?.phase === 'ready') return connection;
      const isJustOpening = connection && tries === 0 && now < connection.phaseAt + OWNER_CONNECT_MS;
      if (isJustOpening) {
        this.#retryBy(connection.phaseAt + OWNER_CONNECT_MS);
        return null;
      }
    }
    for (const c of this.connections.values()) if (c.phase === 'ready') return c;
    const configured = this.#options.urls.map((url) => this.#connectIfDue(url, now));
    // the owner and the configured nodes may all be cut off and refuse connections, so try the table's other nodes too
    if (configured.every(({ tries }) => tries > 0))
      for (const { url } of this.#table?.nodes ?? []) this.#connectIfDue(url, now);
    return null;
  }

  #connectIfDue(url: string, now: number): Address {
    const address = this.#addressesByUrl.get(url) ?? { retryAt: 0, tries: 0, timeouts: 0 };
    if (now < address.retryAt) this.#retryBy(address.retryAt);
    if (address.connection !== undefined || now < address.retryAt || this.token.isMissing) return address;
    this.#addressesByUrl.set(url, address);
    address.connection = this.open({ url, relay: true, timeouts: address.timeouts }, now);
    return address;
  }

  #removeFormerMembers(table: ClusterTable): void {
    const kept = new Set([...table.nodes.map((node) => node.url), ...this.#options.urls]);
    for (const [url, { connection }] of this.#addressesByUrl)
      if (!connection && !kept.has(url)) this.#addressesByUrl.delete(url);
  }

  /** Fetches the table. After each failure it asks the next node: connected ones first, then configured ones, then the others. */
  #fetchTable(): void {
    if (this.#fetching || this.isClosed) return;
    this.#fetching = true;
    const ready = [...this.connections.values()].filter((c) => c.phase === 'ready').map((c) => c.url);
    const urls = [...new Set([...ready, ...this.#options.urls, ...(this.#table?.nodes.map((node) => node.url) ?? [])])];
    this.#ports.fetchTable(urls[this.#failedFetches % urls.length]!);
  }
}
