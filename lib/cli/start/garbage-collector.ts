/** Settings of V8's garbage collector for a process that is only a node. An app that embeds a node keeps its own. */
import { availableParallelism } from 'node:os';
import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/**
 * A minor GC pauses the node for about 1 ms per MiB of live objects, and during a burst most young objects are live. So the
 * young generation is kept well below Node 24's default of 64 MiB, but large enough that messages in flight are not promoted.
 */
const SEMI_SPACE_MIB = 8;
/**
 * V8 lets the old generation grow by as little as a tenth between major GCs, but begins the next one while there is still room for
 * the young generation. Without this headroom, V8 runs several major GCs per second when a small heap is under load.
 */
const OLD_GROWTH_MIB = 96;
/** Below the minimum the heap is so large that a tenth is enough. The maximum is V8's own. */
const GROWTH_PERCENT = { min: 25, max: 300 } as const;

export function tuneGarbageCollector(): void {
  // After one slow moment V8 treats messages in flight as long-lived, and creates them in the old generation from then on.
  setFlagsFromString('--no-allocation-site-pretenuring');
  // Without a spare core, a collection waits for its helper threads.
  if (availableParallelism() <= 2) setFlagsFromString('--no-parallel-scavenge');
  const isChosenByOperator = /semi[-_]space/.test(`${process.execArgv} ${process.env['NODE_OPTIONS']}`);
  if (isChosenByOperator) return;
  steerSemiSpace();
  steerOldSpace();
  freeBuffersInMinorGcs();
}

/**
 * V8 starts a minor GC when new buffers add up to a multiple of the flag below. With Node 24's default, the limit for a
 * major GC is reached first, so large messages cause one major GC after another. The flag is set only on Node 24,
 * because V8 prints an error for a flag that it does not know.
 */
function freeBuffersInMinorGcs(): void {
  if (process.versions.node.startsWith('24.'))
    setFlagsFromString(`--scavenger-max-new-space-capacity-mb=${SEMI_SPACE_MIB}`);
}

/** V8 takes the growth as a percentage of the heap, and reads it at the end of each major GC. With 0, V8 chooses the growth. */
function steerOldSpace(): void {
  const update = (): void => {
    const spaces = getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'));
    const mib = spaces.reduce((sum, { space_used_size }) => sum + space_used_size, 0) / 2 ** 20;
    const percent = Math.min(GROWTH_PERCENT.max, Math.ceil((100 * OLD_GROWTH_MIB) / mib));
    setFlagsFromString(`--heap-growing-percent=${percent < GROWTH_PERCENT.min ? 0 : percent}`);
  };
  update();
  new PerformanceObserver((list) => {
    const kinds = list.getEntries().map((entry) => (entry as { detail?: NodeGCPerformanceDetail }).detail?.kind);
    if (kinds.includes(constants.NODE_PERFORMANCE_GC_MAJOR)) update();
  }).observe({ entryTypes: ['gc'] });
}

/** V8 reads the maximum size only at the start, but the growth factor each time the space grows. A factor of 1 stops the growth. */
function steerSemiSpace(): void {
  let factor = 0;
  const update = (): void => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    if (space === undefined) return;
    const mib = Math.max(1, Math.round((space.space_used_size + space.space_available_size) / 2 ** 20));
    const wanted = Math.max(1, Math.floor(SEMI_SPACE_MIB / mib));
    if (wanted !== factor) setFlagsFromString(`--semi-space-growth-factor=${wanted}`);
    factor = wanted;
  };
  update();
  new PerformanceObserver(update).observe({ entryTypes: ['gc'] });
}
