/**
 * A node whose journal was damaged cannot know which entries it has lost. Normally other nodes send them again. If too few other nodes
 * are left, all readers from before the damage get a gap. Damage and loss are recorded as notes: named stamps that are written to
 * the journal and sent to the other owners.
 */
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { Copies } from '../replication/copies.js';
import type { ChannelStore } from '../storage/store.js';

/** The name of this note ends with the id of a node, which found its journal damaged at the note's stamp. */
const DAMAGED = 'damaged ';
/** Acknowledged entries up to this stamp may be lost. */
const LOST = 'lost';
/** After this time the other nodes have repaired a damaged one. */
const REPAIRED_MS = 60_000;

export function noteDamage(store: ChannelStore, { self }: Copies, now: number): void {
  const stampAfterAllEntries = store.closed.take(store.stampAt(now));
  store.closed.mergeNotes([[DAMAGED + self.id, stampAfterAllEntries]]);
}

/** Notes a loss if the damaged nodes and the unreachable ones may have had all copies of an acknowledged entry. */
export function noteLossIfUnrepairable(store: ChannelStore, copies: Copies, now: number): void {
  const since = store.stampAt(now) - REPAIRED_MS * STAMPS_PER_MS;
  const damaged = [...store.closed.notes].filter(([name, stamp]) => name.startsWith(DAMAGED) && stamp > since);
  if (damaged.length === 0 || !copies.isMember) return;
  const lacking = new Set([...damaged.map(([name]) => name.slice(DAMAGED.length)), ...copies.failedMembers]);
  const isAlone = !copies.hasOtherMembers && ![...copies.peers].some(({ isUp }) => isUp);
  const holdersMin = isAlone || store.options.copies === 1 ? 1 : Math.max(2, store.options.acks);
  if (lacking.size >= holdersMin) store.closed.mergeNotes([[LOST, Math.max(...damaged.map(([, stamp]) => stamp))]]);
}

/** Forgets a loss once all entries from before it would have expired anyway. */
export function forgetExpiredLoss(store: ChannelStore, now: number): void {
  const oldestKept = Math.min(store.stampAt(now - store.limits.longestAgeMs), store.holds.oldestStamp);
  if (lostUpTo(store) < oldestKept) store.closed.notes.delete(LOST);
}

/** Acknowledged entries up to this stamp may be lost; 0 if none are. */
export function lostUpTo({ closed }: ChannelStore): number {
  return closed.notes.get(LOST) ?? 0;
}
