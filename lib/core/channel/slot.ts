/** What this node holds of one slot: logs and channels. `ChannelStore.slot` creates this object with the first of them. */

import type { LogId, Slot } from '../../wire/ids.js';
import { isNewerLog } from '../../wire/log-name.js';
import type { HeldLog } from '../../wire/replication.js';
import { appended } from '../memory/appended.js';
import type { Channel } from './channel.js';
import type { ParentSlot, Replica, ReplicaProgress, SlotLog } from './log.js';

export class SlotState implements ParentSlot {
  readonly number: Slot;
  readonly #isServed: (slot: Slot) => boolean;
  #lastStamp = 0;
  #channels: Channel[] = [];
  #lastChannel: Channel | null = null;
  #logs: SlotLog[] = [];
  #own: SlotLog | null = null;
  #isOwnOutdated = false;
  #longerLog: HeldLog | null = null;

  constructor(number: Slot, isServed: (slot: Slot) => boolean) {
    this.number = number;
    this.#isServed = isServed;
  }

  /** The log that this process began last; null if it has none here. */
  get own(): SlotLog | null {
    return this.#own;
  }

  /** Another owner has begun a newer log. Readers may count older logs as fully read, so this process must begin a new one. */
  get isOwnOutdated(): boolean {
    return this.#isOwnOutdated;
  }

  findLog(id: LogId): SlotLog | undefined {
    return this.#logs.findLast((log) => log.id === id);
  }

  /** This node serves the slot: it accepts publishes, and delivers to the readers on all nodes. */
  get isServed(): boolean {
    return this.#isServed(this.number);
  }

  /** The highest stamp so far. Stamps are times that order the entries of a channel, so a new entry gets a higher one. */
  get lastStamp(): number {
    return this.#lastStamp;
  }

  raiseStamp(stamp: number): void {
    if (stamp > this.#lastStamp) this.#lastStamp = stamp;
  }

  get channels(): readonly Channel[] {
    return this.#channels;
  }

  /** The channel of the entry that was handled last. The next entry is nearly always in the same channel. */
  get lastChannel(): Channel | null {
    return this.#lastChannel;
  }

  setLastChannel(channel: Channel): void {
    this.#lastChannel = channel;
  }

  get logs(): readonly SlotLog[] {
    return this.#logs;
  }

  /** The peer's progress in each log of which it lacks entries. No entries are held of a log whose writer is unknown. */
  logsToSend(peer: Replica): ReplicaProgress[] {
    const withEntries = this.#logs.filter(({ writer }) => writer !== null).map((log) => log.progressOf(peer));
    return withEntries.filter(({ next, log }) => next <= log.end);
  }

  /** The last log of which a peer has listed more than this node held at the time. */
  get longerLog(): HeldLog | null {
    return this.#longerLog;
  }

  onLongerLog(held: HeldLog): void {
    this.#longerLog = held;
  }

  addLog(log: SlotLog): void {
    this.#logs = appended(this.#logs, log);
    if (log.isOwn) {
      this.#own = log;
      this.#isOwnOutdated = false;
    } else if (this.#own !== null && isNewerLog(log.id, this.#own.id)) this.#isOwnOutdated = true;
  }

  removeLog(log: SlotLog): void {
    this.#logs.splice(this.#logs.indexOf(log), 1);
    if (log === this.#own) this.#own = null;
    if (log.id === this.#longerLog?.logId) this.#longerLog = null;
    for (const channel of this.#channels) channel.removePart(log);
  }

  addChannel(channel: Channel): void {
    this.#channels = appended(this.#channels, channel);
  }

  removeChannel(channel: Channel): void {
    // the order does not matter, so the last one takes the free place
    this.#channels[this.#channels.indexOf(channel)] = this.#channels[this.#channels.length - 1]!;
    this.#channels.pop();
    if (this.#lastChannel === channel) this.#lastChannel = null;
  }
}
