/**
 * Runs the real client core as a program of the simulated world. It reads channels, publishes, stops, and resumes with its
 * exported state. Everything that its application would see is recorded in the run's history.
 */

import type { ChannelMembers, MembersChange } from '../../../lib/client/core/channel-members.js';
import { ClientCore } from '../../../lib/client/core/core.js';
import type { ExportedState } from '../../../lib/client/core/ports.js';
import type { ServerMessage, WireMessage } from '../../../lib/wire/messages.js';
import { startWithLast } from '../../../lib/wire/position/after.js';
import { entryOf, type HistoryBody } from '../checkers/history.js';
import type { StateWrite } from '../checkers/state.js';
import type { ProcessPorts, Program } from '../world-hosts.js';
import { ConnectedProgram } from './client-connections.js';
import { KeyUser } from './key-users.js';

export interface ClientPlan {
  /** '' for an anonymous client. */
  readonly user: string;
  readonly reads: readonly string[];
  /** Channels to which the client publishes at random times, one message every `everyMs` on average. */
  readonly writes: readonly string[];
  readonly everyMs: number;
  /** When it stops publishing, in simulated time. Only possible with `withoutLibrary`. */
  readonly untilMs?: number;
  /** Maximum number of publishes without an answer. */
  readonly window: number;
  /** Share of the messages that get an id from the application; by default 0, or 1 with `withoutLibrary`. */
  readonly idShare?: number;
  /** Publishes a typing notice, a message with `keep: false`, after each normal message. */
  readonly typing?: boolean;
  /** Each subscription begins with this many of the newest messages. */
  readonly last?: number;
  /** It sets keys and edits messages, instead of publishing to `writes`: see key-users.ts. */
  readonly usesKeys?: boolean;
  /** Whether the client subscribes with presence. */
  readonly presence?: boolean;
  /**
   * Set for a client that does not use halod's client library. `redirected`: it polls the node to which it is redirected.
   * `relayed`: it polls any node, which must serve it itself. `stream`: it reads one long stream.
   */
  readonly withoutLibrary?: 'redirected' | 'relayed' | 'stream';
}

/** What a client needs to know about the run. */
export interface ClientWorld {
  readonly urls: readonly string[];
  readonly publishDeadlineMs: number;
  /** The simulated time. */
  now(): number;
  /** Whether clients may publish now. */
  isPublishing(): boolean;
  record(event: HistoryBody): void;
  /** With `usesKeys`: filled with what all clients write. */
  readonly stateWrites?: StateWrite[];
  /** With `presence`: the members of a channel have changed. */
  onMembersChange?(client: string, channel: string, change: MembersChange): void;
}

const TYPING = '{"typing":true}';
/** Clients publish nothing for this long after their start, so that all readers can subscribe first. */
export const FIRST_PUBLISH_DELAY_MS = 100;

export class ClientProgram extends ConnectedProgram implements Program {
  readonly keys: KeyUser | null;
  readonly #plan: ClientPlan;
  readonly #world: ClientWorld;
  protected core: ClientCore;
  #publishAt = 0;
  #publisherNumber = 0;
  /** Publisher and channel → number of the newest message. */
  readonly #lastNumbers = new Map<string, number>();
  /** The publisher's name in the history. */
  #publisher: string;
  /** When the application starts again; 0 while it runs. */
  #awayUntil = 0;
  #exported: ExportedState | undefined;
  /** Log entry of the message being delivered: the first in the node's position, but perhaps not in the application's. */
  #entry: string | undefined;
  /** Channels in which to publish a typing notice. */
  readonly #typingIn: string[] = [];
  /** Number of remounts. After each, the client is a new reader in the history. */
  #remounts = 0;

  constructor(plan: ClientPlan, world: ClientWorld, ports: ProcessPorts) {
    super(ports);
    this.#plan = plan;
    this.#world = world;
    this.keys = plan.usesKeys ? new KeyUser(plan.user, world.stateWrites!, ports.random) : null;
    this.#publisher = `${this.id}.0`;
    this.core = this.#newCore(undefined);
  }

