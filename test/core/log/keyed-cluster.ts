/** A cluster with a short history, and calls that wait for their answers. */
import { type MembershipTiming, TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { AppendResult } from '../../../lib/wire/entry/entry.js';
import { type NewMessage, shownFieldsOf } from '../../../lib/wire/entry/entry.js';
import { TestCluster, type TestNode } from '../cluster.js';

const SHORT: Partial<ChannelsOptions> = {
  history: { messages: 2, bytes: 1_000_000, ageMs: 5_000 },
  emptyChannelTtlMs: 10_000,
  formerHolderMs: 20_000,
};

export class KeyedCluster extends TestCluster {
  readonly channels: Partial<ChannelsOptions>;

  constructor(
    count: number,
    channels: Partial<ChannelsOptions> = {},
    { hasDisks = false, timing = TIMINGS.local as MembershipTiming } = {},
  ) {
    super();
    this.hasDisks = hasDisks;
    this.channels = { ...SHORT, ...channels };
    this.startAll(count, { channels: this.channels, slots: 16, timing });
    this.run(1_000);
  }

  get live(): TestNode[] {
    return this.nodes.filter(({ alive }) => alive);
  }

  add(records?: Iterable<Uint8Array>): TestNode {
    const seeds = this.live.slice(0, 1).map(({ index }) => index);
    const node = this.start({ seeds, channels: this.channels, slots: 16, ...(records && { records }) });
    this.runUntil(() => this.agreed(this.live.length), 60_000);
    return node;
  }

  ownerOf(channel: string): TestNode {
    return this.live.find(({ core }) => core.channels.isReadable(channel))!;
  }

  /** Publishes to `room` unless `fields` name another channel, and waits for the answer. */
  send(data: unknown, fields: Parameters<TestCluster['publish']>[5] = {}, node = this.live[0]!): AppendResult {
    const sent = this.publish(node, 'room', data, undefined, undefined, fields);
    this.runUntil(() => sent.result !== undefined, 12_000);
    return sent.result!;
  }

  set(key: string, data: unknown, fields: Partial<NewMessage> = {}, node = this.live[0]!): AppendResult {
    return this.send(data, { key, ...fields }, node);
  }

  /** Cuts these nodes off from all others. Their links break, and new ones get no answer. */
  isolate(...nodes: TestNode[]): void {
    this.dropsFramesSilently = true;
    for (const one of nodes) for (const other of this.nodes) if (!nodes.includes(other)) this.cut(one, other);
  }

  rejoin(): void {
    this.dropsFramesSilently = false;
    this.heal();
    this.runUntil(() => this.agreed(this.live.length), 60_000);
    this.run(2_000);
  }

  backupOf(node: TestNode): Buffer[] {
    return Array.from(node.core.channels.backup(), (record) => Buffer.from(record));
  }

  page(node: TestNode, after: string, channel = 'room', limit = 1): HistoryResult {
    const pages: HistoryResult[] = [];
    node.core.history(channel, after, limit, (result) => void (result.ok && pages.push(result.value)), this.now);
    this.runUntil(() => pages.length > 0, 5_000);
    return pages[0]!;
  }

  state(node = this.live[0]!, channel = 'room'): Record<string, unknown> {
    const values: Record<string, unknown> = {};
    for (let after = 'state'; ;) {
      const { entries, hasMore } = this.page(node, after, channel);
      for (const { key, data } of entries) {
        if (data === 'null') delete values[key!];
        else values[key!] = JSON.parse(data as string);
      }
      if (!hasMore) return values;
      after = `state-${shownFieldsOf(entries.at(-1)!)!.version}`;
    }
  }
}

export const codeOf = (result: AppendResult) => (result.ok ? 'ok' : result.code);
