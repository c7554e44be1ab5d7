/**
 * On the reader's node: one stream of a pattern. In each round it pulls a page from every owner's scan, and merges their items up to the
 * stamp that all owners have reached. It ends when the table or a link with an owner changes.
 */

import type { ErrorBody } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import { compareItems, gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { comparePlaces, formatPlace, type PatternPlace, placeAfter } from '../../../wire/position/pattern-position.js';
import { assert } from '../../runtime/errors.js';
import { ALL_CHANNELS, entryOf, FROM_NOW, RANKS } from './items.js';
import { gather, type PatternRequests } from './requests.js';
import { ItemWindow } from './window.js';

/** A round asks all owners together for `ROUND_ITEMS` items, but each owner for at least `OWNER_ITEMS_MIN`. */
const ROUND_ITEMS = 2_000;
const OWNER_ITEMS_MIN = 50;

export interface StreamSettings {
  readonly id: number;
  /** Unique in the cluster, whereas `id` is only unique on this node. */
  readonly name: string;
  readonly iteration: string;
  readonly choice: ChannelChoice;
  /** The stamp after which the stream begins, or `FROM_NOW`. */
  readonly after: number;
  /** The stamp at which the cluster began with an empty history. */
  readonly clusterBeganAt: number;
  /** After an error the stream must be closed. */
  onRoundEnded(error: ErrorBody | null): void;
}

interface Owner {
  readonly id: NodeId;
  /** Items beyond the stamp that the slowest owner has reached. */
  pending: PatternItem[];
  upTo: number;
  hasMore: boolean;
}

export class PatternStream {
  readonly #requests: PatternRequests;
  readonly #settings: StreamSettings;
  readonly #owners: readonly Owner[];
  /** The places (positions in the pattern's order) of entries that are left out, because they come again at a later place. */
  readonly #supersededPlaces = new Set<string>();
  /** Null for a stream that begins now, until its first round has found out when that is. */
  #window: ItemWindow | null;
  #lastGapStamp = 0;
  /** Readers get a gap for all channels at this stamp. */
  #missedUpTo: number;
  #isWoken = false;
  #isClosed = false;
  /** Invariant: it equals `#roundsDone`, or is one higher while a round is under way or after a round has failed. */
  #roundsBegun = 0;
  #roundsDone = 0;

  constructor(requests: PatternRequests, settings: StreamSettings) {
    this.#requests = requests;
    this.#settings = settings;
    this.#missedUpTo = settings.clusterBeganAt;
    this.#owners = requests.owners().map((id) => ({ id, pending: [], upTo: 0, hasMore: true }));
    this.#window = settings.after === FROM_NOW ? null : new ItemWindow(settings.after);
  }

  get id(): number {
    return this.#settings.id;
  }

  get name(): string {
    return this.#settings.name;
  }

  /**
   * Turns a place into a position. Before the last gap, the position names this stream in `via`. That keeps the reader from changing to
   * an older stream, which may have only some of the removed messages and no gap.
   */
  positionAt<P extends PatternPlace>(place: P): P {
    const isPastGaps = comparePlaces(place, placeAfter(this.#lastGapStamp)) >= 0;
    if (!isPastGaps) return { ...place, via: this.name };
    return place.via === undefined ? place : { ...place, via: undefined };
  }

  get window(): ItemWindow | null {
    return this.#window;
  }

  get roundsBegun(): number {
    return this.#roundsBegun;
  }

  get roundsDone(): number {
    return this.#roundsDone;
  }

  /** The highest stamp that any owner has closed, which means that its new entries get higher stamps. */
  get closedUpTo(): number {
    return Math.max(...this.#owners.map(({ upTo }) => upTo));
  }

  /** The highest stamp that all owners have closed, and up to which they have sent their items. */
  get agreedUpTo(): number {
    return Math.min(...this.#owners.map(({ upTo }) => upTo));
  }

  /** An owner has not yet sent all that it had at the last round. */
  get isCatchingUp(): boolean {
    return this.#owners.some(({ hasMore }) => hasMore);
  }

  /** The window has all that the owners had at the last round. */
  get isComplete(): boolean {
    return this.#owners.every(({ hasMore, pending }) => !hasMore && pending.length === 0);
  }

  get hasNews(): boolean {
    return this.#isWoken || !this.isComplete;
  }

  onWake(): void {
    this.#isWoken = true;
  }

  /** Begins a round, unless one is under way. Without `wantsItems` it only learns of deletions. */
  pull(wantsItems: boolean): void {
    if (this.#roundsBegun > this.#roundsDone || this.#isClosed) return;
    const { id: stream, iteration, choice, after, onRoundEnded } = this.#settings;
    const opening = this.#roundsBegun === 0 ? { choice, after } : null;
    this.#roundsBegun++;
    const evenShare = Math.ceil(ROUND_ITEMS / this.#owners.length);
    const share = Math.min(LIMITS.patternPageMax, Math.max(OWNER_ITEMS_MIN, evenShare));
    const closeAt = this.closedUpTo;
    this.#isWoken = false;
    const callbackFor = gather<PatternMessageOf<'pattern-page'>>(this.#owners.length, (result) => {
      if (this.#isClosed) return;
      if (result.ok) this.#onPages(result.value);
      onRoundEnded(result.ok ? null : result.error);
    });
    for (const [i, { id, pending }] of this.#owners.entries()) {
      const limit = wantsItems && pending.length < share ? share : 0;
      this.#requests.ask(id, { type: 'pattern-pull', stream, iteration, opening, closeAt, limit }, callbackFor(i));
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const owner of this.#owners) this.#requests.send(owner.id, { type: 'pattern-close', stream: this.id });
  }

  #onPages(pages: readonly PatternMessageOf<'pattern-page'>[]): void {
    this.#roundsDone++;
    assert(this.#roundsDone === this.#roundsBegun, 'a stream has one round under way at a time');
    this.#window ??= new ItemWindow(Math.max(...pages.map(({ upTo }) => upTo)));
    for (const [i, owner] of this.#owners.entries()) {
      const page = pages[i]!;
      owner.pending = owner.pending.concat(page.items);
      owner.upTo = page.upTo;
      owner.hasMore = page.hasMore;
      this.#lastGapStamp = Math.max(this.#lastGapStamp, page.gapsUpTo);
      this.#missedUpTo = Math.max(this.#missedUpTo, page.missedUpTo);
      for (const deletion of page.deletions) this.#window.addDeletion(deletion);
      for (const supersededPlace of page.supersededPlaces) this.#supersededPlaces.add(formatPlace(supersededPlace));
    }
    if (this.agreedUpTo > this.#window.upTo) this.#merge(this.#window, this.agreedUpTo);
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
    items.sort(compareItems);
    // several nodes may report the same gap, or the same retry of a late entry
    const isDuplicate = (item: PatternItem, i: number): boolean =>
      i > 0 && compareItems(item, items[i - 1]!) === 0 && entryOf(item)?.id === entryOf(items[i - 1]!)?.id;
    const isSuperseded = (item: PatternItem): boolean =>
      this.#supersededPlaces.size > 0 && this.#supersededPlaces.has(formatPlace(item));
    const merged = items.filter((item, i) => !isDuplicate(item, i) && !isSuperseded(item));
    window.append(this.#lastGapStamp < after ? merged : merged.map((item) => this.positionAt(item)), upTo);
  }
}
