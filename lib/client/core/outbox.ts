/**
 * Sends the messages that this user has saved in a storage which all tabs share. Each tab sends only the oldest message of a
 * channel, and nodes deduplicate by id. It does not use `PublishSender`, which would retry under any login and after any pause.
 *
 * A tab sees other tabs' writes with a delay, and may overwrite them. A lock keeps two tabs from sending the same
 * message, but some platforms have no locks, and a frozen tab does not release its lock. Correctness therefore rests on
 * two other rules:
 * - A tab knows its own attempts, and corrects its entry in `senders` whenever it finds another value there.
 * - A single write replaces a message with its outcome, so a waiting tab always finds one of the two.
 */

import { type ErrorBody, type ErrorCode, HalodError } from '../../base/errors.js';
import { holdsForAllAttempts, isRefusal } from '../../base/refusals.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import { decodeBase64 } from '../../wire/base64.js';
import type { PublishOutcome, ServerMessage } from '../../wire/messages.js';
import { tooLarge } from '../../wire/payload.js';
import { retryDelayMs } from './backoff.js';
import type { Connection } from './connection.js';
import type { ClientCore } from './core.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { PublishDone } from './ports.js';
import {
  type Author,
  authorOf,
  COUNT_KEY,
  type OutboxOptions,
  type OutboxStorage,
  type SavedMessage,
  type SavedOutcome,
} from './saved-message.js';

export interface OutboxPorts {
  /** The wall clock. */
  time(): number;
  random(): number;
  /** Asks for a lock that all tabs share, and calls `onGranted` in a later turn. Returns a function that gives it up. */
  readonly lock?: ((name: string, onGranted: () => void) => () => void) | undefined;
  /** The messages of this user were first read, or have changed. The oldest is first. */
  onPending(messages: readonly SavedMessage[]): void;
  /** A message has left the outbox with an error. `isAwaited`: its `publish` gets the error too. */
  onUnsent(message: SavedMessage, error: ErrorBody, isAwaited: boolean): void;
  /** Called once for each message that has been failing for `HELD_UP_MS`. The message stays in the outbox. */
  onHeldUp?(message: SavedMessage, error: ErrorBody): void;
  /** The storage has failed, for the first time since it last worked. */
  onStorageError(error: unknown): void;
}

/** This tab's work on the oldest message of a channel. */
interface Sending {
  /** The wall-clock time of each attempt that may have stored the message, keyed by `ref`, oldest first. */
  readonly attempts: Map<number, number>;
  /** The connection of the latest attempt. */
  conn?: Connection;
  tries: number;
  /** True while the tab waits for the lock or for an answer. The wait ends at `retryAt` at the latest. */
  isInFlight: boolean;
  retryAt: number;
  /** The first failure after this time is reported. */
  heldUpAt: number;
  unlock?: (() => void) | undefined;
}

/** A message's key in the storage is `halod:<number>:<id>`, and the numbers give the order. */
const MESSAGE_KEY = /^halod:(\d+):/;
/** How often the storage is scanned for the changes of other tabs. A tab also waits this long before it repeats another tab's first attempt. */
export const SCAN_MS = 1_000;
/** After this time a tab sends without the lock, because the tab that holds the lock may be frozen or offline. */
const LOCK_WAIT_MS = 3_000;
const HELD_UP_MS = 5_000;
/** A retry must reach the channel's owner while the owner still remembers the message's id from the first attempt. */
const RETRY_WITHIN_MS = TIMEOUTS.idTtlMs - TIMEOUTS.publishDeadlineMs;
/**
 * After a longer silence, the node has to answer a ping before a message is sent. A client takes seconds to notice a dead
 * network. An attempt in that time would have an unknown outcome, and could be repeated only for `RETRY_WITHIN_MS`.
 */
