/** Lets the checkers look into the channels of a node without changing them: which entries it holds, and in which order. */
import type { Channels } from '../../../lib/core/log/channels.js';
import type { Entry } from '../../../lib/wire/entry/entry.js';
import type { LogId } from '../../../lib/wire/ids.js';

/**
 * Retention removed a channel's entries in log `lid` up to number `s`. `left`: how many messages of the channel remain; undefined
 * unless this node owns the channel and removed the entries itself.
 */
export interface Removal {
  readonly channel: string;
  readonly lid: LogId;
  readonly s: number;
  readonly left: number | undefined;
}

export class Inspection {
  readonly #store: Channels['store'];
  /** Log → number of the newest entry that `newEntries` has looked at. */
  readonly #seen = new Map<LogId, number>();
  /** Channel → the stamp up to which everything was removed. A stamp is the place of a message in the channel's order. */
  readonly #removedStamps = new Map<string, number>();
  /** Log and channel → number of the newest removed entry. */
  readonly #removed = new Map<string, number>();

  constructor({ store }: Channels) {
    this.#store = store;
  }

  /** All entries that the node holds. */
  *entries(): Iterable<Entry> {
    for (const { name } of this.#store.channels) yield* this.entriesOf(name);
  }

  /** The entries of one channel, in its order. Their positions are incomplete. */
  *entriesOf(name: string): Iterable<Entry & { readonly isDuplicate: boolean }> {
    const channel = this.#store.channel(name);
    for (let i = 0; i < (channel?.length ?? 0); i++) {
      const entry = this.#store.entries.at(channel!.at(i)!);
      yield { ...entry.toEntry(entry.log, name, ''), isDuplicate: entry.isDuplicate };
    }
  }

  /** Entries stored since the previous call. Call this before each `flush`, which may remove some. */
  *newEntries(): Iterable<Entry> {
    for (const log of this.#store.logs()) {
      for (let s = (this.#seen.get(log.id) ?? 0) + 1; s <= log.end; s++) {
        const address = log.recentAddress(s);
        if (address === undefined || !this.#store.entries.isHeld(address)) continue;
        const entry = this.#store.entries.at(address);
        yield entry.toEntry(log.id, entry.channel, '');
      }
      this.#seen.set(log.id, log.end);
    }
  }

  /** What retention removed since the previous call. */
  *removals(): Iterable<Removal> {
    for (const channel of this.#store.channels) {
      const { name, removedStamp, messages, parts, slot } = channel;
      const hasRemoved = removedStamp > (this.#removedStamps.get(name) ?? 0);
      this.#removedStamps.set(name, removedStamp);
      for (const { log, removedUpTo: s } of parts) {
        const key = `${log.id} ${name}`;
        if (s <= (this.#removed.get(key) ?? 0)) continue;
        this.#removed.set(key, s);
        yield { channel: name, lid: log.id, s, left: hasRemoved && slot.isServed ? messages : undefined };
      }
    }
  }

  /** Channels that this node owns, and how many of their logs have undelivered entries. */
  *ownedChannels(): Iterable<{ readonly channel: string; readonly logsBehind: number }> {
    for (const { name, slot, parts } of this.#store.channels) {
      if (!slot.isServed) continue;
      yield {
        channel: name,
        logsBehind: parts.filter(({ deliveredUpTo, last }) => deliveredUpTo < last).length,
      };
    }
  }
}

/** False for deletions, deleted messages and edits, which history does not list. */
export function isListed({ kind, replaces }: Entry): boolean {
  return kind !== 'deletion' && kind !== 'erased' && replaces === undefined;
}
