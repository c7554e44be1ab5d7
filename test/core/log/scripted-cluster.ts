/**
 * Three nodes with one channel, driven by commands. Each command returns as text what the nodes send, deliver and answer. `n1`
 * owns the channel, `n2` holds the copy, and `n3` replaces either if it fails. Time passes only with the command `wait`.
 */

import { buildTable, type Table } from '../../../lib/core/cluster/table/table.js';
import { LocalReads } from '../../../lib/core/delivery/history/local-reads.js';
import { LostLogs } from '../../../lib/core/delivery/history/lost-logs.js';
import { Channels } from '../../../lib/core/log/channels.js';
import { CHANNELS_DEFAULTS } from '../../../lib/core/log/options.js';
import type { ChannelsPorts } from '../../../lib/core/log/ports.js';
import { Slices } from '../../../lib/core/runtime/slices.js';
import { Timers } from '../../../lib/core/runtime/timers.js';
import { newEntry } from '../../../lib/wire/entry/entry-bytes.js';
import { lengthAt, PART, partAt } from '../../../lib/wire/entry/entry-head.js';
import { EntryReader } from '../../../lib/wire/entry/entry-reader.js';
import type { Generation, NodeId } from '../../../lib/wire/ids.js';
import { readFacts, readRun } from '../../../lib/wire/peer/push.js';
import type { ReplicationMessage } from '../../../lib/wire/peer/replication.js';
import { formatPosition, type Position, parsePosition } from '../../../lib/wire/position/position.js';
import { MemoryJournal } from '../../sim/memory-journal.js';
import { SeededRandom } from '../../sim/world-random.js';
import { HEALTHY_PEERS } from './healthy-peers.js';

const NODES = ['n1', 'n2', 'n3'] as const;
const PARAMETERS = { slots: 16, copies: 2, loadTolerance: 0 };
/** The cluster's time, in ms since 1970, when the clocks of the nodes show 0. */
const EPOCH_MS = 1_700_000_000_000;
/** A script fails if its nodes still send messages after this many turns. */
const TURNS_MAX = 10_000;

interface ScriptedNode {
  channels: Channels;
  reads: LocalReads;
  slices: Slices;
  readonly timers: Timers;
  generation: number;
  isUp: boolean;
  /** The journal, which survives a restart. */
  journal: MemoryJournal;
}

function tableOf(live: readonly string[]): Table {
  const members = NODES.map((id) => ({ id: id as NodeId, weight: 1, zone: '', live: live.includes(id) }));
  return buildTable(PARAMETERS, members);
}

/** A channel for which the table prefers the nodes in the order of `NODES`. */
const CHANNEL = Array.from({ length: 1_000 }, (_, i) => `room:${i}`).find((name) => {
  const table = tableOf(NODES);
  return table.orderOf(table.slotOf(name)).join() === NODES.join();
})!;

export class ScriptedCluster {
  #now = 1_000;
  #lines: string[] = [];
  #messages: { from: string; to: string; message: ReplicationMessage }[] = [];
  readonly #nodes = new Map<string, ScriptedNode>();
  readonly #cutLinks = new Set<string>();
  readonly #uninformed = new Set<string>();
  readonly #slow = new Set<string>();
  readonly #stopped = new Set<string>();
  readonly #deaf = new Set<string>();
  readonly #renewals = new Set<string>();
  readonly #logNames = new Map<string, string>();
  readonly #random = new SeededRandom(1);
  readonly #historyMessages: number;
  /** Where the most recent `read` ended. */
  position = '1~';

  /** `historyMessages`: how many messages the channel keeps. */
  constructor(historyMessages: number) {
    this.#historyMessages = historyMessages;
    for (const name of NODES) this.#start(name);
    for (const name of NODES) this.#link(name);
    this.#updateTables();
    this.#wait(2_000);
    this.#lines = [];
  }

  /** Runs one command and returns its output. */
  play(command: string): string {
    this.#lines = [];
    const [verb, ...words] = command.split(' ');
    const run = this.#commands[verb!];
    if (run === undefined) throw new Error(`no such command: ${command}`);
    run(...words);
    this.#settle();
    return this.#lines.join('\n');
  }