const SILENCE_MAX_MS = 250;
export const OUTCOME_KEPT_MS = 3_600_000;
const IN_FLIGHT_MAX = 32;
/** A large message gets 1 ms more per character before it is resent, up to this, so that a retry does not compete with its upload. */
const UPLOAD_MS_MAX = 30_000;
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
  /** Keyed by storage key. Invariant: each key is also in `#messages`. */
  readonly #sendings = new Map<string, Sending>();
  /** This tab's name in `senders`. It is short, so that it fits into the padding of a saved message. */
  readonly #tab: string;
  #scanAt = AT_ONCE;
  /** The keys of the messages that `onPending` got last, joined. */
  #reportedKeys: string | undefined;
  #isStorageFailing = false;
  /** Any message from the node ends this wait. If none comes, the core replaces the connection. */
  #awaitsPong = false;

  constructor(core: ClientCore, options: OutboxOptions, ports: OutboxPorts) {
    this.#options = options;
    this.#storage = options.outbox!;
    this.#core = core;
    this.#ports = ports;
    this.#tab = ports.random().toString(36).slice(2, 8);
  }

  /** Takes over a message that this client has saved. */
  add(key: string, done: PublishDone): void {
    this.#waiting.set(key, done);
    this.stepAt = this.#scanAt = AT_ONCE;
  }

  /** Gets every message from a node, before the core does. */
  onMessage(m: ServerMessage, now: number): void {
    if (this.#awaitsPong) this.stepAt = AT_ONCE;
    this.#awaitsPong = false;
    if (m.type === 'connected') this.stepAt = this.#scanAt = AT_ONCE;
    if (m.type !== 'published' && m.type !== 'error') return;
    for (const [key, { attempts }] of this.#sendings) {
      if (!attempts.has(m.ref!)) continue;
      this.#tryStorage(() => this.#onAnswer(key, m.ref!, m.type === 'error' ? { error: m.error } : m.results[0]!, now));
    }
  }

  step(now: number): void {
    this.stepAt = now + SCAN_MS;
    const mustScan = now >= this.#scanAt;
    const hasWorked = this.#tryStorage(() => {
      if (mustScan) this.#scan(now);
      const c = this.#core.manager.readyMain;
      if (c !== null) this.#sendOldestOfEachChannel(c, now);
    });
    if (mustScan && hasWorked) this.#isStorageFailing = false;
    this.#tryStorage(() => this.#reportPending());
  }

  /** The messages stay saved. */
  close(): void {
    const outcome = failure('unknown', 'the client is closed; the message stays in the outbox');
    for (const key of this.#waiting.keys()) this.#settlePublish(key, outcome);
    for (const { unlock } of this.#sendings.values()) unlock?.();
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
    if (typeof storage.length !== 'number' || typeof (storage.getItem(COUNT_KEY) ?? '') !== 'string')
      throw new TypeError('an outbox needs a number `length` and synchronous methods, like localStorage');
    const keys = Array.from({ length: storage.length }, (_, i) => storage.key(i) ?? '')
      .filter((key) => MESSAGE_KEY.test(key))
      .sort((a, b) => numberOf(a) - numberOf(b) || (a < b ? -1 : 1));
    this.#messages = new Map();
    for (const key of new Set([...keys, ...this.#waiting.keys(), ...this.#sendings.keys()])) this.#reloadOrSettle(key);
  }

  /** Reads a message from the storage again. If it has left the outbox, settles its `publish` and returns undefined. */
  #reloadOrSettle(key: string): SavedMessage | undefined {
    const storage = this.#storage;
    const text = storage.getItem(key);
    const saved = parse(text);
    if (saved !== undefined && 'message' in saved) {
      this.#messages.set(key, saved);
      return this.#recordAttempts(key, saved);
    }
    this.#remove(key);
    const outcome = saved?.outcome ?? failure('unknown', 'the message has left the storage');
    const isAwaited = this.#settlePublish(key, outcome);
    if (text === null) return undefined;
    // an outcome stays for a while if the tab that wrote the message may still wait for it
    if (isAwaited || !saved || this.#ports.time() > saved.time + OUTCOME_KEPT_MS) storage.removeItem(key);
    if (!saved) this.#ports.onStorageError(new Error(`${key} was damaged or had no author, and is removed`));
    return undefined;
  }

  /** Updates this tab's entry in `senders` to match its attempts. `next` is the time of an attempt that is about to begin. */
  #recordAttempts(key: string, saved: SavedMessage, next?: number): SavedMessage {
    const [since = next] = this.#sendings.get(key)?.attempts.values() ?? [];
    if (saved.senders?.[this.#tab] === since) return saved;
    return this.#write(key, { ...saved, senders: { ...saved.senders, [this.#tab]: since } });
  }

  #write(key: string, saved: SavedMessage): SavedMessage {
    const reservedChars = this.#storage.getItem(key)?.length ?? 0;
    this.#storage.setItem(key, JSON.stringify(saved).padEnd(reservedChars));
    this.#messages.set(key, saved);
    return saved;
  }

  #remove(key: string): void {
    this.#messages.delete(key);
    this.#sendings.get(key)?.unlock?.();
    this.#sendings.delete(key);
  }

  #sendOldestOfEachChannel(c: Connection, now: number): void {
    const isDue = ({ conn = c, retryAt }: Sending): boolean => conn !== c || now >= retryAt;
    const running = [...this.#sendings].filter(([, each]) => each.isInFlight && !isDue(each));
    let inFlight = running.length;
    let uploadChars = running.reduce((sum, [key]) => sum + pacedCharsOf(this.#messages.get(key)!), 0);
    const busyChannels = new Set<string>();
    for (const [key, saved] of this.#messages) {
      if (inFlight >= IN_FLIGHT_MAX) break;
      const { channel } = saved.message;
      if (busyChannels.has(channel) || userOf(saved) !== c.user) continue;
      const chars = pacedCharsOf(saved);
      // uploads that share a slow link would all time out together
      if (chars > 0 && uploadChars >= CLIENT_LIMITS.uploadChars) {
        busyChannels.add(channel);
        continue;
      }
      const isNew = !this.#sendings.has(key);
      const sending = this.#sendings.get(key) ?? this.#beginSending(key, now);
      const beginsToWait = isDue(sending) ? this.#send(key, sending, c, now) : isNew;
      if (beginsToWait) {
        inFlight++;
        uploadChars += chars;
      }
      // if `#send` has ended the message, the channel's next one is now the oldest
      if (this.#messages.has(key)) busyChannels.add(channel);
    }
    for (const { retryAt } of this.#sendings.values()) if (retryAt > now) this.stepAt = Math.min(this.stepAt, retryAt);
  }

  #beginSending(key: string, now: number): Sending {
    const { lock } = this.#ports;
    const retryAt = lock ? now + LOCK_WAIT_MS : AT_ONCE;
    const sending: Sending = { attempts: new Map(), tries: 0, isInFlight: true, retryAt, heldUpAt: now + HELD_UP_MS };
    this.#sendings.set(key, sending);
    sending.unlock = lock?.(key, () => {
      if (sending.tries === 0) this.stepAt = sending.retryAt = AT_ONCE;
    });
    return sending;
  }

  /** Returns true if it has begun an attempt. */
  #send(key: string, sending: Sending, c: Connection, now: number): boolean {
    const saved = this.#reloadOrSettle(key);
    if (saved === undefined) return false;
    const time = this.#ports.time();
    const { message } = saved;
    const earlier = attemptTimesOf(saved);
    // the wall clock may have been set back
    const ageMs = Math.max(0, ...earlier.map((since) => Math.abs(time - since)));
    const isOtherTabSending = sending.tries === 0 && earlier.length > 0 && ageMs < SCAN_MS;
    if (ageMs > RETRY_WITHIN_MS) {
      const why = 'it may or may not be stored, and the nodes may have forgotten its id by now';
      this.#end(key, saved, failure('unknown', why));
    }
    if (isOtherTabSending || !this.#messages.has(key)) return false;
    if (earlier.length === 0 && now - c.heardAt > SILENCE_MAX_MS) {
      if (!this.#awaitsPong) c.send({ type: 'ping' });
      this.#awaitsPong = true;
      return false;
    }
    // recorded first, because the page may be gone before the answer
    this.#recordAttempts(key, saved, time);
    const ref = this.#core.sender.nextRef();
    sending.attempts.set(ref, time);
    sending.conn = c;
    sending.tries++;
    sending.isInFlight = true;
    sending.retryAt = now + TIMEOUTS.answerMs + Math.min(pacedCharsOf(saved), UPLOAD_MS_MAX);
    const data = typeof message.data === 'string' ? message.data : decodeBase64(message.data[0]);
    if (data.length > c.messageSize) this.#onAnswer(key, ref, { error: tooLarge('data', c.messageSize).toBody() }, now);
    else c.send({ type: 'publish', ref, author: c.user, messages: [{ ...message, data, ageMs }] });
    return true;
  }

  #onAnswer(key: string, ref: number, outcome: PublishOutcome, now: number): void {
    const sending = this.#sendings.get(key)!;
    const { conn, attempts, tries } = sending;
    this.stepAt = AT_ONCE;
    // a late answer to an older attempt must not trigger a retry while a newer attempt is in flight
    if (ref === Math.max(...attempts.keys())) {
      sending.isInFlight = false;
      sending.retryAt = now + retryDelayMs(tries - 1, this.#ports.random());
    }
    if ('error' in outcome && isRefusal(outcome.error)) attempts.delete(ref);
    const saved = this.#reloadOrSettle(key);
    if (saved === undefined) return;
    if (!('error' in outcome)) return this.#end(key, saved, outcome);
    const { code, message, retry } = outcome.error;
    // over HTTP each request carries the current cookie or token, so the user may have changed, which a new connection
    // will show; but reconnecting does not help if the node demands the API key
    if (code === 'unauthorized' && outcome.error.subcode !== 'needs-api-key') {
      if (conn === this.#core.manager.main) this.#core.expire(conn, now);
    } else if (!retry) {
      const isCertain = attemptTimesOf(saved).length === 0 || holdsForAllAttempts(code);
      this.#end(key, saved, isCertain ? outcome : failure('unknown', `${message}; it may or may not be stored`));
    } else if (now >= sending.heldUpAt) {
      sending.heldUpAt = NEVER;
      this.#ports.onHeldUp?.(saved, outcome.error);
    }
  }

  #end(key: string, saved: SavedMessage, outcome: PublishOutcome): void {
    const storage = this.#storage;
    const leaveOutcome = (): void =>
      storage.setItem(key, JSON.stringify({ outcome, time: this.#ports.time() } satisfies SavedOutcome));
    // leave the outcome for the tab that wrote the message; if the storage is too full for that, just remove the message
    if (this.#waiting.has(key) || !this.#tryStorage(leaveOutcome)) storage.removeItem(key);
    this.#remove(key);
    const isAwaited = this.#settlePublish(key, outcome);
    if ('error' in outcome) this.#ports.onUnsent(saved, outcome.error, isAwaited);
  }

  /** Returns whether a `publish` of this client was waiting for the outcome. */
  #settlePublish(key: string, outcome: PublishOutcome): boolean {
    this.#waiting.get(key)?.(outcome);
    return this.#waiting.delete(key);
  }

  #reportPending(): void {
    const user = userOf(authorOf(this.#core, this.#options));
    const shown = [...this.#messages].filter(([, saved]) => userOf(saved) === user);
    const keys = shown.map(([key]) => key).join();
    if (keys === this.#reportedKeys) return;
    this.#reportedKeys = keys;
    this.#ports.onPending(shown.map(([, saved]) => saved));
  }
}

/** The size that counts for pacing; 0 for a small message. */
function pacedCharsOf({ message: { data } }: SavedMessage): number {
  const { length } = typeof data === 'string' ? data : data[0];
  return length < CLIENT_LIMITS.largeChars ? 0 : length;
}

/** For each tab that may have stored the message, when it first tried. */
function attemptTimesOf({ senders, since }: SavedMessage): number[] {
  return [since, ...Object.values(senders ?? {})].filter((time) => time !== undefined);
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
    if (saved.outcome) return saved;
    dataOf(saved);
    // a message without an author could be that of any user
    return userOf(saved) === undefined ? undefined : saved;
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
