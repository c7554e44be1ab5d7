/** The entries of one channel in one log: which of them are held here, and up to where readers have them. */

import { assert } from '../../runtime/errors.js';
import type { SlotLog } from './log.js';

export class ChannelPart {
  readonly log: SlotLog;
  #last: number;
  /** Invariant: never negative. While it is 0, `#removedUpTo` equals `#last`. */
  #count = 0;
  /** Invariant: `#removedUpTo` ≤ `#last`. */
  #removedUpTo: number;
  #deliveredUpTo: number;

  /**
   * This node may have forgotten the channel, so by default entries up to `forgottenUpTo` count as removed, and their readers get a gap.
   * A slot summary can raise that number beyond the log's end, but the entries after the end may still come.
   */
  constructor(log: SlotLog, last = Math.min(log.forgottenUpTo, log.end)) {
    this.log = log;
    this.#last = last;
    this.#removedUpTo = this.#last;
    this.#deliveredUpTo = this.#last;
  }

  /** The number of the channel's newest entry in this log, even if it was removed since. */
  get last(): number {
    return this.#last;
  }

  /** Number of the channel's entries in this log that are held. All of them are above `removedUpTo`. */
  get count(): number {
    return this.#count;
  }

  /** No entry of the channel up to this number is held, because retention removed them here or on other nodes. */
  get removedUpTo(): number {
    return this.#removedUpTo;
  }

  /** Readers got the entries up to here, or a gap notice in their place. Only valid while this node serves the channel. */
  get deliveredUpTo(): number {
    return this.#deliveredUpTo;
  }

  /** `previous`: the number of the channel's entry before this one in the log. */
  add(s: number, previous: number): void {
    if (this.#count++ === 0) this.#removedUpTo = previous;
    if (s > this.#last) this.#last = s;
  }

  removeFirst(s: number): void {
    assert(this.#count > 0, 'a channel holds an entry of the log from which one is removed');
    this.#count--;
    this.#removedUpTo = this.#count === 0 ? this.#last : s;
  }

  /** Entries up to `s` will not come, because retention removed them on the other nodes. */
  skipTo(s: number): void {
    if (this.#last < s) this.#last = s;
    if (this.#count === 0) this.#removedUpTo = this.#last;
  }

  setDelivered(s: number): void {
    this.#deliveredUpTo = s;
  }

  resetDelivered(): void {
    this.#deliveredUpTo = this.#removedUpTo;
  }
}
