/** What a node remembers of its users for a while, in bounded memory, so that an operator can ask after they have gone. */

import { CLOSE, type ErrorBody } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { remember } from '../../../base/remember.js';
import type { UserIncident } from '../../../wire/client/inspection.js';
import type { ServerMessage } from '../../../wire/messages.js';
import { checkUser } from '../../../wire/names.js';

export type LoggedEvent = Omit<UserIncident, 'node'>;
type RefusedAction = NonNullable<UserIncident['action']>;

/** Both limits apply to each type of event. The second keeps one user from pushing out the events of all others. */
const EVENTS_MAX = 4_000;
export const EVENTS_PER_USER = 10;
const EVENTS_KEPT_MS = 3_600_000;
const TEXT_LENGTH_MAX = 400;
const POLLED_CHANNELS_MAX = 20_000;
/** A client whose poll was answered counts as connected for this long, because it is about to poll again. */
const POLL_KEPT_MS = 2_000;

/** By close code. `moved` is not logged, because the client goes on at another node. */
const CLOSE_NAMES = new Map<number, string>([
  [CLOSE.badFrame, 'bad-request'],
  [CLOSE.unauthorized, 'unauthorized'],
  [CLOSE.forbidden, 'forbidden'],
  [CLOSE.slow, 'slow'],
  [CLOSE.tooLarge, 'too-large'],
  [CLOSE.tooMany, 'too-many'],
  [CLOSE.internal, 'internal'],
  [CLOSE.draining, 'draining'],
  [CLOSE.timeout, 'timeout'],
  [CLOSE.redirect, 'moved'],
  [CLOSE.moved, 'moved'],
]);

/**
 * A map that evicts the older half of its values when it is full, which is cheaper than finding the oldest at each
 * change. A value's weight is its number of events or channels.
 */
class RecentByUser<T> {
  readonly #weightMax: number;
  #newer = new Map<string, T>();
  #older = new Map<string, T>();
  #newerWeight = 0;

  constructor(weightMax: number) {
    this.#weightMax = weightMax;
  }

  get(user: string): T | undefined {
    return this.#newer.get(user) ?? this.#older.get(user);
  }

