/**
 * Decides which entries from peers or the journal are late, which means that readers of patterns may already be past them.
 * Those readers get such an entry at a later place (features/patterns/late-entries.ts), or else a gap.
 */

import type { Slot } from '../../../wire/ids.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts } from '../ports.js';
import type { Channel } from './channel.js';
import type { ClosedStamps } from './closed-stamps.js';
import type { Entries } from './entries.js';
import type { LonePeriod } from './lone-period.js';
import type { SlotState } from './slot.js';

/** What these rules need of `ChannelStore`. */
interface Store {
  readonly options: ChannelsOptions;
  readonly entries: Entries;
  readonly closed: ClosedStamps;
  readonly lone: LonePeriod;
  slot(number: Slot): SlotState;
  stampAt(now: number): number;
}

export class LateArrivals {
  readonly #store: Store;
  readonly #ports: Pick<ChannelsPorts, 'onLate'>;
  #isIgnoring = false;

  constructor(store: Store, ports: Pick<ChannelsPorts, 'onLate'>) {
    this.#store = store;
    this.#ports = ports;
  }

  /** Entries that `receive` adds are not late, because they have arrived before, or were reported as missed. */
  ignoreDuring(receive: () => void): void {
    this.#isIgnoring = true;
    try {
      receive();
    } finally {
      this.#isIgnoring = false;
    }
  }

  /** The closed stamp with which to compare an entry's stamp. It is 0 if no reader of that entry can rely on one. */
  closedFor(channel: string, slot: Slot, stamp: number): number {
    const { lone } = this.#store;
    const closed = this.#store.closed.of(slot);
    return stamp <= closed && lone.wasClosedAlone(closed) && !lone.isPassed(channel, stamp) ? 0 : closed;
  }

  /** Call it after a received entry has been added to its channel. A late entry is reported. */
  onReceived(channel: Channel, address: number, stamp: number, now: number): void {
    if (this.#isIgnoring || channel.isProgress || !this.#isLate(channel, address, stamp)) return;
    this.#ports.onLate?.(channel, this.#mayPrecedeForgotten(channel, address, now) ? undefined : address);
  }

  /** Entries up to this stamp were removed before they came here. Readers of patterns who are past them must learn of it. */
  onMissed(channel: Channel, stamp: number): void {
    const closed = this.closedFor(channel.name, channel.slot.number, stamp);
    if (closed > 0 && stamp <= closed && !this.#isIgnoring && !channel.isProgress)
      this.#ports.onLate?.(channel, undefined);
  }

  /** Whether readers of patterns may be past the entry, or may have got a later entry of its message from this node. */
  #isLate(channel: Channel, address: number, stamp: number): boolean {
    const closed = this.closedFor(channel.name, channel.slot.number, stamp);
    return stamp <= closed || (closed > 0 && channel.slot.isServed && channel.otherEntriesOf(address).length > 0);
  }

  /**
   * Whether the entry has long expired, and this node may have forgotten its channel since, along with a retry or a
   * deletion of the message. Such an entry gets no later place, so readers get a gap.
   */
  #mayPrecedeForgotten(channel: Channel, address: number, now: number): boolean {
    const store = this.#store;
    const { emptyChannelTtlMs, idTtlMs } = store.options;
    const stamp = store.entries.stampOf(address);
    if (stamp >= store.stampAt(now - Math.max(emptyChannelTtlMs, channel.limits.keptMs + idTtlMs))) return false;
    if (channel.otherEntriesOf(address).length > 0) return false;
    const { logs, forgottenLogs } = store.slot(channel.slot.number);
    return forgottenLogs.size > 0 || logs.some(({ purgedUpTo }) => purgedUpTo > 0);
  }
}
