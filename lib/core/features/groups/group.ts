/**
 * A group at the node that owns it. It reads its channels like any reader of a pattern, and hands the messages out to the workers
 * that wait. The ledger records the leases and acknowledgements. It is stored before a worker is answered, so the next owner knows them.
 */

import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { entryJson, wireMessageOf } from '../../../wire/client/codec-json.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import { isData } from '../../../wire/json.js';
import type { PatternItem } from '../../../wire/peer/pattern-items.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';
import { formatPlace, parsePlace } from '../../../wire/position/pattern-position.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { PublishRouter } from '../../delivery/routing/publish-router.js';
import type { ClusterHealth } from '../../log/health.js';
import { COST, type Work } from '../../runtime/slices.js';
import { entryOf, fieldsOf } from '../patterns/items.js';
import type { PatternPage, PatternReads } from '../patterns/reads.js';
import { ASK_AGAIN, type PatternReply } from '../patterns/requests.js';
import { GroupLedger, OPEN_TASKS_MAX, type Task } from './ledger.js';
import { deadLetterChannelOf } from './names.js';
import type { GroupSettings, GroupStorage, SavedGroup, StorageParts } from './storage.js';

/** While no messages come, the ledger is still stored whenever its position has moved this far, so that the position does not expire. */
const IDLE_SAVE_MS = 60_000;

/** If the last read is older than this, the group reads again before it passes a message on, which may have been deleted since. */
const STALE_MS = 1_000;

/** Counting visits all unacknowledged messages, so only the answer to `group-status` has figures. */
export const NO_STATUS = { upTo: { stamp: 0, rank: 0 }, open: 0, leased: 0, setAside: 0 } as const;

export interface GroupParts extends StorageParts {
  readonly clock: ClusterClock;
  readonly publishRouter: PublishRouter;
  readonly health: ClusterHealth;
}

export type WorkerRequest = PatternMessageOf<'group-next' | 'group-ack' | 'group-status'>;

interface Call {
  readonly reply: PatternReply;
  readonly request: WorkerRequest;
  readonly arrivedAt: number;
  /** The number of reads that had begun before the call arrived. */
  readonly readsBefore: number;
}

export class Group {
  readonly #parts: GroupParts;
  readonly #reads: PatternReads;
  readonly #deadLetterChannel: string;
  readonly #storage: GroupStorage;
  readonly #settings: GroupSettings;
  readonly #ledger: GroupLedger;
  /** Calls that wait for messages or for the ledger to load. Invariant: a call is in only one of `#waiting`, `#unsaved` and `#saving`. */
  #waiting: Call[] = [];
  /** Calls whose answers wait for the next write, and for the write that is under way. */
  #unsaved: Call[] = [];
  #saving: Call[] | null = null;
  #needsSave = false;
  #savedStamp: number;
  #storageVersion: string;
  #currentRead: { readonly waits: boolean; readonly cancel: () => void } | null = null;
  #readsBegun = 0;
  /** The last read that has reached the present or filled the ledger. */
  #lastCatchUp = { readNumber: 0, beganAt: Number.NEGATIVE_INFINITY };
  /** Since when messages that have had their last try have been waiting for a fresh read; null if none are. */
  #exhaustedAt: number | null = null;
  readonly #deadLettersInFlight = new Set<Task>();
  #usedAt: number;
  #isScheduled = false;
  #hasEnded = false;

  constructor(parts: GroupParts, reads: PatternReads, name: string, storage: GroupStorage, saved: SavedGroup) {
    this.#parts = parts;
    this.#reads = reads;
    this.#deadLetterChannel = deadLetterChannelOf(name);
    this.#storage = storage;
    this.#settings = saved.settings;
    this.#ledger = new GroupLedger(saved.ledger);
    this.#savedStamp = saved.ledger.upTo.stamp;
    this.#storageVersion = storage.version;
    this.#usedAt = this.#now;
  }

