/**
 * A *hold* tells all nodes that a group of workers exists, so that retention spares its jobs (wire/peer/holds.ts). This
 * class has the holds of all groups in the cluster, and finds those that apply to a channel. They come from peers and
 * from the journal, in any order. See docs/design/waiting-work.md.
 */

import { LIMITS } from '../../../../base/limits.js';
import { DEAD_LETTER_PREFIX } from '../../../../wire/client/groups.js';
import type { Hold } from '../../../../wire/peer/holds.js';
import { type ChannelGroups, GroupBacklog, refusesWhenFull } from './backlog.js';
import { groupOfRetryChannel, isRetryChannel } from './group-channels.js';
import { haveSameStart } from './group-start.js';
import { keyOfChoice, mergeHolds, oldestStampOf } from './hold-merge.js';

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
  /** By group. It includes deleted groups, so that their older holds do not come back. */
  readonly #holds = new Map<string, Hold>();
  /** Keyed by group. Invariant: this map and `#index` both have one backlog for each hold in `#holds` that is not deleted. */
  readonly #backlogs = new Map<string, GroupBacklog>();
  #index: BacklogIndex | null = null;
  /** Channels with the same groups share one object. */
  readonly #shared = new Map<string, ChannelGroups>();
  /** The backlogs whose queues have to be checked, including those of deleted groups. */
  readonly #changed = new Set<GroupBacklog>();
  readonly #onMerged: (hold: Hold) => void;
  #epoch = 0;
  #areIncomplete = false;
  #hasReclaimed = false;

  constructor(onMerged: (hold: Hold) => void = () => {}) {
    this.#onMerged = onMerged;
  }

  /** Call it before the first hold arrives. */
  setIndex(index: BacklogIndex): void {
    this.#index = index;
  }

  get hasGroups(): boolean {
    return this.#backlogs.size > 0;
  }

  /** Holds may be missing, so any channel may belong to a group. */
  get areIncomplete(): boolean {
    return this.#areIncomplete;
  }

  setIncomplete(areIncomplete: boolean): void {
    this.#areIncomplete = areIncomplete;
  }

  /** It rises when a group is added or deleted, or changes its beginning or its `whenFull`. */
  get epoch(): number {
    return this.#epoch;
  }

  get byGroup(): ReadonlyMap<string, Hold> {
    return this.#holds;
  }

  get backlogs(): Iterable<GroupBacklog> {
    return this.#backlogs.values();
  }

  backlogOf(group: string): GroupBacklog | undefined {
    return this.#backlogs.get(group);
  }

  /** Returns the hold that applies now. */
  merge(other: Hold): Hold {
    const known = this.#holds.get(other.group);
    const hold = known === undefined ? other : mergeHolds(known, other);
    if (hold === known) return hold;
    this.#holds.set(hold.group, hold);
    this.#onMerged(hold);
    const backlog = this.#backlogs.get(hold.group);
    if (backlog !== undefined && isSameGroup(backlog.hold, hold)) this.#update(backlog, hold);
    else this.#replace(backlog, hold);
    return hold;
  }

  #update(backlog: GroupBacklog, hold: Hold): void {
    const before = backlog.hold;
    if (haveSameStart(before, hold) && refusesWhenFull(hold) === backlog.refuses) return backlog.setHold(hold);
    this.#hasReclaimed ||= this.#areIncomplete || oldestStampOf(hold) < oldestStampOf(before);
    backlog.setHold(hold, this.#nextEpoch());
    this.#changed.add(backlog);
  }

  #replace(old: GroupBacklog | undefined, hold: Hold): void {
    const epoch = this.#nextEpoch();
    if (old !== undefined) {
      this.#index?.delete(old);
      this.#backlogs.delete(hold.group);
      this.#changed.add(old);
    }
    if (hold.mode === 'deleted') return this.#forgetOldestDeletion();
    const backlog = new GroupBacklog(hold, epoch);
    this.#backlogs.set(hold.group, backlog);
    this.#index?.add(backlog);
    this.#changed.add(backlog);
    this.#hasReclaimed ||= this.#areIncomplete;
  }

  #nextEpoch(): number {
    this.#shared.clear();
    return ++this.#epoch;
  }

  /** The deletion of a migrated group stays, or its ledger would be migrated again. */
  #forgetOldestDeletion(): void {
    if (this.#holds.size - this.#backlogs.size <= LIMITS.groupsMax) return;
    const deleted = [...this.#holds.values()].filter(({ mode, details }) => mode === 'deleted' && !details?.isMigrated);
    if (deleted.length > LIMITS.groupsMax) this.#holds.delete(deleted.reduce(olderOf).group);
  }

  /** This node has appended one. */
  countDeadLetter(backlog: GroupBacklog): void {
    const { details } = backlog.hold;
    if (details === undefined) return;
    backlog.setHold({ ...backlog.hold, details: { ...details, deadLetters: details.deadLetters + 1 } });
    this.#holds.set(backlog.group, backlog.hold);
  }

  get hasChanged(): boolean {
    return this.#changed.size > 0;
  }

  /** Removes and returns a backlog whose queues have to be checked. */
  takeChanged(): GroupBacklog | undefined {
    const [backlog] = this.#changed;
    if (backlog !== undefined) this.#changed.delete(backlog);
    return backlog;
  }

  /** Whether a hold has come for entries that were stored without one, since the last call. */
  takeHasReclaimed(): boolean {
    const hasReclaimed = this.#hasReclaimed;
    this.#hasReclaimed = false;
    return hasReclaimed;
  }

  /** The backlogs of the groups that get the channel's messages as jobs. */
  readersOf(channel: string): GroupBacklog[] {
    if (!isRetryChannel(channel)) return this.#index?.find(channel) ?? [];
    const backlog = this.#backlogs.get(groupOfRetryChannel(channel));
    return backlog === undefined ? [] : [backlog];
  }

  /** The backlog of the group whose dead-letter channel this is. */
  ofDeadLetters(channel: string): GroupBacklog | undefined {
    if (!channel.startsWith(DEAD_LETTER_PREFIX)) return undefined;
    return this.#backlogs.get(channel.slice(DEAD_LETTER_PREFIX.length));
  }

  groupsOf(channel: string): ChannelGroups {
    const backlogs = this.readersOf(channel).concat(this.ofDeadLetters(channel) ?? []);
    const key = backlogs.length === 1 ? backlogs[0]!.group : backlogs.map(({ group }) => group).join();
    const groups = this.#shared.get(key) ?? { epoch: this.#epoch, backlogs };
    this.#shared.set(key, groups);
    return groups;
  }
}

/** Whether the progress of the one applies to the other. */
function isSameGroup(known: Hold, hold: Hold): boolean {
  return hold.mode !== 'deleted' && keyOfChoice(known.choice) === keyOfChoice(hold.choice);
}

function olderOf(a: Hold, b: Hold): Hold {
  return b.version < a.version ? b : a;
}
