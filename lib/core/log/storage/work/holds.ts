/**
 * A *hold* tells all nodes from which stamp on a group of workers still needs the messages of its channels, so that
 * retention spares them (wire/peer/holds.ts). This class has the holds of all groups in the cluster, and finds those
 * that apply to a channel. They come from the groups' owners and from the journal, in any order. See
 * docs/design/waiting-work.md.
 */

import { DEAD_LETTER_PREFIX } from '../../../../wire/client/groups.js';
import type { Slot } from '../../../../wire/ids.js';
import type { Hold } from '../../../../wire/peer/holds.js';
import type { ChannelChoice } from '../../../../wire/peer/patterns.js';
import type { Channel } from '../channel.js';
import { type ChannelGroups, GroupBacklog } from './backlog.js';

/**
 * Finds the groups that read a channel. This needs pattern matching, so a higher layer implements it
 * (features/groups/hold-index.ts).
 */
export interface BacklogIndex {
  add(backlog: GroupBacklog): void;
  delete(backlog: GroupBacklog): void;
  find(channel: string): GroupBacklog[];
}

export class Holds {
  readonly #slotOf: (channel: string) => Slot;
  /** By group. It includes recently deleted groups, so that their older holds do not come back. */
  readonly #holds = new Map<string, Hold>();
  /** Keyed by group. Invariant: this map and `#index` both have one backlog for each hold in `#holds` that is not deleted. */
  readonly #backlogs = new Map<string, GroupBacklog>();
  #index: BacklogIndex | null = null;
  /** Channels with the same groups share one object. */
  readonly #shared = new Map<string, ChannelGroups>();
  #epoch = 0;
  #areIncomplete = false;
  #onAdded: ((backlog: GroupBacklog) => void) | null = null;
  #newlyHeldFrom = Number.POSITIVE_INFINITY;
  #hasReclaimed = false;

  constructor(slotOf: (channel: string) => Slot) {
    this.#slotOf = slotOf;
  }

  /** Call it before the first hold arrives. */
  setIndex(index: BacklogIndex): void {
    this.#index = index;
  }

  /** The listener gets each new backlog before retention applies its hold. */
  setOnAdded(listener: (backlog: GroupBacklog) => void): void {
    this.#onAdded = listener;
  }

  get hasGroups(): boolean {
    return this.#backlogs.size > 0;
  }

  /** While holds may be missing, any channel may belong to a group, so none is trimmed. */
  setIncomplete(areIncomplete: boolean): void {
    this.#areIncomplete = areIncomplete;
  }

  /** False if `untrimmedFrom` is infinite for every channel. */
  get mayDelayTrimming(): boolean {
    return this.hasGroups || this.#areIncomplete;
  }

  /** It rises when a group is added or deleted, or changes its mode. */
  get epoch(): number {
    return this.#epoch;
  }

  get byGroup(): ReadonlyMap<string, Hold> {
    return this.#holds;
  }

  get backlogs(): Iterable<GroupBacklog> {
    return this.#backlogs.values();
  }

  merge(other: Hold): void {
    const known = this.#holds.get(other.group);
    const newer = known === undefined || other.version > known.version ? other : known;
    const lostUpTo = Math.max(other.lostUpTo, known?.lostUpTo ?? 0);
    if (newer === known && lostUpTo === known.lostUpTo) return;
    const hold = { ...newer, lostUpTo };
    this.#holds.set(hold.group, hold);
    const hasOtherChannels = known === undefined || !isSameChoice(known.choice, hold.choice);
    if (hasOtherChannels || hold.mode === 'deleted') this.#deleteBacklog(hold.group);
    const isNew = hasOtherChannels || hold.mode !== known.mode;
    if (isNew) {
      this.#epoch++;
      this.#shared.clear();
    }
    if (hold.mode === 'deleted') return;
    const backlog = this.#backlogs.get(hold.group) ?? this.#addBacklog(hold);
    const heldFromBefore = isNew ? Number.POSITIVE_INFINITY : backlog.oldestStamp;
    this.#hasReclaimed ||= backlog.reclaimsDelayed(hold) || (isNew && this.#areIncomplete);
    backlog.setHold(hold);
    if (backlog.oldestStamp < heldFromBefore) this.#newlyHeldFrom = Math.min(this.#newlyHeldFrom, backlog.oldestStamp);
  }

