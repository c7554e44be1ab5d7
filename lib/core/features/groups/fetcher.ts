/**
 * On a worker's node: gets the batches of one group from the owners that have work. Each answer of an owner has an
 * *offer*, which says how much more it has. After an offer of nothing, the owner wakes this node when that changes. So a
 * job costs no message to the other owners.
 */

import type { ErrorBody } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import type { PatternMessageOf, WorkOffer } from '../../../wire/peer/patterns.js';
import { RETRY_MS } from '../../runtime/peer-requests.js';
import type { ResultCallback } from '../../runtime/result.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { NEVER } from '../../runtime/timers.js';
import { NO_ANSWER } from '../patterns/requests.js';
import type { Fetch } from './fetch.js';
import { mismatchOf, notFound } from './names.js';
import type { GroupParts } from './parts.js';
import { settingsOf } from './settings.js';

/** While calls wait, all owners are asked this often, because a relayed wake may be lost, and an owner may fall silent. */
const ASK_MS = 3_000;
/** Only all owners together can tell that no suspect is leased, so they are asked this often while one waits. */
const SUSPECT_ASK_MS = 100;
const CHECK_MS = 1_000;
/** A batch with jobs waits this long for those of further owners. */
const FILL_MS = 250;

type Jobs = PatternMessageOf<'group-jobs'>;

/** `channels` falls when a call is sent to the owner. */
type Offer = Omit<WorkOffer, 'channels'> & { channels: number };

/** What the fetchers of all groups share. */
export interface FetcherPorts {
  /** Why no call about a group can be answered now; null if one can. */
  refusal(): ErrorBody | null;
  /** The stamp of a loss in the whole cluster of which no worker of the group knows; 0 if there is none. */
  unreportedLossOf(hold: Hold): number;
  /** Releases the jobs of a batch that follow its first `count`. */
  giveBack(group: string, receipt: string, count: number): void;
}

export class Fetcher {
  readonly #parts: GroupParts;
  readonly #ports: FetcherPorts;
  readonly #group: string;
  readonly #offers = new Map<NodeId, Offer>();
  /** The calls without an answer. */
  readonly #open = new Set<Fetch>();
  /** Those of them that are empty and wait for an offer, the oldest first. */
  readonly #waiting = new Set<Fetch>();
  /** Those that wait for an owner's part, and the calls that have ended while they did. */
  readonly #taking = new Set<Fetch>();
  readonly #timer: Timer;
  /** When the last round began that all owners have answered, or that is under way. */
  #askedAt = -NEVER;
  #asksUnderWay = 0;
  #suspectOwner: NodeId | undefined;
  /** Rises at the beginning and at the end of each request for a suspect. */
  #suspectEvents = 0;
  /** Until then, a loss of the cluster alone is no reason for a batch. */
  #lossOfferedUntil = 0;

  constructor(parts: GroupParts, ports: FetcherPorts, group: string) {
    this.#parts = parts;
    this.#ports = ports;
    this.#group = group;
    this.#timer = parts.timers.create(() => this.#check());
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  get #hold(): Hold | undefined {
    return this.#parts.channels.store.holds.backlogOf(this.#group)?.hold;
  }

  get isIdle(): boolean {
    return this.#open.size + this.#taking.size === 0;
  }

  /** Whether an owner may be leasing jobs to a call that has ended. */
  get hasAbandonedTakes(): boolean {
    return this.#taking.values().some((fetch) => !this.#open.has(fetch));
  }

  /** Most calls first ask all owners. That finds the batch of an earlier attempt, and all jobs that were published before the call. */
  add(fetch: Fetch): void {
    this.#open.add(fetch);
    this.#timer.setAtLatest(this.#now + CHECK_MS);
    const knowsOffers = this.#now - this.#askedAt < 2 * ASK_MS && this.#hold !== undefined;
    if (fetch.terms.isFirst && knowsOffers) this.#wait(fetch);
    else this.#ask(fetch);
  }

  withdraw(fetch: Fetch): void {
    if (this.#close(fetch) && fetch.count > 0) this.#ports.giveBack(this.#group, fetch.name, 0);
  }

  /** Returns false if the call has ended before. */
  #close(fetch: Fetch): boolean {
    this.#waiting.delete(fetch);
    return this.#open.delete(fetch);
  }

  onWake(owner: NodeId, offer: WorkOffer): void {
    this.#setOffer(owner, offer);
    this.#serve();
  }

