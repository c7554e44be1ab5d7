/**
 * One subscription of a Centrifugo client. An epoch and an offset can describe progress in only one log (offsets.ts).
 * So when a message of another log arrives, the client is asked to resubscribe for a new epoch, and messages are
 * buffered meanwhile. A gap also makes the client resubscribe, and the reply then says that it has not recovered.
 *
 * Deletions are not sent, so they do not advance the client's offset. Once retention has removed them, resuming from
 * that offset would look like a gap. If no message follows the deletions, the client is therefore asked to resubscribe
 * before they are removed, and the reply gives it an offset after them.
 */

import { type ErrorBody, HalodError } from '../../../../base/errors.js';
import { copyOf, type Entry, positionAfter } from '../../../../wire/entry/entry.js';
import { lengthOf } from '../../../../wire/entry/entry-head.js';
import type { LogId } from '../../../../wire/ids.js';
import { type Position, parsePosition } from '../../../../wire/position/position.js';
import { mergePositions } from '../../../../wire/position/shorten.js';
import type { JoinsAndLeaves } from './joins-and-leaves.js';
import { epochOf, firstOffsetOf, formatEpoch, OFFSET_STEP, offsetOf, parseEpoch, positionAt } from './offsets.js';
import { isPublication, type Publication, publicationOf } from './publication.js';
import type { CommandOf, SubscribeResult } from './schema.js';

/** Missed messages beyond this follow the reply one by one, because some clients refuse frames above 1 MiB. */
const REPLY_BYTES_MAX = 128 * 1024;
const SKIPPED_WAIT_MAX_MS = 3_600_000;

export interface ParentOfSubscription {
  /**
   * Reserves memory for a message that has to wait, or with a negative number frees it. Returns false if that exceeds the limit.
   * `isMissed`: the client has asked for the message by recovering.
   */
  reserve(bytes: number, isMissed?: boolean): boolean;
  pushPublication(entry: Entry, offset: number | undefined): void;
  askToResubscribe(subscription: ChannelSubscription): void;
  epochTime(): number;
  historyLimitsOf(channel: string): { readonly messages: number; readonly ageMs: number };
}

/** Messages that the client cannot take yet. `isTruncated`: later ones are missing, because of a gap or for lack of memory. */
interface Buffered {
  readonly entries: Entry[];
  isTruncated: boolean;
}

/** How the session has answered a `subscribe`. */
type SubscriptionStart = { readonly error: ErrorBody } | { readonly recovered: boolean };

type State =
  /** The session has not answered yet. Entries that arrive now belong to an earlier subscription, and are ignored. */
  | { readonly at: 'starting'; readonly onStart: (start: SubscriptionStart) => void }
  /** The client has not got its reply yet. */
  | ({ readonly at: 'started' } & Buffered)
  | { readonly at: 'live' }
  /** The client was asked to subscribe again. */
  | ({ readonly at: 'interrupted' } & Buffered)
  | { readonly at: 'ended' };

const LIVE: State = { at: 'live' };

export class ChannelSubscription {
  readonly channel: string;
  /** A server-side subscription comes with the connect reply, so the client can only renew it by reconnecting. */
  readonly isServerSide: boolean;
  /** Null unless the client has asked for join and leave events. */
  readonly joinsAndLeaves: JoinsAndLeaves | null;
  readonly #parent: ParentOfSubscription;
  readonly #isRecoverable: boolean;
  #state = LIVE;
  #epoch = '';
  /** The log of the messages in this epoch; null before the first. */
  #log: LogId | null = null;
  /** The offset that entry 0 of `#log` would have. */
  #firstOffset = 0;
  #sentOffset = 0;
  /** The entries after `#sentOffset` that were not sent. Null if there are none, or if the subscription is not live. */
  #skipped: { readonly last: Entry; readonly count: number; readonly timer: NodeJS.Timeout } | null = null;

