/** Injects random faults, like the nemesis of Jepsen, but only those that the guarantees cover. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Outage } from '../../../test/sim/model/history.js';
import { SOON_MS } from '../../../test/sim/model/timeline.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import type { Figure } from '../../harness/figures.js';
import type { TortureCluster } from '../harness/cluster.js';
import type { JudgedUsers } from '../harness/judged-users.js';
import type { TortureNode } from '../harness/node-process.js';
import type { TortureTestbed } from '../harness/testbed.js';

/** Average time between the starts of two faults. */
const FAULT_INTERVAL_MEAN_MS = 10_000;
/** Fault-free time before a kill, in which lost copies of messages are replaced. */
const BEFORE_KILL_MS = 4_000;
/** A stall or a cut lasts for up to this long, which is longer than any client may wait. */
const LONG_MS = 18_000;
const AGREE_TIMEOUT_MS = 60_000;
/** Maximum number of nodes besides those that the run started with. */
const JOINED_MAX = 2;

export interface NemesisFault {
  readonly name: string;
  /** By default it always is. */
  isPossible?(): boolean;
  /** Resolves when the fault is over, with a line that describes it. */
  inject(): Promise<string>;
}

/** Waits until the nodes agree, and have had time to replace lost copies. */
export async function untilCopied(cluster: TortureCluster): Promise<void> {
  await cluster.untilAgreed(AGREE_TIMEOUT_MS);
  await pause(BEFORE_KILL_MS);
}

export class Nemesis {
  readonly #faults: readonly NemesisFault[];
  /** The faults that have not had their turn yet. They are drawn like cards, so that a long run has each of them several times. */
  #deck: NemesisFault[] = [];
  /** How often each fault was injected, by its name. */
  readonly #counts = new Map<string, number>();
  readonly #testbed: TortureTestbed;
  readonly #random: SeededRandom;
  /** Names of the nodes that `join` has started and `leave` has not removed. */
  readonly #joined: string[] = [];
  readonly #users: JudgedUsers;
  #joinCount = 0;
  /** Tells the judged users that the current fault is over. */
  #endOutage = async (): Promise<void> => undefined;

