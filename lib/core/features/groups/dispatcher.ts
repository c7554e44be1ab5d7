/**
 * On an owner: hands a group's jobs in this node's slots to the nodes of its workers, and stores what they report. A
 * worker gets its answer once the writes of its call are committed. schedule.ts knows what is next, and leases.ts who has what.
 */

import { LIMITS } from '../../../base/limits.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId, Slot } from '../../../wire/ids.js';
import type { JobReport, PatternMessageOf, WorkOffer } from '../../../wire/peer/patterns.js';
import type { StoredLease } from '../../../wire/peer/progress.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { laneOf } from '../../log/storage/work/group-channels.js';
import { type SlotWork, slotsOf, type WorkQueue } from '../../log/storage/work/slot-work.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { NEVER } from '../../runtime/timers.js';
import type { PatternReply } from '../patterns/requests.js';
import { BatchPart } from './batch-part.js';
import { changedRecord, dueTimeOf, isJob, isOftenTried, itemOf, mustBeAlone, queuedAt, recordOf } from './jobs.js';
import { Leases, type LeaseTerms, leasedJobsOf } from './leases.js';
import type { GroupParts } from './parts.js';
import { Commits, type ProgressWriter, SlotChange } from './progress-writer.js';
import { GAP_NUMBER } from './receipt.js';
import { Schedule } from './schedule.js';
import { isLastTry } from './settings.js';

/** If the node that was woken takes nothing for this long, its workers are busy or gone, and the next node is woken. */
const NEXT_WAKE_MS = 10;

type TakeRequest = PatternMessageOf<'group-take'>;

export class JobDispatcher {
  readonly backlog: GroupBacklog;
  readonly schedule: Schedule;
  readonly leases: Leases;
  readonly #parts: GroupParts;
  readonly #writer: ProgressWriter;
  /** The nodes whose last offer had no work, the one that has waited longest first. They are woken one at a time. */
  readonly #watchers = new Set<NodeId>();
  readonly #wakeTimer: Timer;
  #nextWakeAt = 0;

