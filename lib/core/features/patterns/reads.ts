/**
 * On the reader's node: answers the reads of patterns. A reader keeps only its position, and asks for the page that follows it. Readers
 * of one pattern whose positions are close together share a stream, so the owners do their work once. A stream pulls items from all
 * owners in rounds, and keeps the latest in its window. A place is a parsed position.
 */

import { plainError } from '../../../base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import {
  comparePlaces,
  formatPlace,
  type PatternPlace,
  parsePlace,
  placeAfter,
  withoutStream,
} from '../../../wire/position/pattern-position.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { Channels } from '../../log/channels.js';
import { assert } from '../../runtime/errors.js';
import { FairShares } from '../../runtime/memory/fair-shares.js';
import { RETRY_MS } from '../../runtime/peer-requests.js';
import type { ResultCallback } from '../../runtime/result.js';
import { COST } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import type { PositionEpochs } from './epochs.js';
import { ALL_CHANNELS, FROM_NOW } from './items.js';
import { ASK_AGAIN, type PatternRequests, type RequestParts } from './requests.js';
import type { PatternScans } from './scans.js';
import { Selection } from './selection.js';
import { PatternStream } from './stream.js';

/** Further readers of a pattern wait until one of these streams reaches their position, or is no longer used. */
const STREAMS_PER_PATTERN = 4;
/** A stream without readers is closed after `always`, or after `ifNeeded` if another one should take its place. */
const IDLE_MS = { always: 10_000, ifNeeded: 250 } as const;
/** How many bytes of items that were already read the windows keep for slower readers: per window, and in total. */
const WINDOW_BYTES = { each: 8 * 1024 * 1024, all: 64 * 1024 * 1024 } as const;
/** Together the windows also take at most this share of the memory for history, which follows the size of the machine. */
const WINDOWS_SHARE = 1 / 4;
const CHECK_MS = 100;
/** A round costs a frame to and from every node. So once `readers` reads have waited for a stream together, it gets one round per `everyMs`, after a `burst`. */
const ROUNDS = { readers: 4, burst: 4, everyMs: RETRY_MS } as const;
/**
 * The tolerance for clock skew. If a position is further than this ahead of all closed stamps, the cluster has lost its
 * history and its clock has gone back since it issued the position.
 */
const CLOCKS_DIFFER = 1_000 * STAMPS_PER_MS;
/** A position that is a year ahead cannot come from this cluster. */
const AHEAD_MAX = 365 * 86_400_000 * STAMPS_PER_MS;
const HEALTH_CHECK_MS = 500;
/** The reads of a pattern fail if its streams have finished no round for this long. That is longer than it takes to replace a silent owner. */
const STALLED_MS = 7_000;
/** The lowest stamp after which a stream can begin, because 0 is `FROM_NOW`. */
const START = placeAfter(1);
const APP_USER = '';
const STOPPED = plainError('draining').toBody();
const SHARE_USED = new HalodError(
  'too-many',
  'the cluster reads nearly as many patterns as it can, and this user may add no more',
).toBody();

export interface PatternQuery {
  readonly choice: ChannelChoice;
  /** `now`, `start` or a position. With `now` the answer comes at once, and has only a position. */
  readonly after: string;
  readonly limit: number;
  /** How long to wait while there is no item. */
  readonly waitMs: number;
  /** A stream that is opened for this read counts for this user. Absent for the app. */
  readonly user?: string;
}

export interface PatternPage {
  /** Readers share the items, so an encoding of an item can be cached. `formatPlace(item)` is the position after one. */
  readonly items: readonly PatternItem[];
  readonly position: string;
  /** The owners had further items when they were asked. */
  readonly hasMore: boolean;
}

export interface ReadParts extends RequestParts {
  readonly clock: ClusterClock;
  readonly channels: Pick<Channels, 'store'>;
}