  constructor(
    testbed: TortureTestbed,
    random: SeededRandom,
    users: JudgedUsers,
    moreFaults: readonly NemesisFault[] = [],
  ) {
    this.#users = users;
    this.#testbed = testbed;
    this.#random = random;
    const canCut = () => testbed.network.canCut;
    this.#faults = [
      { name: 'kill', inject: () => this.kill() },
      { name: 'kill', inject: () => this.kill() }, // kills are twice as likely
      { name: 'stop', inject: () => this.stop() },
      { name: 'drain', inject: () => this.drain() },
      { name: 'partition', inject: () => this.partition(), isPossible: canCut },
      { name: 'isolate', inject: () => this.isolate(), isPossible: canCut },
      { name: 'link', inject: () => this.breakLink(), isPossible: canCut },
      { name: 'join', inject: () => this.join(), isPossible: () => this.#joined.length < JOINED_MAX },
      { name: 'leave', inject: () => this.leave(), isPossible: () => this.#joined.length > 0 },
      ...moreFaults,
    ];
  }

  get figures(): Figure[] {
    return [...this.#counts].map(([name, value]) => ({ name: `faults: ${name}`, value }));
  }

  /** Injects all faults, or the named ones, until `performance.now()` reaches `endAt`. Then waits until the nodes agree. */
  async run(endAt: number, say: (line: string) => void, names?: readonly string[]): Promise<void> {
    const known = new Set(this.#faults.map(({ name }) => name));
    if (names?.some((name) => !known.has(name))) throw new Error(`--faults takes some of ${[...known].join(', ')}`);
    for (const name of names ?? known) this.#counts.set(name, 0);
    const recoveries: Promise<void>[] = [];
    while (performance.now() < endAt) {
      // the intervals are distributed exponentially
      const nextAt = performance.now() - Math.log(1 - this.#random.next()) * FAULT_INTERVAL_MEAN_MS;
      const fault = this.#draw();
      this.#counts.set(fault.name, this.#counts.get(fault.name)! + 1);
      this.#endOutage = async () => undefined;
      const what = await fault.inject();
      // the next fault need not wait for this, so a failure is only thrown at the end
      recoveries.push(this.#endOutage());
      recoveries.at(-1)!.catch(() => undefined);
      const { acked, delivered, pending, gaps } = await this.#testbed.counts();
      say(
        acked === 0 ? what : `${what}; ${acked} acknowledged, ${pending} waiting, ${delivered} delivered, ${gaps} gaps`,
      );
      await pause(Math.max(0, Math.min(nextAt, endAt) - performance.now()));
      const ended = [...this.#testbed.cluster.nodes.values()].find(({ isLive }) => !isLive);
      if (ended !== undefined) throw new Error(`${ended.name} ended by itself:\n${ended.log.slice(-20).join('\n')}`);
    }
    await Promise.all(recoveries);
  }

  #draw(): NemesisFault {
    const fits = (fault: NemesisFault): boolean => this.#counts.has(fault.name) && (fault.isPossible?.() ?? true);
    if (!this.#deck.some(fits)) this.#deck = this.#random.shuffled(this.#faults);
    const index = this.#deck.findIndex(fits);
    if (index < 0) throw new Error('none of the chosen faults is possible now');
    return this.#deck.splice(index, 1)[0]!;
  }

  /** Kills one node, or all at once, so that only the history on disk is left. */
  async kill(): Promise<string> {
    const { cluster } = this.#testbed;
    await untilCopied(cluster);
    const nodes = this.#random.chance(0.3) ? cluster.live : [this.#random.pick(cluster.live)];
    this.#begin('down', 'kill', ...nodes);
    await Promise.all(nodes.map((node) => node.kill()));
    const restarts = nodes.map(async ({ name, process }) => {
      // restart the node before the others can notice that it died, or long after
      await pause(this.#random.chance(0.4) ? this.#random.between(20, 300) : this.#random.between(1_000, 6_000));
      // on its old port, because clients cannot learn new addresses if all nodes were killed
      await this.#users.whileStarting(cluster.start(name, ['--port', `${process.port}`]));
    });
    await Promise.all(restarts);
    this.#record('restarted', ...nodes);
    return `kill -9 ${nodes.map(({ name }) => name).join(' ')}`;
  }

  async stop(): Promise<string> {
    const node = this.#random.pick(this.#testbed.cluster.live);
    const stoppedMs = this.#random.chance(0.5)
      ? this.#random.between(200, 1_500)
      : this.#random.between(3_000, LONG_MS);
    this.#begin('stalled', 'stop', node);
    node.signal('SIGSTOP');
    await pause(stoppedMs);
    node.signal('SIGCONT');
    this.#record('continue', node);
    return `SIGSTOP ${node.name} for ${seconds(stoppedMs)}`;
  }

  async partition(): Promise<string> {
    const nodes = this.#random.shuffled(this.#testbed.cluster.live);
    const smallerSize = 1 + this.#random.below(Math.floor(nodes.length / 2));
    const sides = [nodes.slice(0, smallerSize), nodes.slice(smallerSize)] as const;
    this.#begin('unreachable', 'partition', ...sides[0]);
    for (const one of sides[0]) for (const other of sides[1]) this.#cutApart(one, other);
    const names = sides.map((side) => side.map(({ name }) => name).join('+'));
    return `partition ${names.join(' | ')} for ${await this.#healAfter(2_000, LONG_MS)}`;
  }

  /** Drops what one node gets from its peers, what it sends to them, or both. Clients still reach it. */
  async isolate(): Promise<string> {
    const [node, ...others] = this.#random.shuffled(this.#testbed.cluster.live);
    const direction = this.#random.pick(['both', 'in', 'out'] as const);
    this.#begin('unreachable', `isolate-${direction}`, node!);
    for (const other of others) {
      if (direction !== 'out') this.#testbed.network.cut(other.place, node!.place);
      if (direction !== 'in') this.#testbed.network.cut(node!.place, other.place);
    }
    return `isolate ${node!.name} (${direction}) for ${await this.#healAfter(this.#random.pick([1_000, SOON_MS]), LONG_MS)}`;
  }

  /** Two nodes cannot reach each other, but both reach all others. So the model counts no node as away. */
  async breakLink(): Promise<string> {
    const { cluster, network } = this.#testbed;
    await cluster.untilAgreed(AGREE_TIMEOUT_MS);
    const [a, b] = this.#random.shuffled(cluster.live) as [TortureNode, TortureNode];
    this.#endOutage = this.#users.onOutage('unsettled', []);
    this.#record('link', a, b);
    network.cut(a.place, b.place);
    if (this.#random.chance(0.7)) network.cut(b.place, a.place);
    return `no link between ${a.name} and ${b.name} for ${await this.#healAfter(SOON_MS, LONG_MS)}`;
  }

  async drain(): Promise<string> {
    const { cluster } = this.#testbed;
    await cluster.untilAgreed(AGREE_TIMEOUT_MS);
    const node = this.#random.pick(cluster.live);
    this.#begin('unreachable', 'drain', node);
    await cluster.drain(node.name);
    await pause(this.#random.between(0, 2_000));
    await cluster.start(node.name);
    return `drain ${node.name} and rejoin`;
  }

  async join(): Promise<string> {
    const name = `j${++this.#joinCount}`;
    this.#endOutage = this.#users.onOutage('unsettled', [name]);
    this.#record('join', await this.#testbed.cluster.start(name));
    this.#joined.push(name);
    return `join ${name}`;
  }

  async leave(): Promise<string> {
    const { cluster } = this.#testbed;
    await cluster.untilAgreed(AGREE_TIMEOUT_MS);
    const name = this.#joined.shift()!;
    this.#begin('unreachable', 'drain', cluster.node(name));
    await cluster.drain(name);
    cluster.remove(name);
    return `leave ${name}`;
  }

  #cutApart(a: TortureNode, b: TortureNode): void {
    this.#testbed.network.cut(a.place, b.place);
    this.#testbed.network.cut(b.place, a.place);
  }

  /** Heals the network after a random time, and returns this time as text. */
  async #healAfter(minMs: number, maxMs: number): Promise<string> {
    const cutMs = this.#random.between(minMs, maxMs);
    await pause(cutMs);
    this.#testbed.network.heal();
    this.#record('heal');
    return seconds(cutMs);
  }

  #begin(kind: Outage['kind'], fault: string, ...nodes: readonly TortureNode[]): void {
    this.#endOutage = this.#users.onOutage(
      kind,
      nodes.map(({ name }) => name),
    );
    this.#record(fault, ...nodes);
  }

  #record(fault: string, ...nodes: readonly TortureNode[]): void {
    this.#testbed.recordFault(fault, ...nodes.map(({ name }) => name));
  }
}

export function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}