  get #now(): number {
    return this.#parts.slices.now;
  }

  get #clusterTime(): number {
    return Math.floor(this.#parts.clock.at(this.#now));
  }

  /** False once another node may have run the group, or a write has failed. It must then be read from its storage again. */
  get isCurrent(): boolean {
    return !this.#hasEnded && this.#storage.isOwned && this.#storage.version === this.#storageVersion;
  }

  get isBusy(): boolean {
    return this.#waiting.length > 0 || this.#saving !== null;
  }

  isIdleFor(ms: number): boolean {
    return !this.isBusy && this.#now - this.#usedAt >= ms;
  }

  onRequest(request: WorkerRequest, reply: PatternReply): void {
    const call = { reply, request, arrivedAt: this.#now, readsBefore: this.#readsBegun };
    if (request.type === 'group-status') return this.#answer(call);
    this.#usedAt = this.#now;
    this.#waiting.push(call);
    this.schedule();
  }

  /** The peer has given up its requests, so no messages may be leased to them. */
  onPeerReset(peer: NodeId): void {
    this.#waiting = this.#waiting.filter(({ reply }) => reply.to !== peer);
  }

  /** Refuses all calls. By default their nodes ask again. */
  end(error: ErrorBody = ASK_AGAIN): void {
    this.#hasEnded = true;
    this.#currentRead?.cancel();
    for (const calls of [this.#waiting, this.#unsaved, this.#saving ?? []])
      for (const { reply } of calls.splice(0)) reply.refuse(error);
  }

  /** Does what is due at the end of this turn. */
  schedule(): void {
    if (!this.#isScheduled) this.#parts.slices.add(this.#advance());
    this.#isScheduled = true;
  }

  *#advance(): Work {
    this.#isScheduled = false;
    if (!this.isCurrent) return this.end();
    if (this.#ledger.isLoaded) {
      this.#serveCalls();
      this.#publishDeadLetters();
      this.#save();
    }
    try {
      this.#read();
    } catch (error) {
      // a wrong clock may have put the ledger's position into the future
      if (!(error instanceof HalodError)) throw error;
      this.end(error.toBody());
    }
    yield COST.send * (1 + this.#waiting.length);
  }

  #serveCalls(): void {
    const ledger = this.#ledger;
    const time = this.#clusterTime;
    const calls = this.#waiting;
    this.#waiting = [];
    for (const call of calls) {
      const { request } = call;
      if (request.type !== 'group-ack') continue;
      ledger.acknowledge(request.receipt, request.done, request.failed, time);
      this.#unsaved.push(call);
    }
    const workers = calls.filter(({ request }) => request.type === 'group-next');
    // as long as no other worker wants its messages, a worker may acknowledge them late
    if (workers.length > 0) ledger.expireLeases(time);
    let gotLease = true;
    for (const [i, call] of workers.entries()) {
      const { receipt, limit, waitMs } = call.request as PatternMessageOf<'group-next'>;
      const expiresAt = time + this.#settings.leaseMs;
      const isRepeated = ledger.itemsOf(receipt) !== undefined;
      if (!isRepeated && this.#isStaleAt(call.arrivedAt)) {
        this.#waiting.push(call);
        continue;
      }
      // once a worker has got nothing, the later ones need not try
      if (!isRepeated && gotLease) gotLease = ledger.lease(receipt, limit, workers.length - i, expiresAt, time);
      const isWaitOver = this.#now >= call.arrivedAt + waitMs && (this.#hasCaughtUpWith(call) || !ledger.hasRoom);
      if (isRepeated || gotLease) this.#unsaved.push(call);
      else if (isWaitOver) this.#answer(call);
      else this.#waiting.push(call);
    }
  }

  /** Whether the ledger may lack deletions. A full ledger cannot read on, so it never counts as stale. */
  #isStaleAt(time: number): boolean {
    return this.#ledger.hasRoom && time - this.#lastCatchUp.beganAt > STALE_MS;
  }

  /** Whether the ledger has all messages that were published before the call. */
  #hasCaughtUpWith({ readsBefore }: Call): boolean {
    return this.#lastCatchUp.readNumber > readsBefore;
  }

  #answer({ reply, request }: Call): void {
    const items = request.type === 'group-next' ? (this.#ledger.itemsOf(request.receipt) ?? []) : [];
    const status = request.type === 'group-status' ? this.#ledger.statusAt(this.#clusterTime) : NO_STATUS;
    reply.send({ type: 'group-answer', ...this.#settings, ...status, items });
  }

  /** One write is under way at a time, and serves all calls that have come before it. */
  #save(): void {
    if (this.#saving !== null || (this.#unsaved.length === 0 && !this.#needsSave)) return;
    const ledger = this.#ledger.toSaved();
    this.#saving = this.#unsaved.splice(0);
    this.#needsSave = false;
    this.#savedStamp = ledger.upTo.stamp;
    this.#storage.write({ ledger }, ({ ok }) => {
      if (!ok) return this.end();
      for (const call of this.#saving!) this.#answer(call);
      this.#saving = null;
      this.schedule();
    });
    this.#storageVersion = this.#storage.version;
  }

  #read(): void {
    const mustCatchUp = !this.#ledger.isLoaded || this.#exhaustedAt !== null;
    const isWanted = this.#exhaustedAt !== null || this.isBusy;
    if (this.#hasEnded || !isWanted || !this.#ledger.hasRoom) return;
    const mustNotWait = mustCatchUp || this.#waiting.some((call) => !this.#hasCaughtUpWith(call));
    const replacesRead = this.#currentRead?.waits && mustNotWait;
    if (this.#currentRead !== null && !replacesRead) return;
    this.#currentRead?.cancel();
    const thisRead = { readNumber: ++this.#readsBegun, beganAt: this.#now };
    const after = formatPlace(this.#ledger.readUpTo);
    const waitMs = mustNotWait ? 0 : TIMEOUTS.pollWaitMs;
    const query = { choice: this.#settings.choice, after, limit: OPEN_TASKS_MAX, waitMs, isSoleReader: true };
    const cancel = this.#reads.read(query, (result) => {
      this.#currentRead = null;
      if (!result.ok) return this.end(result.error);
      this.#onPage(result.value);
      if (!result.value.hasMore || !this.#ledger.hasRoom) this.#lastCatchUp = thisRead;
    });
    this.#currentRead = { waits: !mustNotWait, cancel };
  }

  #onPage({ items, position }: PatternPage): void {
    const end = parsePlace(position);
    this.#ledger.add(items, end, (item) => this.#isWork(item));
    const hasMoved = items.length > 0 || end.stamp - this.#savedStamp > IDLE_SAVE_MS * STAMPS_PER_MS;
    if (hasMoved && this.#ledger.isEmpty) this.#needsSave = true;
    this.schedule();
  }

  /** Workers get gaps, and the stored messages that users and apps have published. */
  #isWork(item: PatternItem): boolean {
    if (item.channel === this.#deadLetterChannel) return false;
    const entry = fieldsOf(item);
    if (entry === undefined) return true;
    const isEndWithData = entry.kind === 'end' && !entry.isNull;
    const isPlainMessage = entry.kind === undefined;
    return !entry.isRepeat && (isPlainMessage || isEndWithData);
  }

  #publishDeadLetters(): void {
    const { exhausted } = this.#ledger;
    this.#exhaustedAt ??= this.#now;
    if (exhausted.length > 0 && this.#isStaleAt(this.#exhaustedAt)) return;
    this.#exhaustedAt = null;
    for (const task of exhausted) this.#publishDeadLetter(task);
  }

  #publishDeadLetter(task: Task): void {
    if (this.#deadLettersInFlight.has(task)) return;
    this.#deadLettersInFlight.add(task);
    const { stamp, rank, channel, gap } = task.item;
    const entry = entryOf(task.item);
    const wholeJson = entry === undefined ? JSON.stringify({ channel, gap }) : entryJson(entry);
    const fits = Buffer.byteLength(wholeJson) <= LIMITS.dataBytesMax && isData(wholeJson);
    const data = fits ? wholeJson : JSON.stringify({ ...wireMessageOf(entry!), data: undefined });
    const message = { channel: this.#deadLetterChannel, user: '', publisher: '', seq: 0, data };
    const done = ({ ok }: { readonly ok: boolean }): void => {
      this.#deadLettersInFlight.delete(task);
      if (!ok) return;
      this.#ledger.onDeadLetter(task);
      this.#needsSave = true;
      this.schedule();
    };
    // the id is the same for each attempt, so that a repeated dead letter is recognised as a duplicate
    const request = { ...message, explicitId: formatPlace({ stamp, rank }), firstTriedAt: this.#now, done };
    this.#parts.publishRouter.publish(request, this.#now);
  }
}
