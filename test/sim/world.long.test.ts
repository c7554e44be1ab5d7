import test from 'ava';
import { runMembership } from './membership/run.js';
import { makeMembershipScenario } from './membership/scenario.js';
import { Conditions } from './network-conditions.js';
import { LAN } from './network-options.js';
import { keepFaults, shrink } from './shrink.js';
import { World } from './world.js';
import type { Fault } from './world-faults.js';
import type { ProcessPorts, Program } from './world-hosts.js';
import { Queue } from './world-queue.js';
import { SeededRandom } from './world-random.js';

test('the same seed gives the same trace, and another seed a different one', (t) => {
  const lines: string[][] = [[], []];
  const hashes = lines.map((out) => runMembership(makeMembershipScenario(5), (line) => out.push(line)).hash);
  t.is(hashes[0], hashes[1]);
  t.deepEqual(lines[0], lines[1]);
  t.not(runMembership(makeMembershipScenario(6)).hash, hashes[0]);
});

test('a run is the same whether or not messages are encoded', (t) => {
  const scenario = makeMembershipScenario(7);
  const plain = runMembership({ ...scenario, codec: false });
  const coded = runMembership({ ...scenario, codec: true });
  t.is(plain.hash, coded.hash);
  t.deepEqual(coded.violations, []);
});

test('40 seeds with all profiles in turn break no rule', (t) => {
  for (let seed = 1; seed <= 40; seed++) {
    const { violations } = runMembership(makeMembershipScenario(seed));
    t.deepEqual(violations, [], `npm run sim -- membership --seed ${seed}`);
  }
});

test('shrinking a failing run keeps only the faults that make it fail', (t) => {
  const scenario = makeMembershipScenario(10);
  const needed = scenario.faults[3] as Fault;
  const run = (s: typeof scenario) => {
    const violations = s.faults.includes(needed) ? [{ rule: 'converges' as const, time: 0, what: 'planted' }] : [];
    return { scenario: s, hash: '', events: 0, violations, counts: new Map(), convergedMs: undefined };
  };
  const { kept } = shrink(scenario, run(scenario), run);
  t.deepEqual(kept, [3]);
  t.deepEqual(keepFaults(scenario, kept).faults, [needed]);
});

test('the queue returns events by time, and in the order in which they were added if times are equal', (t) => {
  const random = new SeededRandom(1);
  const queue = new Queue<{ time: number; order: number }>();
  for (let order = 0; order < 5_000; order++) queue.push({ time: random.below(50), order });
  let previous = { time: -1, order: -1 };
  for (let next = queue.pop(); next; next = queue.pop()) {
    t.true(next.time > previous.time || (next.time === previous.time && next.order > previous.order));
    previous = next;
  }
});

/** A program that records what the world reports to it. */
class Recorder implements Program {
  readonly log: string[] = [];
  readonly generation = 1;
  wakeAt = Number.POSITIVE_INFINITY;
  /** On the process's own clock. */
  startedAt = 0;
  readonly id: string;
  readonly ports: ProcessPorts;

  constructor(ports: ProcessPorts) {
    this.ports = ports;
    this.id = `n${ports.host}`;
  }

  start(now: number): void {
    this.startedAt = now;
  }
  tick(now: number): void {
    this.log.push(`tick ${Math.round(now - this.startedAt)}`);
    this.wakeAt = Number.POSITIVE_INFINITY;
  }
  nextWakeAt(): number {
    return this.wakeAt;
  }
  onLinkUp(peer: string): void {
    this.log.push(`up ${peer}`);
  }
  onLinkDown(peer: string, why: string): void {
    this.log.push(`down ${peer} ${why}`);
  }
  onDialFailed(_url: string, why: string): void {
    this.log.push(`dial failed ${why}`);
  }
  onMessage(from: string, message: unknown): void {
    this.log.push(`${from}: ${String(message)}`);
  }
}

function startTwo(faults: readonly Fault[] = []): { world: World; a: Recorder; b: Recorder } {
  const world = new World({ seed: 1, hosts: 2, network: LAN, faults, program: (ports) => new Recorder(ports) });
  world.start(0);
  world.start(1);
  const [a, b] = world.hosts.map((host) => host.process?.program as Recorder);
  return { world, a: a as Recorder, b: b as Recorder };
}

