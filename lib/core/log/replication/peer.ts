/**
 * Replication to one other node: whether it is linked, what waits to be sent, and what it has not confirmed yet. A confirmation
 * only counts for the process that sent it, and only while that process lives.
 */

import { LIMITS } from '../../../base/limits.js';
import type { Generation, NodeId } from '../../../wire/ids.js';
import type { HeldLog, ReplicationMessage } from '../../../wire/peer/replication.js';
import { assert } from '../../runtime/errors.js';
import { Deque } from '../../runtime/memory/deque.js';
import { SendWindow } from '../../runtime/send-window.js';
import { NEVER } from '../../runtime/timers.js';
import type { Replica, ReplicaProgress, SlotLog } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import type { SendTimes } from './send-times.js';
import type { WaitingPublish } from './waiting-publish.js';

/** The `request` of an `inventory` that answers no `ask`, or of an `ask` whose answer is not awaited. Requests and batches count from 1. */
export const NO_REQUEST = 0;
export const NO_BATCH = 0;
const AT_ONCE = 0;

/** The backlog of older entries waits while this many of its bytes are unconfirmed, because new entries would queue behind them. */
const BACKLOG_WINDOW_BYTES = 512 * 1024;
/**
 * A joining peer counts as busy if a round trip takes longer than its fastest one. Sending the backlog then pauses for
 * this many times the difference: for 16 ms after a round trip that was 2 ms slower.
 */
const BUSY_REST_FACTOR = 8;
const BUSY_REST_MS_MAX = 25;
/** A joining peer gets no step of the backlog while a confirmation is later than this. */
const OVERDUE_MS = 2;

/** The number of a log's last entry in a push. */
export interface LastEntry {
  readonly progress: ReplicaProgress;
  readonly s: number;
  /** The length of the push once the entry's slot was added. If the push is split, this says which batch has the entry. */
  readonly offset: number;
}

/** A push (one frame with entries) that the peer has not confirmed yet. */
export interface Batch {
  readonly number: number;
  readonly bytes: number;
  /** How many of the bytes are from the backlog. */
  readonly backlogBytes: number;
  readonly sentAt: number;
  /** How long the peer may delay its confirmation. */
  readonly slackMs: number;
  readonly lastEntries: readonly LastEntry[];
  /** Publishes that the peer forwarded, and may answer itself once it holds their entries. */
  readonly delegated: readonly WaitingPublish[];
}

export class Peer implements Replica {
  readonly id: NodeId;
  readonly #sendTimes: SendTimes<Peer> | undefined;
  #generation: Generation = 0;
  #isUp = false;
  #isLive = false;
  /** Rises when what was sent before may be lost: with each new or broken link, and each new process of the peer. */
  #resetCount = 0;
  /** Invariant: a log's progress is here, once, exactly while its `isQueued` is set. */
  #queuedLogs: ReplicaProgress[] = [];
  #logsDueAt = NEVER;
  /** Slots with older entries to send, for which no client waits. They go out in steps, the next at `#backlogAt`. */
  readonly #backlog = new Set<SlotState>();
  #backlogAt = 0;
  #backlogBytesInFlight = 0;
  #fastestTripMs: number | null = null;
  /** Unconfirmed batches, oldest first. Invariant: `#bytesInFlight` and `#backlogBytesInFlight` are their sums. */
  readonly #inFlight = new Deque<Batch>();
  #bytesInFlight = 0;
  readonly #window = new SendWindow(LIMITS.pushWindowBytes);
  /** When the peer should have sent the first confirmation that is missing. */
  #confirmationExpectedAt = NEVER;
  #delegated: WaitingPublish[] = [];
  #batchToConfirm = NO_BATCH;
  #confirmAt = NEVER;
  #refused: HeldLog[] = [];
  #offers = new Set<SlotLog>();
  #messages: ReplicationMessage[] = [];

  constructor(id: NodeId, sendTimes?: SendTimes<Peer>) {
    this.id = id;
    this.#sendTimes = sendTimes;
  }

  get generation(): Generation {
    return this.#generation;
  }

  get resetCount(): number {
    return this.#resetCount;
  }

  /** This node's table lists the peer as live, whether or not there is a link. A joining peer is not live yet. */
  get isLive(): boolean {
    return this.#isLive;
  }

