/**
 * All logs, channels and entries that a node holds. Entries are added and removed only here, so that counts, producers and known
 * ids always match them.
 */
import type { GapReason } from '../../wire/client.js';
import { type Entry, idToDelete } from '../../wire/entry.js';
import { placeEntry, roomFor, STAMPS_PER_MS } from '../../wire/entry-bytes.js';
import type { EntryBytes } from '../../wire/entry-head.js';
import { EntryReader } from '../../wire/entry-reader.js';
import type { LogId, Slot } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import type { HeldLog } from '../../wire/replication.js';
import { Contradiction, InvariantBroken } from '../errors.js';
import { EvictedNames } from '../memory/evicted-names.js';
import { UserBytes } from '../memory/user-bytes.js';
import { Channel } from './channel.js';
import type { ChannelPart } from './channel-part.js';
import { Deduplicator } from './deduplicator.js';
import { Deletions } from './deletions.js';
import { Entries } from './entries.js';
import { KeyStore } from './key-store.js';
import { type Keys, keptNameOf, type Newest } from './keys.js';
import { SlotLog, type Writer } from './log.js';
import { type ChannelsOptions, ruleOf } from './options.js';
import type { ChannelsPorts } from './ports.js';
import { SlotState } from './slot.js';

/** Heap bytes of a channel, a producer, a deletion and an entry's address, with their places in lists and maps, at 1 message per channel. */
const CHANNEL_BYTES = 420;
const PRODUCER_BYTES = 90;
const DELETION_BYTES = 150;
const ADDRESS_BYTES = 12;
/** The average of an id in `KnownIds`. */
const ID_BYTES = 18;
/** A map is rebuilt from time to time as its keys change, which takes a quarter of a second with half a million channels. */
const CHANNEL_MAPS = 128;
/** Copies of a channel without history still keep this many messages, because the owner may die before it delivers them. */
const MESSAGES_ON_COPIES = 32;
/** A user is heavy if the user's messages take more than this share of the memory for history. */
const HEAVY_USER_SHARE = 1 / 8;
/** Each of the two filters of `EvictedNames` takes this share of the memory for history, in addition to it. */
const EVICTED_NAMES_SHARE = 1 / 64;
/** An evicted channel is remembered for as long as any channel keeps messages, and at least this long. */
const EVICTED_KEPT_MS_MIN = 3_600_000;

export interface StorePorts extends Pick<ChannelsPorts, 'slotOf' | 'timeAt' | 'slices'> {
  isServed(slot: Slot): boolean;
  /** Readers of the channel miss entries that will not come. */
  onGap(channel: Channel, now: number): void;
}

export class ChannelStore {
  readonly options: ChannelsOptions;
  readonly entries = new Entries();
  readonly deduplicator: Deduplicator;
  readonly deletions: Deletions;
  readonly keys: KeyStore;
  readonly userBytes: UserBytes;
  readonly evictedNames: EvictedNames;
  /** Slots that have got a kept entry of a log which they did not know, and when they got the last. */
  readonly withUnknownLogs = new Map<SlotState, number>();
  readonly #ports: StorePorts;
  /** In the order in which they were created, and by number. */
  readonly #slots: SlotState[] = [];
  readonly #slotsByNumber: (SlotState | undefined)[];
  /** By name, in up to `CHANNEL_MAPS` maps. */
  readonly #channels: (Map<string, Channel> | undefined)[] = [];
  #channelCount = 0;
  #channelBytes = 0;
  readonly #reader = new EntryReader();
  #count = 0;
  #removed = 0;
  #addedBytes = 0;
  #oldestReceivedTime = Number.POSITIVE_INFINITY;
  #overLimit = new Set<Channel>();

