/** A process with one node, whose clocks skip when main.ts says so. */
import { writeHeapSnapshot } from 'node:v8';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { type CreateNodeOptions, createNode } from '../../lib/index.js';
import { measureMemory, type NodeMemory } from '../harness/node-memory.js';
import { exposeToParent } from '../harness/remote.js';
import { SkippingClock } from './skipping-clock.js';

export interface ChurnNode {
  url(): string;
  skip(ms: number, at: number): void;
  sample(): NodeMemory;
  writeHeap(file: string): void;
}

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
    sample: () => measureMemory(node),
    writeHeap: (file) => void writeHeapSnapshot(file),
  };
});
