/**
 * On the owner: handles *late entries*, which arrive from a returning node after this node has closed their stamps
 * (closer.ts). Some readers have already passed such an entry's original (`own`) place, so the entry gets a second,
 * later place for them. late-places.ts has an example.
 *
 * Every page is requested from all owners, so this node can also serve the late entries of slots for which it is only a
 * copy. A `placed` note lets any later owner of the slot serve them too.
 */

import type { NodeId } from '../../../wire/ids.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { LatePlace } from '../../../wire/peer/patterns.js';
import type { PatternPlace } from '../../../wire/position/pattern-position.js';
import { hashText } from '../../cluster/membership/hash.js';
import { type FaultNote, nameOf } from '../../log/faults/notes.js';
import type { SharedNotes } from '../../log/faults/shared-notes.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelStore } from '../../log/storage/store.js';
import { fieldsOf, RANKS, slotOfPlace, storedItem } from './items.js';
import type { NoteParts } from './parts.js';
import type { PatternRequests } from './requests.js';
import type { Selection } from './selection.js';

/** All owners together write about this many `placed` notes. */
const NOTES_MAX = 400;
/** Beyond this number, the oldest become one gap for all channels. */
const RECORDS_MAX = 10_000;
/**
 * Losses in a channel within this time share one gap. That is safe because a failover takes far longer, so no reader
 * can pass the gap without asking this node.
 */
const SAME_GAP_MS = 100;

interface LateRecord extends Omit<LatePlace, 'own'> {
  /** Null if entries are missing, so that all readers get a gap. */
  readonly own: PatternPlace | null;
  /** The channel's name. A record made from a note has only the name's hash until this node finds the channel. */
  channel: string | number;
  /** Who wrote the record's note: no process (`private`), this process (`shared`), or another process (`adopted`). */
  readonly origin: 'private' | 'shared' | 'adopted';
}

const hashOf = (channel: string): number => hashText(channel, 0) >>> 0;

export class LateEntries {
  readonly #parts: NoteParts;
  readonly #store: ChannelStore;
  readonly #requests: PatternRequests;
  readonly #notes: SharedNotes;
  #records: LateRecord[] = [];
  /** The records that have a note, keyed by the note's name. */
  readonly #noted = new Map<string, LateRecord>();
  #sharedCount = 0;
  /** The channels that have got a gap since the last read. They need no further gap before `until` (see `SAME_GAP_MS`). */
  #newGaps = { until: 0, channels: new Set<string>() };
  /**
   * Entries that may be late. They arrived after a restart, before this node knew for which slots its previous process
   * had closed stamps.
   */
  readonly #undecided: { readonly channel: Channel; readonly stamp: number }[] = [];

  constructor(parts: NoteParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#store = parts.channels.store;
    this.#requests = requests;
    this.#notes = parts.notes;
  }

