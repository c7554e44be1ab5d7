/**
 * A channel with a deep backlog would fill the ledger, and so block the newer messages of all other channels. The
 * ledger therefore *defers* such a channel: the group's main read skips it. This class reads the channel separately, at
 * the pace of the workers, until it has caught up with the main read.
 */

import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { comparePlaces, formatPlace, type PatternPlace } from '../../../wire/position/pattern-position.js';
import type { ResultCallback } from '../../runtime/result.js';
import { fieldsOf } from '../patterns/items.js';
import type { Patterns } from '../patterns/patterns.js';
import { gather, mapResult } from '../patterns/requests.js';
import type { GroupLedger } from './ledger.js';

export class DeepChannels {
  readonly #patterns: Pick<Patterns, 'reads' | 'questions'>;
  readonly #ledger: GroupLedger;
  readonly #onRead: ResultCallback<void>;
  /** The pending read of each channel, with the deletions seen since it began, which its page may not reflect. */
  readonly #reads = new Map<string, { readonly cancel: () => void; readonly deletions: PatternItem[] }>();
  /** Maps a channel's cursor to the gap that follows it. The ledger accepts that gap only once the main read has reached it. */
  readonly #gapsAhead = new WeakMap<PatternPlace, PatternPlace>();

  constructor(patterns: Pick<Patterns, 'reads' | 'questions'>, ledger: GroupLedger, onRead: ResultCallback<void>) {
    this.#patterns = patterns;
    this.#ledger = ledger;
    this.#onRead = onRead;
  }

  get needsRefill(): boolean {
    return [...this.#ledger.deferred].some(([channel, cursor]) => this.#refillSizeOf(channel, cursor) > 0);
  }

  #refillSizeOf(channel: string, cursor: PatternPlace): number {
    const gap = this.#gapsAhead.get(cursor);
    const isBlocked = gap !== undefined && !this.#ledger.hasRoom && comparePlaces(gap, this.#ledger.readUpTo) > 0;
    return isBlocked ? 0 : this.#ledger.refillSizeOf(channel);
  }

  /** Reads the deferred channels that are running low. @throws HalodError `bad-position` */
  refill(): void {
    for (const [channel, cursor] of this.#ledger.deferred) {
      const limit = this.#reads.has(channel) ? 0 : this.#refillSizeOf(channel, cursor);
      if (limit === 0) continue;
      const query = { choice: only(channel), after: formatPlace(cursor), limit, waitMs: 0, isSoleReader: true };
      const deletions: PatternItem[] = [];
      const cancel = this.#patterns.reads.read(query, (result) => {
        this.#reads.delete(channel);
        if (result.ok) this.#ledger.refill(channel, cursor, result.value, deletions);
        const [first] = result.ok ? result.value.items : [];
        const newCursor = this.#ledger.deferred.get(channel);
        if (first?.gap !== undefined && newCursor !== undefined) this.#gapsAhead.set(newCursor, first);
        this.#onRead(result.ok ? { ok: true, value: undefined } : result);
      });
      this.#reads.set(channel, { cancel, deletions });
    }
  }

  /** Call it with the items of the main read, so that pending reads learn of deletions. */
  onItems(items: readonly PatternItem[]): void {
    if (this.#reads.size === 0) return;
    for (const item of items) if (fieldsOf(item)?.isDeletion) this.#reads.get(item.channel)?.deletions.push(item);
  }

  /** Counts the messages up to `upTo` that the ledger has skipped. */
  count(upTo: PatternPlace, answer: ResultCallback<number>): void {
    const skipped = this.#ledger.skipped;
    if (skipped.length === 0) return answer({ ok: true, value: 0 });
    const total = (counts: number[]): number =>
      Math.max(
        0,
        counts.reduce((sum, count) => sum + count),
      );
    const callbackFor = gather<number>(2 * skipped.length, mapResult(answer, total));
    for (const [i, [channel, cursor]] of skipped.entries()) {
      this.#patterns.questions.count(only(channel), cursor, callbackFor(2 * i));
      this.#patterns.questions.count(
        only(channel),
        upTo,
        mapResult(callbackFor(2 * i + 1), (later: number) => -later),
      );
    }
  }

  end(): void {
    for (const { cancel } of this.#reads.values()) cancel();
  }
}

function only(channel: string): ChannelChoice {
  return { names: [channel], isLiteral: true };
}
