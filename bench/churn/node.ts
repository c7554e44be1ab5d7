/** A process with one node, whose clocks skip when main.ts says so. */
import { getHeapCodeStatistics, setFlagsFromString, writeHeapSnapshot } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { type CreateNodeOptions, createNode } from '../../lib/index.js';
import { exposeToParent } from '../harness/remote.js';
import { SkippingClock } from './skipping-clock.js';

/** In bytes, after a garbage collection. */
export interface ChurnSample {
  readonly heap: number;
  /** The part of the heap that is compiled code. It grows for as long as V8 finds functions to optimize. */
  readonly code: number;
  readonly buffers: number;
  readonly resident: number;
  readonly history: number;
  readonly channels: number;
}

export interface ChurnNode {
  url(): string;
  skip(ms: number, at: number): void;
  sample(): ChurnSample;
  writeHeap(file: string): void;
}

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');
const clock = new SkippingClock();
// a node would take a skip for a long suspension, and begin again, which would also free whatever it has leaked
Object.assign(TIMEOUTS, { stallMaxMs: Number.POSITIVE_INFINITY });

exposeToParent(async (options: CreateNodeOptions): Promise<ChurnNode> => {
  const node = await createNode(options);
  // each skip causes warnings about a stalled node and a slow disk
  node.on('warning', () => undefined);
  return {
    url: () => node.url,
    skip: (ms, at) => clock.skip(ms, at),
    sample() {
      // buffers that one collection finds are only subtracted by the next
      collectGarbage();
      collectGarbage();
      const { heapUsed, external, rss } = process.memoryUsage();
      const { totalBytes, channels } = node.core.channels.stats();
      const compiled = getHeapCodeStatistics();
      const code = compiled.code_and_metadata_size + compiled.bytecode_and_metadata_size;
      return { heap: heapUsed, code, buffers: external, resident: rss, history: totalBytes, channels };
    },
    writeHeap: (file) => void writeHeapSnapshot(file),
  };
});