  /** A table or a link has changed, so offers and wakes may be missing. */
  forgetOffers(): void {
    this.#offers.clear();
    this.#askedAt = -NEVER;
    if (this.#open.size > 0) this.#timer.setAtLatest(this.#now + RETRY_MS);
  }

  #setOffer(owner: NodeId, offer: WorkOffer): void {
    this.#offers.set(owner, { ...offer });
    if (offer.hasSuspects && this.#open.size > 0) this.#timer.setAtLatest(this.#now + SUSPECT_ASK_MS);
  }

  #check(): void {
    if (this.#open.size === 0) return;
    const refusal = this.#ports.refusal();
    if (refusal !== null) return this.failAll(refusal);
    const hasSuspects = this.#offers.values().some((offer) => offer.hasSuspects);
    this.#timer.setAt(this.#now + (hasSuspects ? SUSPECT_ASK_MS : CHECK_MS));
    const isDue = hasSuspects || this.#now >= this.#askedAt + ASK_MS;
    if (isDue && this.#asksUnderWay === 0 && this.#waiting.size + this.#taking.size > 0) this.#ask(null);
    this.#serve();
  }

  /** A call that already has jobs gets them. */
  failAll(error: ErrorBody): void {
    for (const fetch of [...this.#open]) this.#end(fetch, error);
  }

  /** Asks all owners for their offers, and for the batch that an earlier attempt of `fetch` has got. */
  #ask(fetch: Fetch | null): void {
    const refusal = this.#ports.refusal();
    if (refusal !== null) return this.failAll(refusal);
    const [beganAt, suspectEvents] = [this.#now, this.#suspectEvents];
    const id = fetch === null || fetch.terms.isFirst ? '' : (fetch.terms.id ?? '');
    const onAnswers: ResultCallback<Jobs[]> = (result) => {
      this.#asksUnderWay--;
      if (!result.ok) return fetch === null ? this.failAll(result.error) : this.#end(fetch, result.error);
      this.#askedAt = Math.max(this.#askedAt, beganAt);
      const mayLeaseSuspect = suspectEvents === this.#suspectEvents && suspectEvents % 2 === 0;
      if (mayLeaseSuspect && result.value.every(({ isSuspectLeased }) => !isSuspectLeased))
        this.#suspectOwner = this.#offers.entries().find(([, { hasSuspects }]) => hasSuspects)?.[0];
      if (fetch !== null && this.#open.has(fetch)) this.#onAsked(fetch, result.value);
      this.#serve();
    };
    this.#asksUnderWay++;
    this.#parts.patterns.requests.askOwners(
      (iteration: string) => ({ type: 'group-ask', iteration, group: this.#group, id }) as const,
      onAnswers,
      { timeoutMs: TIMEOUTS.groupCallMs, onAnswer: (owner, { offer }) => this.#setOffer(owner, offer) },
    );
  }

  #onAsked(fetch: Fetch, answers: readonly Jobs[]): void {
    const { loneStart, timers } = this.#parts;
    // a worker would create the group again, although it may be about to arrive
    if (this.#hold === undefined && loneStart.awaitsHistory(this.#now))
      return void timers.after(2 * RETRY_MS, () => this.#open.has(fetch) && this.#ask(fetch));
    const receipt = answers.find(({ jobs }) => jobs.length > 0)?.receipt;
    if (receipt === undefined) return this.#wait(fetch);
    for (const part of answers) if (part.receipt === receipt) fetch.add(part);
    this.#end(fetch);
  }

  #wait(fetch: Fetch): void {
    this.#waiting.add(fetch);
    this.#serve();
  }

  /** Sends the waiting calls to the owners with work, and ends those that need not wait any longer. */
  #serve(): void {
    const hold = this.#hold;
    let offered = 0;
    for (const { channels } of this.#offers.values()) offered += channels;
    const share = Math.ceil(offered / this.#waiting.size);
    for (const fetch of this.#waiting) {
      const owner = this.#suspectOwner ?? this.#nextOwnerFor(fetch);
      const hasLoss =
        hold !== undefined && this.#now >= this.#lossOfferedUntil && this.#ports.unreportedLossOf(hold) > 0;
      // the answer to a request that is under way may bring an offer
      const isOver = this.#now >= fetch.waitsUntil && this.#taking.size === 0 && this.#askedAt > -NEVER;
      if (this.#errorOf(fetch) !== null) this.#end(fetch);
      else if (owner !== undefined) this.#take(fetch, owner, share);
      else if (isOver || hasLoss) this.#end(fetch);
      else if (fetch.waitsUntil > this.#now) this.#timer.setAtLatest(fetch.waitsUntil);
    }
  }

  /** The owner whose work has waited longest. */
  #nextOwnerFor(fetch: Fetch): NodeId | undefined {
    let [next, nextSince]: [NodeId | undefined, number] = [undefined, NEVER];
    for (const [owner, { channels, since }] of this.#offers)
      if (channels > 0 && since < nextSince && !fetch.asked.has(owner)) [next, nextSince] = [owner, since];
    return next;
  }

  /** `share`: the channels that each call gets if several are waiting. */
  #take(fetch: Fetch, owner: NodeId, share: number): void {
    const { patterns, placement } = this.#parts;
    const { id = '', leaseMs = 0 } = fetch.terms;
    const wantsSuspect = owner === this.#suspectOwner && fetch.isEmpty;
    if (wantsSuspect) [this.#suspectOwner, this.#suspectEvents] = [undefined, this.#suspectEvents + 1];
    this.#waiting.delete(fetch);
    this.#taking.add(fetch);
    fetch.asked.add(owner);
    const channels = this.#waiting.size > 0 ? Math.min(fetch.room, Math.max(1, share)) : fetch.room;
    const offer = this.#offers.get(owner);
    if (offer !== undefined && !wantsSuspect) offer.channels = Math.max(0, offer.channels - channels);
    const durationMs = leaseMs || settingsOf(this.#hold!).leaseMs;
    const terms = { receipt: fetch.name, id, durationMs, isRenewable: Boolean(id || leaseMs) };
    const { count, limit } = fetch;
    const request = { group: this.#group, terms, count, limit: limit - count, channels, wantsSuspect };
    patterns.requests.ask(owner, { type: 'group-take', iteration: placement.table.iteration, ...request }, (result) => {
      this.#taking.delete(fetch);
      if (wantsSuspect) this.#suspectEvents++;
      if (result.ok) this.#setOffer(owner, result.value.offer);
      else this.forgetOffers();
      const isWanted = result.ok && this.#open.has(fetch);
      if (!isWanted && (!result.ok || result.value.jobs.length > 0))
        this.#ports.giveBack(this.#group, terms.receipt, count);
      if (isWanted) this.#onPart(fetch, result.value, share);
      else if (this.#open.has(fetch)) this.#waitOrEnd(fetch);
      this.#serve();
    });
  }

  #onPart(fetch: Fetch, part: Jobs, share: number): void {
    const wasEmpty = fetch.isEmpty;
    if (part.jobs.length + part.gaps.length > 0) fetch.add(part);
    // other calls come first, and a receipt has room for the gaps of only one owner
    const hasRoom = !fetch.isEmpty && fetch.room > 0 && this.#waiting.size === 0 && part.gaps.length === 0;
    const owner = hasRoom && this.#hold !== undefined ? this.#nextOwnerFor(fetch) : undefined;
    if (owner === undefined) return this.#waitOrEnd(fetch);
    if (wasEmpty) this.#parts.timers.after(FILL_MS, () => this.#end(fetch));
    this.#take(fetch, owner, share);
  }

  #waitOrEnd(fetch: Fetch): void {
    if (!fetch.isEmpty) return this.#end(fetch);
    fetch.rename(this.#parts.core.newId());
    this.#waiting.add(fetch);
  }

  #errorOf({ terms }: Fetch): ErrorBody | null {
    const hold = this.#hold;
    if (hold === undefined) return notFound(this.#group).toBody();
    return (terms.choice && mismatchOf(this.#group, hold.choice, terms.choice)?.toBody()) ?? null;
  }

  /** Answers the call, with `error` only if it has nothing. */
  #end(fetch: Fetch, error?: ErrorBody): void {
    if (!this.#open.has(fetch)) return;
    const failure = (fetch.isEmpty ? error : undefined) ?? this.#errorOf(fetch);
    if (failure !== null) {
      this.withdraw(fetch);
      return fetch.fail(failure);
    }
    this.#close(fetch);
    const hold = this.#hold!;
    const leaseMs = fetch.terms.leaseMs || settingsOf(hold).leaseMs;
    const lossStamp = this.#ports.unreportedLossOf(hold);
    const hasLoss = lossStamp > 0 && (!fetch.isEmpty || this.#now >= this.#lossOfferedUntil);
    if (hasLoss) this.#lossOfferedUntil = this.#now + leaseMs;
    fetch.succeed(hasLoss ? lossStamp : 0, leaseMs);
  }

  stop(): void {
    this.failAll(NO_ANSWER);
    this.#timer.cancel();
  }
}
