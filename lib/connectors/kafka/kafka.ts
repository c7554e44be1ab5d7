/** Reads the committed records of a Kafka topic. It joins no consumer group, because halod stores the offsets itself. */
import type { KafkaRecord } from '@platformatic/kafka';
import type { Connector, QueueBatch, SourceEntry } from '../../config/source.js';
import type { QueueSettings } from '../connection.js';
import { type EntryContent, FieldCheck, SAMPLE_ENTRIES } from '../field-check.js';
import { MARKS_BYTES_MAX, Marks } from '../marks.js';
import { PageSize } from '../page-size.js';
import { firstPositionOf } from '../start.js';
import { type Fetched, kafkaConnector, type TopicConnection, type TopicPartition } from './kafka-connection.js';
import { endOf, fingerprintOfRecord, PartitionLog, type PartitionPosition, recordsOf } from './kafka-history.js';

/** The stored form of `Progress`. Positions of 1.0.0-rc.2 have only the first two fields. */
interface TopicPosition {
  readonly topicId: string;
  readonly offsets: readonly number[];
  readonly epoch?: number;
  readonly marks?: readonly string[];
}

interface Progress {
  /** A topic that is created again has another id. */
  readonly topicId: string;
  /** How often any partition's log was cut back; not a leader epoch. It is part of message ids, so that a reused offset gets a new id. */
  readonly epoch: number;
  readonly partitions: readonly PartitionPosition[];
}

/** A fetch asks for this many bytes times the page size. */
const BYTES_PER_ENTRY = 1_024;
/** The bytes of the position that all partitions share for their marks (fingerprints of records, see marks.ts). */
const ALL_MARKS_BYTES = 9_000;
/** With more partitions, not even one mark per partition fits into the position. */
const MARKED_PARTITIONS_MAX = 250;
/** The `topicId` before the first read. */
const NEVER_READ = '';

export async function topicConnector(topic: string, settings: QueueSettings): Promise<Connector> {
  const connect = await kafkaConnector(topic, settings);
  const [pageSize, fieldCheck] = [new PageSize(), new FieldCheck(settings.channel)];
  const firstPosition = await firstPositionOf(settings, (signal) => connect(signal, false).end());
  return {
    async *read(given, signal) {
      const saved = given as TopicPosition | undefined;
      const progress = progressOf(saved?.topicId === undefined ? await firstPosition(signal) : saved);
      const isPatient = pageSize.size === 1;
      const reader = new TopicReader(connect(signal, isPatient), progress, pageSize, fieldCheck);
      for (;;) yield await reader.next();
    },
  };
}

function progressOf(saved: TopicPosition | undefined): Progress {
  if (saved?.topicId === undefined) return { topicId: NEVER_READ, epoch: 0, partitions: [] };
  const { topicId, offsets, epoch = 0, marks } = saved;
  const partitions = offsets.map((offset, i) => ({ offset, marks: Marks.from(marks?.[i] ?? String(offset)) }));
  return { topicId, epoch, partitions };
}

function positionOf({ topicId, epoch, partitions }: Progress): TopicPosition {
  const position = { topicId, offsets: partitions.map(({ offset }) => offset), epoch };
  if (partitions.length > MARKED_PARTITIONS_MAX) return position;
  const bytesMax = Math.min(MARKS_BYTES_MAX, ALL_MARKS_BYTES / partitions.length);
  return { ...position, marks: partitions.map(({ marks }) => marks.toText(bytesMax)) };
}

class TopicReader {
  readonly #connection: TopicConnection;
  readonly #pageSize: PageSize;
  readonly #fieldCheck: FieldCheck;
  #progress: Progress;
  /** For each partition, the leader epoch in which its history was checked. */
  readonly #checkedEpochs = new Map<number, number>();
  /** For each partition, the last stable offset: where its first open transaction begins, or else its end. */
  readonly #ends = new Map<number, number>();
  readonly #fetchesByBroker = new Map<number, Promise<readonly [broker: number, Fetched[]]>>();

