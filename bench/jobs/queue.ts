/** An app in a process of its own, which adds and runs jobs with halod or BullMQ. Each job has 100 bytes of text. */
import { createRequire } from 'node:module';
import { setTimeout as pause } from 'node:timers/promises';
import { publisher } from '../../lib/client/index.js';
import { exposeToParent } from '../harness/remote.js';

const JOB = { text: 'x'.repeat(100) };
/** halod's default. */
const CONCURRENCY = 100;

export type ServersUnderTest = { readonly urls: readonly string[] } | { readonly redisPort: number };

interface Library {
  add(): Promise<unknown>;
  /** Resolves with a function that stops the worker. */
  work(handler: () => Promise<void>): Promise<() => Promise<void>>;
}

function halodAt(urls: readonly string[]): Library {
  const app = publisher(urls);
  return {
    add: () => app.publish(`job:${crypto.randomUUID()}`, JOB),
    async work(handler) {
      const worker = app.consume('jobs', { match: 'job:*' }, handler);
      await worker.ready();
      return () => worker.close();
    },
  };
}

function bullmqAt(port: number): Library {
  const { Queue, Worker } = createRequire(`${process.cwd()}/bench/peers/package.json`)('bullmq');
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true } });
  return {
    add: () => queue.add('job', JOB),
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
  /** The jobs that have run, and that no call of `untilDone` has counted yet. */
  #done = 0;
  #onDone = (): void => {};

  constructor(address: ServersUnderTest) {
    this.#library = 'urls' in address ? halodAt(address.urls) : bullmqAt(address.redisPort);
  }

  async startWorker(handlerMs: number): Promise<void> {
    this.#stopWorker = await this.#library.work(async () => {
      if (handlerMs > 0) await pause(handlerMs);
      this.#done++;
      this.#onDone();
    });
  }

  stopWorker(): Promise<void> {
    return this.#stopWorker();
  }

  async untilDone(count: number): Promise<void> {
    if (this.#done < count)
      await new Promise<void>((resolve) => (this.#onDone = () => void (this.#done >= count && resolve())));
    this.#done -= count;
  }

  async addAtOnce(count: number): Promise<void> {
    let left = count;
    const addSome = async (): Promise<void> => {
      while (left-- > 0) await this.#library.add();
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, addSome));
  }

  async addEvery(ms: number, count: number): Promise<void> {
    for (let i = 0; i < count; i++) await Promise.all([this.#library.add(), pause(ms)]);
  }

  /** Adds each job when this process has run the one before. */
  async addOneByOne(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await Promise.all([this.#library.add(), this.untilDone(1)]);
  }
}

exposeToParent((address: ServersUnderTest) => new QueueApp(address));