  constructor(options: ChannelsOptions, ports: StorePorts) {
    this.options = options;
    this.#ports = ports;
    this.#slotsByNumber = new Array(options.slots);
    this.userBytes = new UserBytes(options.historyBytesPerNode * HEAVY_USER_SHARE);
    this.evictedNames = new EvictedNames(options.historyBytesPerNode * EVICTED_NAMES_SHARE, options.slots);
    this.deduplicator = new Deduplicator(this.entries, options.idTtlMs, ports.slices, this.entryAt.bind(this));
    this.keys = new KeyStore(options, { slices: ports.slices, onPurged: (name) => this.#onPurged(name) });
    this.deletions = new Deletions(this.entries, this.deduplicator, this.keys, ports.slices);
  }

  // what is held

  get slots(): readonly SlotState[] {
    return this.#slots;
  }

  *#allChannels(): Iterable<Channel> {
    for (const map of this.#channels) if (map !== undefined) yield* map.values();
  }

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
    const { channelCount: channels, bytes } = this;
    return { channels, entries: this.#count, producers: this.deduplicator.producers, removed: this.#removed, bytes };
  }

  get channelCount(): number {
    return this.#channelCount;
  }

  /** The memory that history takes. Eviction, the metric and the number of wanted nodes all use this measure. */
  get bytes(): number {
    const { entries, deduplicator, deletions } = this;
    const ofEntries = entries.heldBytes + this.#count * ADDRESS_BYTES + entries.idIndexBytes;
    const ofDuplicates = deduplicator.producers * PRODUCER_BYTES + deduplicator.heldIds * ID_BYTES;
    const ofChannels = this.#channelBytes + this.keys.bytes;
    return ofEntries + ofDuplicates + deletions.count * DELETION_BYTES + ofChannels;
  }

  /** Roughly how much memory all entries and channels have taken that were ever added. */
  get addedBytes(): number {
    return this.#addedBytes;
  }

  channel(name: string): Channel | undefined {
    const number = this.#ports.slotOf(name);
    const slot = this.findSlot(number);
    if (slot?.lastChannel?.name === name) return slot.lastChannel;
    const channel = this.#channels[number % CHANNEL_MAPS]?.get(name);
    if (channel !== undefined) slot!.setLastChannel(channel);
    return channel;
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
      slot = new SlotState(number, this.#ports.isServed);
      this.#slots.push(slot);
      this.#slotsByNumber[number] = slot;
    }
    return slot;
  }

  addChannel(name: string, slot: SlotState, now: number): Channel {
    if (this.#ports.slotOf(name) !== slot.number) {
      throw new Contradiction(`channel ${name} arrived in slot ${slot.number}, but belongs to another`);
    }
    const channel = new Channel(name, slot, ruleOf(this.options, name).history, now);
    this.#channels[slot.number % CHANNEL_MAPS] ??= new Map();
    this.#channels[slot.number % CHANNEL_MAPS]!.set(name, channel);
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
    return log;
  }

  // adding entries

  stampAt(now: number): number {
    return Math.floor(this.#ports.timeAt(now)) * STAMPS_PER_MS;
  }

  nextStamp(slot: SlotState, now: number): number {
    return Math.max(this.stampAt(now), slot.lastStamp + 1);
  }

  /** Appends a publish to a log of this process. `askedAt`: see `Deletion`. */
  append(log: SlotLog, channel: Channel, unplaced: EntryBytes, now: number, askedAt = now): void {
    const slot = this.slot(log.slot.number);
    if (!log.isOwn || !slot.isServed) throw new InvariantBroken(`log ${log.id} does not belong to this process`);
    const part = channel.partOf(log);
    const s = log.end + 1;
    const stamp = this.nextStamp(slot, now);
    const segment = this.entries.segmentWithRoom(roomFor(unplaced));
    const start = segment.end;
    const isFirst = channel.isNew && !this.evictedNames.has(slot.number, channel.name);
    const place = { slot: slot.number, log: log.id, s, previous: part.last, stamp, isFirst };
    const end = placeEntry(segment.buffer, start, unplaced, place);
    const address = this.entries.addWritten(segment, end);
    this.#index(channel, part, address, this.#reader.read(segment.buffer, start), now, askedAt);
  }

  /** Adds an entry from a peer or the journal. Returns null if it comes too late: retention removed all up to its stamp. */
  addReceived(log: SlotLog, bytes: Buffer, start: number, entry: EntryReader, now: number): Channel | null {
    const channel = this.#channelOf(this.slot(log.slot.number), entry, now);
    const part = channel.partOf(log);
    this.#oldestReceivedTime = Math.min(this.#oldestReceivedTime, entry.time);
    if (entry.previous > part.last) this.skipUnseen(channel, part, entry.previous, now);
    const slot = this.slot(log.slot.number);
    if (entry.stamp > channel.removedStamp && !slot.hasCensusThat((census) => census.isRemoved(entry))) {
      const address = this.entries.copy(bytes, start, entry.length);
      this.#index(channel, part, address, entry, now, Number.NEGATIVE_INFINITY);
      return channel;
    }
    log.skipTo(entry.s);
    this.skipUnseen(channel, part, entry.s, now);
    this.deletions.onDiscarded();
    this.deduplicator.onEntryLate(channel, entry, now);
    if (entry.isDeletion && idToDelete(entry) === null) this.deletions.onRemovedClearing(channel, entry.stamp, now);
    else this.addKept(entry, now);
    return null;
  }

  /** Adds the value of a key, or a deletion, that is in no log any more. If it changes the state, readers get a gap, and so load that again. */
  addKept(entry: EntryReader, now: number): void {
    const slot = this.slot(entry.slot);
    if (keptNameOf(entry) === undefined || slot.hasCensusThat((census) => census.isGone(entry))) return;
    const channel = this.#channelOf(slot, entry, now);
    // its sender has removed all before it, which this node must do before it can forget a tombstone again
    if (!slot.hasSeen(entry)) this.removeUpTo(channel, entry.stamp, now);
    // or the next value could get a lower version than this one
    slot.raiseStamp(entry.stamp);
    if (slot.seenUpTo(entry.log) === undefined) this.withUnknownLogs.set(slot, now);
    this.#addedBytes += entry.length;
    this.#oldestReceivedTime = Math.min(this.#oldestReceivedTime, entry.time);
    if (channel.isCleared(entry)) return;
    const valuesBefore = this.keys.count;
    const isNewValue = this.keys.onOlder(entry, this.deletions.isDeletedById(channel, entry), now);
    if (entry.isDeletion) this.deletions.eraseNamed(channel, idToDelete(entry)!);
    const hasChanged = isNewValue || this.keys.count < valuesBefore;
    if (hasChanged && channel.slot.isServed) this.#ports.onGap(channel, now);
  }

  /** Whether this node has had a value that a peer keeps, and keeps none for its key: it is still in its channel, or is gone. */
  hasHad(value: EntryReader): boolean {
    if (value.isNull || value.isDeletion) return false;
    const isKept = this.keys.of(value.channel)?.kept.has(value.tagged!.key!) ?? false;
    return !isKept && (this.findSlot(value.slot)?.hasSeen(value) ?? false);
  }

  /** When the oldest of the entries and values that were received since the last call was published; infinity if none was. */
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
    log.append(s, stamp, address);
    const known = this.deduplicator.add(channel, entry, log, now);
    channel.insert(address, part, entry, this.entries, now);
    this.slot(entry.slot).raiseStamp(stamp);
    this.#count++;
    if (entry.hasUser) this.userBytes.add(entry.user, length);
    this.#addedBytes += length;
    if (known !== null) this.deduplicator.hideDuplicate(channel, address, stamp, known);
    if (entry.hasTags && !channel.isCleared(entry)) {
      // no reader gets a duplicate that its owner knew to be one
      const isDisputed =
        known !== null && !log.isOwn && (known === 'removed' || !this.entries.at(known).isOfLog(log.id));
      this.keys.onAdded(this.entries.at(address), isDisputed, now);
    }
    // an entry that turns out to be the duplicate may be the value of another key, if an app has given two messages one id
    if (typeof known === 'number' && this.entries.at(known).isDuplicate && this.entries.at(known).hasTags)
      this.#disputeUnlessCleared(channel, known, now);
    if (channel.ids !== null || channel.hasEdits || !this.isOverLimit(channel)) this.entries.indexIds(channel, address);
    // a value that a node has published again is older than its entry, so even a deletion that is removed may apply to it
    if (entry.isDeletion || channel.hasDeletions || entry.valueStamp < stamp)
      this.deletions.onEntry(channel, address, askedAt, now);
    this.checkLimit(channel);
  }

  #disputeUnlessCleared(channel: Channel, address: number, now: number): void {
    const entry = this.entries.at(address);
    if (!channel.isCleared(entry)) this.keys.onAdded(entry, true, now);
  }

  /** The entry as readers and copies may see it; valid until the next entry is read. */
  entryAt(channel: Channel, address: number): EntryReader {
    this.deletions.eraseIfCleared(channel, address);
    return this.entries.at(address);
  }

  /**
   * Whether the entry has `ifAbsent`, and did not get its key. An owner that is cut off or dies may append one that it cannot commit,
   * and the next owner then gives the key to another publisher.
   */
  isBeatenClaim(channel: Channel, address: number): boolean {
    if (channel.parts.length === 1 || !this.entries.at(address).tagged?.ifAbsent) return false;
    const { stamp, version, tagged } = this.entries.at(address);
    const { log } = this.entries.partAt(channel, address);
    const hasSuccessor = channel.parts.some((part) => part.log !== log && part.log.lastStamp >= stamp);
    if (!hasSuccessor || this.keys.of(channel.name)?.newestOf(tagged!.key!)?.version === version) return false;
    for (const other of this.entries.between(channel, stamp, Number.POSITIVE_INFINITY)) {
      const next = this.entries.at(other);
      // if the key's next entry is a claim too, its owner saw no value, and so did not know this one
      if (next.tagged?.key === tagged!.key && !next.isDuplicate && next.version > version)
        return next.tagged!.ifAbsent === true && !next.isOfLog(log.id);
    }
    return false;
  }

  /** The address of a key's newest entry; undefined if that is no longer in its channel, but kept. */
  addressOfValue(keys: Keys, { key, version, stamp }: Newest): number | undefined {
    if (keys.kept.get(key)?.version === version) return undefined;
    for (const address of this.entries.between(this.channel(keys.channel)!, stamp, stamp))
      if (this.entries.at(address).version === version) return address;
    throw new InvariantBroken(`the value of a key in ${keys.channel} is neither held nor kept`);
  }

  /** Valid until the next entry is read. */
  entryOfValue(keys: Keys, newest: Newest): EntryReader {
    const address = this.addressOfValue(keys, newest);
    return address === undefined ? this.keys.read(keys.kept.get(newest.key)!) : this.entries.at(address);
  }

  /** The newest entry of each of these keys, in the channel or kept. It scans the channel, so it is for rare cases. */
  valuesOf(name: string, keys: ReadonlySet<string>, counts: (address: number) => boolean = () => true): Entry[] {
    const channel = this.channel(name);
    const newest = new Map<string, { readonly version: string; readonly address: number }>();
    for (let i = 0; i < (channel?.length ?? 0); i++) {
      const address = channel!.at(i)!;
      const entry = this.entries.at(address);
      const key = entry.tagged?.key;
      if (key === undefined || !keys.has(key) || entry.isDuplicate || channel!.isCleared(entry)) continue;
      const { version } = entry;
      if (version > (newest.get(key)?.version ?? '') && counts(address)) newest.set(key, { version, address });
    }
    return [...keys].flatMap((key) => {
      const [kept, held] = [this.keys.of(name)?.kept.get(key), newest.get(key)];
      if (kept !== undefined && kept.version > (held?.version ?? '')) return this.keys.toEntry(kept);
      const entry = held && this.entries.at(held.address);
      return entry?.toEntry(entry.log, name, '') ?? [];
    });
  }

  channelAt(address: number): Channel {
    // the channel exists, so the time 0 is not used
    const entry = this.entries.at(address);
    return this.#channelOf(this.slot(entry.slot), entry, 0);
  }

  #channelOf(slot: SlotState, entry: EntryReader, now: number): Channel {
    const last = slot.lastChannel;
    if (last !== null && entry.isOfChannel(last.name)) return last;
    const name = entry.channel;
    const channel = this.channel(name) ?? this.addChannel(name, slot, now);
    if (channel.slot !== slot) throw new Contradiction(`channel ${name} arrived in two slots`);
    return channel;
  }