  set(user: string, value: T, weightOf: (value: T) => number): void {
    const replaced = this.#newer.get(user);
    this.#newerWeight += weightOf(value) - (replaced === undefined ? 0 : weightOf(replaced));
    this.#older.delete(user);
    this.#newer.set(user, value);
    if (this.#newerWeight * 2 >= this.#weightMax)
      [this.#older, this.#newer, this.#newerWeight] = [this.#newer, new Map(), 0];
  }

  *values(): Iterable<T> {
    const [older, newer] = [this.#older, this.#newer];
    yield* older.values();
    yield* newer.values();
  }
}

interface AnsweredPoll {
  readonly user: string;
  readonly channels: readonly string[];
  readonly time: number;
}

export class UserLog {
  readonly #events = {
    refusal: new RecentByUser<readonly LoggedEvent[]>(EVENTS_MAX),
    gap: new RecentByUser<readonly LoggedEvent[]>(EVENTS_MAX),
    disconnect: new RecentByUser<readonly LoggedEvent[]>(EVENTS_MAX),
    // separate, because there are so many that they would push out the other disconnects
    normalDisconnect: new RecentByUser<readonly LoggedEvent[]>(EVENTS_MAX),
    // separate, because one client can claim to be any number of users
    unidentified: new RecentByUser<readonly LoggedEvent[]>(EVENTS_MAX),
  };
  readonly #polls = new RecentByUser<AnsweredPoll>(POLLED_CHANNELS_MAX);
  /**
   * For each pattern, the time until which the user counts as reading it. This is tracked here because polls of
   * patterns have no session.
   */
  readonly #patternPolls = new RecentByUser<ReadonlyMap<string, number>>(POLLED_CHANNELS_MAX);
  readonly #onRefusedPublish: ((user: string, message: string) => void) | undefined;

  constructor(onRefusedPublish?: (user: string, message: string) => void) {
    this.#onRefusedPublish = onRefusedPublish;
  }

  onRefusal(user: string, action: RefusedAction, channel: string, { code, message }: Omit<ErrorBody, 'retry'>): void {
    if (action === 'publish' && code === 'forbidden') this.#onRefusedPublish?.(user, message);
    this.#add({ type: 'refusal', user, action, channel: truncate(channel), code, message: truncate(message) });
  }

  /** The refusal is logged for the user that the credentials name, although they do not prove it. */
  onUnidentified(
    { user, token, bearer }: Record<'user' | 'token' | 'bearer', string>,
    error: ErrorBody,
    url = '',
  ): void {
    // the console makes this request to find out whether it needs a key
    if (url === '/v1/cluster' && token + bearer === '') return;
    const refusal = { type: 'refusal', action: 'connect', channel: '', code: error.code } as const;
    const claimed = claimedUser(token || bearer, user);
    this.#add({ ...refusal, user: claimed, message: truncate(error.message) }, this.#events.unidentified);
  }

  onGap(user: string, channel: string, reason: string): void {
    this.#add({ type: 'gap', user, channel, code: reason, message: 'the client has missed messages' });
  }

  /** `why`: a close code, or a name such as `dismissed`. */
  onDisconnect(user: string, why: number | string, reason: string): void {
    const code = typeof why === 'string' ? why : (CLOSE_NAMES.get(why) ?? 'closed');
    if (code === 'moved' || (code === 'closed' && user === '')) return;
    const message = truncate(reason.startsWith(`${code}: `) ? reason.slice(code.length + 2) : reason);
    this.#add({ type: 'disconnect', user, channel: '', code, message });
  }

  /** Call it with whatever a session sends to its client. */
  onSent(user: string, message: ServerMessage): void {
    if (message.type === 'gap') this.onGap(user, message.channel, message.reason);
    // an error without a channel asks for a new token, or is followed by a close with the same reason
    else if (message.type === 'error' && message.channel !== undefined && !message.removed)
      this.onRefusal(user, 'subscribe', message.channel, message.error);
    else if (message.type === 'published')
      for (const result of message.results) if ('error' in result) this.onRefusal(user, 'publish', '', result.error);
  }

  onPollAnswered(user: string, channels: readonly string[]): void {
    if (user !== '') this.#polls.set(user, { user, channels, time: Date.now() }, (poll) => poll.channels.length);
  }

  /** Call it when the poll begins, and with a `waitMs` of 0 when it ends. */
  onPatternPoll(user: string, match: string, waitMs: number): void {
    if (user === '') return;
    const polls = new Map(this.#patternPolls.get(user));
    remember(polls, match, Date.now() + waitMs + POLL_KEPT_MS, LIMITS.patternReadsPerSession);
    this.#patternPolls.set(user, polls, ({ size }) => size);
  }

  polledPatternsOf(user: string): string[] {
    return [...(this.#patternPolls.get(user) ?? [])].flatMap(([match, until]) => (Date.now() < until ? match : []));
  }

  eventsOf(user: string): LoggedEvent[] {
    return Object.values(this.#events).flatMap((byUser) => byUser.get(user)?.filter(isRecent) ?? []);
  }

  /** The events of all users, in one list for each user and type. */
  *events(): Iterable<readonly LoggedEvent[]> {
    for (const byUser of Object.values(this.#events))
      for (const events of byUser.values()) yield events.filter(isRecent);
  }

  /** The poll of a user who is between two polls. */
  pollOf(user: string): AnsweredPoll | undefined {
    const poll = this.#polls.get(user);
    return poll !== undefined && Date.now() - poll.time < POLL_KEPT_MS ? poll : undefined;
  }

  /** Includes polls that are too old for `pollOf`. */
  polls(): Iterable<AnsweredPoll> {
    return this.#polls.values();
  }

  #add(
    event: Omit<LoggedEvent, 'time' | 'count'>,
    byUser = this.#events[isProblem(event) ? event.type : 'normalDisconnect'],
  ): void {
    const events = byUser.get(event.user) ?? [];
    const same = events.find(
      ({ channel, message, code }) => channel === event.channel && code === event.code && message === event.message,
    );
    const newest = { time: Date.now(), count: (same?.count ?? 0) + 1, ...event };
    const others = events.filter((other) => other !== same).slice(0, EVENTS_PER_USER - 1);
    byUser.set(event.user, [newest, ...others], ({ length }) => length);
  }
}

/** The subject of the unverified token, or `user` if there is no token; '' if that is not a valid name. */
function claimedUser(token: string, user: string): string {
  try {
    const claims = token.length > LIMITS.tokenBytesMax ? undefined : token.split('.')[1];
    return checkUser(claims === undefined ? user : JSON.parse(Buffer.from(claims, 'base64url').toString()).sub);
  } catch {
    return '';
  }
}

/** False for the disconnects that are part of normal operation. */
export function isProblem({ type, code }: Pick<LoggedEvent, 'type' | 'code'>): boolean {
  return type !== 'disconnect' || (code !== 'closed' && code !== 'draining');
}

function isRecent({ time }: LoggedEvent): boolean {
  return Date.now() - time < EVENTS_KEPT_MS;
}

/** A client may send a name of a megabyte. The start is copied, because a slice would keep all of it in memory. */
function truncate(text: string): string {
  return text.length <= TEXT_LENGTH_MAX ? text : Buffer.from(`${text.slice(0, TEXT_LENGTH_MAX)}…`).toString();
}
