/**
 * The upkeep that groups need on every node. It finds the jobs of a new group, releases those of a deleted one, and removes
 * the entries that have carried progress. It also warns when a group has lost jobs or dead letters.
 */

import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { Channel } from '../storage/channel.js';
import type { ChannelStore } from '../storage/store.js';
import type { GroupBacklog } from '../storage/work/backlog.js';
import type { GroupStart } from '../storage/work/group-start.js';
import { oldestStampOf } from '../storage/work/hold-merge.js';

const INTERVAL_MS = 250;
const WARNING_INTERVAL_MS = 10 * 60_000;
/** Empty nodes that have begun a cluster expect for `ms` that an absent seed may bring groups, while `freeShare` of their memory is free. */
const SEED_WAIT = { ms: 60_000, freeShare: 1 / 8 } as const;

type Ports = Pick<ChannelsPorts, 'slices' | 'timers' | 'warn' | 'timeAt' | 'beganAt' | 'hasAbsentSeed'> & {
  readonly health: Pick<ClusterHealth, 'shareOfSide'>;
};

export class WorkRelease {
  readonly #store: ChannelStore;
  readonly #ports: Ports;
  readonly #index: (budget: number) => void;
  readonly #clean: (budget: number) => void;
  /** Invariant: once false, it stays false, because a seed that fails later has already sent its holds. */
  #awaitsHolds = true;
  readonly #checkedStarts = new WeakSet<GroupStart>();
  readonly #lastWarnings = new WeakMap<GroupBacklog, { readonly at: number; readonly lost: number }>();
  readonly #lastDropWarnings = new WeakMap<GroupBacklog, { readonly at: number; readonly dropped: number }>();

