/** Fits the budgets for history and for slow clients to the machine, by the formula in docs/sizing.md, without clients and patterns. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { inheritedMemoryLimit } from './cgroup-memory.js';
import { MiB } from './kinds.js';
import { DEFAULTS, type NodeOptions } from './options.js';
import { formatBytes } from './values.js';

/** What the app, the node's code, connections and publishes in flight take besides the two budgets. */
const BASE_BYTES = 350 * MiB;
/** The resident bytes for each byte of a history of small channels or keys, including their garbage on the heap. */
const RESIDENT_FACTOR = 4;
/** Small channels and keys take more of the heap than they count for, and the app needs its part too. */
const HEAP_FACTOR = 4;
/** The smallest `historyMemory`. Budgets are multiples of it, so that machines of one type get the same despite small differences. */
const STEP_BYTES = 16 * MiB;
/** Memory is short above these shares of its limits. V8 needs room to collect the heap, and gives up before it is full. */
const SHORT_SHARE = { total: 0.85, heap: 0.7 } as const;
/** The primary process tells its workers in this variable how many they are, because each runs with `--workers 1`. */
export const WORKERS_VARIABLE = '_HALOD_WORKERS';

export interface MachineMemory {
  /** The limit of the container, or else the memory of the machine. */
  readonly totalBytes: number;
  /** The limit of the JavaScript heap. */
  readonly heapBytes: number;
}

type Budgets = Pick<NodeOptions, 'historyMemory' | 'clientMemory'>;

/** The memory of this process. A worker of `halod start --workers` has its share of the machine. */
export function machineMemory(): MachineMemory {
  const workers = Number(process.env[WORKERS_VARIABLE]) || 1;
  // without a limit, the result is 0, undefined or 2^64, depending on the runtime
  const containerBytes = process.constrainedMemory?.() || Number.POSITIVE_INFINITY;
  const visibleBytes = Math.min(containerBytes, totalmem());
  return { totalBytes: Math.min(visibleBytes, inheritedMemoryLimit()) / workers, heapBytes: heapLimit(visibleBytes) };
}

function heapLimit(visibleBytes: number): number {
  // Bun's heap has no limit of its own
  if (process.versions['bun'] !== undefined) return Number.POSITIVE_INFINITY;
  // `heap_size_limit` includes the young generation, so it can be far above what a flag allows for the old one
  const flags = `${process.env['NODE_OPTIONS']} ${process.execArgv}`.replaceAll('_', '-');
  const last = (flag: RegExp): number => Number([...flags.matchAll(flag)].at(-1)?.[1]);
  const share = last(/--max-old-space-size-percentage[= ,]([\d.]+)/g) / 100;
  const oldBytes = share * visibleBytes || last(/--max-old-space-size=(\d+)/g) * MiB;
  return Math.min(getHeapStatistics().heap_size_limit, oldBytes || Number.POSITIVE_INFINITY);
}

/** `comingBytes`: what the heap is about to grow by. */
export function isMemoryShort(comingBytes = 0): boolean {
  const { totalBytes, heapBytes } = machineMemory();
  const isHeapShort = getHeapStatistics().used_heap_size + comingBytes > heapBytes * SHORT_SHARE.heap;
  return isHeapShort || process.memoryUsage.rss() + comingBytes > totalBytes * SHORT_SHARE.total;
}

/** The largest budgets that fit whatever fills them, up to the usual defaults. */
export function defaultBudgets({ totalBytes, heapBytes }: MachineMemory): Budgets {
  const bytes = (totalBytes - BASE_BYTES) / (RESIDENT_FACTOR + 1);
  return {
    historyMemory: roundDown(Math.min(DEFAULTS.historyMemory, bytes, heapBytes / HEAP_FACTOR)),
    clientMemory: roundDown(Math.min(DEFAULTS.clientMemory, bytes)),
  };
}

/** Warnings about budgets that the process may not survive. They allow for twice the history that is safe with any content. */
export function budgetWarnings({ historyMemory, clientMemory }: Budgets, machine: MachineMemory): string[] {
  const { totalBytes, heapBytes } = machine;
  const spareBytes = totalBytes - BASE_BYTES;
  const client = Math.min(clientMemory, roundDown(spareBytes / 2));
  const [ofTotal, ofHeap] = [(spareBytes - client) / RESIDENT_FACTOR, heapBytes / HEAP_FACTOR];
  const history = roundDown(Math.min(ofTotal, ofHeap));
  const total = `the ${Math.round(totalBytes / MiB)} MiB of memory that this process has`;
  const heap = `a JavaScript heap of ${Math.round(heapBytes / MiB)} MiB`;
  const warning = (flag: string, bytes: number, limit: string, fitting: number): string =>
    `${flag} (${formatBytes(bytes)}) does not fit into ${limit}, so the process may die before it is full; ` +
    `set it to ${formatBytes(fitting)}, or give the process more`;
  return [
    historyMemory > 2 * history && warning('--history-memory', historyMemory, ofHeap < ofTotal ? heap : total, history),
    clientMemory > 2 * client && warning('--client-memory', clientMemory, total, client),
  ].filter((text) => text !== false);
}

function roundDown(bytes: number): number {
  return Math.max(1, Math.floor(bytes / STEP_BYTES)) * STEP_BYTES;
}
