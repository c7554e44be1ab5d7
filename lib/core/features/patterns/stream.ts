/**
 * On the reader's node: one stream of a pattern. In each round it pulls a page from every owner's scan, and merges their items up to the
 * stamp that all owners have reached. If the table changes or a round fails, it rewinds the scans to the end of its window.
 */

import type { ErrorBody } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { compareItems, gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, LatePlace, PatternMessageOf } from '../../../wire/peer/patterns.js';
import {
  comparePlaces,
  type PatternPlace,
  placeAfter,
  streamOf,
  withHorizon,
} from '../../../wire/position/pattern-position.js';
import { assert } from '../../runtime/errors.js';
import { GapClaims } from './gap-claims.js';
import { ALL_CHANNELS, entryOf, FROM_NOW, RANKS } from './items.js';
import { LatePlaces } from './late-places.js';
import { gather, type PatternRequests } from './requests.js';
import { ItemWindow } from './window.js';

/** A round asks all owners together for `ROUND_ITEMS` items, but each owner for at least `OWNER_ITEMS_MIN`. */
const ROUND_ITEMS = 2_000;
const OWNER_ITEMS_MIN = 50;

export interface StreamSettings {
  readonly id: number;
  /** Unique in the cluster, whereas `id` is only unique on this node. */
  readonly name: string;
  readonly choice: ChannelChoice;
  /** The stamp after which the stream begins, or `FROM_NOW`. */
  readonly after: number;
  /** The stamp at which the cluster began with an empty history. */
  readonly clusterBeganAt: number;
  /** After an error the stream must be rewound or closed. */
  onRoundEnded(error: ErrorBody | null): void;
}

interface Owner {
  readonly id: NodeId;
  /** Items beyond the stamp that the slowest owner has reached. */
  pending: PatternItem[];
  upTo: number;
  /** The owner has sent all late places that it knew by this stamp. */
  knownUpTo: number;
  hasMore: boolean;
}

const newOwner = (id: NodeId): Owner => ({ id, pending: [], upTo: 0, knownUpTo: 0, hasMore: true });

export class PatternStream {
  readonly claims: GapClaims;
  readonly #requests: PatternRequests;
  readonly #settings: StreamSettings;
  #owners: readonly Owner[] = [];
  readonly #late = new LatePlaces();
  /** The rollbacks whose gaps are not merged yet. Maps the stamp at which a rollback begins to the stamp of its gap. */
  readonly #rollbacks = new Map<number, number>();
  /** The window cannot serve readers before this place, because its late entries or deletions there may be outdated. */
  #validFrom: PatternPlace = { stamp: 0, rank: 0 };
  /** Null for a stream that begins now, until its first round has found out when that is. */
  #window: ItemWindow | null;
  #lastGapStamp = 0;
  /** Readers get a gap for all channels at this stamp. */
  #missedUpTo: number;
  #isWoken = false;
  #isPulling = false;
  /** The next round opens or rewinds the scans. */
  #isOpening = true;
  /** The numbers of the last round that has begun, and of the last that has succeeded. */
  #roundsBegun = 0;
  #roundsDone = 0;

  constructor(requests: PatternRequests, settings: StreamSettings) {
    this.#requests = requests;
    this.#settings = settings;
    this.claims = new GapClaims(settings.name);
    this.#missedUpTo = settings.clusterBeganAt;
    this.#window = settings.after === FROM_NOW ? null : new ItemWindow(settings.after);
  }

  get id(): number {
    return this.#settings.id;
  }

  /** Other owners may not find a gap that is not merged yet, and the window would then have a hole. */
  get canRewind(): boolean {
    return this.#roundsDone > 0 && this.#lastGapStamp <= this.#window!.upTo;
  }