  constructor(store: ChannelStore, ports: Ports) {
    this.#store = store;
    this.#ports = ports;
    this.#index = ports.slices.job(() => this.#indexChanged({ checksRemoved: true }));
    this.#clean = ports.slices.job(() => this.#cleanProgressChannels());
    const isUrgent = (): boolean => store.holds.areIncomplete || store.work.fullGroups.size > 0;
    ports.timers.every(INTERVAL_MS, (now) => this.#check(now), isUrgent);
  }

  #check(now: number): void {
    const { holds, work, progressChannels } = this.#store;
    this.checkMissingHolds(now);
    if (progressChannels.size > 0) this.#clean(COST_PER_SHARE);
    if (holds.hasGroups) work.setShareOfSide(this.#ports.health.shareOfSide);
    if (holds.hasGroups || work.fullGroups.size > 0) work.updateFull();
    for (const backlog of holds.backlogs) {
      this.#warnOfLoss(backlog, now);
      this.#warnOfDroppedDeadLetters(backlog, now);
    }
  }

  /**
   * Empty nodes may serve before the only node that knows the groups is back, for example in a restore. Holds precede
   * everything else on a link, so they are here by the time that this node hears of that node or of its history.
   */
  checkMissingHolds(now: number): void {
    if (!this.#awaitsHolds) return;
    const [store, ports] = [this.#store, this.#ports];
    const isClusterNew = ports.timeAt(now) < (ports.beganAt?.() ?? 0) + SEED_WAIT.ms;
    // cleared entries count as free memory, because a full node evicts them before any other history
    const usedBytes = store.bytes - store.deletions.clearedBytes;
    const hasRoom = usedBytes <= store.options.historyBytesPerNode * (1 - SEED_WAIT.freeShare);
    this.#awaitsHolds = isClusterNew && ports.hasAbsentSeed?.() === true && hasRoom;
    const hasEnded = store.holds.areIncomplete && !this.#awaitsHolds;
    store.holds.setIncomplete(this.#awaitsHolds);
    if (hasEnded) ports.slices.add(this.#releaseAll());
  }

  *#releaseAll(): Generator<number, void> {
    for (const channel of this.#store.activeChannels()) {
      this.#store.updateOverLimit(channel);
      yield COST.check;
    }
  }

  index(): void {
    if (this.#store.holds.hasChanged) this.#index(COST_PER_SHARE);
  }

  /** Like `index`, but at once. A journal has its holds before their entries, so it shows no jobs that were removed early. */
  indexRestored(): void {
    for (const _ of this.#indexChanged({ checksRemoved: false }));
  }

  *#indexChanged({ checksRemoved }: { readonly checksRemoved: boolean }): Generator<number, void> {
    const { holds, queues, slots } = this.#store;
    for (let backlog = holds.takeChanged(); backlog !== undefined; backlog = holds.takeChanged()) {
      const { changedAt, hold, start } = backlog;
      const isStartNew = hold.details !== undefined && !this.#checkedStarts.has(start);
      this.#checkedStarts.add(start);
      const from = holds.backlogOf(hold.group) === backlog ? oldestStampOf(hold) : Number.POSITIVE_INFINITY;
      const deadLetters = this.#store.channel(backlog.deadLetterChannel);
      if (deadLetters !== undefined) queues.of(deadLetters);
      for (const slot of slots) {
        const mayHaveWork = slot.lastStamp >= from || backlog.slots.has(slot.number);
        for (const channel of mayHaveWork ? [...slot.channelsAfter(from - 1)] : []) {
          queues.of(channel);
          if (checksRemoved && isStartNew) queues.checkRemoved(channel, backlog);
          yield COST.check;
        }
        yield COST.glance;
      }
      backlog.onIndexed(changedAt);
    }
  }

  /** An entry stays until the next pass, by when the copies usually have it. One that lacks it gets the slot's whole progress. */
  *#cleanProgressChannels(): Generator<number, void> {
    const { progressChannels } = this.#store;
    for (const [channel, upTo] of [...progressChannels]) {
      if (!progressChannels.has(channel)) continue;
      progressChannels.set(channel, channel.lastStamp);
      yield this.#removeProgressUpTo(channel, upTo);
    }
  }

  /** Call it after each record of the journal. */
  dropProgressEntries(): void {
    for (const channel of this.#store.progressChannels.keys()) this.#removeProgressUpTo(channel, channel.lastStamp);
  }

  /** Returns the cost. */
  #removeProgressUpTo(channel: Channel, stamp: number): number {
    const store = this.#store;
    const { length } = channel;
    while (store.mayRemoveFirst(channel) && store.entries.stampOf(channel.at(0)!) <= stamp)
      store.removeFirst(channel, 'size', this.#ports.slices.now, /* freesId */ true);
    if (channel.length === 0) store.forgetChannel(channel);
    return COST.check + (length - channel.length) * COST.item;
  }

  #warnOfDroppedDeadLetters(backlog: GroupBacklog, now: number): void {
    const { droppedDeadLetters: dropped, group } = backlog;
    const last = this.#lastDropWarnings.get(backlog) ?? { at: Number.NEGATIVE_INFINITY, dropped: 0 };
    if (dropped === last.dropped || now < last.at + WARNING_INTERVAL_MS) return;
    this.#lastDropWarnings.set(backlog, { at: now, dropped });
    this.#ports.warn?.(
      `${dropped - last.dropped} dead letters of the group ${group} were dropped because of their age${backlog.refuses ? '' : ' or for lack of room'}; run the others with \`halod groups retry ${group}\``,
    );
  }

  #warnOfLoss(backlog: GroupBacklog, now: number): void {
    const { lost, group, refuses } = backlog;
    const last = this.#lastWarnings.get(backlog) ?? { at: Number.NEGATIVE_INFINITY, lost: 0 };
    if (lost === last.lost || now < last.at + WARNING_INTERVAL_MS) return;
    this.#lastWarnings.set(backlog, { at: now, lost });
    this.#ports.warn?.(
      `the group ${group} has lost ${lost - last.lost} unacknowledged messages because --history-memory is full; add workers or memory${refuses ? '' : ", or set whenFull to 'refuse'"}`,
    );
  }
}
