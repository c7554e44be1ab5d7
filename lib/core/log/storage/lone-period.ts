/**
 * The *lone period* of a node that starts a cluster with an empty history lasts until it has a peer. The node may be the
 * restarted first node of a cluster that is still running, in which case the period ends with a merge. That cluster's
 * entries are older than the stamps that this node has closed, but are late only for this node's own readers. See
 * "A first node that restarts empty" in docs/design/patterns.md. The much shorter wait of clients is in cluster/lone-start.ts.
 */

import { LIMITS } from '../../../base/limits.js';

interface Selection {
  readonly key: string;
  includes(channel: string): boolean;
}

/** Readers have passed the entries of these channels with stamps in (`after`, `upTo`]. */
interface Passage {
  readonly selection: Selection;
  readonly after: number;
  readonly upTo: number;
}

/** Stands for the selections that exceed the limit. */
const EVERY_CHANNEL: Selection = { key: '', includes: () => true };

export class LonePeriod {
  /** `over` also covers nodes that never had such a period, because they joined a cluster or restored their history. */
  #state: 'starting' | 'alone' | 'merged' | 'over' = 'starting';
  #closedUpTo = 0;
  /** By the key of the selection. */
  readonly #reads = new Map<string, Passage>();

  get isAlone(): boolean {
    return this.#state === 'alone';
  }

  get hasMerged(): boolean {
    return this.#state === 'merged';
  }

  begin(): void {
    if (this.#state === 'starting') this.#state = 'alone';
  }

  /** This node has restored its history, or is being joined. */
  end(): void {
    if (!this.hasMerged) this.#state = 'over';
  }

  /** The table has other members. Returns whether that is a merge, because they have not joined this node. */
  onOtherMembers(): boolean {
    const isMerge = this.isAlone;
    if (isMerge) this.#state = 'merged';
    this.end();
    return isMerge;
  }

  // who has passed an entry

  onClosed(stamp: number): void {
    if (this.isAlone) this.#closedUpTo = stamp;
  }

  /** A reader has got a page. */
  onRead(read: Selection, after: number): void {
    const selection = this.#reads.has(read.key) || this.#reads.size < LIMITS.patternStreamsMax ? read : EVERY_CHANNEL;
    const earlier = this.#reads.get(selection.key)?.after ?? after;
    this.#reads.set(selection.key, { selection, after: Math.min(after, earlier), upTo: this.#closedUpTo });
  }

  /** Whether a position from this period may still be in use for the channel, and is past an entry with this stamp. */
  isPassed(channel: string, stamp: number): boolean {
    for (const { selection, after, upTo } of this.#reads.values())
      if (stamp > after && stamp <= upTo && selection.includes(channel)) return true;
    return false;
  }

  get hasReaders(): boolean {
    return this.#reads.size > 0;
  }

  /** Whether only this node's own readers rely on this closed stamp. */
  wasClosedAlone(closed: number): boolean {
    return closed <= this.#closedUpTo && this.#state !== 'over';
  }
}