  readonly #commands: Readonly<Record<string, (...words: string[]) => void>> = {
    /** publish NODE DATA [PUBLISHER NUMBER] */
    publish: (node, data, publisher = '', seq = '0') => this.#publish(node!, data!, publisher, Number(seq)),
    /** cut NODE NODE: breaks the link between them until `heal NODE NODE`. */
    cut: (a, b) => {
      this.#cutLinks.add(pair(a!, b!));
      this.#unlink(a!, b!);
    },
    heal: (a, b) => {
      this.#cutLinks.delete(pair(a!, b!));
      this.#link(a!);
    },
    kill: (node) => {
      this.#nodes.get(node!)!.isUp = false;
      for (const other of this.#up()) this.#unlink(node!, other);
      this.#updateTables();
    },
    /** Starts the node with its journal. */
    restart: (node) => {
      this.#start(node!);
      this.#link(node!);
      this.#updateTables();
    },
    /** stop NODE: its process does nothing until `wake NODE`, and the others consider it dead until `inform NODE`. */
    stop: (node) => {
      this.#stopped.add(node!);
      this.#uninformed.add(node!);
      this.#updateTables();
    },
    /** slow NODE: what it sends arrives only after `wake NODE`, but the others consider it alive. */
    slow: (node) => void this.#slow.add(node!),
    /** ignore NODE: it does not answer what it holds until `wake NODE`, as if it had forgotten the node that asks. */
    ignore: (node) => void this.#deaf.add(node!),
    wake: (node) => {
      for (const nodes of [this.#stopped, this.#slow, this.#deaf]) nodes.delete(node!);
    },
    /** delay NODE: the node does not learn of changes in membership until `inform NODE`. */
    delay: (node) => void this.#uninformed.add(node!),
    inform: (node) => {
      this.#uninformed.delete(node!);
      this.#updateTables();
    },
    wait: (time) => this.#wait(Number.parseInt(time!, 10)),
    /** history NODE: the messages that the node holds. */
    history: (node) => {
      const { entries, notYet } = this.#nodes.get(node!)!.reads.latest(CHANNEL, 100);
      if (notYet === 'unreadable') return this.#say(`${node} cannot say`);
      this.#say(`${node} has ${entries.map(({ data }) => wordOf(data)).join(' ') || 'nothing'}`);
    },
    /**
     * read NODE POSITION: what a reader with this position gets. The position names logs as the transcript does. `on` continues
     * where the previous `read` ended.
     */
    read: (node, position) => {
      const named = position!.replace(/[A-Z](?=\.)/g, (name) => this.#idOf(name));
      const after = position === 'start' ? 'start' : parsePosition(position === 'on' ? this.position : named);
      const result = this.#nodes.get(node!)!.reads.read(CHANNEL, { after, limit: 100 }, this.#now);
      if (result.notYet === 'unreadable') return this.#say(`${node} cannot say`);
      const { gap, entries, notYet } = result;
      this.position = formatPosition(result.position);
      if (gap !== null) this.#say(`a gap (${gap.reason}) up to ${this.#textOf(gap.position)}`);
      this.#say(
        `${entries.map(({ data }) => wordOf(data)).join(' ') || 'nothing'}${notYet === 'searching' ? ', and more may come' : ''}`,
      );
    },
  };

  #publish(node: string, data: string, publisher: string, seq: number): void {
    const explicitId = publisher === '' ? `id-${data}` : '';
    const done = (result: { ok: boolean; copies?: number; code?: string }): void =>
      this.#say(
        result.ok ? `${node} acknowledges ${data}: ${result.copies} copies` : `${node} refuses ${data}: ${result.code}`,
      );
    const entry = newEntry({ channel: CHANNEL, user: '', explicitId, publisher, seq, data: `"${data}"` });
    this.#nodes.get(node)!.channels.append({ entry, firstTriedAt: this.#now, done }, this.#now);
  }

  // nodes and links

  #start(name: string): void {
    const previous = this.#nodes.get(name);
    const generation = (previous?.generation ?? 0) + 1;
    const journal = new MemoryJournal(this.#nodes.get(name)?.journal.files);
    const options = {
      ...CHANNELS_DEFAULTS,
      copies: 2,
      history: { ...CHANNELS_DEFAULTS.history, messages: this.#historyMessages, ageMs: 30 * 86_400_000 },
      // entries go to all copies immediately, and nodes hardly ever compare what they hold unless something has changed
      syncIntervalMs: 3_600_000,
      deferMs: 0,
    };
    const self = { id: name as NodeId, generation: generation as Generation };
    const ports = this.#portsOf(name, journal);
    const channels = new Channels(options, self, ports);
    const isFounder = false;
    const start = { hasServedAlone: isFounder, awaitsHistory: () => false };
    const reads = new LocalReads(channels, new LostLogs(channels, start, { beganAt: 1 }), {
      at: (now) => now,
      beganAt: 0,
    });
    this.#nodes.set(name, {
      channels,
      reads,
      slices: ports.slices,
      timers: ports.timers,
      generation,
      isUp: true,
      journal,
    });
    if (previous !== undefined) channels.restore(journal.records(), this.#now);
  }

