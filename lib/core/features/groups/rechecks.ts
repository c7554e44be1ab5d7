/**
 * Reads a part of a group's past again, and adds the jobs that a returning node has named (recheck-requests.ts) to the
 * ledger. The group's main read and its leases continue meanwhile.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import {
  comparePlaces,
  formatPlace,
  type PatternPlace,
  parsePlace,
  placeAfter,
} from '../../../wire/position/pattern-position.js';
import type { ResultCallback } from '../../runtime/result.js';
import { fieldsOf } from '../patterns/items.js';
import type { PatternPage, PatternReads } from '../patterns/reads.js';
import type { GroupLedger } from './ledger.js';
import { type Recheck, recheckedUpTo } from './saved-ledger.js';
import type { GroupStorage } from './storage.js';

/** A read begins only if the ledger has room for a whole page. */
const PAGE_ITEMS = 500;
/** A finished request stays for this long, in case the other side's ledger replaces this one and has to follow it too. */
const KEPT = 3_600_000 * STAMPS_PER_MS;

export class Rechecks {
  readonly #reads: PatternReads;
  readonly #storage: GroupStorage;
  readonly #ledger: GroupLedger;
  readonly #onRead: ResultCallback<void>;
  /** The parsed requests, by their keys. */
  #requests = new Map<string, Recheck>();
  /** The pending read, with the deletions seen since it began, which its page may not reflect. */
  #read: { readonly cancel: () => void; readonly deletions: PatternItem[] } | null = null;

  constructor(reads: PatternReads, storage: GroupStorage, ledger: GroupLedger, onRead: ResultCallback<void>) {
    this.#reads = reads;
    this.#storage = storage;
    this.#ledger = ledger;
    this.#onRead = onRead;
  }

  /** Begins the next read if one is due. The ledger must be loaded. @throws HalodError `bad-position` */
  advance(choice: ChannelChoice): void {
    const ledger = this.#ledger;
    const keys = this.#storage.recheckKeys;
    if (this.#read !== null || keys.length + ledger.rechecked.size === 0) return;
    this.#requests = new Map(keys.map((key) => [key, this.#requests.get(key) ?? this.#storage.readRecheck(key)]));
    for (const key of ledger.rechecked.keys()) if (!this.#requests.has(key)) ledger.rechecked.delete(key);
    for (const [key, recheck] of this.#requests) {
      const cursor = recheckedUpTo(recheck, ledger.rechecked.get(key), ledger.began);
      if (cursor === null && recheck.upTo < ledger.readUpTo.stamp - KEPT) this.#storage.removeRecheck(key);
      if (cursor === null || comparePlaces(cursor, ledger.readUpTo) >= 0) continue;
      if (ledger.roomForMissed >= PAGE_ITEMS) this.#readPage(key, cursor, choice);
      return;
    }
  }

  #readPage(key: string, cursor: PatternPlace, choice: ChannelChoice): void {
    const recheck = this.#requests.get(key)!;
    const query = { choice, after: formatPlace(cursor), limit: PAGE_ITEMS, waitMs: 0, isSoleReader: true };
    const deletions: PatternItem[] = [];
    // the windows of the main read, and of earlier requests, may be older than the node's return
    const cancel = this.#reads.read({ ...query, rereadUpTo: placeAfter(recheck.upTo), sharedBy: key }, (result) => {
      this.#read = null;
      if (result.ok && this.#ledger.roomForMissed >= PAGE_ITEMS) this.#onPage(key, recheck, result.value, deletions);
      this.#onRead(result.ok ? { ok: true, value: undefined } : result);
    });
    this.#read = { cancel, deletions };
  }

  #onPage(key: string, { upTo, logs }: Recheck, page: PatternPage, deletions: readonly PatternItem[]): void {
    const ends = [parsePlace(page.position), this.#ledger.readUpTo, placeAfter(upTo)];
    const { stamp, rank } = ends.sort(comparePlaces)[0]!;
    const starts = new Map(logs.map(([slot, log, from]) => [`${slot} ${log}`, from]));
    const isNamed = (item: PatternItem): boolean => {
      const entry = fieldsOf(item);
      // a late entry also comes at its later place, which the main read covers
      return entry?.stamp === item.stamp && item.stamp >= (starts.get(`${item.rank} ${entry.log}`) ?? upTo + 1);
    };
    const missed = page.items.filter((item) => comparePlaces(item, { stamp, rank }) <= 0 && isNamed(item));
    this.#ledger.addMissed(missed, deletions);
    this.#ledger.rechecked.set(key, { stamp, rank });
  }

  /** Call it with the items of the main read, so that a pending read learns of deletions. */
  onItems(items: readonly PatternItem[]): void {
    this.#read?.deletions.push(...items.filter((item) => fieldsOf(item)?.isDeletion));
  }

  end(): void {
    this.#read?.cancel();
  }
}
