/** An app in a process of its own, which adds and runs jobs with halod or BullMQ. Each job has 100 bytes of text. */
import { setTimeout as pause } from 'node:timers/promises';
import { publisher } from '../../lib/client/index.js';
import { Inbox, stamped, times } from '../harness/load.js';
import { exposeToParent } from '../harness/remote.js';
import { requirePeer } from '../peers/system.js';

/** halod's default. */
const CONCURRENCY = 100;

export type ServersUnderTest = { readonly urls: readonly string[] } | { readonly redisPort: number };

interface Library {
  add(): Promise<unknown>;
  /** Resolves with a function that stops the worker. */
  work(handler: (job: { data: unknown }) => Promise<void>): Promise<() => Promise<void>>;
}

function halodAt(urls: readonly string[]): Library {
  const app = publisher(urls);
  return {
    add: () => app.publish(`job:${crypto.randomUUID()}`, stamped()),
    async work(handler) {
      const worker = app.consume('jobs', { match: 'job:*' }, handler);
      await worker.ready();
      return () => worker.close();
    },
  };
}

function bullmqAt(port: number): Library {
  const { Queue, Worker } = requirePeer('bullmq');
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  return {
    add: () => queue.add('job', stamped()),
    async work(handler) {
      const worker = new Worker('jobs', handler, { connection, concurrency: CONCURRENCY });
      await worker.waitUntilReady();
      return () => worker.close();
    },
  };
}

export class QueueApp {
  readonly #library: Library;
  #stopWorker = async (): Promise<void> => {};
  readonly #done = new Inbox();

  constructor(address: ServersUnderTest) {
    this.#library = 'urls' in address ? halodAt(address.urls) : bullmqAt(address.redisPort);
  }

  async startWorker(handlerMs: number): Promise<void> {
    this.#stopWorker = await this.#library.work(async ({ data }) => {
      if (handlerMs > 0) await pause(handlerMs);
      this.#done.receive(data);
    });
  }

  stopWorker(): Promise<void> {
    return this.#stopWorker();
  }

  /** Resolves with the ms from the adding of each job until its end. */
  untilDone(count: number): Promise<number[]> {
    return this.#done.until(count);
  }

  async addAtOnce(count: number): Promise<void> {
    await times(count, CONCURRENCY, () => this.#library.add());
  }

  async addEvery(ms: number, count: number): Promise<void> {
    for (let i = 0; i < count; i++) await Promise.all([this.#library.add(), pause(ms)]);
  }

  /** Adds each job when this process has run the one before. */
  addOneByOne(count: number): Promise<number[]> {
    return times(count, 1, () => this.#done.until(1, this.#library.add()));
  }
}

exposeToParent((address: ServersUnderTest) => new QueueApp(address));
