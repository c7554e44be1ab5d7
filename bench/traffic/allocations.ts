/** Estimates the bytes that halod's own functions allocate on V8's heap, including those that are collected at once. */

import { type HeapProfiler, Session } from 'node:inspector';
import { LIBRARY } from './calls.js';

const SAMPLING = {
  samplingInterval: 8_192,
  includeObjectsCollectedByMajorGC: true,
  includeObjectsCollectedByMinorGC: true,
};

/** Optimized code allocates less, so run the work once before. */
export function bytesAllocatedDuring(work: () => void): number {
  let bytes = 0;
  const session = new Session();
  session.connect();
  session.post('HeapProfiler.startSampling', SAMPLING);
  work();
  session.post('HeapProfiler.stopSampling', (error, result) => {
    if (!error) bytes = bytesOfLibrary(result.profile.head, false);
  });
  session.disconnect();
  if (bytes === 0) throw new Error('V8 has sampled no allocations');
  return bytes;
}

/** What V8's and Node's own functions allocate counts for their caller. */
function bytesOfLibrary(node: HeapProfiler.SamplingHeapProfileNode, isCalledByLibrary: boolean): number {
  const { url } = node.callFrame;
  const counts = url.startsWith('file:') ? url.startsWith(LIBRARY) : isCalledByLibrary;
  return node.children.reduce((sum, child) => sum + bytesOfLibrary(child, counts), counts ? node.selfSize : 0);
}
