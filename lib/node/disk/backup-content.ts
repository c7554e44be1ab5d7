/** Estimates how much of a node's limits a backup will use, without keeping its messages in memory. */
import { HoldIndex } from '../../core/features/groups/hold-index.js';
import { CHANNEL_BYTES } from '../../core/log/storage/channel.js';
import { KEY_BYTES, KEYED_CHANNEL_BYTES } from '../../core/log/storage/keys/keys.js';
import { PRODUCER_BYTES } from '../../core/log/storage/producers.js';
import { DELETION_BYTES } from '../../core/log/storage/store.js';
import { addRange, includes } from '../../core/log/storage/work/done-ranges.js';
import { PROGRESS_PREFIX } from '../../core/log/storage/work/group-channels.js';
import { Holds } from '../../core/log/storage/work/holds.js';
import { bufferOver } from '../../wire/bytes.js';
import { STAMPS_PER_MS } from '../../wire/entry/entry-bytes.js';
import { HEAD_BYTES, lengthAt, PART, partAt } from '../../wire/entry/entry-head.js';
import { EntryReader } from '../../wire/entry/entry-reader.js';
import { type SlotProgress, unpackProgress } from '../../wire/peer/progress.js';
import { readFacts } from '../../wire/peer/push.js';
import { Format1Converter } from './legacy.js';
import { recordsOf } from './records.js';

/** An upper bound of what `ChannelStore.bytes` counts for the address and the ids of an entry. */
const ENTRY_OVERHEAD_BYTES = 100;
/** With 30 bits, a word of a bit set is a small integer of V8, which needs no allocation. */
const BITS_PER_WORD = 30;

export interface ChannelContent {
  messages: number;
  bytes: number;
  isStream: boolean;
  /** The time of the oldest entry, in ms since 1970; null if the channel has no history. */
  oldestAt: number | null;
  /** Some node has removed all entries up to this time. */
  removedUpTo: number;
}

interface Tally extends ChannelContent {
  readonly slot: number;
  lastProducer: string;
  oldest: { readonly log: string; readonly s: number; readonly stamp: number } | null;
  /** The size of the largest value of each key; null if the channel has no keys. */
  keys: Map<string, number> | null;
}

export class BackupContent {
  readonly #channels = new Map<string, Tally>();
  /** Several nodes send the same entries. A sparse bit set for each log records which entries have been counted. */
  readonly #counted = new Map<string, Map<number, number>>();
  readonly #entry = new EntryReader();
  readonly #holds = new Holds();
  /** What each group has done, by its name, the slot and the log. */
  readonly #done = new Map<string, number[]>();
  #memoryBytes = 0;

  constructor() {
    this.#holds.setIndex(new HoldIndex());
  }

  get channels(): ReadonlyMap<string, Readonly<ChannelContent>> {
    return this.#channels;
  }

  /** An upper bound of the `--history-memory` that a node needs for this content. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** Whether a group needs the channel's oldest entry. A node then keeps the whole channel, regardless of its limits. */
  isKeptForGroup(channel: string): boolean {
    const { slot, oldest } = this.#channels.get(channel)!;
    if (oldest === null || this.#holds.ofDeadLetters(channel) !== undefined) return oldest !== null;
    return this.#holds.readersOf(channel).some(({ group, start }) => {
      const isOwed = oldest.stamp >= start.oldestIn({ name: channel, slot: { number: slot } });
      return isOwed && !includes(this.#done.get(`${group} ${slot} ${oldest.log}`) ?? [], oldest.s);
    });
  }

  /**
   * Adds the history files of a directory, the oldest first. Returns whether they have any record. Damage is ignored,
   * because the node reports it when it loads them.
   */
  addFiles(files: readonly { readonly path: string }[]): boolean {
    const converter = new Format1Converter();
    let hasRecords = false;
    for (const { path } of files) {
      for (const record of recordsOf(path, /* onDamage */ () => undefined, converter)) {
        this.add(record);
        hasRecords = true;
      }
    }
    return hasRecords;
  }

