/** A process with one node. The app in it streams answers and runs a worker. */
import { setTimeout as pause } from 'node:timers/promises';
import { writeHeapSnapshot } from 'node:v8';
import { type CreateNodeOptions, createNode } from '../../lib/index.js';
import { measureMemory, type NodeMemory } from '../harness/node-memory.js';
import { exposeToParent } from '../harness/remote.js';

export interface SoakNode {
  url(): string;
  answer(channel: string, chunks: readonly string[]): Promise<void>;
  sample(): NodeMemory;
  writeHeap(file: string): void;
}

interface Job {
  readonly replyTo: string;
  readonly result: string | number;
}

const CHUNK_MS = 100;

exposeToParent(async (options: CreateNodeOptions): Promise<SoakNode> => {
  const node = await createNode({ data: false, ...options });
  await node.consume<Job>('jobs', { match: 'job:*' }, ({ data }) => node.publish(data.replyTo, data.result)).ready();
  return {
    url: () => node.url,
    async answer(channel, chunks) {
      const writer = node.writable(channel).getWriter();
      for (const chunk of chunks) await writer.write(chunk).then(() => pause(CHUNK_MS));
      await writer.close();
    },
    sample: () => measureMemory(node),
    writeHeap: (file) => void writeHeapSnapshot(file),
  };
});