  constructor(parts: GroupParts, backlog: GroupBacklog, writer: ProgressWriter) {
    this.#parts = parts;
    this.backlog = backlog;
    this.#writer = writer;
    this.#wakeTimer = parts.timers.create(() => this.#wakeIfDue());
    this.leases = new Leases(parts, backlog, writer);
    this.schedule = new Schedule(parts, backlog, writer, this.leases, () => this.#wakeIfDue());
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  /** Requires that all of this node's slots are readable. */
  onAsk({ id }: PatternMessageOf<'group-ask'>, reply: PatternReply): void {
    this.schedule.retryBlocked();
    if (!this.#prepare()) return reply.refuse();
    const [commits, part] = [new Commits(), new BatchPart()];
    for (const batch of id === '' ? [] : this.leases.batchesOf(id)) {
      for (const slot of batch.slots) this.#addLeased(slot, batch, part);
      // a worker would take a batch whose jobs are all deleted for empty, and keep asking for it
      if (part.jobs.length === 0) continue;
      this.leases.repeat(batch.receipt, commits);
      return this.#sendJobs(reply, batch, part, commits);
    }
    this.#sendJobs(reply, { receipt: '', durationMs: 0 }, part, commits);
  }

  /** Leases expire only when a worker asks for jobs, so until then a late renewal or acknowledgement still works. */
  #prepare(): boolean {
    // a slot that was not checked may have leases that have not been started again yet
    if (!this.schedule.update()) return false;
    this.leases.expire();
    return this.schedule.update();
  }

  #addLeased(slot: Slot, terms: Pick<LeaseTerms, 'receipt' | 'durationMs'>, part: BatchPart): void {
    const { store } = this.#parts.channels;
    const work = slotsOf(this.backlog).get(slot);
    if (!work?.slot.isServed) return;
    for (const { log, record, lease } of leasedJobsOf(work, terms.receipt)) {
      for (const queue of work.queues.filter(({ channel }) => laneOf(channel.name) === lease.lane)) {
        const index = store.entries.around(queue.channel, log, record.s).upTo;
        const queued = index < 0 ? null : queuedAt(store, queue, index);
        if (queued?.s !== record.s || store.entryAt(queue.channel, queued.address).isErased) continue;
        part.addGap(this.schedule.gaps.offer(work, terms));
        part.addJob(itemOf(store, queue, queued), record);
      }
    }
  }

  onTake(request: TakeRequest, reply: PatternReply): void {
    const [commits, part] = [new Commits(), new BatchPart()];
    this.#watchers.delete(reply.to);
    this.#nextWakeAt = 0;
    if (!this.#prepare()) return reply.refuse();
    const suspect = this.schedule.firstSuspect;
    if (!request.wantsSuspect) this.#takeInTurn(request, part, commits);
    else if (suspect !== undefined && !this.leases.hasSuspect) this.#lease([suspect], request, part, commits);
    this.schedule.update();
    this.#sendJobs(reply, request.terms, part, commits);
  }

  #takeInTurn(request: TakeRequest, part: BatchPart, commits: Commits): void {
    const { schedule } = this;
    // the workers at other nodes get their share
    const nodes = 1 + this.#watchers.size;
    let channels = nodes === 1 ? request.channels : Math.ceil(schedule.countDue(request.channels * nodes) / nodes);
    while (channels > 0 && part.jobs.length < request.limit && part.gaps.length < LIMITS.patternPageMax) {
      const turn = schedule.first;
      if (turn === undefined || turn.at > this.#now || part.isComplete || commits.hasFailed) return;
      const { slot, queues, queuesAt } = turn;
      const work = slotsOf(this.backlog).get(slot);
      if (work !== undefined && this.#writer.mayWrite(this.backlog, slot)) {
        const leased = queuesAt > this.#now ? null : this.#lease(queues.slice(0, channels), request, part, commits);
        if (leased === 0) return;
        if (leased === null) part.addGap(schedule.gaps.offer(work, request.terms));
        channels -= leased ?? 0;
      }
      schedule.check(slot);
    }
  }

  /**
   * Leases the first jobs of these queues of one slot, which must be due. One write covers them all, so a long backlog needs
   * far fewer writes than it has jobs. Returns the number of queues that have fitted into the batch.
   */
  #lease(queues: readonly WorkQueue[], request: TakeRequest, part: BatchPart, commits: Commits): number {
    const { work } = queues[0]!;
    const change = new SlotChange();
    // a channel and its retry channel may both be due
    const lanes = new Set<number>();
    for (const queue of queues) {
      if (part.jobs.length >= request.limit || part.isComplete) break;
      const lane = laneOf(queue.channel.name);
      const isAlone = mustBeAlone(recordOf(queue, queue));
      if (lanes.has(lane) || (isAlone && request.count + part.jobs.length > 0)) continue;
      lanes.add(lane);
      this.#leaseJobs(queue, this.leases.begin(request.terms, lane), request, part, change);
      if (isAlone) part.close();
    }
    if (lanes.size > 0) part.addGap(this.schedule.gaps.offer(work, request.terms));
    // the jobs may not be committed yet, but they are once this later entry of their log is
    if (!change.isEmpty) this.#writer.write(work, change, commits);
    return lanes.size;
  }

  #leaseJobs(
    queue: WorkQueue,
    lease: StoredLease,
    { count, limit }: TakeRequest,
    part: BatchPart,
    change: SlotChange,
  ): void {
    const { channels, clock } = this.#parts;
    const { store } = channels;
    const { settings } = this.schedule;
    const time = clock.at(this.#now);
    const end = Math.min(queue.channel.length, queue.index + (isOftenTried(recordOf(queue, queue)) ? 1 : 2 * limit));
    for (let i = queue.index; i < end && part.jobs.length < limit && !part.isComplete; i++) {
      const queued = queuedAt(store, queue, i);
      if (this.backlog.isDone(queued.log, queued.s) || !isJob(store, queue, queued)) continue;
      const record = recordOf(queue, queued);
      const mustWait =
        mustBeAlone(record) ||
        isLastTry(record.tries, settings) ||
        dueTimeOf(queue, queued.stamp, record, settings) > time;
      if (mustWait && i > queue.index) break;
      const leased = changedRecord(record, Math.floor(time), { lease, number: count + part.jobs.length + 1 });
      change.update(queued.log, leased);
      part.addJob(itemOf(store, queue, queued), leased);
    }
  }

  #sendJobs(
    reply: PatternReply,
    terms: Pick<LeaseTerms, 'receipt' | 'durationMs'>,
    part: BatchPart,
    commits: Commits,
  ): void {
    const { receipt, durationMs } = terms;
    const { gaps, jobs, numbers, attempts, isComplete } = part;
    // further calls must not take jobs as if the link were free while these wait for their commit
    reply.queue?.charge(part.bytes);
    commits.whenDone((isCommitted) => {
      if (!isCommitted) return reply.refuse();
      const offer = this.#offer();
      const isSuspectLeased = receipt === '' && this.leases.hasSuspect;
      if (offer.channels === 0) this.#watchers.add(reply.to);
      reply.send({
        type: 'group-jobs',
        offer,
        isSuspectLeased,
        receipt,
        durationMs,
        gaps,
        jobs,
        numbers,
        attempts,
        isComplete,
      });
      this.#wakeIfDue();
    });
  }

