/** Runs one scenario with whole nodes and real clients, records what users see, and has the model judge it. */

import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { Core } from '../../../lib/core/core.js';
import { historyLimitsOf, keyLimitsOf } from '../../../lib/core/log/options.js';
import { NEWCOMER_MS } from '../../../lib/core/newcomer.js';
import { BackupContent } from '../../../lib/node/disk/backup-content.js';
import { MEMORY_MARGIN } from '../../../lib/node/disk/restore-options.js';
import { journalFilesOn } from '../delivery/disk.js';
import { DeliveryNodeProgram, JOURNAL_READ_MS } from '../delivery/node-program.js';
import type { Print, SimViolation } from '../family.js';
import { importOf } from '../memory-journal.js';
import { Callers } from '../model/callers.js';
import { longestDelayMs } from '../model/delays.js';
import { FAILING_PREFIX } from '../model/failing-jobs.js';
import { describeHistory, NEVER, type Outage, type Settings, textsIn, type UserHistory } from '../model/history.js';
import { ManyReaders } from '../model/many-readers.js';
import { OutboxUsers, TABS } from '../model/outbox-users.js';
import { judge } from '../model/rules.js';
import { isAway } from '../model/timeline.js';
import { USERS } from '../model/workload.js';
import { LAN } from '../network-options.js';
import { World } from '../world.js';
import type { ProcessPorts, Program } from '../world-hosts.js';
import { SeededRandom } from '../world-random.js';
import { NodeApi } from './node-api.js';
import { PageProgram } from './page-program.js';
import { SimulatedPatternApi } from './pattern-api.js';
import { HostingPlatform, SERVICE_URLS } from './platform.js';
import {
  type AnyDeploy,
  type CutKind,
  type JudgeFault,
  type JudgeScenario,
  NOTICE_MS,
  nodesMaxOf,
  type Step,
  USERS_START_MS,
} from './steps.js';
import { UserProgram } from './user-program.js';

export interface JudgeOutcome {
  readonly scenario: JudgeScenario;
  readonly violations: readonly SimViolation[];
  readonly hash: string;
  readonly history: UserHistory;
}

/** After the last answer: bound keys have followed their holders, and readers have everything. */
const SETTLE_MS = 11_000;
const AWAY_MS = 8_100;
const RETURN_MS = 2_500;
export const MEET_MS = 2_000;
/** A node that is killed sooner has not finished its drain. */
const DRAIN_MS = 1_000;
const POLL_MS = 100;
/** No other write has such a number. */
const FAILING_FROM = 8_000_000;
const REST_MS = 16.5 * 60_000;
/** A client gives up after 30 s. */
const ANSWER_MS = 40_000;

export function runJudge(scenario: JudgeScenario, print?: Print): JudgeOutcome {
  return new JudgeRun(scenario, print).run();
}

export function settingsOf({ options, nodes, timing }: JudgeScenario): Settings {
  const { acks, copies, historyBytesPerNode: memoryBytes } = options;
  const limitsOf = (channel: string) => ({
    ...historyLimitsOf(options, channel),
    keyAgeMs: keyLimitsOf(options, channel).keyAge,
  });
  return { acks, copies, nodes, memoryBytes, limitsOf, noticeMs: NOTICE_MS[timing], meetMs: MEET_MS };
}

/** The `--history-memory` that `halod restore` asks for. It is not rounded up to 16 MiB here, which no seed would fill. */
function memoryToRestore(records: readonly Uint8Array[]): number {
  const content = new BackupContent();
  for (const record of records) content.add(record);
  return Math.ceil(content.memoryBytes * MEMORY_MARGIN);
}

class JudgeRun {
  readonly #scenario: JudgeScenario;
  readonly #print: Print | undefined;
  readonly #world: World;
  readonly #callers: Callers;
  readonly #violations: SimViolation[] = [];
  /** The first hosts are for nodes. Those of the users follow, and then those of the browser's tabs. */
  readonly #nodesMax: number;
  readonly #tabsFrom: number;
  /** The hosts of all nodes that were ever started, and that no deploy has replaced. */
  readonly #members: number[];
  /** The hosts whose nodes are down or leave. */
  readonly #stopped = new Set<number>();
  readonly #platform: HostingPlatform;
  #newPage!: (ports: ProcessPorts) => PageProgram;
  /** The `--history-memory` of the nodes that start from now on. */
  #memoryBytes: number;
  #hook = { ms: 0, until: 0 };

