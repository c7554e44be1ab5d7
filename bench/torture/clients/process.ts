/** A process with many readers and publishers, which record their events in one file. */
import { setTimeout as pause } from 'node:timers/promises';
import { exposeToParent } from '../../harness/remote.js';
import { HistoryFile } from '../harness/recorder.js';
import { Addresses } from './addresses.js';
import { readWithCentrifuge } from './centrifugo-reader.js';
import { poll, readStream } from './http-readers.js';
import { readWithLibrary } from './library-reader.js';
import { ReaderRecorder } from './log.js';
import type { Acked, ClientsSetup } from './plan.js';
import { TorturePublisher } from './publishing.js';
import { readOverWebSocket } from './websocket-reader.js';

const SUBSCRIBE_TIMEOUT_MS = 60_000;
const FLUSH_INTERVAL_MS = 1_000;
const CONNECT_AT_ONCE = 50;

export class ClientProcess {
  readonly #file: HistoryFile;
  readonly #urls: readonly string[];
  readonly #readers: readonly ReaderRecorder[];
  readonly #publishers: readonly TorturePublisher[];

  constructor({ file, urls, readers, publishers }: ClientsSetup) {
    this.#file = new HistoryFile(file);
    setInterval(() => this.#file.flush(), FLUSH_INTERVAL_MS);
    this.#publishers = publishers.map((plan) => new TorturePublisher(plan, urls, this.#file));
    this.#urls = urls;
    this.#readers = readers.map((plan) => new ReaderRecorder(plan, this.#file));
  }

  /** Resolves when every reader is subscribed to all its channels. */
  async connect(): Promise<void> {
    let next = 0;
    const connectNext = async () => {
      while (next < this.#readers.length) {
        const recorder = this.#readers[next]!;
        startReader(recorder, this.#urls, next++);
        const isLate = await Promise.race([
          recorder.untilSubscribed,
          pause(SUBSCRIBE_TIMEOUT_MS, true, { ref: false }),
        ]);
        if (isLate) throw new Error(`${recorder.plan.client} (${recorder.plan.transport}) is not subscribed`);
      }
    };
    await Promise.all(Array.from({ length: CONNECT_AT_ONCE }, connectNext));
  }

  startPublishing(): void {
    for (const publisher of this.#publishers) publisher.start();
  }

  /** Each publisher immediately sends `count` extra messages to each channel; resolves when all have their results. */
  async burst(count: number): Promise<void> {
    await Promise.all(this.#publishers.map((publisher) => publisher.burst(count)));
  }

  /** Resolves with the acknowledged messages, once every publish has its result. */
  async stopPublishing(): Promise<Acked[]> {
    await Promise.all(this.#publishers.map((publisher) => publisher.stop()));
    return this.#publishers.flatMap(({ plan, ackedNumbers }) =>
      [...ackedNumbers].map(([channel, numbers]) => ({ channel, publisher: plan.name, numbers })),
    );
  }

  /** Resolves with [] when every reader has these messages, or after the timeout with up to 20 descriptions of missing ones. */
  async awaitAll(acked: readonly Acked[], timeoutMs: number): Promise<string[]> {
    const byChannel = new Map<string, Acked[]>();
    for (const item of acked) byChannel.set(item.channel, [...(byChannel.get(item.channel) ?? []), item]);
    const missingFor = (recorder: ReaderRecorder) =>
      recorder.channels.flatMap((channel) =>
        (byChannel.get(channel) ?? []).flatMap(({ publisher, numbers }) => {
          const first = numbers.find((n) => !recorder.has(channel, publisher, n));
          const { client, transport } = recorder.plan;
          return first === undefined ? [] : [`${client} (${transport}): ${publisher} ${first} in ${channel}`];
        }),
      );
    for (const deadline = performance.now() + timeoutMs; ; await pause(5)) {
      const missing = this.#readers.flatMap(missingFor);
      if (missing.length === 0 || performance.now() > deadline) return missing.slice(0, 20);
    }
  }

  counts() {
    const sum = { delivered: 0, gaps: 0, acked: 0, unknown: 0, refused: 0, pending: 0 };
    for (const { counts } of [...this.#readers, ...this.#publishers])
      for (const [name, count] of Object.entries(counts)) sum[name as keyof typeof sum] += count;
    return sum;
  }

  /** The node that each reader is connected to, '' for none. */
  connectedNodes(): [client: string, node: string][] {
    return this.#readers.map(({ plan, node }) => [plan.client, node]);
  }

  /** Called before the clients or nodes are closed, because what the clients notice then is not part of the run. */
  stopRecording(): void {
    this.#file.close();
  }
}

function startReader(recorder: ReaderRecorder, urls: readonly string[], firstUrlIndex: number): void {
  const addresses = new Addresses(urls, firstUrlIndex);
  recorder.subscribing();
  switch (recorder.plan.transport) {
    case 'library':
    case 'library-sse':
    case 'library-poll':
      return readWithLibrary(recorder, urls);
    case 'ws-json':
    case 'ws-msgpack':
      return readOverWebSocket(recorder, addresses);
    case 'sse':
    case 'ndjson':
      return readStream(recorder, addresses);
    case 'poll':
      return poll(recorder, addresses);
    case 'centrifugo-json':
    case 'centrifugo-protobuf':
      return readWithCentrifuge(recorder, addresses);
  }
}

exposeToParent(async (setup: ClientsSetup) => {
  const clients = new ClientProcess(setup);
  await clients.connect();
  return clients;
});
