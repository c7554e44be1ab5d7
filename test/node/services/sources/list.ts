/** A source that an app defines, and ways to watch the node that runs it. */
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { removeDirectory, temporaryDirectory } from '../../../../bench/harness/servers.js';
import { sourcesAt } from '../../../../bench/sources/faults.js';
import { until as eventually } from '../../../../bench/torture/harness/cluster.js';
import type { GivenOptions, Node, SourceOptions } from '../../../../lib/index.js';
import type { SourceStatus } from '../../../../lib/node/services/sources/status.js';

/** A queue in memory. An entry's position is its number. */
export class List {
  readonly entries: (string | Uint8Array)[] = [];
  /** The position of each call of `read`. */
  readonly starts: unknown[] = [];
  failure: Error | null = null;
  readers = 0;

  add(...values: unknown[]): void {
    this.entries.push(...values.map((value) => JSON.stringify(value)));
  }

  source(channel = 'out'): SourceOptions {
    return { name: 'list', channel, read: (position: number | undefined, signal) => this.#read(position, signal) };
  }

  async *#read(position: number | undefined, signal: AbortSignal) {
    this.starts.push(position);
    this.readers++;
    try {
      for (let next = position ?? 0; ; await pause(5, undefined, { signal })) {
        if (this.failure !== null) throw this.failure;
        const entries = this.entries
          .slice(next)
          .map((json, i) => ({ id: `${next + i + 1}`, json, position: next + i + 1 }));
        next += entries.length;
        yield { entries, lag: 0 };
      }
    } finally {
      this.readers--;
    }
  }
}

export const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

export function collect(node: Node, channel: string, after = 'start'): unknown[] {
  const received: unknown[] = [];
  node
    .subscribe(channel, { after })
    .on('message', ({ data }) => received.push(data))
    .on('gap', () => received.push('gap'));
  return received;
}

export function statusWhen(node: Node, isWanted: (status: SourceStatus) => boolean): Promise<SourceStatus> {
  return eventually('the status', 20_000, async () => (await sourcesAt(node.url)).find(isWanted));
}

export function warningsOf(node: Node): string[] {
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  return warnings;
}

export function onDisk(t: ExecutionContext, options: GivenOptions): GivenOptions {
  const data = temporaryDirectory();
  t.teardown(() => removeDirectory(data));
  return { ...options, data };
}