  constructor(
    parent: ParentOfSubscription,
    channel: string,
    options: { isServerSide: boolean; isRecoverable: boolean; joinsAndLeaves: JoinsAndLeaves | null },
  ) {
    this.#parent = parent;
    this.channel = channel;
    this.isServerSide = options.isServerSide;
    this.#isRecoverable = options.isRecoverable;
    this.joinsAndLeaves = options.joinsAndLeaves;
  }

  get state(): State['at'] {
    return this.#state.at;
  }

  get isTruncated(): boolean {
    return 'isTruncated' in this.#state && this.#state.isTruncated;
  }

  /** Whether the client resubscribes exactly where it was interrupted, so that the buffer can serve it. */
  continuesAt({ epoch, offset = 0 }: CommandOf<'subscribe'>): boolean {
    const state = this.#state;
    return (
      state.at === 'interrupted' && state.entries.length > 0 && epoch === this.#epoch && offset === this.#sentOffset
    );
  }

  /** Call it before the session gets the `subscribe`. @throws HalodError */
  expectStart(): Promise<SubscriptionStart> {
    this.checkNotEnded();
    this.#discardBufferAndSetLive();
    return new Promise((onStart) => {
      this.#state = { at: 'starting', onStart };
    });
  }

  onSubscribed(position: string, recovered: boolean): void {
    const state = this.#state;
    if (state.at !== 'starting') return;
    this.#state = { at: 'started', entries: [], isTruncated: false };
    this.#beginEpoch(parsePosition(position));
    state.onStart({ recovered });
  }

  /** Fails the pending `subscribe` with this error. Returns false if none is pending. */
  failStart(error: ErrorBody): boolean {
    const state = this.#state;
    if (state.at === 'starting') state.onStart({ error });
    return state.at === 'starting';
  }

  onGap(): void {
    const state = this.#state.at === 'live' ? this.#interrupt() : this.#state;
    if ('isTruncated' in state) state.isTruncated = true;
  }

