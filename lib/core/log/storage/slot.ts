/** What this node holds of one slot: logs and channels. `ChannelStore.slot` creates this object with the first of them. */

import { LIMITS } from '../../../base/limits.js';
import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { LogId, NodeId, Slot } from '../../../wire/ids.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { isNewerLog } from '../../../wire/position/log-name.js';
import { assert } from '../../runtime/errors.js';
import { appended } from '../../runtime/memory/appended.js';
import { Channel, type ChannelRemains } from './channel.js';
import type { SlotSummary } from './keys/slot-summary.js';
import type { ParentSlot, Replica, ReplicaProgress, SlotLog } from './log.js';
import type { KeptLimits } from './longest-limits.js';
import { bytesOfPacked, type PackedChannel, packRemains, unpackRemains } from './packed-channel.js';

/** A log whose entries are all removed: its last number, and a stamp that none of them exceeds. */
interface ForgottenLog {
  readonly end: number;
  readonly stamp: number;
}

/** All slots without active channels share this array, so it must not be changed. */
const NO_CHANNELS: Channel[] = [];
const NO_LOGS: ReadonlyMap<LogId, ForgottenLog> = new Map();
const NO_SUMMARIES: ReadonlyMap<NodeId | null, SlotSummary> = new Map();
/** A slot summary is dropped after this time even if the entries that it covers have not arrived, because its sender has probably failed. */
const SUMMARY_KEPT_MS = 10 * 60_000;

export interface SlotPorts {
  isServed(slot: Slot): boolean;
  limitsOf(channel: string): KeptLimits;
  /** The channel is active again, and no longer takes `packedBytes`. */
  onUnpacked(channel: Channel, packedBytes: number): void;
}

export class SlotState implements ParentSlot {
  readonly number: Slot;
  readonly #ports: SlotPorts;
  /** Invariant: it never falls, and no held entry has a higher stamp. */
  #lastStamp = 0;
  /** The channels that are not packed, in no particular order. */
  #channels = NO_CHANNELS;
  /** The same channels by name. One map for all slots would block the node for a quarter of a second when it grows. */
  #channelsByName: Map<string, Channel> | null = null;
  #lastChannel: Channel | null = null;
  /**
   * Idle channels (packed-channel.ts), in the order in which they were packed. Invariant: null rather than empty, and
   * no name is also in `#channelsByName`.
   */
  #packed: Map<string, PackedChannel> | null = null;
  /** A lower bound on `lastEntryAt` of the first channel in `#packed`. */
  #packedIdleSince = 0;
  /** Invariant: no packed channel has had an entry with a higher stamp. */
  #packedUpTo = 0;
  #logs: SlotLog[] = [];
  /** The last of `#logs`. Nearly all entries are of this log, and reach it without the cache misses of an array. */
  #lastLog: SlotLog | null = null;
  /** Invariant: null, or one of `#logs`. */
  #own: SlotLog | null = null;
  #isOwnOutdated = false;
  #longerLog: HeldLog | null = null;
  #forgottenLogs = NO_LOGS;
  #unlistedUpTo = 0;
  /** The last slot summary (slot-summary.ts) from each node; the key null stands for the journal. It stays until all entries that it covers have come. */
  #summaries = NO_SUMMARIES;

  constructor(number: Slot, ports: SlotPorts) {
    this.number = number;
    this.#ports = ports;
  }

  /** The log that this process began last; null if it has none here. */
  get own(): SlotLog | null {
    return this.#own;
  }

  /** Another owner has begun a newer log. Readers may count older logs as fully read, so this process must begin a new one. */
  get isOwnOutdated(): boolean {
    return this.#isOwnOutdated;
  }

  findLog(id: LogId): SlotLog | undefined {
    return this.#lastLog?.id === id ? this.#lastLog : this.#logs.find((log) => log.id === id);
  }

  logOf(entry: EntryReader): SlotLog | undefined {
    return this.#lastLog !== null && entry.isOfLog(this.#lastLog.id) ? this.#lastLog : this.findLog(entry.log);
  }

  /** This node serves the slot: it accepts publishes, and delivers to the readers on all nodes. */
  get isServed(): boolean {
    return this.#ports.isServed(this.number);
  }

  /** A new entry gets a higher stamp than this. */
  get lastStamp(): number {
    return this.#lastStamp;
  }

