/**
 * Transports messages over links. Each message takes some time, and a fault may lose, duplicate or delay it, but messages keep
 * their order. There are millions of them in a run, so each is one small object without a closure.
 */

import type { Conditions } from './network-conditions.js';
import type { Counters, NetworkOptions } from './network-options.js';
import { SimEvent } from './world-event.js';
import type { DownReason, Host, Route, SimLink, SimLinkEnd, SimProcess } from './world-hosts.js';
import type { SeededRandom } from './world-random.js';
import type { Trace } from './world-trace.js';

/** With `lossMode: 'break'`, a link tries to resend at this interval while the network is cut. */
const RESEND_INTERVAL_MS = 40;
/** Such a link breaks if the network is cut for this long. */
const RESEND_TIMEOUT_MS = 30_000;

/** What the network needs of the world. */
export interface NetworkWorld {
  readonly now: number;
  readonly hosts: readonly Host[];
  readonly routes: ReadonlyMap<string, Route>;
  readonly conditions: Conditions;
  readonly trace: Trace;
  at(time: number, run: () => void): void;
  add(event: SimEvent): void;
  start(host: number): void;
  stop(host: number, how: 'exit' | 'kill' | 'silence'): boolean;
  wallClockOf(host: number): number;
  deliver(process: SimProcess, run: () => void): void;
  scheduleWake(process: SimProcess): void;
}

/** The part of the network that `Wires` and `Dials` share. */
export interface SharedNetwork {
  readonly world: NetworkWorld;
  readonly options: NetworkOptions;
  readonly random: SeededRandom;
  readonly counters: Counters;
  /** Bytes sent by each host. */
  readonly sentBytes: Float64Array;
  /** Called for each message sent and each event that a program reports, with the host and the type or name. */
  onSend: ((host: number, type: string) => void) | undefined;
  delayMs(): number;
  break(a: number, b: number): boolean;
  /** Notifies the process at the other end that `process` has closed the link. A cut network swallows the notification. */
  notifyClosed(link: SimLink, process: SimProcess, why: DownReason): void;
}

/** A message on its way. */
class Arrival extends SimEvent {
  readonly wires: Wires;
  readonly link: SimLink;
  readonly end: SimLinkEnd;
  readonly from: SimProcess;
  readonly message: unknown;
  readonly size: number;
  readonly sentAt: number;

  constructor(
    time: number,
    wires: Wires,
    link: SimLink,
    end: SimLinkEnd,
    from: SimProcess,
    message: unknown,
    size: number,
    sentAt: number,
  ) {
    super(time);
    this.wires = wires;
    this.link = link;
    this.end = end;
    this.from = from;
    this.message = message;
    this.size = size;
    this.sentAt = sentAt;
  }

  run(): void {
    if (this.sentAt < this.end.lostSince) this.wires.onArrival(this.link, this.end, this.from, this.message, this.size);
  }
}

export class Wires {
  readonly #shared: SharedNetwork;
  /** By host: when the last message to it arrives. */
  readonly #latestArrival: Float64Array;

  constructor(shared: SharedNetwork) {
    this.#shared = shared;
    this.#latestArrival = new Float64Array(shared.world.hosts.length);
  }

