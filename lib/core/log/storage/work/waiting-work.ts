/**
 * Measures the memory that unacknowledged messages (*work*) take on this node, and decides how much each group may use.
 * There is no counter per group and channel, so acknowledgements show only after a recount. See
 * docs/design/waiting-work.md.
 */

import { LIMITS } from '../../../../base/limits.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { NodeId } from '../../../../wire/ids.js';
import { CHANNEL_BYTES, type Channel } from '../channel.js';
import type { Entries } from '../entries.js';
import { PRODUCER_BYTES } from '../producers.js';
import { ByteTally, type GroupBacklog } from './backlog.js';
import { type Holds, neededFrom } from './holds.js';

/** On a full node, all work together may take this share of the memory that keys leave. The rest stays for other history. */
const WORK_SHARE = 7 / 8;
/** A group may take this share of what the other groups leave, so that the next one always finds room. Alone it gets 3/4 of the memory. */
const GROUP_SHARE = 6 / 7;
/** About what `ChannelStore.bytes` counts for the address and the ids of an entry. */
const ENTRY_OVERHEAD_BYTES = 48;

export interface WorkPorts {
  readonly holds: Holds;
  readonly entries: Entries;
  readonly memoryBytes: number;
  /** The memory that eviction cannot free. */
  fixedBytes(): number;
}

export class WaitingWork {
  readonly #ports: WorkPorts;
  readonly #holds: Holds;
  /**
   * The bytes that a channel counts for. A node is also full at `LIMITS.channelsMax` channels, so each counts for at
   * least its share of the memory under that limit.
   */
  readonly #channelBytes: number;
  /** The total work of all groups, and of all `refuse` groups. An entry counts once, however many groups need it. */
  readonly #ofAll = new ByteTally();
  readonly #ofRefusing = new ByteTally();
  /** The channels that may have work, each with the `#recountNumber` at which it was last counted or added. */
  readonly #channels = new Map<Channel, number>();
  #recountNumber = 0;
  /** A `refuse` group is full once it uses this fraction of its share. */
  #fullFrom = 1;
  /** The `refuse` groups that are full on this node. Each change creates a new set, so that callers can compare by identity. */
  #full: ReadonlySet<string> = new Set();
  /** The full groups that each peer has announced. Invariant: no set is empty. */
  readonly #fullAtPeers = new Map<NodeId, ReadonlySet<string>>();

  constructor(ports: WorkPorts) {
    this.#ports = ports;
    this.#holds = ports.holds;
    this.#channelBytes = Math.max(CHANNEL_BYTES, ports.memoryBytes / LIMITS.channelsMax);
  }

  get channelCount(): number {
    return this.#channels.size;
  }

  /** Whether the next recount visits the channel. */
  has(channel: Channel): boolean {
    return this.#channels.size > 0 && this.#channels.has(channel);
  }

  // counting

