/** Reads a group's channels for its ledger, one page at a time, and knows how current the ledger is. */

import type { ErrorBody } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { formatPlace } from '../../../wire/position/pattern-position.js';
import type { PatternPage, PatternQuery, PatternReads } from '../patterns/reads.js';
import { type GroupLedger, OPEN_TASKS_MAX } from './ledger.js';

/** If the last read is older than this, the group reads again before it passes a message on, which may have been deleted since. */
const STALE_MS = 1_000;

/** `cancel` withdraws the read that is under way. */
type ReadState =
  /** No read is under way, and none is known to be needed. */
  | { readonly kind: 'idle' }
  /** No read is under way, but more messages follow the last page. They are read ahead, even if no worker waits. */
  | { readonly kind: 'behind' }
  /** A read is under way that returns what is stored now, even if that is nothing. */
  | { readonly kind: 'catching-up'; readonly cancel: () => void }
  /** A read is under way that waits for new messages. Its silence proves nothing, so a catch-up replaces it. */
  | { readonly kind: 'following'; readonly cancel: () => void };

export type MainReadOptions = Pick<PatternQuery, 'sharedBy' | 'unhiddenUpTo'>;

interface ReadListener {
  /** Must add the page to the ledger. */
  onPage(page: PatternPage): void;
  onFailed(error: ErrorBody): void;
}

export class LedgerReader {
  readonly #reads: PatternReads;
  readonly #ledger: GroupLedger;
  readonly #listener: ReadListener;
  #state: ReadState = { kind: 'idle' };
  #options: MainReadOptions = {};
  #readsBegun = 0;
  /** The last read that either caught up with the newest messages, or found the group too far behind to catch up. */
  #lastCatchUp = { readNumber: 0, beganAt: Number.NEGATIVE_INFINITY };

  constructor(reads: PatternReads, ledger: GroupLedger, listener: ReadListener) {
    this.#reads = reads;
    this.#ledger = ledger;
    this.#listener = listener;
  }

  get isBehind(): boolean {
    return this.#state.kind === 'behind';
  }

  get readsBegun(): number {
    return this.#readsBegun;
  }

  /** Whether the ledger has all messages that were published while `readsBegun` had this value. */
  hasCaughtUpSince(readsBegun: number): boolean {
    return this.#lastCatchUp.readNumber > readsBegun;
  }

  /** Whether the ledger may lack deletions. A full ledger cannot read on, so it never counts as stale. */
  isStaleAt(time: number): boolean {
    return this.#ledger.hasRoom && time - this.#lastCatchUp.beganAt > STALE_MS;
  }

  /** Begins a read of this kind, unless the ledger is full or the read under way will do. */
  read(kind: 'catching-up' | 'following', choice: ChannelChoice, now: number): void {
    const ledger = this.#ledger;
    if (!ledger.hasRoom || this.#state.kind === 'catching-up' || this.#state.kind === kind) return;
    this.cancel();
    const thisRead = { readNumber: ++this.#readsBegun, beganAt: now };
    const waitMs = kind === 'following' ? TIMEOUTS.pollWaitMs : 0;
    const query = { choice, after: formatPlace(ledger.readUpTo), limit: OPEN_TASKS_MAX, waitMs, isSoleReader: true };
    const cancel = this.#reads.read({ ...query, ...this.#options, rereadUpTo: ledger.handedOutUpTo }, (result) => {
      this.#state = { kind: result.ok && result.value.hasMore ? 'behind' : 'idle' };
      if (!result.ok) return this.#listener.onFailed(result.error);
      this.#listener.onPage(result.value);
      const isFarBehind = !ledger.hasRoom || (ledger.isLoaded && ledger.deferred.size > 0);
      if (!result.value.hasMore || isFarBehind) this.#lastCatchUp = thisRead;
    });
    this.#state = { kind, cancel };
  }

  /** Withdraws the read that is under way, which has the old options. */
  setOptions(options: MainReadOptions): void {
    this.#options = options;
    this.cancel();
  }

  cancel(): void {
    if ('cancel' in this.#state) this.#state.cancel();
    this.#state = { kind: 'idle' };
  }
}
