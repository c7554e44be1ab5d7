/**
 * Links between processes, like the WebSockets between nodes: they keep the order, need a handshake, close when the process at
 * one end dies, and are silent while the network is cut. Sending a message opens a link if there is none. Faults decide which
 * messages are delayed, lost, duplicated or blocked.
 */

import { Dials } from './network-dials.js';
import { Counters, type NetworkOptions } from './network-options.js';
import { type NetworkWorld, type SharedNetwork, Wires } from './network-wires.js';
import type { DownReason, Host, ProcessPorts, SimLink, SimProcess } from './world-hosts.js';
import type { SeededRandom } from './world-random.js';

/** Messages that may wait for a dial. Further ones are lost. */
const DIAL_QUEUE_MAX = 64;
const IDLE_CHECK_INTERVAL_MS = 10_000;
/** Messages that a process sent less than this long before it was killed may be lost. */
const LOST_AT_KILL_MS = 3;

export class SimNetwork implements SharedNetwork {
  readonly world: NetworkWorld;
  readonly options: NetworkOptions;
  readonly random: SeededRandom;
  readonly counters = new Counters();
  readonly sentBytes: Float64Array;
  onSend: ((host: number, type: string) => void) | undefined;
  readonly #wires: Wires;
  readonly #dials: Dials;

  constructor(world: NetworkWorld, options: NetworkOptions, random: SeededRandom) {
    this.world = world;
    this.options = options;
    this.random = random;
    this.sentBytes = new Float64Array(world.hosts.length);
    this.#wires = new Wires(this);
    this.#dials = new Dials(this, this.#wires);
  }

  portsFor(host: Host, random: SeededRandom): ProcessPorts {
    const world = this.world;
    const caller = () => host.process as SimProcess;
    return {
      host: host.index,
      url: host.url,
      random,
      disk: host.disk,
      wallNow: () => world.wallClockOf(host.index),
      send: (peer, url, message) => this.#send(caller(), peer, url, message),
      dial: (url) => this.#dials.dial(caller(), undefined, url, undefined),
      reportEvent: (name) => this.onSend?.(host.index, name),
      close: (peer) => this.#close(caller(), peer),
      exit: () => {
        const process = caller();
        // not before the program has returned from this call
        world.at(world.now, () => {
          if (process.alive) world.stop(host.index, 'exit');
        });
      },
      restart: () => {
        const process = caller();
        world.at(world.now, () => {
          if (!process.alive) return;
          world.stop(host.index, 'exit');
          world.start(host.index);
        });
      },
    };
  }

  attach(process: SimProcess): void {
    process.connections = { links: new Map(), dials: new Map() };
    this.#scheduleIdleCheck(process);
  }

  detach(process: SimProcess, how: 'exit' | 'kill' | 'silence'): void {
    const { connections } = process;
    process.connections = undefined;
    if (!connections) return;
    for (const link of connections.links.values()) {
      if (how === 'kill' && this.options.killLosesSuffix && this.random.chance(0.5))
        link.opposite(process).lostSince = this.world.now - this.random.next() * LOST_AT_KILL_MS;
      if (how !== 'silence') this.notifyClosed(link, process, 'closed');
    }
  }

  /** Breaks the link between the processes of two hosts, as if both had closed it. Returns false if there is none. */
  break(a: number, b: number): boolean {
    const first = this.world.hosts[a]?.process;
    const second = this.world.hosts[b]?.process;
    if (!first || !second) return false;
    const link = first.connections?.links.get(second.program.id);
    if (!link) return false;
    this.notifyClosed(link, first, 'closed');
    this.notifyClosed(link, second, 'closed');
    return true;
  }

  delayMs(): number {
    const { delayMinMs, delayMaxMs } = this.options;
    return delayMinMs + this.random.next() * (delayMaxMs - delayMinMs);
  }

  #send(process: SimProcess, peer: string, url: string, message: unknown): void {
    const { connections } = process;
    if (!connections) return;
    const link = connections.links.get(peer);
    if (link) return this.#wires.transmit(link, process, message);
    const dial = connections.dials.get(peer);
    if (dial) {
      if (dial.waiting.length < DIAL_QUEUE_MAX) dial.waiting.push(message);
      return;
    }
    this.#dials.dial(process, peer, url, message);
  }

  /** The reason is `idle`, even if the program asked for this. */
  #close(process: SimProcess, peer: string): void {
    const { connections } = process;
    const link = connections?.links.get(peer);
    if (!connections || !link) return;
    connections.links.delete(peer);
    link.endOf(process).open = false;
    const world = this.world;
    world.at(world.now, () =>
      world.deliver(process, () => {
        if (!connections.links.has(peer)) process.program.onLinkDown(peer, 'idle', world.now + process.clockOffset);
      }),
    );
    this.notifyClosed(link, process, 'idle');
  }

  notifyClosed(link: SimLink, process: SimProcess, why: DownReason): void {
    const world = this.world;
    const end = link.opposite(process);
    const { process: peer } = end;
    const delay = this.delayMs();
    link.dead = true;
    if (!peer.alive || this.world.conditions.blocked(process.host, peer.host)) return;
    const arrival = Math.max(
      world.now + delay + this.world.conditions.extraDelay(process.host, peer.host),
      end.lastArrival,
    );
    world.at(arrival, () =>
      world.deliver(peer, () => {
        const { connections } = peer;
        if (connections?.links.get(process.program.id) !== link) return;
        connections.links.delete(process.program.id);
        end.open = false;
        world.trace.add(world.now, 'down', peer.host, process.host, why.length, why);
        peer.program.onLinkDown(process.program.id, why, world.now + peer.clockOffset);
      }),
    );
  }

  /** Regularly closes idle links that this process opened. */
  #scheduleIdleCheck(process: SimProcess): void {
    const world = this.world;
    world.at(world.now + IDLE_CHECK_INTERVAL_MS, () => {
      const { connections } = process;
      if (!process.alive || !connections) return;
      for (const [peer, link] of connections.links)
        if (link.dialer.process === process && world.now - link.lastUsedAt > this.options.idleMs)
          this.#close(process, peer);
      this.#scheduleIdleCheck(process);
    });
  }
}
