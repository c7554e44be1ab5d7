/**
 * Tells a copy what was removed from a slot, and applies such reports from other nodes. Suppose that a copy holds
 * entries 1 to 5 of a channel, and is unreachable while the owner appends 6 to 20 and trims up to 10. One of the
 * entries 6 to 10 may have deleted message 3, and the copy can no longer find out. So it removes all that the sender
 * has removed, including 1 to 5, unless a group still needs them. docs/design/channels.md has the reasons.
 */

import { LIMITS } from '../../../base/limits.js';
import { malformed } from '../../../wire/bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import { RAISABLE_MAX } from '../../../wire/peer/fields.js';
import type { Removed, SeenLog, SummaryPart, Survivor } from '../../../wire/peer/push.js';
import { Contradiction } from '../../runtime/errors.js';
import type { Pieces } from '../../runtime/memory/pieces.js';
import type { Channel } from '../storage/channel.js';
import { SlotSummary, summaryName } from '../storage/keys/slot-summary.js';
import { lastEntriesOf, lastPastEntry } from '../storage/past-logs.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';

/** Writes what a copy cannot learn from the channel's entries, because retention has removed them. */
export function writeRemoved(channel: Channel, pieces: Pieces): void {
  const { name, slot, parts, producers, removedStamp, removedClearing } = channel;
  const logs = parts
    .filter(({ removedUpTo }) => removedUpTo > 0)
    .map(({ log, removedUpTo }) => [log.id, removedUpTo] as const);
  const removed = [...producers.values()].filter(({ removedSeq }) => removedSeq > 0);
  const pastLogs = lastEntriesOf(channel.pastLogs);
  if (logs.length + removed.length + pastLogs.length === 0 || channel.isProgress) return;
  const facts = removed.map(({ removedSeq: seq, removedStamp: stamp, ...producer }) => ({ ...producer, seq, stamp }));
  const stamps = { removedStamp, clearedStamp: removedClearing };
  pieces.addRemoved({ slot: slot.number, channel: name, logs, producers: facts, pastLogs, ...stamps });
}

export function learnRemoved(store: ChannelStore, removed: Removed, now: number): void {
  const slot = store.slot(removed.slot);
  if (Math.max(removed.clearedStamp, removed.removedStamp) > RAISABLE_MAX) malformed('stamp');
  for (const [id, s] of removed.logs)
    if (slot.findLog(id)?.isOwn && s > slot.seenUpTo(id)!)
      throw new Contradiction(`log ${id} of this process is written by another one`);
  // a node that knows the slot may have forgotten later entries of the channel, which the sender has missed
  const pastLogs = isUnseen(slot) ? (removed.pastLogs ?? []) : [];
  if (removed.logs.length + removed.producers.length + pastLogs.length === 0) return;
  const channel = slot.findChannel(removed.channel) ?? store.addChannel(removed.channel, slot, now);
  channel.addPastLogs(pastLogs);
  let hasMissed = pastLogs.length > 0;
  for (const [id, s] of removed.logs) {
    // nodes forget a log at different times, so a peer may still report what is in the past here
    if (slot.forgottenLogs.has(id) && s <= lastPastEntry(channel.pastLogs, id)) continue;
    const log = slot.findLog(id) ?? store.addLog(id, slot, null, now);
    const wasForgotten = channel.findPart(log) === undefined && s <= Math.min(log.forgottenUpTo, log.end);
    if (wasForgotten) addForgottenParts(store, channel, slot, now);
    const part = channel.partOf(log);
    if (s <= part.last) continue;
    hasMissed = true;
    store.skipUnseen(channel, part, s, now);
  }
  store.onRemovedClearing(channel, removed.clearedStamp, now);
  if (hasMissed) {
    store.removeUpTo(channel, removed.removedStamp, now);
    store.lateArrivals.onMissed(channel, removed.removedStamp);
  }
  store.deduplicator.learnRemoved(channel, removed.producers, now);
  // pack idle channels at once, because the sender may have more of them than would fit in memory unpacked
  const isIdle = Math.max(channel.lastStamp, channel.removedStamp) < store.stampAt(now - store.options.idTtlMs);
  if (isIdle && !slot.isServed) store.tryToPack(channel);
}

/** This node has received none of the slot's logs yet. */
function isUnseen(slot: SlotState): boolean {
  return !slot.hasPurged && slot.logs.every(({ end }) => end === 0);
}

/** This node has missed entries of unknown channels, so the past logs no longer prove that a reader has everything. */
function clearPastLogs(store: ChannelStore, slot: SlotState): void {
  for (const channel of slot.activeChannels) channel.clearPastLogs();
  for (const channel of slot.unpackIdle(Number.POSITIVE_INFINITY)) {
    channel.clearPastLogs();
    store.tryToPack(channel);
  }
}

