/**
 * One subscription of a Centrifugo client. It follows the client's position, and delivers only messages that the client's epoch and
 * their offset describe exactly (offsets.ts): those of one log. When a message of another log follows, the client has to subscribe
 * again for a new epoch, and the messages wait here meanwhile. After a gap it has to subscribe again too, and learns of the gap then.
 */

import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { copyOf, type Entry, positionAfter } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { LogId } from '../../../wire/ids.js';
import { formatPosition, mergePositions, type Position, parsePosition } from '../../../wire/position/position.js';
import type { JoinsAndLeaves } from './joins-and-leaves.js';
import { epochOf, firstOffsetOf, OFFSET_STEP, offsetOf, positionAt } from './offsets.js';
import { isPublication, type Publication, publicationOf } from './publication.js';
import type { CommandOf, SubscribeResult } from './schema.js';

/** Missed messages beyond this follow the reply one by one, because some clients refuse frames above 1 MiB. */
const REPLY_BYTES_MAX = 128 * 1024;

/** The connection of a subscription. */
export interface SubscriptionOwner {
  /**
   * Reserves memory for a message that has to wait, or with a negative number frees it. Returns false if that exceeds the limit.
   * `isMissed`: the client has asked for the message by recovering.
   */
  reserve(bytes: number, isMissed?: boolean): boolean;
  pushPublication(entry: Entry, offset: number | undefined): void;
  askToResubscribe(subscription: ChannelSubscription): void;
}

/** Messages that the client cannot take yet. `isCut`: later ones are missing, because of a gap or for lack of memory. */
interface Held {
  readonly entries: Entry[];
  isCut: boolean;
}

/** How the session has answered a `subscribe`. */
export type SubscriptionStart = { readonly error: ErrorBody } | { readonly recovered: boolean };

type State =
  /** The session has not answered yet. Entries belong to an earlier subscription. */
  | { readonly at: 'starting'; readonly onStart: (start: SubscriptionStart) => void }
  /** The client has not got its reply yet. */
  | ({ readonly at: 'started' } & Held)
  | { readonly at: 'live' }
  /** The client was asked to subscribe again. */
  | ({ readonly at: 'interrupted' } & Held)
  | { readonly at: 'ended' };

const LIVE: State = { at: 'live' };

export class ChannelSubscription {
  readonly channel: string;
  /** The client got it with its connect reply, and can only renew it by connecting again. */
  readonly isByServer: boolean;
  /** Null unless the client has asked for them. */
  readonly joinsAndLeaves: JoinsAndLeaves | null;
  readonly #owner: SubscriptionOwner;
  readonly #isRecoverable: boolean;
  #state = LIVE;
  #epoch = '';
  /** The log of the messages in this epoch; null before the first. */
  #log: LogId | null = null;
  #firstOffset = 0;
  /** What the client has as its offset. */
  #offset = 0;

  constructor(
    owner: SubscriptionOwner,
    channel: string,
    options: { isByServer: boolean; isRecoverable: boolean; joinsAndLeaves: JoinsAndLeaves | null },
  ) {
    this.#owner = owner;
    this.channel = channel;
    this.isByServer = options.isByServer;
    this.#isRecoverable = options.isRecoverable;
    this.joinsAndLeaves = options.joinsAndLeaves;
  }

  get state(): State['at'] {
    return this.#state.at;
  }

  /** Whether messages are missing after those that wait. */
  get isCut(): boolean {
    return 'isCut' in this.#state && this.#state.isCut;
  }

  /** Whether the client comes back to this interrupted subscription where it was, so that it can get the messages that wait. */
  continuesAt({ epoch, offset = 0 }: CommandOf<'subscribe'>): boolean {
    const state = this.#state;
    return state.at === 'interrupted' && state.entries.length > 0 && epoch === this.#epoch && offset === this.#offset;
  }

  /** Call it before the session gets the `subscribe`. @throws HalodError */
  expectStart(): Promise<SubscriptionStart> {
    this.checkNotEnded();
    this.#release();
    return new Promise((onStart) => {
      this.#state = { at: 'starting', onStart };
    });
  }

  onSubscribed(position: string, recovered: boolean): void {
    const state = this.#state;
    if (state.at !== 'starting') return;
    this.#state = { at: 'started', entries: [], isCut: false };
    this.#begin(parsePosition(position));
    state.onStart({ recovered });
  }

  /** Returns false if the error is not the answer to a `subscribe`. */
  onRefused(error: ErrorBody): boolean {
    const state = this.#state;
    if (state.at === 'starting') state.onStart({ error });
    return state.at === 'starting';
  }

