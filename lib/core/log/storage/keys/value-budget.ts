/**
 * The memory that the values of keys take on this node, and who may take more of it. A value counts for the user who set it last.
 * The figures follow from the stored entries, so copies and restarted nodes have them too.
 */
import { FairShares } from '../../../runtime/memory/fair-shares.js';
import { bytesOfValue, type Newest } from './keys.js';

/** Other nodes are asked to refuse a user who is in `#excess` here, and holds more than this share of the memory. */
const HEAVY_USER_SHARE = 1 / 8;
/** Other nodes are asked to refuse the app's keys too once the values take this multiple of their budget, as on a smaller machine. */
const OVERFULL_FACTOR = 1.5;

export class ValueBudget {
  readonly bytesMax: number;
  readonly #shares: FairShares;
  #bytes = 0;
  /**
   * By user, the bytes that this node would have refused. It must store them all the same if another owner has accepted them, or if
   * it replaces a failed node. They do not count against the app and the other users.
   */
  readonly #excess = new Map<string, number>();
  /** Invariant: the sum of the values in `#excess`. */
  #excessBytes = 0;
  /** Users whose values take too much memory on another node (heavy-key-users.ts). */
  readonly #refused = new Set<string>();
  readonly #isNeededForWork: () => boolean;

  constructor(bytesMax: number, isNeededForWork: () => boolean) {
    this.#isNeededForWork = isNeededForWork;
    this.bytesMax = bytesMax;
    this.#shares = new FairShares(bytesMax);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether this node, as the owner, accepts a value of the user that takes this much more. */
  admits(user: string, growth: number): boolean {
    return !this.isNeededForWork && !this.isFullElsewhere && !this.#refused.has(user) && this.#hasRoom(user, growth);
  }

  /** More keys could push out jobs that were acknowledged. */
  get isNeededForWork(): boolean {
    return this.#isNeededForWork();
  }

  get isFullElsewhere(): boolean {
    return this.#refused.has('');
  }

  setRefused(user: string, isRefused: boolean): void {
    if (isRefused) this.#refused.add(user);
    else this.#refused.delete(user);
  }

  /** The users whom other owners should refuse. '' stands for the app and all users. */
  *heavyUsers(): Iterable<string> {
    // a heavy user's excess must not shut out everyone else
    let bytes = this.#bytes;
    for (const [user, excess] of this.#excess) {
      if (this.#shares.heldBy(user) <= this.bytesMax * HEAVY_USER_SHARE) continue;
      bytes -= excess;
      if (!this.#hasRoom(user, 1)) yield user;
    }
    if (bytes > this.bytesMax * OVERFULL_FACTOR || this.isNeededForWork) yield '';
  }

  #hasRoom(user: string, growth: number): boolean {
    return this.#shares.admits(user, growth, this.#countedBytes);
  }

  /** The bytes without the excess. But leaving it out must not bring them below `openUpTo`, or heavy users would be admitted again. */
  get #countedBytes(): number {
    return Math.max(this.#bytes - this.#excessBytes, Math.min(this.#bytes, this.#shares.openUpTo));
  }

  /** The newest entry of a key was added, replaced or forgotten. `growth` includes the channel's overhead if this is its first or last value. */
  replace(before: Newest | undefined, after: Newest | undefined, growth: number): void {
    // the usual case: a user sets a key again, and its size stays the same
    if (growth === 0 && before?.user === after?.user) return;
    const freedExcess = before === undefined ? 0 : this.release(before, -growth);
    this.#bytes -= freedExcess;
    const added = growth + freedExcess;
    const user = after?.user ?? '';
    if (user !== '' && added > 0 && !this.#hasRoom(user, added)) this.#addExcess(user, added);
    this.#bytes += added;
    this.#shares.add(user, bytesOfValue(after));
  }

  /** Frees the memory of a whole channel at once. Its users stay charged until `release` was called for each key. */
  dropChannel(bytes: number): void {
    this.#bytes -= bytes;
  }

  /** Stops charging the value to its user. Returns the fall of the user's excess. `freedBytes` may include the channel's overhead. */
  release(value: Newest, freedBytes = 0): number {
    const { user } = value;
    this.#shares.add(user, -bytesOfValue(value));
    const excess = this.#excess.get(user);
    if (excess === undefined) return 0;
    const isLast = this.#shares.heldBy(user) === 0;
    const freed = isLast ? excess : Math.min(excess, Math.max(bytesOfValue(value), freedBytes));
    this.#addExcess(user, -freed);
    return freed;
  }

  #addExcess(user: string, bytes: number): void {
    this.#excessBytes += bytes;
    const excess = (this.#excess.get(user) ?? 0) + bytes;
    if (excess > 0) this.#excess.set(user, excess);
    else this.#excess.delete(user);
  }
}