  onAdded(channel: Channel, stamp: number, length: number): void {
    if (stamp < this.#holds.untrimmedFrom(channel)) return;
    const isFirst = !this.#channels.has(channel);
    if (isFirst) this.#channels.set(channel, this.#recountNumber);
    this.#add(channel, stamp, length + ENTRY_OVERHEAD_BYTES + (isFirst ? this.#channelBytes : 0));
    for (const backlog of this.#holds.of(channel))
      if (this.#isFull(backlog) && !this.#full.has(backlog.hold.group)) this.#updateFull();
  }

  /** Call it before the channel's first entry is removed. */
  onRemoving(channel: Channel, entry: EntryReader): void {
    const { stamp, length } = entry;
    const isMessage = !entry.isDeletion && !entry.isErased && !entry.isDuplicate;
    if (isMessage && channel.slot.isServed && stamp >= channel.clearedStamp)
      this.#holds.ofDeadLetters(channel.name)?.onDeadLetterDropped();
    let isWork = false;
    for (const backlog of this.#holds.of(channel)) {
      if (stamp < neededFrom(backlog, channel)) continue;
      isWork = true;
      if (isMessage) backlog.onLost(channel.slot, stamp);
    }
    if (!isWork) return;
    const isLast = channel.length === 1;
    this.#add(channel, stamp, -(length + ENTRY_OVERHEAD_BYTES + (isLast ? this.#channelBytes : 0)));
    if (isLast) this.#channels.delete(channel);
  }

  /** Adds to the tallies of all groups that keep the channel's entry with this stamp. */
  #add(channel: Channel, stamp: number, bytes: number): void {
    const isRecounted = this.#channels.get(channel) === this.#recountNumber;
    let isKept = false;
    let isRefused = false;
    for (const backlog of this.#holds.of(channel)) {
      if (!backlog.isKept || stamp < neededFrom(backlog, channel)) continue;
      backlog.tally.add(bytes, isRecounted);
      isKept = true;
      isRefused ||= backlog.refuses;
    }
    if (isKept) this.#ofAll.add(bytes, isRecounted);
    if (isRefused) this.#ofRefusing.add(bytes, isRecounted);
  }

  /** The channel may have work that was stored before its hold arrived. The next recount finds it. */
  include(channel: Channel): void {
    if (!this.#channels.has(channel) && this.#isSpared(channel)) this.#channels.set(channel, this.#recountNumber);
  }

  #isSpared(channel: Channel): boolean {
    return channel.length > 0 && channel.lastStamp >= this.#holds.untrimmedFrom(channel);
  }

  /** Yields each channel that had work, so that the caller can trim it. Only one recount may run at a time. */
  *recount(): Generator<Channel> {
    const tallies = [this.#ofAll, this.#ofRefusing, ...[...this.#holds.backlogs].map(({ tally }) => tally)];
    this.#recountNumber++;
    for (const tally of tallies) tally.beginRecount();
    for (const [channel, number] of this.#channels) {
      // channels that were added meanwhile come last, and are counted already
      if (number === this.#recountNumber) break;
      yield channel;
      if (this.#channels.get(channel) === number) this.#recountChannel(channel);
    }
    for (const tally of tallies) tally.endRecount();
    this.#updateFull();
  }

  #recountChannel(channel: Channel): void {
    let ofAll = 0;
    let ofRefusing = 0;
    for (const backlog of this.#holds.of(channel)) {
      const bytes = backlog.isKept ? this.#bytesFrom(channel, neededFrom(backlog, channel)) : 0;
      backlog.tally.addToRecount(bytes);
      ofAll = Math.max(ofAll, bytes);
      if (backlog.refuses) ofRefusing = Math.max(ofRefusing, bytes);
    }
    this.#ofAll.addToRecount(ofAll);
    this.#ofRefusing.addToRecount(ofRefusing);
    if (this.#isSpared(channel)) this.#channels.set(channel, this.#recountNumber);
    else this.#channels.delete(channel);
  }

  /** Estimates the memory of the channel's entries from this stamp on, by their average size. */
  #bytesFrom(channel: Channel, stamp: number): number {
    const { length, bytes, producers, lastStamp } = channel;
    const count = stamp > lastStamp ? 0 : length - this.#ports.entries.indexOfStamp(channel, stamp);
    if (count === 0) return 0;
    return this.#channelBytes + count * (ENTRY_OVERHEAD_BYTES + (bytes + producers.size * PRODUCER_BYTES) / length);
  }

  // shares

  get #bytesMax(): number {
    return WORK_SHARE * (this.#ports.memoryBytes - this.#ports.fixedBytes());
  }

  /** All work together takes more than its share. */
  get isExcessive(): boolean {
    return this.#ofAll.bytes > Math.max(0, this.#bytesMax);
  }

  /** The work of `refuse` groups alone takes more than the share of all work. */
  get isRefusingExcessive(): boolean {
    return this.#ofRefusing.bytes > Math.max(0, this.#bytesMax);
  }

  /**
   * The fraction of its allowed memory that the group uses. The allowance of a `refuse` group is reduced only by other
   * `refuse` groups.
   */
  usedShareOf({ tally, refuses }: GroupBacklog): number {
    const ofOthers = (refuses ? this.#ofRefusing : this.#ofAll).bytes - tally.bytes;
    return tally.bytes / Math.max(1, GROUP_SHARE * (this.#bytesMax - ofOthers));
  }

  // refusing publishes

  get refusingBytes(): number {
    return this.#ofRefusing.bytes;
  }

  /**
   * How much work of `refuse` groups one of these owners may have uncommitted. Other owners do not know of that work, so
   * they may fill the groups' shares meanwhile. All of it must therefore fit into the memory outside the shares.
   */
  uncommittedBytesMax(owners: number): number {
    return ((1 - WORK_SHARE) * (this.#ports.memoryBytes - this.#ports.fixedBytes())) / owners;
  }

  hasRefusingGroup(channel: string): boolean {
    return this.#holds.find(channel).some(({ refuses }) => refuses);
  }

  /** See `ClusterHealth.shareOfSide`. */
  setShareOfSide(share: number): void {
    if (share === this.#fullFrom) return;
    this.#fullFrom = share;
    this.#updateFull();
  }

  #isFull(backlog: GroupBacklog): boolean {
    return backlog.refuses && this.usedShareOf(backlog) >= this.#fullFrom;
  }

  #updateFull(): void {
    const full = [...this.#holds.backlogs].filter((backlog) => this.#isFull(backlog)).map(({ hold }) => hold.group);
    if (full.length !== this.#full.size || !full.every((group) => this.#full.has(group))) this.#full = new Set(full);
  }

  get fullGroups(): ReadonlySet<string> {
    return this.#full;
  }

  setFullAt(peer: NodeId, groups: readonly string[]): void {
    if (groups.length === 0) this.#fullAtPeers.delete(peer);
    else this.#fullAtPeers.set(peer, new Set(groups));
  }

  get mayRefuse(): boolean {
    return this.#full.size > 0 || this.#fullAtPeers.size > 0;
  }

  /** The name of a `refuse` group that reads the channel and is full on this node or on another holder of the channel. */
  fullGroupOf(channel: string, isHolder: (peer: NodeId) => boolean): string | undefined {
    const isFull = (group: string): boolean =>
      this.#full.has(group) || [...this.#fullAtPeers].some(([peer, full]) => full.has(group) && isHolder(peer));
    return this.#holds.find(channel).find(({ refuses, hold }) => refuses && isFull(hold.group))?.hold.group;
  }
}
