/** Detects with marks (fingerprints of records, see marks.ts) whether a partition of a Kafka topic still has the history that was read. */
import type { KafkaRecord, RecordsBatch } from '@platformatic/kafka';
import { type Fork, fingerprintOf, type Mark, type MarkFinding, Marks, reportOfFork } from '../marks.js';
import type { TopicConnection, TopicPartition } from './kafka-connection.js';

export interface PartitionPosition {
  /** The next offset. */
  readonly offset: number;
  readonly marks: Marks;
}

/** Kafka's `divergingEpoch`: the broker's last leader epoch that is not above the newest mark's, and its end offset there. */
interface Divergence {
  readonly epoch: number;
  readonly end: number;
}

const IS_CONTROL_BATCH = 0x20;
const PEEK_BYTES = 16 * 1024;

/** Control batches end transactions. The library has emptied the batches of those that were aborted. */
export function recordsOf(batch: RecordsBatch): readonly KafkaRecord[] {
  return batch.attributes & IS_CONTROL_BATCH ? [] : batch.records;
}

/** A record's fingerprint: the leader epoch and a digest. A batch without records has only the epoch. */
export function fingerprintOfRecord(batch: RecordsBatch, record?: KafkaRecord): string {
  if (record === undefined) return `${batch.partitionLeaderEpoch}.`;
  const time = String(batch.firstTimestamp + record.timestampDelta);
  return `${batch.partitionLeaderEpoch}.${fingerprintOf([time, record.value ?? ''])}`;
}

const epochOf = ({ fingerprint }: Mark): number => Number(fingerprint.split('.')[0]);
const offsetAfter = (mark: Mark | undefined): number => (mark === undefined ? 0 : Number(mark.place) + 1);
const digestIn = (fingerprint: string): string => fingerprint.split('.')[1]!;

export class PartitionLog {
  readonly #connection: TopicConnection;
  readonly #partition: TopicPartition;
  readonly #startOffset: number;
  readonly #endOffset: number;

  constructor(connection: TopicConnection, partition: TopicPartition, start: number, end: number) {
    this.#connection = connection;
    this.#partition = partition;
    this.#startOffset = start;
    this.#endOffset = end;
  }

  /** Returns where to continue reading. `hasForked`: the log has diverged, so offsets may be reused. */
  async check(from: PartitionPosition): Promise<PartitionPosition & { lost: string[]; hasForked: boolean }> {
    const name = `partition ${this.#partition.index}`;
    const divergence = await this.#divergenceFrom(from.marks.newest);
    const fork = await from.marks.findFork((marks) => this.#lookUp(marks, divergence?.end ?? this.#endOffset));
    const lost: string[] = [];
    let { offset } = from;
    if (fork !== null) {
      const resumption = this.#resumptionAt(fork, divergence);
      offset = resumption.offset;
      lost.push(reportOfFork(name, offset > 0 ? `the offset ${offset - 1}` : undefined, resumption.repeated));
    } else if (offset > this.#endOffset) lost.push(`${name} was cut back from offset ${offset} to ${this.#endOffset}`);
    const hasForked = lost.length > 0;
    if (offset < this.#startOffset)
      lost.push(`${name} dropped the unread offsets ${offset} to ${this.#startOffset - 1}`);
    return { offset: this.#clamp(offset), marks: fork?.validMarks ?? from.marks, lost, hasForked };
  }

  /** Where to continue after the topic was recreated: at its start, unless it is a copy with the same offsets. */
  async checkReplaced({ offset, marks }: PartitionPosition): Promise<PartitionPosition> {
    let isCopy = false;
    const fork = await marks.findFork(async (some) => {
      const findings = await this.#lookUp(some, this.#startOffset);
      isCopy ||= findings.includes('same');
      return findings;
    });
    if (!isCopy) return { offset: this.#startOffset, marks: Marks.empty() };
    // the leader epochs of the marks mean nothing in this topic
    const next = fork === null ? offset : offsetAfter(fork.after);
    return { offset: this.#clamp(next), marks: Marks.empty(next) };
  }

  /** The batches with the newest `count` offsets. */
  async newestBatches(count: number): Promise<RecordsBatch[]> {
    const all: RecordsBatch[] = [];
    for (let offset = this.#clamp(this.#endOffset - count); offset < this.#endOffset; offset = endOf(all.at(-1)!)) {
      const batches = await this.#batchesAt(offset);
      if (batches.length === 0) break;
      all.push(...batches);
    }
    return all;
  }

  #clamp(offset: number): number {
    return Math.min(Math.max(offset, this.#startOffset), this.#endOffset);
  }

  /** Where to read on after a fork, and how many records may then be delivered twice. Exact if the broker names the divergence. */
  #resumptionAt(fork: Fork, divergence?: Divergence): { offset: number; repeated: number } {
    const { after: lastValid, firstInvalid, unsure } = fork;
    const earliest = offsetAfter(lastValid);
    const latest = Math.min(Number(firstInvalid.place), this.#endOffset);
    if (divergence?.epoch === epochOf(firstInvalid) && divergence.end >= earliest && divergence.end <= latest)
      return { offset: divergence.end, repeated: 0 };
    // without an older mark, the whole partition would be repeated
    if (lastValid === undefined && unsure > 0) return { offset: latest, repeated: 0 };
    return { offset: earliest, repeated: Math.min(unsure, latest - earliest) };
  }

  async #divergenceFrom(mark: Mark | undefined): Promise<Divergence | undefined> {
    // a log only diverges under a later leader, and a broker refuses an epoch that it does not know
    if (mark === undefined || Number(mark.place) < this.#startOffset || epochOf(mark) >= this.#partition.leaderEpoch)
      return undefined;
    const wanted = { partition: this.#partition, offset: offsetAfter(mark), lastEpoch: epochOf(mark) };
    const [fetched] = await this.#connection.fetch([wanted], 1, 'peek');
    const { epoch = -1, endOffset } = fetched?.divergingEpoch ?? {};
    return epoch < 0 ? undefined : { epoch, end: Number(endOffset) };
  }

  /** Looks up each mark. A record that is missing below `unforkedUpTo` was removed by retention or compaction. */
  async #lookUp(marks: readonly Mark[], unforkedUpTo: number): Promise<MarkFinding[]> {
    const findings: MarkFinding[] = [];
    let batches: readonly RecordsBatch[] = [];
    for (const { place, fingerprint } of marks) {
      const offset = Number(place);
      const canExist = offset >= this.#startOffset && offset < this.#endOffset && digestIn(fingerprint) !== '';
      if (canExist && !batches.some((batch) => endOf(batch) > offset)) batches = await this.#batchesAt(offset);
      const batch = canExist ? batches.find((one) => endOf(one) > offset) : undefined;
      const record = batch?.records.find(({ offsetDelta }) => Number(batch.firstOffset) + offsetDelta === offset);
      if (record === undefined) findings.push(offset < unforkedUpTo ? 'gone' : 'other');
      else findings.push(digestIn(fingerprintOfRecord(batch!, record)) === digestIn(fingerprint) ? 'same' : 'other');
    }
    return findings;
  }

  async #batchesAt(offset: number): Promise<RecordsBatch[]> {
    const [fetched] = await this.#connection.fetch([{ partition: this.#partition, offset }], PEEK_BYTES, 'peek');
    return fetched?.records ?? [];
  }
}

/** The offset after the batch. */
export function endOf({ firstOffset, lastOffsetDelta }: RecordsBatch): number {
  return Number(firstOffset) + lastOffsetDelta + 1;
}
