/**
 * The events that one receiver, the app's listeners or its URL, has not accepted yet. The receiver takes one batch at a time, so
 * events arrive in order. The queue needs no limit, because a join and a leave of one user cancel each other while it is long. So it
 * holds about one event for each user who is there now, and one for each who was there when the receiver stopped accepting.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Slot } from '../../../wire/ids.js';
import { assert } from '../../runtime/errors.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { Timers } from '../../runtime/timers.js';
import { PRESENCE_TIMES } from './times.js';
import type { BatchOutcome, EventBatch, SlotEvent, Snapshot } from './types.js';

/** A refused event is offered this many times, over about four minutes. After that only a snapshot (a slot's full list) helps. */
const OFFERS_MAX = 9;

/** `subject`: the user in `channel` that the event is about, or `OCCUPANCY` for whether the channel is occupied. */
export interface SubjectEvent extends SlotEvent {
  readonly channel: string;
  readonly subject: string;
}

interface QueuedEvent extends SubjectEvent {
  /** It is unknown which state of the subject the app has. So the next event may replace this one, but the two never cancel out. */
  isCorrection: boolean;
  refusals: number;
}

interface Batch extends EventBatch {
  readonly events: readonly QueuedEvent[];
}

export interface EventQueuePorts {
  serves(slot: Slot): boolean;
  snapshotOf(slot: Slot): Snapshot;
  /** A subject of this channel has no more events in the queue. */
  onConfirmed(channel: string): void;
  /** `next` has something to return. */
  onWaiting(): void;
}

export class EventQueue {
  readonly #ports: EventQueuePorts;
  /** By channel and subject, oldest first. Invariant: each event here is in exactly one of `#waiting`, `#batches` and `#refused`. */
  readonly #unconfirmed = new Map<string, Map<string, QueuedEvent[]>>();
  readonly #waiting = new Set<QueuedEvent>();
  /** The first batch is the one that the receiver has taken, or takes next. */
  readonly #batches: Batch[] = [];
  /** Events that the app has refused, and when to offer each again. */
  readonly #refused = new Map<QueuedEvent, number>();
  readonly #slotsToSnapshot = new Set<Slot>();
  /** Set after the app has not accepted a snapshot. */
  #snapshotsPausedUntil: number | null = null;
  #snapshotFailures = 0;
  #hasLastSendFailed = false;
  readonly #retry: Timer;

  constructor(timers: Timers, ports: EventQueuePorts) {
    this.#ports = ports;
    this.#retry = timers.create((now) => this.#offerAgain(now));
  }

  // called by the observer