  onGap(): void {
    const state = this.#state;
    if (state.at === 'live') this.#interrupt().isCut = true;
    else if ('isCut' in state) state.isCut = true;
  }

  onEntry(entry: Entry): void {
    const state = this.#state;
    if (!isPublication(entry)) return;
    if (state.at !== 'live') return 'entries' in state ? this.#hold(state, entry) : undefined;
    if (entry.kind === 'ephemeral' || !this.#isRecoverable) return this.#owner.pushPublication(entry, this.#noOffset);
    if (entry.logId !== this.#log && !this.#enter(entry.logId)) return this.#hold(this.#interrupt(), entry);
    this.#offset = this.#firstOffset + entry.s * OFFSET_STEP;
    this.#owner.pushPublication(entry, this.#offset);
  }

  /** The offset of a message that is not kept. In subscriptions by the server, the JavaScript client would store a missing offset as 0. */
  get #noOffset(): number | undefined {
    return this.isByServer && this.#isRecoverable ? this.#offset : undefined;
  }

  /** Makes this the log of the epoch. Returns false if the epoch has one already, or if the checksum would name two. */
  #enter(log: LogId): boolean {
    if (this.#log !== null) return false;
    const epoch = parsePosition(this.#epoch);
    this.#firstOffset = firstOffsetOf(log, epoch);
    if (positionAt(this.#firstOffset + OFFSET_STEP, epoch, [log]) === null) return false;
    this.#log = log;
    return true;
  }

  #interrupt(): Held {
    const state = { at: 'interrupted', entries: [], isCut: false } satisfies State;
    this.#state = state;
    this.#owner.askToResubscribe(this);
    return state;
  }

  #hold(held: Held, entry: Entry): void {
    if (held.isCut) return;
    // the message that exceeds the limit still waits, so that each attempt of the client gets further
    held.isCut = !this.#owner.reserve(lengthOf(entry), this.#state.at === 'started');
    held.entries.push(copyOf(entry));
  }

  #begin(position: Position, lastLog?: LogId): void {
    this.#epoch = formatPosition(position);
    this.#offset = offsetOf(position, lastLog);
    this.#log = null;
  }

  get #position(): Position {
    const epoch = parsePosition(this.#epoch);
    if (this.#log === null) return epoch;
    return new Map(epoch).set(this.#log, (this.#offset - this.#firstOffset) / OFFSET_STEP);
  }

  /** The reply to a client that has recovered from `offset`, with the first of the messages that it has missed. */
  recoveredResult(offset: number): SubscribeResult {
    const { entries } = this.#state as Held;
    const publications: Publication[] = [];
    let position = this.#position;
    const logs = new Set(position.keys());
    let bytes = 0;
    for (const entry of entries) {
      if (bytes >= REPLY_BYTES_MAX || entry.kind === 'ephemeral') break;
      bytes += lengthOf(entry);
      position = mergePositions(position, parsePosition(positionAfter(entry)));
      logs.add(entry.logId);
      publications.push(publicationOf(entry, offsetOf(position, entry.logId)));
    }
    this.#begin(epochOf(position, logs), entries.splice(0, publications.length).at(-1)?.logId);
    this.#owner.reserve(-bytes);
    const result = { ...this.result(), was_recovering: true, recovered: true };
    // clients take the offset of the reply first, and then that of each publication
    return publications.length === 0 ? result : { ...result, offset: offset || undefined, publications };
  }

  result(): SubscribeResult {
    if (!this.#isRecoverable) return {};
    return { recoverable: true, epoch: this.#epoch, offset: this.#offset || undefined, positioned: true };
  }

  /** Call it after the reply. */
  goLive(): void {
    const { entries, isCut } = this.#state as Held;
    this.#release();
    for (const entry of entries) this.onEntry(entry);
    if (isCut) this.onGap();
  }

  end(): void {
    this.onRefused(endedError().toBody());
    this.joinsAndLeaves?.stopWaiting();
    this.#release();
    this.#state = { at: 'ended' };
  }

  /** @throws HalodError `forbidden` */
  checkNotEnded(): void {
    if (this.#state.at === 'ended') throw endedError();
  }

  /** Frees the memory of the messages that wait. */
  #release(): void {
    const state = this.#state;
    if ('entries' in state) this.#owner.reserve(-state.entries.reduce((sum, entry) => sum + lengthOf(entry), 0));
    this.#state = LIVE;
  }
}

function endedError(): HalodError {
  return new HalodError('forbidden', 'the subscription was ended before it began');
}