  /**
   * Turns a place into a position. Before the last gap, the position names this stream in `via`. That keeps the reader from changing to
   * an older stream, which may have only some of the removed messages and no gap.
   */
  #positionAt<P extends PatternPlace>(place: P): P {
    const isPastGaps = comparePlaces(place, placeAfter(this.#lastGapStamp)) >= 0;
    if (!isPastGaps) return { ...place, via: this.claims.claimAt(place) };
    return place.via === undefined ? place : { ...place, via: undefined };
  }

  get window(): ItemWindow | null {
    return this.#window;
  }

  /** Whether the window is complete from this place to its end. */
  reaches(place: PatternPlace): boolean {
    return this.#window?.reaches(place) === true && comparePlaces(this.#validFrom, place) <= 0;
  }

  /** Up to `limit` items for a reader at this position, and the position after them. */
  page(after: PatternPlace, limit: number): { items: PatternItem[]; end: PatternPlace } {
    const knownUpTo = Math.min(...this.#owners.map((owner) => owner.knownUpTo));
    let horizon = this.#late.horizonAt(after, knownUpTo);
    const horizonFor = (place: PatternPlace): number => {
      while (horizon.lastOwed !== null && comparePlaces(place, horizon.lastOwed) > 0)
        horizon = this.#late.horizonAt(withHorizon(horizon.lastOwed, horizon.stamp), knownUpTo);
      return horizon.stamp;
    };
    const { items, end } = this.#window!.page(after, limit, (item) => {
      const isElsewhere = this.#late.hides(item, horizonFor(item));
      return isElsewhere || isGapOfReadEntry(item, after) ? null : withHorizon(item, horizon.stamp);
    });
    return { items, end: withHorizon(this.#positionAt(end), horizonFor(end)) };
  }

  get isPulling(): boolean {
    return this.#isPulling;
  }

  get isOpening(): boolean {
    return this.#isOpening;
  }

  get roundsBegun(): number {
    return this.#roundsBegun;
  }

  get roundsDone(): number {
    return this.#roundsDone;
  }

  /** The highest stamp that any owner has closed, which means that its new entries get higher stamps. */
  get closedUpTo(): number {
    return Math.max(0, ...this.#owners.map(({ upTo, knownUpTo }) => Math.max(upTo, knownUpTo)));
  }

  /** The highest stamp that all owners have closed, and up to which they have sent their items. */
  get agreedUpTo(): number {
    return Math.min(...this.#owners.map(({ upTo }) => upTo));
  }

  /** An owner has not yet sent all that it had at the last round. */
  get isCatchingUp(): boolean {
    return this.#roundsDone === 0 || this.#owners.some(({ hasMore }) => hasMore);
  }

  /** The window has all that the owners had at the last round. */
  get isComplete(): boolean {
    return (
      !this.isCatchingUp && this.#rollbacks.size === 0 && this.#owners.every(({ pending }) => pending.length === 0)
    );
  }

  get hasNews(): boolean {
    return this.#isWoken || this.#isOpening || !this.isComplete;
  }

  onWake(): void {
    this.#isWoken = true;
  }

  /** Abandons the current round. The next round looks up the owners again, and asks them for everything after the window. */
  rewind(): void {
    this.#isPulling = false;
    this.#isOpening = true;
  }

  /** Begins a round under the table with this iteration. Without `wantsItems` it only learns of deletions. */
  pull(iteration: string, wantsItems: boolean): void {
    assert(!this.#isPulling, 'a stream has one round under way at a time');
    const { id: stream, name, choice, onRoundEnded } = this.#settings;
    const progress = { name, round: ++this.#roundsBegun, mergedUpTo: this.#window?.upTo ?? FROM_NOW };
    const opening = this.#isOpening ? { choice, after: progress.mergedUpTo } : null;
    const owners = opening === null ? this.#owners : this.#requests.owners().map(newOwner);
    const share = Math.min(LIMITS.patternPageMax, Math.max(OWNER_ITEMS_MIN, Math.ceil(ROUND_ITEMS / owners.length)));
    const request = { type: 'pattern-pull', stream, iteration, opening, closeAt: this.closedUpTo, progress } as const;
    this.#isWoken = false;
    this.#isPulling = true;
    const callbackFor = gather<PatternMessageOf<'pattern-page'>>(owners.length, (result) => {
      if (!this.#isPulling || progress.round !== this.#roundsBegun) return;
      this.#isPulling = false;
      if (result.ok) this.#onPages(owners, result.value);
      onRoundEnded(result.ok ? null : result.error);
    });
    for (const [i, { id, pending }] of owners.entries()) {
      const limit = opening !== null || (wantsItems && pending.length < share) ? share : 0;
      this.#requests.ask(id, { ...request, limit }, callbackFor(i));
    }
  }

  close(): void {
    this.#isPulling = false;
    for (const owner of this.#requests.owners()) this.#requests.send(owner, { type: 'pattern-close', stream: this.id });
  }

  #onPages(owners: readonly Owner[], pages: readonly PatternMessageOf<'pattern-page'>[]): void {
    this.#owners = owners;
    if (this.#isOpening) this.claims.onOpened(this.#requests.ownership());
    this.#window ??= new ItemWindow(Math.max(...pages.map(({ upTo }) => upTo)));
    this.#late.trimBefore(this.#window.from.stamp);
    this.#invalidateLostPlaces(Math.max(...pages.map(({ missedUpTo }) => missedUpTo)));
    for (const [i, owner] of owners.entries()) {
      const page = pages[i]!;
      owner.pending = owner.pending.concat(page.items);
      owner.upTo = page.upTo;
      owner.knownUpTo = page.late.closedUpTo;
      owner.hasMore = page.hasMore;
      this.#lastGapStamp = Math.max(this.#lastGapStamp, page.gapsUpTo);
      this.#missedUpTo = Math.max(this.#missedUpTo, page.missedUpTo);
      if (this.#isOpening && this.#roundsDone > 0) this.#recoverDeletions(this.#window, page);
      for (const deletion of page.deletions) this.#window.addDeletion(deletion);
      for (const late of page.late.places) this.#addLate(late);
    }
    this.#roundsDone = this.#roundsBegun;
    this.#isOpening = false;
    // Do not merge until all owners have closed the stamp of the last rollback. Before that, horizons cannot rise to
    // that stamp, so readers that have lost nothing would get the rollback's gap.
    const lastRollback = Math.max(0, ...this.#rollbacks.values());
    if (pages.some(({ late }) => late.closedUpTo < lastRollback)) return;
    if (this.agreedUpTo > this.#window.upTo) this.#merge(this.#window, this.agreedUpTo);
  }

  /**
   * Deletions just before a rewind may have reached no scan, so this takes them from the items of the first page. If
   * that page is incomplete, the window stops serving the items that may have been deleted.
   */
  #recoverDeletions(window: ItemWindow, { items, hasMore }: PatternMessageOf<'pattern-page'>): void {
    for (const item of items) {
      if (item.gap === undefined) window.addDeletion(item);
      else window.withdraw(item.channel, item.gap);
    }
    const mayLackAny = hasMore || items.some(({ channel }) => channel === ALL_CHANNELS);
    if (mayLackAny && window.last !== undefined) this.#invalidateUpTo(window.last);
  }

  /**
   * The owners may have lost later places that this stream still has. A newer stream then serves those entries at their
   * own places, so a reader that came from there would get them twice. Lost places always lie before the gap for all
   * channels, and are lost when the owners change or that gap moves.
   */
  #invalidateLostPlaces(missedUpTo: number): void {
    if (this.#isOpening || missedUpTo > this.#missedUpTo)
      this.#invalidateUpTo(placeAfter(Math.min(missedUpTo, this.#late.upTo)));
  }

  #addLate(late: LatePlace): void {
    const { own, place } = late;
    if (this.#late.add(late) && this.#roundsDone > 0) this.#invalidateUpTo(own);
    // several nodes may have noted the same rollback
    if (place.rank === RANKS.rollback && place.stamp > this.#window!.upTo)
      this.#rollbacks.set(own.stamp, Math.max(place.stamp, this.#rollbacks.get(own.stamp) ?? 0));
  }

  #invalidateUpTo(place: PatternPlace): void {
    if (comparePlaces(place, this.#validFrom) > 0) this.#validFrom = place;
  }

  #merge(window: ItemWindow, upTo: number): void {
    const after = window.upTo;
    const items: PatternItem[] = [];
    for (const owner of this.#owners) {
      for (const item of owner.pending) if (item.stamp > after && item.stamp <= upTo) items.push(item);
      owner.pending = owner.pending.filter(({ stamp }) => stamp > upTo);
    }
    const stamp = this.#missedUpTo;
    if (stamp > after && stamp <= upTo) items.push(gapItem(stamp, RANKS.ofAll, ALL_CHANNELS, 'unknown'));
    for (const [from, at] of this.#rollbacks)
      if (at <= upTo && this.#rollbacks.delete(from)) items.push(gapItem(at, RANKS.rollback, ALL_CHANNELS, 'lost'));
    items.sort(compareItems);
    // several nodes may report the same gap, or the same late entry
    const isDuplicate = (item: PatternItem, index: number): boolean => {
      for (let i = index - 1; i >= 0 && compareItems(item, items[i]!) === 0; i--)
        if (entryOf(item)?.id === entryOf(items[i]!)?.id) return true;
      return false;
    };
    const merged = items.filter((item, i) => !isDuplicate(item, i));
    window.append(this.#lastGapStamp < after ? merged : merged.map((item) => this.#positionAt(item)), upTo);
  }
}

/**
 * Whether the reader has already received the entries that this gap stands for. A gap sorts just after the last of its
 * entries, so a reader positioned at that entry would otherwise get it.
 */
function isGapOfReadEntry({ gap, stamp, rank }: PatternItem, position: PatternPlace): boolean {
  if (gap === undefined || stamp !== position.stamp || position.rank >= RANKS.notStored) return false;
  const slot = rank - RANKS.notStored;
  return slot === position.rank || (slot < position.rank && streamOf(position) === undefined);
}
