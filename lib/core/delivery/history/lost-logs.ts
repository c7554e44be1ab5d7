/**
 * Finds out whether a reader's position names entries that are lost. If this node does not know a log, or has less of
 * it than the reader, it first asks every live node and gives them time to send it. A log that was reported as lost stays in the
 * reader's position, under its `lostName`. So if the log returns, the reader does not get its messages twice. In a channel with keys
 * or deletions the reader then gets a second gap, because the state that it loaded after the first gap lacks that log's changes.
 */

import { LIMITS } from '../../../base/limits.js';
import type { LogId, NodeId, Slot } from '../../../wire/ids.js';
import type { GapReason } from '../../../wire/messages.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { isLostName, lostName, originalName, type Position, readUpTo } from '../../../wire/position/position.js';
import type { ClusterClock } from '../../cluster/clock.js';
import type { LoneStart } from '../../cluster/lone-start.js';
import type { Channels } from '../../log/channels.js';
import type { ClusterHealth } from '../../log/health.js';
import type { Copies } from '../../log/replication/copies.js';
import { NO_REQUEST } from '../../log/replication/peer.js';
import type { Channel } from '../../log/storage/channel.js';
import type { ChannelStore } from '../../log/storage/store.js';

/**
 * After a change of members, this node may still lack entries that the reader has, and so cannot recognise their duplicates in
 * other logs. The reader gets nothing for this long, and then the entries that are here.
 */
const MEMBER_CHANGE_WAIT_MS = 1_000;
/** The result of a search is valid for this many times `lostLogSearchMs`. */
const SEARCH_VALID_FACTOR = 6;
/** A search ends after this many times `lostLogSearchMs` even if some nodes have not answered. */
const SEARCH_MAX_FACTOR = 3;
/** A search ends after this share of `lostLogSearchMs` if the answers show that the cluster has lost the entry. */
const PROVEN_LOSS_FACTOR = 0.3;
/** Peers are asked again at most once in this time, even if readers keep arriving with later positions in the log. */
const ASK_AGAIN_MS = 1_000;

/**
 * The peers' answers since a reader first named entry `s` of a log. Earlier answers do not count, because they may
 * predate that entry.
 */
interface Evidence {
  readonly s: number;
  readonly since: number;
  readonly heldUpTo: Map<NodeId, number>;
}

interface Search {
  readonly since: number;
  readonly slot: Slot;
  /** Nodes that have said since the search began what they hold of the slot. */
  readonly answered: Set<NodeId>;
  /** When to ask again, because questions and answers may be lost. */
  askAt: number;
  /** Set only if the search is for a single log, and the cluster has started with history from its disks. */
  evidence?: Evidence;
}

export interface PositionCheck {
  /** Where the reader continues. */
  readonly position: Map<LogId, number>;
  /** Why entries that the position names are no longer available; null if none are missing. */
  readonly unavailable: GapReason | null;
  /**
   * Whether such entries may still arrive. While the search is `running`, the reader gets what there is. While it is `blocking`, the
   * reader gets nothing, because entries that look new may be duplicates of those that are missing here.
   */
  readonly search: 'over' | 'running' | 'blocking';
}

type Start = Pick<LoneStart, 'hasServedAlone' | 'awaitsHistory'>;

export class LostLogs {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #health: ClusterHealth;
  /** By log. A client can make up any number of logs, so beyond `logSearchesMax` the logs of a slot share one search. */
  readonly #searches = new Map<LogId | Slot, Search>();
  readonly #start: Start;
  readonly #clock: Pick<ClusterClock, 'beganAt'>;

  constructor({ store, copies, health }: Channels, start: Start, clock: Pick<ClusterClock, 'beganAt'>) {
    this.#clock = clock;
    this.#store = store;
    this.#copies = copies;
    this.#health = health;
    this.#start = start;
  }

