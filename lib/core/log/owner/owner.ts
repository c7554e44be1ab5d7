/**
 * Accepts publishes to the slots that this node owns. It appends each message to the log of this process, unless the channel
 * already has it. Of a publisher's numbered messages (`seq` > 0), n is accepted only after n − 1.
 */

import { LIMITS } from '../../../base/limits.js';
import { CLAIM_IN_DOUBT, dependsOnChannelState, refusedInDoubt } from '../../../base/refusals.js';
import { remember } from '../../../base/remember.js';
import type { AppendResult, Entry } from '../../../wire/entry/entry.js';
import { S_MAX, STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { LogId, Slot } from '../../../wire/ids.js';
import { isEnd } from '../../../wire/message-kind.js';
import { nextLogName } from '../../../wire/position/log-name.js';
import { formatPosition } from '../../../wire/position/position.js';
import { QueueShares } from '../../runtime/memory/fair-shares.js';
import type { Random } from '../../runtime/random.js';
import { type EntryRequest, OVERLOADED, refusal, SLOT_MOVED, TIMED_OUT } from '../append.js';
import type { ClusterHealth } from '../health.js';
import type { Journal } from '../journal/journal.js';
import type { Delivery } from '../replication/commits.js';
import { type Copies, ROLE } from '../replication/copies.js';
import { WaitingPublish } from '../replication/waiting-publish.js';
import type { Channel } from '../storage/channel.js';
import type { ChannelPart } from '../storage/channel-part.js';
import type { OtherEntry } from '../storage/deduplicator.js';
import { isBeatenClaim } from '../storage/keys/claims.js';
import type { SlotLog } from '../storage/log.js';
import type { SlotState } from '../storage/slot.js';
import type { ChannelStore } from '../storage/store.js';
import { KEY_EXISTS, refusalOfDeletion, refusalOfEdit, refusalOfKey, refusalOfRemovedClaim } from './key-rules.js';

const TOO_FEW_NODES = refusal('copies');
const CHANNEL_ENDED = refusal('ended');
const MESSAGE_DELETED = refusal('deleted');
const CANNOT_END = refusal('bad-request', "a user's own channel cannot be ended");
const OUT_OF_ORDER = refusal('order');
const UNKNOWN_PUBLISHER = refusal('publisher-unknown');
const MAY_BE_CLEARED = refusal(
  'copies',
  'this id was used before, and nodes that are down may know that the channel was cleared since; try later, or use another id',
);
const MAY_BE_ABANDONED = refusal(
  'copies',
  'a node was stalled, so this may be an old attempt of a message that was cleared since; send it again if it is new',
);
const MAY_BE_TAKEN = refusal('unavailable', CLAIM_IN_DOUBT);
const MAY_HAVE_RIVAL = refusal(
  'unknown',
  'an earlier attempt is stored, but absent nodes may have given the key away; try later with the same id',
);
const REFUSED_CLAIMS_MAX = 4_096;
const NONE_BOUND: readonly Entry[] = [];

interface OwnerPorts {
  readonly random: Random;
  readonly health: ClusterHealth;
  /** This node has just taken over the slot, and other nodes are still sending what it lacks. */
  awaitsEntries(slot: Slot): boolean;
  prioritize(slot: Slot, now: number): void;
}

export class Owner {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #delivery: Delivery;
  readonly #journal: Journal | null;
  readonly #ports: OwnerPorts;
  /**
   * Publishes that wait until this node serves their slot, or that are throttled (`#mustThrottle`). `shares` keeps one
   * sender from filling the queue.
   */
  readonly #queues = new Map<Slot, { readonly requests: EntryRequest[]; readonly shares: QueueShares }>();
  readonly #inFlightShares = new QueueShares(LIMITS.publishesInFlightMax);
  #isPaused = false;
  /** Since when throttled publishes have waited without progress; null if there are none. */
  #throttledSince: number | null = null;
  /** When this node last began to serve a slot, or lost one. */
  #slotsChangedAt = Number.NEGATIVE_INFINITY;
  /** The entries with `while: 'connected'` that were appended since the last `takeBoundValues`. */
  #bound: Entry[] = [];
  /** When each recent claim (a publish with `ifAbsent`) was refused, by `nameOfClaim`. */
  readonly #refusedClaims = new Map<string, number>();

  constructor(store: ChannelStore, copies: Copies, delivery: Delivery, journal: Journal | null, ports: OwnerPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#delivery = delivery;
    this.#journal = journal;
    this.#ports = ports;
  }

  append(request: EntryRequest, now: number): void {
    const channel = this.#store.channel(request.entry.channel);
    // without a table this node owns no slot, so any number will do
    const slot = channel?.slot.number ?? this.#copies.table?.slotOf(request.entry.channel) ?? 0;
    const role = this.#copies.role(slot);
    if (role === ROLE.none) return request.done(SLOT_MOVED);
    const isServing = role === ROLE.serving && !this.#isPaused && this.#ports.health.lease.isValid(now);
    if (isServing && !this.#mustThrottle(request.entry, slot)) return this.#accept(request, channel, slot, now);
    if (isServing) this.#throttledSince ??= now;
    this.#enqueue(request, slot, now);
  }

  /**
   * A job of a `refuse` group waits while too many such jobs are uncommitted. Otherwise a node that is cut off could
   * return with more jobs than fit, and they would push out acknowledged ones. Later jobs of the slot wait behind it.
   */
  #mustThrottle(entry: Entry, slot: Slot): boolean {
    const followsThrottled = this.#throttledSince !== null && this.#queues.has(slot);
    if (!followsThrottled && this.#hasRoomForWork()) return false;
    return !isFromUpkeep(entry) && this.#store.work.hasRefusingGroup(entry.channel);
  }

  #hasRoomForWork(): boolean {
    const bytes = this.#delivery.uncommittedWorkBytes;
    if (bytes === 0 || this.#copies.isAlone) return true;
    return bytes < this.#store.work.uncommittedBytesMax(this.#copies.table!.members.length);
  }

  get canRetryThrottled(): boolean {
    return this.#throttledSince !== null && this.#hasRoomForWork();
  }

  /** Slots take turns, because a slot whose publishes are throttled again goes to the end of `#queues`. */
  retryThrottled(now: number): void {
    this.#throttledSince = null;
    for (const slot of [...this.#queues.keys()]) {
      if (this.#hasRoomForWork()) this.#appendQueued(slot, now);
      else this.#throttledSince = now;
    }
  }

  /** Answers `timeout` to the waiting publishes if no commit has made room for as long as a commit may take. */
  expireThrottled(now: number): void {
    const waitedMs = now - (this.#throttledSince ?? now);
    if (waitedMs > this.#store.options.ackTimeoutMs) this.expireQueued();
  }

  #enqueue(request: EntryRequest, slot: Slot, now: number): void {
    this.#ports.prioritize(slot, now);
    const queue = this.#queues.get(slot) ?? { requests: [], shares: new QueueShares(LIMITS.slotQueueMax) };
    if (!queue.shares.tryAdd(request.entry, queue.requests.length)) return request.done(OVERLOADED);
    queue.requests.push(request);
    this.#queues.set(slot, queue);
  }

  /** Handles the waiting publishes. Call it when this node begins to serve the slot, or loses it. */
  retryQueued(slot: Slot, now: number): void {
    this.#slotsChangedAt = now;
    this.#appendQueued(slot, now);
  }

  #appendQueued(slot: Slot, now: number): void {
    const queue = this.#queues.get(slot)?.requests ?? [];
    this.#queues.delete(slot);
    for (const request of queue) this.append(request, now);
  }

  get queuedSlots(): Iterable<Slot> {
    return this.#queues.keys();
  }

  expireQueued(): void {
    this.#throttledSince = null;
    for (const { requests } of this.#queues.values()) for (const request of requests.splice(0)) request.done(TIMED_OUT);
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  takeBoundValues(): readonly Entry[] {
    return this.#bound.length === 0 ? NONE_BOUND : this.#bound.splice(0);
  }

  /** Queues all publishes until `resume`, while this node checks whether another has written to its slots. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(now: number): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    for (const slot of [...this.#queues.keys()]) this.retryQueued(slot, now);
  }

  #accept(request: EntryRequest, channel: Channel | undefined, slot: Slot, now: number): void {
    if (this.#copies.refusesPublishes) return request.done(TOO_FEW_NODES);
    const { entry } = request;
    const { seq, user, publisher, kind } = entry;
    const producer = seq > 0 ? channel?.producers.find(user, publisher, now) : undefined;
    const known = channel === undefined ? null : this.#store.deduplicator.findPublished(channel, request, producer);
    if (known === 'deleted') return request.done(MESSAGE_DELETED);
    if (known !== null) {
      const verdict = this.#judgeDuplicate(request, channel!, known);
      if (verdict === 'duplicate') {
        const doubt = entry.ifAbsent ? this.#refusalInDoubt(MAY_HAVE_RIVAL, now) : null;
        return doubt === null ? this.#answerDuplicate(request, channel!, known, now) : request.done(doubt);
      }
      if (verdict !== 'store') return request.done(verdict);
    }
    if (known === null && this.#mayBeAbandonedAttempt(request, channel)) return request.done(MAY_BE_ABANDONED);
    const isRepeat = typeof known === 'number' && seq === 0 && this.#hasSameContent(entry, known);
    const mayFollowEnd = kind === 'deletion' || isFromUpkeep(entry) || isRepeat;
    // checked before `seq`, or the messages that follow a refused one would get `order` instead of `ended`
    if (channel?.hasEnded && !mayFollowEnd) return this.#refuse(request, channel, CHANNEL_ENDED);
    if (producer !== undefined && seq > producer.seq + 1) return request.done(OUT_OF_ORDER);
    const refused = seq > 0 && producer === undefined ? this.#refusalOfUnknownProducer(request, slot, now) : null;
    if (refused !== null) return request.done(refused);
    if (isEnd(kind) && entry.channel.startsWith('@')) return request.done(CANNOT_END);
    const refusedByRules = this.#refusalByKeyRules(entry, slot);
    if (refusedByRules === KEY_EXISTS) return this.#refuseClaimAfterCommit(request, channel, now);
    if (refusedByRules !== null) return this.#refuse(request, channel, refusedByRules);
    if (entry.ifAbsent && this.#wasClaimRefused(request)) return request.done(KEY_EXISTS);
    const doubt = entry.ifAbsent ? this.#refusalInDoubt(known === null ? MAY_BE_TAKEN : MAY_HAVE_RIVAL, now) : null;
    if (doubt !== null) return request.done(doubt);
    const refusedByGroup = this.#store.work.mayRefuse ? this.#refusalByGroups(entry, slot) : null;
    if (refusedByGroup !== null) return request.done(refusedByGroup);
    if (!this.#inFlightShares.tryAdd(entry, this.#delivery.inFlight)) return request.done(OVERLOADED);
    channel ??= this.#store.addChannel(entry.channel, this.#store.slot(slot), now);
    this.#appendToLog(request, channel, now);
  }

  /**
   * Whether a publish that seems new would be a duplicate if it had waited through a stall. It is then either an old
   * attempt of a cleared message, which must not be stored, or a new message with the freed id, which must not be
   * acknowledged as a duplicate. A refusal suits both, because only the caller of a new message is still there to retry.
   */
  #mayBeAbandonedAttempt(request: EntryRequest, channel: Channel | undefined): boolean {
    if (!request.followsStall || channel === undefined) return false;
    const firstTriedAt = request.firstTriedAt - this.#ports.health.lease.unnoticedWaitMsMax;
    const backdated = { entry: request.entry, firstTriedAt, done: () => undefined };
    return request.entry.seq === 0 && this.#store.deduplicator.findPublished(channel, backdated, undefined) !== null;
  }

  /** A refusal promises that no attempt was stored. If an earlier one may have been, the answer is `unknown`. */
  #refuse(request: EntryRequest, channel: Channel | undefined, result: AppendResult): void {
    const dependsOnState = !result.ok && dependsOnChannelState(result.code);
    if (!dependsOnState || !this.#mayHaveStoredAttempt(request, channel)) return request.done(result);
    request.done(refusal('unknown', refusedInDoubt(result.code)));
  }

  /** Whether an earlier attempt may be stored on a previous owner, or may have been stored and then cleared. */
  #mayHaveStoredAttempt(request: EntryRequest, channel: Channel | undefined): boolean {
    const { firstTriedAt } = request;
    if (channel !== undefined && this.#store.deduplicator.mayHideEarlierAttempt(channel, request)) return true;
    const wasTriedBeforeEnd = channel?.hasEnded === true && this.#store.stampAt(firstTriedAt) <= channel.endStamp;
    return firstTriedAt < this.#slotsChangedAt && (wasTriedBeforeEnd || this.#copies.failedMembers.length > 0);
  }

  /** Null if this node may grant a claim. While the doubt may pass, `moved` causes retries, as in any failover. */
  #refusalInDoubt(lasting: AppendResult, now: number): AppendResult | null {
    const doubt = this.#ports.health.claimDoubt(now);
    if (doubt === 'none') return null;
    return doubt === 'passing' ? SLOT_MOVED : lasting;
  }

  /** Whether another attempt of this claim was refused. The caller may have seen that, so this one must fail too. */
  #wasClaimRefused({ entry, firstTriedAt }: EntryRequest): boolean {
    // + 1, because the age of a request travels rounded to a millisecond
    return firstTriedAt + 1 < (this.#refusedClaims.get(nameOfClaim(entry)) ?? Number.NEGATIVE_INFINITY);
  }

  /** The answer waits for the commit of the key's value, because until then that value may still lose to a later one. */
  #refuseClaimAfterCommit(request: EntryRequest, channel: Channel | undefined, now: number): void {
    remember(this.#refusedClaims, nameOfClaim(request.entry), now, REFUSED_CLAIMS_MAX);
    const { entries, keys } = this.#store;
    const { stamp } = keys.of(request.entry.channel)!.newestOf(request.entry.key!)!;
    const [address] = channel === undefined ? [] : entries.between(channel, stamp, stamp);
    if (address === undefined || entries.isDelivered(channel!, address)) return request.done(KEY_EXISTS);
    const { entry, firstTriedAt } = request;
    const done = (result: AppendResult): void => request.done(result.ok ? KEY_EXISTS : result);
    // the claim waits for the commit in the same way as a duplicate of that value would
    this.#answerDuplicate({ entry, firstTriedAt, done }, channel!, address, now);
  }

  /** Decides on a message whose number or id the channel has, or had: acknowledge it as a duplicate, store it again, or refuse it. */
  #judgeDuplicate(
    { entry, firstTriedAt }: EntryRequest,
    channel: Channel,
    known: OtherEntry,
  ): 'duplicate' | 'store' | AppendResult {
    const { seq, kind, key, replaces, ifAbsent } = entry;
    const isMatchedById = seq === 0 && kind !== 'deletion';
    // entries that are on their way may clear the channel, or give the key to another publisher; `moved` causes a retry
    if ((isMatchedById || ifAbsent) && this.#ports.awaitsEntries(channel.slot.number)) return SLOT_MOVED;
    // storing a plain message again is safe: history hides it as a duplicate unless a clear arrives in between
    const mayStoreAgain = (kind ?? key ?? replaces) === undefined && known !== 'removed' && !channel.hasEnded;
    if (isMatchedById && this.#mayHaveBeenCleared(channel, known, firstTriedAt)) {
      // if all holders have failed, this node's copy is outdated, and readers may already have seen the clear
      const isFormerHolder = this.#ports.health.hasLostHolders(channel.slot.number);
      // a group would mark the hidden entry as done, which no clearing can undo
      const isJob = this.#store.holds.groupsOf(channel.name).backlogs.length > 0;
      return mayStoreAgain && !isFormerHolder && !isJob ? 'store' : MAY_BE_CLEARED;
    }
    // forgotten nodes have most likely ended, so they are no reason for a refusal
    const isInDoubt = isMatchedById && mayStoreAgain && this.#ports.health.mayHaveForgottenSide(firstTriedAt);
    if (isInDoubt && this.#isFromEarlierCall(known, firstTriedAt)) return 'store';
    const mayBeSplit = isMatchedById && known !== 'removed' && this.#ports.health.mayBeSplitByDeploy(firstTriedAt);
    if (mayBeSplit && this.#isFromEarlierCall(known, firstTriedAt) && this.#mayStoreHidden(entry, channel, known))
      return 'store';
    if (!ifAbsent) return 'duplicate';
    const isRetry = seq > 0 || firstTriedAt < this.#slotsChangedAt;
    if (known === 'removed') return refusalOfRemovedClaim(this.#store, channel, entry, isRetry) ?? 'duplicate';
    return isBeatenClaim(this.#store.entries, this.#store.keys, channel, known) ? KEY_EXISTS : 'duplicate';
  }

  /**
   * Whether unreachable nodes may have cleared the channel after the `known` entry, which would free its id. For
   * example, an app publishes the id `a`, clears the channel, and publishes `a` again. An owner that has missed the
   * clearing would take the new message for a duplicate.
   */
  #mayHaveBeenCleared(channel: Channel, known: OtherEntry, firstTriedAt: number): boolean {
    const { mayLackEntries, mayBeSplit, mayBeSplitting } = this.#ports.health;
    if ((!mayLackEntries && !mayBeSplitting) || this.#ports.health.expectsNoReturn) return false;
    // while this node has been the owner, only the other side of a partition can have cleared the channel unseen
    const mayMissClearing = ({ log }: ChannelPart): boolean => !log.isOwn || mayBeSplit || mayBeSplitting;
    if (known === 'removed') return channel.parts.some(mayMissClearing);
    return this.#isFromEarlierCall(known, firstTriedAt) && mayMissClearing(this.#store.entries.partAt(channel, known));
  }

  /**
   * Whether any kind of entry can be stored as a hidden duplicate of `known`. A retry must not be refused by the rules
   * for keys and edits. It must not follow a newer value of its key either, because a node that never gets `known`
   * would take it for a new write.
   */
  #mayStoreHidden(entry: Entry, channel: Channel, known: number): boolean {
    const { entries, keys } = this.#store;
    if (channel.isCleared(entries.at(known))) return false;
    if (!this.#hasSameContent(entry, known)) return true;
    const { version } = entries.at(known);
    const isReplaced = entry.key !== undefined && keys.of(channel.name)?.newestOf(entry.key)?.version !== version;
    return !isReplaced && this.#refusalByKeyRules(entry, channel.slot.number) === null;
  }

  #hasSameContent(entry: Entry, address: number): boolean {
    const held = this.#store.entries.at(address);
    const { kind, key, replaces, data } = held.toEntry(held.log, entry.channel, '');
    if (kind !== entry.kind || key !== entry.key || replaces !== entry.replaces) return false;
    if (typeof data === 'string' || typeof entry.data === 'string') return data === entry.data;
    return Buffer.compare(data, entry.data) === 0;
  }

  #isFromEarlierCall(address: number, firstTriedAt: number): boolean {
    const { stamp, isErased } = this.#store.entries.at(address);
    return !isErased && stamp < this.#store.stampAt(firstTriedAt);
  }

  /** A new owner first needs all values, to check the rules and to assign a higher version. Until then, `moved` causes retries. */
  #refusalByKeyRules(entry: Entry, slot: Slot): AppendResult | null {
    const { key, replaces, kind } = entry;
    if (kind === 'deletion') return refusalOfDeletion(this.#store, entry);
    if ((key === undefined && replaces === undefined) || isFromUpkeep(entry)) return null;
    if (this.#ports.awaitsEntries(slot)) return SLOT_MOVED;
    return key === undefined ? refusalOfEdit(this.#store, replaces!, entry) : refusalOfKey(this.#store, key, entry);
  }

  /** Refuses the entry if a full group reads its channel. Deletions and the entries of key-upkeep.ts are exempt. */
  #refusalByGroups(entry: Entry, slot: Slot): AppendResult | null {
    if (entry.kind === 'deletion' || isFromUpkeep(entry)) return null;
    const group = this.#store.work.fullGroupOf(entry.channel, (peer) => this.#copies.isHolder(peer, slot));
    if (group === undefined) return null;
    const cause = `the group ${group} is full: its jobs and dead letters take its whole share of --history-memory (in createNode: historyMemory)`;
    return refusal(
      'overloaded',
      `${cause}; try again when its workers have caught up, retry or delete its dead letters, or delete the group`,
    );
  }

  #appendToLog(request: EntryRequest, channel: Channel, now: number): void {
    const slot = this.#store.slot(channel.slot.number);
    if (request.entry.while !== undefined) this.#bound.push(request.entry);
    const log = slot.own !== null && this.#mayAppend(slot, slot.own) ? slot.own : this.#beginLog(slot, now);
    const workBefore = this.#store.work.refusingBytes;
    this.#store.append(log, channel, request.entry, now, request.firstTriedAt);
    const workBytes = Math.round(this.#store.work.refusingBytes - workBefore);
    const address = log.recentAddress(log.end)!;
    this.#journal?.onAppended(address);
    request.onAccepted?.();
    const publish = new WaitingPublish(request, channel, log, this.#store.entries.at(address), now, workBytes);
    this.#delivery.onAppended(publish);
    const forwarder = this.#copies.replicateNewEntry(log, request.ackDelegate?.node, now);
    // only the owner can tell whether a claim has enough copies and no rival
    if (forwarder !== null && !request.entry.ifAbsent && this.#mayDelegate(channel)) forwarder.delegate(publish);
  }

  /**
   * Whether the forwarding node may acknowledge the publish as soon as it stores the entry. Two copies must be enough
   * for the commit, and no entries from other logs may be waiting for delivery.
   */
  #mayDelegate(channel: Channel): boolean {
    // the forwarding node would not wait for an fsync
    if (this.#journal !== null && this.#copies.commitsAwaitSync) return false;
    return this.#copies.requiredHolders === 2 && !channel.isBehind && !channel.hasDuplicates;
  }

  /** False if the log has ended: it is full, or another owner has begun a newer log and this log's entries are all committed. */
  #mayAppend(slot: SlotState, own: SlotLog): boolean {
    return own.end < S_MAX && (!slot.isOwnOutdated || this.#delivery.hasUncommitted(own));
  }

  /** Begins a log to which only this process appends. Its name is partly random, so nodes need not agree on it. */
  #beginLog(slot: SlotState, now: number): SlotLog {
    const { id, generation } = this.#copies.self;
    const time = this.#store.stamps.next(slot, now) / STAMPS_PER_MS;
    const names = slot.logs.map((log) => log.id);
    let name: LogId;
    do name = nextLogName(time, this.#ports.random.name(4), names);
    while (slot.findLog(name) !== undefined);
    const log = this.#store.addLog(name, slot, { node: id, generation }, now, /* isOwn */ true);
    this.#journal?.onLogBegun(log);
    return log;
  }

  /** For a numbered message whose publisher has no producer state (its last `seq`) in the channel. Null accepts the message. */
  #refusalOfUnknownProducer({ entry, firstTriedAt }: EntryRequest, slot: Slot, now: number): AppendResult | null {
    if (entry.seq > 1) {
      const { health } = this.#ports;
      const expectsNoEntries = this.#copies.isAlone || health.hasLostOnlyHolder(slot) || health.hasAllEntries(now);
      // after `order` the publisher tries again: meanwhile its earlier messages may arrive here from another node
      return expectsNoEntries && !this.#ports.awaitsEntries(slot) ? UNKNOWN_PUBLISHER : OUT_OF_ORDER;
    }
    // Message 1 may be a retry whose producer state has expired. Only half of the TTL is relied on, to be safe.
    const { deduplicator, options } = this.#store;
    const knownSince = Math.max(deduplicator.forgottenSeenAt(entry.user), now - options.publisherTtlMs / 2);
    return firstTriedAt < knownSince ? UNKNOWN_PUBLISHER : null;
  }

  #answerDuplicate(request: EntryRequest, channel: Channel, address: OtherEntry, now: number): void {
    if (address === 'removed') {
      // it was committed, or retention would not have removed it
      const position = formatPosition(channel.head());
      request.onAccepted?.();
      return request.done({ ok: true, id: request.entry.id, position, copies: this.#copies.requiredHolders });
    }
    if (!this.#inFlightShares.tryAdd(request.entry, this.#delivery.inFlight)) return request.done(OVERLOADED);
    request.onAccepted?.();
    const { log } = this.#store.entries.partAt(channel, address);
    this.#delivery.onDuplicate(new WaitingPublish(request, channel, log, this.#store.entries.at(address), now), now);
  }
}

/** Whether this node itself hides, restores or removes a value, or settles a dispute (key-upkeep.ts). Only such entries arrive with a version. */
function isFromUpkeep(entry: Entry): boolean {
  return entry.version !== undefined;
}

function nameOfClaim({ channel, user, id, key }: Entry): string {
  return JSON.stringify([channel, user, id, key]);
}
