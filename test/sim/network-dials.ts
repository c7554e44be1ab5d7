/**
 * Opens links. A dial takes the round trips of a TCP connection and of the WebSocket handshake. It fails if no process listens
 * or the network is cut. If two processes dial each other, only one link stays.
 */

import type { DialFailure } from '../../lib/core/cluster/membership/types.js';
import type { SharedNetwork, Wires } from './network-wires.js';
import { type Host, type ProcessLinks, type SimDial, SimLink, type SimProcess } from './world-hosts.js';

export class Dials {
  readonly #shared: SharedNetwork;
  readonly #wires: Wires;
  readonly #hosts = new Map<string, Host>();

  constructor(shared: SharedNetwork, wires: Wires) {
    this.#shared = shared;
    this.#wires = wires;
    for (const host of shared.world.hosts) this.#hosts.set(host.url, host);
  }

  /** `peer`: the id of the expected process; undefined if only the URL is known, as for the seed nodes of a cluster. */
  dial(process: SimProcess, peer: string | undefined, url: string, firstMessage: unknown): void {
    const { world, random } = this.#shared;
    const route = world.routes.get(url);
    if (route === undefined) return this.#dialHost(process, peer, url, peer ?? url, this.#hosts.get(url), firstMessage);
    if (route.kind === 'stranger') return this.#dialHost(process, peer, url, peer ?? url, route.why, firstMessage);
    const hosts = route.hosts.map((index) => world.hosts[index] as Host);
    if (peer !== undefined) {
      // a node dials again until it reaches the one that it wants
      const host = hosts.find((other) => other.process?.program.id === peer) ?? random.pick(hosts);
      return this.#dialHost(process, peer, url, peer, host, firstMessage);
    }
    const chosen = route.kind === 'name' ? hosts : [random.pick(hosts)];
    for (const host of chosen) {
      // a process cannot know where a balancer leads, so it dials even if it has a link there
      const isLinked = route.kind === 'name' && process.connections?.links.has(host.process?.program.id ?? '');
      // a name counts as the node's own only if it has no other address
      if (isLinked || (host.index === process.host && chosen.length > 1)) continue;
      this.#dialHost(process, undefined, url, `${url} ${host.index}`, host, undefined);
    }
  }

