/**
 * Entries that have reached this node after it had closed their stamps, from a node that was away. Readers may be past those stamps,
 * so each such entry gets a new place, after all that is closed. Every node is asked for each page, so this node need not be the owner.
 */
import type { GapReason } from '../../wire/client.js';
import { STAMPS_PER_MS } from '../../wire/entry-bytes.js';
import type { PatternPlace } from '../../wire/pattern-position.js';
import type { PatternItem } from '../../wire/patterns.js';
import type { Channel } from '../channel/channel.js';
import type { ChannelStore } from '../channel/store.js';
import { RANKS, storedItem } from './items.js';
import type { Selection } from './selection.js';

/** Beyond this number, the oldest become one gap for all channels. */
const RECORDS_MAX = 10_000;
const KEPT_MS = 24 * 3_600_000;

interface LateRecord {
  /** The place at which readers get it. */
  readonly place: PatternPlace;
  /** '' for all channels. */
  readonly channel: string;
  /** The place that the entry's own stamp gives it; null if entries are missing, so that readers get a gap. */
  readonly ghost: PatternPlace | null;
}

export class LateEntries {
  readonly #store: ChannelStore;
  #records: LateRecord[] = [];

  constructor(store: ChannelStore) {
    this.#store = store;
  }

  /** `address`: of the late entry; undefined if entries have come that retention had already removed. */
  add(channel: Channel, address: number | undefined, now: number): void {
    const { entries, closed } = this.#store;
    const rank = channel.slot.number;
    // readers have had the message at the place of its retry, if its publisher has sent it again to this node
    const [retry] = address === undefined ? [] : channel.otherEntriesOf(address);
    const ghost = address === undefined ? null : { stamp: entries.stampOf(address), rank };
    if (ghost !== null && entries.at(address!).isDuplicate) return;
    const place =
      retry === undefined
        ? { stamp: closed.take(this.#store.stampAt(now)), rank: rank + RANKS.late }
        : { stamp: entries.stampOf(retry), rank };
    this.#records.push({ place, channel: channel.name, ghost });
    if (this.#records.length < RECORDS_MAX) return;
    const dropped = this.#records.splice(0, RECORDS_MAX / 2);
    const stamp = Math.max(...dropped.map((record) => record.place.stamp));
    this.#records.unshift({ place: { stamp, rank: RANKS.ofAll }, channel: '', ghost: null });
  }

  /** The items with stamps above `after` and up to `upTo`, and the ghosts of all that follow `after`. */
  between(selection: Selection, after: number, upTo: number): { items: PatternItem[]; ghosts: PatternPlace[] } {
    const records = this.#records.filter(
      ({ place, channel }) => place.stamp > after && (channel === '' || selection.includes(channel)),
    );
    return {
      items: records.filter(({ place }) => place.stamp <= upTo).flatMap((record) => this.#itemOf(record) ?? []),
      ghosts: records.flatMap(({ ghost }) => ghost ?? []),
    };
  }

  #itemOf({ place, channel: name, ghost }: LateRecord): PatternItem | null {
    const store = this.#store;
    const channel = store.channel(name);
    const [address] =
      channel === undefined || ghost === null ? [] : store.entries.between(channel, ghost.stamp, ghost.stamp);
    if (address !== undefined) return storedItem(store, channel!, address, place);
    // the owner has the retry, or reports a gap for it
    if (place.rank < RANKS.late) return null;
    const gap: GapReason = channel?.removalReason ?? 'size';
    return { ...place, channel: name, gap };
  }

  forgetOld(now: number): void {
    const oldest = this.#store.stampAt(now) - KEPT_MS * STAMPS_PER_MS;
    if ((this.#records[0]?.place.stamp ?? oldest) < oldest)
      this.#records = this.#records.filter(({ place }) => place.stamp >= oldest);
  }
}
