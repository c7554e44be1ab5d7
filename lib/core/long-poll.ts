/**
 * One long-poll. If the reader has missed messages, the poll is answered at once, otherwise when the first message comes or the
 * wait is over. Invariant: the position in the answer covers exactly the messages that the reader has got, because the node
 * remembers nothing about the reader between two polls.
 */

import { plainError } from '../base/error-meanings.js';
import { CLOSE, type ErrorBody, HalodError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { TIMEOUTS } from '../base/timeouts.js';
import { copyOf, type Entry, positionAfter } from '../wire/entry/entry.js';
import type { After, GapReason, PresenceRequest, ServerMessage } from '../wire/messages.js';
import { isStartWord } from '../wire/position/after.js';
import { formatPosition, parsePosition } from '../wire/position/position.js';
import type { ClientAccess } from './clients/access/revocations.js';
import { NewestValues } from './clients/session/newest-values.js';
import type { Session } from './clients/session/session.js';
import type { StreamPositions } from './clients/session/stream-positions.js';
import type { DirectUrlOf, SessionRequest, SessionSink } from './clients/session/types.js';
import type { Core } from './core.js';
import type { HistoryResult } from './delivery/history/history-answer.js';
import { bytesOfEntries } from './delivery/history/read-result.js';
import type { TabRequest } from './features/presence/types.js';
import type { ResultCallback } from './runtime/result.js';

export interface LongPollRequest extends ClientAccess {
  readonly address?: string;
  readonly info?: string;
  readonly positions: StreamPositions;
  readonly after: After;
  /** Takes precedence over `after`, by channel. The answer then has a position for each channel instead of one for all. */
  readonly starts?: ReadonlyMap<string, After>;
  /** If it is set, the answer says where the client should go if this node dies. */
  readonly directUrlOf?: DirectUrlOf | undefined;
  /** The client's position belongs to another list of channels, so it gets a gap notice for each channel. */
  readonly hasMismatchedPosition: boolean;
  readonly waitMs: number;
  /** By channel, only for those whose members the client wants to see. */
  readonly presence?: ReadonlyMap<string, PresenceRequest>;
}

/** `M`: the type of messages in the answer. */
export interface LongPollPorts<M> {
  readonly core: Pick<Core, 'channels' | 'history' | 'hasQueuedReads' | 'openSession' | 'permissions'>;
  now(): number;
  render(entry: Entry): M;
  /** Must call `onTimer` after this time, and replaces an earlier timer. */
  setTimer(ms: number): void;
  /** Must call `finish(null)`, but not before the end of this turn, so that all its messages go into one answer. */
  finishSoon(): void;
  onUnexpectedError?(error: unknown): void;
  /** The poll is over. Must call `release` and send the answer, but only after the core has returned. */
  onFinished(error: ErrorBody | null): void;
}

/** A poll with several channels first reads only about this many messages in all, because each may be large. */
const FIRST_READS_MESSAGES = 64;
/** What a poll keeps of one channel while it waits in a queue for another. Thousands of polls may be doing so. */
const HELD_BYTES_MAX = 8 * 1024;
const ASK_AGAIN = new HalodError('unavailable', 'the application has to be asked again; try again').toBody();
const DISCARDING_SINK: SessionSink = { entry() {}, send() {}, close() {} };

export class LongPoll<M> implements SessionSink {
  readonly messages: M[] = [];
  readonly gaps: { readonly channel: string; readonly reason: GapReason }[] = [];
  /** Channels that have ended, and in which nothing follows what this poll has got. */
  readonly #ended: string[] = [];
  readonly #channelsWithMessages = new Set<string>();
  readonly presence: ServerMessage[] = [];
  readonly #request: LongPollRequest;
  readonly #ports: LongPollPorts<M>;
  #session: Session | null = null;
  #fallbacks: { readonly next: readonly string[]; readonly spreadMs: number } | undefined;
  /** Channels with a message that did not fit into the answer. Their positions stay before it, so the next poll returns it. */
  readonly #truncated = new Set<string>();
  /** Ephemeral messages with a key that did not fit into the answer. `finish` still adds the newest of each key. */
  #newestValues: NewestValues | null = null;
  #missedBytes = 0;
  /** The poll has something to deliver or has waited long enough, and is answered once all positions are known. */
  #isDue = false;
  /** The wait is over, and the timer now limits the wait for missing positions. */
  #awaitsPositions = false;
  #isCatchingUp = false;
  #isFinishScheduled = false;
  #isFinished = false;
  /** Called once the poll has finished; null until a refresh waits for that. */
  #onRefreshed: (() => void)[] | null = null;

  constructor(request: LongPollRequest, ports: LongPollPorts<M>) {
    this.#request = request;
    this.#ports = ports;
  }

  start(): void {
    const { positions, after, starts, hasMismatchedPosition } = this.#request;
    for (const channel of positions.channels) {
      const error = this.#ports.core.channels.health.whyCannotRead(channel);
      if (error !== null) return this.onUnserved(error);
    }
    if (hasMismatchedPosition) for (const channel of positions.channels) this.gaps.push({ channel, reason: 'unknown' });
    if ((after === 'now' && starts === undefined) || hasMismatchedPosition) this.#waitForMessages();
    else this.#catchUp();
  }

  /** The HTTP body, from messages that are already JSON. */
  answer(this: LongPoll<string>): string {
    // JSON.stringify leaves out fields that are undefined
    const unlessEmpty = <T>(items: readonly T[]): readonly T[] | undefined => (items.length === 0 ? undefined : items);
    const { positions, starts } = this.#request;
    const rest = {
      position: starts === undefined ? positions.toString() : undefined,
      positions: starts && positions.channels.map((channel) => ({ channel, position: positions.positionOf(channel) })),
      gap: this.gaps.length > 0,
      gaps: unlessEmpty(this.gaps),
      presence: unlessEmpty(this.presence),
      ended: unlessEmpty(this.#ended.filter((channel) => !this.#hasNewsOf(channel))),
      refreshed: this.#ports.core.permissions.refreshVersionFor(this.#request),
      ...this.#fallbacks,
    };
    return `{"messages":[${this.messages.join(',')}],${JSON.stringify(rest).slice(1)}`;
  }

  /** A reader that sees `ended` stops at once, so it must have had these first. Its next poll then reports the end. */
  #hasNewsOf(channel: string): boolean {
    return this.#channelsWithMessages.has(channel) || this.gaps.some((gap) => gap.channel === channel);
  }

  // missed messages

  get #hasMessagesOrGaps(): boolean {
    return this.messages.length > 0 || this.gaps.length > 0;
  }

  /** Reads a few messages of each channel. Channels with more are read again, and share the rest of the answer. */
  #catchUp(): void {
    const { channels } = this.#request.positions;
    const results = new Map<string, HistoryResult>();
    const addAll = (): void => {
      for (const channel of channels) this.#addMissed(channel, results.get(channel)!);
      this.#onCaughtUp();
    };
    const few = Math.max(2, Math.floor(FIRST_READS_MESSAGES / channels.length));
    const limit = channels.length === 1 ? LIMITS.pollMessagesMax : few;
    this.#isCatchingUp = true;
    this.#read(channels, limit, results, () => {
      const withMore = channels.filter((channel) => results.get(channel)!.entries.length >= limit);
      const entries = [...results.values()].flatMap((result) => result.entries);
      const extraEach = Math.floor((LIMITS.pollMessagesMax - entries.length) / withMore.length);
      const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
      const hasRoom = extraEach > 0 && bytes < LIMITS.pollBytesMax;
      // in a queue, the second read would wait as long as the next poll, and this one would hold its messages meanwhile
      const mayReadOn = withMore.length > 0 && hasRoom && !this.#ports.core.hasQueuedReads();
      if (mayReadOn) this.#read(withMore, limit + extraEach, results, addAll);
      else addAll();
    });
    // if the reads take this long, `onTimer` opens a session, so that the user stays present
    if (this.#isCatchingUp && !this.#isFinished && !this.#isHidden) this.#ports.setTimer(TIMEOUTS.pollAbsenceMs);
  }

  /** Calls `then` once `results` has these channels, unless the poll has ended meanwhile. */
  #read(channels: readonly string[], limit: number, results: Map<string, HistoryResult>, then: () => void): void {
    const { positions, after, starts } = this.#request;
    const { core, now } = this.#ports;
    let unanswered = channels.length;
    for (const channel of channels) {
      const from = starts?.get(channel) ?? (isStartWord(after) ? after : (positions.positionOf(channel) ?? 'now'));
      const onResult: ResultCallback<HistoryResult> = (result) => {
        if (this.#isFinished) return;
        if (!result.ok) return this.finish(result.error);
        unanswered--;
        results.set(channel, unanswered > 0 && core.hasQueuedReads() ? beginningOf(result.value) : result.value);
        if (unanswered > 0) return;
        // a poll that is catching up has no session, which a revocation would close
        const revoked = core.permissions.refusalOf(this.#request);
        if (revoked !== null) return this.finish(revoked.toBody());
        if (this.#request.grants.decisions?.isOutdated) return this.#finishWithoutMessages(results);
        const refused = positions.channels.find((each) => !core.permissions.maySubscribe(this.#request, each));
        if (refused === undefined) then();
        else this.finish(core.permissions.refuseReading(this.#request, refused).toBody());
      };
      core.history(channel, from, limit, onResult, now(), { isCatchingUp: true, mayContinue: () => !this.#isFinished });
    }
  }

  /** The user was refreshed during the reads, so the app must authorize the next poll, which gets these messages. */
  #finishWithoutMessages(results: ReadonlyMap<string, HistoryResult>): void {
    const { positions } = this.#request;
    for (const [channel, { entries, position, gapReason }] of results)
      if (entries.length === 0 && gapReason === undefined) positions.set(channel, formatPosition(position));
    this.finish(positions.isComplete ? null : ASK_AGAIN);
  }

  #onCaughtUp(): void {
    const { waitMs, presence, directUrlOf } = this.#request;
    this.#isCatchingUp = false;
    if (waitMs === 0) return this.finish(null);
    // members and the addresses of other nodes only come through a session
    const needsSession = Boolean(presence?.size) || directUrlOf !== undefined;
    if (this.#hasMessagesOrGaps && !needsSession) this.finish(null);
    // even a finished poll has a session until `release`, or a user whose polls never wait would drop out of presence
    this.#waitForMessages();
  }

  #addMissed(channel: string, { entries, position, gapReason }: HistoryResult): void {
    let taken = 0;
    while (taken < entries.length && (taken === 0 || this.#missedBytes < LIMITS.pollBytesMax)) {
      const entry = entries[taken++]!;
      this.#missedBytes += entry.data.length;
      this.#channelsWithMessages.add(channel);
      this.messages.push(this.#ports.render(entry));
    }
    // many polls may be answered in one turn, so a long answer is cut; the next poll continues there
    const isWhole = taken === entries.length;
    this.#request.positions.set(channel, isWhole ? formatPosition(position) : positionAfter(entries[taken - 1]!));
    if (gapReason !== undefined) this.gaps.push({ channel, reason: gapReason });
  }

  // new messages

  /** A poll that does not wait should not make the user appear in presence. */
  get #isHidden(): boolean {
    return this.#request.waitMs === 0 && !this.#request.presence?.size;
  }

  #waitForMessages(): void {
    this.#isDue ||= this.#hasMessagesOrGaps;
    if (!this.#isFinished) this.#ports.setTimer(this.#request.waitMs);
    this.#openSession(this);
  }

  #openSession(sink: SessionSink): void {
    const isOnlyForPresence = sink !== this || this.#isFinished;
    const { user, address = '', grants, firstConnectedAt, info = '', positions } = this.#request;
    const { core, now } = this.#ports;
    const startOf = (channel: string): After =>
      isOnlyForPresence ? 'now' : (positions.positionOf(channel) ?? this.#request.after);
    const sessionRequest: SessionRequest = {
      user,
      address,
      grants,
      firstConnectedAt,
      info,
      relay: true,
      isOnlyForPresence,
      // only movable sessions get new fallback URLs; this one still never moves, because `relay` keeps it on this node
      movable: this.#request.directUrlOf !== undefined,
      directUrlOf: this.#request.directUrlOf,
      hidden: this.#isHidden,
      ...(user === '' ? {} : { after: startOf(`@${user}`) }),
    };
    const pollsAgain = true;
    this.#session?.onClosed(now(), pollsAgain);
    this.#session = core.openSession(sink, sessionRequest, now());
    for (const channel of positions.channels) {
      if (user !== '' && channel === `@${user}`) continue;
      const presence = this.#request.presence?.get(channel);
      const request = presence === undefined ? {} : { presence: { ...presence, isPoll: true } satisfies TabRequest };
      this.#session.onMessage({ type: 'subscribe', channel, after: startOf(channel), ...request }, now());
    }
  }

  entry(entry: Entry): void {
    if (this.#isFinished) return;
    this.#channelsWithMessages.add(entry.channel);
    if (this.messages.length >= LIMITS.pollMessagesMax) {
      this.#truncated.add(entry.channel);
      if (entry.kind !== 'ephemeral' || entry.key === undefined) return;
      this.#newestValues ??= new NewestValues();
      this.#newestValues.hold(entry, this.#ports.now());
      return;
    }
    this.messages.push(this.#ports.render(entry));
    this.#request.positions.advance(entry);
    this.#finishSoon();
  }

  send(message: ServerMessage): void {
    if (this.#isFinished) return;
    const { positions } = this.#request;
    switch (message.type) {
      case 'gap':
        if (this.#truncated.has(message.channel)) return;
        this.gaps.push({ channel: message.channel, reason: message.reason });
        positions.set(message.channel, message.position);
        return this.#finishSoon();
      case 'subscribed':
        // keep the position that the client sent, because the messages after it are still to come
        if (positions.positionOf(message.channel) === undefined) positions.set(message.channel, message.position);
        if (message.ended) {
          this.#ended.push(message.channel);
          this.#isDue = true;
        }
        if (this.#isDue && positions.isComplete) this.#finishSoon();
        return;
      case 'position':
        if (!this.#truncated.has(message.channel)) positions.set(message.channel, message.position);
        return;
      case 'members':
      case 'members-changed':
        this.presence.push(message);
        return this.#finishSoon();
      case 'error':
        return this.finish(message.error);
      case 'connected':
      case 'next':
        if (this.#request.directUrlOf === undefined || message.next.length === 0) return;
        this.#fallbacks = { next: message.next, spreadMs: message.spreadMs };
        // the client needs new addresses before this node dies
        if (message.type === 'next') this.#finishSoon();
        return;
      case 'redirect':
      case 'subscriptions':
      case 'refreshed':
      case 'unsubscribed':
      case 'message':
      case 'published':
      case 'history':
      case 'presence':
      case 'move':
      case 'pong':
        // answers to requests that a poll never sends, and instructions that it cannot follow
        return;
      default:
        message satisfies never;
    }
  }

  close(code: number, reason: string): void {
    const refusals = {
      [CLOSE.unauthorized]: 'unauthorized',
      [CLOSE.forbidden]: 'forbidden',
      [CLOSE.tooMany]: 'overloaded',
    } as const;
    const refusal = refusals[code as keyof typeof refusals];
    // for any other code, the client should try another node
    this.finish((refusal === undefined ? plainError('draining') : new HalodError(refusal, reason)).toBody());
  }

  onUnserved(error: HalodError): void {
    this.finish(error.toBody());
  }

  /** The app must authorize the client again. Ending this poll is enough, because each poll is authorized. */
  refresh(done = (): void => {}): void {
    if (this.#isFinished) return done();
    this.#onRefreshed = [...(this.#onRefreshed ?? []), done];
    this.#finishSoon();
  }

  onUnexpectedError(error: unknown): void {
    if (this.#ports.onUnexpectedError === undefined) throw error;
    this.#ports.onUnexpectedError(error);
  }

  // the answer

  onTimer(): void {
    if (this.#isFinished) return;
    if (this.#isCatchingUp)
      return this.#openSession({ ...DISCARDING_SINK, onUnserved: (error) => this.onUnserved(error) });
    if (this.#request.positions.isComplete) return this.finish(null);
    if (this.#awaitsPositions) return this.finish(plainError('timeout').toBody());
    this.#awaitsPositions = true;
    this.#isDue = true;
    this.#ports.setTimer(TIMEOUTS.readMs);
  }

  /** Answers with the error, or with the messages so far if it is null. */
  finish(error: ErrorBody | null): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    const heldValues = error === null ? this.#newestValues : null;
    const take = () => heldValues?.take((channel) => this.#request.positions.positionOf(channel));
    for (let entry = take(); entry !== undefined; entry = take()) this.messages.push(this.#ports.render(entry));
    this.#ports.onFinished(error);
    for (const done of this.#onRefreshed ?? []) done();
  }

  /** `pollsAgain`: the client is still there, and gets no error. */
  release(pollsAgain: boolean): void {
    this.#session?.onClosed(this.#ports.now(), pollsAgain);
  }

  #finishSoon(): void {
    this.#isDue = true;
    if (this.#isFinishScheduled || !this.#request.positions.isComplete) return;
    this.#isFinishScheduled = true;
    this.#ports.finishSoon();
  }
}

/** The first messages, and at least one. They are copied, because each original keeps a whole frame in memory. */
function beginningOf(result: HistoryResult): HistoryResult {
  const entries: Entry[] = [];
  let bytes = 0;
  for (const entry of result.entries) {
    if (bytes >= HELD_BYTES_MAX) return { ...result, entries, position: parsePosition(positionAfter(entries.at(-1)!)) };
    entries.push(copyOf(entry));
    bytes += bytesOfEntries([entry]);
  }
  return { ...result, entries };
}