  /** From when there is something to hand out, or a lease to end. */
  get #dueAt(): number {
    return Math.min(this.schedule.first?.at ?? NEVER, this.leases.nextExpiryAt);
  }

  #offer(): WorkOffer {
    const { schedule } = this;
    const waitedMs = this.#now - this.#dueAt;
    const hasSuspects = schedule.firstSuspect !== undefined;
    if (waitedMs < 0) return { channels: 0, since: 0, hasSuspects };
    const since = Math.max(0, Math.round((this.#parts.clock.at(this.#now) - waitedMs) * STAMPS_PER_MS));
    return { channels: Math.max(1, schedule.countDue(LIMITS.patternPageMax)), since, hasSuspects };
  }

  #wakeIfDue(): void {
    const [watcher] = this.#watchers;
    if (watcher === undefined) return;
    const at = Math.max(this.#dueAt, this.#nextWakeAt);
    if (at > this.#now) return at < NEVER ? this.#wakeTimer.setAtLatest(at) : undefined;
    this.#watchers.delete(watcher);
    this.#nextWakeAt = this.#now + NEXT_WAKE_MS;
    this.#parts.patterns.requests.send(watcher, {
      type: 'group-wake',
      group: this.backlog.group,
      offer: this.#offer(),
    });
    this.#wakeIfDue();
  }

  onSettle({ receipt, reports }: PatternMessageOf<'group-settle'>, reply: PatternReply): void {
    const bySlot = new Map<Slot, Map<number, JobReport>>();
    for (const { slot, number, report } of reports)
      bySlot.set(slot, (bySlot.get(slot) ?? new Map()).set(number, report));
    const commits = new Commits();
    let [durationMs, isComplete] = [0, true];
    for (const [slot, ofSlot] of bySlot) {
      if (!this.#writer.mayWrite(this.backlog, slot)) isComplete = false;
      else durationMs = Math.max(durationMs, this.#settleSlot(slot, receipt, ofSlot, commits));
    }
    if (isComplete) this.#sendSettled(reply, commits, durationMs, this.leases.hasExpired(receipt));
    else reply.refuse();
  }

  #settleSlot(slot: Slot, receipt: string, reports: ReadonlyMap<number, JobReport>, commits: Commits): number {
    const work = slotsOf(this.backlog).get(slot);
    const change = new SlotChange();
    const durationMs = work === undefined ? 0 : this.#applyReports(work, receipt, reports, change);
    if (change.isEmpty) this.#writer.awaitEarlier(this.backlog, slot, commits);
    else this.#writer.write(work!, change, commits);
    this.leases.onSettled(receipt, slot);
    return durationMs;
  }

  #applyReports(work: SlotWork, receipt: string, reports: ReadonlyMap<number, JobReport>, change: SlotChange): number {
    if (reports.get(GAP_NUMBER) === 'done') this.schedule.gaps.acknowledge(work, receipt, change);
    // a channel that was served goes to the end of the line
    for (const queue of work.queues) {
      const first = work.jobs.get(queue.log)?.get(queue.s);
      if (first?.lease?.receipt === receipt && reports.get(first.number) === 'done') queue.servedAt = this.#now;
    }
    return this.leases.settle(work, receipt, reports, change);
  }

  /** Requires that all of this node's slots are readable. */
  onReturn({ receipt, count }: PatternMessageOf<'group-return'>, reply: PatternReply): void {
    this.schedule.retryBlocked();
    if (!this.schedule.update()) return reply.refuse();
    const commits = new Commits();
    this.leases.giveBack(receipt, count, commits);
    this.#sendSettled(reply, commits, 0, false);
  }

  #sendSettled(reply: PatternReply, commits: Commits, durationMs: number, hasExpired: boolean): void {
    commits.whenDone((isCommitted) =>
      isCommitted ? reply.send({ type: 'group-settled', durationMs, hasExpired }) : reply.refuse(),
    );
  }

  /** The peer's calls have ended, and it will ask again. */
  onPeerReset(peer: NodeId): void {
    this.#watchers.delete(peer);
  }

  end(): void {
    this.#watchers.clear();
    this.#wakeTimer.cancel();
  }
}
