/** A simulated cluster in which each node has the same users and load, and which counts what the nodes send each other. */

import type { Session } from '../../lib/core/clients/session/session.js';
import type { SessionSink } from '../../lib/core/clients/session/types.js';
import { REPORT_INTERVAL_MS } from '../../lib/core/cluster/peer-network.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
import { frameOf, serverFrame } from '../../lib/node/entrances/connections/frames.js';
import { readJsonFrame } from '../../lib/wire/client/codec-json.js';
import type { AppendResult } from '../../lib/wire/entry/entry.js';
import { LAN } from '../../test/sim/network-options.js';
import { World } from '../../test/sim/world.js';
import { SeededRandom } from '../../test/sim/world-random.js';
import { bytesAllocatedDuring } from './allocations.js';
import { callsDuring } from './calls.js';
import { TurnProgram } from './node-program.js';
import { type CopyVariant, holdersOf } from './variants.js';

export interface TrafficSetup {
  readonly seed: number;
  readonly nodes: number;
  readonly slots: number;
  readonly usersPerNode: number;
  readonly variant: CopyVariant;
  /** The users read rooms of this size, and get no messages of their own. It must divide the number of users. */
  readonly roomSize?: number;
  /** The messages that a channel keeps. */
  readonly history?: number;
}

export interface TrafficLoad {
  /** Messages that enter the cluster at each node, at random times. */
  readonly perSecond: number;
  readonly turnMs: number;
  /** How many messages of all nodes are counted. */
  readonly messages: number;
}

/**
 * `owner`: each message enters at its owner, as with `publisher()`. `any`: an app at each node publishes to all users.
 * `socket`: the same, but as a frame of JSON on the app's connection.
 */
export type Entrance = 'owner' | 'any' | 'socket';

/** All that nodes have sent each other and have done, divided by the messages. The bytes are without the headers of WebSocket and TCP. */
export interface TrafficPerMessage {
  readonly frames: number;
  readonly bytes: number;
  readonly calls: number;
}

interface Target {
  readonly channel: string;
  readonly home: TurnProgram;
  /** The last number that the publisher has used in this channel. */
  seq: number;
}

const DATA = JSON.stringify({ text: 'x'.repeat(117) });
const PUBLISHER = 'Zk3J9Qx7eAb1c2D4';
/** Long enough for deferred copies to flow at their steady rate. */
const WARM_UP_DEFERRALS = 2;
const DEADLINE_MS = 60_000;

export class LoadedCluster {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #nodes: TurnProgram[] = [];
  #targets: Target[] = [];
  readonly #apps = new Map<TurnProgram, Session>();
  readonly #roomSize: number;
  #subscribed = 0;
  #published = 0;
  #acknowledged = 0;
  #delivered = 0;
  #longestWaitMs = 0;

