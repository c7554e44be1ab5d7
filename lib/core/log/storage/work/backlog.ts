/** What a node knows of one group: its hold, what it has done in the slots that are held here, and what is left. */

import { DEAD_LETTER_PREFIX } from '../../../../wire/client/groups.js';
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { Slot } from '../../../../wire/ids.js';
import type { Hold } from '../../../../wire/peer/holds.js';
import { hash32 } from '../../../../wire/slot.js';
import type { SlotLog } from '../log.js';
import { addRange, type DoneRanges, includes, NOTHING_DONE } from './done-ranges.js';
import { GroupStart, haveSameStart, type NamedChannel } from './group-start.js';
import { keyOfChoice } from './hold-merge.js';

export class GroupBacklog {
  readonly group: string;
  readonly choiceHash: number;
  readonly deadLetterChannel: string;
  /** See `slotsOf` in slot-work.ts. */
  readonly slots = new Map<Slot, object>();
  readonly #done = new Map<SlotLog, number[]>();
  #hold: Hold;
  #start: GroupStart;
  /** The `Holds.epoch` at which the group's beginning or its `whenFull` last changed. */
  #changedAt: number;
  #indexedAt = 0;
  #bytes = 0;
  #lost = 0;
  #droppedDeadLetters = 0;

  constructor(hold: Hold, epoch: number) {
    this.group = hold.group;
    this.choiceHash = hash32(keyOfChoice(hold.choice));
    this.deadLetterChannel = DEAD_LETTER_PREFIX + hold.group;
    this.#hold = hold;
    this.#start = new GroupStart(hold);
    this.#changedAt = epoch;
  }

  get hold(): Hold {
    return this.#hold;
  }

  get start(): GroupStart {
    return this.#start;
  }

  /** Pass `epoch` if the queues of the group have to be checked again. */
  setHold(hold: Hold, epoch = this.#changedAt): void {
    if (!haveSameStart(this.#hold, hold)) this.#start = new GroupStart(hold);
    this.#hold = hold;
    this.#changedAt = epoch;
  }

  get changedAt(): number {
    return this.#changedAt;
  }

  /** Every channel with work has its queue. Until then, a queue is only created when its channel is used. */
  get isIndexed(): boolean {
    return this.#indexedAt === this.#changedAt;
  }

  onIndexed(changedAt: number): void {
    this.#indexedAt = changedAt;
  }

  get refuses(): boolean {
    return refusesWhenFull(this.#hold);
  }

  /** Whether retention has to spare the entry for this group, which reads the channel or has its dead letters there. */
  needs(channel: NamedChannel & { readonly clearedStamp: number }, log: SlotLog, entry: EntryReader): boolean {
    const { stamp } = entry;
    if (stamp < channel.clearedStamp) return false;
    if (channel.name === this.deadLetterChannel) return entry.isMessage;
    return stamp >= this.#start.oldestIn(channel) && !this.isDone(log, entry.s);
  }

  // progress

  doneIn(log: SlotLog): DoneRanges {
    return this.#done.get(log) ?? NOTHING_DONE;
  }

  isDone(log: SlotLog, first: number, last = first): boolean {
    return includes(this.doneIn(log), first, last);
  }

  addDone(log: SlotLog, first: number, last: number): void {
    const ranges = this.#done.get(log);
    if (ranges === undefined) this.#done.set(log, [first, last]);
    else addRange(ranges, first, last);
  }

  forgetLog(log: SlotLog): void {
    this.#done.delete(log);
  }

  get logCount(): number {
    return this.#done.size;
  }

  // figures

  /** The memory that the group's jobs and dead letters take on this node. */
  get bytes(): number {
    return this.#bytes;
  }

  addBytes(bytes: number): void {
    this.#bytes += bytes;
  }

  /** The jobs that this process has removed from slots that it serves, or has taken over since. */
  get lost(): number {
    return this.#lost;
  }

  addLost(count: number): void {
    this.#lost += count;
  }

  /** The group's dead letters that this process has removed while it served their channel. */
  get droppedDeadLetters(): number {
    return this.#droppedDeadLetters;
  }

  onDeadLetterDropped(): void {
    this.#droppedDeadLetters++;
  }
}

/** A hold of 1.0.0 cannot show whether `drop` was chosen, so it loses nothing until it is migrated. */
export function refusesWhenFull({ details }: Hold): boolean {
  return details?.settings.drops?.value !== 1;
}

/** The backlogs of the groups that need entries of a channel. It is valid while `Holds.epoch` is the same. */
export interface ChannelGroups {
  readonly epoch: number;
  readonly backlogs: readonly GroupBacklog[];
}
