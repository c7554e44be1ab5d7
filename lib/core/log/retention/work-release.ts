/**
 * Trims the messages that were kept only for a group, once the group has acknowledged them. Also warns when a group has
 * lost messages or dead letters.
 */

import type { NodeId } from '../../../wire/ids.js';
import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts } from '../ports.js';
import type { ChannelStore } from '../storage/store.js';
import type { GroupBacklog } from '../storage/work/backlog.js';

const INTERVAL_MS = 250;
/** With very many channels that have work, passes become rarer, so that they take about 2 % of a processor core. */
const CHANNELS_PER_MS = 40;
const WARNING_INTERVAL_MS = 10 * 60_000;
/**
 * A failed node may return with entries from the `beforeMs` before its failure, and a channel cannot accept an entry
 * that is older than one it has trimmed. Trimming therefore waits until the group has read `afterMs` past the failure.
 * The wait ends early once new messages have taken `share` of the memory and less than that is free, because they may
 * then push out other history.
 */
const FAILURE = { beforeMs: 90_000, afterMs: 60_000, share: 1 / 8 } as const;
/** For this long after empty nodes have begun a cluster, they expect that an absent seed may bring groups. */
const SEED_WAIT_MS = 60_000;

type Ports = Pick<ChannelsPorts, 'slices' | 'timers' | 'warn' | 'timeAt' | 'beganAt' | 'hasAbsentSeed'> & {
  readonly health: Pick<ClusterHealth, 'shareOfSide'>;
};

export class WorkRelease {
  readonly #store: ChannelStore;
  readonly #ports: Ports;
  readonly #pass: (budget: number) => void;
  #nextPassAt = 0;
  /** The highest stamp in use at the last pass. It may be far ahead of a clock that was set back. */
  #highestStamp = 0;
  /** The journal is being read, and each group in it begins with a delay. */
  #delaysRestored = false;
  /** Invariant: once false, it stays false, because a seed that fails later has already sent its holds. */
  #awaitsHolds = true;
  #failed: readonly NodeId[] = [];
  readonly #lastWarnings = new WeakMap<GroupBacklog, { readonly at: number; readonly lost: number }>();
  readonly #lastDropWarnings = new WeakMap<GroupBacklog, { readonly at: number; readonly dropped: number }>();

