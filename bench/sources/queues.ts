/** The three kinds of source, each with its real server and a client that writes to it. */
import { randomUUID } from 'node:crypto';
import type { Admin, BaseOptions, Producer } from '@platformatic/kafka';
import pg from 'pg';
import { createClient } from 'redis';
import type { SourceOptions } from '../../lib/config/source.js';
import { freePort } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import { PASSWORD, type Server, startKafka, startPostgres, startRedis } from './servers.js';

/** Goes to the channel `to:<to>`. */
export interface Order {
  readonly to: number;
  readonly n: number;
  readonly text?: string;
}

export interface TestedQueue {
  readonly server: Server;
  /** Creates a table, stream or topic, and returns the source of the same name that reads it. */
  create(name: string): Promise<SourceOptions>;
  /** Resolves once they are committed. Those with the same `to` keep their order. */
  write(name: string, orders: readonly Order[]): Promise<void>;
  /** Writes them so that no reader sees them until the returned function is called. */
  hold(name: string, orders: readonly Order[]): Promise<() => Promise<unknown>>;
  /** Lets another server take over. What `meanwhile` writes is lost by that, except in Kafka, which waits for its replicas. */
  failOver(name: string, meanwhile: () => Promise<unknown>): Promise<void>;
  /** Resolves once the server can be written to. */
  connect(): Promise<void>;
  close(): Promise<void>;
}

const CHANNEL = 'to:{to}';
const LOGIN = `:${encodeURIComponent(PASSWORD)}@127.0.0.1`;
const READY_TIMEOUT_MS = 120_000;
const KAFKA_RETRY_DELAY_MS = 200;
const KAFKA_PRODUCER = {
  // so that its own retries add no duplicates
  idempotent: true,
  // a broker that stalls for longer than its session leads no partitions for a while
  retries: READY_TIMEOUT_MS / KAFKA_RETRY_DELAY_MS,
};
const POSTGRES_WRITERS = 4;
export const KAFKA_PARTITIONS = 3;
const PART_ENTRIES = 2_000;

function partsOf(orders: readonly Order[]): Order[][] {
  const count = Math.ceil(orders.length / PART_ENTRIES);
  return Array.from({ length: count }, (_, i) => orders.slice(i * PART_ENTRIES, (i + 1) * PART_ENTRIES));
}

async function untilItWorks(attempt: () => Promise<unknown>): Promise<void> {
  let failure: unknown;
  const works = (): Promise<boolean> =>
    attempt().then(
      () => true,
      (error) => {
        failure = error;
        return false;
      },
    );
  await until('the server answers', READY_TIMEOUT_MS, works, () => String(failure));
}

export function insert(client: pg.Pool | pg.PoolClient, table: string, values: readonly unknown[]): Promise<unknown> {
  return client.query(`insert into ${table} (data) select * from jsonb_array_elements($1)`, [JSON.stringify(values)]);
}

export class PostgresQueue implements TestedQueue {
  readonly server: Server;
  readonly url: string;
  readonly pool: pg.Pool;

  constructor(server: Server) {
    this.server = server;
    this.url = `postgres://app${LOGIN}:${server.port}/postgres`;
    this.pool = new pg.Pool({ connectionString: this.url }).on('error', () => undefined);
  }

  connect(): Promise<void> {
    return untilItWorks(() => this.pool.query('select'));
  }

  async create(name: string): Promise<SourceOptions> {
    await this.pool.query(`create table ${name} (id bigserial primary key, data jsonb)`);
    return { name, url: this.url, table: name, channel: CHANNEL };
  }

  /** Several transactions write at once, so that ids commit out of order. */
  async write(name: string, orders: readonly Order[]): Promise<void> {
    const shares = Array.from({ length: POSTGRES_WRITERS }, (_, i) =>
      orders.filter(({ to }) => to % POSTGRES_WRITERS === i),
    );
    await Promise.all(shares.map((share) => share.length > 0 && insert(this.pool, name, share)));
  }

