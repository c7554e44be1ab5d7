/** A simulated cluster in which each node has the same users and load, and which counts what the nodes send each other. */

import { REPORT_INTERVAL_MS } from '../../lib/core/cluster/peer-network.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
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
}

export interface TrafficLoad {
  /** Messages that enter the cluster at each node, at random times. */
  readonly perSecond: number;
  readonly turnMs: number;
  /** How many messages of all nodes are counted. */
  readonly messages: number;
}

/** `owner`: each message enters at its owner, as with `publisher()`. `any`: an app at each node publishes to all users. */
export type Entrance = 'owner' | 'any';

/** All that nodes have sent each other and have done, divided by the messages. The bytes are without the headers of WebSocket and TCP. */
export interface TrafficPerMessage {
  readonly frames: number;
  readonly bytes: number;
  readonly calls: number;
}

interface Reader {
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
  readonly #readers: Reader[] = [];
  readonly #deferMs: number;
  #published = 0;
  #acknowledged = 0;
  #delivered = 0;
  #longestWaitMs = 0;

  constructor({ seed, nodes, slots, usersPerNode, variant }: TrafficSetup) {
    this.#random = new SeededRandom(seed, 3);
    this.#deferMs = variant.deferMs ?? CHANNELS_DEFAULTS.deferMs;
    const channels = { ...CHANNELS_DEFAULTS, slots, deferMs: this.#deferMs };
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
    this.#connectUsers(usersPerNode);
    // the first entry of a log comes with its writer, and would make short runs look more expensive
    for (const reader of this.#readers) this.#publish(reader, 'owner');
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
    this.#publishAtRandom((WARM_UP_DEFERRALS * this.#deferMs) / meanGapMs, meanGapMs, entrance);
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
  #connectUsers(usersPerNode: number): void {
    const { table } = this.#nodes[0]!.core.placement;
    const homes = new Map(this.#nodes.map((home) => [home.id, { home, users: 0 }]));
    const sink = { entry: () => void this.#delivered++, send: () => undefined, close: () => undefined };
    for (let i = 0; this.#readers.length < usersPerNode * homes.size; i++) {
      const user = `u${1_000_000 + i}`;
      const place = homes.get(table.ownerOf(table.slotOf(`@${user}`))!)!;
      if (place.users++ >= usersPerNode) continue;
      const { home } = place;
      const request = { user, grants: ALL_GRANTS, firstConnectedAt: 0, relay: false, movable: true };
      home.receive((now) => home.core.openSession(sink, request, now));
      this.#readers.push({ channel: `@${user}`, home, seq: 0 });
    }
    this.#runUntil('all users are connected', () =>
      this.#nodes.every(({ core }) => core.sessions.admitted.size === usersPerNode),
    );
  }

  /** The messages of all nodes together are one Poisson process. */
  #publishAtRandom(messages: number, meanGapMs: number, entrance: Entrance): void {
    const world = this.#world;
    for (let i = 0; i < messages; i++) {
      world.run(world.now - meanGapMs * Math.log(1 - this.#random.next()));
      this.#publish(this.#random.pick(this.#readers), entrance);
    }
  }

  #publish(reader: Reader, entrance: Entrance): void {
    const node = entrance === 'owner' ? reader.home : this.#random.pick(this.#nodes);
    // `publisher()` numbers its messages, and the node gives an id to those of a plain app
    const name =
      entrance === 'owner'
        ? { explicitId: '', publisher: PUBLISHER, seq: ++reader.seq }
        : { explicitId: node.core.newId(), publisher: '', seq: 0 };
    const sentAt = this.#world.now;
    const done = (result: AppendResult): void => this.#onAnswer(result, sentAt);
    const message = { channel: reader.channel, user: '', data: DATA, done };
    node.receive((now) => node.core.publish({ ...message, ...name, firstTriedAt: now }, now));
    this.#published++;
  }

  #onAnswer(result: AppendResult, sentAt: number): void {
    if (result.ok) this.#acknowledged++;
    this.#longestWaitMs = Math.max(this.#longestWaitMs, this.#world.now - sentAt);
  }

  #awaitDeliveries(): void {
    this.#runUntil(
      'each message is acknowledged and delivered once',
      () => this.#acknowledged === this.#published && this.#delivered === this.#published,
    );
  }

  #runUntil(goal: string, isReached: () => boolean): void {
    const deadline = this.#world.now + DEADLINE_MS;
    while (!isReached()) {
      if (this.#world.run(this.#world.now + 100) > deadline) throw new Error(`timed out waiting until ${goal}`);
    }
  }
}
