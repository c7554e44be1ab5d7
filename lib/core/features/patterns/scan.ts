/**
 * On the owner: the scan that feeds one stream. It answers each pull with the next items: first from the history, and then from a buffer
 * of entries that were just delivered. If that buffer overflows, the scan returns to the history.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { LatePlace, PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { Table } from '../../cluster/table/table.js';
import type { Channels } from '../../log/channels.js';
import { PatternBacklog } from './backlog.js';
import { ALL_CHANNELS, FROM_NOW, fieldsOf, RANKS } from './items.js';
import type { LateEntries } from './late-entries.js';
import { ScanBuffer, type ScanMemory } from './scan-buffer.js';
import type { Selection } from './selection.js';

const DELETIONS_MAX = 10_000;

export interface ScanPage
  extends Pick<PatternMessageOf<'pattern-page'>, 'upTo' | 'hasMore' | 'gapsUpTo' | 'items' | 'deletions'> {
  readonly places: readonly LatePlace[];
}

export class PatternScan {
  readonly selection: Selection;
  readonly #channels: Channels;
  readonly #late: LateEntries;
  /** All items up to this stamp were sent. It may be `FROM_NOW` until the first page. */
  #sentUpTo: number;
  #backlog: PatternBacklog | null = null;
  readonly #buffer: ScanBuffer;
  /** No page was read since `rewind`. */
  #isRewound = false;
  #gapsUpTo = 0;
  /** The deletions since the last page. The window on the reader's node may still have the deleted messages. */
  #deletions: PatternItem[] = [];

  constructor(channels: Channels, late: LateEntries, memory: ScanMemory, selection: Selection, after: number) {
    this.#channels = channels;
    this.#late = late;
    this.#buffer = new ScanBuffer(channels, memory);
    this.selection = selection;
    this.#sentUpTo = after;
  }

  close(): void {
    this.#buffer.clear();
  }

  /** Too many deletions are waiting, so the stream has to begin again. */
  get isOverrun(): boolean {
    return this.#deletions.length > DELETIONS_MAX;
  }

  get sentUpTo(): number {
    return this.#sentUpTo;
  }

  /** The reader's node will not ask for items up to this stamp again. */
  onMerged(stamp: number): void {
    this.#sentUpTo = Math.max(this.#sentUpTo, stamp);
    this.#buffer.trim(stamp);
  }

  /** The scan must be rewound before the next `read`. */
  onTable(previous: Table): void {
    this.#buffer.onTable(previous);
  }

  /** Sends again all that follows the stamp, because a page was lost or slots have moved. */
  rewind(after: number): void {
    this.#sentUpTo = after;
    this.#backlog = null;
    this.#isRewound = true;
    if (this.#buffer.after === null) this.#buffer.beginInPast(after);
  }

  /** This node has closed the stamp, so all later entries get higher ones. Call it before each `read`. */
  onClosed(stamp: number): void {
    if (this.#sentUpTo === FROM_NOW) this.#sentUpTo = stamp;
    if (this.#backlog === null) this.#buffer.begin(stamp);
  }

  /** Buffers an item that was just delivered. `isLate`: readers get it at a later position instead (late-entries.ts). */
  add(item: PatternItem, isLate: boolean): void {
    if (fieldsOf(item)?.isDeletion && !this.isOverrun) this.#deletions.push(item);
    if (!isLate) this.#buffer.add(item);
  }

  /** The next page. `closed`: a closed stamp up to which all entries are delivered. With a `limit` of 0 it has no items. */
  *read(closed: number, limit: number, now: number): Generator<number, ScanPage> {
    if (this.#isRewound) yield* this.#completeBuffer(now);
    const after = this.#sentUpTo;
    let next = { items: [] as PatternItem[], upTo: after };
    let storedDeletions: PatternItem[] = [];
    const isAllBuffered = this.#buffer.after !== null && this.#buffer.after <= after;
    if (limit > 0 && this.#backlog === null && !isAllBuffered) {
      this.#backlog = new PatternBacklog(this.#channels.store, Math.min(closed, this.#buffer.after ?? closed));
      yield* this.#backlog.find(this.selection, after);
      // copies serve late entries too, and may not have received their deletions yet
      if (this.#late.hasAnyAfter(after)) storedDeletions = yield* this.#backlog.newestDeletions();
    }
    if (limit > 0) next = this.#backlog === null ? this.#readBuffer(closed) : yield* this.#readBacklog(limit, now);
    this.#sentUpTo = Math.max(after, next.upTo);
    // a stream may begin at a stamp that this node has not closed yet
    const upTo = Math.min(this.#sentUpTo, closed);
    const { items: lateItems, places } = this.#late.between(this.selection, after, upTo);
    const items = next.items.concat(lateItems);
    const deletions = storedDeletions.concat(this.#deletions.splice(0));
    return { upTo, hasMore: upTo < closed, gapsUpTo: this.#gapsUpTo, items, deletions, places };
  }

  *#completeBuffer(now: number): Generator<number, void> {
    const buffer = this.#buffer;
    if (buffer.needsFill) {
      yield* buffer.fill(this.selection);
      // the buffer cannot report evicted channels, so fall back to reading the whole history
      if (this.#evictedUpTo(now) > (buffer.after ?? 0)) buffer.clear();
    }
    this.#isRewound = false;
    for (const item of buffer.items) {
      if (item.gap !== undefined) this.#gapsUpTo = Math.max(this.#gapsUpTo, item.stamp);
      else if (fieldsOf(item)!.isDeletion) this.#deletions.push(item);
    }
  }

  #readBuffer(upTo: number): { items: PatternItem[]; upTo: number } {
    return { items: this.#buffer.items.filter(({ stamp }) => stamp > this.#sentUpTo && stamp <= upTo), upTo };
  }

  *#readBacklog(limit: number, now: number): Generator<number, { items: PatternItem[]; upTo: number }> {
    const backlog = this.#backlog!;
    const { items, upTo } = yield* backlog.read(limit);
    if (upTo === backlog.upTo) this.#backlog = null;
    const evicted = Math.min(this.#evictedUpTo(now), backlog.upTo);
    this.#gapsUpTo = Math.max(this.#gapsUpTo, backlog.gapsUpTo, evicted);
    if (evicted > this.#sentUpTo && evicted <= upTo) items.push(gapItem(evicted, RANKS.ofAll, ALL_CHANNELS, 'size'));
    return { items, upTo };
  }

  /** Channels whose entries end by this stamp may have been evicted, here or on an earlier owner, and then cannot report their own gap. */
  #evictedUpTo(now: number): number {
    const { store } = this.#channels;
    const retention = store.limits.knownOf(this.selection.pattern);
    const keptMs = Math.max(store.options.emptyChannelTtlMs, retention.messages === 0 ? 0 : retention.ageMs);
    return Math.max(store.evictedUpTo, store.stampAt(now) - keptMs * STAMPS_PER_MS);
  }
}
