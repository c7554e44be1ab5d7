/** Reads the committed records of a Kafka topic. It joins no consumer group, because the cluster keeps the offsets. */
import { readFile } from 'node:fs/promises';
import { unescape as unescapeText } from 'node:querystring';
import type { ClusterTopicMetadata, Consumer, fetchV17, KafkaRecord, SASLOptions } from '@platformatic/kafka';
import type { SourceBatch, SourceEntry } from '../../config/source.js';
import { ANSWER_TIMEOUT_MS, libraryError, loadLibrary } from './client-library.js';
import type { Source } from './read-ahead.js';

interface TopicPosition {
  /** A topic that is created again has another id. */
  readonly topicId: string;
  /** The next offset of each partition. */
  readonly offsets: readonly number[];
}

type Fetched = readonly fetchV17.FetchResponsePartition[];

const PACKAGE = '@platformatic/kafka';
/** Version 1.35, which npm chooses on Node 20, delivers the records of aborted transactions. */
const WANTED = `${PACKAGE}@^2.15`;
const DEFAULT_PORT = '9092';
const READ_COMMITTED = 1;
const EARLIEST = -2n;
const IS_CONTROL_BATCH = 0x20;
const FETCH_WAIT_MS = 500;
const FETCH_BYTES = 512 * 1024;
/** New partitions and leaders are looked for this often. */
const METADATA_AGE_MS = 1_000;

export async function topicReader(url: string, topic: string): Promise<Source['read']> {
  const { Consumer } = await loadLibrary('Kafka', WANTED, loadKafka);
  const { protocol, hostname, port, username, password, searchParams } = new URL(url);
  const mechanism = (searchParams.get('mechanism') ?? 'PLAIN').toUpperCase() as SASLOptions['mechanism'];
  return async function* (saved, signal) {
    const consumer = new Consumer({
      clientId: 'halod',
      // the library demands a name, but the group is never joined
      groupId: 'halod',
      bootstrapBrokers: [{ host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || DEFAULT_PORT) }],
      connectTimeout: ANSWER_TIMEOUT_MS,
      requestTimeout: ANSWER_TIMEOUT_MS,
      metadataMaxAge: METADATA_AGE_MS,
      autocreateTopics: false,
      retries: 0,
      ...(protocol === 'kafkas:' && { tls: {}, tlsServerName: true }),
      ...(username !== '' && {
        sasl: { mechanism, username: unescapeText(username), password: unescapeText(password) },
      }),
    });
    // the next request fails too
    consumer.on('error', () => undefined);
    const close = (): void => void consumer.close(true).catch(() => undefined);
    signal.addEventListener('abort', close);
    try {
      yield* new TopicReader(consumer, topic, saved as TopicPosition | undefined).batches();
    } finally {
      close();
    }
  };
}

async function loadKafka(): Promise<typeof import('@platformatic/kafka')> {
  if (isBelow(process.versions.node, 22, 22))
    throw libraryError('Kafka', WANTED, `needs Node 22.22 or later, not ${process.versions.node}`);
  const manifest = new URL('../package.json', import.meta.resolve(PACKAGE));
  const { version } = JSON.parse(await readFile(manifest, 'utf8')) as { version: string };
  if (isBelow(version, 2, 15))
    throw libraryError('Kafka', WANTED, `is not safe with ${PACKAGE} ${version}, which may deliver aborted records`);
  return import('@platformatic/kafka');
}

function isBelow(version: string, majorMin: number, minorMin: number): boolean {
  const [major, minor] = version.split('.').map(Number);
  return major! < majorMin || (major === majorMin && minor! < minorMin);
}

class TopicReader {
  readonly #consumer: Consumer;
  readonly #topic: string;
  #position: TopicPosition;
  /** Of each partition, the offset at which its first open transaction begins, or else its end. */
  readonly #ends = new Map<number, number>();
  /** The request that each broker is answering, and the partitions that it is about. */
  readonly #fetches = new Map<number, { partitions: number[]; answer: Promise<readonly [broker: number, Fetched]> }>();

  constructor(consumer: Consumer, topic: string, saved: TopicPosition | undefined) {
    this.#consumer = consumer;
    this.#topic = topic;
    this.#position = saved?.topicId === undefined ? { topicId: '', offsets: [] } : saved;
  }

