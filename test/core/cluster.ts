/**
 * Several node cores in one process under virtual time. Links are queues that deliver in order after a delay, frames pass through
 * the real codec, and random numbers come from a seed. For fault injection, use the simulator in test/sim.
 */

import type { Session } from '../../lib/core/clients/session/session.js';
import type { SessionSink } from '../../lib/core/clients/session/types.js';
import { labelledVersion } from '../../lib/core/cluster/membership/deployment-label.js';
import type { SavedMembership } from '../../lib/core/cluster/membership/memory.js';
import { type MembershipTiming, TIMINGS } from '../../lib/core/cluster/membership/options.js';
import type { ScalingOptions } from '../../lib/core/cluster/scaling/options.js';
import { Core } from '../../lib/core/core.js';
import type { Grants } from '../../lib/core/delivery/grants.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import type { DrainProgress, NodePorts, NodeState, OpenSocket } from '../../lib/core/host/ports.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions } from '../../lib/core/log/options.js';
import type { JournalDamage } from '../../lib/core/log/ports.js';
import type { AppendResult, Entry } from '../../lib/wire/entry/entry.js';
import { type NewMessage, positionAfter } from '../../lib/wire/entry/entry.js';
import type { MessageKind } from '../../lib/wire/message-kind.js';
import type { ServerMessage } from '../../lib/wire/messages.js';
import {
  fakeSignature,
  idOfKey,
  idOfNumber,
  keyOfNumber,
  verifyFakeSignature,
} from '../sim/membership/member-program.js';
import { type MemoryFile, MemoryJournal } from '../sim/memory-journal.js';
import { SCALING_DEFAULTS } from '../sim/scaling-defaults.js';
import { SeededRandom } from '../sim/world-random.js';

export interface TestNode {
  readonly index: number;
  readonly url: string;
  readonly core: Core;
  alive: boolean;
  states: NodeState[];
  readonly warnings: string[];
  readonly sockets: Set<OpenSocket>;
  /** The last that it has reported. */
  drainProgress?: DrainProgress;
  /** Set by tests: the app has an open request, so a drain does not end. */
  isAppBusy?: boolean;
  needsFlush: boolean;
}

export class RecordingSink implements SessionSink {
  readonly sent: ServerMessage[] = [];
  readonly entries: { id: string; channel: string; data: unknown; position: string }[] = [];
  closed: { code: number; reason: string } | undefined;
  /** Set by tests: the queue of messages to the client has exceeded its limit. */
  full = false;

  entry(entry: Entry): void {
    const data: unknown = typeof entry.data === 'string' ? JSON.parse(entry.data) : entry.data;
    this.entries.push({ id: entry.id, channel: entry.channel, data, position: positionAfter(entry) });
  }

  send(message: ServerMessage): void {
    this.sent.push(message);
  }

  close(code: number, reason: string): void {
    this.closed = { code, reason };
  }

  ofType<T extends ServerMessage['type']>(type: T): Extract<ServerMessage, { type: T }>[] {
    return this.sent.filter((m): m is Extract<ServerMessage, { type: T }> => m.type === type);
  }
}

interface Event {
  readonly at: number;
  run(): void;
}