  async hold(name: string, orders: readonly Order[], end = 'commit'): Promise<() => Promise<unknown>> {
    const client = await this.pool.connect();
    await client.query('begin');
    await insert(client, name, orders);
    return () => client.query(end).finally(() => client.release());
  }

  async failOver(_: string, meanwhile: (promoted: PostgresQueue) => Promise<unknown>): Promise<void> {
    const standby = await connected(new PostgresQueue(await startPostgres(this.server)));
    try {
      await standby.pool.query('select pg_promote()');
      await meanwhile(standby);
      await this.server.replaceWith(standby.server);
      await this.connect();
    } finally {
      await standby.close();
    }
  }

  async close(): Promise<void> {
    await this.server.close();
    await this.pool.end();
  }
}

export class RedisQueue implements TestedQueue {
  readonly server: Server;
  readonly url: string;
  readonly #client;

  constructor(server: Server) {
    this.server = server;
    this.url = `redis://${LOGIN}:${server.port}`;
    this.#client = createClient({ url: this.url }).on('error', () => undefined);
  }

  async connect(): Promise<void> {
    if (!this.#client.isOpen) await this.#client.connect();
    await untilItWorks(() => this.send('DBSIZE'));
  }

  send<T = unknown>(...command: string[]): Promise<T> {
    return this.#client.sendCommand(command);
  }

  async create(name: string): Promise<SourceOptions> {
    return { name, url: this.url, stream: name, channel: CHANNEL };
  }

  async write(name: string, orders: readonly Order[]): Promise<void> {
    await Promise.all(orders.map((order) => this.send('XADD', name, '*', 'data', JSON.stringify(order))));
  }

  /** Copies the stream, adds to the copy, and later puts that in its place. */
  async hold(name: string, orders: readonly Order[]): Promise<() => Promise<unknown>> {
    await this.send('COPY', name, 'held');
    for (const part of partsOf(orders)) await this.write('held', part);
    return () => this.send('RENAME', 'held', name);
  }

  /** Resolves once the replica has all that this server has. */
  async startReplica(): Promise<RedisQueue> {
    const replica = await connected(new RedisQueue(await startRedis()));
    await replica.send('REPLICAOF', '127.0.0.1', String(this.server.port));
    // after the transfer, the replica writes its files again
    const isReady =
      /master_link_status:up.*aof_rewrite_in_progress:0|aof_rewrite_in_progress:0.*master_link_status:up/s;
    await until('the replica', READY_TIMEOUT_MS, async () => isReady.test(String(await replica.send('INFO'))));
    return replica;
  }

  async failOver(_: string, meanwhile: (promoted: RedisQueue) => Promise<unknown>): Promise<void> {
    const replica = await this.startReplica();
    try {
      await replica.send('REPLICAOF', 'NO', 'ONE');
      await meanwhile(replica);
      await this.server.replaceWith(replica.server);
      await this.connect();
    } finally {
      await replica.close();
    }
  }

  async close(): Promise<void> {
    this.#client.destroy();
    await this.server.close();
  }
}

type KafkaLibrary = typeof import('@platformatic/kafka');

function recordsOf(topic: string, orders: readonly Order[]) {
  return orders.map((order) => ({
    topic,
    partition: order.to % KAFKA_PARTITIONS,
    value: Buffer.from(JSON.stringify(order)),
  }));
}

export class KafkaQueue implements TestedQueue {
  readonly server: Server;
  readonly url: string;
  readonly library: KafkaLibrary;
  readonly options: BaseOptions;
  admin!: Admin;
  producer!: Producer;
  readonly #controllerPort: number;
  readonly #topics: string[] = [];

  constructor(server: Server, controllerPort: number, library: KafkaLibrary) {
    this.server = server;
    this.#controllerPort = controllerPort;
    this.library = library;
    this.url = `kafka://app${LOGIN}:${server.port}`;
    const sasl = { mechanism: 'PLAIN', username: 'app', password: PASSWORD } as const;
    this.options = {
      clientId: 'writer',
      bootstrapBrokers: [`127.0.0.1:${server.port}`],
      sasl,
      retries: 20,
      retryDelay: KAFKA_RETRY_DELAY_MS,
      connectTimeout: READY_TIMEOUT_MS,
      // the broker also aborts a transaction that is open for longer than this, by default 5 s
      timeout: READY_TIMEOUT_MS,
      requestTimeout: 2 * READY_TIMEOUT_MS,
    };
  }

