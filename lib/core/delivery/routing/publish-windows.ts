/**
 * Backpressure for publishers. Counts this node's unanswered publishes per owner, and says when the node should pause
 * accepting more. An owner that does not answer at all is *stuck*. Its publishes are not counted, so that it cannot
 * block other owners' channels.
 */
import type { NodeId } from '../../../wire/ids.js';
import { SendWindow } from '../../runtime/send-window.js';

/** Each message counts as this many bytes more, for the work and the memory that do not depend on its size. */
export const MESSAGE_OVERHEAD_BYTES = 256;
/** Publishers wait this long for a peer that makes no progress. */
export const STUCK_AFTER_MS = 1_000;
const OWNER_BYTES_MAX = 4 * 1024 * 1024;
const TOTAL_BYTES_MAX = 16 * 1024 * 1024;

/** The publishes in flight to one owner. Only `PublishWindows` may change the fields. */
export interface OwnerLoad {
  readonly window: SendWindow;
  /** The total size of the unanswered publishes that were added after `stuckUntil`. */
  bytes: number;
  /** When the owner last answered, or had nothing to answer. */
  progressAt: number;
  /** When the owner last stopped being stuck. It is infinite from when the owner gets stuck until its next answer. */
  stuckUntil: number;
}

export class PublishWindows {
  /** Keyed by owner. The key `undefined` is for slots that have no owner. */
  readonly #loads = new Map<NodeId | undefined, OwnerLoad>();
  /** Invariant: the loads whose bytes fill their windows. */
  readonly #full = new Set<OwnerLoad>();
  /** Invariant: the sum over `#loads`. */
  #bytes = 0;

  hasRoom(now: number): boolean {
    if (this.#isOpen()) return true;
    for (const load of this.#loads.values()) {
      if (load.bytes === 0 || now - load.progressAt < STUCK_AFTER_MS) continue;
      load.stuckUntil = Number.POSITIVE_INFINITY;
      this.#change(load, -load.bytes);
    }
    return this.#isOpen();
  }

  /** Returns what to pass to `onAnswered`. */
  add(owner: NodeId | undefined, bytes: number, now: number): OwnerLoad {
    let load = this.#loads.get(owner);
    if (load === undefined) {
      load = { window: new SendWindow(OWNER_BYTES_MAX), bytes: 0, progressAt: now, stuckUntil: -1 };
      this.#loads.set(owner, load);
    }
    if (load.bytes === 0) load.progressAt = now;
    if (now > load.stuckUntil) this.#change(load, bytes + MESSAGE_OVERHEAD_BYTES);
    return load;
  }

  onAnswered(load: OwnerLoad, bytes: number, addedAt: number, now: number): void {
    load.progressAt = now;
    load.stuckUntil = Math.min(load.stuckUntil, now);
    if (addedAt <= load.stuckUntil) return;
    load.window.onAcknowledged(bytes + MESSAGE_OVERHEAD_BYTES, now);
    this.#change(load, -bytes - MESSAGE_OVERHEAD_BYTES);
  }

  /** Call it when the table changes, so that former owners do not stay in memory. */
  deleteIdle(): void {
    for (const [owner, { bytes }] of this.#loads) if (bytes === 0) this.#loads.delete(owner);
  }

  #isOpen(): boolean {
    return this.#full.size === 0 && this.#bytes < TOTAL_BYTES_MAX;
  }

  #change(load: OwnerLoad, bytes: number): void {
    load.bytes += bytes;
    this.#bytes += bytes;
    if (load.bytes >= load.window.bytes) this.#full.add(load);
    else if (this.#full.size > 0) this.#full.delete(load);
  }
}