  constructor(connection: TopicConnection, progress: Progress, pageSize: PageSize, fieldCheck: FieldCheck) {
    this.#connection = connection;
    this.#progress = progress;
    this.#pageSize = pageSize;
    this.#fieldCheck = fieldCheck;
  }

  /** Resolves only after a fetch has succeeded, because no other answer shows that records can arrive. */
  async next(): Promise<QueueBatch<TopicPosition>> {
    const before = this.#progress;
    const all = await this.#connection.partitions();
    const withLeader = all.filter(({ leader }) => leader >= 0);
    const leaderless = all.filter(({ leader }) => leader < 0).map(({ index }) => index);
    const noLeaderReport =
      leaderless.length > 0 ? `partition ${leaderless.slice(0, 10).join(', ')} has no leader` : undefined;
    const isSameTopic = all[0]!.topicId === before.topicId || before.topicId === NEVER_READ;
    if (withLeader.length === 0 || (noLeaderReport !== undefined && !isSameTopic)) throw new Error(noLeaderReport);
    const lost = isSameTopic ? await this.#checkPartitions(all) : await this.#checkReplaced(all);
    this.#askIdleBrokers(withLeader);
    const [broker, fetched] = await Promise.race(this.#fetchesByBroker.values());
    this.#fetchesByBroker.delete(broker);
    const entries = fetched.flatMap((partition) => this.#entriesOf(partition));
    await this.#fieldCheck.check(entries, () => this.#readNewest(withLeader));
    let lag = 0;
    for (const [i, { offset }] of this.#progress.partitions.entries())
      lag += Math.max(0, (this.#ends.get(i) ?? 0) - offset);
    const tooMany = `cannot check more than ${MARKED_PARTITIONS_MAX} partitions for a log that was cut back and has grown again`;
    const caveat = noLeaderReport ?? (all.length > MARKED_PARTITIONS_MAX ? tooMany : undefined);
    return { entries, lag, lost, caveat, ...(this.#progress !== before && { position: positionOf(this.#progress) }) };
  }

  /**
   * Checks the partitions that are new or have a new leader, and returns a report of what was lost. It also finds offsets
   * that Kafka has dropped, because fetching one fails, and a new connection checks all partitions.
   */
  async #checkPartitions(all: readonly TopicPartition[]): Promise<string | undefined> {
    const due = all.filter(
      ({ index, leader, leaderEpoch }) => leader >= 0 && this.#checkedEpochs.get(index) !== leaderEpoch,
    );
    if (due.length === 0) return undefined;
    let { epoch } = this.#progress;
    // a broker whose metadata is behind may not list the newest partitions
    const partitions = [...this.#progress.partitions];
    while (partitions.length < all.length) partitions.push({ offset: 0, marks: Marks.empty() });
    const losses: string[] = [];
    for (const [{ index, leaderEpoch }, log] of await this.#logsOf(due)) {
      const { offset, marks, lost, hasForked } = await log.check(partitions[index]!);
      partitions[index] = { offset, marks };
      if (this.#progress.topicId !== NEVER_READ) losses.push(...lost);
      if (hasForked) epoch++;
      this.#checkedEpochs.set(index, leaderEpoch);
    }
    this.#progress = { topicId: all[0]!.topicId, epoch, partitions };
    return losses.join('; ') || undefined;
  }

  async #checkReplaced(all: readonly TopicPartition[]): Promise<string> {
    const partitions: PartitionPosition[] = [];
    for (const [{ index, leaderEpoch }, log] of await this.#logsOf(all)) {
      partitions.push(await log.checkReplaced(this.#progress.partitions[index] ?? { offset: 0, marks: Marks.empty() }));
      this.#checkedEpochs.set(index, leaderEpoch);
    }
    this.#progress = { topicId: all[0]!.topicId, epoch: 0, partitions };
    return 'the topic was replaced; its unread records are gone';
  }

  /** First waits for the fetches in flight and discards them, because a broker answers one request at a time. */
  async #logsOf(partitions: readonly TopicPartition[]): Promise<(readonly [TopicPartition, PartitionLog])[]> {
    await Promise.allSettled(this.#fetchesByBroker.values());
    this.#fetchesByBroker.clear();
    const { starts, ends } = await this.#connection.bounds(partitions);
    return partitions.map((partition) => {
      const { index } = partition;
      this.#ends.set(index, ends[index]!);
      return [partition, new PartitionLog(this.#connection, partition, starts[index]!, ends[index]!)];
    });
  }

  async #readNewest(partitions: readonly TopicPartition[]): Promise<EntryContent[]> {
    const records: KafkaRecord[] = [];
    for (const [, log] of await this.#logsOf(partitions))
      records.push(...(await log.newestBatches(Math.ceil(SAMPLE_ENTRIES / partitions.length))).flatMap(recordsOf));
    return records.map((record) => ({ json: record.value ?? 'null', fields: fieldsOf(record) }));
  }

  /** Each broker has a request of its own, so that one without new records does not hold up the others. */
  #askIdleBrokers(partitions: readonly TopicPartition[]): void {
    for (const broker of new Set(partitions.map(({ leader }) => leader))) {
      if (this.#fetchesByBroker.has(broker)) continue;
      const wanted = partitions
        .filter(({ leader }) => leader === broker)
        .map((partition) => ({ partition, offset: this.#progress.partitions[partition.index]!.offset }));
      const fetch = (size: number) => this.#connection.fetch(wanted, size * BYTES_PER_ENTRY, 'read');
      const answer = this.#pageSize.read(fetch, () => true).then((fetched) => [broker, fetched] as const);
      this.#fetchesByBroker.set(broker, answer);
    }
  }

  /** Kafka returns whole batches, so they may begin before the position. */
  #entriesOf({ partitionIndex: index, records, lastStableOffset }: Fetched): RecordEntry[] {
    const before = this.#progress;
    const entries: RecordEntry[] = [];
    let { offset: next, marks } = before.partitions[index]!;
    for (const batch of records ?? []) {
      if (endOf(batch) <= next) continue;
      for (const record of recordsOf(batch)) {
        const offset = Number(batch.firstOffset) + record.offsetDelta;
        if (offset < next) continue;
        marks = marks.with(String(offset), fingerprintOfRecord(batch, record));
        entries.push(new RecordEntry(record, before, index, { offset: offset + 1, marks }));
      }
      next = endOf(batch);
      if (recordsOf(batch).length === 0) marks = marks.with(String(next - 1), fingerprintOfRecord(batch));
    }
    this.#ends.set(index, Number(lastStableOffset));
    if (next > before.partitions[index]!.offset) this.#progress = movedTo(before, index, { offset: next, marks });
    return entries;
  }
}

function movedTo(progress: Progress, index: number, position: PartitionPosition): Progress {
  return { ...progress, partitions: progress.partitions.with(index, position) };
}

function fieldsOf({ key, headers }: KafkaRecord): Record<string, Buffer | null> {
  return { ...Object.fromEntries(headers.map(([name, value]) => [String(name), value])), key };
}

/** A record as an entry. Its position and fields are computed only when they are needed. */
class RecordEntry implements SourceEntry<TopicPosition> {
  readonly id: string;
  readonly json: Uint8Array | string;
  readonly #record: KafkaRecord;
  readonly #before: Progress;
  readonly #partitionIndex: number;
  readonly #after: PartitionPosition;

  constructor(record: KafkaRecord, before: Progress, index: number, after: PartitionPosition) {
    const { topicId, epoch } = before;
    this.id = `${topicId.slice(0, 8)}-${index}-${after.offset - 1}${epoch === 0 ? '' : `.${epoch}`}`;
    this.json = record.value ?? 'null';
    this.#record = record;
    this.#before = before;
    this.#partitionIndex = index;
    this.#after = after;
  }

  get position(): TopicPosition {
    return positionOf(movedTo(this.#before, this.#partitionIndex, this.#after));
  }

  get fields(): Record<string, Buffer | null> {
    return fieldsOf(this.#record);
  }
}
