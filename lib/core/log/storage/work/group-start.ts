/** Where a group begins. That is one stamp, unless the group had unfinished jobs when it was migrated from 1.0.0. */

import type { Slot } from '../../../../wire/ids.js';
import type { Hold, Inheritance } from '../../../../wire/peer/holds.js';

export interface NamedChannel {
  readonly name: string;
  readonly slot: { readonly number: Slot };
}

type InheritedJob = Inheritance['jobs'][number];

export class GroupStart {
  readonly #from: number;
  /** In the slots up to this one, the entry with the stamp `#from` is not owed. */
  readonly #passedSlot: number;
  readonly #bySlot: ReadonlyMap<Slot, number>;
  readonly #byChannel: ReadonlyMap<string, number>;
  /** By slot and stamp, the oldest first. */
  readonly #jobs = new Map<Slot, Map<number, InheritedJob>>();

  constructor({ from, earlier, details }: Hold) {
    const { stamp = from, rank = -1, slots = earlier, channels = [], jobs = [] } = details?.inheritance ?? {};
    this.#from = stamp;
    this.#passedSlot = rank;
    this.#bySlot = new Map(slots.map((one) => [one.slot, one.from]));
    this.#byChannel = new Map(channels.map((one) => [one.name, one.from]));
    for (const job of jobs.toSorted((a, b) => a.stamp - b.stamp))
      this.#jobs.set(job.slot, (this.#jobs.get(job.slot) ?? new Map()).set(job.stamp, job));
  }

  /** The group is owed no entry of the channel with a lower stamp. */
  oldestIn(channel: NamedChannel): number {
    const from = this.#allFrom(channel);
    if (this.#jobs.size === 0) return from;
    return Math.min(from, this.#jobs.get(channel.slot.number)?.keys().next().value ?? from);
  }

  owes(channel: NamedChannel, stamp: number): boolean {
    return stamp >= this.#allFrom(channel) || this.inheritedJob(channel, stamp) !== undefined;
  }

  inheritedJob({ slot }: NamedChannel, stamp: number): InheritedJob | undefined {
    return this.#jobs.get(slot.number)?.get(stamp);
  }

  #allFrom({ name, slot: { number } }: NamedChannel): number {
    const from = number <= this.#passedSlot ? this.#from + 1 : this.#from;
    if (this.#bySlot.size + this.#byChannel.size === 0) return from;
    return Math.min(from, this.#bySlot.get(number) ?? from, this.#byChannel.get(name) ?? from);
  }
}

export function haveSameStart(before: Hold, after: Hold): boolean {
  if (before.details === undefined || after.details === undefined) return false;
  return before.from === after.from && before.details.inheritance?.stamp === after.details.inheritance?.stamp;
}
