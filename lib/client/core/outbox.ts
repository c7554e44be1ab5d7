/**
 * Sends the messages that this user has saved in a storage which all tabs share. Tabs need no lock: each sends only the oldest
 * message of a channel, and nodes deduplicate by id. The outbox reads the storage again before each attempt. It does not use
 * `PublishSender`, which would retry under any login and after any pause.
 */

import { type ErrorBody, type ErrorCode, HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import { decodeBase64 } from '../../wire/base64.js';
import type { PublishOutcome, ServerMessage } from '../../wire/messages.js';
import { retryDelayMs } from './backoff.js';
import type { Connection } from './connection.js';
import type { ClientCore } from './core.js';
import type { PublishDone } from './ports.js';
import { needsKeySupport, notUpgraded } from './publish-sender.js';
import {
  type Author,
  authorOf,
  LAST_USER_KEY,
  type OutboxOptions,
  type OutboxStorage,
  type SavedMessage,
  type SavedOutcome,
} from './saved-message.js';

export interface OutboxPorts {
  /** The wall clock. */
  time(): number;
  random(): number;
  /** The messages of this user were first read, or have changed. The oldest is first. */
  onPending(messages: readonly SavedMessage[]): void;
  /** A message has left the outbox with an error. `isAwaited`: its `publish` gets the error too. */
  onUnsent(message: SavedMessage, error: ErrorBody, isAwaited: boolean): void;
  /** The storage has failed, for the first time since it last worked. */
  onStorageError(error: unknown): void;
}

/** This tab's latest attempt to send the oldest message of a channel. */
interface Attempt {
  readonly key: string;
  readonly conn: Connection;
  readonly tries: number;
  /** Null once the attempt is answered. */
  ref: number | null;
  retryAt: number;
}

/** A message's key in the storage is `halod:<number>:<id>`, and the numbers give the order. */
const MESSAGE_KEY = /^halod:(\d+):/;
/** How often the storage is scanned for the changes of other tabs. A tab also waits this long before it repeats another tab's first attempt. */
const SCAN_MS = 1_000;
/** A retry must reach the channel's owner while the owner still remembers the message's id from the first attempt. */
const RETRY_WITHIN_MS = TIMEOUTS.idTtlMs - TIMEOUTS.publishDeadlineMs;
export const OUTCOME_KEPT_MS = 3_600_000;
const IN_FLIGHT_MAX = 32;
/** A time that is always in the past. */
export const AT_ONCE = 0;

export class Outbox {
  /** When to call `step`, in the core's time. */
  stepAt = AT_ONCE;
  readonly #core: ClientCore;
  readonly #options: OutboxOptions;
  readonly #storage: OutboxStorage;
  readonly #ports: OutboxPorts;
  /** All saved messages by their keys, in order, as they were last read. */
  #messages = new Map<string, SavedMessage>();
  /** By key: the callbacks of the messages that this client has saved. */
  readonly #waiting = new Map<string, PublishDone>();
  readonly #attemptsByChannel = new Map<string, Attempt>();
  #scanAt = AT_ONCE;
  /** The keys of the messages that `onPending` got last, joined. */
  #reportedKeys: string | undefined;
  /** The connection whose user was last saved under `LAST_USER_KEY`. */
  #recordedConnection: Connection | undefined;
  #isStorageFailing = false;

  constructor(core: ClientCore, options: OutboxOptions, ports: OutboxPorts) {
    this.#options = options;
    this.#storage = options.outbox!;
    this.#core = core;
    this.#ports = ports;
  }

  /** Takes over a message that this client has saved. */
  add(key: string, done: PublishDone): void {
    this.#waiting.set(key, done);
    this.stepAt = this.#scanAt = AT_ONCE;
  }

  /** Gets every message from a node, before the core does. */
  onMessage(m: ServerMessage, now: number): void {
    if (m.type === 'connected') this.stepAt = this.#scanAt = AT_ONCE;
    if (m.type !== 'published' && m.type !== 'error') return;
    const attempt = [...this.#attemptsByChannel.values()].find(({ ref }) => ref === m.ref);
    if (attempt === undefined) return;
    this.#tryStorage(() => this.#onAnswer(attempt, m.type === 'error' ? { error: m.error } : m.results[0]!, now));
  }

  step(now: number): void {
    this.stepAt = now + SCAN_MS;
    const hasWorked = this.#tryStorage(() => {
      if (now >= this.#scanAt) this.#scan(now);
      const c = this.#core.manager.readyMain;
      if (c !== null) this.#sendOldestOfEachChannel(c, now);
    });
    this.#isStorageFailing = !hasWorked;
    this.#tryStorage(() => this.#reportPending());
  }

  /** The messages stay saved. */
  close(): void {
    const outcome = failure('unknown', 'the client is closed; the message stays in the outbox');
    for (const key of this.#waiting.keys()) this.#settlePublish(key, outcome);
  }

  #tryStorage(act: () => void): boolean {
    try {
      act();
      return true;
    } catch (error) {
      if (!this.#isStorageFailing) this.#ports.onStorageError(error);
      this.#isStorageFailing = true;
      return false;
    }
  }

  #scan(now: number): void {
    const storage = this.#storage;
    this.#scanAt = now + SCAN_MS;
    // in any other kind of storage, saved messages would never be found, or would seem damaged
    if (typeof storage.length !== 'number' || typeof (storage.getItem(LAST_USER_KEY) ?? '') !== 'string')
      throw new TypeError('an outbox needs a number `length` and synchronous methods, like localStorage');
    const keys = Array.from({ length: storage.length }, (_, i) => storage.key(i) ?? '')
      .filter((key) => MESSAGE_KEY.test(key))
      .sort((a, b) => numberOf(a) - numberOf(b) || (a < b ? -1 : 1));
    this.#messages = new Map();
    for (const key of new Set([...keys, ...this.#waiting.keys()])) {
      const saved = this.#reloadOrSettle(key);
      if (saved !== undefined && userOf(saved) === undefined) this.#assignAuthor(key, saved);
    }
    const c = this.#core.manager.readyMain;
    if (c === null || c === this.#recordedConnection) return;
    this.#recordedConnection = c;
    if (storage.getItem(LAST_USER_KEY) === c.user) return;
    // removed first, so that a full storage does not go on naming the previous user
    storage.removeItem(LAST_USER_KEY);
    storage.setItem(LAST_USER_KEY, c.user);
  }

  /** Reads a message from the storage again. If it has left the outbox, settles its `publish` and returns undefined. */
  #reloadOrSettle(key: string): SavedMessage | undefined {
    const storage = this.#storage;
    const text = storage.getItem(key);
    const saved = parse(text);
    if (saved !== undefined && 'message' in saved) {
      this.#messages.set(key, saved);
      return saved;
    }
    this.#messages.delete(key);
    const outcome = saved?.outcome ?? failure('unknown', 'the message has left the storage');
    const isAwaited = this.#settlePublish(key, outcome);
    // an outcome stays for a while if the tab that wrote the message may still wait for it
    if (isAwaited || !saved || this.#ports.time() > saved.time + OUTCOME_KEPT_MS) storage.removeItem(key);
    if (text !== null && !saved) this.#ports.onStorageError(new Error(`${key} was damaged, and is removed`));
    return undefined;
  }

  #write(key: string, saved: SavedMessage): void {
    this.#storage.setItem(key, JSON.stringify(saved));
    this.#messages.set(key, saved);
  }

  /**
   * Assigns an author to a message that was saved before its client knew the user. The author is the user of this connection
   * if the login cannot have changed since: this client saved the message, and has had no failure or found no earlier user in
   * the storage; or the last connection before the message had the same user.
   */
  #assignAuthor(key: string, saved: SavedMessage): void {
    const { manager } = this.#core;
    const c = manager.readyMain;
    const user = c?.user ?? userOf(authorOf(this.#core, {}));
    if (user === undefined) return;
    const isFirstLogin = this.#waiting.has(key) && (saved.previous === null || !manager.hasFailed);
    if (isFirstLogin || user === (saved.previous ?? '')) this.#write(key, { ...saved, previous: undefined, user });
    else if (c !== null)
      this.#end(key, saved, failure('forbidden', 'another user may have written it; pass the option user to connect'));
  }

  #sendOldestOfEachChannel(c: Connection, now: number): void {
    for (const [channel, { key, conn }] of this.#attemptsByChannel) {
      if (conn !== c || !this.#messages.has(key)) this.#attemptsByChannel.delete(channel);
    }
    const busyChannels = new Set<string>();
    for (const [key, saved] of this.#messages) {
      const { channel } = saved.message;
      if (busyChannels.has(channel) || userOf(saved) !== c.user) continue;
      const attempt = this.#attemptsByChannel.get(channel);
      const isDue = attempt === undefined ? this.#attemptsByChannel.size < IN_FLIGHT_MAX : now >= attempt.retryAt;
      if (isDue) this.#send(key, c, now);
      // if `#send` has ended the message, the channel's next one is now the oldest
      if (this.#messages.has(key)) busyChannels.add(channel);
    }
    for (const { retryAt } of this.#attemptsByChannel.values())
      if (retryAt > now) this.stepAt = Math.min(this.stepAt, retryAt);
  }

  #send(key: string, c: Connection, now: number): void {
    const saved = this.#reloadOrSettle(key);
    if (saved === undefined) return;
    const time = this.#ports.time();
    const { message, attempts = 0, since = time } = saved;
    const last = this.#attemptsByChannel.get(message.channel);
    // the wall clock may have been set back
    const ageMs = Math.abs(time - since);
    if (ageMs > RETRY_WITHIN_MS) {
      const why = 'it may or may not be stored, and the nodes may have forgotten its id by now';
      return this.#end(key, saved, failure('unknown', why));
    }
    if (!c.knowsKeys && needsKeySupport(message)) return this.#end(key, saved, { error: notUpgraded().toBody() });
    const isOtherTabSending = attempts > 0 && last?.key !== key && ageMs < SCAN_MS;
    if (isOtherTabSending) return;
    // recorded first, because the page may be gone before the answer
    this.#write(key, { ...saved, attempts: attempts + 1, since });
    const ref = this.#core.sender.nextRef();
    const tries = last?.key === key ? last.tries + 1 : 0;
    this.#attemptsByChannel.set(message.channel, { key, conn: c, tries, ref, retryAt: now + TIMEOUTS.answerMs });
    const data = typeof message.data === 'string' ? message.data : decodeBase64(message.data[0]);
    c.send({ type: 'publish', ref, author: c.user, messages: [{ ...message, data, ageMs }] });
  }

  #onAnswer(attempt: Attempt, outcome: PublishOutcome, now: number): void {
    const { key, conn, tries } = attempt;
    attempt.ref = null;
    this.stepAt = AT_ONCE;
    attempt.retryAt = now + retryDelayMs(tries, this.#ports.random());
    const saved = this.#reloadOrSettle(key);
    if (saved === undefined) return;
    if (!('error' in outcome)) return this.#end(key, saved, outcome);
    const { code, message, retry } = outcome.error;
    const otherAttempts = (saved.attempts ?? 1) - 1;
    // over HTTP each request carries the current cookie or token, so the user may have changed, which a new connection
    // will show; but reconnecting does not help if the node demands the API key
    const isOtherLogin = code === 'unauthorized' && !/API key/.test(message);
    if (!retry && !isOtherLogin) {
      // with these codes, the owner has found that no other attempt has stored the message
      const isCertain = otherAttempts === 0 || code === 'refused' || code === 'exists' || code === 'deleted';
      return this.#end(key, saved, isCertain ? outcome : failure('unknown', `${message}; it may or may not be stored`));
    }
    // this attempt cannot have stored the message, so it does not count
    if (code === 'too-many' || code === 'draining' || code === 'unauthorized')
      this.#write(key, { ...saved, attempts: otherAttempts, since: otherAttempts > 0 ? saved.since : undefined });
    if (isOtherLogin && conn === this.#core.manager.main) this.#core.expire(conn, now);
  }

  #end(key: string, saved: SavedMessage, outcome: PublishOutcome): void {
    const storage = this.#storage;
    // removed first, which also works if the storage is full
    storage.removeItem(key);
    this.#messages.delete(key);
    const isAwaited = this.#settlePublish(key, outcome);
    if ('error' in outcome) this.#ports.onUnsent(saved, outcome.error, isAwaited);
    // for the tab that wrote the message
    if (!isAwaited) storage.setItem(key, JSON.stringify({ outcome, time: this.#ports.time() } satisfies SavedOutcome));
  }

  /** Returns whether a `publish` of this client was waiting for the outcome. */
  #settlePublish(key: string, outcome: PublishOutcome): boolean {
    this.#waiting.get(key)?.(outcome);
    return this.#waiting.delete(key);
  }

  #reportPending(): void {
    const user = userOf(authorOf(this.#core, this.#options));
    const assumed = user ?? this.#storage.getItem(LAST_USER_KEY) ?? '';
    const shown = [...this.#messages].filter(([key, saved]) => {
      const author = userOf(saved);
      return author === undefined ? this.#waiting.has(key) || (saved.previous ?? '') === assumed : author === assumed;
    });
    const keys = shown.map(([key]) => key).join();
    if (keys === this.#reportedKeys) return;
    this.#reportedKeys = keys;
    this.#ports.onPending(shown.map(([, saved]) => saved));
  }
}

/** The user whom the token names, or else `user`; undefined if neither is known. */
export function userOf({ user, claims }: Author): string | undefined {
  if (claims === undefined) return user;
  try {
    const bytes = decodeBase64(claims.replaceAll('-', '+').replaceAll('_', '/'));
    // some platforms have no TextDecoder
    const { sub } = JSON.parse(
      decodeURIComponent(Array.from(bytes, (b) => `%${b.toString(16).padStart(2, '0')}`).join('')),
    );
    return typeof sub === 'string' ? sub : user;
  } catch {
    return user;
  }
}

/** The data as the application has published it. */
export function dataOf({ message: { data } }: SavedMessage): unknown {
  return typeof data === 'string' ? JSON.parse(data) : decodeBase64(data[0]);
}

/** Returns undefined if the text is missing or damaged. */
function parse(text: string | null): SavedMessage | SavedOutcome | undefined {
  try {
    const saved = JSON.parse(text ?? '');
    // `dataOf` throws if the message's data is damaged
    if (!saved.outcome) dataOf(saved);
    return saved;
  } catch {
    return undefined;
  }
}

function numberOf(key: string): number {
  return Number(MESSAGE_KEY.exec(key)![1]);
}

function failure(code: ErrorCode, why: string): PublishOutcome {
  return { error: new HalodError(code, why).toBody() };
}
