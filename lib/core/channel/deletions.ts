/** Erases the data of deleted messages. A deletion is an entry too. docs/design/channels.md explains why a deleted message cannot come back. */
import { messageIdOf } from '../../wire/entry.js';
import type { EntryReader } from '../../wire/entry-bytes.js';
import type { Channel } from './channel.js';
import type { Deduplicator } from './deduplicator.js';
import type { Entries } from './entries.js';

export class Deletions {
  readonly #entries: Entries;
  readonly #deduplicator: Deduplicator;
  #erased = 0;

  constructor(entries: Entries, deduplicator: Deduplicator) {
    this.#deduplicator = deduplicator;
    this.#entries = entries;
  }

  /** Number of entries whose data this process has erased. */
  get erased(): number {
    return this.#erased;
  }

  /** Handles a new entry, which may be a deletion, or a message whose deletion arrived before it. */
  onEntry(channel: Channel, address: number, askedAt: number): void {
    const entry = this.#entries.at(address);
    if (!entry.isDeletion) return this.#eraseIfDeleted(channel, address);
    const { stamp } = entry;
    const id = idToDelete(entry);
    if (id === undefined) return;
    channel.addDeletion({ stamp, id, askedAt });
    if (id === null) this.#deduplicator.freeIds(channel, stamp);
    for (let i = 0; i < channel.length; i++) this.#eraseIfDeleted(channel, channel.at(i)!);
  }

  #eraseIfDeleted(channel: Channel, address: number): void {
    const entry = this.#entries.at(address);
    if (entry.isErased || entry.isDeletion) return;
    const id = messageIdOf(entry);
    const isDeleted = channel.deletions.some(
      (deletion) => entry.stamp < deletion.stamp && (deletion.id === null || deletion.id === id),
    );
    // a message that its publisher sent again to other owners is stored in several logs; deleting one entry deletes all
    const others = channel.otherEntriesOf(address);
    if (!isDeleted && !others.some((other) => this.#entries.at(other).isErased)) return;
    // `entry` is no longer valid, because `at` always returns the same object
    this.#entries.at(address).erase();
    channel.onErased(this.#entries.at(address));
    this.#erased++;
    for (const other of others) this.#eraseIfDeleted(channel, other);
  }
}

/** The id of the message to delete, or null for all messages; undefined if a faulty node wrote something else. */
function idToDelete({ data }: EntryReader): string | null | undefined {
  try {
    const id: unknown = JSON.parse(data as string);
    return id === null || typeof id === 'string' ? id : undefined;
  } catch {
    return undefined;
  }
}
