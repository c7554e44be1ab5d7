/**
 * On the owner: entries that arrive from a returning node after this node has closed their stamps, that is, has promised readers that no
 * more entries come up to there. So each entry gets a new, later place (position in the pattern's order). All owners are asked for each
 * page, so this also works for slots that this node only copies.
 */

import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';
import type { Copies } from '../../log/replication/copies.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { ALL_CHANNELS, fieldsOf, RANKS, slotOfPlace, storedItem } from './items.js';
import type { PatternNotes } from './notes.js';
import type { Selection } from './selection.js';

/** Beyond this number, the oldest become one gap for all channels. */
const RECORDS_MAX = 10_000;

interface LateRecord {
  /** The place at which readers get the entry. */
  readonly place: PatternPlace;
  readonly channel: string;
  /** The place that the entry's own stamp gives it; null if entries are missing, so that readers get a gap. */
  readonly supersededPlace: PatternPlace | null;
}

export class LateEntries {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #notes: PatternNotes;
  #records: LateRecord[] = [];

  constructor(store: ChannelStore, copies: Copies, notes: PatternNotes) {
    this.#notes = notes;
    this.#store = store;
    this.#copies = copies;
  }

  /** `address` is that of the late entry. It is undefined if retention had removed the late entries before they could arrive. */
  add(channel: Channel, address: number | undefined, now: number): void {
    const { entries, closed } = this.#store;
    const rank = channel.slot.number;
    const supersededPlace = address === undefined ? null : { stamp: entries.stampOf(address), rank };
    // readers have the original of a duplicate, unless they changed sides during a partition, and then they get a gap
    if (address !== undefined && entries.at(address).isDuplicate) return;
    // if the publisher has retried the message at this node, readers have already received it at the retry's place
    const others = address === undefined ? [] : channel.otherEntriesOf(address);
    const retry = others.find((other) => entries.stampOf(other) > supersededPlace!.stamp);
    const isInTime = supersededPlace !== null && supersededPlace.stamp > closed.of(rank);
    if (isInTime && retry === undefined) return;
    const place =
      retry === undefined
        ? { stamp: closed.take(this.#store.stampAt(now)), rank: rank + RANKS.late }
        : { stamp: entries.stampOf(retry), rank };
    this.#records.push({ place, channel: channel.name, supersededPlace });
    this.#notes.onLate(place.stamp);
    if (this.#records.length < RECORDS_MAX) return;
    const dropped = this.#records.splice(0, RECORDS_MAX / 2);
    const stamp = Math.max(...dropped.map((record) => record.place.stamp));
    this.#records.unshift({ place: { stamp, rank: RANKS.ofAll }, channel: ALL_CHANNELS, supersededPlace: null });
  }

  /** The items with stamps above `after` and up to `upTo`, and the superseded places of all that follow `after`. */
  between(
    selection: Selection,
    after: number,
    upTo: number,
  ): { items: PatternItem[]; supersededPlaces: PatternPlace[] } {
    const records = this.#records
      .filter(({ place, channel }) => place.stamp > after && (channel === ALL_CHANNELS || selection.includes(channel)))
      // a node that no longer holds the slot receives no deletions, so it can only report a gap
      .map((record) => (this.#isHolderOf(record) ? record : { ...record, supersededPlace: null }));
    return {
      items: records.filter(({ place }) => place.stamp <= upTo).flatMap((record) => this.#itemsOf(record)),
      supersededPlaces: records.flatMap(({ supersededPlace }) => supersededPlace ?? []),
    };
  }

  #isHolderOf({ place }: LateRecord): boolean {
    return this.#copies.isHolder(this.#copies.self.id, slotOfPlace(place));
  }

  #itemsOf({ place, channel: name, supersededPlace }: LateRecord): PatternItem[] {
    const store = this.#store;
    const channel = store.channel(name);
    const isRetry = place.rank < RANKS.late;
    const [address] =
      channel && supersededPlace ? store.entries.between(channel, supersededPlace.stamp, supersededPlace.stamp) : [];
    // if a retry has been removed, the channel's owner reports the gap
    if (address === undefined)
      return isRetry ? [] : [gapItem(place.stamp, place.rank, name, channel?.removalReason ?? 'size')];
    const item = storedItem(store, channel!, address, place);
    if (item === null) return [];
    if (isRetry || !fieldsOf(item)!.isDeletion) return [item];
    // a reader would apply a late deletion to the newer messages that it has, so it gets a gap first
    return [gapItem(place.stamp, slotOfPlace(place) + RANKS.notStored, name, 'reset'), item];
  }

  trimBefore(oldest: number): void {
    if (this.#records.length > 0 && this.#records[0]!.place.stamp < oldest)
      this.#records = this.#records.filter(({ place }) => place.stamp >= oldest);
  }
}
