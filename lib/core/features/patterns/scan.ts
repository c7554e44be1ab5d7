/**
 * On the owner: the scan that feeds one stream. It answers each pull with the next items: first from the history, and then from a buffer
 * of entries that were just delivered. If that buffer overflows, the scan returns to the history.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { Channels } from '../../log/channels.js';
import { PatternBacklog } from './backlog.js';
import { ALL_CHANNELS, bytesOfItem, FROM_NOW, fieldsOf, RANKS } from './items.js';
import type { LateEntries } from './late-entries.js';
import type { Selection } from './selection.js';

const RECENT_BYTES_MAX = 2 * 1024 * 1024;
const DELETIONS_MAX = 10_000;

export type ScanPage = Omit<PatternMessageOf<'pattern-page'>, 'type' | 'req' | 'missedUpTo'>;

export class PatternScan {
  readonly selection: Selection;
  readonly #channels: Channels;
  readonly #late: LateEntries;
  /** All items up to this stamp were sent. It may be `FROM_NOW` until the first page. */
  #sentUpTo: number;
  #backlog: PatternBacklog | null = null;
  /** Invariant: `#recent` has all unsent items above this stamp. While it is null, nothing is buffered. */
  #recentAfter: number | null = null;
  #recent: PatternItem[] = [];
  #recentBytes = 0;
  #gapsUpTo = 0;
  /** The deletions since the last page. The window on the reader's node may still have the deleted messages. */
  #deletions: PatternItem[] = [];

  constructor(channels: Channels, late: LateEntries, selection: Selection, after: number) {
    this.#channels = channels;
    this.#late = late;
    this.selection = selection;
    this.#sentUpTo = after;
  }

  /** Too many deletions are waiting, so the stream has to begin again. */
  get isOverrun(): boolean {
    return this.#deletions.length > DELETIONS_MAX;
  }

  /** This node has closed the stamp, so all later entries get higher ones. Call it before each `read`. */
  onClosed(stamp: number): void {
    if (this.#sentUpTo === FROM_NOW) this.#sentUpTo = stamp;
    if (this.#backlog === null) this.#recentAfter = Math.min(this.#recentAfter ?? stamp, stamp);
  }

  /** Buffers an item that was just delivered. `isLate`: readers get it at a later position instead (late-entries.ts). */
  add(item: PatternItem, isLate: boolean): void {
    if (fieldsOf(item)?.isDeletion && !this.isOverrun) this.#deletions.push(item);
    if (isLate || this.#recentAfter === null || item.stamp <= this.#recentAfter) return;
    this.#recent.push(item);
    this.#recentBytes += bytesOfItem(item);
    if (this.#recentBytes <= RECENT_BYTES_MAX) return;
    this.#recentAfter = null;
    this.#recent = [];
    this.#recentBytes = 0;
  }

  /** The next page. `closed`: a closed stamp up to which all entries are delivered. With a `limit` of 0 it has no items. */
  *read(closed: number, limit: number, now: number): Generator<number, ScanPage> {
    const after = this.#sentUpTo;
    let next = { items: [] as PatternItem[], upTo: after };
    const isAllBuffered = this.#recentAfter !== null && this.#recentAfter <= after;
    if (limit > 0 && this.#backlog === null && !isAllBuffered) {
      this.#backlog = new PatternBacklog(this.#channels.store, Math.min(closed, this.#recentAfter ?? closed));
      yield* this.#backlog.find(this.selection, after);
    }
    if (limit > 0) next = this.#backlog === null ? this.#takeRecent(closed) : yield* this.#readBacklog(limit, now);
    this.#sentUpTo = Math.max(after, next.upTo);
    // a stream may begin at a stamp that this node has not closed yet
    const upTo = Math.min(this.#sentUpTo, closed);
    const { items: lateItems, supersededPlaces } = this.#late.between(this.selection, after, upTo);
    const items = next.items.concat(lateItems);
    const deletions = this.#deletions.splice(0);
    return { upTo, hasMore: upTo < closed, gapsUpTo: this.#gapsUpTo, items, deletions, supersededPlaces };
  }

  #takeRecent(upTo: number): { items: PatternItem[]; upTo: number } {
    const items = this.#recent.filter(({ stamp }) => stamp <= upTo);
    this.#recent = this.#recent.filter(({ stamp }) => stamp > upTo);
    this.#recentBytes = this.#recent.reduce((sum, item) => sum + bytesOfItem(item), 0);
    return { items, upTo };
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
