/** Measures the memory of the process in which a node runs. */
import { getHeapCodeStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Node } from '../../lib/index.js';

/** In bytes, after a garbage collection. */
export interface NodeMemory {
  readonly heap: number;
  /** The part of the heap that is compiled code. It grows for as long as V8 finds functions to optimize. */
  readonly code: number;
  /** What Node calls external memory. */
  readonly buffers: number;
  /** Includes the buffers that are no longer used, but that V8 had not freed yet. */
  readonly buffersBeforeCollection: number;
  readonly resident: number;
  readonly history: number;
  readonly channels: number;
}

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

export function measureMemory(node: Node): NodeMemory {
  const buffersBeforeCollection = process.memoryUsage().external;
  // buffers that one collection finds are only subtracted by the next
  collectGarbage();
  collectGarbage();
  const { heapUsed, external, rss } = process.memoryUsage();
  const { totalBytes, channels } = node.core.channels.stats();
  const compiled = getHeapCodeStatistics();
  const code = compiled.code_and_metadata_size + compiled.bytecode_and_metadata_size;
  return {
    heap: heapUsed,
    code,
    buffers: external,
    buffersBeforeCollection,
    resident: rss,
    history: totalBytes,
    channels,
  };
}
