/**
 * Collects the entries of a slot that a copy lacks: for a peer that joins or lags, and for the journal, which is treated as
 * one more peer. Entries of all logs are sent in the order of their stamps (times), so a copy never gets a message before an
 * earlier one that is held here.
 */

import type { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import { splitIfOversized } from '../../../wire/peer/push.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { Pieces } from '../../runtime/memory/pieces.js';
import type { Channel } from '../storage/channel.js';
import type { ReplicaProgress } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import { writeRemoved, writeSummary } from './gone.js';
import { Peer } from './peer.js';

/** A step of a long copy has about this many bytes. */
export const COPY_STEP_BYTES = 32 * 1024;
/** The cost of a step (runtime/slices.ts) if it consists of the shortest entries. */
export const COPY_STEP_COST = 1_000;

/** How many more ids of removed messages may be written. */
interface IdBudget {
  left: number;
}

interface MissingEntry {
  readonly channel: Channel;
  readonly address: number;
  readonly stamp: number;
  readonly s: number;
  readonly length: number;
  /** The copy's progress in the entry's log. */
  readonly progress: ReplicaProgress;
}

/**
 * Consecutive entries of a push that are from one log. Any number up to `upto` that they skip was removed by retention.
 */
interface PlannedRun {
  readonly progress: ReplicaProgress;
  readonly entries: MissingEntry[];
  upto: number;
}

/**
 * Everything that a node holds, as records of about `COPY_STEP_BYTES`, each like a push to a peer that has nothing yet.
 * Changes made meanwhile may or may not be included. `includes` chooses the slots. `idsMax` limits the ids of removed
 * messages, which `ChannelStore.bytes` does not count.
 */
export function* copyStore(
  store: ChannelStore,
  includes = (_: SlotState): boolean => true,
  idsMax = Number.POSITIVE_INFINITY,
): Generator<Uint8Array> {
  const pieces = new Pieces();
  const ids = { left: idsMax };
  pieces.addNotes(store.faults.encoded);
  // a group's hold must precede its entries, or a restore would trim them; that includes groups that are created meanwhile
  const written = new WeakSet<Hold>();
  let epoch = 0;
  const addNewHolds = (): void => {
    if (epoch === store.holds.epoch) return;
    epoch = store.holds.epoch;
    for (const hold of store.holds.byGroup.values()) {
      if (!written.has(hold)) pieces.addHold(hold);
      written.add(hold);
    }
  };
  addNewHolds();
  for (const slot of store.slots) {
    if (!includes(slot)) continue;
    for (const record of copyWholeSlot(store, slot, includes, pieces, ids)) {
      yield record;
      addNewHolds();
    }
  }
  if (pieces.length > 0) yield pieces.take();
}

/** Yields full records. The remainder, less than `COPY_STEP_BYTES`, stays in `pieces`. */
function* copyWholeSlot(
  store: ChannelStore,
  slot: SlotState,
  includes: (slot: SlotState) => boolean,
  pieces: Pieces,
  ids: IdBudget,
): Generator<Uint8Array> {
  // a stand-in for a peer that has nothing, for which the logs record the progress
  const copy = new Peer('' as NodeId);
  try {
    // `copySlot` writes kept values only along with a log, but a slot that is being filled has its values before its logs
    const valuesWithoutLogs = slot.logsToSend(copy).length === 0 ? store.keys.keptIn(slot.number) : [];
    for (const { bytes } of valuesWithoutLogs) {
      pieces.addBytes(bytes, 0, bytes.length);
      if (pieces.length >= COPY_STEP_BYTES) yield pieces.take();
    }
    while (includes(slot) && slot.logsToSend(copy).length > 0) {
      copySlot(store, slot, copy, COPY_STEP_BYTES - pieces.length, pieces, ids);
      if (pieces.length >= COPY_STEP_BYTES) yield* splitIfOversized(pieces.take());
    }
  } finally {
    const gone = new Set([copy]);
    for (const log of slot.logs) log.removePeers(gone);
  }
}

/** What this node knows of the slot beyond a copy that holds this much of its logs, as one record. */
export function copyAfter(store: ChannelStore, slot: SlotState, held: readonly HeldLog[]): Uint8Array {
  const [copy, pieces] = [new Peer('' as NodeId), new Pieces()];
  for (const { logId, heldUpTo } of held) slot.findLog(logId)?.progressOf(copy).onSentUpTo(heldUpTo);
  // the copy may lack only logs that this node has forgotten, and then `copySlot` would write none of these
  writeProgress(store, slot, pieces);
  copyKept(store, slot, copy, Number.POSITIVE_INFINITY, pieces);
  if (slot.hasPurged) writeSummary(store, slot, /* followsAllValues */ true, pieces);
  copySlot(store, slot, copy, Number.POSITIVE_INFINITY, pieces);
  for (const log of slot.logs) log.removePeers(new Set([copy]));
  return pieces.takeCopy();
}

/**
 * Writes what the peer lacks of the slot, but only about `budget` bytes of entries. The facts about removed entries are
 * written whole, so the caller needs `splitIfOversized`. Returns the peer's progress in the logs that were written.
 */
export function copySlot(
  store: ChannelStore,
  slot: SlotState,
  peer: Peer,
  budget: number,
  pieces: Pieces,
  ids: IdBudget = { left: Number.POSITIVE_INFINITY },
): ReadonlySet<ReplicaProgress> {
  const lagging = slot.logsToSend(peer);
  if (lagging.length === 0) return new Set();
  const shortfall = store.shortfalls.own.get(slot.number);
  if (shortfall !== undefined) {
    const next = slot.findLog(shortfall.log)?.progressOf(peer).next ?? 0;
    if (next <= shortfall.s) pieces.addShortfall(shortfall);
  }
  const hasAllValues = !store.keys.keepsIn(slot.number) || copyKept(store, slot, peer, budget, pieces);
  if (!hasAllValues) return new Set();
  const { missing, isAll } = findMissing(store, slot, lagging, budget);
  const runs = runsOf(missing, isAll ? lagging : []);
  const lastRuns = new Map(runs.map((run) => [run.progress, run]));
  // how many entries the runs would have if retention had removed none
  let spanned = 0;
  for (const [{ next }, { upto }] of lastRuns) spanned += upto - next + 1;
  const hasHoles = spanned > missing.length;
  const isFirstPush = !slot.logs.some((log) => log.progressOf(peer).knowsWriter);
  // progress goes first, or the peer would keep finished jobs that it learns were removed
  if ((isFirstPush || hasHoles) && store.readsProgress(peer.id)) writeProgress(store, slot, pieces);
  if (isFirstPush || hasHoles) for (const channel of slot.channels) writeRemoved(channel, pieces);
  const needsSummary = isFirstPush ? slot.hasPurged : hasHoles && lagging.some((ofLog) => ofLog.needsSummary);
  if (needsSummary) writeSummary(store, slot, isFirstPush, pieces);
  if (needsSummary) for (const ofLog of lagging) ofLog.onSummarySent();
  if (hasHoles && ids.left > 0) {
    // twice `spanned`, because a removed message may have a second hash, which says for example that it was deleted
    const hashes = store.deduplicator.removedIdsOf(slot.number, Math.min(2 * spanned, ids.left));
    ids.left -= hashes.length;
    pieces.addIds(slot.number, slot.lastStamp, hashes);
  }
  // only the first run carries the names of evicted channels
  let evicted = isFirstPush || hasHoles ? store.evictedNames.partOf(slot.number) : undefined;
  for (const { progress, entries, upto } of runs) {
    const { log, next, knowsWriter } = progress;
    const writer = knowsWriter ? null : log.writer;
    pieces.addRun({ slot: slot.number, log: log.id, from: next, upto, count: entries.length, writer, evicted });
    evicted = undefined;
    progress.onSentUpTo(upto);
    for (const { channel, address } of entries) {
      store.deletions.eraseIfCleared(channel, address);
      pieces.addEntry(store.entries, address);
    }
  }
  return new Set(lastRuns.keys());
}

/** The entries that have recorded the progress of groups are soon removed, so a copy that lacks any gets the sum of all. */
function writeProgress({ queues }: ChannelStore, slot: SlotState, pieces: Pieces): void {
  for (const progress of queues.progressOf(slot)) pieces.addProgress(slot.number, progress);
}

/** Kept values, which have left the history, go before the logs, or the peer would confirm logs without them. Returns false if the budget runs out first. */
function copyKept({ keys }: ChannelStore, slot: SlotState, peer: Peer, budget: number, pieces: Pieces): boolean {
  const progress = slot.logs.map((log) => log.progressOf(peer));
  const lengthMax = pieces.length + budget;
  const ofOwnLog = slot.own?.progressOf(peer);
  let sentUpTo = Math.max(...progress.map(({ keptUpTo }) => keptUpTo));
  for (const kept of keys.keptIn(slot.number)) {
    if (kept.number <= sentUpTo) continue;
    sentUpTo = kept.number;
    const entry = keys.read(kept);
    const peerHasIt = ofOwnLog !== undefined && hasValue(ofOwnLog, entry);
    if (!peerHasIt) pieces.addBytes(kept.bytes, 0, kept.bytes.length);
    if (pieces.length >= lengthMax) break;
  }
  for (const ofLog of progress) ofLog.onKeptSent(sentUpTo);
  return pieces.length < lengthMax;
}

/** A copy that has confirmed an entry has its value. But it may have missed a later deletion that erased the value. */
function hasValue({ log, match }: ReplicaProgress, entry: EntryReader): boolean {
  return entry.s <= match && entry.isOfLog(log.id) && !entry.isErased;
}

/** The oldest entries of these logs that this node holds and the copy lacks, up to about `budget` bytes, ordered by stamp. */
function findMissing(
  { entries }: ChannelStore,
  slot: SlotState,
  lagging: readonly ReplicaProgress[],
  budget: number,
): { readonly missing: readonly MissingEntry[]; readonly isAll: boolean } {
  const missing: MissingEntry[] = [];
  let bytes = 0;
  /** Entries with higher stamps are left for a later step. */
  let stampMax = Number.POSITIVE_INFINITY;
  const keepOldest = (): void => {
    missing.sort((a, b) => a.stamp - b.stamp || a.s - b.s);
    while (missing.length > 1 && bytes - missing.at(-1)!.length >= budget) {
      const dropped = missing.pop()!;
      bytes -= dropped.length;
      stampMax = dropped.stamp;
    }
  };
  for (const channel of slot.activeChannels) {
    let i = channel.length;
    for (const { log, next } of lagging) i = Math.min(i, entries.around(channel, log, next - 1).after);
    for (; i < channel.length; i++) {
      const address = channel.at(i)!;
      const entry = entries.at(address);
      const { stamp, s, length } = entry;
      if (stamp > stampMax) break;
      const progress = lagging.find(({ log }) => entry.isOfLog(log.id));
      if (progress === undefined || s < progress.next) continue;
      missing.push({ channel, address, stamp, s, length, progress });
      bytes += length;
      if (bytes > 2 * budget) keepOldest();
    }
  }
  keepOldest();
  return { missing, isAll: stampMax === Number.POSITIVE_INFINITY };
}

/** `finished`: logs that have no held entries beyond `missing`. The copy learns their last numbers, even if retention removed those entries. */
function runsOf(missing: readonly MissingEntry[], finished: readonly ReplicaProgress[]): PlannedRun[] {
  const runs: PlannedRun[] = [];
  for (const entry of missing) {
    if (runs.at(-1)?.progress !== entry.progress) runs.push({ progress: entry.progress, entries: [], upto: 0 });
    const run = runs.at(-1)!;
    run.entries.push(entry);
    run.upto = entry.s;
  }
  for (const progress of finished) {
    const last = runs.findLast((run) => run.progress === progress);
    if (last === undefined) runs.push({ progress, entries: [], upto: progress.log.end });
    else last.upto = progress.log.end;
  }
  return runs;
}
