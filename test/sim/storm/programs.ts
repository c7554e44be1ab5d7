/** A node that can open only so many connections a second, and the real client, whose socket opens when the node has served it. */
import { ClientCore } from '../../../lib/client/core/core.js';
import type { ConnectionPorts } from '../../../lib/client/core/ports.js';
import { WaitingLine } from '../../../lib/core/clients/session/waiting-line.js';
import { ConnectedProgram } from '../delivery/client-connections.js';
import { type DeliveryNodeOptions, DeliveryNodeProgram, type StreamMessage } from '../delivery/node-program.js';
import type { ProcessPorts, Program } from '../world-hosts.js';

/** A client sends this to begin a connection, and the node sends it back when the connection is open. */
const HANDSHAKE = 'handshake';

export interface Capacity {
  /** How long the node now takes for one handshake. */
  handshakeMs(): number;
  onHandshake(): void;
}

export class LimitedNodeProgram extends DeliveryNodeProgram {
  readonly #ports: ProcessPorts;
  readonly #capacity: Capacity;
  /** Connections as `client/number`. */
  readonly #line: WaitingLine<string>;
  #serving: { readonly connection: string; readonly doneAt: number } | null = null;

  constructor(options: DeliveryNodeOptions, capacity: Capacity, ports: ProcessPorts) {
    const line = new WaitingLine<string>();
    const isStorm = (): boolean => line.isCrowded(this.core.slices.now);
    super({ ...options, newcomers: { perSecond: () => line.perSecond, isStorm } }, ports);
    this.#line = line;
    this.#ports = ports;
    this.#capacity = capacity;
  }

  override onMessage(from: string, message: unknown, now: number): void {
    const m = message as StreamMessage;
    if ('close' in m) this.#line.delete(`${from}/${m.conn}`);
    if (!('text' in m) || m.text !== HANDSHAKE) return super.onMessage(from, message, now);
    this.#line.add(`${from}/${m.conn}`, { source: from, isUrgent: false }, now);
    this.#serveNext(now);
  }

  override nextWakeAt(): number {
    return Math.min(super.nextWakeAt(), this.#serving?.doneAt ?? Number.POSITIVE_INFINITY);
  }

  override tick(now: number): void {
    if (this.#serving !== null && now >= this.#serving.doneAt) {
      const [client, conn] = this.#serving.connection.split('/');
      this.#ports.send(client!, '', { conn: Number(conn), text: HANDSHAKE } satisfies StreamMessage);
      this.#serving = null;
      this.#line.onServed(now);
      this.#capacity.onHandshake();
      this.#serveNext(now);
    }
    super.tick(now);
  }

  #serveNext(now: number): void {
    const connection = this.#serving === null ? this.#line.take(now) : undefined;
    if (connection !== undefined) this.#serving = { connection, doneAt: now + this.#capacity.handshakeMs() };
  }
}

export class UserProgram extends ConnectedProgram implements Program {
  protected core: ClientCore;
  /** How many connections it has begun. */
  attempts = 0;
  /** How often its subscription has become active. */
  subscriptions = 0;
  /** What it has received: the data of messages, and `gap`. */
  readonly received: unknown[] = [];
  readonly user: string;
  readonly #connections: ConnectionPorts = this.connectionPorts();
  readonly #roundTripsMs: number;
  /** Connections whose handshake the node has computed, and when their last round trip ends. */
  readonly #opening: { readonly conn: number; readonly at: number }[] = [];

  constructor(user: string, urls: readonly string[], roundTripsMs: number, ports: ProcessPorts) {
    super(ports);
    this.#roundTripsMs = roundTripsMs;
    this.user = user;
    const ignore = (): void => undefined;
    this.core = new ClientCore(
      { urls, user },
      {
        ...this.#connections,
        open: (conn, url) => {
          this.attempts++;
          this.#connections.open(conn, url);
        },
        onSubscribed: () => void this.subscriptions++,
        onMessage: (_channel, { data }) => void this.received.push(data),
        onGap: () => void this.received.push('gap'),
        onState: ignore,
        onMembers: ignore,
        onSubscriptionEnd: ignore,
        onProblem: ignore,
      },
    );
  }

  /** The id of the node that serves it; undefined while none does. */
  get node(): string | undefined {
    return this.core.state.state === 'connected' ? this.core.state.node : undefined;
  }

  start(now: number): void {
    this.core.subscribe(`@${this.user}`, undefined, null);
    this.core.start(now);
    this.endTurn(now);
  }

  tick(now: number): void {
    while (this.#opening[0] !== undefined && this.#opening[0].at <= now)
      this.core.onOpen(this.#opening.shift()!.conn, now);
    this.core.tick(now);
    this.endTurn(now);
  }

  nextWakeAt(): number {
    return Math.min(this.core.nextWakeAt(), this.#opening[0]?.at ?? Number.POSITIVE_INFINITY);
  }

  protected override onReached(conn: number): void {
    this.sendText(conn, HANDSHAKE);
  }

  protected override onText(conn: number, text: string, now: number): void {
    if (text === HANDSHAKE) this.#opening.push({ conn, at: now + this.#roundTripsMs });
    else super.onText(conn, text, now);
  }
}
