/**
 * On an owner: knows which of a group's channels is next. Each slot with work has a *turn*, at the time from which its
 * first channel could have been handed out. One heap of turns thus orders old jobs before new ones, lets busy channels
 * alternate, and makes jobs wait for their delay or backoff, however many there are.
 */

import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { Slot } from '../../../wire/ids.js';
import { CLOCKS_DIFFER_MS } from '../../log/storage/stamp-clock.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { laneOf } from '../../log/storage/work/group-channels.js';
import { type SlotWork, slotsOf, type WorkQueue } from '../../log/storage/work/slot-work.js';
import { COST, COST_PER_TURN } from '../../runtime/slices.js';
import { Timer, TimerQueue } from '../../runtime/timer-queue.js';
import { NEVER } from '../../runtime/timers.js';
import { DeadLetterWriter } from './dead-letter-writer.js';
import { GapOffers } from './gap-offers.js';
import { changedRecord, dueTimeOf, isJob, isSuspect, queuedAt, recordOf } from './jobs.js';
import type { Leases } from './leases.js';
import type { GroupParts } from './parts.js';
import { type ProgressWriter, SlotChange } from './progress-writer.js';
import { type GroupSettings, isLastTry, settingsOf } from './settings.js';

/** One write passes at most this many entries that are no jobs. */
const PASSED_PER_WRITE = 1_000;

/** Only `Schedule` sets its fields. It never fires. */
export class Turn extends Timer {
  readonly slot: Slot;
  /** The queues that were due when the slot was last checked, the oldest first; otherwise the one that will be next. */
  queues: readonly WorkQueue[] = [];
  /** From when the first of them is due, by the monotonic clock; `NEVER` if the turn is only for a gap. */
  queuesAt = NEVER;

  constructor(turns: TimerQueue, slot: Slot) {
    super(turns, () => {}, 'plain');
    this.slot = slot;
  }
}

export class Schedule {
  readonly gaps: GapOffers;
  readonly #parts: GroupParts;
  readonly #backlog: GroupBacklog;
  readonly #writer: ProgressWriter;
  readonly #leases: Leases;
  readonly #deadLetters: DeadLetterWriter;
  /** Turns may lie in the past, where their order matters too. */
  readonly #heap = new TimerQueue({ now: -NEVER });
  /** Invariant: exactly the turns that are in `#heap`. */
  readonly #turns = new Map<Slot, Turn>();
  /** A queue of each slot that has a suspect waiting. Those get no turn. */
  readonly #suspects = new Map<Slot, WorkQueue>();
  /** The slots that have to be checked now, and those that could not be, which are tried again soon. */
  readonly #changed = new Set<Slot>();
  readonly #blocked = new Set<Slot>();
  readonly #checkChanged: (budget: number) => void;
  #settings: GroupSettings;

