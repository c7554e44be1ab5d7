/**
 * A node cannot remember forever what was deleted. So a copy that has missed something which the sender has forgotten since gets
 * a summary of the slot: how far the sender has had each log, and what it still has. Whatever the copy holds that the sender has
 * had, and has no more, is gone. This is how an observed-remove set does without tombstones (Bieniusa et al. 2012).
 */
import type { EntryReader } from '../../../../wire/entry/entry-reader.js';
import type { LogId } from '../../../../wire/ids.js';
import type { SeenLog, SummaryPart, Survivor } from '../../../../wire/peer/push.js';
import { hashOfId } from '../../../runtime/memory/known-ids.js';
import { keptNameOf } from './keys.js';

/** The name of a channel in a slot summary, or with `key` that of one of its keys. */
export function summaryName(channel: string, key = ''): number {
  return hashOfId('', '', `${channel}\n${key}`);
}

export class SlotSummary {
  readonly receivedAt: number;
  readonly #logs: ReadonlyMap<LogId, SeenLog>;
  readonly #unlistedUpTo: number;
  readonly #survivors: ReadonlyMap<number, number>;

  constructor({ logs, unlistedUpTo }: SummaryPart, survivors: readonly Survivor[], now: number) {
    this.receivedAt = now;
    this.#logs = new Map(logs.map((log) => [log.id, log]));
    this.#unlistedUpTo = unlistedUpTo;
    this.#survivors = new Map(survivors);
  }

  get logs(): Iterable<SeenLog> {
    return this.#logs.values();
  }

  /** The stamp of the oldest entry that the sender holds of the channel; infinity if it holds none. */
  heldFrom(channel: string): number {
    return this.#survivors.get(summaryName(channel)) ?? Number.POSITIVE_INFINITY;
  }

  /** The sender has had the entry in its channel, and has removed it from there. */
  isRemoved(entry: EntryReader): boolean {
    const log = this.#logs.get(entry.log);
    const wasSeen = log === undefined ? entry.stamp <= this.#unlistedUpTo : entry.s <= log.end;
    return wasSeen && entry.stamp < this.heldFrom(entry.channel);
  }

  /** The sender has removed the entry, and keeps nothing for its key either. */
  isGone(entry: EntryReader): boolean {
    const key = keptNameOf(entry);
    return this.isRemoved(entry) && (key === undefined || !this.#survivors.has(summaryName(entry.channel, key)));
  }
}
