/** A client core driven by a script: virtual time, a fake network, and a record of all output. */

import { CLOSED_ABNORMALLY, type ErrorBody } from '../../../lib/base/errors.js';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import type { MembersChange } from '../../../lib/client/core/channel-members.js';
import { ClientCore } from '../../../lib/client/core/core.js';
import type {
  ClientCoreOptions,
  ClientGap,
  ClientPorts,
  ClientRandom,
  ClientState,
  ConnectionId,
  ExportedState,
} from '../../../lib/client/core/ports.js';
import type {
  ClientMessage,
  ClientMessageOf,
  PublishOutcome,
  ServerMessage,
  ServerMessageOf,
  WireMessage,
} from '../../../lib/wire/messages.js';
import type { TaggedFields } from '../../../lib/wire/tagged-fields.js';

/** Random numbers that are the same for the same seed (Mulberry32). */
export function seededRandom(seed: number): ClientRandom {
  let state = seed >>> 0;
  const next = (): number => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = state;
    t = Math.imul(t ^ (t >>> 15), t | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 4_294_967_296;
  };
  return {
    next,
    name: (bytes) =>
      Array.from({ length: Math.ceil((bytes * 4) / 3) }, () => ALPHABET[Math.floor(next() * 64)]).join(''),
  };
}

const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';

export interface ScriptedConnection {
  readonly id: ConnectionId;
  readonly url: string;
  readonly sent: ClientMessage[];
  /** The close code, once the core has closed the connection. */
  closedWith: number | undefined;
}

export class ScriptedClient implements ClientPorts {
  now = 1_000;
  readonly random: ClientRandom;
  readonly core: ClientCore;
  readonly connections: ScriptedConnection[] = [];
  readonly states: ClientState[] = [];
  readonly messages: WireMessage[] = [];
  readonly gaps: ClientGap[] = [];
  readonly subscribed: { channel: string; position: string; recovered: boolean }[] = [];
  readonly membersChanges: ({ channel: string } & MembersChange)[] = [];
  readonly ended: { channel: string; error: ErrorBody | undefined }[] = [];
  readonly problems: ErrorBody[] = [];
  /** Everything that reached the application, in order: message ids, and `gap:reason`. */
  readonly seen: string[] = [];
  tokensRequested = 0;
  #needsFlush = false;

  constructor(options: Partial<ClientCoreOptions> = {}, restored?: ExportedState, seed = 1) {
    this.random = seededRandom(seed);
    this.core = new ClientCore({ urls: ['http://a'], ...options }, this, restored);
  }

  // ports

  open(conn: ConnectionId, url: string): void {
    this.connections.push({ id: conn, url, sent: [], closedWith: undefined });
  }

  send(conn: ConnectionId, message: ClientMessage): void {
    const connection = this.#connectionOf(conn);
    if (connection.closedWith !== undefined) throw new Error(`sent to a closed connection: ${JSON.stringify(message)}`);
    connection.sent.push(message);
  }

  close(conn: ConnectionId, code: number): void {
    this.#connectionOf(conn).closedWith = code;
  }

  flushSoon(): void {
    this.#needsFlush = true;
  }

  requestToken(): void {
    this.tokensRequested++;
  }

  onState(state: ClientState): void {
    this.states.push(state);
  }

  onMessage(_channel: string, message: WireMessage): void {
    this.messages.push(message);
    this.seen.push(message.id);
  }

  onGap(gap: ClientGap): void {
    this.gaps.push(gap);
    this.seen.push(`gap:${gap.reason}`);
  }

  onSubscribed(channel: string, position: string, recovered: boolean): void {
    this.subscribed.push({ channel, position, recovered });
  }

  onMembers(channel: string, change: MembersChange): void {
    this.membersChanges.push({ channel, ...change });
  }

  onSubscriptionEnd(channel: string, error: ErrorBody | undefined): void {
    this.ended.push({ channel, error });
  }

  onProblem(error: ErrorBody): void {
    this.problems.push(error);
  }

  // called by tests

  start(): this {
    this.core.start(this.now);
    return this;
  }

  get newestConnection(): ScriptedConnection {
    return this.connections[this.connections.length - 1]!;
  }

