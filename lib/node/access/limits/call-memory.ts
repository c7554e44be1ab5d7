/** Limits the memory of the app's unfinished calls. */

import { LIMITS } from '../../../base/limits.js';
import { MiB } from '../../../config/kinds.js';
import { isMemoryShort } from '../../../config/machine-memory.js';

/** About the memory that a waiting call takes besides its data. */
export const CALL_BYTES = 1_024;
/** Beyond this size of unfinished calls, further ones are accepted only while the process has memory to spare. */
const ALWAYS_ACCEPTED_BYTES = 8 * MiB;

export class CallMemory {
  /** In an outage, most calls wait for an answer or a retry, not in a queue. */
  #bytes = 0;
  /** The recent calls of `admits`. A loop can make any number of calls before the first one reaches the queue. */
  #admittedBytes = 0;
  /** The size of the calls, in MiB, when there last was memory to spare. A look at the memory costs too much for each call. */
  #sizeWithRoom = 0;

  /** Counts a call of the app until `end`, if there is room. */
  tryBegin(bytes: number): boolean {
    if (this.#isFullWith(0)) return false;
    this.#bytes += bytes + CALL_BYTES;
    return true;
  }

  end(bytes: number): void {
    this.#bytes -= bytes + CALL_BYTES;
  }

  /** Whether there is room for a call that reaches the queue in a later microtask. If so, it counts until then. */
  admits(bytes: number): boolean {
    if (this.#isFullWith(this.#admittedBytes)) return false;
    const before = this.#admittedBytes;
    this.#admittedBytes += bytes + CALL_BYTES;
    // a microtask for each call would slow single publishes down
    if (before < MiB && this.#admittedBytes >= MiB) queueMicrotask(() => (this.#admittedBytes = 0));
    return true;
  }

  #isFullWith(moreBytes: number): boolean {
    const bytes = this.#bytes + moreBytes;
    if (bytes < ALWAYS_ACCEPTED_BYTES) return false;
    const size = Math.floor(bytes / MiB);
    if (bytes >= LIMITS.ownPublishesBytesMax || (size !== this.#sizeWithRoom && isMemoryShort(moreBytes))) return true;
    this.#sizeWithRoom = size;
    return false;
  }
}
