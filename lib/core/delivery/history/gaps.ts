/** Decides whether a read begins with a gap notice, and for which reason. */
import type { GapReason } from '../../../wire/messages.js';

/** What a read has found out about its reader and its channel. Anything that is left out does not apply. */
export interface GapEvidence {
  /** Why entries that the reader's position names are no longer available (lost-logs.ts). */
  readonly unavailable?: GapReason | null;
  /** Why entries of the channel's logs after that position were removed. */
  readonly removed?: GapReason | null;
  /** The reader's position is empty. */
  readonly hasNothing?: boolean;
  /** The reader wants messages from before the oldest that this node holds, if there were any. */
  readonly wantsBeginning?: boolean;
  /** A full node may have evicted the channel, with messages that the reader wants. */
  readonly wasEvicted?: boolean;
  /** This node still holds the channel's first message. */
  readonly hasFirstMessage?: boolean;
  /** All nodes that held the slot were lost at some time, and its history perhaps with them. */
  readonly mayHaveLostHistory?: boolean;
  /** A damaged journal may have lost messages that the reader wants. */
  readonly wasDamaged?: boolean;
  /** Why the reader's next entry does not directly follow its last one. */
  readonly interruption?: GapReason | null;
}

/** Null if the reader misses nothing. */
export function gapReasonOf(evidence: GapEvidence): GapReason | null {
  const { unavailable, removed, hasNothing, hasFirstMessage } = evidence;
  if (unavailable) return unavailable;
  if (evidence.wasDamaged) return 'lost';
  // what is missing from the logs before a channel's first message belonged to other channels
  if (removed && !(hasNothing && hasFirstMessage)) return removed;
  if (evidence.wasEvicted && !hasFirstMessage) return 'size';
  if (evidence.wantsBeginning && evidence.mayHaveLostHistory) return 'lost';
  return evidence.interruption ?? null;
}
