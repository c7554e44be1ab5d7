/**
 * Measures the memory that unacknowledged messages and dead letters (*work*) take on this node, and decides how much each
 * group may use. See docs/design/waiting-work.md.
 */

import { LIMITS } from '../../../../base/limits.js';
import type { NodeId } from '../../../../wire/ids.js';
import { CHANNEL_BYTES, type Channel } from '../channel.js';
import { PRODUCER_BYTES } from '../producers.js';
import type { GroupBacklog } from './backlog.js';
import { isRetryChannel } from './group-channels.js';
import type { Holds } from './holds.js';
import { queuesOf } from './slot-work.js';

/** On a full node, all work together may take this share of the memory that keys leave. The rest stays for other history. */
const WORK_SHARE = 7 / 8;
/** A group may take this share of what the other groups leave, so that the next one always finds room. Alone it gets 3/4 of the memory. */
const GROUP_SHARE = 6 / 7;
/**
 * A full group must be able to turn jobs into dead letters, and dead letters into jobs, because only that lets it go on.
 * Each such move briefly stores a message twice, so it may use this share of the memory that keys leave.
 */
const MOVE_SHARE = { toDeadLetters: WORK_SHARE, toJobs: 15 / 16 } as const;
/** About what `ChannelStore.bytes` counts for the address and the ids of an entry. */
const ENTRY_OVERHEAD_BYTES = 48;

export interface WorkPorts {
  readonly holds: Holds;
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
  #ofAll = 0;
  #ofRefusing = 0;
  /** A `refuse` group is full once it uses this fraction of its share. */
  #fullFrom = 1;
  /** The `refuse` groups that are full on this node. Each change creates a new set, so that callers can compare by identity. */
  #full: ReadonlySet<string> = new Set();
  /** The full groups that each peer has announced. Invariant: no set is empty. */
  readonly #fullAtPeers = new Map<NodeId, ReadonlySet<string>>();

  constructor(ports: WorkPorts) {
    this.#ports = ports;
    this.#holds = ports.holds;
    this.#channelBytes = Math.max(CHANNEL_BYTES, Math.ceil(ports.memoryBytes / LIMITS.channelsMax));
  }

  /** Call it when the channel's queues have changed, before the empty ones are removed. */
  charge(channel: Channel): void {
    this.#addCharges(channel, -1);
    const overhead = this.#channelBytes + channel.producers.size * PRODUCER_BYTES;
    for (const queue of queuesOf(channel)) {
      queue.chargedBytes = queue.length === 0 ? 0 : overhead + queue.bytes + queue.length * ENTRY_OVERHEAD_BYTES;
      queue.isChargedAsRefusing = queue.work.backlog.refuses;
    }
    this.#addCharges(channel, 1);
    for (const { work } of queuesOf(channel))
      if (this.#isFull(work.backlog) && !this.#full.has(work.backlog.group)) this.updateFull();
  }

  #addCharges(channel: Channel, sign: 1 | -1): void {
    let ofAll = 0;
    let ofRefusing = 0;
    for (const { work, chargedBytes, isChargedAsRefusing } of queuesOf(channel)) {
      work.backlog.addBytes(sign * chargedBytes);
      ofAll = Math.max(ofAll, chargedBytes);
      if (isChargedAsRefusing) ofRefusing = Math.max(ofRefusing, chargedBytes);
    }
    this.#ofAll += sign * ofAll;
    this.#ofRefusing += sign * ofRefusing;
  }

  // shares

  get #bytesMax(): number {
    return WORK_SHARE * (this.#ports.memoryBytes - this.#ports.fixedBytes());
  }

  /** All work together takes more than its share. */
  get isExcessive(): boolean {
    return this.#ofAll > Math.max(0, this.#bytesMax);
  }

  /** The work of `refuse` groups alone takes more than the share of all work. */
  get isRefusingExcessive(): boolean {
    return this.#ofRefusing > Math.max(0, this.#bytesMax);
  }

  /** Keys and the work of `refuse` groups, which must not be evicted, fit into the memory. */
  get fitsMemory(): boolean {
    return this.#ofRefusing <= this.#bytesMax;
  }

  /**
   * The fraction of its allowed memory that the group uses. The allowance of a `refuse` group is reduced only by other
   * `refuse` groups.
   */
  usedShareOf({ bytes, refuses }: GroupBacklog): number {
    const ofOthers = (refuses ? this.#ofRefusing : this.#ofAll) - bytes;
    return bytes / Math.max(1, GROUP_SHARE * (this.#bytesMax - ofOthers));
  }

  // refusing publishes

  get refusingBytes(): number {
    return this.#ofRefusing;
  }

  /**
   * How much work of `refuse` groups one of these owners may have uncommitted. Other owners do not know of that work, so
   * they may fill the groups' shares meanwhile. All of it must therefore fit into the memory outside the shares.
   */
  uncommittedBytesMax(owners: number): number {
    return ((1 - WORK_SHARE) * (this.#ports.memoryBytes - this.#ports.fixedBytes())) / owners;
  }

  hasRefusingGroup(channel: string): boolean {
    return this.#holds.readersOf(channel).some(({ refuses }) => refuses);
  }

  /** See `ClusterHealth.shareOfSide`. */
  setShareOfSide(share: number): void {
    this.#fullFrom = share;
  }

  #isFull(backlog: GroupBacklog): boolean {
    // if keys take all the memory, even an empty group has no room
    return backlog.refuses && (this.usedShareOf(backlog) >= this.#fullFrom || this.#bytesMax <= 0);
  }

  /** A group becomes full as soon as its work grows, but has room again only after this call. */
  updateFull(): void {
    const full = [...this.#holds.backlogs].filter((backlog) => this.#isFull(backlog)).map(({ group }) => group);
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

  /** A `refuse` group that has no room for a message of the channel, on this node or on another holder of the channel. */
  fullGroupOf(channel: string, isHolder: (peer: NodeId) => boolean): string | undefined {
    const usedShare = this.#ofRefusing / (this.#ports.memoryBytes - this.#ports.fixedBytes());
    const ofDeadLetters = this.#holds.ofDeadLetters(channel);
    if (ofDeadLetters?.refuses && usedShare > MOVE_SHARE.toDeadLetters) return ofDeadLetters.group;
    const isFull = (group: string): boolean =>
      isRetryChannel(channel)
        ? usedShare > MOVE_SHARE.toJobs
        : this.#full.has(group) || [...this.#fullAtPeers].some(([peer, full]) => full.has(group) && isHolder(peer));
    return this.#holds.readersOf(channel).find(({ refuses, group }) => refuses && isFull(group))?.group;
  }
}
