/** A month in which every node is replaced each day, at a new address and without a disk. The model judges what users see. */

import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { Core } from '../../../lib/core/core.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions, historyLimitsOf } from '../../../lib/core/log/options.js';
import { DeliveryNodeProgram } from '../delivery/node-program.js';
import { NodeApi } from '../judge/node-api.js';
import { SimulatedPatternApi } from '../judge/pattern-api.js';
import { NOTICE_MS } from '../judge/steps.js';
import { UserProgram } from '../judge/user-program.js';
import { Callers } from '../model/callers.js';
import { NEVER, type Outage, type UserHistory } from '../model/history.js';
import { WAIT_MS } from '../model/http-app.js';
import { ManyReaders } from '../model/many-readers.js';
import { judge } from '../model/rules.js';
import type { Violation } from '../model/violation.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import type { ProcessPorts, Program } from '../world-hosts.js';
import { SeededRandom } from '../world-random.js';

export interface MonthScenario {
  readonly seed: number;
  readonly nodes: number;
  readonly style: 'rolling' | 'blue/green';
  readonly retentionDays: number;
}

export interface MonthOutcome {
  readonly violations: readonly Violation[];
  readonly history: UserHistory;
  /** The most logs that one channel has had at a time. */
  readonly logsMax: number;
}

const DAYS = 30;
const DAY_MS = 86_400_000;
const MEET_MS = 2_000;
const USERS = ['stays', 'returns', 'begins'];
const BUSY = ['room:1', 'room:2', 'room:3', 'room:4', 'room:keys'];
/** `room:quiet` gets a message every fifth day, and `room:once` a key on the first. */
const CHANNELS = [...BUSY, 'room:quiet', 'room:once'];

/** A user who can close all subscriptions, and open them again at their positions. */
class ReturningUser extends UserProgram {
  #positions: string[] = [];

  goAway(now: number): void {
    this.#positions = CHANNELS.map((channel) => this.core.readers.get(channel)!.position);
    for (const channel of CHANNELS) this.core.readers.unsubscribe(channel);
    this.endTurn(now);
  }

  comeBack(now: number): void {
    for (const [i, channel] of CHANNELS.entries()) this.core.subscribe(channel, this.#positions[i]!);
    this.endTurn(now);
  }
}

export class MonthRun {
  readonly #scenario: MonthScenario;
  readonly #options: ChannelsOptions;
  readonly #world: World;
  readonly #callers: Callers;
  /** The hosts of the running nodes, oldest first. */
  #members: number[] = [];
  #nextHost = USERS.length;
  #logsMax = 0;

  constructor(scenario: MonthScenario) {
    this.#scenario = scenario;
    const history = { messages: 1_000, bytes: 1_000_000, ageMs: scenario.retentionDays * DAY_MS };
    this.#options = { ...CHANNELS_DEFAULTS, slots: 16, history };
    const world = new World({
      seed: scenario.seed,
      hosts: USERS.length + (DAYS + 1) * scenario.nodes,
      network: { ...LAN, lossMode: 'break' },
      program: (ports) => this.#newProgram(ports),
    });
    this.#world = world;
    this.#callers = new Callers({
      now: () => this.#time,
      after: (ms, run) => world.at(world.now + ms, run),
      client: (user) => world.hosts[USERS.indexOf(user)]!.process!.program as UserProgram,
      node: (number) => new NodeApi(world, this.#member(number)),
    });
  }