  constructor({ seed, nodes, slots, usersPerNode, variant, roomSize = 1, history }: TrafficSetup) {
    this.#roomSize = roomSize;
    this.#random = new SeededRandom(seed, 3);
    const limits = { ...CHANNELS_DEFAULTS.history, ...(history !== undefined && { messages: history }) };
    const channels = { ...CHANNELS_DEFAULTS, slots, history: limits };
    this.#world = new World({
      seed,
      hosts: nodes,
      network: { ...LAN, sizeOf: (frame) => (frame as Uint8Array).length },
      program: (ports) => {
        this.#nodes.push(new TurnProgram(channels, this.#world.hosts[0]!.url, ports));
        return this.#nodes.at(-1)!;
      },
    });
    // the nodes report their load at different times, so that a short run counts its share of the reports
    for (let host = 0; host < nodes; host++) {
      this.#world.run((host * REPORT_INTERVAL_MS) / nodes);
      this.#world.start(host);
    }
    this.#runUntil('the nodes serve all slots', () => this.#isFormed());
    // no slot has an entry yet, so the copies can still be placed elsewhere
    const holders = holdersOf(this.#nodes[0]!.core.placement.table, variant);
    for (const { core } of this.#nodes) core.placement.table.holders.set(holders);
    const sessions = this.#connectUsers(usersPerNode);
    if (roomSize > 1) this.#joinRooms(sessions);
    // the first entry of a log comes with its writer, and would make short runs look more expensive
    for (const target of this.#targets) this.#publish(target, 'owner');
    this.#awaitDeliveries();
  }

  /** The longest simulated time from a publish to its answer, in the last measurement. */
  get longestWaitMs(): number {
    return this.#longestWaitMs;
  }

  /** @throws Error unless each message is acknowledged and delivered */
  measure({ perSecond, turnMs, messages }: TrafficLoad, entrance: Entrance): TrafficPerMessage {
    for (const node of this.#nodes) node.setTurn(turnMs);
    const { counters } = this.#world.network;
    const meanGapMs = 1_000 / (perSecond * this.#nodes.length);
    this.#publishAtRandom((WARM_UP_DEFERRALS * CHANNELS_DEFAULTS.deferMs) / meanGapMs, meanGapMs, entrance);
    const before = { ...counters };
    this.#longestWaitMs = 0;
    const calls = callsDuring(() => this.#publishAtRandom(messages, meanGapMs, entrance)) / messages;
    const frames = (counters.messages - before.messages) / messages;
    const bytes = (counters.bytes - before.bytes) / messages;
    this.#awaitDeliveries();
    return { frames, bytes, calls };
  }

  /** The bytes that the nodes allocate for a message. */
  measureAllocations({ perSecond, turnMs, messages }: TrafficLoad, entrance: Entrance): number {
    for (const node of this.#nodes) node.setTurn(turnMs);
    const publish = (): void => this.#publishAtRandom(messages, 1_000 / (perSecond * this.#nodes.length), entrance);
    publish();
    const bytes = bytesAllocatedDuring(publish);
    this.#awaitDeliveries();
    return bytes / messages;
  }

  #isFormed(): boolean {
    const { iteration, members } = this.#nodes[0]!.core.placement.table;
    if (members.filter(({ live }) => live).length < this.#nodes.length) return false;
    return this.#nodes.every(
      ({ core: { placement, channels } }) =>
        placement.table.iteration === iteration &&
        placement.nextTable === null &&
        channels.copies.servedSlots().length >= Math.floor(placement.table.owners.length / members.length),
    );
  }

  /** Each user connects to its home, and reads its own channel. */
  #connectUsers(usersPerNode: number): Session[] {
    const { table } = this.#nodes[0]!.core.placement;
    const homes = new Map(this.#nodes.map((home) => [home.id, { home, users: 0 }]));
    const sessions: Session[] = [];
    for (let i = 0; this.#targets.length < usersPerNode * homes.size; i++) {
      const user = `u${1_000_000 + i}`;
      const place = homes.get(table.ownerOf(table.slotOf(`@${user}`))!)!;
      if (place.users++ >= usersPerNode) continue;
      const { home } = place;
      home.receive((now) => sessions.push(this.#openSession(home, user, now)));
      this.#targets.push({ channel: `@${user}`, home, seq: 0 });
    }
    this.#runUntil('all users are connected', () =>
      this.#nodes.every(({ core }) => core.sessions.admitted.size === usersPerNode),
    );
    return sessions;
  }

  /** Replaces the users' own channels as the targets of messages. */
  #joinRooms(sessions: readonly Session[]): void {
    const { table } = this.#nodes[0]!.core.placement;
    const rooms = Array.from({ length: sessions.length / this.#roomSize }, (_, room) => `room:${room}`);
    const subscribed = this.#subscribed + sessions.length;
    for (const [i, session] of sessions.entries())
      session.onMessage({ type: 'subscribe', channel: rooms[i % rooms.length]! }, this.#world.now);
    this.#targets = rooms.map((channel) => {
      const owner = table.ownerOf(table.slotOf(channel));
      return { channel, home: this.#nodes.find(({ id }) => id === owner)!, seq: 0 };
    });
    this.#runUntil('all users are in their rooms', () => this.#subscribed === subscribed);
  }

  /** The session's messages are encoded as for a WebSocket. The user '' is an app. */
  #openSession({ core }: TurnProgram, user: string, now: number): Session {
    const sink: SessionSink = {
      entry: (entry) => {
        frameOf(entry, 'ws-json');
        this.#delivered++;
      },
      send: (message) => {
        serverFrame(message, 'ws-json');
        if (message.type === 'subscribed') this.#subscribed++;
        if (message.type === 'published' && !('error' in message.results[0]!)) this.#acknowledged++;
      },
      close: () => undefined,
    };
    const request = { user, grants: ALL_GRANTS, firstConnectedAt: 0, relay: user === '', movable: true };
    return core.openSession(sink, request, now);
  }

  /** The messages of all nodes together are one Poisson process. */
  #publishAtRandom(messages: number, meanGapMs: number, entrance: Entrance): void {
    const world = this.#world;
    for (let i = 0; i < messages; i++) {
      world.run(world.now - meanGapMs * Math.log(1 - this.#random.next()));
      this.#publish(this.#random.pick(this.#targets), entrance);
    }
  }

  #publish(target: Target, entrance: Entrance): void {
    const node = entrance === 'owner' ? target.home : this.#random.pick(this.#nodes);
    this.#published++;
    if (entrance === 'socket') return node.receive((now) => this.#sendFrame(node, target.channel, now));
    // `publisher()` numbers its messages, and the node gives an id to those of a plain app
    const name =
      entrance === 'owner'
        ? { explicitId: '', publisher: PUBLISHER, seq: ++target.seq }
        : { explicitId: node.core.newId(), publisher: '', seq: 0 };
    const sentAt = this.#world.now;
    const done = (result: AppendResult): void => this.#onAnswer(result, sentAt);
    const message = { channel: target.channel, user: '', data: DATA, done };
    node.receive((now) => node.core.publish({ ...message, ...name, firstTriedAt: now }, now));
  }

  #sendFrame(node: TurnProgram, channel: string, now: number): void {
    const app = this.#apps.get(node) ?? this.#openSession(node, '', now);
    this.#apps.set(node, app);
    readJsonFrame(Buffer.from(`{"type":"publish","ref":1,"messages":[{"channel":"${channel}","data":${DATA}}]}`), {
      message: (message) => app.onMessage(message, now),
      onInvalidMessage: ({ message }) => {
        throw new Error(message);
      },
    });
  }

  #onAnswer(result: AppendResult, sentAt: number): void {
    if (result.ok) this.#acknowledged++;
    this.#longestWaitMs = Math.max(this.#longestWaitMs, this.#world.now - sentAt);
  }

  #awaitDeliveries(): void {
    this.#runUntil(
      'each message is acknowledged and delivered once',
      () => this.#acknowledged === this.#published && this.#delivered === this.#published * this.#roomSize,
    );
  }

  #runUntil(goal: string, isReached: () => boolean): void {
    const deadline = this.#world.now + DEADLINE_MS;
    while (!isReached()) {
      if (this.#world.run(this.#world.now + 100) > deadline) throw new Error(`timed out waiting until ${goal}`);
    }
  }
}
