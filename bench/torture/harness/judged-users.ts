/** Users and apps that do everything that the model knows (test/sim/model), whatever happens to the nodes. The model judges it. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as immediate, setTimeout as pause } from 'node:timers/promises';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import { slotOf } from '../../../lib/wire/slot.js';
import { Callers } from '../../../test/sim/model/callers.js';
import {
  describeHistory,
  describeWrite,
  NEVER,
  type Outage,
  type Period,
  type ReaderRecord,
  type Rollback,
  type UserHistory,
} from '../../../test/sim/model/history.js';
import { ManyReaders } from '../../../test/sim/model/many-readers.js';
import { OutboxUsers } from '../../../test/sim/model/outbox-users.js';
import { overlapsOf } from '../../../test/sim/model/overlaps.js';
import { judge } from '../../../test/sim/model/rules.js';
import { OperationMix, USERS } from '../../../test/sim/model/workload.js';
import { SeededRandom } from '../../../test/sim/world-random.js';
import { HttpApi, LibraryApi, TRANSPORTS } from './apis.js';
import { until } from './cluster.js';
import type { TortureNode } from './node-process.js';
import type { TortureOutcome } from './outcome.js';
import { HttpPatternApi } from './pattern-api.js';
import { STEADY_CHANNELS, SteadyUsers } from './steady-users.js';
import type { TortureTestbed } from './testbed.js';

const LARGE_BYTES = 1_500;
/** The limits of channels, by the first part of their names. */
const LIMITS = new Map(
  Object.entries({
    none: { messages: 0 },
    one: { messages: 1 },
    few: { messages: 4 },
    small: { bytes: 3 * LARGE_BYTES },
    usual: {},
  }).map(([name, limits]) => [name, { ...CHANNELS_DEFAULTS.history, ...limits }]),
);
/** The usual channels have no rule, so that `--history` applies to them. */
const RULES = [...LIMITS]
  .filter(([name]) => name !== 'usual')
  .map(([name, { messages, bytes }]) => [`${name}:*`, { history: messages, 'history-bytes': bytes }]);
/** The nodes need these options. */
export const JUDGED_OPTIONS = ['--channels', JSON.stringify(Object.fromEntries(RULES))];

/** Each round has new channels, clients, a pattern, a group and its own mix of operations. Its readers stay until the end of the run. */
const ROUND_MS = 30_000;
const OPERATION_INTERVAL_MS = 200;
const BACKUP_INTERVAL_MS = 20_000;
/** What `publishUntilAcknowledged` sends. Its numbers are above those of all other writes. */
const VOLLEY = { channels: 3, namesTried: 200, messages: 9, firstNumber: 10_000_000, bytes: 20 } as const;
const AGREE_TIMEOUT_MS = 90_000;
/** An outbox may retry for 90 s (docs/client.md), for example while nodes that lost their disks are still failed members. */
const ANSWER_TIMEOUT_MS = 120_000;
const SETTLE_MS = 15_000;
/** Longer than in the simulator, because all nodes share a few cores. */
const NOTICE_MS = 8_000;
const MEET_MS = 4_000;

export class JudgedUsers {
  readonly #testbed: TortureTestbed;
  readonly #random: SeededRandom;
  readonly #callers: Callers;
  readonly #nodes: number;
  readonly #channels = [...STEADY_CHANNELS];
  /** By round and user. */
  readonly #clients = new Map<string, LibraryApi>();
  readonly #many: ManyReaders[] = [];
  readonly #timers: NodeJS.Timeout[];
  readonly #browser: OutboxUsers;
  readonly #steady: SteadyUsers;
  #roundChannels: readonly string[] = [];
  #mix!: OperationMix;
  #rounds = 0;
  #volleys = 0;