  run(): MonthOutcome {
    const [{ nodes, retentionDays }, { history }] = [this.#scenario, this.#callers];
    for (let i = 0; i < nodes; i++) this.#start(1);
    for (const host of USERS.keys()) this.#world.start(host);
    for (const user of ['stays', 'returns']) this.#join(user, 'now');
    const many = this.#startMany();
    this.#wait(MEET_MS);
    this.#write('room:once', 'key');
    this.#passDays(3);
    // the user returns before anything has expired; with a day after each absence, these make up the month
    for (const days of [3, 22]) {
      const awayDays = Math.min(days, Math.floor(retentionDays) - 1);
      if (awayDays > 0) this.#whileAway(() => this.#passDays(awayDays));
      this.#passDays(days + 1 - Math.max(0, awayDays));
    }
    this.#join('begins', 'start');
    many.addReader('start');
    this.#wait(11_000);
    for (const channel of CHANNELS)
      for (const kind of ['history', 'state'] as const) this.#callers.perform({ kind, channel, user: '', node: 0 });
    this.#callers.readSubscriptions();
    this.#wait(1_000);
    many.end();
    const { acks, copies, historyBytesPerNode: memoryBytes } = this.#options;
    const limitsOf = (channel: string) => historyLimitsOf(this.#options, channel);
    const settings = { acks, copies, nodes, memoryBytes, limitsOf, noticeMs: NOTICE_MS.local, meetMs: MEET_MS };
    return { violations: judge(history, settings), history, logsMax: this.#logsMax };
  }

  #passDays(days: number): void {
    const { nodes, style } = this.#scenario;
    const atOnce = style === 'rolling' ? 1 : nodes;
    for (let i = 0; i < days; i++) {
      if (Math.floor(this.#time / DAY_MS) % 5 === 0) this.#write('room:quiet');
      for (let replaced = 0; replaced < nodes; replaced += atOnce) {
        this.#start(atOnce);
        this.#writeToBusy();
        this.#drain(atOnce);
        this.#writeToBusy();
      }
      this.#wait(1_000);
      this.#passNight();
    }
  }

  /** It takes two jumps, because the model excuses much after a single one of a whole day. */
  #passNight(): void {
    for (let i = 0; i < 2; i++) {
      this.#change('suspended', () => this.#world.jump(DAY_MS / 2));
      // a reader of the pattern gets an empty page, as it would all night
      this.#wait(WAIT_MS + 600);
    }
    for (const { channels } of this.#cores)
      for (const { parts } of channels.store.activeChannels()) this.#logsMax = Math.max(this.#logsMax, parts.length);
  }

  #start(count: number): void {
    this.#change('unsettled', () => {
      for (let i = 0; i < count; i++) {
        this.#world.start(this.#nextHost);
        this.#members.push(this.#nextHost++);
      }
    });
  }

  #drain(count: number): void {
    const world = this.#world;
    this.#change('unsettled', () => {
      const leaving = this.#members.splice(0, count);
      for (const host of leaving) new NodeApi(world, host).call((core, now) => core.drain(now));
      this.#waitUntil(() => leaving.every((host) => world.hosts[host]!.process === undefined));
    });
  }

  /** Records an outage that lasts until the running nodes agree. No node counts as away, so it excuses no loss. */
  #change(kind: Outage['kind'], act: () => void): void {
    const from = this.#time;
    act();
    const agrees = ({ state, placement }: Core): boolean =>
      state === 'serving' && placement.table.members.filter(({ live }) => live).length === this.#members.length;
    this.#waitUntil(() => this.#cores.every(agrees));
    this.#callers.history.outages.push({ kind, nodes: [], partOf: 'deploy', from, to: this.#time });
  }

  #whileAway(pass: () => void): void {
    const world = this.#world;
    const process = world.hosts[USERS.indexOf('returns')]!.process!;
    const user = process.program as ReturningUser;
    const pause = { from: this.#time, to: NEVER };
    for (const reading of this.#callers.history.readings)
      if (reading.user === 'returns') Object.assign(reading, { pauses: [...(reading.pauses ?? []), pause] });
    world.call(process, () => user.goAway(world.now + process.clockOffset));
    pass();
    pause.to = this.#time;
    world.call(process, () => user.comeBack(world.now + process.clockOffset));
  }

  #join(user: string, after: string): void {
    for (const channel of CHANNELS) this.#callers.perform({ kind: 'join', user, channel, after });
  }

  /** The writes are still under way when the next step of the deploy begins. */
  #writeToBusy(): void {
    const key = `key${this.#callers.history.writes.length % 7}`;
    for (const channel of BUSY) this.#write(channel, channel === 'room:keys' ? key : undefined);
    this.#wait(2);
  }

  #write(channel: string, key?: string): void {
    const number = this.#callers.history.writes.length;
    const kind = key === undefined ? 'publish' : 'set';
    this.#callers.perform({ kind, number, id: String(number), channel, key, user: '', node: number, bytes: 12 });
  }

  #startMany(): ManyReaders {
    const world = this.#world;
    const ports = {
      now: () => this.#time,
      after: (ms: number, run: () => void) => world.at(world.now + ms, run),
      api: (number: number) => new SimulatedPatternApi(world, this.#member(number)),
    };
    const random = new SeededRandom(this.#scenario.seed, 11);
    const many = new ManyReaders(ports, this.#callers.history, random, 'room:*', CHANNELS);
    many.calmDown();
    many.addReader('now');
    many.addGroup({ renews: true, idleMs: 0, whenFull: 'drop' });
    return many;
  }

  #newProgram(ports: ProcessPorts): Program {
    const urls = this.#members.map((host) => this.#world.hosts[host]!.url);
    const user = USERS[ports.host];
    if (user !== undefined) return new ReturningUser({ urls, user }, this.#callers.history.errors, this.#world, ports);
    const log = (host: number, topic: string, text: string): void => {
      if (topic === 'misbehaved') throw new Error(`node ${host}: ${text}`);
    };
    const settings = { slots: this.#options.slots, channels: this.#options, timing: TIMINGS.local, seeds: urls };
    return new DeliveryNodeProgram({ ...settings, sessionsPerSecond: 200, log }, ports);
  }

  #wait(ms: number): void {
    this.#world.run(this.#world.now + ms);
  }

  #waitUntil(isDone: () => boolean): void {
    for (let waitedMs = 0; !isDone(); waitedMs += 50) {
      if (waitedMs > 30_000) throw new Error(`a deploy is stuck on day ${Math.ceil(this.#time / DAY_MS)}`);
      this.#wait(50);
    }
  }

  #member(number: number): number {
    return this.#members[number % this.#members.length]!;
  }

  get #cores(): Core[] {
    return this.#members.map((host) => (this.#world.hosts[host]!.process!.program as DeliveryNodeProgram).core);
  }

  get #time(): number {
    return this.#world.now + this.#world.jumpedMs;
  }
}
