/** Clients move to their home nodes, and retry moves that fail. The real cores of client and node run in the simulator. */

import test, { type ExecutionContext } from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { CLIENT_LIMITS } from '../../../../lib/client/core/limits.js';
import { MOVE_TIMES } from '../../../../lib/core/clients/session/session-moves.js';
import { TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import { ScriptedClient } from '../../../client/core/script.js';
import { ClientProgram } from '../../../sim/delivery/client-program.js';
import { DeliveryNodeProgram } from '../../../sim/delivery/node-program.js';
import { LAN } from '../../../sim/network-options.js';
import { World } from '../../../sim/world.js';

const NODES = 3;
const CLIENTS = 12;
/** In some tests, this node joins after the clients have connected. */
const NEW_NODE = 2;
/** Time for a dial without an answer, a second connection, and resuming. */
const CONNECT_MS = 2_000;

class Cluster {
  readonly world: World;

  constructor(seed: number) {
    const urls = Array.from({ length: NODES }, (_, i) => `http://10.0.0.${i}:7400`);
    this.world = new World({
      seed,
      hosts: NODES + CLIENTS,
      network: { ...LAN, lossMode: 'break' },
      program: (ports) => {
        if (ports.host < NODES)
          return new DeliveryNodeProgram(
            {
              slots: 64,
              channels: CHANNELS_DEFAULTS,
              timing: TIMINGS.local,
              seeds: urls,
              sessionsPerSecond: 100,
              log: () => undefined,
            },
            ports,
          );
        return new ClientProgram(
          { user: `u${ports.host}`, reads: [], writes: [], everyMs: 1_000, window: 1 },
          {
            urls: urls.slice(0, 2),
            publishDeadlineMs: 10_000,
            now: () => this.world.now,
            isPublishing: () => false,
            record: () => undefined,
          },
          ports,
        );
      },
    });
  }

  get clients(): number[] {
    return Array.from({ length: CLIENTS }, (_, i) => NODES + i);
  }

  node(host: number): DeliveryNodeProgram | undefined {
    return this.world.hosts[host]?.process?.program as DeliveryNodeProgram | undefined;
  }

  /** The node where the client's only session is. */
  servedBy(client: number): number | undefined {
    const nodes = this.world.hosts.slice(0, NODES).filter(({ index }) => {
      const sessions = [...(this.node(index)?.core.sessions.admitted ?? [])];
      return sessions.some((session) => session.user === `u${client}` && session.state !== 'closed');
    });
    return nodes.length === 1 ? nodes[0]!.index : undefined;
  }

  homeOf(client: number): number {
    return this.world.hosts.findIndex(({ index }) => this.node(index)?.core.homeOf(`@u${client}`).self === true);
  }

  get misplaced(): number[] {
    return this.clients.filter((client) => this.servedBy(client) !== this.homeOf(client));
  }

  run(ms: number): void {
    this.world.run(this.world.now + ms);
  }

  /** Starts these nodes, and then all clients, and gives both time to connect. */
  startWith(nodes: readonly number[]): void {
    for (const node of nodes) this.world.start(node);
    this.run(3_000);
    for (const client of this.clients) this.world.start(client);
    this.run(2_000);
  }

  /** Runs until all clients are on their home nodes; fails after `ms`. */
  allHomeWithin(t: ExecutionContext, ms: number): void {
    const from = this.world.now;
    while (this.world.now < from + ms && this.misplaced.length > 0) this.run(50);
    t.deepEqual(this.misplaced, [], `clients are not at their home nodes after ${ms} ms`);
    t.log(`all at home after ${this.world.now - from} ms`);
  }
}

function cutFromClients(cluster: Cluster, node: number, forMs: number): void {
  const { clients, world } = cluster;
  world.inject({ at: world.now, kind: 'partition', groups: [[node], clients], forMs });
}

test('a client whose first move fails is asked to move again, and reaches its home node', (t) => {
  for (let seed = 1; seed <= 5; seed++) {
    const cluster = new Cluster(seed);
    cluster.startWith([0, 1]);
    t.deepEqual(cluster.misplaced, []);
    cutFromClients(cluster, NEW_NODE, 6_000);
    cluster.world.start(NEW_NODE);
    cluster.run(6_000);
    t.true(cluster.misplaced.length > 0, 'the new node is the home of some clients');
    // after the deadline, the old node needs up to two rounds to ask the new one again whether clients may move there
    cluster.allHomeWithin(t, TIMEOUTS.moveMs + 2 * MOVE_TIMES.roundMs + CONNECT_MS);
  }
});

test('a client that could not reach its new home for a minute stays, and is asked to move again once its home changes', (t) => {
  const cluster = new Cluster(7);
  cluster.startWith([0, 1]);
  cutFromClients(cluster, NEW_NODE, 60_000);
  cluster.world.start(NEW_NODE);
  cluster.run(61_000);
  t.true(cluster.misplaced.length > 0);
  // the home changes to another node, and then back
  cluster.world.stop(NEW_NODE, 'kill');
  cluster.run(5_000);
  t.deepEqual(cluster.misplaced, []);
  cluster.world.start(NEW_NODE);
  cluster.run(5_000);
  cluster.allHomeWithin(t, TIMEOUTS.moveMs + CONNECT_MS);
});

test('a relayed client that fails to reach its home node tries again later by itself', (t) => {
  let relayed = 0;
  for (let seed = 1; seed <= 12; seed++) {
    const cluster = new Cluster(seed);
    cluster.startWith([0, 1, 2]);
    t.deepEqual(cluster.misplaced, []);
    // until the other nodes declare the killed one failed, they redirect its clients to it
    const victim = seed % NODES;
    const itsClients = cluster.clients.filter((client) => cluster.homeOf(client) === victim);
    cluster.world.stop(victim, 'kill');
    // for 300 ms these clients reach only one of the other two nodes, which may have to relay them
    for (const client of itsClients)
      cluster.world.inject({
        at: cluster.world.now,
        kind: 'cut',
        from: [client],
        to: [(victim + 1) % NODES],
        forMs: 300,
      });
    cluster.run(4_000);
    relayed += cluster.clients.filter((client) => isRelayed(cluster, client)).length;
    cluster.world.start(victim);
    cluster.run(8_000);
    // relayed clients try their home again after 10 to 20 s, so most of these attempts fail
    cutFromClients(cluster, victim, 14_000);
    cluster.run(14_000);
    cluster.allHomeWithin(t, 2 * CLIENT_LIMITS.retryHomeMs + TIMEOUTS.moveMs + CONNECT_MS);
  }
  t.log(`${relayed} were relayed`);
  t.true(relayed > 0, 'no client was relayed, so this test shows nothing');
});

test('a relayed client that cannot reach its home node waits between its attempts', (t) => {
  const s = new ScriptedClient({ user: 'alice' }).start();
  // after this many redirects, the client asks the node to relay
  for (let i = 0; i <= CLIENT_LIMITS.redirectsMax; i++) {
    s.core.onOpen(s.newestConnection.id, s.now);
    s.receive(s.newestConnection, { type: 'redirect', url: i % 2 === 0 ? 'http://b' : 'http://a', reason: 'home' });
  }
  const relay = s.accept({ user: 'alice' });
  s.receive(relay, { type: 'subscribed', channel: '@alice', position: '1~', recovered: true });
  const triedAt: number[] = [];
  let newest = relay;
  for (const until = s.now + 100_000; s.now < until; s.advance(10)) {
    // keeps the relayed connection alive
    s.receive(relay, { type: 'pong' });
    if (s.newestConnection === newest) continue;
    newest = s.newestConnection;
    triedAt.push(s.now);
    s.lose(newest);
  }
  t.true(triedAt.length >= 4, `${triedAt.length} tries in 100 s`);
  for (let i = 1; i < triedAt.length; i++) t.true(triedAt[i]! - triedAt[i - 1]! >= CLIENT_LIMITS.retryHomeMs);
});

function isRelayed(cluster: Cluster, client: number): boolean {
  const node = cluster.servedBy(client);
  const sessions = node === undefined ? [] : [...(cluster.node(node)?.core.sessions.admitted ?? [])];
  return sessions.some((session) => session.user === `u${client}` && session.mustRelay);
}