/** Sends a message and gives it time to arrive. */
function send(world: World, from: Recorder, to: Recorder, text: string): void {
  from.ports.send(to.id, to.ports.url, text);
  world.run(world.now + 10);
}

test('sending a message opens a link, both ends are notified, and messages keep their order', (t) => {
  const { world, a, b } = startTwo();
  for (let i = 0; i < 20; i++) a.ports.send(b.id, b.ports.url, i);
  world.run(100);
  t.deepEqual(a.log, ['up n1']);
  t.deepEqual(b.log, ['up n0', ...Array.from({ length: 20 }, (_, i) => `n0: ${i}`)]);
});

test('a node that dials a peer with which it has a link is not told of a new link, because the peer is not either', (t) => {
  const { world, a, b } = startTwo();
  Object.assign(a, { isNode: true });
  send(world, a, b, 'x');
  a.ports.dial(b.ports.url);
  world.run(world.now + 100);
  t.deepEqual(a.log, ['up n1']);
  t.deepEqual(b.log, ['up n0', 'n0: x']);
});

test('a process that exits closes its links, and its address refuses connections. A silent host does neither', (t) => {
  const { world, a, b } = startTwo();
  send(world, a, b, 'x');
  world.stop(1, 'exit');
  world.run(world.now + 10);
  t.is(a.log.at(-1), 'down n1 closed');
  send(world, a, b, 'y');
  t.is(a.log.at(-1), 'down n1 refused');
  world.start(1);
  send(world, a, b, 'z');
  world.stop(1, 'silence');
  const length = a.log.length;
  world.run(world.now + 500);
  t.is(a.log.length, length);
});

test('after a stall, a process runs its timers first and then handles the messages that arrived', (t) => {
  const { world, a, b } = startTwo();
  send(world, a, b, 'before');
  b.wakeAt = b.startedAt + world.now + 100;
  world.stall(1, 1_000);
  send(world, a, b, 'during');
  t.is(b.log.at(-1), 'n0: before');
  world.run(world.now + 1_000);
  t.true(b.log.at(-2)?.startsWith('tick'));
  t.is(b.log.at(-1), 'n0: during');
});

test('a cut blocks one direction only, and a partition both, until they end', (t) => {
  const conditions = new Conditions(4);
  const cut: Fault = { at: 0, kind: 'cut', from: [0], to: [1], forMs: 1 };
  conditions.begin(cut);
  t.true(conditions.blocked(0, 1));
  t.false(conditions.blocked(1, 0));
  const partition: Fault = { at: 0, kind: 'partition', groups: [[0, 1], [2]], forMs: 1 };
  conditions.begin(partition);
  t.true(conditions.blocked(2, 0) && conditions.blocked(0, 2));
  t.false(conditions.blocked(1, 0));
  t.false(conditions.blocked(3, 2), 'a host in no group reaches all others');
  conditions.end(cut);
  conditions.end(partition);
  t.false(conditions.blocked(0, 1) || conditions.blocked(0, 2));
});

test('a clogged path delays messages and loses none', (t) => {
  const { world, a, b } = startTwo([{ at: 50, kind: 'clog', from: 0, to: 1, forMs: 500 }]);
  send(world, a, b, 'first');
  world.run(60);
  send(world, a, b, 'late');
  world.run(540);
  t.is(b.log.at(-1), 'n0: first');
  world.run(560);
  t.is(b.log.at(-1), 'n0: late');
});

test('a trigger kills a process right after it has sent the nth message of a type', (t) => {
  const world = new World({
    seed: 1,
    hosts: 2,
    network: { ...LAN, typeOf: (message) => String(message) },
    program: (ports) => new Recorder(ports),
    triggers: [{ on: 'x', nth: 2, do: 'kill' }],
  });
  world.start(0);
  world.start(1);
  const [a, b] = world.hosts.map((host) => host.process?.program as Recorder) as [Recorder, Recorder];
  send(world, a, b, 'x');
  t.not(world.hosts[0]?.process, undefined);
  send(world, a, b, 'x');
  t.is(world.hosts[0]?.process, undefined);
  t.is(world.faultCounts.get('on-x'), 1);
});
