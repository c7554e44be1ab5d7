/**
 * A node whose journal was damaged cannot know which entries it has lost. Normally other nodes send them again. If too few other nodes
 * are left, all readers from before the damage get a gap.
 */
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { RepairFacts } from '../ports.js';
import type { Copies } from '../replication/copies.js';
import type { ChannelStore } from '../storage/store.js';

/** After this time the other nodes have repaired a damaged one, even if no note says so. */
const REPAIRED_MS = 60_000;

export function noteDamage(store: ChannelStore, { self }: Copies, now: number): void {
  const refilledAt = store.faults.stampOf({ kind: 'refilled', node: self.id });
  const stampAfterAllEntries = store.closed.take(Math.max(store.stampAt(now), refilledAt + 1));
  store.faults.raise({ kind: 'damaged', node: self.id }, stampAfterAllEntries);
}

/** The nodes whose damage may not be repaired yet, each with the stamp at which it was found. */
export function openDamage(store: ChannelStore, now: number): Map<NodeId, number> {
  const since = store.stampAt(now) - REPAIRED_MS * STAMPS_PER_MS;
  const open = new Map<NodeId, number>();
  for (const { node, stamp } of store.faults.ofKind('damaged'))
    if (stamp > since && stamp > store.faults.stampOf({ kind: 'refilled', node })) open.set(node, stamp);
  return open;
}

/** Notes a loss if the damaged nodes and the unreachable ones may have had all copies of an acknowledged entry. */
export function noteLossIfUnrepairable(store: ChannelStore, copies: Copies, repairs: RepairFacts, now: number): void {
  const damaged = openDamage(store, now);
  if (damaged.size === 0 || !copies.isMember) return;
  // with `acks` 1, even a repaired absence does not guarantee a second copy
  const isCopied = (failed: NodeId): boolean =>
    store.options.acks > 1 && [...damaged.keys()].every((id) => repairs.wasRepairedWith(failed, id));
  const lacking = new Set([...damaged.keys(), ...copies.failedMembers.filter((id) => !isCopied(id))]);
  const isAlone = !copies.hasOtherMembers && ![...copies.peers].some(({ isUp }) => isUp);
  const holdersMin = isAlone || store.options.copies === 1 ? 1 : Math.max(2, store.options.acks);
  if (lacking.size < holdersMin) return;
  store.faults.raise({ kind: 'lost' }, Math.max(...damaged.values()));
}

/** Forgets a loss once all entries from before it would have expired anyway. */
export function forgetExpiredLoss(store: ChannelStore, now: number): void {
  const oldestKept = store.stampAt(now - store.limits.longestAgeMs);
  if (store.faults.lostUpTo < oldestKept) store.faults.delete({ kind: 'lost' });
}
