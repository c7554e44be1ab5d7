/** The value of each key of a channel. Of two messages with the same key the greater version wins, whichever arrives first. */
import { remember } from '../base/remember.js';
import type { WireMessage } from '../wire/messages.js';
import { entryOfPosition, type Position, parsePosition } from '../wire/position/position.js';
import { deletionOf, isDeletedBy, isRemoval } from './edits.js';

const REMOVALS_MAX = 16_384;

export class KeyValues {
  readonly #values: Map<string, unknown>;
  readonly #messageByKey = new Map<string, WireMessage>();
  /** The versions of recent removals, because an older value may still arrive. */
  readonly #removed = new Map<string, string>();
  #loadedUpTo: Position = new Map();

  /** `values` is changed in place, so that the cost of a change does not depend on the number of keys. */
  constructor(values: Map<string, unknown>) {
    this.#values = values;
  }

  /** Replaces all values with those of a loaded state. `position` is that of the state's first page. */
  reset(messages: readonly WireMessage[], position: string): void {
    for (const map of [this.#values, this.#messageByKey, this.#removed]) map.clear();
    for (const message of messages) this.#setIfNewer(message);
    this.#loadedUpTo = parsePosition(position);
  }

  /** Applies a stored message with a key, or the deletion of one message. Returns whether a value has changed. */
  apply(message: WireMessage): boolean {
    const { log, s } = entryOfPosition(message.position);
    // the loaded state already reflects this message, so applying it again could bring back a key that was removed later
    if (s <= (this.#loadedUpTo.get(log) ?? 0)) return false;
    if (!message.delete) return this.#setIfNewer(message);
    const deletion = deletionOf(message);
    const deleted = [...this.#messageByKey.values()].filter(
      (value) => isDeletedBy(deletion, value) && isBefore(value, message),
    );
    for (const value of deleted) this.#setIfNewer({ ...value, data: null });
    return deleted.length > 0;
  }

  #setIfNewer(message: WireMessage): boolean {
    const { key, version } = message as { key: string; version: string };
    const known = this.#messageByKey.get(key)?.version ?? this.#removed.get(key) ?? '';
    // `>=`, because deleting a message removes its value under the same version
    if (isRemoval(message) && version >= known) {
      remember(this.#removed, key, version, REMOVALS_MAX);
      this.#messageByKey.delete(key);
      return this.#values.delete(key);
    }
    if (version <= known) return false;
    this.#messageByKey.set(key, message);
    this.#values.set(key, message.data);
    return true;
  }
}

/** Compares by time, because a deletion has no version. A reader with a backlog may get a deletion after it has loaded newer values. */
function isBefore(value: WireMessage, deletion: WireMessage): boolean {
  if (value.time !== deletion.time) return value.time < deletion.time;
  return entryOfPosition(value.position).s < entryOfPosition(deletion.position).s;
}
