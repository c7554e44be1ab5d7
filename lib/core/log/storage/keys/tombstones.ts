/** The kept entries that remove their key or delete a message, and which of them to forget first when they take too much memory. */

import { assert } from '../../../runtime/errors.js';
import { NO_USER, UserBytes } from '../../../runtime/memory/user-bytes.js';
import { bytesOfKept, type Kept } from './keys.js';

/** A user is heavy if the user's tombstones take more than this share of the memory for tombstones. */
const HEAVY_USER_SHARE = 1 / 8;

export class Tombstones {
  readonly #bytesMax: number;
  /** In the order in which they were kept, each with the key of its user in `#userBytes`. */
  readonly #all = new Map<Kept, number>();
  readonly #byUser = new Map<number, Set<Kept>>();
  readonly #userBytes: UserBytes;
  /** Invariant: the sum of `bytesOfKept` over `#all`. */
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#userBytes = new UserBytes(bytesMax * HEAVY_USER_SHARE);
  }

  get oldest(): Kept | undefined {
    return this.#all.keys().next().value;
  }

  /** The one to forget for lack of memory: the oldest of the heaviest user, or else of all. Undefined if there is enough memory. */
  get surplus(): Kept | undefined {
    if (this.#bytes <= this.#bytesMax) return undefined;
    const [heaviest] = this.#userBytes.heavyUsers();
    return heaviest === undefined ? this.oldest : this.#byUser.get(heaviest)!.values().next().value;
  }

  add(kept: Kept, user: string): void {
    const userKey = this.#userBytes.keyOf(user);
    this.#all.set(kept, userKey);
    if (userKey !== NO_USER) this.#byUser.set(userKey, (this.#byUser.get(userKey) ?? new Set<Kept>()).add(kept));
    this.#addBytes(userKey, bytesOfKept(kept));
  }

  /** Does nothing if the entry is not a tombstone. */
  delete(kept: Kept): void {
    const userKey = this.#all.get(kept);
    if (userKey === undefined) return;
    this.#all.delete(kept);
    const ofUser = this.#byUser.get(userKey);
    ofUser?.delete(kept);
    if (ofUser?.size === 0) this.#byUser.delete(userKey);
    this.#addBytes(userKey, -bytesOfKept(kept));
  }

  #addBytes(userKey: number, bytes: number): void {
    this.#bytes += bytes;
    assert(this.#bytes >= 0, 'tombstones free no more bytes than they took');
    this.#userBytes.addTo(userKey, bytes);
  }
}
