/**
 * Reads a part of a group's past again, and adds the jobs that a returning node has named (recheck-requests.ts) to the
 * ledger. The group's main read and its leases continue meanwhile.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { comparePlaces, formatPlace, parsePlace } from '../../../wire/position/pattern-position.js';
import type { ResultCallback } from '../../runtime/result.js';
import { fieldsOf } from '../patterns/items.js';
import type { PatternPage, PatternReads } from '../patterns/reads.js';
import type { GroupLedger } from './ledger.js';
import type { MainReadOptions } from './ledger-reader.js';
import { earlierPlace, isEmptyRange, type PlaceRange, type Recheck, rangeOf } from './saved-ledger.js';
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
  /** The parsed requests, by their keys. Invariant: after `findRequests`, the ledger has a range for each, and no others. */
  readonly #requests = new Map<string, Recheck>();
  /** The pending read, with the deletions seen since it began, which its page may not reflect. */
  #read: { readonly cancel: () => void; readonly deletions: PatternItem[] } | null = null;

  constructor(reads: PatternReads, storage: GroupStorage, ledger: GroupLedger, onRead: ResultCallback<void>) {
    this.#reads = reads;
    this.#storage = storage;
    this.#ledger = ledger;
    this.#onRead = onRead;
  }

  /** What the main read needs so that it misses no job of the present requests. The old stream's window may lack some. */
  get optionsOfMainRead(): MainReadOptions {
    const unhiddenUpTo = Math.max(...[...this.#requests.values()].map(({ upTo }) => upTo));
    return { sharedBy: [...this.#requests.keys()].join(), unhiddenUpTo };
  }

  /** Returns whether there are new requests. Each ends where the main read is now, which covers the rest. */
  findRequests(): boolean {
    const { began, handedOutUpTo, isLoaded, readUpTo, rechecks } = this.#ledger;
    const keys = this.#storage.recheckKeys;
    for (const key of rechecks.keys()) {
      if (keys.includes(key)) continue;
      rechecks.delete(key);
      this.#requests.delete(key);
      this.#ledger.taken.clear();
    }
    const added = keys.filter((key) => !this.#requests.has(key));
    for (const key of added) {
      const recheck = this.#storage.readRecheck(key);
      this.#requests.set(key, recheck);
      if (!rechecks.has(key)) rechecks.set(key, rangeOf(recheck, { began, upTo: isLoaded ? readUpTo : handedOutUpTo }));
    }
    return added.length > 0;
  }

  /** Begins the next read if one is due. The ledger must be loaded. @throws HalodError `bad-position` */
  advance(choice: ChannelChoice): void {
    const ledger = this.#ledger;
    for (const [key, recheck] of this.#requests) {
      const range = ledger.rechecks.get(key)!;
      if (isEmptyRange(range)) {
        if (recheck.upTo < ledger.readUpTo.stamp - KEPT) this.#storage.removeRecheck(key);
      } else if (this.#read === null && ledger.roomForMissed >= PAGE_ITEMS) this.#readPage(key, range, choice);
    }
  }

  #readPage(key: string, range: PlaceRange, choice: ChannelChoice): void {
    const query = { choice, after: formatPlace(range.after), limit: PAGE_ITEMS, waitMs: 0, isSoleReader: true };
    const deletions: PatternItem[] = [];
    const cancel = this.#reads.read({ ...query, rereadUpTo: range.upTo, sharedBy: `past of ${key}` }, (result) => {
      this.#read = null;
      if (result.ok) this.#onPage(key, range, result.value, deletions);
      this.#onRead(result.ok ? { ok: true, value: undefined } : result);
    });
    this.#read = { cancel, deletions };
  }

  #onPage(key: string, { upTo }: PlaceRange, page: PatternPage, deletions: readonly PatternItem[]): void {
    const recheck = this.#requests.get(key);
    if (recheck === undefined || this.#ledger.roomForMissed < page.items.length) return;
    const starts = new Map(recheck.logs.map(([slot, log, from]) => [`${slot} ${log}`, from]));
    const isMissed = (item: PatternItem): boolean => {
      const entry = fieldsOf(item);
      // a late entry also comes at its later place, which is left to the main read
      if (entry?.stamp !== item.stamp || comparePlaces(item, upTo) > 0) return false;
      return item.stamp >= (starts.get(`${item.rank} ${entry.log}`) ?? Number.POSITIVE_INFINITY);
    };
    this.#ledger.addMissed(page.items.filter(isMissed), deletions);
    this.#ledger.rechecks.set(key, { after: earlierPlace(parsePlace(page.position), upTo), upTo });
  }

  /** Call it with the items of the main read, so that a pending read learns of deletions. */
  onItems(items: readonly PatternItem[]): void {
    this.#read?.deletions.push(...items.filter((item) => fieldsOf(item)?.isDeletion));
  }

  end(): void {
    this.#read?.cancel();
  }
}