  constructor(scenario: JudgeScenario, print: Print | undefined) {
    this.#scenario = scenario;
    this.#print = print;
    this.#memoryBytes = scenario.options.historyBytesPerNode;
    this.#members = Array.from({ length: scenario.nodes }, (_, i) => i);
    this.#nodesMax = nodesMaxOf(scenario.nodes);
    this.#tabsFrom = this.#nodesMax + USERS.length;
    const firstSpareHost = this.#tabsFrom + (scenario.hasOutbox ? TABS : 0);
    const world = new World({
      seed: scenario.seed,
      hosts: firstSpareHost + this.#nodesMax * scenario.faults.filter(({ kind }) => kind === 'deploy').length,
      network: { ...LAN, lossMode: 'break', killLosesSuffix: true },
      program: (ports) => this.#newProgram(ports),
    });
    this.#world = world;
    this.#platform = new HostingPlatform(world, this.#members, firstSpareHost, {
      onStop: (count, noticeMs) => this.#onStopInDeploy({ killed: noticeMs < DRAIN_MS ? count : 0 }),
      onVanish: (count) => this.#onVanishInDeploy(count),
      cutOff: (hosts, forMs) => this.#cutOffInDeploy(hosts, forMs),
    });
    this.#callers = new Callers({
      now: () => this.#time,
      after: (ms, run) => world.at(world.now + ms, run),
      client: (user) => world.hosts[this.#nodesMax + USERS.indexOf(user as 'ann')]!.process!.program as UserProgram,
      node: (number) => new NodeApi(world, this.#members[number % this.#members.length]!),
    });
  }

  run(): JudgeOutcome {
    const [world, scenario, { history }] = [this.#world, this.#scenario, this.#callers];
    for (const host of this.#members) world.at(host * 20, () => world.start(host));
    for (const i of USERS.keys()) world.at(USERS_START_MS - 100, () => world.start(this.#nodesMax + i));
    for (const step of scenario.faults) world.at(step.at, () => this.#take(step));
    const many = scenario.hasMany ? this.#startMany() : null;
    const browser = scenario.hasOutbox ? this.#startBrowser() : null;
    try {
      world.run(scenario.endsAt + 1);
      browser?.calmDown();
      many?.calmDown();
      const isBusy = () => history.outages.some(({ to }) => to === NEVER) || this.#callers.unanswered > 0;
      for (const until = world.now + ANSWER_MS; isBusy() && world.now < until;) world.run(world.now + 500);
      if (isBusy())
        this.#violations.push({ rule: 'available', what: 'a call has no answer, or the nodes do not agree' });
      // it begins when the nodes have met, so no split excuses what it gets
      world.at(world.now + MEET_MS + POLL_MS, () => many?.addReader('start'));
      this.#lookAfter(SETTLE_MS + longestDelayMs(history, scenario));
      if (this.#baseProfile === 'deploy') this.#checkReplaced();
      many?.end();
      browser?.end();
      this.#bringUsersBack();
      if (scenario.rests) this.#rest();
      this.#violations.push(...judge(history, settingsOf(scenario)));
    } catch (error) {
      this.#violations.push({ rule: 'crash', what: error instanceof Error ? error.stack! : String(error) });
    }
    if (this.#print) for (const line of describeHistory(history)) this.#print(line);
    return { scenario, violations: this.#violations, hash: world.trace.hash, history };
  }

  #startMany(): ManyReaders {
    const world = this.#world;
    const { seed, channels, endsAt, whenFull, backoffMs, delayMs, nodesOfWorkers } = this.#scenario;
    const ports = {
      now: () => this.#time,
      after: (ms: number, run: () => void) => world.at(world.now + ms, run),
      api: (number: number) => new SimulatedPatternApi(world, this.#members[number % this.#members.length]!),
    };
    const random = new SeededRandom(seed, 11);
    const many = new ManyReaders(ports, this.#callers.history, random, 'room*', channels);
    world.at(USERS_START_MS, () => many.addReader('now'));
    if (this.#baseProfile === 'progress') world.at(USERS_START_MS, () => many.addReader('now', 0));
    const idleMs = whenFull !== undefined || random.chance(0.2) ? endsAt - USERS_START_MS : 0;
    const habits = {
      renews: this.#baseProfile === 'progress' || random.chance(0.5),
      idleMs,
      whenFull: whenFull ?? 'drop',
    };
    world.at(USERS_START_MS, () => many.addGroup({ ...habits, backoffMs, delayMs, nodesOfWorkers }));
    world.at(random.between(USERS_START_MS, endsAt), () => many.addReader(random.pick(['now', 'start'] as const)));
    return many;
  }

  #startBrowser(): OutboxUsers {
    const [world, { seed, channels, nodes, relay }] = [this.#world, this.#scenario];
    const urls = world.hosts.slice(0, nodes).map(({ url }) => url);
    const browser = new OutboxUsers(
      {
        now: () => this.#time,
        after: (ms, run) => world.at(world.now + ms, run),
        channels: () => channels,
        open: (tab, { user }, outbox) => {
          this.#newPage = (ports) => new PageProgram({ urls, user, relay }, { outbox, user }, world, ports);
          world.start(this.#tabsFrom + tab);
          return world.hosts[this.#tabsFrom + tab]!.process!.program as PageProgram;
        },
      },
      this.#callers.history,
      new SeededRandom(seed, 12),
    );
    world.at(USERS_START_MS + 200, () => browser.act());
    return browser;
  }

  get #baseProfile(): string {
    return this.#scenario.basedOn ?? this.#scenario.profile;
  }

  get #time(): number {
    return this.#world.now + this.#world.jumpedMs;
  }

  #newProgram(ports: ProcessPorts): Program {
    const { nodes, options, timing, relay, seed } = this.#scenario;
    const urls = this.#world.hosts.slice(0, nodes).map(({ url }) => url);
    const deployment = this.#platform.deploymentOf(ports.host);
    const isNode = ports.host < this.#nodesMax || deployment !== undefined;
    if (!isNode && ports.host >= this.#tabsFrom) return this.#newPage(ports);
    if (!isNode)
      return new UserProgram(
        {
          urls: this.#baseProfile === 'deploy' ? [SERVICE_URLS.balancer] : urls,
          user: USERS[ports.host - this.#nodesMax]!,
          relay,
        },
        this.#callers.history.errors,
        this.#world,
        ports,
      );
    const log = (host: number, topic: string, text: string): void => {
      this.#print?.(`${(this.#time / 1_000).toFixed(3)}s node ${host} ${topic}: ${text}`);
      if (topic === 'misbehaved') this.#violations.push({ rule: topic, what: `node ${host}: ${text}` });
    };
    const hookMs = () => (this.#world.now < this.#hook.until ? this.#hook.ms : 0);
    const seeds = deployment === undefined ? urls : [SERVICE_URLS.name];
    const journal = this.#baseProfile !== 'deploy' || seed % 3 === 0;
    const channels = { ...options, historyBytesPerNode: this.#memoryBytes };
    const roles = {
      deployment: this.#scenario.isUnlabelled ? '' : deployment,
      // the short time ends amid the faults
      newcomerMs: this.#baseProfile === 'deploy' || seed % 3 === 0 ? NEWCOMER_MS : 8_000,
    };
    const settings = { slots: options.slots, channels, timing: TIMINGS[timing], seeds, ...roles };
    return new DeliveryNodeProgram({ ...settings, sessionsPerSecond: 200, journal, log, hookMs }, ports);
  }

  #take(step: Step): void {
    if (step.kind === 'backup') return this.#inspectNodes();
    if (step.kind === 'failing-jobs') return this.#publishFailingJobs(step.count);
    if (!('channel' in step)) return this.#inject(step, step.partOf ?? `step ${this.#scenario.faults.indexOf(step)}`);
    const { at: _, ...operation } = step;
    this.#callers.perform(operation);
  }

  /** Ten go to one node every 10 ms. */
  #publishFailingJobs(count: number): void {
    for (let i = 0; i < count; i++) {
      const [number, burst] = [FAILING_FROM + i, Math.floor(i / 10)];
      const job = { number, id: `${number}`, channel: FAILING_PREFIX + i, user: '', node: burst, bytes: 16 };
      this.#world.at(this.#world.now + burst * 10, () => this.#callers.perform({ kind: 'publish', ...job }));
    }
  }

  #inject(fault: JudgeFault, partOf: string): void {
    const world = this.#world;
    if (fault.kind === 'jump') {
      // nodes cannot meet while they are suspended
      const recent = this.#callers.history.outages.filter(({ to }) => to !== NEVER && to + MEET_MS > this.#time);
      for (const outage of [...recent, this.#begin('suspended', this.#members)]) this.#end(outage);
      world.jump(fault.ms);
    } else if (fault.kind === 'hook') {
      const outage = this.#begin('unsettled', []);
      this.#hook = { ms: fault.ms, until: world.now + fault.forMs };
      world.at(world.now + fault.forMs + fault.ms, () => this.#end(outage));
    } else if (fault.kind === 'restore') this.#rollBack('backup', 0, partOf);
    else if (fault.kind === 'deploy') this.#deploy(fault);
    else if (fault.kind === 'rollback') this.#rollBack(fault.to, fault.forMs, partOf);
    else if (fault.kind === 'clock') {
      this.#callers.history.clockSteps.push({ at: this.#time, ms: fault.ms });
      for (const host of fault.nodes) world.hosts[host]!.skewMs += fault.ms;
    } else if (fault.kind === 'link') {
      const outage = this.#begin('unsettled', []);
      world.at(world.now + fault.forMs, () => this.#end(outage));
      this.#cut(fault.nodes.slice(0, 1), fault.forMs, fault.how, fault.nodes.slice(1));
    } else if (fault.kind === 'grow') {
      const outage = this.#begin('unsettled', fault.nodes);
      this.#watchOwners(outage);
      this.#members.push(...fault.nodes);
      for (const host of fault.nodes) world.start(host);
      this.#end(outage);
    } else if (fault.kind === 'cut' || fault.kind === 'stall') {
      const outage = this.#begin(fault.kind === 'cut' ? 'unreachable' : 'stalled', fault.nodes);
      world.at(world.now + fault.forMs, () => this.#end(outage));
      if (fault.kind === 'cut') this.#cut(fault.nodes, fault.forMs, fault.how);
      else for (const host of fault.nodes) world.stall(host, fault.forMs);
    } else for (const host of fault.nodes) this.#stop(host, fault.kind, fault.forMs, partOf);
  }

  /** No node counts as away, so the model excuses no loss, duplicate or outdated read. */
  #deploy(deploy: AnyDeploy): void {
    const whole = this.#begin('unsettled', [], 'deploy');
    this.#platform.deploy(deploy, () => this.#end(whole));
  }

  #onStopInDeploy(how: Pick<Outage, 'killed' | 'hasVanished'>, isOver?: (core: Core) => boolean): () => void {
    const stop = Object.assign(this.#begin('unsettled', [], 'deploy'), how);
    return () => this.#end(stop, isOver);
  }

  /** docs/hosts.md: a single instance that misses several new nodes without a label waits for the next deploy. */
  #onVanishInDeploy(count: number): () => void {
    const mayWait = this.#scenario.profile === 'unlabelled' && this.#members.length === 1 && count > 1;
    const hasNoMissing = ({ membership }: Core): boolean =>
      membership.members().every(({ state }) => state !== 'suspect' && state !== 'failed');
    return this.#onStopInDeploy({ killed: count, hasVanished: true }, mayWait ? hasNoMissing : undefined);
  }

  #cutOffInDeploy(hosts: readonly number[], forMs: number): () => boolean {
    const outage = this.#begin('unreachable', hosts);
    this.#cut(hosts, forMs, 'silent', this.#members);
    this.#world.at(this.#world.now + forMs, () => this.#end(outage));
    return () => this.#time > outage.to + MEET_MS;
  }

  /** Replaced nodes must not stay members, or count as lost. */
  #checkReplaced(): void {
    for (const { id, membership } of this.#cores) {
      const known = [...membership.members(), ...membership.forgotten()].filter(
        ({ record }) => record.state !== 'left',
      );
      if (known.length > this.#members.length)
        this.#violations.push({ rule: 'replaced-is-gone', what: `node ${id} still counts ${known.length} nodes` });
    }
  }

  #cut(nodes: readonly number[], forMs: number, how: CutKind, from?: readonly number[]): void {
    const world = this.#world;
    const all = from ?? Array.from({ length: this.#nodesMax }, (_, i) => i);
    const others = all.filter((host) => !nodes.includes(host));
    if (how === 'reset') for (const a of nodes) for (const b of others) world.network.break(a, b);
    if (how !== 'in') world.inject({ at: world.now, kind: 'cut', from: nodes, to: others, forMs });
    if (how !== 'out') world.inject({ at: world.now, kind: 'cut', from: others, to: nodes, forMs });
  }

  /** The node starts again after `forMs`, but not before it has left. */
  #stop(host: number, how: 'kill' | 'wipe' | 'drain', forMs: number, partOf: string): void {
    const world = this.#world;
    if (!this.#members.includes(host) || this.#stopped.has(host)) return;
    this.#stopped.add(host);
    const outage = this.#begin(how === 'drain' ? 'unreachable' : 'down', [host], partOf);
    if (how === 'drain') this.#watchOwners(outage);
    // a node that still reads its journal has nothing to hand over, and ends at once
    const program = world.hosts[host]!.process?.program as DeliveryNodeProgram | undefined;
    if (how === 'drain' && !program?.isReadingJournal) new NodeApi(world, host).call((core, now) => core.drain(now));
    else world.stop(host, 'kill');
    if (how === 'wipe') world.hosts[host]!.disk = new Map();
    const restart = (): void => {
      if (world.hosts[host]!.process !== undefined) return world.at(world.now + 200, restart);
      world.start(host);
      this.#stopped.delete(host);
      this.#end(outage);
    };
    world.at(world.now + forMs, restart);
  }

  #rollBack(to: 'backup' | 'journals', afterMs: number, partOf: string): void {
    const world = this.#world;
    const lostFrom = this.#time;
    const records = this.#cores.flatMap((core) => [...core.channels.backup()]);
    const memoryBytes = to === 'backup' ? memoryToRestore(records) : 0;
    const journals = world.hosts.map((host, i) =>
      to === 'journals' ? structuredClone(journalFilesOn(host)) : i === 0 ? importOf(records) : [],
    );
    // what the nodes do from now on will not have happened
    const outage = this.#begin('down', this.#members, partOf);
    const goBack = (): void => {
      this.#memoryBytes = Math.max(this.#memoryBytes, memoryBytes);
      // as docs/backups.md says to do: without the restored node, the empty ones cannot know that their clocks are
      // behind, or that a key is taken
      const hasClaims = this.#scenario.faults.some((step) => 'ifAbsent' in step);
      const needsHeadStart = hasClaims || world.hosts.some(({ skewMs }) => skewMs < 0);
      const headStartMs = to === 'backup' && needsHeadStart ? JOURNAL_READ_MS : 0;
      for (const host of this.#members) this.#stop(host, 'kill', host === 0 ? 200 : 200 + headStartMs, partOf);
      for (const host of this.#members) world.hosts[host]!.disk.set('journal', journals[host]);
      outage.to = this.#time;
      // answers may still be on their way
      const rollback = { to, lostFrom, at: this.#time };
      world.at(world.now + POLL_MS, () => this.#callers.history.addRollback(rollback, afterMs > 0 ? lostFrom : NEVER));
    };
    if (afterMs === 0) goBack();
    else world.at(world.now + afterMs, goBack);
  }

  /** Finds the channels that keep their owner throughout the outage. */
  #watchOwners(outage: Outage, owners = new Map<string, string | undefined>()): void {
    const serving = this.#cores.filter(({ state }) => state === 'serving');
    outage.spared = (outage.spared ?? this.#scenario.channels).filter((channel) =>
      serving.every(({ placement }) => {
        const owner = placement.ownerOf(placement.slotOf(channel));
        if (!owners.has(channel)) owners.set(channel, owner);
        return owners.get(channel) === owner;
      }),
    );
    if (outage.to === NEVER) this.#world.at(this.#world.now + POLL_MS, () => this.#watchOwners(outage, owners));
  }

  get #cores(): Core[] {
    return this.#members.flatMap(
      (host) => (this.#world.hosts[host]!.process?.program as DeliveryNodeProgram)?.core ?? [],
    );
  }

  /** The outage ends as soon as all running nodes have one table, in which exactly they are alive, and `isOver` holds for each. */
  #end(outage: Outage, isOver = (_: Core): boolean => true): void {
    outage.to = NEVER;
    this.#world.at(this.#world.now + POLL_MS, () => {
      const cores = this.#cores;
      const ids = cores
        .map(({ id }) => id)
        .sort()
        .join();
      const agrees = (core: Core): boolean => {
        if (core.state !== 'serving' || !isOver(core)) return false;
        const { iteration, nodes } = core.cluster();
        const alive = nodes.filter(({ state }) => state === 'alive').map(({ id }) => id);
        return iteration === cores[0]!.cluster().iteration && alive.sort().join() === ids;
      };
      if (cores.length === 0 || !cores.every(agrees)) return this.#end(outage, isOver);
      outage.to = this.#time;
      if (isAway(outage)) this.#probeAfter(outage);
    });
  }

  /** Looks at what an outage has left, before later writes push it out of a short history: by reads, a repeated id and backups. */
  #probeAfter({ to }: Outage): void {
    const world = this.#world;
    const { channels, endsAt } = this.#scenario;
    const read = (): void => {
      for (const channel of channels)
        for (const kind of ['history', 'state'] as const) this.#callers.perform({ kind, channel, user: '', node: 0 });
    };
    const repeat = (): void => {
      for (const channel of channels) this.#callers.repeatLast(channel, to);
    };
    world.at(world.now + POLL_MS, read);
    if (world.now + MEET_MS < endsAt) world.at(world.now + MEET_MS + POLL_MS, repeat);
    world.at(world.now + MEET_MS + 2 * POLL_MS, read);
    world.at(world.now + 2 * MEET_MS + POLL_MS, () => this.#inspectNodes());
  }

  #begin(kind: Outage['kind'], hosts: readonly number[], partOf?: string): Outage {
    const members = new Set([...this.#members, ...hosts]).size;
    const outage = { kind, nodes: hosts.map(String), members, partOf, from: this.#time, to: NEVER };
    this.#callers.history.outages.push(outage);
    return outage;
  }

  /** What has gone with a user, or was deleted meanwhile, must stay away. */
  #bringUsersBack(): void {
    const { channels, faults } = this.#scenario;
    const places = USERS.flatMap((user) => channels.map((channel) => ({ user, channel })));
    if (faults.some((step) => 'isBound' in step)) {
      for (const place of places) this.#callers.perform({ kind: 'leave', ...place });
      this.#world.run(this.#world.now + AWAY_MS);
    }
    for (const place of places) this.#callers.perform({ kind: 'join', after: 'start', ...place });
    this.#lookAfter(RETURN_MS);
  }

  #rest(): void {
    const newKey = {
      kind: 'set',
      number: 0,
      channel: 'new',
      user: '',
      node: 0,
      bytes: 1_000,
      id: '0',
      key: 'key',
    } as const;
    this.#world.at(this.#world.now + REST_MS - 1_000, () => this.#callers.perform(newKey));
    this.#lookAfter(REST_MS);
  }

  /** Waits, and then reads everything everywhere. */
  #lookAfter(ms: number): void {
    const world = this.#world;
    world.run(world.now + ms);
    for (const node of this.#members.keys())
      for (const channel of this.#scenario.channels)
        for (const kind of ['history', 'state'] as const) this.#callers.perform({ kind, channel, user: '', node });
    const { reads } = this.#callers.history;
    const expected = reads.length + 2 * this.#members.length * this.#scenario.channels.length;
    world.run(world.now + 5_000, () => reads.length >= expected);
    if (reads.length < expected) this.#violations.push({ rule: 'available', what: 'a read at the end has no answer' });
    this.#callers.readSubscriptions();
    this.#inspectNodes();
    world.run(world.now + 10);
  }

  /** Records the backup, the journal and the memory of each node. */
  #inspectNodes(): void {
    const calledAt = this.#time;
    const textsOf = (records: Iterable<Uint8Array>) => [...records].flatMap((r) => textsIn(Buffer.from(r)));
    for (const host of this.#members) {
      new NodeApi(this.#world, host).call((core) => {
        const by = `node ${host}`;
        const files = journalFilesOn(this.#world.hosts[host]!);
        this.#callers.addRead({ kind: 'backup', by, calledAt, texts: textsOf(core.channels.backup()) });
        this.#callers.addRead({ kind: 'disk', by, calledAt, texts: textsOf(files.flatMap(({ records }) => records)) });
        const bytes = core.cluster().historyBytes;
        this.#callers.history.memory.push({ node: by, at: this.#time, bytes, limitBytes: this.#memoryBytes });
      });
    }
  }
}
