/** A node that can open only so many connections a second, and the real client, whose socket opens when the node has served it. */
import { CLOSE, CLOSED_ABNORMALLY } from '../../../lib/base/errors.js';
import { ClientCore } from '../../../lib/client/core/core.js';
import type { ConnectionPorts } from '../../../lib/client/core/ports.js';
import { WaitingLine } from '../../../lib/core/clients/session/waiting-line.js';
import { ConnectedProgram } from '../delivery/client-connections.js';
import { type DeliveryNodeOptions, DeliveryNodeProgram, type StreamMessage } from '../delivery/node-program.js';
import type { ProcessPorts, Program } from '../world-hosts.js';

/** A client sends this to begin a connection, and the node sends it back when the connection is open. */
const HANDSHAKE = 'handshake';
/** The timeout of Centrifugo's client, which does not grow. */
const IMPATIENT_MS = 5_000;
const NEVER = Number.POSITIVE_INFINITY;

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
    return Math.min(super.nextWakeAt(), this.#serving?.doneAt ?? NEVER);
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

interface Habits {
  readonly urls: readonly string[];
  readonly roundTripsMs: number;
  readonly isImpatient: boolean;
}

export class ReturningUser extends ConnectedProgram implements Program {
  protected core: ClientCore;
  /** How many connections it has begun. */
  attempts = 0;
  /** How many of them have opened. */
  opened = 0;
  /** How often its subscription has become active. */
  subscriptions = 0;
  /** What it has received: the data of messages, and `gap`. */
  readonly received: unknown[] = [];
  readonly user: string;
  readonly #connections: ConnectionPorts = this.connectionPorts();
  readonly #habits: Habits;
  /** Connections that have reached a node, but are not open yet. */
  readonly #opening = new Map<number, { opensAt: number; readonly givesUpAt: number }>();

  constructor(user: string, habits: Habits, ports: ProcessPorts) {
    super(ports);
    this.#habits = habits;
    this.user = user;
    const ignore = (): void => undefined;
    this.core = new ClientCore(
      { urls: habits.urls, user },
      {
        ...this.#connections,
        open: (conn, url) => {
          this.attempts++;
          this.#connections.open(conn, url);
        },
        close: (conn, code, reason) => {
          this.#opening.delete(conn);
          this.#connections.close(conn, code, reason);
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
    for (const [conn, { opensAt, givesUpAt }] of [...this.#opening]) {
      if (now < Math.min(opensAt, givesUpAt)) continue;
      this.#opening.delete(conn);
      if (opensAt <= givesUpAt) {
        this.opened++;
        this.core.onOpen(conn, now);
      } else {
        this.#connections.close(conn, CLOSE.normal, '');
        this.core.onClose(conn, CLOSED_ABNORMALLY, 'no answer in time', now);
      }
    }
    this.core.tick(now);
    this.endTurn(now);
  }

  nextWakeAt(): number {
    const times = [...this.#opening.values()].flatMap(({ opensAt, givesUpAt }) => [opensAt, givesUpAt]);
    return Math.min(this.core.nextWakeAt(), ...times);
  }

  protected override onReached(conn: number, now: number): void {
    this.#opening.set(conn, { opensAt: NEVER, givesUpAt: this.#habits.isImpatient ? now + IMPATIENT_MS : NEVER });
    this.sendText(conn, HANDSHAKE);
  }

  protected override onText(conn: number, text: string, now: number): void {
    if (text !== HANDSHAKE) return super.onText(conn, text, now);
    const opening = this.#opening.get(conn);
    if (opening !== undefined) opening.opensAt = now + this.#habits.roundTripsMs;
  }
}