  async *batches(): AsyncGenerator<SourceBatch<TopicPosition>> {
    for (let known = ''; ; ) {
      const metadata = (await this.#consumer.metadata({ topics: [this.#topic] })).topics.get(this.#topic)!;
      if (known !== `${metadata.id} ${metadata.partitionsCount}`) yield await this.#checkOffsets(metadata.id);
      known = `${metadata.id} ${metadata.partitionsCount}`;
      this.#askIdleBrokers(metadata);
      const [broker, partitions] = await Promise.race(Array.from(this.#fetches.values(), ({ answer }) => answer));
      this.#fetches.delete(broker);
      const before = this.#position;
      const entries = partitions.flatMap((partition) => this.#entriesOf(partition));
      yield { entries, lag: this.#lag, ...(this.#position !== before && { position: this.#position }) };
    }
  }

  get #lag(): number {
    return this.#position.offsets.reduce((sum, offset, i) => sum + Math.max(0, (this.#ends.get(i) ?? 0) - offset), 0);
  }

  /**
   * Begins new partitions at their first record, and reports offsets that Kafka no longer has. A fetch of such an offset fails,
   * so the next attempt comes here too.
   */
  async #checkOffsets(topicId: string): Promise<SourceBatch<TopicPosition>> {
    const list = async (options: object): Promise<number[]> =>
      (await this.#consumer.listOffsets({ topics: [this.#topic], ...options })).get(this.#topic)!.map(Number);
    const starts = await list({ timestamp: EARLIEST });
    const ends = await list({ isolationLevel: 0 });
    const isSameTopic = this.#position.topicId === topicId;
    const losses =
      isSameTopic || this.#position.topicId === '' ? [] : ['the topic was replaced; its unread records are gone'];
    const offsets = starts.map((start, partition) => {
      const offset = isSameTopic ? (this.#position.offsets[partition] ?? 0) : start;
      const end = ends[partition] ?? offset;
      if (offset < start) losses.push(`partition ${partition} dropped the unread offsets ${offset} to ${start - 1}`);
      if (offset > end) losses.push(`partition ${partition} was cut back from offset ${offset} to ${end}`);
      this.#ends.set(partition, end);
      return Math.min(Math.max(offset, start), end);
    });
    // a broker whose metadata is behind may not list the newest partitions
    if (isSameTopic) offsets.push(...this.#position.offsets.slice(offsets.length));
    else this.#fetches.clear();
    this.#position = { topicId, offsets };
    return { entries: [], position: this.#position, lag: this.#lag, lost: losses.join('; ') || undefined };
  }

  /** Each broker has a request of its own, so that one without new records does not hold up the others. */
  #askIdleBrokers({ id: topicId, partitions: leaders }: ClusterTopicMetadata): void {
    const { offsets } = this.#position;
    const busy = new Set([...this.#fetches.values()].flatMap(({ partitions }) => partitions));
    for (const node of new Set(leaders.map(({ leader }) => leader))) {
      const partitions = [...offsets.keys()].filter((i) => leaders[i]?.leader === node && !busy.has(i));
      if (this.#fetches.has(node) || partitions.length === 0) continue;
      const wanted = partitions.map((partition) => ({
        partition,
        fetchOffset: BigInt(offsets[partition]!),
        partitionMaxBytes: FETCH_BYTES,
        currentLeaderEpoch: -1,
        lastFetchedEpoch: -1,
      }));
      const limits = { minBytes: 1, maxBytes: FETCH_BYTES, maxWaitTime: FETCH_WAIT_MS, isolationLevel: READ_COMMITTED };
      const answer = this.#consumer
        .fetch({ node, topics: [{ topicId, partitions: wanted }], ...limits })
        .then(({ responses }) => [node, responses.flatMap((response) => response.partitions)] as const);
      this.#fetches.set(node, { partitions, answer });
    }
  }

  /** Kafka returns whole batches, so they may begin before the position. The library has emptied those that were aborted. */
  #entriesOf({ partitionIndex: partition, records, lastStableOffset }: Fetched[number]): SourceEntry<TopicPosition>[] {
    const before = this.#position;
    const entries: SourceEntry<TopicPosition>[] = [];
    let next = before.offsets[partition]!;
    for (const batch of records ?? []) {
      const first = Number(batch.firstOffset);
      for (const record of batch.attributes & IS_CONTROL_BATCH ? [] : batch.records) {
        const offset = first + record.offsetDelta;
        if (offset >= next) entries.push(new RecordEntry(record, before, partition, offset));
      }
      next = Math.max(next, first + batch.lastOffsetDelta + 1);
    }
    this.#ends.set(partition, Number(lastStableOffset));
    if (next > before.offsets[partition]!) this.#position = movedTo(before, partition, next);
    return entries;
  }
}

function movedTo({ topicId, offsets }: TopicPosition, partition: number, offset: number): TopicPosition {
  return { topicId, offsets: offsets.with(partition, offset) };
}

/** Its position and fields are computed only when they are needed. */
class RecordEntry implements SourceEntry<TopicPosition> {
  readonly id: string;
  readonly json: Uint8Array | string;
  readonly #record: KafkaRecord;
  readonly #before: TopicPosition;
  readonly #partition: number;
  readonly #offset: number;

  constructor(record: KafkaRecord, before: TopicPosition, partition: number, offset: number) {
    this.id = `${before.topicId.slice(0, 8)}-${partition}-${offset}`;
    this.json = record.value ?? 'null';
    this.#record = record;
    this.#before = before;
    this.#partition = partition;
    this.#offset = offset;
  }

  get position(): TopicPosition {
    return movedTo(this.#before, this.#partition, this.#offset + 1);
  }

  get fields(): Record<string, string | undefined> {
    const { key, headers } = this.#record;
    return {
      ...Object.fromEntries(headers.map(([name, value]) => [String(name), value?.toString()])),
      key: key?.toString(),
    };
  }
}
