/** The room with the large messages. It runs in a thread of its own, so that parsing them does not delay the other users' clients. */
import { setTimeout as pause } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import { connect, publisher } from '../../lib/client/index.js';

export interface RoomPlan {
  readonly urls: readonly string[];
  readonly readers: number;
  readonly seconds: number;
}

export interface RoomResult {
  /** From each publish to its acknowledgement. */
  readonly latenciesMs: readonly number[];
  readonly missing: number;
}

const RATE = 5;
/** With its quotes, it has 1 MB as JSON. */
const DATA = 'x'.repeat(999_998);

const { urls, readers, seconds } = workerData as RoomPlan;
let missing = RATE * seconds * readers;
for (let i = 0; i < readers; i++) {
  const client = connect(urls[i % urls.length]!, { user: `viewer-${i}` });
  client.subscribe('board', { after: 'start' }).on('message', () => missing--);
}
const app = publisher(urls);
const latencies: Promise<number>[] = [];
const startedAt = performance.now();
for (let i = 1; i <= RATE * seconds; i++) {
  const sentAt = performance.now();
  latencies.push(app.publish('board', DATA).then(() => performance.now() - sentAt));
  await pause(Math.max(0, startedAt + (1_000 * i) / RATE - performance.now()));
}
const latenciesMs = await Promise.all(latencies);
for (let tries = 0; missing > 0 && tries < 100; tries++) await pause(100);
parentPort!.postMessage({ latenciesMs, missing } satisfies RoomResult);