  transmit(link: SimLink, from: SimProcess, message: unknown): void {
    const { world, options, counters, sentBytes } = this.#shared;
    const end = link.opposite(from);
    const target = end.process.host;
    const size = options.sizeOf(message);
    counters.messages += 1;
    counters.bytes += size;
    sentBytes[from.host] = (sentBytes[from.host] as number) + size;
    link.lastUsedAt = world.now;
    if (this.#shared.onSend) this.#shared.onSend(from.host, options.typeOf(message));
    // Take both random numbers for every message, so that leaving out a fault does not change those of later messages.
    const delay = this.#shared.delayMs();
    const draw = this.#shared.random.next();
    const { conditions } = world;
    // messages must not overtake those that are held back
    if (conditions.blocked(from.host, target) || end.held.length > 0) {
      counters.blocked += 1;
      if (options.lossMode === 'break') this.#hold(link, end, from, message, size);
      return;
    }
    const loss = conditions.loss(from.host, target);
    const canBeLostAlone = options.losesMessages?.(from.host, target) === true;
    if (draw < loss && (options.losesMessages === undefined || canBeLostAlone)) {
      counters.lost += 1;
      world.trace.add(world.now, 'drop', from.host, target, size);
      if (options.lossMode === 'break' && !canBeLostAlone) this.#shared.break(from.host, target);
      return;
    }
    let arrival = world.now + delay + conditions.extraDelay(from.host, target);
    const cloggedUntil = conditions.cloggedUntil(from.host, target);
    if (cloggedUntil > arrival) {
      arrival = cloggedUntil + delay;
      counters.clogged += 1;
    }
    if (arrival < end.lastArrival) arrival = end.lastArrival;
    end.lastArrival = arrival;
    if (arrival < (this.#latestArrival[target] as number)) counters.overtaken += 1;
    else this.#latestArrival[target] = arrival;
    const { codec } = options;
    const decoded = codec ? codec.decode(codec.encode(message)) : message;
    world.add(new Arrival(arrival, this, link, end, from, decoded, size, world.now));
    // A low `draw` means a loss, and a high one a duplicate, which saves another random number.
    if (conditions.duplicateShare > 0 && draw > 1 - conditions.duplicateShare) {
      counters.duplicated += 1;
      world.at(arrival, () => this.onArrival(link, end, from, decoded, size));
    }
  }

  #hold(link: SimLink, end: SimLinkEnd, from: SimProcess, message: unknown, size: number): void {
    end.held.push(() => this.onArrival(link, end, from, message, size));
    if (end.held.length > 1) return;
    end.heldSince = this.#shared.world.now;
    this.#resend(link, end, from);
  }

  #resend(link: SimLink, end: SimLinkEnd, from: SimProcess): void {
    const world = this.#shared.world;
    world.at(world.now + RESEND_INTERVAL_MS, () => {
      if (end.held.length === 0) return;
      if (world.conditions.blocked(from.host, end.process.host)) {
        if (world.now - end.heldSince < RESEND_TIMEOUT_MS) return this.#resend(link, end, from);
        end.held = [];
        this.#timeOut(link, from);
        this.#timeOut(link, end.process);
        return;
      }
      const { held } = end;
      end.held = [];
      const arrival = Math.max(world.now, end.lastArrival);
      for (const deliver of held) world.at(arrival, deliver);
      end.lastArrival = arrival;
    });
  }

  /** `process` detects that the link is dead. */
  #timeOut(link: SimLink, process: SimProcess): void {
    const world = this.#shared.world;
    const peer = link.opposite(process).process.program.id;
    const { connections } = process;
    if (connections?.links.get(peer) !== link) return;
    connections.links.delete(peer);
    link.endOf(process).open = false;
    link.dead = true;
    world.deliver(process, () => process.program.onLinkDown(peer, 'timeout', world.now + process.clockOffset));
  }

  onArrival(link: SimLink, end: SimLinkEnd, from: SimProcess, message: unknown, size: number): void {
    const { world, options } = this.#shared;
    const { process } = end;
    if (!process.alive) {
      // As TCP does, reset the connection of a sender that does not know that this process has ended.
      if (!world.hosts[process.host]?.silent) this.#shared.notifyClosed(link, process, 'closed');
      return;
    }
    link.lastUsedAt = world.now;
    world.trace.add(world.now, 'deliver', from.host, process.host, size, message, options.typeOf);
    // Avoid a closure in the common case.
    if (process.stalledUntil <= world.now) {
      this.#receive(link, end, from, message);
      world.scheduleWake(process);
    } else world.deliver(process, () => this.#receive(link, end, from, message));
  }

  #receive(link: SimLink, end: SimLinkEnd, from: SimProcess, message: unknown): void {
    const { process } = end;
    if (end.open) process.program.onMessage(from.program.id, message, this.#shared.world.now + process.clockOffset);
    else this.#shared.notifyClosed(link, process, 'closed');
  }
}