  #portsOf(name: string, journal: MemoryJournal): ChannelsPorts {
    const table = tableOf(NODES);
    const slices = new Slices(() => undefined);
    slices.setTime(this.#now);
    return {
      send: (to, message) => void this.#messages.push({ from: name, to, message }),
      random: this.#random,
      slices,
      timers: new Timers(slices),
      journal,
      timeAt: (now) => EPOCH_MS + now,
      isTimeKnown: () => true,
      slotOf: (channel) => table.slotOf(channel),
      hasReaders: () => true,
      presenceOf: () => 'unknown',
      ...HEALTHY_PEERS,
      isRefusing: (peer) => !this.#nodes.get(peer)!.isUp,
      deliver: (_, entries) => this.#say(`${name} delivers ${entries.map(({ data }) => wordOf(data)).join(' ')}`),
      gapFound: (_, { reason }) => this.#say(`${name} reports a gap to readers (${reason})`),
      positionMoved: (_, position) => this.#say(`${name} moves readers to ${this.#textOf(position)}`),
      onServed: (slot) => {
        if (slot === table.slotOf(CHANNEL)) this.#say(`${name} serves the channel`);
      },
      log: () => undefined,
    };
  }

  #up(): string[] {
    return [...this.#nodes].filter(([, { isUp }]) => isUp).map(([name]) => name);
  }

