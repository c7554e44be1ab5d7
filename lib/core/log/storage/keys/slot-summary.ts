/**
 * A node cannot remember forever what was deleted. So a copy that has missed something which the sender has forgotten
 * since gets a summary of the slot: how far the sender has received each log, and what it still holds (the survivors).
 * The copy removes every entry that the sender has received but no longer holds. This is how an observed-remove set
 * does without tombstones (Bieniusa et al. 2012).
 *
 * For example, a copy has a key's value from entry 7 of a log. If the sender has received that log up to 20, and holds
 * neither entry 7 nor a value for the key, the key must have been removed.
 */
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { LogId } from '../../../../wire/ids.js';
import type { SeenLog, SummaryPart, Survivor } from '../../../../wire/peer/push.js';
import { hashOfId } from '../../../runtime/memory/known-ids.js';
import { firstIndex } from '../../../runtime/memory/sorted-list.js';
import { keptNameOf } from './keys.js';

/** The name of a channel in a slot summary, or with `key` that of one of its keys. */
export function summaryName(channel: string, key = ''): number {
  return hashOfId(/* channel */ '', /* user */ '', `${channel}\n${key}`);
}

/** Two arrays that are sorted by name, because a map would allocate two objects for each survivor. */
class Survivors {
  readonly #names: number[] = [];
  readonly #stamps: number[] = [];

  constructor(survivors: readonly Survivor[]) {
    for (const [name, stamp] of survivors.toSorted((a, b) => a[0] - b[0])) {
      this.#names.push(name);
      this.#stamps.push(stamp);
    }
  }

  has(name: number): boolean {
    return this.stampOf(name) !== undefined;
  }

  stampOf(name: number): number | undefined {
    const index = firstIndex(this.#names, (other) => other >= name);
    return this.#names[index] === name ? this.#stamps[index] : undefined;
  }
}

export class SlotSummary {
  readonly receivedAt: number;
  readonly #logs: ReadonlyMap<LogId, SeenLog>;
  readonly #unlistedUpTo: number;
  readonly #survivors: Survivors;

  constructor({ logs, unlistedUpTo }: SummaryPart, survivors: readonly Survivor[], now: number) {
    this.receivedAt = now;
    this.#logs = new Map(logs.map((log) => [log.id, log]));
    this.#unlistedUpTo = unlistedUpTo;
    this.#survivors = new Survivors(survivors);
  }

  get logs(): Iterable<SeenLog> {
    return this.#logs.values();
  }

  /** The stamp of the oldest entry that the sender holds of the channel; infinity if it holds none. */
  heldFrom(channel: string): number {
    return this.#survivors.stampOf(summaryName(channel)) ?? Number.POSITIVE_INFINITY;
  }

  /** The sender has had the entry in its channel, and has removed it from there. Passing `logId` and `channel` saves decoding them. */
  isRemoved(entry: EntryReader, logId = entry.log, channel = entry.channel): boolean {
    const log = this.#logs.get(logId);
    const wasSeen = log === undefined ? entry.stamp <= this.#unlistedUpTo : entry.s <= log.end;
    return wasSeen && entry.stamp < this.heldFrom(channel);
  }

  /** The sender has removed the entry, and keeps nothing for its key either. */
  isGone(entry: EntryReader): boolean {
    const key = keptNameOf(entry);
    return this.isRemoved(entry) && (key === undefined || !this.#survivors.has(summaryName(entry.channel, key)));
  }
}