  async connect(): Promise<void> {
    await this.#disconnect();
    this.admin = new this.library.Admin(this.options);
    this.producer = new this.library.Producer({ ...this.options, ...KAFKA_PRODUCER });
    await untilItWorks(async () => {
      const { brokers, topics } = await this.admin.metadata({ topics: this.#topics, forceUpdate: true });
      const leaders = [...topics.values()].flatMap(({ partitions }) => partitions.map(({ leader }) => leader));
      if (brokers.size === 0 || leaders.includes(-1)) throw new Error('the broker leads no partitions yet');
    });
  }

  async create(name: string): Promise<SourceOptions> {
    await this.admin.createTopics({ topics: [name], partitions: KAFKA_PARTITIONS, replicas: 1 });
    if (!this.#topics.includes(name)) this.#topics.push(name);
    await this.connect();
    return { name, url: this.url, topic: name, channel: CHANNEL };
  }

  async write(topic: string, orders: readonly Order[]): Promise<void> {
    await this.producer.send({ messages: recordsOf(topic, orders) });
  }

  async hold(
    topic: string,
    orders: readonly Order[],
    end: 'commit' | 'abort' = 'commit',
  ): Promise<() => Promise<unknown>> {
    const producer = new this.library.Producer({ ...this.options, ...KAFKA_PRODUCER, transactionalId: randomUUID() });
    const transaction = await producer.beginTransaction();
    for (const part of partsOf(orders)) await transaction.send({ messages: recordsOf(topic, part) });
    return () => transaction[end]().finally(() => producer.close());
  }

  /** A second broker leads the topic during `meanwhile`, and is then killed. */
  async failOver(topic: string, meanwhile: (leaderUrl: string) => Promise<unknown>): Promise<void> {
    const second = await startKafka(2, this.#controllerPort);
    try {
      await this.#assign(topic, [2]);
      await this.#assign(topic, [2, 1]);
      await this.connect();
      await meanwhile(`kafka://app${LOGIN}:${second.port}`);
    } finally {
      await second.close();
    }
    await this.#assign(topic, [1]);
    await this.connect();
  }

  /** Resolves once these brokers have the topic, and the first one leads it. */
  async #assign(name: string, replicas: number[]): Promise<void> {
    const connection = new this.library.Connection('writer', this.options);
    await connection.connect('127.0.0.1', this.server.port);
    const partitions = Array.from({ length: KAFKA_PARTITIONS }, (_, partitionIndex) => ({ partitionIndex, replicas }));
    const { api } = this.library.alterPartitionReassignmentsV0;
    await untilItWorks(() => api.async(connection, READY_TIMEOUT_MS, true, [{ name, partitions }]));
    await connection.close();
    await untilItWorks(async () => {
      const { topics } = await this.admin.metadata({ topics: [name], forceUpdate: true });
      for (const { leader, isr } of topics.get(name)!.partitions)
        if (leader !== replicas[0] || isr.length !== replicas.length) throw new Error(`the replicas are ${isr}`);
    });
  }

  async close(): Promise<void> {
    await this.#disconnect();
    await this.server.close();
  }

  async #disconnect(): Promise<void> {
    await Promise.all([this.admin?.close(), this.producer?.close()]);
  }
}

async function connected<Q extends TestedQueue>(queue: Q): Promise<Q> {
  await queue.connect();
  return queue;
}

export const QUEUES = {
  postgres: async () => connected(new PostgresQueue(await startPostgres())),
  redis: async () => connected(new RedisQueue(await startRedis())),
  kafka: async () => {
    const controllerPort = await freePort();
    return connected(
      new KafkaQueue(await startKafka(1, controllerPort), controllerPort, await import('@platformatic/kafka')),
    );
  },
} as const;

export type QueueName = keyof typeof QUEUES;
export const QUEUE_NAMES = Object.keys(QUEUES) as QueueName[];