  add(event: SubjectEvent, isCorrection: boolean): void {
    const queued: QueuedEvent = { ...event, isCorrection, refusals: 0 };
    const last = this.#eventsAbout(queued).at(-1);
    // in a long queue an event cancels the previous one, so that a user who comes and goes all the time does not delay others
    const isLong = this.#waiting.size >= LIMITS.webhookEventsPerRequestMax;
    const mayCancel = (earlier: QueuedEvent) => this.#refused.has(earlier) || (isLong && this.#waiting.has(earlier));
    if (last !== undefined && mayCancel(last)) {
      this.#remove(last);
      if (!isCorrection && !last.isCorrection) return;
      queued.isCorrection = true;
    }
    const subjects = this.#unconfirmed.get(event.channel) ?? new Map<string, QueuedEvent[]>();
    subjects.set(event.subject, [...this.#eventsAbout(queued), queued]);
    this.#unconfirmed.set(event.channel, subjects);
    this.#waiting.add(queued);
    this.#ports.onWaiting();
  }

  addSnapshots(slots: Iterable<Slot>): void {
    for (const slot of slots) this.#slotsToSnapshot.add(slot);
    if (this.#slotsToSnapshot.size > 0) this.#ports.onWaiting();
  }

  unconfirmedSlots(): Set<Slot> {
    const events = [...this.#waiting, ...this.#refused.keys(), ...this.#batches.flatMap((batch) => batch.events)];
    return new Set(events.map(({ slot }) => slot));
  }

  /** The time of the event that is next in line; Infinity if there is none. Refused ones do not count. */
  get oldestTime(): number {
    const oldest = this.#batches[0]?.events[0] ?? this.#waiting.values().next().value;
    return oldest?.time ?? Number.POSITIVE_INFINITY;
  }

  get isFailing(): boolean {
    return this.#hasLastSendFailed;
  }

  hasEventsOf(channel: string): boolean {
    return this.#unconfirmed.has(channel);
  }

  /** The subjects in this channel about which the receiver may not have the latest event. */
  unconfirmedIn(channel: string): Iterable<string> {
    return this.#unconfirmed.get(channel)?.keys() ?? [];
  }

  /** Another node owns the channel now. Events from here could arrive after newer ones from there. */
  dropChannel(channel: string): void {
    const subjects = this.#unconfirmed.get(channel);
    if (subjects !== undefined) for (const queued of [...subjects.values()].flat()) this.#remove(queued);
  }

  #offerAgain(now: number): void {
    for (const [queued, retryAt] of this.#refused) {
      if (now < retryAt) continue;
      this.#refused.delete(queued);
      this.#waiting.add(queued);
    }
    if (this.#snapshotsPausedUntil !== null && now >= this.#snapshotsPausedUntil) this.#snapshotsPausedUntil = null;
    // each run looks at all refused events, so runs are a fixed time apart
    if (this.#refused.size > 0 || this.#snapshotsPausedUntil !== null)
      this.#retry.setAt(now + PRESENCE_TIMES.refusedMs);
    this.#ports.onWaiting();
  }

  // called by the receiver

  /** The next batch would not grow if the receiver waited. */
  get hasCompleteBatch(): boolean {
    return this.#batches.length > 0 || this.#waiting.size >= LIMITS.webhookEventsPerRequestMax;
  }

  /** null if nothing waits. A batch that failed comes again as the same object, unless some of it is outdated. */
  next(): EventBatch | null {
    for (;;) {
      if (this.#batches.length === 0) this.#createBatches();
      const batch = this.#batches[0];
      if (batch === undefined) return null;
      const events = batch.events.filter((queued) => this.#eventsAbout(queued).includes(queued));
      const snapshots = batch.snapshots.filter(({ slot }) => this.#ports.serves(slot));
      const size = events.length + snapshots.length;
      if (size === batch.events.length + batch.snapshots.length) return batch;
      if (size === 0) this.#batches.shift();
      else this.#batches[0] = { events, snapshots };
    }
  }

  /** Reports the outcome of the batch from `next`. A batch of events that has failed stays first in line. */
  settle(outcome: BatchOutcome, now: number): void {
    assert(this.#batches[0] !== undefined, 'a receiver settles only a batch that it has taken');
    const { events, snapshots } = this.#batches[0];
    this.#hasLastSendFailed = outcome === 'failed' && events.length > 0;
    if (this.#hasLastSendFailed) return;
    this.#batches.shift();
    if (snapshots.length > 0) this.#onSnapshotsAnswered(snapshots, outcome, now);
    else if (outcome === 'accepted') for (const queued of events) this.#remove(queued);
    else if (events.length === 1) this.#onRefused(events[0]!, now);
    // the batch is split into single events, so that the app still gets those to which it does not object
    else this.#batches.unshift(...events.map((queued) => ({ events: [queued], snapshots: [] })));
  }

  #createBatches(): void {
    const events: QueuedEvent[] = [];
    for (const queued of this.#waiting) {
      this.#waiting.delete(queued);
      events.push(queued);
      if (events.length === LIMITS.webhookEventsPerRequestMax) break;
    }
    if (events.length > 0) this.#batches.push({ events, snapshots: [] });
    // a snapshot shows the present, so it must come after all earlier events
    if (this.#waiting.size > 0 || this.#snapshotsPausedUntil !== null) return;
    const snapshots: Snapshot[] = [];
    let entries = 0;
    for (const slot of this.#slotsToSnapshot) {
      const snapshot = this.#ports.snapshotOf(slot);
      entries += 1 + snapshot.connected.length + snapshot.occupied.length + snapshot.joined.length;
      if (entries > LIMITS.snapshotEntriesPerRequest && snapshots.length > 0) break;
      this.#slotsToSnapshot.delete(slot);
      snapshots.push(snapshot);
    }
    if (snapshots.length > 0) this.#batches.push({ events: [], snapshots });
  }

  /** An app that does not know snapshots may never accept them, so they must not hold up its events. */
  #onSnapshotsAnswered(snapshots: readonly Snapshot[], outcome: BatchOutcome, now: number): void {
    if (outcome === 'accepted') {
      this.#snapshotFailures = 0;
      return;
    }
    for (const { slot } of snapshots) this.#slotsToSnapshot.add(slot);
    const pauseMs = PRESENCE_TIMES.refusedMs * 2 ** this.#snapshotFailures;
    this.#snapshotFailures++;
    this.#snapshotsPausedUntil = now + Math.min(pauseMs, PRESENCE_TIMES.snapshotPauseMaxMs);
    this.#retry.setAtLatest(this.#snapshotsPausedUntil);
  }

  /** Offers the event again later, unless its subject has a newer event. After too many refusals, a snapshot replaces it. */
  #onRefused(queued: QueuedEvent, now: number): void {
    const events = this.#eventsAbout(queued);
    if (!events.includes(queued)) return;
    for (const each of events) each.isCorrection = true;
    if (events.at(-1) !== queued) return this.#remove(queued);
    queued.refusals++;
    if (queued.refusals === OFFERS_MAX || this.#refused.size >= LIMITS.webhookRefusedMax) {
      this.#slotsToSnapshot.add(queued.slot);
      return this.#remove(queued);
    }
    this.#refused.set(queued, now + PRESENCE_TIMES.refusedMs * 2 ** (queued.refusals - 1));
    this.#retry.setAtLatest(now + PRESENCE_TIMES.refusedMs);
  }

  #eventsAbout({ channel, subject }: SubjectEvent): readonly QueuedEvent[] {
    return this.#unconfirmed.get(channel)?.get(subject) ?? [];
  }

  #remove(queued: QueuedEvent): void {
    this.#waiting.delete(queued);
    this.#refused.delete(queued);
    const subjects = this.#unconfirmed.get(queued.channel);
    const others = this.#eventsAbout(queued).filter((each) => each !== queued);
    if (others.length > 0) return void subjects!.set(queued.subject, others);
    if (!subjects?.delete(queued.subject)) return;
    if (subjects.size === 0) this.#unconfirmed.delete(queued.channel);
    this.#ports.onConfirmed(queued.channel);
  }
}