  /** `onChecked` follows each round of checks. */
  constructor(parts: GroupParts, backlog: GroupBacklog, writer: ProgressWriter, leases: Leases, onChecked: () => void) {
    this.#parts = parts;
    this.#backlog = backlog;
    this.#writer = writer;
    this.#leases = leases;
    this.#settings = settingsOf(backlog.hold);
    this.gaps = new GapOffers(parts.slices);
    this.#deadLetters = new DeadLetterWriter(parts, backlog, writer, (slot) => {
      this.markChanged(slot);
      this.update();
    });
    this.#checkChanged = parts.slices.job(() => this.#checkAll(onChecked));
    this.markAllChanged();
  }

  get settings(): GroupSettings {
    return this.#settings;
  }

  /** Call it when the group's hold may have changed. */
  applySettings(): void {
    const settings = settingsOf(this.#backlog.hold);
    if (JSON.stringify(settings) !== JSON.stringify(this.#settings)) this.markAllChanged();
    this.#settings = settings;
  }

  markChanged(slot: Slot): void {
    this.#changed.add(slot);
  }

  markAllChanged(): void {
    for (const slot of this.#turns.keys()) this.#changed.add(slot);
    for (const [slot, work] of slotsOf(this.#backlog)) if (work.slot.isServed) this.#changed.add(slot);
  }

  get hasBlocked(): boolean {
    return this.#blocked.size > 0;
  }

  retryBlocked(): void {
    for (const slot of this.#blocked) this.#changed.add(slot);
    this.#blocked.clear();
  }

  /** Checks the slots that have changed. Returns false if there are so many that some are left for later turns. */
  update(): boolean {
    if (this.#changed.size > 0) this.#checkChanged(COST_PER_TURN);
    return this.#changed.size === 0;
  }

  *#checkAll(onChecked: () => void): Generator<number, void> {
    for (const slot of this.#changed) yield this.check(slot);
    onChecked();
  }

  /** The turn that is first, which may not be due yet. */
  get first(): Turn | undefined {
    return this.#heap.first as Turn | undefined;
  }

  get firstSuspect(): WorkQueue | undefined {
    return this.#suspects.values().next().value;
  }

  /** About how many channels could be handed out now, up to `max`. */
  countDue(max: number): number {
    let count = 0;
    for (const turn of this.#heap.dueAt(this.#parts.slices.now)) {
      count += Math.max(1, (turn as Turn).queues.length);
      if (count >= max) return max;
    }
    return count;
  }

  /** Gives the slot its turn, after passing the entries that are no jobs. Returns the cost. */
  check(slot: Slot): number {
    this.#changed.delete(slot);
    this.#suspects.delete(slot);
    const work = slotsOf(this.#backlog).get(slot);
    const isServed =
      work?.slot.isServed && this.#parts.channels.store.holds.backlogOf(this.#backlog.group) === this.#backlog;
    const mayWrite = isServed && this.#writer.mayWrite(this.#backlog, slot);
    if (isServed && !mayWrite) this.#blocked.add(slot);
    if (!mayWrite || work.losses.size === 0) this.gaps.forget(slot);
    if (!mayWrite) {
      this.#removeTurn(slot);
      return COST.check;
    }
    work.countLost();
    const change = new SlotChange();
    this.#setTurn(work, change);
    if (work.queues.length + work.losses.size === 0) finishOrphans(work, change);
    if (!change.isEmpty && !this.#writer.write(work, change)) this.#blocked.add(slot);
    return COST.check * (1 + work.queues.length) + (change.isEmpty ? 0 : COST.send);
  }

  #setTurn(work: SlotWork, change: SlotChange): void {
    const { now } = this.#parts.slices;
    const { delayMs } = this.#settings;
    if (delayMs) work.checkStamps(this.#parts.clock.at(now), delayMs);
    const busyLanes = this.#leases.adopt(work);
    const due: { readonly queue: WorkQueue; readonly at: number }[] = [];
    let [next, nextAt]: [WorkQueue | null, number] = [null, NEVER];
    for (const queue of work.queues) {
      if (queue.isOfDeadLetters || (busyLanes.length > 0 && busyLanes.includes(laneOf(queue.channel.name)))) continue;
      const at = this.#dueAtOf(queue, change);
      if (at <= now) due.push({ queue, at });
      if (at < nextAt) [next, nextAt] = [queue, at];
    }
    const slot = work.slot.number;
    const at = Math.min(nextAt, this.gaps.dueAtOf(work));
    if (at === NEVER) return this.#removeTurn(slot);
    const turn = this.#turns.get(slot) ?? new Turn(this.#heap, slot);
    this.#turns.set(slot, turn);
    turn.queues = due.length > 1 ? due.sort((a, b) => a.at - b.at).map(({ queue }) => queue) : next ? [next] : [];
    turn.queuesAt = nextAt;
    turn.setAt(at);
  }

  #removeTurn(slot: Slot): void {
    this.#turns.get(slot)?.cancel();
    this.#turns.delete(slot);
  }

  /** From when the queue's first job may be handed out, by the monotonic clock; `NEVER` if something else comes first. */
  #dueAtOf(queue: WorkQueue, change: SlotChange): number {
    const { clock, slices } = this.#parts;
    const slot = queue.work.slot.number;
    // entries from other nodes may belong before this one, or delete it
    if (queue.channel.isBehind) this.#blocked.add(slot);
    if (queue.channel.isBehind || this.#passNonJobs(queue, change)) return NEVER;
    const record = recordOf(queue, queue);
    const time = clock.at(slices.now);
    if (isLastTry(record.tries, this.#settings)) this.#deadLetters.move(queue);
    else if (isSuspect(record)) this.#suspects.set(slot, queue);
    // a failure in the future shows that the clock was set back
    else if (record.failedAt > time + CLOCKS_DIFFER_MS)
      change.update(queue.log, changedRecord(record, Math.floor(time), { failedAt: Math.floor(time) }));
    else {
      // stamps may be ahead of the clock, which must not make a job wait
      const publishedAt = Math.min(queue.stamp / STAMPS_PER_MS, time);
      const dueTime = Math.max(publishedAt, dueTimeOf(queue, queue.stamp, record, this.#settings));
      return Math.max(slices.now + (dueTime - time), queue.servedAt);
    }
    return NEVER;
  }

  /** Finishes the entries before the queue's first job, and returns whether there are any. */
  #passNonJobs(queue: WorkQueue, change: SlotChange): boolean {
    const { store } = this.#parts.channels;
    const end = Math.min(queue.channel.length, queue.index + PASSED_PER_WRITE);
    let index = queue.index;
    for (; index < end; index++) {
      const queued = queuedAt(store, queue, index);
      if (index > queue.index && this.#backlog.isDone(queued.log, queued.s)) continue;
      if (isJob(store, queue, queued)) break;
      change.finish(queued.log, queued.s);
    }
    return index > queue.index;
  }
}

/** In a slot without queues or losses, the records are those of jobs that were cleared, or whose loss is reported. */
function finishOrphans(work: SlotWork, change: SlotChange): void {
  for (const [log, jobs] of work.jobs)
    for (const { s, lease } of jobs.values()) if (lease === null && s <= log.end) change.finish(log, s);
}