  #running(): string[] {
    return this.#up().filter((name) => !this.#stopped.has(name));
  }

  #isLinked(a: string, b: string): boolean {
    return this.#nodes.get(a)!.isUp && this.#nodes.get(b)!.isUp && !this.#cutLinks.has(pair(a, b));
  }

  /** Links a node with all that it can reach, and replaces existing links. */
  #link(name: string): void {
    for (const other of this.#up()) {
      if (other === name || !this.#isLinked(name, other)) continue;
      for (const [a, b] of [[name, other] as const, [other, name] as const]) {
        const { generation } = this.#nodes.get(b)!;
        this.#nodes.get(a)!.channels.onPeerUp(b as NodeId, generation as Generation, this.#now);
      }
    }
  }

  #unlink(a: string, b: string): void {
    this.#messages = this.#messages.filter(({ from, to }) => pair(from, to) !== pair(a, b));
    for (const [one, other] of [[a, b] as const, [b, a] as const]) {
      const { channels, isUp } = this.#nodes.get(one)!;
      if (isUp) channels.onPeerDown(other as NodeId, this.#now);
    }
  }

  /** Gives every running node the table of the running nodes, except those that wait for `inform`. */
  #updateTables(): void {
    const live = this.#running();
    const table = tableOf(live);
    const peers = live.map((id) => ({ id: id as NodeId, generation: this.#nodes.get(id)!.generation as Generation }));
    for (const name of live) {
      if (!this.#uninformed.has(name)) this.#nodes.get(name)!.channels.setTable(table, peers, this.#now);
    }
  }

  // time

  #wait(ms: number): void {
    const until = this.#now + ms;
    this.#settle();
    for (let turn = 0; turn < TURNS_MAX; turn++) {
      const wakeAt = Math.min(...this.#running().map((name) => this.#nodes.get(name)!.timers.nextAt));
      if (wakeAt > until) break;
      this.#setTime(Math.max(this.#now + 1, wakeAt));
      for (const name of this.#running()) this.#nodes.get(name)!.timers.run();
      this.#settle();
    }
    this.#setTime(Math.max(this.#now, until));
  }

  #setTime(now: number): void {
    this.#now = now;
    for (const { slices } of this.#nodes.values()) slices.setTime(now);
  }

  /** Runs until no message is in flight. */
  #settle(): void {
    for (let turn = 0; turn < TURNS_MAX; turn++) {
      for (const name of this.#running()) this.#flush(this.#nodes.get(name)!);
      const i = this.#messages.findIndex(({ from, to }) => !this.#stopped.has(to) && !this.#slow.has(from));
      const next = this.#messages[i];
      if (next === undefined) return;
      this.#messages.splice(i, 1);
      const { from, to, message } = next;
      if (!this.#isLinked(from, to)) continue;
      const text = this.#renewsLease(from, to, message) ? '' : this.#describe(message);
      if (text !== '') this.#say(`${from} → ${to}  ${text}`);
      if (message.type === 'ask' && this.#deaf.has(to)) continue;
      const hasSameTable = !this.#uninformed.has(from) && !this.#uninformed.has(to);
      this.#nodes.get(to)!.channels.onMessage(from as NodeId, message, hasSameTable, this.#now);
    }
    throw new Error('the nodes do not stop sending messages');
  }

  #flush({ channels, slices }: ScriptedNode): void {
    while (slices.hasWork) slices.run(this.#now);
    if (channels.needsFlush(this.#now)) channels.flush(this.#now);
  }

  // the transcript

  #say(line: string): void {
    this.#lines.push(line);
  }

  /** Leases are renewed all the time, which would fill the transcripts. */
  #renewsLease(from: string, to: string, message: ReplicationMessage): boolean {
    if (message.type === 'ask' && message.slots.length === 0) return !!this.#renewals.add(`${from} ${message.request}`);
    return message.type === 'inventory' && this.#renewals.has(`${to} ${message.request}`);
  }

  #describe(message: ReplicationMessage): string {
    switch (message.type) {
      case 'push':
        return partsOf(message.bytes, (log) => this.#nameOf(log)).join(', ');
      case 'confirm': {
        const refused = message.refused.map(({ logId, heldUpTo }) => `has ${this.#nameOf(logId)} up to ${heldUpTo}`);
        return refused.length === 0 ? 'confirms' : `refuses: ${refused.join(', ')}`;
      }
      case 'offer':
        return `asks how far it has ${this.#describeHeld(message.held)}`;
      case 'ask':
        return `asks what it holds; has ${this.#describeHeld(message.held)}`;
      case 'cover-ask':
      case 'cover-grant':
      case 'incomplete':
      case 'refill-ask':
      case 'refill-next':
      case 'refill-part':
      case 'refill-step':
        return message.type;
      case 'inventory':
        return `has ${this.#describeHeld(message.held)}`;
      default:
        return message satisfies never;
    }
  }

  #describeHeld(held: readonly { readonly logId: string; readonly heldUpTo: number }[]): string {
    return held.map(({ logId, heldUpTo }) => `${this.#nameOf(logId)} up to ${heldUpTo}`).join(', ') || 'nothing';
  }

  /** Short names of logs: A, B, C in the order in which they appear. */
  #nameOf(log: string): string {
    const name = this.#logNames.get(log) ?? String.fromCharCode(65 + this.#logNames.size);
    this.#logNames.set(log, name);
    return name;
  }

  /** The log with this short name. Any other name stands for a log that no node has. */
  #idOf(name: string): string {
    return [...this.#logNames].find(([, given]) => given === name)?.[0] ?? name.repeat(8);
  }

  /** A position with the short names of logs. */
  #textOf(position: Position): string {
    return formatPosition(position).replace(/[\w-]{8}(?=\.)/g, (log) => this.#nameOf(log));
  }
}

function pair(a: string, b: string): string {
  return [a, b].sort().join(' ');
}

function partsOf(pushed: Uint8Array, nameOf: (log: string) => string): string[] {
  const bytes = Buffer.from(pushed);
  const texts: string[] = [];
  for (let at = 0; at < bytes.length; at += lengthAt(bytes, at)) {
    const length = lengthAt(bytes, at);
    const part = partAt(bytes, at);
    if (part === PART.entry) {
      const { log, s, data } = new EntryReader().read(bytes, at);
      texts.push(`${nameOf(log)}${s} ${wordOf(data)}`);
    } else if (part === PART.run) {
      // `count` entries of this range are left, and follow
      const { log, from, upto, count } = readRun(bytes, at, length);
      const range = `${nameOf(log)}${from} to ${nameOf(log)}${upto}`;
      if (count < upto - from + 1) texts.push(`${count === 0 ? 'nothing' : `only ${count}`} left of ${range}`);
    } else {
      const facts = readFacts(bytes, at, length);
      if (facts.type === 'removed')
        texts.push(`removed: ${facts.logs.map(([log, s]) => `${nameOf(log)} up to ${s}`).join(', ')}`);
      else if (facts.type === 'ids') texts.push(`${facts.hashes.length} removed id(s)`);
      else texts.push(facts.type);
    }
  }
  return texts;
}

/** The data of a message is a word, as a JSON string. */
function wordOf(data: unknown): string {
  return String(data).replaceAll('"', '');
}