export class TestCluster {
  now = 1_000;
  readonly nodes: TestNode[] = [];
  delayMs = 1;
  /** Each frame takes up to this much longer, at random. */
  jitterMs = 0;
  readonly #random: SeededRandom;
  readonly #links = new Set<string>();
  readonly #vanished = new Set<TestNode | undefined>();
  readonly #cut = new Set<string>();
  /** When the last frame arrives, by sender and receiver. */
  readonly #arrivals = new Map<string, number>();
  /** Frames to peers without a link are lost, and the core is not told, as if the driver waited before it dialled again. */
  dropsFramesSilently = false;
  /** What every node reads as its idle time; 0 if that is not measured. */
  idleMs = 0;
  /** Why nodes closed links to peers that sent something invalid. If undefined, the test fails instead. */
  refusals: string[] | undefined;
  /** Called for each frame that a node sends to a peer, and with null when it is the turn of its clients in a flush. */
  onOutput: ((from: TestNode, frame: Uint8Array | null) => void) | undefined;
  /** Called for each write to a node's journal. If absent, nodes have no journal. */
  onWriting: ((index: number, record: Uint8Array) => void) | undefined;
  /** What nodes that are started from now on measure as the busy share of their event loop. */
  busyShare: (() => number) | undefined;
  /** Answers the questions of `Core.inspect`. */
  onInspect: ((core: Core, question: string) => Generator<number, string>) | undefined;
  /** Nodes that are started from now on share this watcher. */
  commits: NodePorts['commits'];
  /** Nodes that are started from now on keep a journal and their members, for `restart`. */
  hasDisks = false;
  /** How far the wall clock of all nodes is ahead. */
  clockSkewMs = 0;
  /** How far the wall clock of a single node is ahead of that, by its index. */
  readonly nodeSkewMs: number[] = [];
  /** By the node's index. */
  readonly #disks: {
    options: Parameters<TestCluster['start']>[0];
    files: MemoryFile[];
    members: SavedMembership | null;
  }[] = [];
  #events: Event[] = [];
  /** The inputs that wait for each stalled node. */
  readonly #backlogs = new Map<TestNode, (() => void)[]>();

  constructor(seed = 1) {
    this.#random = new SeededRandom(seed);
  }

  start(
    options: {
      seeds?: number[];
      channels?: Partial<ChannelsOptions>;
      slots?: number;
      timing?: MembershipTiming;
      weight?: number;
      zone?: string;
      deployment?: string;
      newcomerMs?: number;
      bootstrap?: boolean;
      sessionsPerSecond?: number;
      clientsMax?: number;
      drainTimeoutMs?: number;
      scaling?: ScalingOptions;
      /** Journal records from which the node restores its history. */
      records?: Iterable<Uint8Array>;
      damage?: JournalDamage;
      journal?: MemoryJournal;
      /** The address of a killed node, which this one replaces. */
      url?: string;
    } = {},
    index = this.nodes.length,
  ): TestNode {
    const key = keyOfNumber(index);
    const url = options.url ?? `http://node${index}:7400`;
    const channels = { ...CHANNELS_DEFAULTS, ...options.channels };
    if (this.hasDisks) this.#disks[index] ??= { options, files: [], members: null };
    const disk = this.#disks[index];
    const journal =
      options.journal ?? (disk && new MemoryJournal(disk.files)) ?? (this.onWriting && new MemoryJournal());
    if (journal !== undefined) journal.onAppend = (record) => this.onWriting?.(index, record);
    const core = new Core(
      {
        membership: {
          cluster: 'test',
          id: idOfNumber(index),
          key,
          generation: Math.max(this.wallNow, (this.nodes[index]?.core.generation ?? 0) + 1),
          url,
          weight: options.weight ?? 1,
          zone: options.zone ?? '',
          version: labelledVersion('0', options.deployment ?? ''),
          seeds: (options.seeds ?? []).map((i) => this.nodes[i]!.url),
          bootstrap: options.bootstrap ?? false,
          timing: options.timing ?? TIMINGS.local,
        },
        table: { slots: options.slots ?? 64, copies: channels.copies, loadTolerance: 0 },
        channels,
        relay: false,
        sessionsPerSecond: options.sessionsPerSecond ?? 2_000,
        ...(options.clientsMax === undefined ? {} : { clientsMax: options.clientsMax }),
        tokenLifetimeMs: 86_400_000,
        newcomerMs: options.newcomerMs,
        drainTimeoutMs: options.drainTimeoutMs ?? 10_000,
        scaling: options.scaling ?? SCALING_DEFAULTS,
      },
      this.#ports(index, journal),
    );
    const node: TestNode = {
      index,
      url,
      core,
      alive: true,
      states: [],
      warnings: [],
      sockets: new Set(),
      needsFlush: false,
    };
    this.nodes[index] = node;
    if (options.records !== undefined) core.restore(options.records, this.now, options.damage);
    core.start(this.now);
    return node;
  }

  filesOf({ index }: TestNode): MemoryFile[] {
    return this.#disks[index]!.files;
  }

  /** Starts a killed node again, with the same identity. `files` replace its journal. */
  restart(node: TestNode, files = this.filesOf(node), damage?: JournalDamage): TestNode {
    const { options } = Object.assign(this.#disks[node.index]!, { files });
    return this.start(
      { ...options, ...(damage && { damage }), records: new MemoryJournal(files).records() },
      node.index,
    );
  }

  /** Starts `count` nodes, and waits until they agree on one table. */
  startAll(count: number, options: Parameters<TestCluster['start']>[0] = {}): void {
    for (let i = 0; i < count; i++) this.start({ ...options, seeds: i === 0 ? [] : [0] });
    this.runUntil(() => this.agreed(count), 20_000);
  }

  /** All live nodes serve, with one table of `count` members. */
  agreed(count: number): boolean {
    const live = this.nodes.filter((n) => n.alive);
    const tables = new Set(live.map((n) => n.core.placement.table.iteration));
    const members = live.every((n) => n.core.placement.table.members.filter((m) => m.live).length === count);
    return tables.size === 1 && members && live.every((n) => n.core.state === 'serving');
  }

  kill(node: TestNode): void {
    node.alive = false;
    for (const other of this.nodes) if (other !== node) this.breakLink(node, other);
  }

  /** Ends a node without closing its links. Its address answers nothing from then on. */
  vanish(node: TestNode): void {
    node.alive = false;
    this.#vanished.add(node);
  }

  /** Breaks the link between two nodes, and prevents a new one until `heal`. */
  cut(a: TestNode, b: TestNode): void {
    this.#cut.add(linkKey(a.index, b.index));
    this.breakLink(a, b);
  }

  /** Runs the cluster while these nodes are paused. Their inputs wait, as in sockets, and follow the overdue timers. */
  stall(nodes: readonly TestNode[], ms: number): void {
    for (const node of nodes) this.#backlogs.set(node, []);
    this.run(ms);
    const inputs = [...this.#backlogs.values()].flat();
    this.#backlogs.clear();
    for (const node of nodes) node.core.tick(this.now);
    for (const input of inputs) input();
  }

  #isRunning(node: TestNode): boolean {
    return node.alive && !this.#backlogs.has(node);
  }

  #deliver(node: TestNode, input: () => void): void {
    if (this.#isRunning(node)) input();
    else this.#backlogs.get(node)?.push(input);
  }

  heal(): void {
    this.#cut.clear();
  }

  get wallNow(): number {
    return 1_700_000_000_000 + Math.round(this.now) + this.clockSkewMs;
  }

  breakLink(a: TestNode, b: TestNode): void {
    if (!this.#links.delete(linkKey(a.index, b.index))) return;
    this.#after(this.delayMs, () => {
      this.#deliver(a, () => a.core.onLinkDown(b.core.id, 'closed', this.now));
      this.#deliver(b, () => b.core.onLinkDown(a.core.id, 'closed', this.now));
    });
  }

  connect(
    node: TestNode,
    user: string,
    options: { relay?: boolean; after?: string; address?: string; grants?: Grants } = {},
  ): { sink: RecordingSink; session: Session } {
    const sink = new RecordingSink();
    const request = {
      user,
      grants: ALL_GRANTS,
      firstConnectedAt: this.wallNow,
      relay: false,
      movable: true,
      ...options,
    };
    return { sink, session: node.core.openSession(sink, request, this.now) as Session };
  }

  /** `result` is undefined until the core has answered. */
  publish(
    node: TestNode,
    channel: string,
    data: unknown,
    id?: string,
    kind?: MessageKind,
    fields: Partial<NewMessage & { firstTriedAt: number }> = {},
  ): { result: AppendResult | undefined } {
    const out: { result: AppendResult | undefined } = { result: undefined };
    const request = {
      channel,
      user: '',
      explicitId: id ?? node.core.newId(),
      publisher: '',
      seq: 0,
      data: JSON.stringify(data),
      kind,
      firstTriedAt: this.now,
      ...fields,
      done: (result: AppendResult) => {
        out.result = result;
      },
    };
    node.core.publish(request, this.now);
    return out;
  }

  run(ms: number): void {
    this.#run(() => false, ms);
  }

  runUntil(done: () => boolean, limitMs: number): void {
    this.#run(done, limitMs);
    if (!done()) throw new Error(`not reached within ${limitMs} ms`);
  }

  #run(done: () => boolean, limitMs: number): void {
    const end = this.now + limitMs;
    while (this.now < end) {
      this.#flush();
      if (done()) return;
      const wakeAt = Math.min(
        ...this.nodes.filter((n) => this.#isRunning(n)).map((n) => n.core.nextWakeAt()),
        this.#events[0]?.at ?? end,
        end,
      );
      this.now = Math.max(this.now, wakeAt);
      while ((this.#events[0]?.at ?? Number.POSITIVE_INFINITY) <= this.now) this.#events.shift()!.run();
      for (const node of this.nodes)
        if (this.#isRunning(node) && node.core.nextWakeAt() <= this.now) node.core.tick(this.now);
      // time passes even if something is always due
      if (wakeAt <= this.now) this.now += 0.05;
    }
  }

  #flush(): void {
    // a flush may request another one; the limit ends the loop if that never stops
    for (let round = 0; round < 10; round++) {
      for (const node of this.nodes) {
        if (!this.#isRunning(node) || !node.needsFlush) continue;
        node.needsFlush = false;
        node.core.flush(this.now);
      }
    }
  }

  #nextArrival(direction: string): number {
    const jitterMs = this.jitterMs === 0 ? 0 : this.#random.next() * this.jitterMs;
    const at = Math.max(this.now + this.delayMs + jitterMs, this.#arrivals.get(direction) ?? 0);
    this.#arrivals.set(direction, at);
    return at;
  }

  #after(ms: number, run: () => void): void {
    this.#at(this.now + ms, run);
  }

  #at(at: number, run: () => void): void {
    const event = { at, run };
    const i = this.#events.findIndex((e) => e.at > event.at);
    if (i < 0) this.#events.push(event);
    else this.#events.splice(i, 0, event);
  }

  #ports(index: number, journal: MemoryJournal | undefined): NodePorts {
    const disk = this.#disks[index];
    const self = () => this.nodes[index]!;
    const open = (url: string): void => {
      const other = this.nodes.findLast((n) => n.url === url);
      this.#after(this.delayMs, () => {
        const reachable = other?.alive === true && !this.#cut.has(linkKey(index, other.index));
        if (!self().alive) return;
        const backlog = this.#backlogs.get(self()) ?? (other && this.#backlogs.get(other));
        if (backlog) return void backlog.push(() => open(url));
        if (!reachable) {
          const why = this.#vanished.has(other) ? 'timeout' : 'refused';
          self().core.onDialFailed(url, why, this.now);
          if (other !== undefined && !this.dropsFramesSilently) self().core.onLinkDown(other.core.id, why, this.now);
          return;
        }
        if (other === self() || this.#links.has(linkKey(index, other.index))) return;
        this.#links.add(linkKey(index, other.index));
        self().core.onLinkUp(other.core.id, other.core.generation, this.now);
        other.core.onLinkUp(self().core.id, self().core.generation, this.now);
      });
    };
    return {
      random: this.#random,
      openSockets: () => self().sockets,
      ...(this.onInspect && { inspect: (question: string) => this.onInspect!(self().core, question) }),
      ...(this.busyShare && { busyShare: this.busyShare }),
      ...(this.commits && { commits: this.commits }),
      ...(journal && { journal }),
      ...(disk && {
        savedMembership: { read: () => disk.members, write: (members) => Object.assign(disk, { members }) },
      }),
      sendFrame: (peer, url, bytes) => {
        this.onOutput?.(self(), bytes);
        const other = this.nodes.find((n) => n.core.id === peer);
        const link = other && linkKey(index, other.index);
        if (other === undefined || link === undefined || !this.#links.has(link)) {
          if (!this.dropsFramesSilently) open(url);
          return;
        }
        const copy = bytes.slice();
        this.#at(this.#nextArrival(`${index}>${other.index}`), () => {
          if (this.#links.has(link)) this.#deliver(other, () => other.core.onFrame(self().core.id, copy, this.now));
        });
      },
      closeLink: (peer, why, reason) => {
        const other = this.nodes.find((n) => n.core.id === peer);
        if (why === 'misbehaved') {
          if (this.refusals === undefined) throw new Error(`node ${index} refuses ${peer}: ${reason}`);
          this.refusals.push(reason);
        }
        if (other !== undefined) this.breakLink(self(), other);
      },
      closeStuckLink: (peer) => this.breakLink(self(), this.nodes.find((n) => n.core.id === peer)!),
      dial: open,
      flushSoon: () => {
        self().needsFlush = true;
      },
      flushSessions: () => this.onOutput?.(self(), null),
      sign: (bytes) => fakeSignature(keyOfNumber(index), bytes),
      verify: verifyFakeSignature,
      nodeIdOf: idOfKey,
      wallNow: () => this.wallNow + (this.nodeSkewMs[index] ?? 0),
      idleMs: () => this.idleMs,
      isAppBusy: () => self().isAppBusy === true,
      onStateChange: (state) => void this.nodes[index]?.states.push(state),
      onDrainProgress: (progress) => {
        self().drainProgress = progress;
      },
      warn: (text) => void this.nodes[index]?.warnings.push(text),
      onSuperseded: () => undefined,
      onEvent: () => undefined,
      log: () => undefined,
    };
  }
}

function linkKey(a: number, b: number): string {
  return a < b ? `${a}-${b}` : `${b}-${a}`;
}