/**
 * A peer has reported entries of a channel that this node may have forgotten, along with later entries that the peer
 * has missed. The channel would look complete to the peer's readers. So it gets a part in each log that may have had
 * such entries, which gives those readers a gap. The newest forgotten log stands for all forgotten logs.
 */
function addForgottenParts(store: ChannelStore, channel: Channel, slot: SlotState, now: number): void {
  const newest = [...slot.forgottenLogs.keys()].at(-1);
  if (newest !== undefined && slot.findLog(newest) === undefined) store.addLog(newest, slot, null, now);
  for (const log of slot.logs) if (log.forgottenUpTo > 0) channel.partOf(log);
}

/** Writes a summary of the slot (slot-summary.ts). `followsAllValues`: the peer has been sent all kept values of the slot. */
export function writeSummary(store: ChannelStore, slot: SlotState, followsAllValues: boolean, pieces: Pieces): void {
  const survivors: Survivor[] = [];
  for (const channel of slot.activeChannels)
    if (channel.length > 0) survivors.push([summaryName(channel.name), store.entries.stampOf(channel.at(0)!)]);
  for (const kept of store.keys.keptIn(slot.number))
    survivors.push([kept.summaryName, /* stamp, unused for a key */ 0]);
  if (survivors.length > LIMITS.summaryNamesMax) return;
  const logs = new Map<string, SeenLog>();
  for (const [id, { end, stamp }] of slot.forgottenLogs)
    logs.set(id, { id, end, purgedUpTo: end, forgottenStamp: stamp });
  for (const { id, end, purgedUpTo } of slot.logs) logs.set(id, { id, end, purgedUpTo, forgottenStamp: 0 });
  const { number, unlistedUpTo } = slot;
  pieces.addSummary({ slot: number, followsAllValues, unlistedUpTo, logs: [...logs.values()] }, survivors);
}

/** Applies the slot summary if this node lacks an entry that the sender has forgotten. `from`: the sender; null for the journal. */
export function learnSummary(
  store: ChannelStore,
  part: SummaryPart,
  survivors: readonly Survivor[],
  from: NodeId | null,
  now: number,
): void {
  const slot = store.slot(part.slot);
  for (const { id, end, forgottenStamp } of part.logs) {
    const log = slot.findLog(id);
    if (forgottenStamp > 0 && end > 0 && log !== undefined) store.queues.onForgotten(slot, log, end);
  }
  const missed = part.logs.filter(({ id, purgedUpTo }) => purgedUpTo > (slot.seenUpTo(id) ?? 0));
  // while a copy is filled, each sender's summary repeats what the first one has said
  const isNews = missed.some(({ id, purgedUpTo }) => purgedUpTo > (slot.findLog(id)?.purgedUpTo ?? 0));
  if (isNews && !isUnseen(slot)) clearPastLogs(store, slot);
  let hasLostValues = false;
  if (missed.length > 0) {
    const summary = new SlotSummary(part, survivors, now);
    for (const channel of [...slot.activeChannels]) removeFromChannel(store, channel, summary, now);
    for (const channel of store.keys.forgetWhere(slot.number, (value) => summary.isGone(value))) {
      store.onValuesGone(channel, now);
      hasLostValues = true;
    }
    slot.addSummary(from, summary);
  }
  const stillKnownToSender = missed.filter(({ forgottenStamp }) => forgottenStamp === 0);
  for (const { id, purgedUpTo } of stillKnownToSender) {
    const log = slot.findLog(id) ?? store.addLog(id, slot, null, now);
    log.raisePurgedUpTo(purgedUpTo);
    // the missed entries removed those values, so every reader whose position is before them needs a gap
    if (hasLostValues) log.raiseForgottenUpTo(purgedUpTo);
  }
  // without all the values, this node would treat values that are still to come as removed
  if (!part.followsAllValues) return;
  for (const { id, end, forgottenStamp } of missed) if (forgottenStamp > 0) slot.onForgotten(id, end, forgottenStamp);
  slot.raiseUnlistedUpTo(part.unlistedUpTo);
}

/** Retention removes only the beginning of a channel, so this trims up to the newest entry that the sender has removed. */
function removeFromChannel(store: ChannelStore, channel: Channel, summary: SlotSummary, now: number): void {
  const { entries } = store;
  for (let i = entries.indexOfStamp(channel, summary.heldFrom(channel.name)) - 1; i >= 0; i--) {
    const entry = entries.at(channel.at(i)!);
    if (summary.isRemoved(entry)) return store.removeUpTo(channel, entry.stamp, now);
  }
}
