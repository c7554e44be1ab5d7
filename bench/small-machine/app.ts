/** An Express app with an embedded node, data of its own on the heap, and routes that publish and report. */
import { setImmediate } from 'node:timers/promises';
import { getHeapStatistics } from 'node:v8';
import express from 'express';
import { type CreateNodeOptions, createNode, type HalodError } from '../../lib/index.js';

export interface SmallAppSetup {
  readonly port: number;
  readonly ownMiB: number;
  readonly options: Pick<CreateNodeOptions, 'seeds' | 'apiKey' | 'clusterSecret' | 'historyMemory'>;
}

/** Publishes the messages with the numbers `from` to `from + count`, without waiting for one before the next. */
export interface MessageRange {
  /** Message n goes to the channel `${prefix}:${n % channels}`. */
  readonly prefix: string;
  readonly channels: number;
  readonly bytes: number;
  readonly hasKeys?: boolean;
  readonly from: number;
  readonly count: number;
}

/** How many publishes were `stored`, or failed with each code. */
export type Outcomes = Record<string, number>;

export interface HeldByNode {
  readonly historyMemory: number;
  readonly heapLimit: number;
  readonly channels: number;
  readonly entries: number;
  readonly closedSlow: number;
}

const PUBLISHES_PER_TURN = 500;

const { port, ownMiB, options }: SmallAppSetup = JSON.parse(process.argv[2]!);
// each array takes 8 KiB
const ownData = Array.from({ length: ownMiB * 128 }, () => new Array<number>(1_024).fill(0.5));
const app = express().use(express.json());
const server = app.listen(port, '127.0.0.1');
// otherwise a request could meet a connection that is just being closed, which would look like a crash
server.keepAliveTimeout = 0;
const halod = await createNode({ server, anonymous: true, data: false, ...options });

app.get('/own', (_, res) => res.json(ownData.length));

app.get('/state', (_, res) => {
  const { channels, entries } = halod.core.channels.store.sizes;
  const [{ historyMemory }, { closedSlow }] = [halod.options, halod.stats];
  const state: HeldByNode = {
    historyMemory,
    heapLimit: getHeapStatistics().heap_size_limit,
    channels,
    entries,
    closedSlow,
  };
  res.json(state);
});

app.post('/publish', async (req, res) => {
  const { prefix, channels, bytes, hasKeys, from, count }: MessageRange = req.body;
  const outcomes: Outcomes = {};
  let left = count;
  const note = (outcome: string): void => {
    outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    if (--left === 0) res.json(outcomes);
  };
  for (let n = from; n < from + count; n++) {
    halod.publish(`${prefix}:${n % channels}`, 'x'.repeat(bytes - 2), hasKeys ? { key: `key-${n}` } : {}).then(
      () => note('stored'),
      ({ code }: HalodError) => note(code),
    );
    if (n % PUBLISHES_PER_TURN === 0) await setImmediate();
  }
});
