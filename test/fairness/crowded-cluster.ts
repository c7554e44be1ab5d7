/** A cluster with little memory, under virtual time. */
import type { ChannelsOptions } from '../../lib/core/log/options.js';
import type { AppendResult, NewMessage } from '../../lib/wire/entry/entry.js';
import type { TestNode } from '../core/cluster.js';
import { PatternCluster } from '../core/features/patterns/cluster.js';
import { times } from './row.js';

export const MEMORY = 1_000_000;

export type MessageFields = Partial<Omit<NewMessage, 'data'>> & { readonly data?: unknown };

export class CrowdedCluster extends PatternCluster {
  constructor(count = 1, channels: Partial<ChannelsOptions> = {}) {
    super(count, { historyBytesPerNode: MEMORY, ...channels });
  }

  /** Does not wait for the answer. */
  begin(
    user: string,
    { data = 1, ...fields }: MessageFields,
    node = this.live[0]!,
  ): { result: AppendResult | undefined } {
    return this.publish(node, 'room', data, undefined, undefined, { user, ...fields });
  }

  /** Publishes `count` messages, 50 in each turn, and returns how many were stored. */
  flood(user: string, count: number, fieldsOf: (i: number) => MessageFields): number {
    let stored = 0;
    for (let from = 0; from < count; from += 50) {
      const turn = times(Math.min(50, count - from), (i) => this.begin(user, fieldsOf(from + i)));
      this.runUntil(() => turn.every(({ result }) => result !== undefined), 12_000);
      stored += turn.filter(({ result }) => result!.ok).length;
    }
    return stored;
  }

  /** Sets large keys and then small ones, as many as the user may. */
  fillKeys(user: string, fieldsOf: (i: number) => MessageFields = () => ({})): void {
    this.flood(user, 200, (i) => ({ key: `large${i}${user.length}`, data: 'x'.repeat(10_000), ...fieldsOf(i) }));
    this.flood(user, 200, (i) => ({ key: `small${i}${user.length}`, ...fieldsOf(i) }));
  }

  /** Whether the user can set a new key at every owner. */
  setsKeys(user: string): boolean {
    return this.live.every((node) => this.send(1, { user, key: `of ${user}`, channel: this.channelAt(node) }).ok);
  }

  channelAt(owner: TestNode): string {
    return times(200, (i) => `probe${i}`).find((channel) => this.ownerOf(channel) === owner)!;
  }
}
