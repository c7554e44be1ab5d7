/**
 * How an outbox saves a message. Unlike the rest of the outbox, this file is loaded with the page, because a page that
 * is offline cannot fetch the rest. Later releases must read what this release has saved.
 */
import { encodeBase64 } from '../../wire/base64.js';
import type { PublishItem, PublishOutcome } from '../../wire/messages.js';
import type { ClientCore } from './core.js';

/**
 * The part of `localStorage` that an outbox uses. All methods are synchronous, and may throw. The outbox's keys begin
 * with `halod:`. A storage serves one cluster and, in Node, one process.
 */
export interface OutboxStorage {
  /** The number of keys. */
  readonly length: number;
  /** Returns the key at this index, or `null` beyond the last one. */
  key(index: number): string | null;
  /** Returns the value of the key, or `null` if it has none. */
  getItem(key: string): string | null;
  /** Saves a value. */
  setItem(key: string, value: string): void;
  /** Removes a key and its value. */
  removeItem(key: string): void;
}

export const COUNT_KEY = 'halod:count';
/**
 * Padding that reserves room for three tabs in `senders`. A tab must add itself there before it sends the message, and
 * that write has to succeed even if the storage is full.
 */
const SPARE_CHARS = 84;
/** The number of this tab's latest message. The shared counter is not enough, because another tab's late write can set it back. */
const lastNumbers = new WeakMap<OutboxStorage, number>();

/** What a client knows of its user. */
export interface Author {
  /** '' if it is anonymous. */
  readonly user?: string | undefined;
  /** The payload of its token, which without the signature is not a secret. Its `sub` takes precedence over `user`. */
  readonly claims?: string | undefined;
}

export interface SavedMessage extends Author {
  /** Its data is JSON text, or bytes as base64 in a list. */
  readonly message: Omit<PublishItem, 'data'> & { readonly id: string; readonly data: string | [string] };
  /** When it was written. All times are those of the wall clock, which tabs share. */
  readonly time: number;
  /** For each tab, the time of its earliest attempt that may have stored the message. A tab changes only its own entry. */
  readonly senders?: Readonly<Record<string, number | undefined>>;
  /** Old saved messages have this one time instead of `senders`. */
  readonly since?: number | undefined;
}

/** Replaces a message that another tab has written, because that tab may still wait for the outcome. */
export interface SavedOutcome {
  readonly outcome: PublishOutcome;
  readonly time: number;
}

/** The options of a client that concern its outbox. */
export interface OutboxOptions {
  readonly outbox?: OutboxStorage | undefined;
  /** The client refuses an outbox without it. */
  readonly user?: string | undefined;
}

export function authorOf({ manager: { user }, token }: ClientCore, options: OutboxOptions): Author {
  if (user !== undefined) return { user };
  // the payload is the middle part of a JWT, and begins with `ey`, as a JSON object does in base64
  return { user: options.user, claims: token.value?.match(/\.(ey.*)\./)?.[1] };
}

/** Returns the key. `id` is random, and becomes the id of a message that has none. @throws what the storage throws */
export function saveMessage(
  options: OutboxOptions,
  core: ClientCore,
  item: PublishItem,
  id: string,
  time: number,
): string {
  const storage = options.outbox!;
  // The clock orders messages from tabs that do not see each other's writes yet. The counters keep the order if the
  // clock is set back.
  const count =
    Math.max(Math.floor(time * 1_000), Number(storage.getItem(COUNT_KEY)) || 0, lastNumbers.get(storage) ?? 0) + 1;
  lastNumbers.set(storage, count);
  // each message has a key of its own, so that tabs cannot overwrite each other's messages
  const key = `halod:${count}:${id}`;
  const { data } = item;
  const message = { ...item, id: item.id ?? id, data: typeof data === 'string' ? data : [encodeBase64(data)] };
  const saved = { ...authorOf(core, options), message, time };
  storage.setItem(COUNT_KEY, `${count}`);
  storage.setItem(key, JSON.stringify(saved) + ' '.repeat(SPARE_CHARS));
  return key;
}
