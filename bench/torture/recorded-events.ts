/**
 * What clients noticed, from the recorded histories: where they were connected, and when messages reached them. Times are in ms,
 * on the clock that all processes of the run share.
 */
import type { HistoryEvent } from '../../test/sim/checkers/history.js';
import type { Chart } from '../harness/chart.js';
import type { Figure } from '../harness/figures.js';
import { percentiles } from '../harness/stats.js';

/** From `t` on, the client is connected to `node`: its id or URL, '?' if the transport does not say, '' for none. */
interface ConnectionChange {
  readonly t: number;
  readonly client: string;
  readonly node: string;
}

interface Arrival {
  readonly t: number;
  readonly client: string;
  readonly publishedAt: number;
}

const TIMELINE_STEP_MS = 100;

/** Collects all events first, because the history files are read one after the other and not in the order of time. */
export class RecordedEvents {
  readonly #connectionChanges: ConnectionChange[] = [];
  /** By message key, the time at which it was published. */
  readonly #publishedAt = new Map<string, number>();
  readonly #acked: { readonly key: string; readonly t: number; readonly publisher: string }[] = [];
  readonly #arrived: { readonly key: string; readonly t: number; readonly client: string }[] = [];

  add(event: HistoryEvent): void {
    const { t } = event;
    if (event.kind === 'state') this.#onState(t, event.client, event.state, event.reason ?? '');
    // only events of single messages have a number
    if (!('n' in event)) return;
    const key = `${event.ch} ${event.p} ${event.n}`;
    if (event.kind === 'pub-invoke') this.#publishedAt.set(key, t);
    else if (event.kind === 'pub-ok') this.#acked.push({ key, t, publisher: event.p });
    else if (event.kind === 'callback') this.#arrived.push({ key, t, client: event.client });
  }

  /** Counts the messages of publishers with this name prefix that were both published and acknowledged in this period. */
  countAcked(prefix: string, from: number, to: number): number {
    const isWithin = (t: number) => t >= from && t <= to;
    const acked = this.#acked.filter(({ publisher, t }) => publisher.startsWith(prefix) && isWithin(t));
    return acked.filter(({ key }) => isWithin(this.#publishedAt.get(key) ?? 0)).length;
  }

  /** Arrivals of messages that were published in this period. */
  arrivals(from = 0, to = Number.POSITIVE_INFINITY): Arrival[] {
    return this.#arrived.flatMap(({ key, t, client }) => {
      const publishedAt = this.#publishedAt.get(key);
      return publishedAt === undefined || publishedAt < from || publishedAt > to ? [] : [{ t, client, publishedAt }];
    });
  }

  /** For each client that got a message published in this period: the ms from `from` to the first such arrival. */
  firstArrivalsAfter(from: number, to: number): number[] {
    const first = new Map<string, number>();
    for (const { t, client } of this.arrivals(from, to))
      first.set(client, Math.min(t - from, first.get(client) ?? Number.POSITIVE_INFINITY));
    return [...first.values()];
  }

  /** In this period, in order of time. */
  connectionChanges(from: number, to: number): ConnectionChange[] {
    return this.#connectionChanges.filter(({ t }) => t >= from && t <= to).sort((a, b) => a.t - b.t);
  }

  /** The longest time without a connection, for each client that lost it; infinite if it had none at the end of the period. */
  outages(from: number, to: number): number[] {
    const disconnectedSince = new Map<string, number>();
    const longest = new Map<string, number>();
    for (const { t, client, node } of this.connectionChanges(from, to)) {
      const disconnectedAt = disconnectedSince.get(client);
      if (node === '') disconnectedSince.set(client, disconnectedAt ?? t);
      else if (disconnectedAt !== undefined) {
        disconnectedSince.delete(client);
        longest.set(client, Math.max(t - disconnectedAt, longest.get(client) ?? 0));
      }
    }
    for (const client of disconnectedSince.keys()) longest.set(client, Number.POSITIVE_INFINITY);
    return [...longest.values()];
  }

  /** The number of clients over time, by node: [seconds since `from`, clients]. The key '' stands for no connection. */
  timeline(from: number, to: number): Map<string, [seconds: number, clients: number][]> {
    const changes = this.connectionChanges(0, to);
    const pointsByNode = new Map(changes.map(({ node }) => [node, [] as [number, number][]]));
    const nodeByClient = new Map<string, string>();
    for (let t = from; t <= to; t += TIMELINE_STEP_MS) {
      while (changes[0] !== undefined && changes[0].t <= t) {
        const { client, node } = changes.shift()!;
        nodeByClient.set(client, node);
      }
      const nodes = [...nodeByClient.values()];
      for (const [node, points] of pointsByNode)
        points.push([(t - from) / 1_000, nodes.filter((other) => other === node).length]);
    }
    return pointsByNode;
  }

  #onState(t: number, client: string, state: string, reason: string): void {
    // the recorded `reason` begins with the node; '?': over SSE, the client does not always know it
    if (state === 'connected') this.#connectionChanges.push({ t, client, node: reason.split(' ', 1)[0] || '?' });
    // a moving client still gets messages over its old connection, unless the reason begins with `silent:`
    else if (state === 'connecting' || state === 'closed' || (state === 'moving' && reason.startsWith('silent:')))
      this.#connectionChanges.push({ t, client, node: '' });
  }
}

/** `names`: the nodes' names by id. */
export function usersByNode(
  title: string,
  timeline: ReturnType<RecordedEvents['timeline']>,
  names: ReadonlyMap<string, string>,
): Chart {
  const series = [...timeline].map(([id, data]) => ({
    name: names.get(id) ?? (id === '' ? 'without a connection' : 'unknown node'),
    data,
  }));
  return { title, type: 'lines', categoryName: 'seconds', valueName: 'users', series };
}

/** Median, 99th percentile and maximum of these times. */
export function timeFigures(name: string, timesMs: readonly number[], p99GoalMax?: number): Figure[] {
  const [p50, p99, max] = percentiles(timesMs, 0.5, 0.99, 1);
  return [
    { name: `${name}, p50`, value: p50!, unit: 'ms' },
    { name: `${name}, p99`, value: p99!, unit: 'ms', ...(p99GoalMax === undefined ? {} : { goalMax: p99GoalMax }) },
    { name: `${name}, max`, value: max!, unit: 'ms' },
  ];
}