  // removing entries

  isOverLimit(channel: Channel): boolean {
    const { limits, slot } = channel;
    const messages = limits.messages === 0 && !slot.isServed ? MESSAGES_ON_COPIES : limits.messages;
    // with a history of 1, the end of a channel must not push out its last value
    const room = messages > 0 && channel.endsWithoutContent ? messages + 1 : messages;
    if (channel.bytes > limits.bytes) return true;
    // the removals of keys that follow the end must not push it out either
    return channel.messages > room && !(room > 0 && channel.hasEnded && this.#beginsWithEnd(channel));
  }

  #beginsWithEnd(channel: Channel): boolean {
    return this.entries.stampOf(channel.at(0)!) === channel.endStamp;
  }

  /** Call it when the channel has grown, or may keep less than before. */
  checkLimit(channel: Channel): void {
    if (this.isOverLimit(channel)) this.#overLimit.add(channel);
    // replaced when it is empty, because of the GC: see memory/numbered-list.ts
    else if (this.#overLimit.size > 0 && this.#overLimit.delete(channel) && this.#overLimit.size === 0)
      this.#overLimit = new Set();
  }

  /** Channels that hold more than they may keep. */
  get channelsOverLimit(): ReadonlySet<Channel> {
    return this.#overLimit;
  }

  /** The node that serves the channel keeps what it has not delivered, because readers and publishers wait for it. */
  mayRemoveFirst(channel: Channel): boolean {
    const first = channel.at(0);
    return first !== undefined && (!channel.slot.isServed || this.entries.isDelivered(channel, first));
  }

  /** Removes the oldest entry of the channel. Unless `freesId`, its id stays taken for a while. */
  removeFirst(channel: Channel, reason: GapReason, now: number, freesId = false): void {
    const address = channel.at(0)!;
    if (channel.hasDeletions || channel.clearedStamp > 0) this.deletions.onRemoving(channel, address);
    const part = this.entries.partAt(channel, address);
    const isFree = freesId || this.isBeatenClaim(channel, address);
    const entry = this.entries.at(address);
    this.deduplicator.onEntryRemoved(channel, entry, isFree ? 'free' : reason === 'size' ? 'pass on' : 'remember', now);
    if (entry.hasUser) this.userBytes.add(entry.user, -entry.length);
    if ((entry.hasTags || entry.isDeletion) && !channel.isCleared(entry)) this.keys.onRemoved(entry);
    channel.removeFirst(part, entry, reason);
    this.entries.trimIds(channel);
    part.log.onEntryRemoved(now);
    this.entries.remove(address);
    this.#count--;
    this.#removed++;
  }

  /** Removes all entries up to this stamp, because entries that this node has missed may have deleted them. */
  removeUpTo(channel: Channel, stamp: number, now: number): void {
    let hadUndelivered = false;
    while (channel.length > 0 && this.entries.stampOf(channel.at(0)!) <= stamp) {
      hadUndelivered ||= !this.mayRemoveFirst(channel);
      // a claim may have been beaten by one of the missed entries; if it has won, the sender passes its id on
      const { stamp: first, tagged } = this.entries.at(channel.at(0)!);
      this.removeFirst(channel, 'size', now, first < this.stampAt(now - this.options.idTtlMs) || tagged?.ifAbsent);
      this.deletions.onDiscarded();
    }
    channel.raiseRemovedStamp(stamp);
    this.slot(channel.slot.number).raiseStamp(stamp);
    if (hadUndelivered) this.#ports.onGap(channel, now);
  }

  /** A census has removed values of the channel. Readers get a gap, and so load the state again. */
  onValuesGone(name: string, now: number): void {
    const slot = this.slot(this.#ports.slotOf(name));
    this.deletions.onDiscarded();
    if (slot.isServed) this.#ports.onGap(this.channel(name) ?? this.addChannel(name, slot, now), now);
  }

  // forgetting

  /** If the channel is forgotten, `forgetChannel` has done this. */
  #onPurged(name: string): void {
    for (const { log, last } of this.channel(name)?.parts ?? []) log.raisePurgedUpTo(last);
  }

  /** Forgets an empty channel. Its logs remember up to which number they had entries of it. */
  forgetChannel(channel: Channel): void {
    if (channel.length > 0) throw new InvariantBroken(`channel ${channel.name} is forgotten with messages in it`);
    for (const { log, last } of channel.parts) log.raiseForgottenUpTo(last);
    this.deduplicator.expireProducers(channel, Number.POSITIVE_INFINITY);
    this.#channels[channel.slot.number % CHANNEL_MAPS]!.delete(channel.name);
    this.#channelCount--;
    this.#channelBytes -= CHANNEL_BYTES + channel.name.length;
    this.slot(channel.slot.number).removeChannel(channel);
    this.#overLimit.delete(channel);
  }

  /** Forgets an empty channel before its time, but not that it has existed. */
  evictChannel(channel: Channel): void {
    this.evictedNames.add(channel.slot.number, channel.name);
    this.forgetChannel(channel);
  }

  /** Removes everything of a slot that other nodes hold, as if this node had never had it. Its entries take most of the time. */
  giveUp(slot: SlotState, now: number): void {
    for (const channel of [...slot.channels]) {
      while (channel.length > 0) this.removeFirst(channel, 'size', now);
      this.forgetChannel(channel);
    }
    this.keys.forgetSlot(slot.number);
    slot.reset();
    this.deletions.onDiscarded();
  }

  forgetLog(log: SlotLog): void {
    const slot = this.slot(log.slot.number);
    slot.removeLog(log);
    // a node that has only skipped the log does not know its stamps, but they are older than that
    const stamp = log.lastStamp || Math.max(1, this.stampAt(log.emptySince));
    if (log.end > 0) slot.onForgotten(log.id, log.end, stamp);
  }

  /** Forgets old ids, and channels that were evicted long ago. */
  tick(now: number): void {
    this.deduplicator.tick(now);
    const { history, rules } = this.options;
    const keptMs = Math.max(EVICTED_KEPT_MS_MIN, history.ageMs, ...rules.map((rule) => rule.history.ageMs));
    this.evictedNames.setPeriod(Math.floor(this.#ports.timeAt(now) / keptMs));
  }

  /** Frees the memory of removed entries, which moves others to new addresses. Yields after each. */
  cleanSegment(): Iterable<void> {
    return this.entries.clean((from, to) => {
      const channel = this.channelAt(to);
      this.entries.partAt(channel, to).log.setAddress(this.entries.sOf(to), to);
      channel.replaceAddress(from, to, this.entries.indexOfStamp(channel, this.entries.stampOf(to)));
    });
  }
}
