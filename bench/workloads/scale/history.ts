/** Fills the nodes of a case with history, and reads what they say about it. */
import { readFileSync } from 'node:fs';
import type { ScaleBed } from './bed.js';

/** Options with which a channel keeps a million messages. */
export const LONG_CHANNELS = ['--history', '1000000', '--history-bytes', '1024MiB'];
/** With its head, its names and its place in the indexes, a message with this data takes about a kilobyte. */
export const KILOBYTE = '.'.repeat(920);
export const SHORT_TEXT = 'a line of chat, about as long as most are';

export interface FillerMessage {
  readonly channel: string;
  readonly data: string;
  readonly id?: string;
  readonly key?: string;
}

/** Publishes `count` messages in batches, one batch at a time. Resolves with their positions. @throws if one is refused */
export async function publishAll(
  bed: ScaleBed,
  count: number,
  messageOf: (i: number) => FillerMessage,
  batchSize = 1_000,
): Promise<string[]> {
  const positions: string[] = [];
  for (let from = 0; from < count; from += batchSize) {
    const messages = Array.from({ length: Math.min(batchSize, count - from) }, (_, i) => messageOf(from + i));
    const { results } = await bed.call<{ results: { position?: string }[] }>('POST', '/v1/publish', { messages });
    for (const result of results) {
      if (result.position === undefined) throw new Error(`a message was refused: ${JSON.stringify(result)}`);
      positions.push(result.position);
    }
  }
  return positions;
}

/** A metric of the first node. */
export async function metric(bed: ScaleBed, name: string): Promise<number> {
  const text = await (await fetch(`${bed.cluster.urls[0]}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
}

/** The most memory that the process of the first node has had. */
export function peakMemoryMiB(bed: ScaleBed): number {
  const status = readFileSync(`/proc/${bed.cluster.live[0]!.pid}/status`, 'latin1');
  return Number(/^VmHWM:\s*(\d+) kB/m.exec(status)?.[1]) / 1024;
}
