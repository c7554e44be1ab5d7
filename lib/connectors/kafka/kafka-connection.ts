/** Connects to the brokers of a Kafka cluster, and sends the requests that kafka.ts needs for one topic. */
import type { Broker, ClusterMetadata, Consumer, fetchV17, metadataV12, SASLOptions } from '@platformatic/kafka';
import { checkVersions, installedVersion, satisfies } from '../../libraries/versions.js';
import { explainMissing, libraryError } from '../client-library.js';
import {
  ANSWER_TIMEOUT_MS,
  checkParameters,
  parameterOf,
  type QueueSettings,
  TLS_PARAMETERS,
  tlsOptionsOf,
} from '../connection.js';

type KafkaLibrary = typeof import('@platformatic/kafka');

export type Fetched = fetchV17.FetchResponsePartition;

export interface TopicPartition {
  readonly topicId: string;
  readonly index: number;
  /** Negative if the partition has no leader. */
  readonly leader: number;
  readonly leaderEpoch: number;
}

export interface FetchTarget {
  readonly partition: TopicPartition;
  readonly offset: number;
  /** The leader epoch of the record before the offset. If the broker's log has diverged before that, the response says where. */
  readonly lastEpoch?: number;
}

const PACKAGE = '@platformatic/kafka';
/** Version 1.35 delivers the records of aborted transactions. */
const PACKAGE_RANGE = `${PACKAGE}@^2.15`;
const DEFAULT_PORT = 9092;
const MECHANISM_PARAMETERS = ['mechanism', 'sasl.mechanism', 'sasl_mechanism'];
const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'];
const READ_UNCOMMITTED = 0;
const READ_COMMITTED = 1;
const EARLIEST = -2n;
const UNKNOWN_TOPIC = /^Unknown topic/;
const FETCH_WAIT_MS = 500;
/** New partitions and leaders are looked for this often. */
const METADATA_AGE_MS = 1_000;
/** The timeout once fetches cannot shrink any further, because a broker always sends at least one whole batch. */
const PATIENT_TIMEOUT_MS = 6 * ANSWER_TIMEOUT_MS;

/** Returns a function that connects. Aborting its signal closes the connection. `isPatient`: fetches have their smallest size. */
export async function kafkaConnector(
  topic: string,
  settings: QueueSettings,
): Promise<(signal: AbortSignal, isPatient: boolean) => TopicConnection> {
  const { url, warn } = settings;
  const library = await loadKafka();
  checkParameters(settings, url.isSecure ? [...MECHANISM_PARAMETERS, ...TLS_PARAMETERS] : MECHANISM_PARAMETERS);
  if (url.path !== '' && url.path !== topic) warn('the path of the URL is ignored; the option topic names the topic');
  const mechanism = (parameterOf(url, ...MECHANISM_PARAMETERS) ?? 'PLAIN').toUpperCase() as SASLOptions['mechanism'];
  const seeds = url.addresses.map(({ host, port }) => ({ host, port: port ?? DEFAULT_PORT }));
  let discoveredBrokers: readonly Broker[] = [];
  let failures = 0;
  const onBrokers = (brokers: readonly Broker[]): void => {
    discoveredBrokers = brokers.map(({ host, port }) => ({ host, port }));
    failures = 0;
  };
  return (signal, isPatient) => {
    if (url.user !== '' && !MECHANISMS.includes(mechanism))
      throw new Error(`the mechanism of the URL must be one of ${MECHANISMS.join(', ')}`);
    // rotate the list, because the library skips a broker that refuses connections, but not one that does not answer
    const brokers = [...seeds, ...discoveredBrokers];
    const firstBroker = failures % brokers.length;
    // the attempt counts as failed until a broker answers
    failures++;
    const consumer = new library.Consumer({
      clientId: 'halod',
      // the library demands a name, but the group is never joined
      groupId: 'halod',
      bootstrapBrokers: [...brokers.slice(firstBroker), ...brokers.slice(0, firstBroker)],
      connectTimeout: ANSWER_TIMEOUT_MS,
      requestTimeout: isPatient && firstBroker === 0 ? PATIENT_TIMEOUT_MS : ANSWER_TIMEOUT_MS,
      metadataMaxAge: METADATA_AGE_MS,
      autocreateTopics: false,
      retries: 0,
      ...(url.isSecure && { tls: tlsOptionsOf(url), tlsServerName: true }),
      ...(url.user !== '' && { sasl: { mechanism, username: url.user, password: url.password } }),
    });
    acceptLeaderless(consumer, library);
    // ignore the event, because the next request fails too
    consumer.on('error', () => undefined);
    signal.addEventListener('abort', () => void consumer.close(true).catch(() => undefined));
    return new TopicConnection(consumer, topic, onBrokers);
  };
}

export class TopicConnection {
  readonly #consumer: Consumer;
  readonly #topic: string;
  readonly #onBrokers: (brokers: readonly Broker[]) => void;

  constructor(consumer: Consumer, topic: string, onBrokers: (brokers: readonly Broker[]) => void) {
    this.#consumer = consumer;
    this.#topic = topic;
    this.#onBrokers = onBrokers;
    // brokers before 3.1 fetch by name, and the library finds the names only of topics that it tracks
    consumer.topics.track(topic);
  }

