/** What patterns cost: deliveries, and readers that resume over many channels. */
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { PATTERN_PACE_MS, type PageAnswer } from '../../../../lib/wire/client/pattern-pages.js';
import type { ServerMessageOf } from '../../../../lib/wire/messages.js';
import { sum } from '../../../harness/stats.js';
import { until } from '../../../torture/harness/cluster.js';
import type { ScaleBed } from '../bed.js';
import type { ScaleCase } from '../case.js';
import { publishAll, SHORT_TEXT } from '../history.js';

const MATCH = 'job:*';
const DELIVERY = { readers: 200, batch: 20, pauseMs: 10 } as const;
const TOGETHER = { readers: 1_000, pages: 3 } as const;
const PAUSE_MAX_MS = 50;
const DEADLINE_MS = 120_000;

/** A client that only counts its messages. It does not parse pages, which would take much longer than sending them. */
class CountingReader {
  count = 0;
  retries = 0;
  readonly #socket: WebSocket;
  #pagesLeft = 0;
  #askedAt = Number.NEGATIVE_INFINITY;
  #after = '';

  private constructor(url: string) {
    this.#socket = new WebSocket(`${url.replace('http', 'ws')}/v1/ws?relay=1`);
    this.#socket.on('message', (frame: Buffer) => this.#onFrame(frame));
  }

  static async open(bed: ScaleBed, count: number): Promise<CountingReader[]> {
    const { urls } = bed.cluster;
    const readers: CountingReader[] = [];
    for (let i = 0; i < count; i++) {
      readers.push(new CountingReader(urls[i % urls.length]!));
      await once(readers[i]!.#socket, 'open');
      readers[i]!.#socket.on('error', () => undefined);
    }
    return readers;
  }

  get isDone(): boolean {
    return this.#pagesLeft === 0;
  }

  subscribe(channel: string): void {
    this.#socket.send(JSON.stringify({ type: 'subscribe', channel }));
  }

  read(after: string, pages = Number.POSITIVE_INFINITY): void {
    this.#pagesLeft = pages;
    this.#ask(after);
  }

  close(): void {
    this.#socket.terminate();
  }

  /** At the pace of halod's client. */
  #ask(after: string): void {
    const earlyMs = this.#askedAt + PATTERN_PACE_MS - performance.now();
    if (earlyMs > 0) return void setTimeout(() => this.#ask(after), earlyMs);
    this.#askedAt = performance.now();
    this.#after = after;
    this.#socket.send(JSON.stringify({ type: 'history', ref: 0, match: MATCH, after, wait: 4 }));
  }

  #onError({ ref, error }: ServerMessageOf<'error'>): void {
    if (ref === undefined || !error.retry) throw new Error(error.message);
    this.retries++;
    this.#ask(this.#after);
  }

  #onFrame(frame: Buffer): void {
    for (let at = frame.indexOf('"time":'); at >= 0; at = frame.indexOf('"time":', at + 1)) this.count++;
    const head = frame.toString('latin1', 0, 200);
    if (head.startsWith('{"type":"error"')) return this.#onError(JSON.parse(String(frame)));
    if (!head.startsWith('{"type":"history"') || --this.#pagesLeft === 0) return;
    this.#ask(/"position":"([^"]+)"/.exec(frame.toString('latin1', frame.lastIndexOf('"position":')))![1]!);
  }
}

async function positionNow(bed: ScaleBed): Promise<string> {
  return (await bed.call<PageAnswer>('GET', `/v1/poll?match=${MATCH}&wait=0`)).position;
}

export const patternDeliveries: ScaleCase = {
  name: 'pattern',
  title: `Deliveries to ${DELIVERY.readers} readers of a pattern`,
  unit: 'delivery',
  sizeName: 'messages',
  usualSize: 2_000,
  nodes: 3,
  async run(bed, size) {
    const measure = async (begin: (reader: CountingReader) => void) => {
      const readers = await CountingReader.open(bed, DELIVERY.readers);
      for (const reader of readers) begin(reader);
      let published = 0;
      const deliver = async (): Promise<number> => {
        for (let sent = 0; sent < size; sent += DELIVERY.batch) {
          await publishAll(bed, DELIVERY.batch, () => ({ channel: 'job:1', data: SHORT_TEXT }));
          await pause(DELIVERY.pauseMs);
        }
        published += size;
        await until('all readers have all messages', DEADLINE_MS, () =>
          readers.every(({ count }) => count === published),
        );
        return size * readers.length;
      };
      // the readers must have begun, and the first round runs code that is not compiled yet
      await pause(1_000);
      await deliver();
      const measurement = await bed.measure(deliver);
      for (const reader of readers) reader.close();
      return measurement;
    };
    const plain = await measure((reader) => reader.subscribe('job:1'));
    const after = await positionNow(bed);
    const measurement = await measure((reader) => reader.read(after));
    const value = measurement.microsPerUnit / plain.microsPerUnit;
    return { ...measurement, figures: [{ name: 'cost ÷ that of a plain delivery', value, unit: '×', goalMax: 1.5 }] };
  },
};

export const resumedPattern: ScaleCase = {
  name: 'resumed',
  title: 'A pattern is resumed over many channels with one message each',
  unit: 'channel',
  sizeName: 'channels',
  usualSize: 10_000,
  nodes: 3,
  async run(bed, size) {
    const after = await positionNow(bed);
    await publishAll(bed, size, (i) => ({ channel: `job:${i}`, data: SHORT_TEXT }));
    const [single, ...many] = await CountingReader.open(bed, 1 + TOGETHER.readers);
    const alone = await bed.measure(async () => {
      single!.read(after);
      await until('the reader has all messages', DEADLINE_MS, () => single!.count === size);
      return size;
    });
    single!.close();
    // only the first pages, because all of them would be 20 GB
    const together = await bed.measure(async () => {
      for (const reader of many) reader.read(after, TOGETHER.pages);
      await until('all readers have their pages', DEADLINE_MS, () => many.every(({ isDone }) => isDone));
      return size;
    });
    for (const reader of many) reader.close();
    const figures = [
      { name: 'longest turn with one reader', value: alone.longestTurnMs, unit: 'ms', goalMax: PAUSE_MAX_MS },
      {
        name: `longest turn with ${many.length} readers`,
        value: together.longestTurnMs,
        unit: 'ms',
        goalMax: PAUSE_MAX_MS,
      },
      { name: 'seconds for one reader', value: alone.seconds },
      { name: 'requests of one reader that failed', value: single!.retries },
      { name: 'requests of the others that failed', value: sum(many.map(({ retries }) => retries)) },
    ];
    return { ...alone, figures };
  },
};