interface Read {
  /** Null for `now`, until a round has found out when that is. */
  after: PatternPlace | null;
  readonly isNow: boolean;
  readonly isStart: boolean;
  /** The reader follows new messages, rather than asking once for what is stored. */
  readonly isFollowing: boolean;
  readonly user: string;
  /** The id of the last stream that was opened before this read began to wait for a stream. */
  lastStreamId: number;
  readonly limit: number;
  readonly waitsUntil: number;
  readonly failsAt: number;
  /** The read is only answered after this round, so that it gets no message that was deleted before the read arrived. */
  round: number;
  readonly answer: ResultCallback<PatternPage>;
}

/** A stream and the reads that wait for it. */
interface ServedStream {
  readonly stream: PatternStream;
  readonly readers: SelectionReads;
  readonly reads: Set<Read>;
  readonly openedBy: string;
  usedAt: number;
  /** The stream has had a read that is not `isSoleReader`. */
  isShared: boolean;
  /** When the rounds so far would have ended at the pace of `ROUNDS`; null while the stream is not rate-limited. */
  pacedUntil: number | null;
  hasThrottleTimer: boolean;
}

/** The reads and streams of one selection: a pattern, or a list of channels. */
interface SelectionReads {
  readonly key: string;
  readonly selection: Selection;
  readonly served: Set<ServedStream>;
  /** Reads that no stream can serve yet. Invariant: an unanswered read is either here or in the `reads` of exactly one stream. */
  readonly parked: Set<Read>;
  /** Checks the deadlines of the reads and streams. Invariant: it is set for as long as these readers are in `#readers`. */
  readonly check: Timer;
  /** When the first round since the last successful one began; null if none has. */
  pullingSince: number | null;
}

export class PatternReads {
  readonly #parts: ReadParts;
  readonly #requests: PatternRequests;
  readonly #scans: Pick<PatternScans, 'streamCount'>;
  readonly #epochs: PositionEpochs;
  readonly #shares = new FairShares(LIMITS.patternStreamsMax);
  /** By their `key`. */
  readonly #readers = new Map<string, SelectionReads>();
  /** By stream id. Invariant: each is also in the `served` of its readers, and counts once in `#shares`. */
  readonly #served = new Map<number, ServedStream>();
  /** Selections with a new read or a finished round. */
  readonly #due = new Set<SelectionReads>();
  readonly #serveDue: () => void;
  #lastStreamId = 0;
  #isStopped = false;

  constructor(
    parts: ReadParts,
    requests: PatternRequests,
    scans: Pick<PatternScans, 'streamCount'>,
    epochs: PositionEpochs,
  ) {
    this.#epochs = epochs;
    this.#scans = scans;
    this.#parts = parts;
    this.#requests = requests;
    this.#serveDue = parts.slices.job(() => this.#serveAll());
    parts.timers.every(
      HEALTH_CHECK_MS,
      (now) => this.#checkHealth(now),
      () => this.#readers.size > 0,
    );
  }

  /** Returns a function that withdraws the read. @throws HalodError `bad-position` */
  read(
    { choice, after, limit, waitMs, user = APP_USER }: PatternQuery,
    answer: ResultCallback<PatternPage>,
  ): () => void {
    const { now } = this.#parts.slices;
    const place = placeOf(after);
    const { store } = this.#parts.channels;
    if (place !== null && place.stamp > Math.max(store.stampAt(now), store.closed.floor) + AHEAD_MAX)
      throw new HalodError('bad-position', 'the position lies in the future; check the clocks of the nodes');
    const readers = this.#readersOf(new Selection(choice));
    const waitsUntil = now + Math.min(waitMs, TIMEOUTS.pollWaitMaxMs);
    // a read whose wait is over gets time for its empty page before it fails
    const failsAt = Math.max(waitsUntil + 2 * CHECK_MS, now + TIMEOUTS.readMs);
    const read = {
      after: place,
      isNow: place === null,
      isStart: place === START,
      isFollowing: waitMs > 0,
      user,
      lastStreamId: this.#lastStreamId,
      limit,
      waitsUntil,
      failsAt,
      round: 0,
      answer,
    };
    readers.parked.add(read);
    this.#checkLater(readers, waitMs > 0 ? waitsUntil : now + CHECK_MS);
    this.#schedule(readers);
    return () => {
      readers.parked.delete(read);
      for (const { reads } of readers.served) reads.delete(read);
    };
  }