  async partitions(): Promise<TopicPartition[]> {
    const { brokers, topics } = await this.#consumer.metadata({ topics: [this.#topic] });
    this.#onBrokers([...brokers.values()]);
    const { id: topicId, partitions } = topics.get(this.#topic)!;
    return partitions.map(({ leader, leaderEpoch }, index) => ({ topicId, index, leader, leaderEpoch }));
  }

  /** The offset of each partition before which all transactions have ended. Undefined if the topic does not exist. */
  async end(): Promise<{ topicId: string; offsets: number[] } | undefined> {
    try {
      const { topicId } = (await this.partitions())[0]!;
      const offsets = await this.#consumer.listOffsets({ topics: [this.#topic], isolationLevel: READ_COMMITTED });
      return { topicId, offsets: offsets.get(this.#topic)!.map(Number) };
    } catch (error) {
      if (UNKNOWN_TOPIC.test((error as Error).message)) return undefined;
      throw error;
    }
  }

  /** The first offset and the end offset of each of these partitions, by partition index. */
  async bounds(partitions: readonly TopicPartition[]): Promise<{ starts: number[]; ends: number[] }> {
    const wanted = { topics: [this.#topic], partitions: { [this.#topic]: partitions.map(({ index }) => index) } };
    const list = async (options: object): Promise<number[]> =>
      (await this.#consumer.listOffsets({ ...wanted, ...options })).get(this.#topic)!.map(Number);
    return { starts: await list({ timestamp: EARLIEST }), ends: await list({ isolationLevel: READ_UNCOMMITTED }) };
  }

  /**
   * The partitions must have the same leader, which must not be answering another fetch. In the mode `peek`, the fetch does not
   * wait, and also sees open transactions. The broker refuses the fetch if the partition's leader epoch has changed.
   */
  async fetch(wanted: readonly FetchTarget[], maxBytes: number, mode: 'read' | 'peek'): Promise<Fetched[]> {
    const { leader, topicId } = wanted[0]!.partition;
    const partitions = wanted.map(({ partition, offset, lastEpoch = -1 }) => ({
      partition: partition.index,
      fetchOffset: BigInt(offset),
      partitionMaxBytes: maxBytes,
      currentLeaderEpoch: partition.leaderEpoch,
      lastFetchedEpoch: lastEpoch,
    }));
    const limits =
      mode === 'read'
        ? { minBytes: 1, maxBytes, maxWaitTime: FETCH_WAIT_MS, isolationLevel: READ_COMMITTED }
        : { minBytes: 0, maxBytes, maxWaitTime: 0, isolationLevel: READ_UNCOMMITTED };
    const { responses } = await this.#consumer.fetch({ node: leader, topics: [{ topicId, partitions }], ...limits });
    return responses.flatMap((response) => response.partitions);
  }
}

/** Patches the library, which refuses a topic's metadata if one partition has no leader, and so would hold up all the others. */
function acceptLeaderless(consumer: Consumer, { findErrorBy, kMetadata }: KafkaLibrary): void {
  type Failure = Error & { response?: metadataV12.MetadataResponse };
  type Request = (options: object, callback: (error: Failure | null, metadata?: ClusterMetadata) => void) => void;
  const methods = consumer as unknown as Record<symbol, Request>;
  const request = methods[kMetadata]!.bind(consumer);
  methods[kMetadata] = (options, callback) =>
    request(options, (error, metadata) => {
      const response = error && findErrorBy(error, 'apiId', 'LEADER_NOT_AVAILABLE') && error.response;
      if (response?.topics.every(({ errorCode, topicId }) => errorCode === 0 && topicId))
        callback(null, metadataOf(response));
      else callback(error, metadata);
    });
}

function metadataOf({ clusterId, controllerId, brokers, topics }: metadataV12.MetadataResponse): ClusterMetadata {
  const lastUpdate = Date.now();
  const topicOf = ({ topicId, partitions }: (typeof topics)[number]) => ({
    id: topicId,
    partitionsCount: partitions.length,
    lastUpdate,
    partitions: partitions
      .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
      .map(({ leaderId, leaderEpoch, replicaNodes, isrNodes, offlineReplicas }) => ({
        leader: leaderId,
        leaderEpoch,
        replicas: replicaNodes,
        isr: isrNodes,
        offlineReplicas,
      })),
  });
  return {
    id: clusterId!,
    controllerId,
    lastUpdate,
    brokers: new Map(brokers.map(({ nodeId, host, port, rack }) => [nodeId, { host, port, rack }])),
    topics: new Map(topics.map((topic) => [topic.name!, topicOf(topic)])),
  };
}

async function loadKafka(): Promise<KafkaLibrary> {
  const library = await import(/* webpackIgnore: true */ '@platformatic/kafka').catch(
    explainMissing('Kafka', PACKAGE_RANGE),
  );
  const version = installedVersion(PACKAGE);
  const problem = `is not safe with ${PACKAGE} ${version}, which may deliver aborted records`;
  if (version !== undefined && !satisfies(version, '>=2.15')) throw libraryError('Kafka', PACKAGE_RANGE, problem);
  checkVersions(PACKAGE);
  return library;
}