  /** `from`: the reader's position. `s` is the number of its last entry in a log, and `part` what the channel has of that log. */
  check(name: string, slot: Slot, from: Position, now: number): PositionCheck {
    const channel = this.#store.channel(name);
    const hasKeysOrDeletions = this.#store.keys.of(name) !== undefined || channel?.hasDeletions === true;
    const position = new Map<LogId, number>();
    // old logs that the position does not name, because the reader has read them
    for (const { log, deliveredUpTo } of channel?.parts ?? [])
      if (!from.has(log.id) && readUpTo(from, log.id) > 0) position.set(log.id, deliveredUpTo);
    let reason: GapReason | null = null;
    let isSearching = false;
    let isBlocked = false;
    let finished: readonly LogId[] | undefined;
    for (const [id, s] of from) {
      if (isLostName(id)) {
        const log = this.#store.log(slot, originalName(id));
        const isBack = !hasKeysOrDeletions && log !== undefined && (channel?.findPart(log)?.last ?? 0) >= s;
        const named = isBack ? originalName(id) : id;
        position.set(named, Math.max(s, from.get(named) ?? 0));
        continue;
      }
      position.set(id, Math.max(s, position.get(id) ?? 0));
      const log = this.#store.log(slot, id);
      const part = log === undefined ? undefined : channel?.findPart(log);
      if (part !== undefined && s <= part.deliveredUpTo) continue;
      finished ??= channel?.pastLogsFinishedAt(from);
      if (finished?.includes(id)) continue;
      if (part === undefined && this.#isEvicted(id, s, slot)) continue;
      const receivedUpTo = this.#store.findSlot(slot)?.seenUpTo(id);
      if (receivedUpTo !== undefined && s <= receivedUpTo) {
        if (part !== undefined && s <= part.last) {
          // the entry is held here, but not committed
          isSearching = true;
          isBlocked ||= now - this.#copies.changedAt < MEMBER_CHANGE_WAIT_MS;
          continue;
        }
        // The reader has already had a gap for this log. It names the log twice because `#addReturned` has put it back
        // into the position, or because a client keeps all its logs after the gap `age`.
        const reportedUpTo = from.get(lostName(id));
        if (part === undefined && reportedUpTo !== undefined && (hasKeysOrDeletions || s <= reportedUpTo)) continue;
        if (part === undefined && this.#isForgottenAndRead(id, slot, from)) continue;
        // the log reaches this far, so retention has removed the entry
        reason = 'age';
      } else {
        const since = this.#searches.get(this.#keyOf(id, slot))?.since ?? now;
        if (!this.#isSearchOver(id, s, slot, now)) {
          const isRecent = now - Math.max(since, this.#copies.changedAt) < MEMBER_CHANGE_WAIT_MS;
          // the reader may have seen a deletion of these entries that only unreachable nodes have
          const mayBeDeleted = hasKeysOrDeletions && this.#health.mayLackEntries;
          isSearching = true;
          isBlocked ||= (isRecent || mayBeDeleted) && !this.#health.hasLostOnlyHolder(slot);
          continue;
        }
        reason = receivedUpTo === undefined ? 'unknown' : 'lost';
      }
      position.delete(id);
      position.set(lostName(id), Math.max(s, from.get(lostName(id)) ?? 0));
    }
    if (hasKeysOrDeletions && this.#addReturned(channel, slot, position)) reason ??= 'lost';
    if (isBlocked) return { position, unavailable: reason, search: 'blocking' };
    return { position, unavailable: reason, search: isSearching ? 'running' : 'over' };
  }

  /**
   * Whether entry `s` is not lost, but went with its empty channel. A forgotten log does not count, even if a peer has
   * named it again, because the reader may have missed later logs that are forgotten too.
   */
  #isEvicted(id: LogId, s: number, slot: Slot): boolean {
    const log = this.#store.log(slot, id);
    return log !== undefined && s <= log.forgottenUpTo && !this.#store.slot(slot).forgottenLogs.has(id);
  }

  /**
   * Whether the log is forgotten, and the reader surely needs no gap for that. The gap would also stand for the removed
   * entries of logs that the position does not name, so all logs of the slot count.
   */
  #isForgottenAndRead(id: LogId, slot: Slot, from: Position): boolean {
    const { forgottenLogs, unlistedUpTo, logs } = this.#store.slot(slot);
    if (!forgottenLogs.has(id) || unlistedUpTo > 0) return false;
    for (const [forgotten, { end }] of forgottenLogs) if (readUpTo(from, forgotten) < end) return false;
    return logs.every((log) => from.has(log.id) || (log.count === log.end && log.purgedUpTo === 0));
  }

  /**
   * Adds to the position, under its original name, as much of each lost log as has returned. A backup, for example, may have only
   * the beginning. Returns whether the position has changed.
   */
  #addReturned(channel: Channel | undefined, slot: Slot, position: Map<LogId, number>): boolean {
    let hasAdded = false;
    for (const [id, s] of [...position]) {
      const log = isLostName(id) ? this.#store.log(slot, originalName(id)) : undefined;
      if (log === undefined) continue;
      // if the channel has no entries in the log any more, only kept values remain of it
      const returnedUpTo = Math.min(s, channel?.findPart(log)?.deliveredUpTo ?? log.end);
      if (returnedUpTo <= readUpTo(position, log.id)) continue;
      position.set(log.id, returnedUpTo);
      hasAdded = true;
    }
    return hasAdded;
  }

  /** True once every live node has said what it holds and had time to send it, or took too long. Starts the search if needed. */
  #isSearchOver(id: LogId, s: number, slot: Slot, now: number): boolean {
    const { lostLogSearchMs } = this.#store.options;
    const others = this.#copies.livePeers();
    if (others.length === 0 && this.#wasAlwaysAlone()) return !this.#start.awaitsHistory(now);
    const key = this.#keyOf(id, slot);
    let search = this.#searches.get(key);
    if (search === undefined || now - search.since > SEARCH_VALID_FACTOR * lostLogSearchMs) {
      this.#deleteOldSearches(now);
      search = { since: now, slot, answered: new Set(), askAt: now };
      this.#searches.set(key, search);
    }
    // in a cluster that started empty, answers prove nothing, because the node with the history may not be known yet
    if (key === id && this.#clock.beganAt === 0 && s > (search.evidence?.s ?? 0)) {
      search.askAt = Math.min(search.askAt, now + ASK_AGAIN_MS);
      search.evidence = { s, since: now, heldUpTo: new Map() };
    }
    const { evidence } = search;
    if (now >= search.askAt) {
      search.askAt = now + lostLogSearchMs / 2;
      const held = this.#store.heldOf([slot]);
      for (const peer of others) {
        if (peer.isUp && !(evidence?.heldUpTo ?? search.answered).has(peer.id))
          peer.queueMessage({ type: 'ask', request: NO_REQUEST, slots: [slot], held });
      }
    }
    if (evidence !== undefined && this.#provesLoss(evidence, s, now)) return true;
    if (now - Math.max(search.since, this.#copies.changedAt) < lostLogSearchMs) return false;
    // keep waiting: nothing can be published until more nodes return, and those nodes may have the log
    if (this.#copies.refusesPublishes && !this.#health.expectsNoReturn) return false;
    const hasTimedOut = now - search.since >= SEARCH_MAX_FACTOR * lostLogSearchMs;
    return hasTimedOut || others.every((peer) => search.answered.has(peer.id));
  }

  /**
   * Readers receive only committed entries. If too many nodes lack a reader's entry `s`, the cluster must therefore
   * have lost it in a rollback.
   */
  #provesLoss({ since, heldUpTo }: Evidence, s: number, now: number): boolean {
    if (now - since < PROVEN_LOSS_FACTOR * this.#store.options.lostLogSearchMs) return false;
    if ([...heldUpTo.values()].some((upTo) => upTo >= s)) return false;
    return this.#health.includesHolder([this.#copies.self.id, ...heldUpTo.keys()]);
  }

  #keyOf(id: LogId, slot: Slot): LogId | Slot {
    return this.#searches.has(id) || this.#searches.size < LIMITS.logSearchesMax ? id : slot;
  }

  /** If so, no other node can hold anything. A forgotten peer counts, because it may be running behind a partition. */
  #wasAlwaysAlone(): boolean {
    const { self, table } = this.#copies;
    if (!this.#start.hasServedAlone || (table?.members.length ?? 0) > 1) return false;
    return [...this.#store.logs()].every(({ writer }) => writer?.node === self.id);
  }

  /** A node has said what it holds of these slots. */
  onInventory(from: NodeId, slots: readonly Slot[], held: readonly HeldLog[]): void {
    if (this.#searches.size === 0) return;
    const listed = new Set([...slots, ...held.map(({ slot }) => slot)]);
    const wholeSlots = new Set(slots);
    const ends = new Map<LogId | Slot, number>(held.map(({ logId, heldUpTo }) => [logId, heldUpTo]));
    for (const [key, { slot, answered, evidence }] of this.#searches) {
      if (!listed.has(slot)) continue;
      answered.add(from);
      // the answer to an offer lists only the offered logs, and says nothing of the slot's others
      if (!wholeSlots.has(slot) && !ends.has(key)) continue;
      evidence?.heldUpTo.set(from, Math.max(evidence.heldUpTo.get(from) ?? 0, ends.get(key) ?? 0));
    }
  }

  #deleteOldSearches(now: number): void {
    for (const [id, { since }] of this.#searches) {
      // the oldest come first
      if (now - since <= SEARCH_VALID_FACTOR * this.#store.options.lostLogSearchMs) return;
      this.#searches.delete(id);
    }
  }
}