  get pending(): number {
    return this.core.pending;
  }

  get isAway(): boolean {
    return this.#awayUntil > 0;
  }

  /** The members of the channel and this client's own state; null if it uses no presence there. */
  membersIn(channel: string): ChannelMembers | null {
    return this.core.readers.membersOf(channel);
  }

  get isReading(): boolean {
    const isConnected = this.core.state.state === 'connected';
    return (
      isConnected && this.#plan.reads.every((channel) => this.core.readers.get(channel)?.knownPosition !== undefined)
    );
  }

  get #reader(): string {
    return this.#remounts === 0 ? this.id : `${this.id}+${this.#remounts}`;
  }

  start(now: number): void {
    this.#publishAt = now + FIRST_PUBLISH_DELAY_MS + this.ports.random.next() * this.#plan.everyMs;
    this.#subscribe(now);
    this.endTurn(now);
  }

  tick(now: number): void {
    if (this.#awayUntil > 0) {
      if (now >= this.#awayUntil) this.#restart(now);
    } else {
      this.core.tick(now);
      if (now >= this.#publishAt && this.#plan.writes.length > 0) this.#publish(now);
    }
    this.endTurn(now);
  }

  nextWakeAt(): number {
    if (this.#awayUntil > 0) return this.#awayUntil;
    const publishAt = this.#plan.writes.length > 0 ? this.#publishAt : Number.POSITIVE_INFINITY;
    return Math.min(this.core.nextWakeAt(), publishAt);
  }

  protected override onServerMessage(conn: number, message: ServerMessage, now: number): void {
    if (message.type === 'message') this.#entry = entryOf(message.position);
    super.onServerMessage(conn, message, now);
  }

  /**
   * `away MS`: the application stops, and starts again after this time with its exported state. `remount`: in one turn it
   * unsubscribes from all channels, subscribes, unsubscribes and subscribes again, as in React's strict mode. `state N`: it sets
   * its presence state.
   */
  onCommand(command: string, now: number): void {
    if (command === 'remount') return this.#remount(now);
    if (command.startsWith('state ')) return this.#setState(Number(command.slice('state '.length)), now);
    // a restart would lose publishes that have no answer yet
    if (!command.startsWith('away ') || this.#awayUntil > 0 || this.core.pending > 0) return;
    this.#exported = this.core.readers.export();
    this.core.close();
    this.#awayUntil = now + Number(command.slice('away '.length));
    this.endTurn(now);
  }

  #setState(state: number, now: number): void {
    if (this.#awayUntil > 0) return;
    for (const channel of this.#plan.reads) this.core.readers.setState(channel, state, now);
    this.endTurn(now);
  }

  #remount(now: number): void {
    if (this.#awayUntil > 0) return;
    const { reads } = this.#plan;
    for (const ch of reads) this.#world.record({ kind: 'leave', client: this.#reader, ch });
    this.#remounts++;
    for (const ch of reads) {
      this.#world.record({ kind: 'sub', client: this.#reader, ch, after: 'now' });
      for (let i = 0; i < 2; i++) {
        this.core.readers.unsubscribe(ch);
        this.core.subscribe(ch, startWithLast(this.#plan.last ?? 0));
      }
    }
    this.endTurn(now);
  }

  #restart(now: number): void {
    this.#awayUntil = 0;
    this.#startNewPublisher();
    this.core = this.#newCore(this.#exported);
    this.#subscribe(now);
  }

  #subscribe(now: number): void {
    for (const channel of this.#plan.reads) {
      const restored = this.#exported !== undefined;
      if (this.keys === null)
        this.#world.record({ kind: 'sub', client: this.#reader, ch: channel, after: restored ? 'position' : 'now' });
      const members = this.#plan.presence ? this.core.readers.newMembers(undefined, now) : null;
      this.core.subscribe(channel, restored ? undefined : startWithLast(this.#plan.last ?? 0), members);
    }
    this.core.start(now);
  }

  /** The order between messages before and after a failure or restart is not guaranteed, so the history gets a new publisher. */
  #startNewPublisher(): void {
    this.#publisherNumber++;
    this.#publisher = `${this.id}.${this.#publisherNumber}`;
    this.#lastNumbers.clear();
  }

  #publish(now: number): void {
    this.#publishAt = now + this.#plan.everyMs * (0.5 + this.ports.random.next());
    if (!this.#world.isPublishing() || this.core.pending >= this.#plan.window) return;
    if (this.keys !== null) return this.keys.write(this.core, now);
    const ch = this.#plan.writes[Math.floor(this.ports.random.next() * this.#plan.writes.length)]!;
    const { idShare = 0 } = this.#plan;
    const hasId = idShare > 0 && this.ports.random.next() < idShare;
    const publisherNumber = this.#publisherNumber;
    // messages with an id have no guaranteed order, so in the history they have a publisher of their own
    const p = hasId ? `${this.#publisher}/ids` : this.#publisher;
    const n = (this.#lastNumbers.get(`${p} ${ch}`) ?? 0) + 1;
    this.#lastNumbers.set(`${p} ${ch}`, n);
    const hash = `${p}/${ch}/${n}`;
    this.#world.record({ kind: 'pub-invoke', ch, p, n, hash, ...(hasId ? { unordered: true } : {}) });
    const data = JSON.stringify({ p, n, hash });
    this.core.publish(
      { channel: ch, data, ...(hasId ? { id: hash } : {}) },
      (outcome) => {
        if (!('error' in outcome)) {
          if (this.#plan.typing) this.#typingIn.push(ch);
          const at = entryOf(outcome.position);
          this.#world.record({ kind: 'pub-ok', ch, p, n, copies: outcome.copies, ...(at === undefined ? {} : { at }) });
          return;
        }
        this.#world.record({ kind: 'pub-unknown', ch, p, n });
        if (publisherNumber === this.#publisherNumber) this.#startNewPublisher(); // once, even if several fail
      },
      now,
    );
  }

  #newCore(restored: ExportedState | undefined): ClientCore {
    const { user } = this.#plan;
    const record = this.#world.record;
    return new ClientCore(
      {
        urls: this.#world.urls,
        user,
        publishDeadlineMs: this.#world.publishDeadlineMs,
      },
      {
        ...this.connectionPorts(),
        onState: (state) => record({ kind: 'state', client: this.id, state: state.state, reason: state.reason }),
        onMessage: (ch, m) => (this.keys === null ? this.#onMessage(ch, m) : this.keys.onMessage(ch, m)),
        onGap: ({ channel, reason, position }) =>
          this.keys !== null
            ? this.keys.onGap(channel)
            : record({ kind: 'gap', client: this.#reader, ch: channel, reason, position }),
        onSubscribed: (ch, position, recovered) =>
          this.keys !== null
            ? this.keys.onSubscribed(ch)
            : record({ kind: 'subscribed', client: this.#reader, ch, position, recovered }),
        onMembers: (channel, change) => this.#world.onMembersChange?.(this.id, channel, change),
        onSubscriptionEnd: () => undefined,
        onProblem: (error) => record({ kind: 'node', node: this.id, event: 'problem', detail: error.message }),
      },
      restored,
    );
  }

  #onMessage(ch: string, m: WireMessage): void {
    if (m.delete) return;
    if (m.keep === false) return this.#world.record({ kind: 'node', node: this.id, event: 'typing' });
    const { p, n, hash } = m.data as { p: string; n: number; hash: string };
    const at = this.#entry;
    this.#world.record({ kind: 'callback', client: this.#reader, ch, p, n, hash, ...(at === undefined ? {} : { at }) });
  }

  /** Publishes the typing notices, and does what the core has requested in this turn. */
  protected override endTurn(now: number): void {
    if (this.#awayUntil === 0) this.keys?.load(this.core, now);
    for (const ch of this.#typingIn.splice(0)) {
      if (this.#awayUntil === 0)
        this.core.publish({ channel: ch, data: TYPING, kind: 'ephemeral' }, () => undefined, now);
    }
    super.endTurn(now);
  }
}
