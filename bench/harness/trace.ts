/** Follows single messages through halod's nodes, with the records of trace-probe.ts, and says where their time has passed. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { mean, sum } from './stats.js';

export const TRACE_VARIABLE = 'BENCH_TRACE';
export const SAVE_INTERVAL_MS = 250;

export interface ProbeSetup {
  readonly directory: string;
  /** The messages of this many of the first channels are followed. */
  readonly channels: number;
}

export type TraceStep = 'read' | 'passed on' | 'delivered';

/** All times are microseconds. */
export type ProbeRecord =
  | { readonly kind: 'message'; readonly at: number; readonly step: TraceStep; readonly sentAt: number }
  | { readonly kind: 'cpu'; readonly at: number; readonly used: number }
  | { readonly kind: 'collection'; readonly at: number; readonly end: number };

export const DELAYS = {
  turn: 'unread while the node computes',
  core: 'unread while the node has no core',
  collection: 'in a garbage collection',
  held: 'read, and held by the node',
} as const;

type Delays = Record<keyof typeof DELAYS, number>;
type NodeTrace = ReturnType<typeof traceOf>;
type Sighting = NodeTrace['messages'][number] & { readonly node: NodeTrace };

export function readRecords(directory: string, pid: number): ProbeRecord[] {
  const lines = readFileSync(join(directory, `${pid}`), 'utf8').split('\n');
  return lines.slice(0, -1).flatMap((line) => JSON.parse(line) as ProbeRecord[]);
}

/**
 * The mean delays in ms of the messages that were sent since this time. Figures such as `typical turn` are of the fifth
 * around the median, and figures such as `slow turn` of the slowest fiftieth.
 */
export function delaysSince(from: number, nodes: readonly ProbeRecord[][]): Record<string, number> {
  const paths = new Map<number, Sighting[]>();
  for (const node of nodes.map(traceOf))
    for (const seen of node.messages.filter(({ sentAt }) => sentAt >= from))
      paths.set(seen.sentAt, [...(paths.get(seen.sentAt) ?? []), { ...seen, node }]);
  const all = [...paths.values()].map(delaysOf).sort((a, b) => sum(Object.values(a)) - sum(Object.values(b)));
  const groups = {
    typical: all.slice(0.4 * all.length, Math.ceil(0.6 * all.length)),
    slow: all.slice(0.98 * all.length),
  };
  const figures: Record<string, number> = {};
  for (const [group, messages] of Object.entries(groups))
    for (const name of Object.keys(DELAYS) as (keyof Delays)[])
      figures[`${group} ${name}`] = mean(messages.map((delays) => delays[name])) / 1e3;
  return figures;
}

function traceOf(records: readonly ProbeRecord[]) {
  return {
    messages: records.filter((record) => record.kind === 'message'),
    samples: records.filter((record) => record.kind === 'cpu'),
    collections: records.filter((record) => record.kind === 'collection'),
  };
}

/** The time between two sightings is put down to what the node of the second one did. */
function delaysOf(path: Sighting[]): Delays {
  const delays = { turn: 0, core: 0, collection: 0, held: 0 };
  let previous: { readonly at: number; readonly node?: NodeTrace } = { at: path[0]!.sentAt };
  for (const { at, node, step } of path.sort((a, b) => a.at - b.at)) {
    const from = previous.at;
    const collecting = sum(node.collections.map((gc) => Math.max(0, Math.min(at, gc.end) - Math.max(from, gc.at))));
    const rest = at - from - collecting;
    delays.collection += collecting;
    if (node === previous.node) delays.held += rest;
    else {
      const busyShare = Math.min(1, (cpuAt(node, at) - cpuAt(node, from)) / (at - from || 1));
      delays.turn += rest * busyShare;
      delays.core += rest * (1 - busyShare);
    }
    if (step === 'delivered') break;
    previous = { at, node };
  }
  return delays;
}

/** Interpolates between the two nearest samples. */
function cpuAt({ samples }: NodeTrace, time: number): number {
  const index = samples.findIndex(({ at }) => at >= time);
  const [before, after] = [samples[index - 1]!, samples[index]!];
  return before.used + ((after.used - before.used) * (time - before.at)) / (after.at - before.at);
}