  /** Opens a connection, by default the newest, and answers its `connect` with `connected`. */
  accept(extra: Partial<ServerMessageOf<'connected'>> = {}, connection = this.newestConnection): ScriptedConnection {
    this.core.onOpen(connection.id, this.now);
    const node = connection.url.replace('http://', '');
    const connected = {
      type: 'connected',
      node,
      url: connection.url,
      user: '',
      iteration: 'i',
      pingMs: 25_000,
    } as const;
    this.receive(connection, { ...connected, next: [], spreadMs: 0, ...extra });
    return connection;
  }

  receive(connection: ScriptedConnection, ...messages: ServerMessage[]): void {
    for (const message of messages) this.core.onMessage(connection.id, message, this.now);
    this.flush();
  }

  /**
   * Answers every unanswered `subscribe` on this connection with `subscribed`: at the position that it asks for, or else at
   * `position`. `1~` is the empty one.
   */
  confirmSubscriptions(connection = this.newestConnection, position = '1~'): void {
    for (const m of this.takeSent(connection, 'subscribe')) {
      const at = m.after === 'now' || m.after === 'start' || m.after === undefined ? position : m.after;
      this.receive(connection, { type: 'subscribed', channel: m.channel, position: at, recovered: true });
    }
  }

  /** Removes and returns the messages of a type that the core has sent on this connection. */
  takeSent<T extends ClientMessage['type']>(connection: ScriptedConnection, type: T): ClientMessageOf<T>[] {
    const taken = connection.sent.filter((m) => m.type === type) as ClientMessageOf<T>[];
    connection.sent.splice(0, connection.sent.length, ...connection.sent.filter((m) => m.type !== type));
    return taken;
  }

  lose(connection: ScriptedConnection, code: number = CLOSED_ABNORMALLY, reason = ''): void {
    this.core.onClose(connection.id, code, reason, this.now);
    this.flush();
  }

  /** Lets time pass, and calls the core's `tick` at each `nextWakeAt`. */
  advance(ms: number): void {
    const end = this.now + ms;
    // limited, because a core with a bug may always be due
    for (let i = 0; i < 100_000; i++) {
      const at = Math.max(this.now, this.core.nextWakeAt());
      if (at > end) break;
      this.now = at;
      this.core.tick(this.now);
      this.flush();
    }
    this.now = end;
  }

  /** Lets time pass while the node of this connection is alive. It ends with a heartbeat. */
  advanceWithHeartbeats(connection: ScriptedConnection, ms: number): void {
    for (let left = ms; left > 0; left -= TIMEOUTS.heartbeatMs) {
      this.advance(Math.min(left, TIMEOUTS.heartbeatMs));
      this.receive(connection, { type: 'pong' });
    }
  }

  publish(channel: string, data: string, id?: string, fields?: TaggedFields): { outcome: PublishOutcome | undefined } {
    const result: { outcome: PublishOutcome | undefined } = { outcome: undefined };
    const done = (outcome: PublishOutcome): void => {
      if (result.outcome !== undefined) throw new Error('answered twice');
      result.outcome = outcome;
    };
    this.core.publish({ channel, data, ...(id === undefined ? {} : { id }), ...fields }, done, this.now);
    return result;
  }

  flush(): void {
    while (this.#needsFlush) {
      this.#needsFlush = false;
      this.core.flush(this.now);
    }
  }

  #connectionOf(conn: ConnectionId): ScriptedConnection {
    return this.connections.find((connection) => connection.id === conn)!;
  }
}

/** A message as a node sends it. `vector` is its position without the prefix `1~`, see `wire/position/position.ts`. */
export function message(
  channel: string,
  id: string,
  vector: string,
  numbering?: readonly [publisher: string, seq: number],
): ServerMessageOf<'message'> {
  const unnumbered = { type: 'message', id, channel, data: id, position: `1~${vector}`, time: 0 } as const;
  return numbering === undefined ? unnumbered : { ...unnumbered, publisher: numbering[0], seq: numbering[1] };
}

/** Two logs. Their names must have 8 characters. */
export const L1 = 'log-id-1';
export const L2 = 'log-id-2';