  raiseStamp(stamp: number): void {
    if (stamp > this.#lastStamp) this.#lastStamp = stamp;
  }

  /** The channels that are not packed, which includes all that have entries. */
  get activeChannels(): readonly Channel[] {
    return this.#channels;
  }

  /** All channels. Packed ones come as copies, on which changes have no effect. */
  get channels(): readonly Channel[] {
    return this.channelsAfter(Number.NEGATIVE_INFINITY);
  }

  /** Like `channels`, but it may leave out those that never had an entry after this stamp. */
  channelsAfter(stamp: number): readonly Channel[] {
    return this.#packed === null || this.#packedUpTo <= stamp
      ? this.#channels
      : [...this.#channels, ...this.copiesOfPacked()];
  }

  *copiesOfPacked(): Iterable<Channel> {
    for (const [name, packed] of this.#packed ?? []) yield this.#channelFrom(name, packed);
  }

  /** The channel of the entry that was handled last. The next entry is nearly always in the same channel. */
  get lastChannel(): Channel | null {
    return this.#lastChannel;
  }

  /** Unpacks the channel if it is packed. */
  findChannel(name: string): Channel | undefined {
    if (this.#lastChannel?.name === name) return this.#lastChannel;
    const channel = this.#channelsByName?.get(name) ?? this.#unpack(name);
    if (channel !== undefined) this.#lastChannel = channel;
    return channel;
  }

  /** Unlike `activeChannels`, this may be iterated while channels are added and removed. */
  iterateChannels(): Iterable<Channel> {
    return this.#channelsByName?.values() ?? [];
  }

  get logs(): readonly SlotLog[] {
    return this.#logs;
  }

  /** The peer's progress in each log of which it lacks entries. No entries are held of a log whose writer is unknown. */
  logsToSend(peer: Replica): ReplicaProgress[] {
    const withEntries = this.#logs.filter(({ writer }) => writer !== null).map((log) => log.progressOf(peer));
    return withEntries.filter(({ next, log }) => next <= log.end);
  }

  /** Whether this node still lacks entries of the last log of which a peer has reported more. */
  get isBehindPeer(): boolean {
    return this.#longerLog !== null && this.#longerLog.heldUpTo > (this.seenUpTo(this.#longerLog.logId) ?? 0);
  }

  onLongerLog(held: HeldLog): void {
    this.#longerLog = held;
  }

  // what this node has received, even if it has removed it since

  get forgottenLogs(): ReadonlyMap<LogId, ForgottenLog> {
    return this.#forgottenLogs;
  }

  /**
   * A slot lists only its latest forgotten logs by name (`forgottenLogs`), and this stamp stands in for the older,
   * unlisted ones. An entry of an unknown log counts as already received if its stamp is no higher.
   */
  get unlistedUpTo(): number {
    return this.#unlistedUpTo;
  }

  /** This node may have forgotten deletions that an unreachable node has missed, which then needs a slot summary. */
  get hasPurged(): boolean {
    const hasForgottenLogs = this.#unlistedUpTo > 0 || this.#forgottenLogs.size > 0;
    return hasForgottenLogs || this.#logs.some(({ purgedUpTo }) => purgedUpTo > 0);
  }

  /** The number up to which this node has received the log; undefined if it does not know the log. */
  seenUpTo(id: LogId): number | undefined {
    return this.findLog(id)?.end ?? this.#forgottenLogs.get(id)?.end;
  }

  hasSeen({ log, s, stamp }: EntryReader): boolean {
    const end = this.seenUpTo(log);
    return end === undefined ? stamp <= this.#unlistedUpTo : s <= end;
  }

  /** This node or another has removed all entries of the log, and forgets it. */
  onForgotten(id: LogId, end: number, stamp: number): void {
    const log = this.findLog(id);
    if (log?.isOwn === false) {
      log.skipTo(end);
      log.raisePurgedUpTo(end);
    }
    const logs = [...new Map(this.#forgottenLogs).set(id, { end, stamp })].sort(([, a], [, b]) => a.stamp - b.stamp);
    if (logs.length > LIMITS.forgottenLogsMax) this.raiseUnlistedUpTo(logs.shift()![1].stamp);
    this.#forgottenLogs = new Map(logs);
  }

  raiseUnlistedUpTo(stamp: number): void {
    if (stamp > this.#unlistedUpTo) this.#unlistedUpTo = stamp;
  }

  addSummary(from: NodeId | null, summary: SlotSummary): void {
    this.#summaries = new Map(this.#summaries).set(from, summary);
  }

  /** Whether a slot summary says that the entry was removed. While one node sends the slot, another may still send such entries. */
  isRemovedBySummary(entry: EntryReader, log: LogId, channel: string): boolean {
    if (this.#summaries === NO_SUMMARIES) return false;
    for (const summary of this.#summaries.values()) if (summary.isRemoved(entry, log, channel)) return true;
    return false;
  }

  /** Whether a slot summary says that the entry was removed, and that nothing is kept for its key. */
  isGoneBySummary(entry: EntryReader): boolean {
    for (const summary of this.#summaries.values()) if (summary.isGone(entry)) return true;
    return false;
  }

  forgetSummaries(now: number): void {
    if (this.#summaries === NO_SUMMARIES) return;
    const isNeeded = ({ logs, receivedAt }: SlotSummary): boolean =>
      now - receivedAt < SUMMARY_KEPT_MS && [...logs].some(({ id, end }) => end > (this.seenUpTo(id) ?? 0));
    const needed = [...this.#summaries].filter(([, summary]) => isNeeded(summary));
    this.#summaries = needed.length === 0 ? NO_SUMMARIES : new Map(needed);
  }

  /** Removes all logs, and all memory of earlier ones. */
  reset(): void {
    assert(this.#channels.length === 0 && this.#packed === null, 'a slot has no channels when it is reset');
    for (const log of [...this.#logs]) this.removeLog(log);
    this.#forgottenLogs = NO_LOGS;
    this.#unlistedUpTo = 0;
    this.#summaries = NO_SUMMARIES;
  }

  // logs and channels

  addLog(log: SlotLog): void {
    this.#logs = appended(this.#logs, log);
    this.#lastLog = log;
    if (log.isOwn) {
      this.#own = log;
      this.#isOwnOutdated = false;
    } else if (this.#own !== null && isNewerLog(log.id, this.#own.id)) this.#isOwnOutdated = true;
  }

  removeLog(log: SlotLog): void {
    const index = this.#logs.indexOf(log);
    assert(index >= 0, 'a slot has the log that is removed from it');
    this.#logs.splice(index, 1);
    this.#lastLog = this.#logs.at(-1) ?? null;
    if (log === this.#own) this.#own = null;
    if (log.id === this.#longerLog?.logId) this.#longerLog = null;
    for (const channel of this.#channels) channel.removePart(log);
  }

  addChannel(channel: Channel): void {
    this.#channels = appended(this.#channels, channel);
    this.#channelsByName ??= new Map();
    this.#channelsByName.set(channel.name, channel);
    assert(this.#channelsByName.size === this.#channels.length, 'the channels of a slot have different names');
  }

  removeChannel(channel: Channel): void {
    const index = this.#channels.indexOf(channel);
    assert(index >= 0, 'a slot has the channel that is removed from it');
    // the last channel takes the free place
    this.#channels[index] = this.#channels[this.#channels.length - 1]!;
    this.#channels.pop();
    this.#channelsByName!.delete(channel.name);
    if (this.#lastChannel === channel) this.#lastChannel = null;
    if (this.#channels.length > 0) return;
    // release the array, because an emptied array keeps its capacity
    this.#channels = NO_CHANNELS;
    this.#channelsByName = null;
  }

  // packed channels

  /** Call it after `removeChannel`. Returns the bytes that the channel takes from now on. */
  addPacked(name: string, remains: ChannelRemains): number {
    const packed = packRemains(remains);
    this.#packed ??= new Map();
    this.#packed.set(name, packed);
    this.#packedIdleSince = Math.min(this.#packedIdleSince, remains.lastEntryAt);
    this.#packedUpTo = Math.max(this.#packedUpTo, remains.lastStamp, remains.removedStamp);
    return bytesOfPacked(name, packed);
  }

  /** False if `unpackIdle` would surely yield nothing. */
  mayHaveIdle(since: number): boolean {
    return this.#packed !== null && this.#packedIdleSince <= since;
  }

  /**
   * Unpacks and yields channels in the order in which they were packed. Stops at the first one that has had an entry
   * after `since`.
   */
  *unpackIdle(since: number): Iterable<Channel> {
    // bound the loop, because the caller may pack a channel again, which appends it to the map
    let left = this.#packed?.size ?? 0;
    for (const [name, packed] of this.#packed ?? []) {
      this.#packedIdleSince = unpackRemains(packed).lastEntryAt;
      if (this.#packedIdleSince > since || left-- === 0) return;
      yield this.#unpack(name)!;
    }
  }

  #unpack(name: string): Channel | undefined {
    const packed = this.#packed?.get(name);
    if (packed === undefined) return undefined;
    this.#packed!.delete(name);
    if (this.#packed!.size === 0) this.#packed = null;
    const channel = this.#channelFrom(name, packed);
    this.addChannel(channel);
    this.#ports.onUnpacked(channel, bytesOfPacked(name, packed));
    return channel;
  }

  #channelFrom(name: string, packed: PackedChannel): Channel {
    return Channel.fromRemains(name, this, this.#ports.limitsOf(name), unpackRemains(packed));
  }
}
