/**
 * A group at the node that owns it. It reads its channels like any reader of a pattern, and hands the messages out to the workers
 * that wait. The ledger records the leases and acknowledgements. It is stored before a worker is answered, so the next owner knows them.
 *
 * A read and a write can be under way at once, so each has its own states, in ledger-reader.ts and ledger-writer.ts.
 */

import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import { gapItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { parsePlace } from '../../../wire/position/pattern-position.js';
import type { ClusterClock } from '../../cluster/clock.js';
import { isLive } from '../../cluster/membership/types.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import type { ClusterHealth } from '../../log/health.js';
import { COST, type Work } from '../../runtime/slices.js';
import type { Patterns } from '../patterns/patterns.js';
import type { PatternPage, PatternReads } from '../patterns/reads.js';
import { ASK_AGAIN, type PatternReply, type RequestParts } from '../patterns/requests.js';
import { retriesOf } from './attempts.js';
import { NO_ATTEMPT } from './calls.js';
import { DeadLetterWriter } from './dead-letter-writer.js';
import { DeepChannels } from './deep-channels.js';
import { GroupLedger } from './ledger.js';
import { LedgerReader } from './ledger-reader.js';
import { LedgerWriter } from './ledger-writer.js';
import { deadLetterChannelOf, withRetryChannel } from './names.js';
import { Rechecks } from './rechecks.js';
import type { GroupSettings, GroupStorage, SavedGroup, StorageParts } from './storage.js';

/** While no messages come, the ledger is still stored whenever its position has moved this far, so that the position does not expire. */
const IDLE_SAVE_MS = 60_000;

/** If the cluster's time moves further than this between two ticks, the node has stalled or the clock was set. */
const JUMP_MS = 1_000;

/** If a full ledger has blocked reading for this long, its deep channels are deferred (deep-channels.ts). */
const FULL_MS = 250;

/**
 * After lost writes, workers may hold leases that the ledger lacks. A group that is loaded within `afterLossMs` of the
 * loss therefore hands out nothing for `ms`. That is time for a worker's renewal to time out at one node and to be
 * refused at the next, which aborts the job.
 */
const GRACE = { ms: TIMEOUTS.renewalMs + 500, afterLossMs: 20_000 } as const;

/** Counting visits all unacknowledged messages, so only the answer to `group-status` has figures. */
export const NO_STATUS = { upTo: { stamp: 0, rank: 0 }, open: 0, leased: 0, setAside: 0 } as const;

/** The settings as an answer has them. */
export function settingsInAnswer(
  settings: GroupSettings,
): GroupSettings & Pick<PatternMessageOf<'group-answer'>, 'batch' | 'retries'> {
  return { ...settings, batch: null, retries: retriesOf(settings) };
}

export interface GroupParts extends StorageParts, Pick<RequestParts, 'membership' | 'network'> {
  readonly clock: ClusterClock;
  readonly publishRouter: PublishRouter;
  readonly health: ClusterHealth;
  readonly patterns: Patterns;
}

export type WorkerRequest = PatternMessageOf<'group-next' | 'group-ack' | 'group-status'>;

type NextRequest = PatternMessageOf<'group-next'>;

interface Call<Request = PatternMessageOf<'group-next' | 'group-ack'>> {
  readonly reply: PatternReply;
  readonly request: Request;
  readonly arrivedAt: number;
  /** When the first request with this receipt arrived. If each retry needed a newer read, slow reads would serve none. */
  readonly firstArrivedAt: number;
  /** The number of reads that had begun before `firstArrivedAt`. */
  readonly readsBefore: number;
}

/**
 * - `loading`: the open messages of the saved ledger are being read again. Workers wait, nothing is written, and a
 *   failed read ends the group.
 * - `running`: the group serves its workers. A failed read refuses only the calls that wait for messages.
 * - `ended`: all calls have been refused, and nothing is read. The next call loads a new `Group` from the storage.
 */
type Phase = 'loading' | 'running' | 'ended';

export class Group {
  readonly #parts: GroupParts;
  readonly #name: string;
  readonly #storage: GroupStorage;
  readonly #ledger: GroupLedger;
  readonly #reader: LedgerReader;
  readonly #writer: LedgerWriter<Call>;
  readonly #deepChannels: DeepChannels;
  readonly #rechecks: Rechecks;
  readonly #deadLetters: DeadLetterWriter;
  readonly #graceEndsAt: number;
  /** For how long this node could have run the group before the first call came. */
  readonly #unusedMs: number;
  #settings: GroupSettings;
  /** Calls that wait for messages or for the ledger to load. Invariant: an unanswered call is either here or in `#writer`. */
  #waiting: Call[] = [];
  #lastPageAt = 0;
  #usedAt: number;
  /** The cluster's time at the last `#readClock`. */
  #lastTime: number;
  #isScheduled = false;
  #hasEnded = false;

  constructor(
    parts: GroupParts,
    reads: PatternReads,
    name: string,
    storage: GroupStorage,
    saved: SavedGroup,
    unusedMs: number,
  ) {
    this.#parts = parts;
    this.#unusedMs = unusedMs;
    this.#name = name;
    this.#storage = storage;
    this.#settings = saved.settings;
    this.#ledger = new GroupLedger(saved.ledger, saved.settings, deadLetterChannelOf(name));
    this.#reader = new LedgerReader(reads, this.#ledger, {
      onPage: (page) => this.#onPage(page),
      onFailed: (error) => this.#onReadFailed(error),
    });
    this.#writer = new LedgerWriter(this.#ledger, saved.ledger.upTo.stamp, storage, {
      answer: (call) => this.#answer(call),
      onSaved: () => this.#schedule(),
      onFailed: () => this.end(),
    });
    this.#deepChannels = new DeepChannels(parts.patterns, this.#ledger, (result) =>
      result.ok ? this.#schedule() : this.#onReadFailed(result.error),
    );
    this.#rechecks = new Rechecks(reads, storage, this.#ledger, (result) => {
      if (!result.ok) return this.#onReadFailed(result.error);
      this.#writer.markChanged();
      this.#schedule();
    });
    this.#deadLetters = new DeadLetterWriter(parts, name, this.#ledger, () => {
      this.#writer.markChanged();
      this.#schedule();
    });
    this.#usedAt = this.#now;
    this.#graceEndsAt = this.#now + GRACE.ms;
    this.#lastTime = this.#clusterTime;
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  get #clusterTime(): number {
    return Math.floor(this.#parts.clock.at(this.#now));
  }

  get #phase(): Phase {
    if (this.#hasEnded) return 'ended';
    return this.#ledger.isLoaded ? 'running' : 'loading';
  }

  /** False once another node may have run the group, or a write has failed. It must then be read from its storage again. */
  get isCurrent(): boolean {
    return this.#phase !== 'ended' && this.#writer.isSoleWriter;
  }

  get isBusy(): boolean {
    return this.#waiting.length > 0 || this.#writer.isWriting;
  }

  isIdleFor(ms: number): boolean {
    return !this.isBusy && this.#now - this.#usedAt >= ms;
  }

  onRequest(request: WorkerRequest, reply: PatternReply): void {
    if (request.type === 'group-status') return this.#answerStatus(reply);
    this.#usedAt = this.#now;
    if (this.#renewsLostLease(request)) return this.#answer({ reply, request });
    const { firstArrivedAt = this.#now, readsBefore = this.#reader.readsBegun } = this.#earlierCallOf(request) ?? {};
    // a retry replaces the earlier request with the same receipt, whose sender no longer waits for it
    if (request.type === 'group-next') this.#takeWaiting(request.receipt);
    else if (request.isUndelivered) for (const call of this.#takeWaiting(request.receipt)) this.#answer(call);
    this.#waiting.push({ reply, request, arrivedAt: this.#now, firstArrivedAt, readsBefore });
    this.#schedule();
  }

  /** The unanswered call for a batch that this request retries. */
  #earlierCallOf({ type, receipt }: Call['request']): Call | undefined {
    if (type !== 'group-next') return undefined;
    const isEarlier = ({ request }: Call): boolean => request.type === type && request.receipt === receipt;
    return this.#waiting.find(isEarlier) ?? this.#writer.findCall(isEarlier);
  }

  /** Such a renewal must not wait for a read or a write, because a worker whose renewal times out continues its job. */
  #renewsLostLease(request: Call['request']): boolean {
    if (request.type !== 'group-ack' || !request.keep?.length) return false;
    return this.#ledger.leaseOf(request.receipt) === undefined && !this.#parts.health.mayLackEntries;
  }

  get #isInGrace(): boolean {
    return this.#now < this.#graceEndsAt && this.#parts.patterns.rollbacks.mayHaveLostWritesWithin(GRACE.afterLossMs);
  }

  /** Removes and returns the call that waits for a batch under this receipt, if there is one. */
  #takeWaiting(receipt: string): Call[] {
    const index = this.#waiting.findIndex(
      ({ request }) => request.type === 'group-next' && request.receipt === receipt,
    );
    return index < 0 ? [] : this.#waiting.splice(index, 1);
  }

  /**
   * Applies new settings without reloading the group. Every worker writes the settings when it starts, and each reload
   * would extend the leases of dead workers.
   */
  onSettingsWritten(): void {
    this.#settings = this.#storage.read()!.settings;
    this.#ledger.applySettings(this.#settings, this.#readClock());
    this.#writer.onSettingsWritten();
  }

  onTick(): void {
    this.#readClock();
    if (this.isBusy) this.#schedule();
  }

  /** Returns the cluster's time. If that has jumped, the leases move with it. */
  #readClock(): number {
    const time = this.#clusterTime;
    const passedMs = time - this.#lastTime;
    this.#lastTime = time;
    if (Math.abs(passedMs) > JUMP_MS) this.#ledger.onClockJump(passedMs);
    return time;
  }

  /** The peer has given up its requests, so no messages may be leased to them. */
  onPeerReset(peer: NodeId): void {
    // each failed dial resets the peer, but a peer whose calls are relayed is still waiting for them
    const { membership, network, patterns } = this.#parts;
    const member = membership.get(peer);
    const isOnlyCutOff = member !== undefined && isLive(member) && network.isUnreachable(peer);
    if (isOnlyCutOff && patterns.requests.relay.hopFrom(peer) !== undefined) return;
    this.#waiting = this.#waiting.filter(({ reply }) => reply.to !== peer);
  }

  /** Refuses all calls. By default their nodes ask again. */
  end(error: ErrorBody = ASK_AGAIN): void {
    this.#hasEnded = true;
    this.#deepChannels.end();
    this.#rechecks.end();
    this.#reader.cancel();
    for (const { reply } of [...this.#waiting.splice(0), ...this.#writer.takeCalls()]) reply.refuse(error);
  }

  /** Does what is due at the end of this turn. */
  #schedule(): void {
    if (!this.#isScheduled) this.#parts.slices.add(this.#advance());
    this.#isScheduled = true;
  }

  *#advance(): Work {
    this.#isScheduled = false;
    if (!this.isCurrent) return this.end();
    if (this.#rechecks.findRequests()) this.#reader.setOptions(this.#rechecks.optionsOfMainRead);
    if (this.#phase === 'running') {
      this.#serveCalls();
      this.#deadLetters.publishDue(this.#reader);
      this.#writer.save();
    }
    try {
      this.#readDeepChannels();
      if (this.#phase === 'running') this.#rechecks.advance(this.#choice);
      this.#read();
    } catch (error) {
      // a wrong clock may have put the ledger's position into the future
      if (!(error instanceof HalodError)) throw error;
      this.end(error.toBody());
    }
    yield COST.send * (1 + this.#waiting.length);
  }

  #serveCalls(): void {
    const time = this.#readClock();
    const isInGrace = this.#isInGrace;
    const workers: Call<NextRequest>[] = [];
    for (const call of this.#waiting.splice(0)) {
      const { request } = call;
      if (request.type === 'group-ack') this.#settle({ ...call, request }, time);
      else if (isInGrace || this.#reader.isStaleAt(call.firstArrivedAt)) this.#waiting.push(call);
      else if (!this.#repeat({ ...call, request }, time)) workers.push({ ...call, request });
    }
    if (workers.length > 0) this.#handOut(workers, time);
  }

  #settle(call: Call<PatternMessageOf<'group-ack'>>, time: number): void {
    const { request } = call;
    const lease = this.#ledger.leaseOf(request.receipt);
    if (lease === undefined || (request.isUndelivered && lease.isRepeated)) return this.#writer.answerAfterSave(call);
    const count = lease.tasks.length;
    this.#ledger.settle(lease, request, time);
    lease.renew(time);
    if (lease.needsSave) this.#writer.markChanged();
    // a retried acknowledgement also leaves the tasks unchanged, but must wait because the original may not be committed yet
    const isOnlyRenewal = lease.tasks.length === count && request.done?.length === 0 && request.failed.length === 0;
    if (isOnlyRenewal && lease.isCommitted) this.#answer(call);
    else this.#writer.answerAfterSave(call);
  }

  /** If the call is a retry of one that got a batch, gives it the same batch and returns true. */
  #repeat(call: Call<NextRequest>, time: number): boolean {
    const { receipt, worker } = call.request;
    const lease = this.#ledger.leaseOf(receipt, worker.id || undefined);
    if (lease === undefined) return false;
    if (worker.id) lease.repeat(time);
    this.#writer.answerAfterSave({ ...call, request: { ...call.request, receipt: lease.receipt } });
    return true;
  }

  #handOut(workers: readonly Call<NextRequest>[], time: number): void {
    // leases expire only when a worker asks for messages, so until then a late renewal or acknowledgement still works
    this.#ledger.expireLeases(time);
    let gotLease = true;
    let hasLeased = false;
    for (const [i, call] of workers.entries()) {
      // a call and its retry may both be in `workers`, and must get the same batch
      if (hasLeased && this.#repeat(call, time)) continue;
      // once a worker has got nothing, the later ones need not try
      gotLease &&= this.#lease(call.request, workers.length - i, time);
      hasLeased ||= gotLease;
      const isWaitOver = this.#now >= call.arrivedAt + call.request.waitMs && !this.#deepChannels.needsRefill;
      if (gotLease) this.#writer.answerAfterSave(call);
      else if (isWaitOver && (this.#hasCaughtUpWith(call) || !this.#ledger.hasRoom)) this.#answer(call);
      else this.#waiting.push(call);
    }
  }

  #lease({ receipt, limit, worker }: NextRequest, workers: number, time: number): boolean {
    const id = worker.id || undefined;
    const durationMs = worker.leaseMs || this.#settings.leaseMs;
    const terms = { receipt, id, durationMs, isRenewable: Boolean(id ?? worker.leaseMs) };
    return this.#ledger.lease(terms, { messages: limit, channels: worker.concurrency || limit, workers }, time);
  }

  /** Whether the ledger has all messages that were published before the call. */
  #hasCaughtUpWith({ readsBefore }: Call): boolean {
    return this.#reader.hasCaughtUpSince(readsBefore);
  }

  #answerStatus(reply: PatternReply): void {
    const status = this.#ledger.statusAt(this.#clusterTime);
    this.#deepChannels.count(status.upTo, (skipped) => {
      if (!skipped.ok) return reply.refuse(skipped.error);
      const settings = settingsInAnswer(this.#settings);
      reply.send({ type: 'group-answer', ...settings, ...status, open: status.open + skipped.value, items: [] });
    });
  }

  #answer({ reply, request }: Pick<Call, 'reply' | 'request'>): void {
    const answer = { type: 'group-answer', ...this.#settings, ...NO_STATUS, items: [] } as const;
    const lease = this.#ledger.leaseOf(request.receipt);
    if (lease === undefined) return reply.send(answer);
    const tasks = request.type === 'group-next' ? lease.tasks.concat(this.#ledger.gapToCopy(lease) ?? []) : [];
    // In a repeated batch, a gap replaces each message that was deleted meanwhile, so that the indexes stay the same.
    // A lease from an earlier owner may have such placeholders too, even if the worker has called only once.
    const attempts = tasks.map(({ item, tries, isGone }) =>
      isGone && (lease.isRepeated || item.gap !== undefined) ? NO_ATTEMPT : tries + 1,
    );
    const items = tasks.map(({ item }, i) =>
      attempts[i] === NO_ATTEMPT ? gapItem(item.stamp, item.rank, item.channel, 'size') : item,
    );
    const batch = { receipt: lease.receipt, attempts };
    reply.send({ ...answer, items, leaseMs: lease.durationMs, batch });
  }

  #readDeepChannels(): void {
    if (this.#phase !== 'running' || !this.isBusy) return;
    const { isLiteral, names } = this.#settings.choice;
    const hasOtherChannels = !isLiteral || names.length > 1;
    if (hasOtherChannels && !this.#ledger.hasRoom && this.#now - this.#lastPageAt > FULL_MS)
      this.#ledger.deferDeepChannels();
    this.#deepChannels.refill();
  }

  #read(): void {
    const { awaitsRead } = this.#deadLetters;
    const isWanted = awaitsRead || this.isBusy || this.#reader.isBehind;
    if (this.#phase === 'ended' || !isWanted) return;
    const mustCatchUp =
      this.#phase === 'loading' || awaitsRead || this.#waiting.some((call) => !this.#hasCaughtUpWith(call));
    this.#reader.read(mustCatchUp ? 'catching-up' : 'following', this.#choice, this.#now);
  }

  get #choice(): ChannelChoice {
    return withRetryChannel(this.#name, this.#settings.choice);
  }

  /** The ledger stays, so that workers can renew and acknowledge what they have. */
  #onReadFailed(error: ErrorBody): void {
    if (this.#phase === 'loading') return this.end(error);
    for (const call of this.#waiting.splice(0)) {
      if (call.request.type === 'group-next') call.reply.refuse(error);
      else this.#waiting.push(call);
    }
  }

  #onPage({ items, position }: PatternPage): void {
    const end = parsePlace(position);
    const phaseBefore = this.#phase;
    this.#ledger.add(items, end);
    this.#deepChannels.onItems(items);
    this.#rechecks.onItems(items);
    this.#lastPageAt = this.#now;
    if (phaseBefore === 'loading' && this.#phase === 'running') {
      this.#restartLeases();
      // the backoff may have been lowered, or the clock set back, since the ledger was saved
      this.#ledger.applySettings(this.#settings, this.#readClock());
    }
    const { savedStamp } = this.#writer;
    const hasMoved = items.length > 0 || end.stamp - savedStamp > IDLE_SAVE_MS * STAMPS_PER_MS;
    // Save the position once it is past late entries that only one process knows of. The group's next owner starts at
    // the saved position, and might otherwise get a gap for entries that were not in the group's channels.
    const hasPassedLate = this.#parts.patterns.late.hasPrivateBetween(savedStamp, end.stamp);
    if ((hasMoved || hasPassedLate) && this.#ledger.isEmpty) this.#writer.markChanged();
    this.#schedule();
  }

  /** Lost writes bring back the leases of finished jobs. Their channels must not wait longer because the first call came late. */
  #restartLeases(): void {
    const passedMs = this.#parts.patterns.rollbacks.mayHaveLostWritesWithin(GRACE.afterLossMs) ? this.#unusedMs : 0;
    for (const lease of this.#ledger.leases) lease.onLoaded(this.#readClock() - Math.floor(passedMs));
  }
}