  /**
   * `address` is that of the late entry. It is undefined if retention had removed the late entries before they could arrive.
   * `isPassed` says that another node has closed its stamp.
   */
  add(channel: Channel, address: number | undefined, { isPassed = false } = {}): void {
    const { entries, closed } = this.#store;
    const rank = channel.slot.number;
    const own = address === undefined ? null : { stamp: entries.stampOf(address), rank };
    if (closed.isAssumed) return this.#decideLater(channel, own?.stamp ?? 0);
    if (own === null && !this.#needsGap(channel.name)) return;
    // readers have the original of a duplicate, unless they changed sides during a partition, and then they get a gap
    if (address !== undefined && entries.at(address).isDuplicate) return;
    // if the publisher has retried the message at this node, readers have already received it at the retry's place
    const others = address === undefined ? [] : channel.otherEntriesOf(address);
    const retry = others.find((other) => entries.stampOf(other) > own!.stamp);
    const isInTime = !isPassed && own !== null && own.stamp > closed.of(rank);
    if (isInTime && retry === undefined) return;
    const knownAt = this.#store.stamps.takeLater(this.#parts.slices.now);
    const place =
      retry === undefined ? { stamp: knownAt, rank: rank + RANKS.late } : { stamp: entries.stampOf(retry), rank };
    const record = { own, place, knownAt, channel: channel.name };
    if (!this.#canShare(record)) return this.#addPrivate({ ...record, origin: 'private' });
    const note: FaultNote = {
      kind: 'placed',
      slot: rank,
      channelHash: hashOf(channel.name),
      ownStamp: own?.stamp ?? 0,
      laterStamp: place.stamp,
    };
    this.#noted.set(nameOf(note), { ...record, origin: 'shared' });
    this.#sharedCount++;
    this.#notes.raise(note, knownAt);
  }

  /**
   * Call it when this node has closed its first stamp after a merge (log/storage/lone-period.ts). Each side places the
   * other's entries as it receives them, so this handles the slots of which it receives none.
   */
  onMerged(closedBy: (id: NodeId) => number): void {
    const { placement } = this.#parts;
    const { lone, slots, entries } = this.#store;
    const owners = this.#requests.owners().length;
    this.#notes.addGapIfNeeded({ type: 'merged-cluster', hadReaders: lone.hasReaders, owners });
    const before = placement.tableWithoutSelf();
    let count = 0;
    for (const slot of slots) {
      const formerOwner = before.ownerOf(slot.number);
      if (formerOwner === undefined || placement.table.holdersOf(slot.number).includes(formerOwner)) continue;
      const logs = slot.logs.filter(({ isOwn }) => isOwn);
      for (const channel of logs.length === 0 ? [] : [...slot.channels])
        for (const address of entries.between(channel, 0, closedBy(formerOwner))) {
          if (!logs.some(({ id }) => entries.at(address).isOfLog(id))) continue;
          if (++count >= RECORDS_MAX) return void this.#notes.addGapIfNeeded({ type: 'too-many-late', upTo: 'now' });
          this.add(channel, address, { isPassed: true });
        }
    }
  }

  #needsGap(channel: string): boolean {
    const { now } = this.#parts.slices;
    if (now >= this.#newGaps.until) this.#newGaps = { until: now + SAME_GAP_MS, channels: new Set() };
    if (this.#newGaps.channels.has(channel)) return false;
    this.#newGaps.channels.add(channel);
    return true;
  }

  #decideLater(channel: Channel, stamp: number): void {
    if (this.#undecided.length < RECORDS_MAX) this.#undecided.push({ channel, stamp });
    else this.#notes.addGapIfNeeded({ type: 'too-many-late', upTo: 'now' });
  }

  placeUndecided(): void {
    const { entries, closed } = this.#store;
    for (const { channel, stamp } of this.#undecided.splice(0))
      if (closed.of(channel.slot.number) > 0) this.add(channel, [...entries.between(channel, stamp, stamp)][0]);
  }

  #canShare({ own, place }: Pick<LateRecord, 'own' | 'place'>): boolean {
    const { self, health, slices } = this.#parts;
    const owners = this.#requests.owners();
    if (this.#noted.size >= NOTES_MAX || this.#sharedCount >= NOTES_MAX / owners.length) return false;
    // until the note has reached the slot's owner, readers must get the entry from this node
    const isAsked = owners.includes(self) && health.lease.isValid(slices.now);
    return own === null || (isAsked && this.#isHolderOf(place));
  }

  #addPrivate(record: LateRecord): void {
    this.#records.push(record);
    const { id: node, generation } = this.#parts.channels.copies.self;
    this.#notes.raise({ kind: 'late', node, generation }, record.place.stamp);
    if (this.#records.length < RECORDS_MAX) return;
    const upTo = Math.max(...this.#records.splice(0, RECORDS_MAX / 2).map(({ place }) => place.stamp));
    this.#notes.addGapIfNeeded({ type: 'too-many-late', upTo });
  }

  /** Call it when notes have come from a peer or from the journal. */
  adoptNotes(): void {
    for (const note of this.#notes.ofKind('placed')) {
      const name = nameOf(note);
      if (this.#noted.has(name)) continue;
      const { slot: rank, channelHash: channel, ownStamp, laterStamp: stamp, stamp: knownAt } = note;
      if (rank >= this.#store.options.slots || ownStamp >= stamp || stamp > knownAt) continue;
      const place = { stamp, rank: stamp === knownAt ? rank + RANKS.late : rank };
      const own = ownStamp === 0 ? null : { stamp: ownStamp, rank };
      this.#noted.set(name, { own, place, knownAt, channel, origin: 'adopted' });
    }
  }

  /** Whether any node has learned of a late entry after this stamp. */
  hasAnyAfter(after: number): boolean {
    return Math.max(this.#notes.latest('placed'), this.#notes.latest('late')) > after;
  }

  /** This node is about to close a stamp for a reader. */
  onRead(): void {
    const { membership } = this.#parts;
    this.#newGaps.until = 0;
    for (const { node, generation, stamp } of this.#notes.ofKind('late')) {
      const isOwner = membership.get(node)?.record.generation === generation && this.#requests.owners().includes(node);
      this.#notes.addGapIfNeeded({ type: 'private-places', upTo: stamp, isOwner });
    }
  }

  /** Returns the items with stamps in (`after`, `upTo`], and the places of all late entries that became known later than `after`. */
  between(selection: Selection, after: number, upTo: number): { items: PatternItem[]; places: LatePlace[] } {
    const items: PatternItem[] = [];
    const places: LatePlace[] = [];
    const isInPage = ({ stamp }: PatternPlace): boolean => stamp > after && stamp <= upTo;
    for (const records of [this.#records, this.#noted.values()]) {
      for (const record of records) {
        const { place, knownAt } = record;
        const name = knownAt > after ? this.#channelIfServed(record) : undefined;
        if (name === undefined || !selection.includes(name)) continue;
        // a node that no longer holds the slot receives no deletions, so it can only report a gap
        const own = this.#isHolderOf(place) ? record.own : null;
        if (own !== null) places.push({ own, place, knownAt });
        if (own !== null && isInPage(own)) items.push(...this.#itemsAt(own, name, own));
        if (isInPage(place)) items.push(...this.#itemsAt(place, name, own));
      }
    }
    return { items, places };
  }

  /** The name of the record's channel; undefined if this node leaves the record to the slot's owner. */
  #channelIfServed(record: LateRecord): string | undefined {
    const { channel, own, place, origin } = record;
    const slot = slotOfPlace(place);
    if (origin === 'shared' && own !== null && !this.#isHolderOf(place)) return undefined;
    if (origin === 'adopted' && !this.#parts.channels.serves(slot)) return undefined;
    if (typeof channel === 'string') return channel;
    const found = [...(this.#store.findSlot(slot)?.channels ?? [])].find(({ name }) => hashOf(name) === channel);
    if (found !== undefined) record.channel = found.name;
    return found?.name;
  }

  #isHolderOf(place: PatternPlace): boolean {
    return this.#parts.channels.copies.isHolder(this.#parts.self, slotOfPlace(place));
  }

  #itemsAt(place: PatternPlace, name: string, own: PatternPlace | null): PatternItem[] {
    const store = this.#store;
    const channel = store.channel(name);
    const isInHistory = place.rank < RANKS.late;
    const [address] = channel && own ? store.entries.between(channel, own.stamp, own.stamp) : [];
    if (address === undefined) {
      // a gap at a place in the history is reported by the channel's owner
      if (isInHistory) return [];
      const isRemoved = channel !== undefined && channel.removedStamp >= (own?.stamp ?? 1);
      return [gapItem(place.stamp, place.rank, name, isRemoved ? channel.removalReason : 'unknown')];
    }
    const item = storedItem(store, channel!, address, place);
    if (item === null) return [];
    if (isInHistory || !fieldsOf(item)!.isDeletion) return [item];
    // a reader would apply a late deletion to the newer messages that it has, so it gets a gap first
    return [gapItem(place.stamp, slotOfPlace(place) + RANKS.notStored, name, 'reset'), item];
  }

  trimBefore(oldest: number): void {
    this.#records = this.#records.filter(({ knownAt }) => knownAt >= oldest);
    for (const [name, { origin }] of this.#noted) {
      if (this.#store.faults.encoded.has(name)) continue;
      this.#noted.delete(name);
      if (origin === 'shared') this.#sharedCount--;
    }
  }
}
