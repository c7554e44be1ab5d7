/** On an owner: takes the requests about groups, and keeps a dispatcher for each group. See docs/design/groups.md. */

import type { NodeId, Slot } from '../../../wire/ids.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { GroupBacklog } from '../../log/storage/work/backlog.js';
import { slotsOf } from '../../log/storage/work/slot-work.js';
import type { Work } from '../../runtime/slices.js';
import type { GroupRequest, PatternReply } from '../patterns/requests.js';
import { JobDispatcher } from './dispatcher.js';
import type { HoldSpread } from './hold-spread.js';
import { countLag } from './lag.js';
import { Migration, PAUSED } from './migration.js';
import type { GroupParts } from './parts.js';
import { ProgressWriter } from './progress-writer.js';

const CHECK_MS = 250;
/** If the cluster's time moves by this much more or less than the monotonic clock, it was set. */
const JUMP_MS = 1_000;

const NO_JOBS = {
  type: 'group-jobs',
  offer: { channels: 0, since: 0, hasSuspects: false },
  isSuspectLeased: false,
  receipt: '',
  durationMs: 0,
  gaps: [],
  jobs: [],
  numbers: [],
  attempts: [],
  isComplete: false,
} as const;

interface OwnerParts extends GroupParts {
  readonly holdSpread: HoldSpread;
}

export class Groups {
  readonly migration: Migration;
  readonly pause = PAUSED;
  readonly #parts: OwnerParts;
  readonly #writer: ProgressWriter;
  /** One for each group, unless it waits for its migration. */
  readonly #dispatchers = new Map<GroupBacklog, JobDispatcher>();
  /** Those whose slots have changed since the last flush. */
  readonly #changed = new Set<JobDispatcher>();
  /** The cluster's time minus the monotonic one, when the turns were last computed. */
  #clockOffset = 0;

  constructor(parts: OwnerParts) {
    this.#parts = parts;
    this.#writer = new ProgressWriter(parts);
    this.migration = new Migration(parts, (hold) => parts.holdSpread.publish(hold));
    parts.channels.store.queues.setOnChanged(({ backlog, slot }) => this.#markChanged(backlog, slot.number));
    const isUrgent = (): boolean =>
      this.#dispatchers.size > 0 &&
      this.#dispatchers.values().some(({ leases, schedule }) => !leases.isEmpty || schedule.hasBlocked);
    parts.timers.every(CHECK_MS, (now) => this.#check(now), isUrgent);
  }

  #markChanged(backlog: GroupBacklog, slot: Slot): void {
    const dispatcher = this.#dispatchers.get(backlog);
    if (dispatcher === undefined) return;
    dispatcher.schedule.markChanged(slot);
    this.#changed.add(dispatcher);
  }

  /** Call it before the channels are flushed, so that a job and the wake for it leave in one frame. */
  flush(): void {
    if (this.#changed.size === 0) return;
    for (const dispatcher of this.#changed) {
      this.#changed.delete(dispatcher);
      dispatcher.schedule.update();
    }
  }

  onHoldsChanged(): void {
    const { holds } = this.#parts.channels.store;
    for (const [backlog, dispatcher] of this.#dispatchers) {
      if (holds.backlogOf(backlog.group) === backlog && backlog.hold.details !== undefined) continue;
      dispatcher.end();
      this.#dispatchers.delete(backlog);
    }
    for (const backlog of holds.backlogs) {
      if (backlog.hold.details === undefined) continue;
      const dispatcher = this.#dispatchers.get(backlog) ?? new JobDispatcher(this.#parts, backlog, this.#writer);
      this.#dispatchers.set(backlog, dispatcher);
      dispatcher.schedule.applySettings();
      this.#changed.add(dispatcher);
    }
  }

  /** This node has taken these slots over, or channels of its slots have become readable. */
  onServed(slots: readonly Slot[]): void {
    for (const dispatcher of this.#dispatchers.values()) {
      const { backlog, leases, schedule } = dispatcher;
      for (const work of slotsOf(backlog).size === 0 ? [] : slots.flatMap((slot) => slotsOf(backlog).get(slot) ?? [])) {
        leases.onServed(work);
        this.#markChanged(backlog, work.slot.number);
      }
      if (!schedule.hasBlocked) continue;
      schedule.retryBlocked();
      this.#changed.add(dispatcher);
    }
  }

  get hasChanged(): boolean {
    return this.#changed.size > 0;
  }

  /** The turns of slots that have moved away must go. */
  onTable(): void {
    for (const dispatcher of this.#dispatchers.values()) {
      dispatcher.schedule.markAllChanged();
      this.#changed.add(dispatcher);
    }
  }

  onPeerReset(peer: NodeId): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.onPeerReset(peer);
  }

  #check(now: number): void {
    const { clock, health } = this.#parts;
    this.migration.run();
    const offset = clock.at(now) - now;
    if (Math.abs(offset - this.#clockOffset) > JUMP_MS) {
      this.#clockOffset = offset;
      this.onTable();
    }
    for (const { leases, schedule } of this.#dispatchers.values()) {
      leases.onRunning(health.lease.isValid(now) && health.outage === null);
      schedule.retryBlocked();
      schedule.update();
    }
  }

  onRequest(request: GroupRequest, reply: PatternReply): void {
    const { channels, slices } = this.#parts;
    channels.prioritizeAll(slices.now);
    if (this.migration.isUpgrading) return reply.refuse(PAUSED);
    // a report names its slots, and a batch may be incomplete, so neither has to wait for all slots
    const needsAll = request.type !== 'group-settle' && request.type !== 'group-take';
    if ('iteration' in request && !this.#canAnswer(request.iteration, needsAll)) return reply.refuse();
    if (needsAll) this.migration.run();
    if (request.type === 'group-hold') return this.#onHold(request, reply);
    const backlog = channels.store.holds.backlogOf(request.group);
    const dispatcher = backlog && this.#dispatchers.get(backlog);
    if (dispatcher === undefined)
      return backlog === undefined && request.type === 'group-ask' ? reply.send(NO_JOBS) : reply.refuse();
    if (!dispatcher.backlog.isIndexed) return reply.refuse();
    switch (request.type) {
      case 'group-ask':
        return dispatcher.onAsk(request, reply);
      case 'group-take':
        return dispatcher.onTake(request, reply);
      case 'group-settle':
        return dispatcher.onSettle(request, reply);
      case 'group-return':
        return dispatcher.onReturn(request, reply);
      case 'group-count':
        return slices.start(this.#count(dispatcher, request.iteration, reply));
      default:
        request satisfies never;
    }
  }

  #canAnswer(iteration: string, needsAll = true): boolean {
    const { placement, channels, slices } = this.#parts;
    if (iteration !== placement.table.iteration || channels.copies.refusesPublishes) return false;
    return !needsAll || channels.areAllReadable(slices.now);
  }

  #onHold({ hold }: PatternMessageOf<'group-hold'>, reply: PatternReply): void {
    const { channels, holdSpread, slices } = this.#parts;
    if (hold !== null) holdSpread.publish(hold);
    channels.afterWrite(() => reply.send({ type: 'group-held', stamp: channels.stampToClose(0, slices.now) }));
  }

  *#count({ backlog, leases, schedule }: JobDispatcher, iteration: string, reply: PatternReply): Work {
    schedule.retryBlocked();
    schedule.update();
    const counts = yield* countLag(this.#parts, backlog, leases);
    if (!this.#canAnswer(iteration)) return reply.refuse();
    reply.send({ type: 'group-counted', ...counts, deadLetters: backlog.hold.details?.deadLetters ?? 0 });
  }
}