  constructor(store: ChannelStore, ports: Ports) {
    this.#store = store;
    this.#ports = ports;
    this.#pass = ports.slices.job(() => this.#trimAndRecount());
    const isNeeded = (): boolean => store.holds.mayDelayTrimming || store.work.channelCount > 0;
    const check = (now: number): void => {
      this.#checkMissingHolds(now);
      if (store.holds.hasGroups) store.work.setShareOfSide(ports.health.shareOfSide);
      if (isNeeded() && now >= this.#nextPassAt) this.#pass(COST_PER_SHARE);
    };
    ports.timers.every(INTERVAL_MS, check, isNeeded);
    store.holds.setOnAdded((backlog) => {
      if (this.#delaysRestored) this.#delay(backlog, ports.slices.now);
    });
  }

  onTable(failed: readonly NodeId[], now: number): void {
    if (failed.some((id) => !this.#failed.includes(id))) this.expectLateEntries(now);
    this.#failed = failed;
    this.#checkMissingHolds(now);
  }

  /**
   * Empty nodes may serve before the only node that knows the groups is back, for example in a restore. Holds precede
   * everything else on a link, so they are here by the time that this node hears of that node or of its history.
   */
  #checkMissingHolds(now: number): void {
    if (!this.#awaitsHolds) return;
    const ports = this.#ports;
    const isClusterNew = ports.timeAt(now) < (ports.beganAt?.() ?? 0) + SEED_WAIT_MS;
    this.#awaitsHolds = isClusterNew && ports.hasAbsentSeed?.() === true && this.#hasRoom;
    this.#store.holds.setIncomplete(this.#awaitsHolds);
  }

  /**
   * Another node has failed, or this one is cut off or has restarted. The delay includes all waiting jobs, however old,
   * because the group may read past them without this node. Its hold would then release them before the recheck.
   */
  expectLateEntries(now: number): void {
    for (const backlog of this.#store.holds.backlogs) this.#delay(backlog, now, backlog.oldestStamp);
  }

  #delay(backlog: GroupBacklog, now: number, waitingFrom = Number.POSITIVE_INFINITY): void {
    const store = this.#store;
    const from = Math.min(waitingFrom, store.stampAt(now - FAILURE.beforeMs));
    backlog.awaitLateEntries(from, now + FAILURE.afterMs, store.addedBytes);
  }

  /** The journal does not say whether the previous process expected late entries, so a node that had peers assumes it. */
  beginRestore(hadPeers: boolean): void {
    this.#delaysRestored = hadPeers;
  }

  /** Ends the delays before finished messages from the journal can push out other history. */
  onRecordRestored(): void {
    if (!this.#delaysRestored || this.#hasRoom) return;
    this.#delaysRestored = false;
    for (const backlog of this.#store.holds.backlogs) backlog.expireDelays(Number.POSITIVE_INFINITY);
    this.releaseAll();
  }

  endRestore(): void {
    this.#delaysRestored = false;
    this.releaseAll();
  }

  /** Cleared entries count as free memory, because a full node evicts them before any other history. */
  get #hasRoom(): boolean {
    const { bytes, deletions, options } = this.#store;
    return bytes - deletions.clearedBytes <= options.historyBytesPerNode * (1 - FAILURE.share);
  }

  /** Does a whole pass at once, while the journal is restored. */
  releaseAll(): void {
    this.#pass(Number.POSITIVE_INFINITY);
  }

  *#trimAndRecount(): Generator<number, void> {
    const store = this.#store;
    const { slices } = this.#ports;
    yield* this.#includeFrom(store.holds.takeNewlyHeldFrom());
    for (const channel of store.work.recount()) {
      // Yield before trimming, not after. The recount may drop the channel from its list, so the channel must still be
      // fully trimmed when it is counted.
      yield COST.check;
      while (store.isOverLimit(channel) && store.mayRemoveFirst(channel)) {
        store.removeFirst(channel, 'size', slices.now);
        yield COST.item;
      }
      store.updateOverLimit(channel);
    }
    const shareBytes = store.options.historyBytesPerNode * FAILURE.share;
    // a wait may have ended long before this pass, if the process was suspended
    const stampAfter = (time: number): number => Math.max(store.stampAt(time), this.#highestStamp) + 1;
    for (const backlog of store.holds.backlogs) {
      backlog.limitDelays(slices.now, stampAfter);
      backlog.expireDelays(this.#hasRoom ? 0 : store.addedBytes - shareBytes);
      backlog.countLossesOfGainedSlots();
      this.#warnOfLoss(backlog, slices.now);
      this.#warnOfDroppedDeadLetters(backlog, slices.now);
    }
    this.#highestStamp = Math.max(store.closed.floor, store.closed.highestStored);
    this.#nextPassAt = slices.now + store.work.channelCount / CHANNELS_PER_MS;
  }

  *#includeFrom(stamp: number): Generator<number, void> {
    if (stamp === Number.POSITIVE_INFINITY) return;
    for (const slot of this.#store.slots.filter(({ lastStamp }) => lastStamp >= stamp)) {
      for (const channel of slot.iterateChannels()) {
        this.#store.work.include(channel);
        yield COST.check;
      }
    }
  }

  #warnOfDroppedDeadLetters(backlog: GroupBacklog, now: number): void {
    const { droppedDeadLetters: dropped, hold } = backlog;
    const last = this.#lastDropWarnings.get(backlog) ?? { at: Number.NEGATIVE_INFINITY, dropped: 0 };
    if (dropped === last.dropped || now < last.at + WARNING_INTERVAL_MS) return;
    this.#lastDropWarnings.set(backlog, { at: now, dropped });
    this.#ports.warn?.(
      `${dropped - last.dropped} dead letters of the group ${hold.group} were dropped because of their age or for lack of room; run the others with \`halod groups retry ${hold.group}\``,
    );
  }

  #warnOfLoss(backlog: GroupBacklog, now: number): void {
    const { lost, hold, isKept, refuses } = backlog;
    const last = this.#lastWarnings.get(backlog) ?? { at: Number.NEGATIVE_INFINITY, lost: 0 };
    if (lost === last.lost || now < last.at + WARNING_INTERVAL_MS) return;
    this.#lastWarnings.set(backlog, { at: now, lost });
    const reason = isKept
      ? `--history-memory is full; add workers or memory${refuses ? '' : ", or set whenFull to 'refuse'"}`
      : 'it has had no worker for a week; start one, or delete the group';
    this.#ports.warn?.(
      `the group ${hold.group} has lost ${lost - last.lost} unacknowledged messages because ${reason}`,
    );
  }
}
