/** What a read of a channel asks for and returns, on the owner and on other nodes. */

import type { Entry } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { StartWord } from '../../../wire/position/after.js';
import { EMPTY_POSITION, type Position } from '../../../wire/position/position.js';
import type { Gap } from '../../log/append.js';

export interface ReadRequest {
  readonly after: StartWord | Position;
  readonly limit: number;
  /** With `after: 'now'`: how long ago the reader asked. It gets what was published since. With `start`: how far back to read. */
  readonly waitedMs?: number | undefined;
  /** Asks to apply edits, as history does: each message then has the data of its newest edit. */
  readonly isEdited?: boolean | undefined;
}

export interface ReadResult {
  /** Sent before the entries; null if nothing is missing. */
  readonly gap: Gap | null;
  readonly entries: readonly Entry[];
  /** Where the reader is after the entries. */
  readonly position: Position;
  /** False if there is more to read from `position`. */
  readonly complete: boolean;
  /**
   * Why the reader has to ask again in a moment; null if the result is final. `unreadable`: no node can answer for the channel now,
   * and the other fields mean nothing. `searching`: the owner has answered with what it holds, but may still lack entries.
   */
  readonly notYet: 'unreadable' | 'searching' | null;
}

/** The object of an entry, its id and its position, in addition to its bytes. */
const ENTRY_OVERHEAD_BYTES = 256;

/** What these entries count for in a queue of answers. */
export function bytesOfEntries(entries: readonly Entry[]): number {
  return entries.reduce((bytes, entry) => bytes + lengthOf(entry) + ENTRY_OVERHEAD_BYTES, 0);
}

export const UNREADABLE: ReadResult = {
  gap: null,
  entries: [],
  position: EMPTY_POSITION,
  complete: false,
  notYet: 'unreadable',
};