  #readersOf(selection: Selection): SelectionReads {
    const { key } = selection;
    const readers: SelectionReads = this.#readers.get(key) ?? {
      key,
      selection,
      served: new Set(),
      parked: new Set(),
      pullingSince: null,
      check: this.#parts.timers.create((now) => this.#endExpired(readers, now)),
    };
    this.#readers.set(key, readers);
    return readers;
  }

  onWake(id: number): void {
    const served = this.#served.get(id);
    if (served === undefined) return;
    served.stream.onWake();
    this.#schedule(served.readers);
  }

  /** Call it when a `pattern-wake` may have been lost. */
  wakeAll(): void {
    for (const id of this.#served.keys()) this.onWake(id);
  }

  onTable(): void {
    for (const served of this.#served.values()) {
      this.#rewind(served);
      this.#schedule(served.readers);
    }
  }

  #rewind(served: ServedStream): void {
    if (served.stream.canRewind) served.stream.rewind();
    else this.#close(served);
  }

  #onRoundEnded(served: ServedStream, error: ErrorBody | null): void {
    const { readers, stream } = served;
    const mustPause = error !== null && stream.isOpening;
    if (error === null) readers.pullingSince = null;
    else if (error.code === ASK_AGAIN.code) this.#rewind(served);
    else {
      failAll(served.reads, error);
      this.#close(served);
    }
    if (mustPause) this.#parts.timers.after(RETRY_MS, () => this.#schedule(readers));
    else this.#schedule(readers);
  }

  /**
   * Wakes all streams during a fault, so that waiting reads notice an outage and do not depend on a relayed
   * `pattern-wake`, which can be lost. Also fails the reads of stalled streams.
   */
  #checkHealth(now: number): void {
    if (this.#readers.size === 0) return;
    const { health, network } = this.#parts;
    if (health.outage !== null || this.#requests.owners().some((id) => network.isUnreachable(id))) this.wakeAll();
    for (const readers of this.#readers.values()) {
      if (readers.pullingSince === null || now - readers.pullingSince < STALLED_MS) continue;
      readers.pullingSince = now;
      for (const reads of readsOf(readers)) failAll(reads, this.#silenceError());
    }
  }

  /** Why the owners have not answered in time. */
  #silenceError(): ErrorBody {
    const errors = this.#requests.owners().flatMap((id) => this.#parts.health.whyCannotReach(id) ?? []);
    return errors[0]?.toBody() ?? this.#requests.timeoutError();
  }

  /** The work waits for the end of the turn, so that readers which come together begin one stream. */
  #schedule(readers: SelectionReads): void {
    this.#due.add(readers);
    this.#serveDue();
  }

  *#serveAll(): Generator<number, void> {
    for (const readers of this.#due) {
      this.#due.delete(readers);
      const refusal = this.#isStopped ? STOPPED : this.#requests.refusal();
      if (refusal !== null) failAll(readers.parked, refusal);
      this.#refuseFollowersInOutage(readers);
      this.#assignParked(readers);
      if (readers.parked.size > 0) this.#checkLater(readers, this.#parts.slices.now + CHECK_MS);
      for (const served of [...readers.served]) {
        if (refusal === null) yield* this.#serve(served);
        else failAll(served.reads, refusal);
      }
      yield COST.channel;
    }
  }

  /**
   * While too few nodes are up, no new message can arrive, and a round would move readers past entries that the absent
   * nodes may bring back.
   */
  #refuseFollowersInOutage(readers: SelectionReads): void {
    const error = this.#parts.health.outage?.toBody();
    if (error === undefined) return;
    for (const reads of readsOf(readers))
      for (const read of [...reads]) if (read.isFollowing && reads.delete(read)) read.answer({ ok: false, error });
  }

  #assignParked(readers: SelectionReads): void {
    const { parked, served } = readers;
    const assign = (read: Read, target: ServedStream): void => {
      read.round = target.stream.roundsBegun + 1;
      parked.delete(read);
      target.reads.add(read);
      target.isShared ||= !read.isNow;
      if (target.isShared && target.reads.size >= ROUNDS.readers) target.pacedUntil ??= 0;
    };
    // the most advanced stream is preferred, so that the streams behind it become idle and close
    const streams = [...served].sort((a, b) => (b.stream.window?.upTo ?? 0) - (a.stream.window?.upTo ?? 0));
    for (const read of parked) {
      const found = streams.find(({ stream }) => canServe(stream, read));
      if (found !== undefined) assign(read, found);
    }
    // a stream that has just opened may be able to serve the parked reads after its first round
    const isOpening = streams.some(({ stream, reads }) => stream.roundsDone === 0 && reads.size > 0);
    if (parked.size === 0 || isOpening) return;
    if (served.size >= STREAMS_PER_PATTERN) {
      const idle = [...served].find((one) => this.#isIdle(one, IDLE_MS.ifNeeded));
      if (idle === undefined) return;
      this.#close(idle);
    }
    this.#refuseHeavyUsers(parked);
    if (parked.size === 0) return;
    const first = [...parked].reduce((a, b) => (isEarlier(b.after, a.after) ? b : a));
    assign(first, this.#open(readers, first.after === null ? FROM_NOW : stampBefore(first.after), first.user));
  }

  /** Owners do not know the users, so the reader's node decides who may open a stream. The app is only limited by the owners. */
  #refuseHeavyUsers(parked: Set<Read>): void {
    const streams = Math.max(this.#served.size, this.#scans.streamCount);
    for (const read of [...parked]) {
      if (read.user === APP_USER || this.#shares.admits(read.user, 1, streams)) continue;
      if (parked.delete(read)) read.answer({ ok: false, error: SHARE_USED });
    }
  }

  #open(readers: SelectionReads, after: number, openedBy: string): ServedStream {
    assert(readers.served.size < STREAMS_PER_PATTERN, 'a pattern has a limited number of streams');
    const { clock, slices } = this.#parts;
    const stream = new PatternStream(this.#requests, {
      id: ++this.#lastStreamId,
      name: this.#parts.core.newId(),
      choice: readers.selection.choice,
      after,
      clusterBeganAt: clock.beganAt * STAMPS_PER_MS,
      onRoundEnded: (error) => this.#onRoundEnded(served, error),
    });
    const served: ServedStream = {
      stream,
      readers,
      reads: new Set(),
      openedBy,
      usedAt: slices.now,
      isShared: false,
      pacedUntil: null,
      hasThrottleTimer: false,
    };
    readers.served.add(served);
    this.#served.set(stream.id, served);
    this.#shares.add(openedBy, 1);
    return served;
  }

  #isIdle({ reads, usedAt }: ServedStream, ms: number): boolean {
    return reads.size === 0 && this.#parts.slices.now - usedAt >= ms;
  }

  #close(served: ServedStream): void {
    const { stream, readers, reads } = served;
    stream.close();
    readers.served.delete(served);
    if (this.#served.delete(stream.id)) this.#shares.add(served.openedBy, -1);
    for (const read of reads) this.#park(read, served);
  }

  #park(read: Read, { reads, readers }: ServedStream): void {
    if (read.isNow) read.after = null;
    read.lastStreamId = this.#lastStreamId;
    reads.delete(read);
    readers.parked.add(read);
  }

  /** Answers the reads that can be answered, and begins a round if the others need one. */
  *#serve(served: ServedStream): Generator<number, void> {
    const { stream, reads } = served;
    for (const read of [...reads]) {
      if (!reads.has(read) || stream.roundsDone < read.round) continue;
      if (!read.isNow && !stream.reaches(read.after!)) {
        this.#park(read, served);
        this.#schedule(served.readers);
        continue;
      }
      if (!read.isNow) this.#noteLoneRead(read, served.readers.selection);
      const page = this.#pageFor(read, stream);
      if (page === null) continue;
      reads.delete(read);
      served.usedAt = this.#parts.slices.now;
      read.answer({ ok: true, value: page });
      yield COST.send + page.items.length * COST.glance;
    }
    if (reads.size === 0 || stream.isPulling) return;
    const { window } = stream;
    const places = [...reads].flatMap(({ after }) => after ?? []);
    const needsRound = [...reads].some(({ round, isNow }) => isNow || round > stream.roundsDone);
    if (!needsRound && !stream.hasNews) return;
    const wantsItems = [...reads].some((read) => needsItems(read, stream));
    const isUrgent = stream.isOpening || (wantsItems && stream.isCatchingUp);
    if (!isUrgent && this.#throttle(served)) return;
    const { historyBytesPerNode } = this.#parts.channels.store.options;
    const allBytes = Math.min(WINDOW_BYTES.all, historyBytesPerNode * WINDOWS_SHARE);
    const bytesMax = served.isShared ? Math.min(WINDOW_BYTES.each, allBytes / this.#served.size) : 0;
    const slowest = places.reduce((a, b) => (isEarlier(b, a) ? b : a), placeAfter(window?.upTo ?? 0));
    window?.trim(bytesMax, slowest);
    served.readers.pullingSince ??= this.#parts.slices.now;
    stream.pull(this.#parts.placement.table.iteration, wantsItems);
  }

  /** A reader from before the cluster's beginning gets a gap, and so is not owed the entries up to there. */
  #noteLoneRead({ after }: Read, selection: Selection): void {
    const { channels, clock } = this.#parts;
    if (!channels.store.lone.isAlone) return;
    channels.store.lone.onRead(selection, Math.max(stampBefore(after!), clock.beganAt * STAMPS_PER_MS));
  }

  /** Applies the rate limit. Returns true if the next round must wait, and then schedules it. Otherwise it counts the round. */
  #throttle(served: ServedStream): boolean {
    const { now } = this.#parts.slices;
    if (served.pacedUntil === null) return false;
    if (served.pacedUntil < now + ROUNDS.burst * ROUNDS.everyMs) {
      served.pacedUntil = Math.max(served.pacedUntil, now) + ROUNDS.everyMs;
      return false;
    }
    if (!served.hasThrottleTimer)
      this.#parts.timers.after(RETRY_MS, () => {
        served.hasThrottleTimer = false;
        this.#schedule(served.readers);
      });
    served.hasThrottleTimer = true;
    return true;
  }

  /** Null if the read has to wait. */
  #pageFor(read: Read, stream: PatternStream): PatternPage | null {
    const window = stream.window!;
    if (read.isNow) {
      // the position is later than all entries so far, and all owners must have promised higher stamps for later entries
      if (!stream.isCatchingUp) read.after ??= placeAfter(stream.closedUpTo);
      return read.after !== null && read.after.stamp <= stream.agreedUpTo
        ? { items: [], position: formatPlace(this.#epochs.mark(read.after)), hasMore: false }
        : null;
    }
    const isInFuture = !stream.isCatchingUp && read.after!.stamp > stream.closedUpTo + CLOCKS_DIFFER;
    if (isInFuture || this.#epochs.isUndone(read.after!)) {
      const { stamp, rank } = read.after!.stamp > stream.agreedUpTo ? placeAfter(stream.agreedUpTo) : read.after!;
      const gap = this.#epochs.mark(gapItem(stamp, rank, ALL_CHANNELS, isInFuture ? 'unknown' : 'lost'));
      return { items: [gap], position: formatPlace(gap), hasMore: true };
    }
    if (stream.claims.mayLackGap(read.after!)) {
      const { stamp, rank, via } = withoutStream(read.after!);
      const gap = this.#epochs.mark({ ...gapItem(stamp, rank, ALL_CHANNELS, 'unknown'), via });
      return { items: [gap], position: formatPlace(gap), hasMore: true };
    }
    const page = stream.page(read.after!, read.limit);
    // a reader from `start` asks only for what is still stored, so it gets no gaps for all channels
    const wanted = read.isStart ? page.items.filter(({ channel }) => channel !== ALL_CHANNELS) : page.items;
    const items = this.#epochs.markShared(wanted);
    const end = this.#epochs.mark(page.end);
    if (items.length === 0) read.after = end;
    const mayBeEmpty = stream.isComplete && this.#parts.slices.now >= read.waitsUntil;
    const hasMore = stream.isCatchingUp || window.hasAfter(end);
    return items.length > 0 || mayBeEmpty ? { items, position: formatPlace(end), hasMore } : null;
  }

  /** The time is rounded up, because a check visits all reads of the selection. */
  #checkLater(readers: SelectionReads, at: number): void {
    readers.check.setAtLatest(Math.ceil(at / CHECK_MS) * CHECK_MS);
  }

  #endExpired(readers: SelectionReads, now: number): void {
    let nextAt = now + IDLE_MS.always;
    for (const reads of readsOf(readers)) {
      for (const read of reads) {
        if (now < read.failsAt) nextAt = Math.min(nextAt, now < read.waitsUntil ? read.waitsUntil : read.failsAt);
        else if (reads.delete(read)) read.answer({ ok: false, error: this.#silenceError() });
      }
    }
    for (const served of readers.served) if (this.#isIdle(served, IDLE_MS.always)) this.#close(served);
    if (readers.parked.size + readers.served.size === 0) {
      readers.check.cancel();
      return void this.#readers.delete(readers.key);
    }
    this.#checkLater(readers, nextAt);
    this.#schedule(readers);
  }

  /** This node has stopped. Later reads fail too, because the work that it still finishes may begin one. */
  failAll(): void {
    this.#isStopped = true;
    for (const { parked } of this.#readers.values()) failAll(parked, STOPPED);
    for (const { reads } of this.#served.values()) failAll(reads, STOPPED);
  }
}

function placeOf(after: string): PatternPlace | null {
  if (after === 'now') return null;
  return after === 'start' ? START : parsePlace(after);
}

function readsOf({ parked, served }: SelectionReads): Set<Read>[] {
  return [parked, ...[...served].map(({ reads }) => reads)];
}

function failAll(reads: Set<Read>, error: ErrorBody): void {
  for (const read of [...reads]) if (reads.delete(read)) read.answer({ ok: false, error });
}

/** Whether the stream has what follows the read's place, or will have it next. */
function canServe(stream: PatternStream, { after: place, lastStreamId }: Read): boolean {
  const { window, isCatchingUp, roundsDone } = stream;
  // the reader still has gaps to get, which only its own stream has, or a new stream that reads the history again
  if (place !== null && stream.claims.isForeign(place) && stream.id <= lastStreamId) return false;
  if (window === null) return place === null;
  if (place === null) return !isCatchingUp;
  const isAtPresent = !isCatchingUp && roundsDone > 0;
  return stream.reaches(place) && (place.stamp <= window.upTo + 1 || isAtPresent);
}

/** Whether the next round must fetch items for this read, and not just deletions. */
function needsItems({ after }: Read, { window }: PatternStream): boolean {
  return after === null || window === null || !window.hasAfter(after);
}

/** Null stands for `now`, which is later than any place. */
function isEarlier(place: PatternPlace | null, than: PatternPlace | null): boolean {
  return place !== null && (than === null || comparePlaces(place, than) < 0);
}

/** The stamp after which a stream must begin to have all that follows the place. */
function stampBefore(place: PatternPlace): number {
  return comparePlaces(place, placeAfter(place.stamp)) === 0 ? place.stamp : Math.max(START.stamp, place.stamp - 1);
}