  constructor(testbed: TortureTestbed, random: SeededRandom, unreached?: UserHistory['unreached']) {
    const { cluster } = testbed;
    this.#testbed = testbed;
    this.#random = random;
    this.#nodes = cluster.nodes.size;
    this.#callers = new Callers({
      now: () => performance.now(),
      after: (ms, run) => void setTimeout(run, ms),
      client: (user, channel) =>
        this.#steady.clients.get(user) ?? this.#clients.get(`${channel.split(':')[1]} ${user}`)!,
      node: (number) => new HttpApi(cluster.urls[number % cluster.urls.length]!, this.#callers.history.outages),
    });
    this.#callers.history.unreached = unreached;
    this.#steady = new SteadyUsers(cluster.urls, this.#callers, new SeededRandom(random.below(2 ** 30), 13));
    this.#steady.start();
    this.#beginRound();
    this.#browser = this.#startBrowser();
    this.#timers = [
      setInterval(() => this.#beginRound(), ROUND_MS),
      setInterval(() => this.#mix.next().map((operation) => this.#callers.perform(operation)), OPERATION_INTERVAL_MS),
      setInterval(() => this.#readBackup(random.pick(cluster.urls)).catch(() => undefined), BACKUP_INTERVAL_MS),
    ];
  }

  /** Returns a function to call when the fault is over. */
  onOutage(kind: Outage['kind'], nodes: readonly string[]): () => Promise<void> {
    const members = new Set([...this.#testbed.cluster.nodes.keys(), ...nodes]).size;
    const partOf = `fault ${this.#callers.history.outages.length}`;
    const outage: Outage = { kind, nodes, members, partOf, from: performance.now(), to: NEVER };
    this.#callers.history.outages.push(outage);
    const many = this.#many.at(-1)!;
    return async () => {
      await this.#testbed.cluster.untilAgreed(AGREE_TIMEOUT_MS);
      outage.to = performance.now();
      // it begins when the nodes have met, so no split excuses what it gets
      if (nodes.length > 1) setTimeout(() => many.addReader('start'), MEET_MS + 100);
    };
  }

  /** A node that starts takes connections before it answers them, so it no longer counts as known to be down. */
  async whileStarting<T>(start: Promise<T>): Promise<T> {
    const { outages } = this.#callers.history;
    const outage: Outage = { ...outages.at(-1), kind: 'unsettled', nodes: [], from: performance.now(), to: NEVER };
    outages.push(outage);
    try {
      return await start;
    } finally {
      outage.to = performance.now();
    }
  }

  /**
   * Publishes at these nodes to new channels that they own, and resolves the moment that half of the messages are acknowledged. A
   * fault that follows at once meets messages with no more copies than they must have. Nothing deletes them, so every loss shows.
   */
  async publishUntilAcknowledged(nodes: readonly TortureNode[]): Promise<void> {
    const { cluster } = this.#testbed;
    const view = await cluster.untilAgreed(AGREE_TIMEOUT_MS);
    const volley = ++this.#volleys;
    const names = Array.from({ length: VOLLEY.namesTried }, (_, i) => `usual:volley${volley}:${i}`);
    const ownerOf = (name: string) => view.nodes[view.owners[slotOf(name, view.slots)]!]!.id;
    const channels = names.filter((name) => nodes.some(({ id }) => id === ownerOf(name))).slice(0, VOLLEY.channels);
    this.#channels.push(...channels);
    for (let i = 0; i < VOLLEY.messages; i++) {
      const number = VOLLEY.firstNumber + volley * VOLLEY.messages + i;
      const channel = channels[i % channels.length]!;
      // a node that forwards a publish counts as its copy
      const { url } = nodes.find(({ id }) => id !== ownerOf(channel)) ?? nodes[0]!;
      const caller = { channel, user: '', node: cluster.urls.indexOf(url) };
      this.#callers.perform({ kind: 'publish', number, id: `${number}`, bytes: VOLLEY.bytes, ...caller });
    }
    const writes = this.#callers.history.writes.slice(-VOLLEY.messages);
    // a caller gives up after a while, so this ends
    while (writes.filter(({ returnedAt }) => returnedAt !== NEVER).length < writes.length / 2) await immediate();
  }

  /** Reads the newest channels at every node. */
  readNewest(): Promise<void> {
    return this.#readAtEveryNode(this.#channels.slice(-4 * VOLLEY.channels));
  }

  /** The cluster has just gone back to its state of some time in this period. */
  onRollback(to: Rollback['to'], period: Period): void {
    this.#callers.history.addRollback({ to, lostFrom: period.to, at: performance.now() }, period.from);
  }

  /** A journal has just been damaged while several nodes are down. */
  onDamage(): void {
    this.#callers.history.damagedAt.push(performance.now());
  }

  /** A backup has just been restored into one node, while the others kept running. */
  onMerge(): void {
    this.#callers.history.mergedAt.push(performance.now());
  }

  /** Stops the operations, reads everything at every node, and judges. */
  async finish(): Promise<TortureOutcome> {
    const { cluster, directory } = this.#testbed;
    const callers = this.#callers;
    const { history } = callers;
    for (const timer of this.#timers) clearInterval(timer);
    for (const users of [this.#browser, this.#steady, ...this.#many]) users.calmDown();
    // after the timeout, they are reported below
    await until('all calls are answered', ANSWER_TIMEOUT_MS, () => callers.unanswered === 0).catch(() => undefined);
    const unanswered = history.writes.filter(({ returnedAt }) => returnedAt === NEVER);
    this.#browser.end();
    await pause(SETTLE_MS);
    for (const many of this.#many) many.end();
    for (const url of cluster.urls) await this.#readBackup(url);
    await this.#readAtEveryNode(this.#channels);
    callers.readSubscriptions();
    const violations = judge(history, {
      acks: CHANNELS_DEFAULTS.acks,
      copies: CHANNELS_DEFAULTS.copies,
      nodes: this.#nodes,
      memoryBytes: CHANNELS_DEFAULTS.historyBytesPerNode,
      noticeMs: NOTICE_MS,
      meetMs: MEET_MS,
      limitsOf: (channel) => LIMITS.get(channel.split(':')[0]!) ?? CHANNELS_DEFAULTS.history,
    });
    writeFileSync(join(directory, 'judged.txt'), describeHistory(history).join('\n'));
    await Promise.all([...this.#clients.values()].map(({ client }) => client.close()));
    await this.#steady.close();
    const stored = history.writes.filter(({ outcome }) => outcome === 'stored');
    const count = (...kinds: string[]): number => stored.filter(({ kind }) => kinds.includes(kind)).length;
    const received = (by: ReaderRecord['by']): number =>
      history.readings.flatMap((r) => (r.by === by ? r.events : [])).filter(({ type }) => type === 'message').length;
    const overlaps = overlapsOf(history.outages, MEET_MS);
    const starts = history.outages.filter(({ partOf }, i, all) => partOf !== all[i - 1]?.partOf);
    const single = starts.filter((start) => !overlaps.some(({ from }) => from === start.from));
    return {
      failures: [
        ...unanswered.map((write) => `no answer: in ${write.channel}, ${describeWrite(write)}`),
        ...violations.map(({ rule, what }) => `${rule}: ${what}`),
      ],
      figures: [
        { name: 'judged: messages, edits and ends', value: count('publish', 'edit', 'end') },
        { name: 'judged: keys set or removed', value: count('set', 'remove') },
        { name: 'judged: deletions and clearings', value: count('delete', 'clear') },
        { name: 'judged: writes that were refused or got no answer', value: history.writes.length - stored.length },
        { name: 'judged: messages read by pattern', value: received('pattern') },
        { name: 'judged: messages given to workers', value: received('group') },
        { name: "judged: messages read by Centrifugo's client", value: received('centrifugo') },
        { name: 'judged: messages reported as unreached', value: history.unreached?.size ?? 0 },
        { name: 'judged: reads and backups', value: history.reads.length },
        { name: 'judged: single faults', value: single.length },
        { name: 'judged: faults that overlapped an earlier one', value: starts.length - single.length },
        { name: 'judged: broken rules', value: violations.length, goalMax: 0 },
      ],
    };
  }

  #startBrowser(): OutboxUsers {
    const random = new SeededRandom(this.#random.below(2 ** 30), 12);
    const browser = new OutboxUsers(
      {
        now: () => performance.now(),
        after: (ms, run) => void setTimeout(run, ms),
        channels: () => this.#roundChannels,
        open: (_, { user }, outbox) => {
          const api = new LibraryApi(
            this.#testbed.cluster.urls,
            { user, transport: random.pick(TRANSPORTS), outbox },
            this.#callers.history,
          );
          return { write: (write, done) => api.write(write, done), close: () => void api.client.close() };
        },
      },
      this.#callers.history,
      random,
    );
    browser.act();
    return browser;
  }

  #startMany(round: number, channels: readonly string[]): ManyReaders {
    const { cluster } = this.#testbed;
    const ports = {
      now: () => performance.now(),
      after: (ms: number, run: () => void) => void setTimeout(run, ms),
      api: (number: number) => new HttpPatternApi(cluster.urls[number % cluster.urls.length]!, `round-${round}`),
    };
    const random = new SeededRandom(this.#random.below(2 ** 30), 11);
    const many = new ManyReaders(ports, this.#callers.history, random, `*:${round}:*`, channels);
    many.addReader(random.pick(['now', 'start'] as const));
    many.addGroup({ renews: random.chance(0.7), idleMs: random.pick([0, 0, SETTLE_MS / 2]), whenFull: 'drop' });
    return many;
  }

  #beginRound(): void {
    const random = this.#random;
    const round = ++this.#rounds;
    const channels = ['usual', random.pick([...LIMITS.keys()]), random.pick([...LIMITS.keys()])].map(
      (limits, i) => `${limits}:${round}:${i}`,
    );
    this.#channels.push(...channels);
    this.#roundChannels = channels;
    for (const user of USERS)
      this.#clients.set(
        `${round} ${user}`,
        new LibraryApi(this.#testbed.cluster.urls, { user, transport: random.pick(TRANSPORTS) }, this.#callers.history),
      );
    this.#many.push(this.#startMany(round, channels));
    this.#mix = new OperationMix(random, channels, LARGE_BYTES, round * 10_000);
    for (const operation of this.#mix.opening()) this.#callers.perform(operation);
  }

  async #readAtEveryNode(channels: readonly string[]): Promise<void> {
    for (const url of this.#testbed.cluster.urls) {
      for (const channel of channels) {
        for (const kind of ['history', 'state'] as const) {
          const calledAt = performance.now();
          this.#callers.addRead({
            kind,
            by: url,
            channel,
            calledAt,
            texts: await new HttpApi(url).texts(kind, channel),
          });
        }
      }
    }
  }

  async #readBackup(url: string): Promise<void> {
    const calledAt = performance.now();
    this.#callers.addRead({ kind: 'backup', by: url, calledAt, texts: await new HttpApi(url).backup() });
  }
}