  /** `key` tells the dials of a process apart. `there`: the host, or how a stranger at the URL answers. */
  #dialHost(
    process: SimProcess,
    peer: string | undefined,
    url: string,
    key: string,
    there: Host | DialFailure | undefined,
    firstMessage: unknown,
  ): void {
    const world = this.#shared.world;
    const { connections } = process;
    if (!connections) return;
    if (connections.dials.has(key)) return;
    const dial: SimDial = { waiting: firstMessage === undefined ? [] : [firstMessage] };
    connections.dials.set(key, dial);
    this.#shared.counters.dials += 1;
    const host = typeof there === 'string' ? undefined : there;
    // fails the dial after `afterMs`, unless it has succeeded or failed by then
    const fail = (why: DialFailure, afterMs: number) =>
      world.at(world.now + afterMs, () =>
        world.deliver(process, () => {
          if (connections.dials.get(key) !== dial) return;
          connections.dials.delete(key);
          const localNow = world.now + process.clockOffset;
          if (peer === undefined) process.program.onDialFailed(url, why, localNow);
          // the peer's own dial has succeeded meanwhile
          else if (connections.links.has(peer)) return;
          else process.program.onLinkDown(peer, why === 'timeout' ? why : 'refused', localNow);
        }),
      );
    const delay = this.#shared.delayMs() + (host ? world.conditions.extraDelay(process.host, host.index) : 0);
    const draw = this.#shared.random.next();
    if (typeof there === 'string') return fail(there, 4 * delay);
    if (host?.index === process.host) return fail('self', 0);
    if (!host || host.silent) return fail('timeout', this.#shared.options.dialTimeoutMs);
    const lossThere = world.conditions.loss(process.host, host.index);
    const lossBack = world.conditions.loss(host.index, process.host);
    // the TCP and the WebSocket handshake are two messages each way
    const successChance = (1 - lossThere) ** 2 * (1 - lossBack) ** 2;
    if (
      world.conditions.blocked(process.host, host.index) ||
      world.conditions.blocked(host.index, process.host) ||
      draw > successChance
    )
      return fail('timeout', this.#shared.options.dialTimeoutMs);
    // one round trip: SYN and RST
    if (!host.process) return fail('refused', 2 * delay);
    const target = host.process;
    // SYN, SYN-ACK and the HTTP request take one delay each. After that, the accepting process must still be alive.
    world.at(world.now + 3 * delay, () => {
      if (!target.alive) return fail('refused', delay);
      const { id } = target.program;
      if (peer !== undefined && id !== peer && process.program.belongs?.(id, url) === false)
        return fail('refused', delay);
      world.deliver(target, () => this.#accept(process, target, key, peer === undefined ? url : undefined));
    });
    // in case the answer does not arrive in time
    fail('timeout', this.#shared.options.dialTimeoutMs);
  }

  /** `key`: the dial's key among those of the dialer. `dialedUrl`: set if the dialer knew only the URL. */
  #accept(dialer: SimProcess, acceptor: SimProcess, key: string, dialedUrl: string | undefined): void {
    const world = this.#shared.world;
    if (!dialer.connections || !acceptor.connections) return;
    const link = new SimLink(dialer, acceptor);
    const { sentBytes } = this.#shared;
    link.lastUsedAt = world.now;
    for (const process of [dialer, acceptor])
      sentBytes[process.host] = (sentBytes[process.host] as number) + this.#shared.options.handshakeBytes;
    const answerAt = world.now + this.#shared.delayMs();
    const handshakeEndsAt = answerAt + this.#shared.delayMs();
    link.acceptor.lastArrival = handshakeEndsAt;
    link.dialer.lastArrival = answerAt;
    world.at(answerAt, () => world.deliver(dialer, () => this.#onAnswer(link, dialer, acceptor, key, dialedUrl)));
    world.at(handshakeEndsAt, () => world.deliver(acceptor, () => this.#linkUp(link, acceptor, dialer, undefined)));
  }

  #onAnswer(link: SimLink, dialer: SimProcess, acceptor: SimProcess, key: string, dialedUrl: string | undefined): void {
    const { connections } = dialer;
    const dial = connections?.dials.get(key);
    if (!connections || !dial) return;
    connections.dials.delete(key);
    // If a different process answered than expected, the waiting messages have no receiver.
    const waiting = dialedUrl === undefined && acceptor.program.id !== key ? [] : dial.waiting;
    const kept = this.#linkUp(link, dialer, acceptor, dialedUrl);
    if (!acceptor.alive) return this.#shared.notifyClosed(kept, acceptor, 'closed');
    for (const message of waiting) this.#wires.transmit(kept, dialer, message);
  }

  /** Opens the link for `process`. If both processes dialed, the first link stays. Returns the kept link. */
  #linkUp(link: SimLink, process: SimProcess, peer: SimProcess, dialedUrl: string | undefined): SimLink {
    const world = this.#shared.world;
    const connections = process.connections as ProcessLinks;
    const id = peer.program.id;
    const ownLink = connections.links.get(id);
    const peerLink = peer.connections?.links.get(process.program.id);
    // Prefer a working link that either side already has.
    const kept =
      ownLink && !ownLink.dead && ownLink.opposite(process).process === peer
        ? ownLink
        : peerLink && !peerLink.dead && peerLink !== link && peerLink.opposite(peer).process === process
          ? peerLink
          : link;
    const end = kept.endOf(process);
    if (ownLink && ownLink !== kept) {
      ownLink.endOf(process).open = false;
      process.program.onLinkDown(id, 'closed', world.now + process.clockOffset);
    }
    connections.links.set(id, kept);
    // if this process is dialing the peer too, its waiting messages use this link instead
    const pending = connections.dials.get(id);
    connections.dials.delete(id);
    // a client must learn which peer its URL leads to
    if (!end.open || (dialedUrl !== undefined && !process.program.isNode)) {
      end.open = true;
      world.trace.add(world.now, 'up', process.host, peer.host, 0);
      process.program.onLinkUp(id, peer.program.generation, world.now + process.clockOffset, dialedUrl);
    }
    for (const message of pending?.waiting ?? []) this.#wires.transmit(kept, process, message);
    return kept;
  }
}