  onEntry(entry: Entry): void {
    const state = this.#state;
    if (state.at === 'started' || state.at === 'interrupted') return this.#buffer(state, entry);
    if (state.at !== 'live') return;
    if (!isPublication(entry)) return this.#skip(entry);
    if (entry.kind === 'ephemeral' || !this.#isRecoverable)
      return this.#parent.pushPublication(entry, this.#ephemeralOffset);
    const fitsEpoch = entry.logId === this.#log || this.#tryAdoptLog(entry.logId);
    if (!fitsEpoch) return this.#buffer(this.#interrupt(), entry);
    this.#sentOffset = this.#firstOffset + entry.s * OFFSET_STEP;
    this.#clearSkipped();
    this.#parent.pushPublication(entry, this.#sentOffset);
  }

  #skip(entry: Entry): void {
    if (!this.#isRecoverable) return;
    const { messages, ageMs } = this.#parent.historyLimitsOf(this.channel);
    // jitter keeps the readers of a channel from all resubscribing at once
    const waitMs = Math.min(ageMs / 2, SKIPPED_WAIT_MAX_MS) * (1 - Math.random() / 2);
    const { count = 0, timer = setTimeout(() => this.#interrupt(), waitMs).unref() } = this.#skipped ?? {};
    this.#skipped = { last: copyOf(entry), count: count + 1, timer };
    // the first skipped entry is being trimmed, so resubscribe now, while this connection knows that nothing was missed
    if (count >= messages && !this.isServerSide) this.#interrupt();
  }

  #clearSkipped(): void {
    if (this.#skipped === null) return;
    clearTimeout(this.#skipped.timer);
    this.#skipped = null;
  }

  /** The offset of a message that is not kept. In server-side subscriptions, the JavaScript client would store a missing offset as 0. */
  get #ephemeralOffset(): number | undefined {
    return this.isServerSide && this.#isRecoverable ? this.#sentOffset : undefined;
  }

  /** Makes `log` the log of this epoch. Returns false if the epoch already has one, or if the checksum would be ambiguous. */
  #tryAdoptLog(log: LogId): boolean {
    if (this.#log !== null) return false;
    const epoch = parseEpoch(this.#epoch)!;
    this.#firstOffset = firstOffsetOf(log, epoch);
    if (positionAt(this.#firstOffset + OFFSET_STEP, epoch, [log]) === null) return false;
    this.#log = log;
    return true;
  }

  #interrupt(): Buffered {
    const state = { at: 'interrupted', entries: [], isTruncated: false } satisfies State;
    this.#state = state;
    if (this.#skipped !== null) this.#buffer(state, this.#skipped.last);
    this.#clearSkipped();
    this.#parent.askToResubscribe(this);
    return state;
  }

  #buffer(buffered: Buffered, entry: Entry): void {
    if (buffered.isTruncated) return;
    // the message that exceeds the limit is still buffered, so that each attempt of the client makes progress
    buffered.isTruncated = !this.#parent.reserve(lengthOf(entry), this.#state.at === 'started');
    buffered.entries.push(copyOf(entry));
  }

  #beginEpoch(position: Position, lastLog?: LogId): void {
    this.#epoch = formatEpoch(position, this.#parent.epochTime());
    this.#sentOffset = offsetOf(position, lastLog);
    this.#log = null;
  }

  get #position(): Position {
    const epoch = parseEpoch(this.#epoch)!;
    if (this.#log === null) return epoch;
    return new Map(epoch).set(this.#log, (this.#sentOffset - this.#firstOffset) / OFFSET_STEP);
  }

  /** The reply to a client that has recovered from `offset`, with the first of the messages that it has missed. */
  recoveredResult(offset: number): SubscribeResult {
    const { entries } = this.#state as Buffered;
    const publications: Publication[] = [];
    let position = this.#position;
    const logs = new Set(position.keys());
    let bytes = 0;
    let count = 0;
    for (const entry of entries) {
      if (bytes >= REPLY_BYTES_MAX || entry.kind === 'ephemeral') break;
      bytes += lengthOf(entry);
      position = mergePositions(position, parsePosition(positionAfter(entry)));
      logs.add(entry.logId);
      count++;
      if (isPublication(entry)) publications.push(publicationOf(entry, offsetOf(position, entry.logId)));
    }
    const replied = entries.splice(0, count);
    this.#beginEpoch(epochOf(position, logs), replied.at(-1)?.logId);
    this.#parent.reserve(-bytes);
    // the last publication's offset also covers the deletions after it
    if (publications.length > 0) publications.push({ ...publications.pop()!, offset: this.#sentOffset });
    const result = { ...this.result(), was_recovering: true, recovered: true };
    // the reply repeats the client's offset, because clients store it first, and then that of each publication
    return publications.length === 0 ? result : { ...result, offset: offset || undefined, publications };
  }

  result(): SubscribeResult {
    if (!this.#isRecoverable) return {};
    return { recoverable: true, epoch: this.#epoch, offset: this.#sentOffset || undefined, positioned: true };
  }

  /** Delivers the buffered messages. Call it after the subscribe reply is sent. */
  goLive(): void {
    const { entries, isTruncated } = this.#state as Buffered;
    this.#discardBufferAndSetLive();
    for (const entry of entries) this.onEntry(entry);
    if (isTruncated) this.onGap();
  }

  end(): void {
    this.failStart(endedError().toBody());
    this.joinsAndLeaves?.stopWaiting();
    this.#discardBufferAndSetLive();
    this.#state = { at: 'ended' };
  }

  /** @throws HalodError `forbidden` */
  checkNotEnded(): void {
    if (this.#state.at === 'ended') throw endedError();
  }

  #discardBufferAndSetLive(): void {
    const state = this.#state;
    if ('entries' in state) this.#parent.reserve(-state.entries.reduce((sum, entry) => sum + lengthOf(entry), 0));
    this.#clearSkipped();
    this.#state = LIVE;
  }
}

function endedError(): HalodError {
  return new HalodError('forbidden', 'the subscription was ended before it began');
}