  setLive(isLive: boolean): void {
    this.#isLive = isLive;
    this.schedule();
  }

  /** There is a link with the peer, whatever the table says. */
  get isUp(): boolean {
    return this.#isUp;
  }

  /** According to the table or the link, the peer is alive. Only then do its confirmations count for commits. */
  get seemsAlive(): boolean {
    return this.isLive || this.#isUp;
  }

  /** Whether a commit may rely on the peer: its window has room, and no confirmation is more than `withinMs` late. */
  isPrompt(now: number, withinMs: number): boolean {
    return this.#isUp && this.windowBytes > 0 && now - this.#confirmationExpectedAt <= withinMs;
  }

  connect(generation: Generation): void {
    this.setGeneration(generation);
    this.#reset();
    this.#isUp = true;
  }

  disconnect(): void {
    this.#isUp = false;
    this.#reset();
  }

  /** A new process of the peer may lack what an earlier one confirmed. */
  setGeneration(generation: Generation): void {
    if (generation <= this.#generation) return;
    this.#generation = generation;
    this.#reset();
  }

  /** When the most urgent queued item is due. The rest is sent with it, because the frame wakes the peer anyway. */
  get sendAt(): number {
    if (!this.#isUp) return NEVER;
    if (this.#offers.size > 0 || this.#messages.length > 0) return AT_ONCE;
    return this.windowBytes > 0 ? Math.min(this.#confirmAt, this.#logsDueAt, this.backlogAt) : this.#confirmAt;
  }

  /** Must follow every change that can make `sendAt` earlier. */
  schedule(): void {
    this.#sendTimes?.add(this, this.sendAt);
  }

  // entries to send

  /** The peer gets what it lacks of the log at `dueAt`, or earlier. */
  queueLog(progress: ReplicaProgress, dueAt: number): void {
    if (!progress.isQueued) this.#queuedLogs.push(progress);
    progress.isQueued = true;
    if (dueAt >= this.#logsDueAt) return;
    this.#logsDueAt = dueAt;
    this.schedule();
  }

  get hasQueuedLogs(): boolean {
    return this.#queuedLogs.length > 0;
  }

  /** How many more bytes may be sent before the peer confirms some. */
  get windowBytes(): number {
    return this.#window.bytes - this.#bytesInFlight;
  }

  get bytesInFlight(): number {
    return this.#bytesInFlight;
  }

  takeQueuedLogs(): readonly ReplicaProgress[] {
    const queued = this.#queuedLogs;
    for (const progress of queued) progress.isQueued = false;
    this.#queuedLogs = [];
    this.#logsDueAt = NEVER;
    return queued;
  }

  queueBacklog(slot: SlotState): void {
    this.#backlog.add(slot);
    this.schedule();
  }

  /** When to send the next step of the backlog. `NEVER` if there is none, or while too much is unconfirmed. */
  get backlogAt(): number {
    if (!this.#isUp || this.#backlog.size === 0) return NEVER;
    const mustWait =
      this.#backlogBytesInFlight >= BACKLOG_WINDOW_BYTES || this.windowBytes <= 0 || this.#isOverdueAtNextStep;
    return mustWait ? NEVER : this.#backlogAt;
  }

  /** Only for a joining peer: see `OVERDUE_MS`. Before the first round trip, any missing confirmation counts as overdue. */
  get #isOverdueAtNextStep(): boolean {
    if (this.#isLive || this.#backlogBytesInFlight === 0) return false;
    const waitedMs = this.#backlogAt - this.#inFlight.peek()!.sentAt;
    return this.#fastestTripMs === null || waitedMs > this.#fastestTripMs + OVERDUE_MS;
  }

  /** The slots of the backlog, the oldest first. */
  get backlog(): Iterable<SlotState> {
    return this.#backlog;
  }

  onBacklogSent(slot: SlotState): void {
    this.#backlog.delete(slot);
  }

  pauseBacklog(until: number): void {
    this.#backlogAt = until;
  }

  /** Lets the peer answer this publish once it holds the entry. */
  delegate(publish: WaitingPublish): void {
    this.#delegated.push(publish);
  }

  takeDelegated(): readonly WaitingPublish[] {
    const delegated = this.#delegated;
    this.#delegated = [];
    return delegated;
  }

  onSent(batch: Batch): void {
    this.#inFlight.push(batch);
    this.#bytesInFlight += batch.bytes;
    this.#backlogBytesInFlight += batch.backlogBytes;
    this.#confirmationExpectedAt = Math.min(this.#confirmationExpectedAt, batch.sentAt + batch.slackMs);
  }

  /** Removes and returns the batches up to this number, which the peer has confirmed. */
  takeConfirmed(number: number, now: number): Batch[] {
    const batches: Batch[] = [];
    while (this.#inFlight.length > 0 && this.#inFlight.peek()!.number <= number) {
      const batch = this.#inFlight.shift()!;
      this.#bytesInFlight -= batch.bytes;
      this.#backlogBytesInFlight -= batch.backlogBytes;
      this.#window.onAcknowledged(batch.bytes, now);
      this.#onRoundTrip(batch, now);
      batches.push(batch);
    }
    assert(this.#inFlight.length > 0 || this.#bytesInFlight === 0, 'bytes in flight belong to unconfirmed batches');
    this.#confirmationExpectedAt = this.#firstExpectedAt();
    this.schedule();
    return batches;
  }

  #firstExpectedAt(): number {
    let at = NEVER;
    for (let i = this.#inFlight.first; i < this.#inFlight.end; i++) {
      const { sentAt, slackMs } = this.#inFlight.at(i)!;
      if (sentAt >= at) break;
      at = Math.min(at, sentAt + slackMs);
    }
    return at;
  }

  #onRoundTrip({ sentAt, backlogBytes }: Batch, now: number): void {
    const tookMs = now - sentAt;
    this.#fastestTripMs = Math.min(this.#fastestTripMs ?? tookMs, tookMs);
    if (this.#isLive || backlogBytes === 0) return;
    const delayMs = tookMs - this.#fastestTripMs;
    this.#backlogAt = Math.max(this.#backlogAt, now + Math.min(delayMs * BUSY_REST_FACTOR, BUSY_REST_MS_MAX));
  }

  // other messages to send

  /** The confirmation is sent at `dueAt`, or earlier. */
  queueConfirmation(batch: number, dueAt: number): void {
    this.#batchToConfirm = batch;
    this.#confirmAt = this.#refused.length > 0 ? AT_ONCE : Math.min(this.#confirmAt, dueAt);
    this.schedule();
  }

  /** Tells the peer, with the next confirmation, that this node refused what follows `held` in that log. */
  queueRefusal(held: HeldLog): void {
    this.#refused.push(held);
  }

  /** Asks the peer how much of the log it holds. */
  queueOffer(log: SlotLog): void {
    this.#offers.add(log);
    this.schedule();
  }

  queueMessage(message: ReplicationMessage): void {
    this.#messages.push(message);
    this.schedule();
  }

  takeMessages(): ReplicationMessage[] {
    const messages: ReplicationMessage[] = [];
    if (this.#batchToConfirm !== NO_BATCH)
      messages.push({ type: 'confirm', batch: this.#batchToConfirm, refused: this.#refused });
    this.#batchToConfirm = NO_BATCH;
    this.#confirmAt = NEVER;
    if (this.#refused.length > 0) this.#refused = [];
    if (this.#offers.size === 0 && this.#messages.length === 0) return messages;
    const offers = [...this.#offers].map((log) => log.held);
    for (let i = 0; i < offers.length; i += LIMITS.digestItemsMax) {
      messages.push({ type: 'offer', held: offers.slice(i, i + LIMITS.digestItemsMax) });
    }
    messages.push(...this.#messages);
    this.#offers = new Set();
    this.#messages = [];
    return messages;
  }

  /** Discards all that waits to be sent or confirmed. */
  #reset(): void {
    this.#resetCount++;
    this.takeQueuedLogs();
    this.takeMessages();
    this.takeDelegated();
    this.#inFlight.clear();
    this.#bytesInFlight = 0;
    this.#confirmationExpectedAt = NEVER;
    this.#backlog.clear();
    this.#backlogBytesInFlight = 0;
    this.#fastestTripMs = null;
  }
}
