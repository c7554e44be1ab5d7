/** Settings of V8's garbage collector for a process that is only a node. An app that embeds a node keeps its own. */
import { availableParallelism } from 'node:os';
import { setFlagsFromString } from 'node:v8';

export function tuneGarbageCollector(): void {
  // After one slow moment V8 takes messages in flight for long-lived, and creates them in the old generation from then on.
  setFlagsFromString('--no-allocation-site-pretenuring');
  // A small young generation is collected so often that short-lived objects of new connections get promoted.
  setFlagsFromString('--semi-space-growth-factor=16');
  // Without a spare core, a collection waits for its helper threads.
  if (availableParallelism() <= 2) setFlagsFromString('--no-parallel-scavenge');
}