  add(record: Uint8Array): void {
    const bytes = bufferOver(record);
    try {
      for (let at = 0; at < bytes.length && lengthAt(bytes, at) > HEAD_BYTES; at += lengthAt(bytes, at)) {
        const part = partAt(bytes, at);
        if (part === PART.removed) this.#addFacts(bytes, at);
        else if (part !== PART.run) this.#addEntry(this.#entry.read(bytes, at), part);
      }
    } catch {
      // a node skips the rest of a malformed record too, and reports it
    }
  }

  #addFacts(bytes: Buffer, at: number): void {
    const facts = readFacts(bytes, at, lengthAt(bytes, at));
    if (facts.type === 'hold') this.#holds.merge(facts.hold);
    if (facts.type === 'progress') this.#addProgress(facts.slot, facts.progress);
    if (facts.type !== 'removed') return;
    if (!this.#channels.has(facts.channel)) this.#memoryBytes += facts.producers.length * PRODUCER_BYTES;
    const tally = this.#tallyOf(facts);
    tally.removedUpTo = Math.max(tally.removedUpTo, facts.removedStamp / STAMPS_PER_MS);
  }

  #addProgress(slot: number, { group, logs }: SlotProgress): void {
    for (const { log, done } of logs) {
      const ranges = this.#done.get(`${group} ${slot} ${log}`) ?? [];
      for (let i = 0; i < done.length; i += 2) addRange(ranges, done[i]!, done[i + 1]!);
      this.#done.set(`${group} ${slot} ${log}`, ranges);
    }
  }

  #addEntry(entry: EntryReader, part: number): void {
    if (entry.channel.startsWith(PROGRESS_PREFIX))
      return this.#addProgress(entry.slot, unpackProgress(entry.data as Uint8Array));
    const isNew = this.#markCounted(`${part} ${entry.slot} ${entry.log}`, entry.s);
    if (!isNew) return;
    const tally = this.#tallyOf(entry);
    const key = entry.tagged?.key;
    if (key !== undefined) this.#addValue(tally, key, entry.length);
    if (entry.isDeletion) this.#memoryBytes += DELETION_BYTES + (part === PART.kept ? KEY_BYTES : 0);
    this.#memoryBytes += ENTRY_OVERHEAD_BYTES;
    if (part === PART.kept) return;
    const producer = `${entry.user} ${entry.publisher}`;
    this.#memoryBytes += entry.length + (entry.seq > 0 && producer !== tally.lastProducer ? PRODUCER_BYTES : 0);
    tally.lastProducer = producer;
    if (entry.isMessage) tally.messages++;
    tally.bytes += entry.length;
    tally.isStream ||= entry.isChunk;
    if (entry.stamp < (tally.oldest?.stamp ?? Number.POSITIVE_INFINITY))
      tally.oldest = { log: entry.log, s: entry.s, stamp: entry.stamp };
    const storedAt = entry.stamp / STAMPS_PER_MS;
    tally.oldestAt = Math.min(tally.oldestAt ?? storedAt, storedAt);
  }

  #addValue(tally: Tally, key: string, length: number): void {
    if (tally.keys === null) this.#memoryBytes += KEYED_CHANNEL_BYTES;
    tally.keys ??= new Map();
    const before = tally.keys.get(key) ?? 0;
    const size = Math.max(before, KEY_BYTES + key.length + length);
    tally.keys.set(key, size);
    this.#memoryBytes += size - before;
  }

  /** Returns false if entry number `s` of the log was already counted. */
  #markCounted(log: string, s: number): boolean {
    const words = this.#counted.get(log) ?? new Map<number, number>();
    this.#counted.set(log, words);
    const [index, bit] = [Math.floor(s / BITS_PER_WORD), 1 << (s % BITS_PER_WORD)];
    const word = words.get(index) ?? 0;
    words.set(index, word | bit);
    return (word & bit) === 0;
  }

  #tallyOf({ channel, slot }: Pick<EntryReader, 'channel' | 'slot'>): Tally {
    const known = this.#channels.get(channel);
    if (known !== undefined) return known;
    const tally = {
      slot,
      messages: 0,
      bytes: 0,
      isStream: false,
      oldestAt: null,
      removedUpTo: 0,
      lastProducer: '',
      oldest: null,
      keys: null,
    };
    this.#channels.set(channel, tally);
    this.#memoryBytes += CHANNEL_BYTES + channel.length;
    return tally;
  }
}
