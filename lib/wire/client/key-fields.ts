/** The fields of a publish that set a key or edit a message, and their validation, which all transports share. */
import { HalodError } from '../../base/errors.js';
import { checkForTypos } from '../../base/misspelling.js';
import type { MessageKind } from '../message-kind.js';
import { checkId, checkKey } from '../names.js';

export interface KeyFields {
  /** Makes the data the value of this key in the channel's state. The data `null` removes the key. */
  readonly key?: string;
  /** Removes the `key` when its sender no longer reads the channel. */
  readonly while?: 'connected';
  /**
   * If `true`, the publish fails with `exists` if the `key` already has a value. A node that cannot know, as in a network
   * partition, fails with `unavailable`. Default: `false`.
   */
  readonly ifAbsent?: boolean;
  /** Edits the same sender's earlier message with the given id. */
  readonly replaces?: string;
}

export const KEY_FIELDS = ['key', 'while', 'ifAbsent', 'replaces'] as const;

/**
 * Refuses a misspelled key field among the options of a call, because ignoring `ifabsent` would overwrite a value. Typos of the
 * other options only cause a warning.
 * @throws HalodError `bad-request`
 */
export function checkKeyOptions(options: object, known: readonly string[]): void {
  checkForTypos('option', Object.keys(options), known, KEY_FIELDS);
}

/** Null if the message has none of the fields. @throws HalodError `bad-request`, `bad-id` */
export function keyFieldsOf(
  message: { readonly [Name in keyof KeyFields]?: unknown },
  kind: MessageKind | undefined,
): KeyFields | null {
  // other languages write null for a field that is not set
  const key = message.key ?? undefined;
  const replaces = message.replaces ?? undefined;
  const lifetime = message.while ?? undefined;
  const ifAbsent = message.ifAbsent ?? false;
  if (typeof ifAbsent !== 'boolean') throw refusal('ifAbsent must be true or false');
  if (lifetime !== undefined && lifetime !== 'connected') throw refusal('while must be "connected"');
  const setsStoredKey = key !== undefined && kind === undefined;
  if ((ifAbsent || lifetime !== undefined) && !setsStoredKey)
    throw refusal('while and ifAbsent go with the key of a message that is kept');
  if (replaces !== undefined) {
    checkId(replaces);
    if (key !== undefined || kind !== undefined)
      throw refusal('an edit has no key, is kept, and does not end its channel');
    return { replaces };
  }
  if (key === undefined) return null;
  checkKey(key);
  if (kind !== undefined && kind !== 'ephemeral') throw refusal('the end of a channel has no key');
  return { key, ifAbsent, ...(lifetime === undefined ? {} : { while: lifetime }) };
}

function refusal(message: string): HalodError {
  return new HalodError('bad-request', message);
}
