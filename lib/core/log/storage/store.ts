/**
 * All logs, channels and entries that a node holds. Entries are added and removed only here, so that counts, producers and known
 * ids always match them. An entry is found by its address in memory (segments.ts), and `s` is its number in its log.
 */

import { LIMITS } from '../../../base/limits.js';
import { targetOf } from '../../../wire/entry/deletion.js';
import { placeEntry, roomFor, STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { EntryBytes } from '../../../wire/entry/entry-head.js';
import { EntryReader } from '../../../wire/entry/entry-reader.js';
import type { LogId, NodeId, Slot } from '../../../wire/ids.js';
import type { GapReason } from '../../../wire/messages.js';
import { unpackProgress } from '../../../wire/peer/progress.js';
import type { HeldLog } from '../../../wire/peer/replication.js';
import { assert, Contradiction } from '../../runtime/errors.js';
import { EvictedNames } from '../../runtime/memory/evicted-names.js';
import { NO_USER, UserBytes } from '../../runtime/memory/user-bytes.js';
import { FaultRecord } from '../faults/record.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts } from '../ports.js';
import { accountOf } from './accounts.js';
import { ALL_MESSAGES, ASKED_ELSEWHERE, CHANNEL_BYTES, Channel } from './channel.js';
import type { ChannelPart } from './channel-part.js';
import { ClosedStamps, STAMPS_AHEAD_MS_MAX } from './closed-stamps.js';
import { Deduplicator, type OtherEntry } from './deduplicator.js';
import { Deletions } from './deletions.js';
import { Entries, INDEXED_FROM } from './entries.js';
import { claimedValueOf, isBeatenClaim } from './keys/claims.js';
import { KeyStore } from './keys/key-store.js';
import { keptNameOf } from './keys/keys.js';
import { LateArrivals } from './late-arrivals.js';
import { SlotLog, type Writer } from './log.js';
import { LonePeriod } from './lone-period.js';
import { type KeptLimits, LongestLimits, longerOf } from './longest-limits.js';
import { PRODUCER_BYTES } from './producers.js';
import { Shortfalls } from './shortfalls.js';
import { type SlotPorts, SlotState } from './slot.js';
import { StampClock } from './stamp-clock.js';
import { Holds } from './work/holds.js';
import { WaitingWork } from './work/waiting-work.js';
import { WorkQueues } from './work/work-queues.js';

/** Heap bytes of a deletion, including its share of lists and maps. */
export const DELETION_BYTES = 150;
/** The heap bytes per object that `totalBytes` includes, but that do not count towards `--history-memory`. */
const BYTES_ON_TOP = { slot: 450, log: 450, channel: 200, producer: 110, groupInLog: 90 } as const;
const ADDRESS_BYTES = 12;
/** The average bytes of an id in `KnownIds`. */
const ID_BYTES = 18;
/** Copies of a channel without history still keep this many messages, because the owner may die before it delivers them. */
const MESSAGES_ON_COPIES = 32;
/** A user is heavy if the user's messages take more than this share of the memory for history. */
const HEAVY_USER_SHARE = 1 / 8;
/** Refills stop at this share of the memory for history, so that they cause no further evictions. */
const REFILLED_SHARE_MAX = 0.9;
/** Each of the two filters of `EvictedNames` takes this share of the memory for history, in addition to it. */
const EVICTED_NAMES_SHARE = 1 / 64;
/** An evicted channel is remembered for as long as any channel keeps messages, and at least this long. */
const EVICTED_KEPT_MS_MIN = 3_600_000;

export interface StorePorts
  extends Pick<ChannelsPorts, 'slotOf' | 'timeAt' | 'slices' | 'onLate' | 'runsFirstRelease' | 'claimDoubt'> {
  isServed(slot: Slot): boolean;
  isReadable(channel: string): boolean;
  /** Readers of the channel miss entries that will not come. */
  onGap(channel: Channel, now: number): void;
}

export class ChannelStore {
  readonly options: ChannelsOptions;
  readonly limits: LongestLimits;
  readonly entries = new Entries();
  readonly deduplicator: Deduplicator;
  readonly deletions: Deletions;
  readonly keys: KeyStore;
  readonly holds: Holds;
  readonly work: WaitingWork;
  readonly queues: WorkQueues;
  /** The progress channels that have entries, each with the stamp up to which its next cleaning removes them. */
  readonly progressChannels = new Map<Channel, number>();
  /** The memory of each user's messages (accounts.ts), and of the channels to which only that user has written. */
  readonly userBytes: UserBytes;
  /** The memory that stays when a user's messages are gone: producers, and empty channels to which only that user has written. */
  readonly userOverhead: UserBytes;
  readonly evictedNames: EvictedNames;
  readonly shortfalls = new Shortfalls();
  /** For each slot, the stamp up to which readers of patterns were promised that no entry will follow. */
  readonly closed: ClosedStamps;
  readonly faults = new FaultRecord();
  readonly lone = new LonePeriod();
  readonly stamps: StampClock;
  /** Slots that have received a kept entry from a log that this node does not know, each with the time of the last such entry. */
  readonly withUnknownLogs = new Map<SlotState, number>();
  /** When a slot summary last removed values of a channel. Other nodes may have forgotten that channel, including entries that this node never received. */
  readonly valuesGoneAt = new WeakMap<Channel, number>();
  readonly lateArrivals: LateArrivals;
  readonly #ports: StorePorts;
  /** In the order of their creation. */
  readonly #slots: SlotState[] = [];
  readonly #slotsByNumber: (SlotState | undefined)[];
  readonly #slotPorts: SlotPorts;
  /** Invariant: the numbers of active channels, of packed channels, and of logs in all slots. */
  #channelCount = 0;
  #packedCount = 0;
  #logCount = 0;
  #channelBytes = 0;
  readonly #reader = new EntryReader();
  /** Invariant: the number of entries in all channels, which is also that in all logs. */
  #entryCount = 0;
  #removedCount = 0;
  #addedBytes = 0;
  #evictedUpTo = 0;
  #wasEvictedElsewhere = false;
  #oldestReceivedTime = Number.POSITIVE_INFINITY;
  #overLimit = new Set<Channel>();

  constructor(options: ChannelsOptions, ports: StorePorts) {
    this.options = options;
    this.limits = new LongestLimits(options);
    this.#ports = ports;
    this.#slotsByNumber = new Array(options.slots);
    this.#slotPorts = {
      isServed: ports.isServed,
      limitsOf: (name) => this.limits.of(name),
      onUnpacked: (channel, packedBytes) => this.#onUnpacked(channel, packedBytes),
    };
    this.closed = new ClosedStamps(options.slots);
    this.stamps = new StampClock(this.closed, ports);
    this.userBytes = new UserBytes(options.historyBytesPerNode * HEAVY_USER_SHARE);
    this.userOverhead = new UserBytes(options.historyBytesPerNode * HEAVY_USER_SHARE);
    this.evictedNames = new EvictedNames(options.historyBytesPerNode * EVICTED_NAMES_SHARE, options.slots);
    const entryAt = this.entryAt.bind(this);
    const stampAt = (now: number): number => this.stampAt(now);
    this.deduplicator = new Deduplicator(
      this.entries,
      options.idTtlMs,
      ports.slices,
      entryAt,
      this.userOverhead,
      stampAt,
    );
    this.keys = new KeyStore(options, {
      slices: ports.slices,
      userBytes: this.userBytes,
      isNeededForWork: () => this.work.isRefusingExcessive,
      onPurged: (name) => this.#onPurged(name),
      channel: (name) => this.channel(name),
    });
    // patterns and groups have skipped a hidden duplicate, so for them it arrives only when a clearing shows it
    this.deletions = new Deletions(this.entries, this.deduplicator, this.keys, ports.slices, (channel, address, now) =>
      this.lateArrivals.onReceived(channel, address, this.entries.stampOf(address), now),
    );
    // whatever the clocks say, an entry that follows a group's creation or deletion must have a later stamp
    this.holds = new Holds(({ version, details }) => {
      const stamp = Math.max(version, details?.reportedUpTo ?? 0);
      if (stamp <= stampAt(ports.slices.now + STAMPS_AHEAD_MS_MAX)) this.closed.raiseFloor(stamp);
    });
    this.work = new WaitingWork({
      holds: this.holds,
      memoryBytes: options.historyBytesPerNode,
      fixedBytes: () => this.keys.bytes,
    });
    this.queues = new WorkQueues({
      holds: this.holds,
      entries: this.entries,
      work: this.work,
      logOf: (slot, id) =>
        slot.findLog(id) ?? (slot.forgottenLogs.has(id) ? undefined : this.addLog(id, slot, null, ports.slices.now)),
      onReleased: (channel) => this.updateOverLimit(channel),
    });
    this.lateArrivals = new LateArrivals(this, ports);
  }

  // what is held

  get slots(): readonly SlotState[] {
    return this.#slots;
  }

  /** The channels that are not packed (packed-channel.ts), which includes all that have entries. */
  *activeChannels(): Generator<Channel> {
    for (const slot of this.#slots) yield* slot.iterateChannels();
  }

  /** Yields the active channels, and unpacks and yields those that have had no entry after `since`. */
  *activeAndIdleChannels(since: number): Generator<Channel> {
    for (const slot of this.#slots) {
      yield* slot.iterateChannels();
      if (slot.mayHaveIdle(since)) yield* slot.unpackIdle(since);
    }
  }

  *#allChannels(): Iterable<Channel> {
    for (const slot of this.#slots) {
      yield* slot.iterateChannels();
      yield* slot.copiesOfPacked();
    }
  }

  /** Packed channels come as copies, on which changes have no effect. */
  get channels(): Iterable<Channel> {
    return this.#allChannels();
  }

  *logs(): Iterable<SlotLog> {
    for (const { logs } of this.#slots) yield* logs;
  }

  /** Whether a peer that holds this much of a log has entries that this node has never had. */
  lacks({ slot, logId, heldUpTo }: HeldLog): boolean {
    return heldUpTo > (this.findSlot(slot)?.seenUpTo(logId) ?? 0);
  }

  get sizes() {
    const { bytes } = this;
    const channels = this.#channelCount + this.#packedCount;
    const { producers } = this.deduplicator;
    return { channels, entries: this.#entryCount, producers, removed: this.#removedCount, bytes };
  }

  /** The memory of all channels, without their entries and keys. */
  get channelBytes(): number {
    return this.#channelBytes;
  }

  /** Does not include packed channels. */
  get channelCount(): number {
    return this.#channelCount;
  }

  /**
   * What counts towards the memory for history. Eviction and the number of wanted nodes use this measure. No release
   * may count more for the same content, or a full node would evict messages when it is upgraded. The overhead in
   * `BYTES_ON_TOP`, such as that of slots and logs, is only in `totalBytes`.
   */
  get bytes(): number {
    const { entries, deduplicator, deletions } = this;
    const ofEntries = entries.heldBytes + this.#entryCount * ADDRESS_BYTES + entries.idIndexBytes;
    const ofDeduplicator = deduplicator.producers * PRODUCER_BYTES + deduplicator.heldIds * ID_BYTES;
    const ofChannels = this.#channelBytes + this.keys.bytes;
    return ofEntries + ofDeduplicator + deletions.count * DELETION_BYTES + ofChannels;
  }

  /** The memory that is free for evicted entries to come back. It is negative on a node that is nearly full. */
  get roomBytes(): number {
    if (this.#channelCount > LIMITS.channelsMax * REFILLED_SHARE_MAX) return -1;
    return this.options.historyBytesPerNode * REFILLED_SHARE_MAX - this.bytes;
  }

  /** All memory that history takes, for the metric. */
  get totalBytes(): number {
    const { slot, log, channel, producer, groupInLog } = BYTES_ON_TOP;
    let ofSlots = this.#slots.length * slot + this.#logCount * log;
    for (const { logCount } of this.holds.backlogs) ofSlots += logCount * groupInLog;
    return this.bytes + ofSlots + this.#channelCount * channel + this.deduplicator.producers * producer;
  }

  /** Roughly the bytes of all entries and channels that were ever added. It never falls. */
  get addedBytes(): number {
    return this.#addedBytes;
  }

  /** A node of 1.0.0 does not. */
  readsProgress(peer: NodeId): boolean {
    return this.#ports.runsFirstRelease?.(peer) !== true;
  }

  channel(name: string): Channel | undefined {
    return this.findSlot(this.#ports.slotOf(name))?.findChannel(name);
  }

  log(slot: Slot, id: LogId): SlotLog | undefined {
    return this.findSlot(slot)?.findLog(id);
  }

  findSlot(number: Slot): SlotState | undefined {
    return this.#slotsByNumber[number];
  }

  /** How much is held of each log of these slots. */
  heldOf(slots: readonly Slot[]): HeldLog[] {
    const held = slots.flatMap((slot) => (this.findSlot(slot)?.logs ?? []).map((log) => log.held));
    return held.slice(0, LIMITS.digestItemsMax);
  }

  /** The state of the slot, which is created if there is none. */
  slot(number: Slot): SlotState {
    let slot = this.findSlot(number);
    if (slot === undefined) {
      slot = new SlotState(number, this.#slotPorts);
      this.#slots.push(slot);
      this.#slotsByNumber[number] = slot;
    }
    return slot;
  }

  addChannel(name: string, slot: SlotState, now: number): Channel {
    if (this.#ports.slotOf(name) !== slot.number) {
      throw new Contradiction(`channel ${name} arrived in slot ${slot.number}, but belongs to another`);
    }
    const channel = new Channel(name, slot, this.limits.of(name), now);
    this.#channelCount++;
    this.#channelBytes += CHANNEL_BYTES + name.length;
    slot.addChannel(channel);
    this.#addedBytes += CHANNEL_BYTES;
    return channel;
  }

  addLog(id: LogId, slot: SlotState, writer: Writer | null, now: number, isOwn = false): SlotLog {
    const log = new SlotLog(id, slot, writer, now, isOwn);
    // if this node has forgotten the log, the entries that it removed must not come back
    const forgotten = slot.seenUpTo(id) ?? 0;
    log.skipTo(forgotten);
    log.raiseForgottenUpTo(forgotten);
    slot.addLog(log);
    this.#logCount++;
    if (forgotten > 0) this.queues.onForgotten(slot, log, forgotten);
    return log;
  }

  // adding entries

  stampAt(now: number): number {
    return Math.floor(this.#ports.timeAt(now)) * STAMPS_PER_MS;
  }

  #raiseStamp(slot: SlotState, stamp: number, now: number): void {
    slot.raiseStamp(stamp);
    this.stamps.onStamp(slot, stamp, now);
  }

  /** Appends a publish to a log of this process. `askedAt` is when its publisher first tried it, which matters for a deletion. */
  append(log: SlotLog, channel: Channel, unplaced: EntryBytes, now: number, askedAt = now): void {
    const slot = this.slot(log.slot.number);
    assert(log.isOwn && slot.isServed, 'a process appends only to its own log of a slot that it serves');
    const part = channel.partOf(log);
    const s = log.end + 1;
    const stamp = this.stamps.next(slot, now);
    const segment = this.entries.segmentWithRoom(roomFor(unplaced));
    const start = segment.end;
    const isFirst = channel.isNew && !this.evictedNames.has(slot.number, channel.name);
    const place = { slot: slot.number, log: log.id, s, previous: part.last, stamp, isFirst };
    const end = placeEntry(segment.buffer, start, unplaced, place);
    const address = this.entries.addWritten(segment, end);
    this.#index(channel, part, address, this.#reader.read(segment.buffer, start), now, askedAt);
  }

  /** Adds an entry from a peer or the journal. Returns null if retention is past its stamp, and no group needs it. */
  addReceived(log: SlotLog, bytes: Buffer, start: number, entry: EntryReader, now: number): Channel | null {
    const slot = this.slot(log.slot.number);
    const channel = this.#channelOf(slot, entry, now);
    const part = channel.partOf(log);
    this.#oldestReceivedTime = Math.min(this.#oldestReceivedTime, entry.time);
    if (entry.previous > part.last) this.skipUnseen(channel, part, entry.previous, now);
    const isTrimmed = entry.stamp <= channel.removedStamp || slot.isRemovedBySummary(entry, log.id, channel.name);
    if (!isTrimmed || this.queues.needs(channel, log, entry)) {
      // an old entry may be another attempt of a held message whose producer has expired
      if (channel.producers.hasForgotten && entry.stamp < this.stampAt(now - this.options.publisherTtlMs / 2))
        this.deduplicator.recallProducers(channel, now);
      const address = this.entries.copy(bytes, start, entry.length);
      this.#index(channel, part, address, entry, now, ASKED_ELSEWHERE);
      if (isTrimmed) this.lateArrivals.onMissed(channel, entry.stamp);
      else this.lateArrivals.onReceived(channel, address, entry.stamp, now);
      return channel;
    }
    log.skipTo(entry.s);
    this.skipUnseen(channel, part, entry.s, now);
    this.lateArrivals.onMissed(channel, entry.stamp);
    this.deletions.markJournalStale();
    this.deduplicator.onEntryLate(channel, entry, now);
    const isClearing = entry.isDeletion && targetOf(entry) === ALL_MESSAGES;
    if (isClearing) this.onRemovedClearing(channel, entry.stamp, now);
    else this.addKept(entry, now);
    return null;
  }

  /** The channel was cleared at this stamp, by an entry that another node has removed. 0 if it never was. */
  onRemovedClearing(channel: Channel, stamp: number, now: number): void {
    this.deletions.onRemovedClearing(channel, stamp, now);
    if (stamp > 0) this.queues.onDeletion(channel);
  }

  /**
   * Adds the value of a key, or a deletion, that retention has removed from its channel on another node. If that changes the
   * channel's state, its readers get a gap, which makes them load the state again. If it only erases a value, the
   * gap is deferred, because the deletion should follow (keys/early-erasures.ts).
   */
  addKept(entry: EntryReader, now: number): void {
    // the journal stores the entry with its data, even if this node knows that it is deleted
    if (!this.#tryToKeep(entry, now)) this.deletions.markJournalStale();
  }

  /** Returns whether the entry has become the newest of its key, and is not deleted. */
  #tryToKeep(entry: EntryReader, now: number): boolean {
    const slot = this.slot(entry.slot);
    if (keptNameOf(entry) === undefined || slot.isGoneBySummary(entry)) return false;
    const channel = this.#channelOf(slot, entry, now);
    // the sender has removed all earlier entries; if this node kept one, it could outlive the tombstone that outranks it
    if (!slot.hasSeen(entry)) {
      this.removeUpTo(channel, entry.stamp, now);
      // a node that held both entries at once has taken the later one for a duplicate, and so may have another value for its key
      const other = this.deduplicator.findWithSameId(channel, entry);
      if (other !== undefined) this.#disputeOther(channel, other, /* isNewDisputed */ true, now);
    }
    // the key's next value must get a higher version than this one
    this.#raiseStamp(slot, entry.stamp, now);
    if (slot.seenUpTo(entry.log) === undefined) this.withUnknownLogs.set(slot, now);
    this.#addedBytes += entry.length;
    this.#oldestReceivedTime = Math.min(this.#oldestReceivedTime, entry.time);
    if (channel.isCleared(entry)) return false;
    const valuesBefore = this.keys.count;
    const isDeleted = this.deletions.isDeleted(channel, entry);
    const previous = this.keys.of(channel.name)?.newestOf(keptNameOf(entry)!);
    const isSameVersion = previous?.version === entry.version;
    // a peer may still have a tombstone that has expired here
    const repeatsRemoval = entry.isNull && !previous?.length && entry.s <= (slot.seenUpTo(entry.log) ?? 0);
    const isNewValue = this.keys.addKeptEntry(entry, isDeleted, now);
    if (entry.isDeletion) this.deletions.eraseNamed(channel, targetOf(entry)!);
    const { earlyErasures } = this.deletions;
    const isMissedDeletion = entry.isDeletion && earlyErasures.onDeletion(channel.name, targetOf(entry)!, entry.stamp);
    const hasChanged = (isNewValue && !repeatsRemoval) || isMissedDeletion || this.keys.count < valuesBefore;
    const precedesDeletion = isNewValue && isSameVersion && !isDeleted;
    if (precedesDeletion) earlyErasures.add(entry, channel.slot.isServed, now);
    else if (hasChanged && channel.slot.isServed) this.#ports.onGap(channel, now);
    return isNewValue && !isDeleted;
  }

  /** Whether a kept value from a peer is redundant: this node has received it before, and either still holds it in its channel or knows it is gone. */
  isRedundantValue(value: EntryReader): boolean {
    if (value.isNull || value.isDeletion) return false;
    const isKept = this.keys.of(value.channel)?.kept.has(value.tagged!.key!) ?? false;
    return !isKept && (this.findSlot(value.slot)?.hasSeen(value) ?? false);
  }

  /** Whether an entry that another node has kept is still in its channel here, and will be kept alike when it is removed. */
  holdsInChannel(kept: EntryReader): boolean {
    const log = this.log(kept.slot, kept.log);
    const channel = log && this.findSlot(kept.slot)!.findChannel(kept.channel);
    const address = channel && this.entries.addressOf(channel, log!, kept.s);
    if (address === undefined) return false;
    const { isDuplicate, isErased } = this.entries.at(address);
    return !isDuplicate && isErased === kept.isErased;
  }

  /** The time of the oldest entry or value that has arrived since the last call; infinity if none has. */
  takeOldestReceivedTime(): number {
    const time = this.#oldestReceivedTime;
    this.#oldestReceivedTime = Number.POSITIVE_INFINITY;
    return time;
  }

  /** The channel's entries up to `s` in this log will not come, because retention removed them on the other nodes. */
  skipUnseen(channel: Channel, part: ChannelPart, s: number, now: number): void {
    part.skipTo(s);
    if (channel.setDelivered(part, s) && channel.slot.isServed) this.#ports.onGap(channel, now);
  }

  #index(channel: Channel, part: ChannelPart, address: number, entry: EntryReader, now: number, askedAt: number): void {
    const { log } = part;
    const { s, stamp, length } = entry;
    const { hasGroups } = this.holds;
    if (hasGroups) this.queues.of(channel);
    log.append(s, stamp, address);
    const other = this.deduplicator.add(channel, entry, log, now);
    this.#chargeUser(channel, entry);
    if (entry.isChunk && !channel.isStream)
      channel.setLimits(longerOf(channel.limits, this.limits.of(channel.name, /* isStream */ true)));
    channel.insert(address, part, entry, this.entries, now);
    if (entry.isEnd && !this.#isHiddenByOtherKind(stamp, other)) channel.onEnd(entry);
    const slot = this.slot(entry.slot);
    this.#raiseStamp(slot, stamp, now);
    this.closed.onStored(stamp);
    this.#entryCount++;
    this.#addedBytes += length;
    if (other !== null) this.deduplicator.hideDuplicate(channel, address, stamp, other);
    const isDisputed = this.#isDisputed(log, other);
    if (entry.hasTags && !channel.isCleared(entry)) {
      const isRival = isDisputed && entry.tagged!.ifAbsent && claimedValueOf(this, channel.name, entry.tagged!.key!);
      this.keys.onAdded(this.entries.at(address), isDisputed, now, Boolean(isRival));
    }
    if (typeof other === 'number') this.#disputeOther(channel, other, isDisputed, now);
    if (hasGroups) this.queues.onAdded(channel, address, log);
    // a channel that exceeds its limit only until the end of this turn is not worth an index of ids
    const isLong = channel.length >= INDEXED_FROM && !this.isOverLimit(channel);
    // history looks for the edits of each message that it lists
    if (channel.ids !== null || channel.hasEdits || isLong) this.entries.indexIds(channel, address);
    // A deletion that retention has removed may still cover a republished value, which keeps its older `valueStamp`. It
    // may also cover an old entry, because a tombstone outlasts the `removedStamp` of a channel that is forgotten.
    const mayHaveTombstone =
      (entry.hasTags && entry.valueStamp < stamp) ||
      (stamp < slot.lastStamp && this.keys.of(channel.name) !== undefined);
    if (entry.isDeletion || channel.hasDeletions || mayHaveTombstone)
      this.deletions.onEntry(channel, address, askedAt, now);
    if (entry.isDeletion) this.queues.onDeletion(channel);
    if (channel.isProgress) this.#onProgress(channel, slot, entry);
    this.updateOverLimit(channel);
  }

  #onProgress(channel: Channel, slot: SlotState, { buffer, start, length, dataAt }: EntryReader): void {
    if (!this.progressChannels.has(channel)) this.progressChannels.set(channel, 0);
    this.queues.onProgress(slot, unpackProgress(buffer.subarray(dataAt, start + length)));
  }

  /**
   * A channel to which only one user has written counts as that user's memory: in `userBytes` while it has entries, and
   * in `userOverhead` while it is empty. This moves its bytes between these accounts; null stands for neither.
   */
  #chargeChannel({ soleUser, name }: Channel, from: UserBytes | null, to: UserBytes | null): void {
    from?.addTo(soleUser, -CHANNEL_BYTES - name.length);
    to?.addTo(soleUser, CHANNEL_BYTES + name.length);
  }

  /** Call it before the entry is inserted. */
  #chargeUser(channel: Channel, entry: EntryReader): void {
    const { userBytes } = this;
    const user = userBytes.keyOf(accountOf(entry.user, channel.name));
    userBytes.addTo(user, entry.length);
    const isFirstEntry = channel.lastStamp === 0;
    if (isFirstEntry) {
      channel.setSoleUser(user);
      return this.#chargeChannel(channel, null, userBytes);
    }
    if (channel.length === 0) this.#chargeChannel(channel, this.userOverhead, userBytes);
    if (channel.soleUser === user || channel.soleUser === NO_USER) return;
    this.#chargeChannel(channel, userBytes, null);
    channel.setSoleUser(NO_USER);
  }

  /** Whether an end has the id of an earlier entry that is not an end. Readers do not get it, so the channel stays open. */
  #isHiddenByOtherKind(stamp: number, other: OtherEntry | null): boolean {
    return typeof other === 'number' && this.entries.stampOf(other) < stamp && !this.entries.at(other).isEnd;
  }

  /** Whether readers may have got either entry of a message that is stored twice. If both are in one log, its owner has delivered only one. */
  #isDisputed(log: SlotLog, other: OtherEntry | null): boolean {
    if (other === null || log.isOwn) return false;
    return other === 'removed' || !this.entries.at(other).isOfLog(log.id);
  }

  /**
   * Opens a dispute (keys/key-store.ts) for the entry that was already held when its message was stored again. It needs
   * its own, because the two entries may set different keys if an app has given two messages one id.
   */
  #disputeOther(channel: Channel, address: number, isNewDisputed: boolean, now: number): void {
    const entry = this.entries.at(address);
    if (!entry.hasTags || channel.isCleared(entry)) return;
    if (entry.isDuplicate || isNewDisputed) this.keys.onAdded(entry, /* isDisputed */ true, now);
  }

  /** The entry as readers and copies may see it; valid until the next entry is read. */
  entryAt(channel: Channel, address: number): EntryReader {
    this.deletions.eraseIfCleared(channel, address);
    return this.entries.at(address);
  }

  channelAt(address: number): Channel {
    const entry = this.entries.at(address);
    return this.#channelOf(this.slot(entry.slot), entry, /* now, unused because the channel exists */ 0);
  }

  #channelOf(slot: SlotState, entry: EntryReader, now: number): Channel {
    const last = slot.lastChannel;
    if (last !== null && entry.isOfChannel(last.name)) return last;
    const name = entry.channel;
    return slot.findChannel(name) ?? this.addChannel(name, slot, now);
  }

  // removing entries

  /** False if even the oldest entry is too young for the shortest age limit. It visits no channel. */
  mayHoldExpired(now: number): boolean {
    return this.entries.oldestStamp < (this.#ports.timeAt(now) - this.limits.shortestKeptMs) * STAMPS_PER_MS;
  }

  /** Whether the channel's oldest entry has to go because of the limits for number and bytes. */
  isOverLimit(channel: Channel, limits = channel.limits): boolean {
    return (this.#exceeds(channel, limits) || this.#holdsRemoved(channel)) && !this.queues.sparesFirst(channel, 'size');
  }

  /** Whether the oldest entry has only stayed for a group, although other nodes have trimmed the channel past it. */
  #holdsRemoved(channel: Channel): boolean {
    const mayHold = channel.groups?.backlogs.length && channel.removedStamp > 0 && channel.length > 0;
    return Boolean(mayHold) && this.entries.stampOf(channel.at(0)!) <= channel.removedStamp;
  }

  #exceeds(channel: Channel, limits: KeptLimits): boolean {
    const { slot } = channel;
    const messages = limits.messages === 0 && !slot.isServed ? MESSAGES_ON_COPIES : limits.messages;
    // with a history of 1, the end of a channel must not push out its last value
    const room = messages > 0 && channel.endsWithoutContent ? messages + 1 : messages;
    if (channel.bytes > limits.bytes) return true;
    if (channel.messages <= room) return false;
    // the removals of keys that follow the end of a channel must not push that end out
    const beginsWithEnd = channel.hasEnded && this.entries.stampOf(channel.at(0)!) === channel.endStamp;
    return room === 0 || !beginsWithEnd;
  }

  /** Call it when the channel has grown, or may keep less than before. */
  updateOverLimit(channel: Channel): void {
    if (this.isOverLimit(channel)) this.#overLimit.add(channel);
    else if (this.#overLimit.size > 0) {
      this.#overLimit.delete(channel);
      // a new set is cheaper for the garbage collector than an old one that is reused: see runtime/memory/numbered-list.ts
      if (this.#overLimit.size === 0) this.#overLimit = new Set();
    }
  }

  get channelsOverLimit(): ReadonlySet<Channel> {
    return this.#overLimit;
  }

  /** The node that serves the channel keeps what it has not delivered, because readers and publishers wait for it. */
  mayRemoveFirst(channel: Channel): boolean {
    const first = channel.at(0);
    return first !== undefined && (!channel.slot.isServed || this.entries.isDelivered(channel, first));
  }

  /**
   * Removes the oldest entry of a slot that other nodes go on holding. The id of an open job is freed, or a later owner
   * would take the job for the retry of one that is done.
   */
  discardFirst(channel: Channel, now: number, freesId = false): void {
    const isOpen = this.holds.hasGroups && this.queues.of(channel).some(({ index }) => index === 0);
    this.removeFirst(channel, 'size', now, freesId || isOpen);
  }

  /** Removes the oldest entry of the channel. Unless `freesId`, its id normally stays taken for a while. Any cause but age has the reason `size`. */
  removeFirst(channel: Channel, reason: GapReason, now: number, freesId = false): void {
    const address = channel.at(0)!;
    if (this.holds.hasGroups) this.queues.onRemoving(channel, reason);
    if (channel.hasDeletions || channel.clearedStamp > 0) this.deletions.onRemoving(channel, address);
    const part = this.entries.partAt(channel, address);
    const isIdFree = freesId || isBeatenClaim(this.entries, this.keys, channel, address);
    const entry = this.entries.at(address);
    const idIfTaken = reason === 'size' ? 'pass on' : 'remember';
    const idFate = isIdFree || this.#hasIdExpired(channel, entry, now) ? 'free' : idIfTaken;
    this.deduplicator.onEntryRemoved(channel, entry, idFate, now);
    const hasWon = entry.tagged?.ifAbsent && !isIdFree && this.#knowsRivalClaims(channel, now);
    if (hasWon) this.deduplicator.onWinnerRemoved(channel, entry, idFate);
    this.userBytes.add(accountOf(entry.user, channel.name), -entry.length);
    if ((entry.hasTags || entry.isDeletion) && !channel.isCleared(entry)) this.keys.onRemoved(entry);
    const wasStream = channel.isStream;
    channel.removeFirst(part, entry, reason);
    if (channel.length === 0) this.#chargeChannel(channel, this.userBytes, this.userOverhead);
    this.entries.trimIds(channel);
    part.log.onEntryRemoved(now);
    this.entries.remove(address);
    assert(this.#entryCount > 0, 'the store holds the entry that is removed from it');
    this.#entryCount--;
    this.#removedCount++;
    if (wasStream && !channel.isStream) {
      channel.setLimits(this.limits.of(channel.name));
      this.updateOverLimit(channel);
    }
  }

  /** Only an owner that has all earlier entries, and misses no node that may grant claims, sees every rival (keys/claims.ts). */
  #knowsRivalClaims(channel: Channel, now: number): boolean {
    return this.#ports.isReadable(channel.name) && (this.#ports.claimDoubt?.(now) ?? 'none') === 'none';
  }

  /**
   * Whether the id could already be free if the entry had been removed on time. A node that was stopped or suspended
   * removes entries late. A group may keep them beyond their age limit, so their age then proves nothing.
   */
  #hasIdExpired(channel: Channel, entry: EntryReader, now: number): boolean {
    if (!entry.hasExplicitId) return false;
    const isOld = entry.stamp < this.stampAt(now - this.options.idTtlMs) - channel.limits.keptMs * STAMPS_PER_MS;
    return isOld && !this.holds.areIncomplete && this.holds.readersOf(channel.name).length === 0;
  }

  /**
   * Removes the entries up to this stamp, because entries that this node has missed may have deleted them. It stops at
   * the first that a group needs, which the other nodes may never have had.
   */
  removeUpTo(channel: Channel, stamp: number, now: number): void {
    let hadUndelivered = false;
    while (channel.length > 0 && this.entries.stampOf(channel.at(0)!) <= stamp) {
      if (this.queues.keptFrom(channel) <= this.entries.stampOf(channel.at(0)!)) break;
      hadUndelivered ||= !this.mayRemoveFirst(channel);
      const first = this.entries.at(channel.at(0)!);
      const hasIdExpired = first.stamp < this.stampAt(now - this.options.idTtlMs);
      // one of the missed entries may have beaten an `ifAbsent`; if the `ifAbsent` has won, the peer sends its id
      this.removeFirst(channel, 'size', now, hasIdExpired || first.tagged?.ifAbsent);
      this.deletions.markJournalStale();
    }
    channel.raiseRemovedStamp(stamp);
    this.#raiseStamp(this.slot(channel.slot.number), stamp, now);
    if (hadUndelivered) this.#ports.onGap(channel, now);
  }

  /** A slot summary has removed values of the channel. Readers get a gap, and so load the state again. */
  onValuesGone(name: string, now: number): void {
    const slot = this.slot(this.#ports.slotOf(name));
    this.deletions.markJournalStale();
    const channel = this.channel(name) ?? (slot.isServed ? this.addChannel(name, slot, now) : undefined);
    if (channel === undefined) return;
    this.valuesGoneAt.set(channel, now);
    if (slot.isServed) this.#ports.onGap(channel, now);
  }

  /** Gives the readers of a served channel a gap. */
  addGap(name: string, now: number): void {
    this.#ports.onGap(this.channel(name) ?? this.addChannel(name, this.slot(this.#ports.slotOf(name)), now), now);
  }

  // forgetting

  /** A tombstone of the channel was forgotten, so a copy that has missed entries of the channel now needs a slot summary. */
  #onPurged(name: string): void {
    for (const { log, last } of this.channel(name)?.parts ?? []) log.raisePurgedUpTo(last);
  }

  /** Forgets an empty channel. Its logs remember up to which number they had entries of it. */
  forgetChannel(channel: Channel): void {
    this.#removeChannel(channel);
    if (this.holds.hasGroups) this.faults.raise({ kind: 'evicted' }, this.#evictedUpTo);
  }

  #removeChannel(channel: Channel): void {
    assert(channel.length === 0, 'only an empty channel is forgotten');
    this.progressChannels.delete(channel);
    // a progress channel has no readers, which could need a gap
    if (channel.isProgress) return this.#deactivate(channel);
    for (const { log, last } of channel.parts) log.raiseForgottenUpTo(last);
    if (this.evictedNames.has(channel.slot.number, channel.name))
      this.#evictedUpTo = Math.max(this.#evictedUpTo, channel.removedStamp);
    this.deduplicator.onChannelForgotten(channel);
    this.#deactivate(channel);
  }

  /** Replaces the channel by a short string, if that loses nothing. The next look-up creates another object for it. */
  tryToPack(channel: Channel): void {
    const { name, slot, remains } = channel;
    if (remains === null || this.valuesGoneAt.has(channel) || this.keys.of(name) !== undefined) return;
    this.#deactivate(channel);
    this.#packedCount++;
    this.#channelBytes += this.slot(slot.number).addPacked(name, remains);
  }

  #onUnpacked(channel: Channel, packedBytes: number): void {
    this.#packedCount--;
    this.#channelCount++;
    this.#channelBytes += CHANNEL_BYTES + channel.name.length - packedBytes;
    this.#chargeChannel(channel, null, this.userOverhead);
  }

  #deactivate(channel: Channel): void {
    this.#channelCount--;
    this.#chargeChannel(channel, this.userOverhead, null);
    this.#channelBytes -= CHANNEL_BYTES + channel.name.length;
    this.slot(channel.slot.number).removeChannel(channel);
    this.#overLimit.delete(channel);
  }

  /** Adds the names that another node, or an earlier process, has evicted from the slot. */
  onEvictedElsewhere(slot: Slot, names: Uint8Array): void {
    this.evictedNames.merge(slot, names);
    this.#wasEvictedElsewhere = true;
  }

  /**
   * Channels with entries up to this stamp may have been evicted. Other nodes evict oldest first, so whatever they
   * evicted is older than everything they sent to this node. The note `evicted` covers the exceptions for groups, and
   * the shortfalls those for slots that came from different nodes.
   */
  get evictedUpTo(): number {
    if (!this.#wasEvictedElsewhere) return this.#evictedUpTo;
    let beforeOldest = this.closed.floor;
    for (const { firstStamp } of this.logs()) beforeOldest = Math.min(beforeOldest, firstStamp - 1);
    const noted = this.faults.stampOf({ kind: 'evicted' });
    return Math.max(this.#evictedUpTo, beforeOldest, noted, this.shortfalls.forgottenStamp);
  }

  /** Removes an empty channel early. Its name is remembered, so that it does not look new if it is used again. */
  evictChannel(channel: Channel): void {
    if (!channel.isProgress) this.evictedNames.add(channel.slot.number, channel.name);
    this.forgetChannel(channel);
  }

  /** Removes a slot that other nodes hold, as if this node had never had it. To avoid a long turn, remove its entries in slices first. */
  discardSlot(slot: SlotState, now: number): void {
    this.#emptySlot(slot, now, { freesIds: false });
    this.closed.forget(slot.number);
  }

  /** Empties the slot, and lets `fill` add a fuller copy of it. The entries come back, so they do not count as removed. */
  replaceSlot(slot: SlotState, now: number, fill: () => void): void {
    assert(!slot.isServed, 'a slot is not replaced while it has readers');
    const [removedCount, evictedUpTo] = [this.#removedCount, this.#evictedUpTo];
    this.#emptySlot(slot, now, { freesIds: true });
    [this.#removedCount, this.#evictedUpTo] = [removedCount, evictedUpTo];
    this.lateArrivals.ignoreDuring(fill);
  }

  #emptySlot(slot: SlotState, now: number, { freesIds }: { readonly freesIds: boolean }): void {
    for (const channel of [...slot.activeChannels, ...slot.unpackIdle(Number.POSITIVE_INFINITY)]) {
      while (channel.length > 0) this.discardFirst(channel, now, freesIds);
      this.#removeChannel(channel);
    }
    for (const log of slot.logs) this.queues.forgetLog(log);
    this.keys.forgetSlot(slot.number);
    this.#logCount -= slot.logs.length;
    slot.reset();
    this.shortfalls.remove(slot.number);
    this.deletions.markJournalStale();
  }

  forgetLog(log: SlotLog): void {
    const slot = this.slot(log.slot.number);
    assert(log.count === 0, 'only an empty log is forgotten');
    slot.removeLog(log);
    this.queues.forgetLog(log);
    this.#logCount--;
    // without a `lastStamp`, all entries are at least older than the time when the log became empty; 0 would mean "not forgotten"
    const stamp = log.lastStamp || Math.max(1, this.stampAt(log.emptySince));
    if (log.end > 0) slot.onForgotten(log.id, log.end, stamp);
  }

  sweep(now: number): void {
    this.deduplicator.sweep(now);
    const keptMs = Math.max(EVICTED_KEPT_MS_MIN, this.limits.longestAgeMs);
    this.evictedNames.setPeriod(Math.floor(this.#ports.timeAt(now) / keptMs));
  }

  /** Frees the memory of removed entries, which moves others to new addresses. Yields after each moved entry. */
  cleanSegment(): Iterable<void> {
    return this.entries.clean((from, to) => {
      const channel = this.channelAt(to);
      this.entries.partAt(channel, to).log.setAddress(this.entries.sOf(to), to);
      channel.replaceAddress(from, to, this.entries.indexOfStamp(channel, this.entries.stampOf(to)));
    });
  }
}
