/**
 * Decides who is refused first when a store that all users share fills up. Until three quarters are in use, no user is refused.
 * Beyond that, a user may hold only a fraction of what is still free, so the heaviest users are refused first and each leaves room for
 * the next (the dynamic threshold of Choudhury and Hahne). The end of the store is reserved for the app, whose user is ''.
 */

const OPEN_SHARE = 3 / 4;
const USERS_SHARE = 15 / 16;
/** With this value, ten heavy users in a row leave about a third of the room between `OPEN_SHARE` and `USERS_SHARE`. */
const SHARE_OF_FREE = 1 / 8;

export class FairShares {
  readonly #max: number;
  readonly #byUser = new Map<string, number>();
  #used = 0;

  constructor(max: number) {
    this.#max = max;
  }

  /** Up to this much may be in use before any user is refused. */
  get openUpTo(): number {
    return this.#max * OPEN_SHARE;
  }

  get used(): number {
    return this.#used;
  }

  heldBy(user: string): number {
    return this.#byUser.get(user) ?? 0;
  }

  /** Whether the user may take this much more. Pass `used` if the store holds more than `add` has counted. */
  admits(user: string, amount = 1, used = this.#used): boolean {
    const total = used + amount;
    if (user === '' || total <= this.openUpTo) return total <= this.#max;
    return this.heldBy(user) + amount <= (this.#max * USERS_SHARE - total) * SHARE_OF_FREE;
  }

  /** `amount` is negative when the user gives something back. */
  add(user: string, amount: number): void {
    this.#used += amount;
    if (user === '') return;
    const held = this.heldBy(user) + amount;
    if (held > 0) this.#byUser.set(user, held);
    else this.#byUser.delete(user);
  }
}

/**
 * The same rule for a queue whose items leave within seconds. It counts only what users have added since the queue became crowded,
 * so it costs nothing until then, and need not learn of items that leave.
 */
export class QueueShares {
  readonly #max: number;
  #shares: FairShares | null = null;

  constructor(max: number) {
    this.#max = max;
  }

  /** Counts the item for its user, or returns false if it must be refused. */
  tryAdd(item: { readonly user: string }, queueLength: number): boolean {
    if (queueLength < this.#max * OPEN_SHARE) {
      this.#shares = null;
      return true;
    }
    const { user } = item;
    this.#shares ??= new FairShares(this.#max);
    if (!this.#shares.admits(user, 1, queueLength)) return false;
    this.#shares.add(user, 1);
    return true;
  }
}
