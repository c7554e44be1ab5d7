/** Settings of V8's garbage collector for a process that is only a node. An app that embeds a node keeps its own. */
import { availableParallelism } from 'node:os';
import { setFlagsFromString } from 'node:v8';

export function tuneGarbageCollector(): void {
  // After one slow moment V8 takes messages in flight for long-lived, and creates them in the old generation from then on.
  setFlagsFromString('--no-allocation-site-pretenuring');
  // While the young generation is small, it is collected often, and garbage of new connections moves to the old one.
  setFlagsFromString('--semi-space-growth-factor=16');
  // Without a spare core, a collection waits for its helper threads.
  if (availableParallelism() <= 2) setFlagsFromString('--no-parallel-scavenge');
}
