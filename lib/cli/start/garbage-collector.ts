/** Settings of V8's garbage collector for a process that is only a node. An app that embeds a node keeps its own. */
import { availableParallelism } from 'node:os';
import { constants, PerformanceObserver, type PerformanceObserverEntryList } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';

/**
 * A minor GC pauses the node for about 1 ms per MiB of live objects, and during a burst most young objects are live. So the
 * young generation is kept well below Node's default, but large enough that messages in flight are not promoted.
 */
const SEMI_SPACE_MIB = 8;
/**
 * V8 lets the old generation grow by as little as a tenth between major GCs, but begins the next one while there is still room for
 * the young generation. Without this headroom, V8 runs several major GCs per second when a small heap is under load.
 */
const OLD_GROWTH_MIB = 96;
/** Below the minimum the heap is so large that a tenth is enough. The maximum is V8's own. */
const GROWTH_PERCENT = { min: 25, max: 300 } as const;
/** Half of the growth of external memory after which V8 starts a major GC. */
const BUFFER_GROWTH_MIB = 32;

export function tuneGarbageCollector(): void {
  // After one slow moment V8 treats messages in flight as long-lived, and creates them in the old generation from then on.
  setFlagsFromString('--no-allocation-site-pretenuring');
  // Without a spare core, a collection waits for its helper threads.
  if (availableParallelism() <= 2) setFlagsFromString('--no-parallel-scavenge');
  const isChosenByOperator = /semi[-_]space/.test(`${process.execArgv} ${process.env['NODE_OPTIONS']}`);
  if (isChosenByOperator) return;
  steerSemiSpace();
  steerOldSpace();
  steerExternalMemory();
}

/**
 * Node.js reports external memory for each TLS connection, and V8 marks the whole heap whenever that memory has grown by a
 * fixed amount: after about 600 connections. With the flag below, V8 waits until it has grown by a percentage. Dead
 * buffers would then pile up too, so the flag is set only while buffers are not what grows.
 */
function steerExternalMemory(): void {
  let lowestMib = 0;
  let haveBuffersGrown = false;
  const setFlag = (isSet: boolean): void =>
    setFlagsFromString(`--${isSet ? '' : 'no-'}external-memory-accounted-in-global-limit`);
  new PerformanceObserver((list) => {
    // this figure counts buffers, but not TLS connections
    const mib = getHeapStatistics().external_memory / 2 ** 20;
    lowestMib = Math.min(lowestMib, mib);
    if (!haveBuffersGrown && mib > lowestMib + BUFFER_GROWTH_MIB) {
      haveBuffersGrown = true;
      setFlag(false);
    }
    for (const { flags } of majorGcsIn(list)) {
      if (!haveBuffersGrown && flags & constants.NODE_PERFORMANCE_GC_FLAGS_ALL_EXTERNAL_MEMORY) setFlag(true);
      lowestMib = mib;
      haveBuffersGrown = false;
    }
  }).observe({ entryTypes: ['gc'] });
}

interface GcDetail {
  readonly kind: number;
  readonly flags: number;
}

function majorGcsIn(list: PerformanceObserverEntryList): GcDetail[] {
  return list
    .getEntries()
    .flatMap((entry) => (entry as { detail?: GcDetail }).detail ?? [])
    .filter(({ kind }) => kind === constants.NODE_PERFORMANCE_GC_MAJOR);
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
    if (majorGcsIn(list).length > 0) update();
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