  #addBacklog(hold: Hold): GroupBacklog {
    const backlog = new GroupBacklog(hold);
    this.#backlogs.set(hold.group, backlog);
    this.#index?.add(backlog);
    this.#onAdded?.(backlog);
    return backlog;
  }

  #deleteBacklog(group: string): void {
    const backlog = this.#backlogs.get(group);
    if (backlog !== undefined) this.#index?.delete(backlog);
    this.#backlogs.delete(group);
  }

  forgetDeletedBefore(stamp: number): void {
    for (const { group, mode, version } of this.#holds.values())
      if (mode === 'deleted' && version < stamp) this.#holds.delete(group);
  }

  /** Entries from this stamp on may have come under a hold since the last call; infinity if none have. */
  takeNewlyHeldFrom(): number {
    const stamp = this.#newlyHeldFrom;
    this.#newlyHeldFrom = Number.POSITIVE_INFINITY;
    return stamp;
  }

  /** Whether a hold has come for entries that an earlier one had released, or that were stored without one, since the last call. */
  takeHasReclaimed(): boolean {
    const hasReclaimed = this.#hasReclaimed;
    this.#hasReclaimed = false;
    return hasReclaimed;
  }

  /** The backlogs of the groups that read the channel. */
  find(channel: string): readonly GroupBacklog[] {
    return this.#index?.find(channel) ?? [];
  }

  /** The backlog of the group whose dead-letter channel this is. */
  ofDeadLetters(channel: string): GroupBacklog | undefined {
    if (!channel.startsWith(DEAD_LETTER_PREFIX)) return undefined;
    return this.#backlogs.get(channel.slice(DEAD_LETTER_PREFIX.length));
  }

  /** Like `find`, but the channel caches the result. */
  of(channel: Channel): readonly GroupBacklog[] {
    if (channel.groups?.epoch !== this.#epoch) {
      const backlogs = this.find(channel.name);
      const key = backlogs.map(({ hold }) => hold.group).join();
      channel.groups = this.#shared.get(key) ?? { epoch: this.#epoch, backlogs };
      this.#shared.set(key, channel.groups);
    }
    return channel.groups.backlogs;
  }

  /** The channel's entries from this stamp on are kept for a group; infinity if none are. */
  keptFrom(channel: Channel): number {
    let from = Number.POSITIVE_INFINITY;
    if (!this.hasGroups) return from;
    for (const backlog of this.of(channel)) if (backlog.isKept) from = Math.min(from, neededFrom(backlog, channel));
    return from;
  }

  /**
   * The channel's limits do not apply from this stamp on. It is `keptFrom`, except around a node's failure and while
   * holds may be missing.
   */
  untrimmedFrom(channel: Channel): number {
    let from = this.#areIncomplete ? 0 : Number.POSITIVE_INFINITY;
    for (const backlog of this.of(channel))
      if (backlog.isKept) from = Math.min(from, backlog.untrimmedFrom(channel.slot.number));
    return Math.max(from, channel.clearedStamp);
  }

  /** No entry with a lower stamp is kept for a group. */
  get oldestStamp(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { isKept, oldestStamp } of this.backlogs) if (isKept) oldest = Math.min(oldest, oldestStamp);
    return oldest;
  }

  /**
   * The stamp after which no entry of the chosen channels was lost by forgetting its channel. It is infinite unless a
   * group reads exactly this choice, or the choice is a single channel that a group reads.
   */
  completeAfter(choice: ChannelChoice): number {
    let stamp = Number.POSITIVE_INFINITY;
    const only = choice.isLiteral && choice.names.length === 1 ? choice.names[0]! : null;
    const backlogs =
      only === null ? [...this.backlogs].filter(({ hold }) => isSameChoice(hold.choice, choice)) : this.find(only);
    for (const backlog of backlogs) {
      const from = only === null ? backlog.hold.from : backlog.from(this.#slotOf(only));
      if (backlog.isKept) stamp = Math.min(stamp, Math.max(from - 1, backlog.hold.lostUpTo));
    }
    return stamp;
  }

  /** The channel can no longer report its own gap, so groups that needed its entries must get one for all channels. */
  onChannelForgotten(channel: Channel): void {
    for (const backlog of this.of(channel))
      if (channel.removedStamp >= backlog.from(channel.slot.number))
        this.merge({ ...backlog.hold, lostUpTo: channel.removedStamp });
  }
}

/** The group needs the channel's entries from this stamp on. */
export function neededFrom(backlog: GroupBacklog, channel: Channel): number {
  return Math.max(backlog.from(channel.slot.number), channel.clearedStamp);
}

function isSameChoice(a: ChannelChoice, b: ChannelChoice): boolean {
  const hasSameNames = a.names.length === b.names.length && a.names.every((name) => b.names.includes(name));
  return hasSameNames && a.isLiteral === b.isLiteral;
}
