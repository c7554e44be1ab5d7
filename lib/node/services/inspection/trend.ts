/** The figures of this node over the last minutes, and the changes of members that it saw (marks), for the charts of the console. */

import type { ClusterEvent } from '../../../core/cluster/events.js';
import type { Core } from '../../../core/core.js';
import type { TrendMark, TrendSample } from '../../../wire/client/inspection.js';
import type { Stats } from '../../process/stats.js';

const SAMPLE_MS = 2_000;
const KEPT_MS = 300_000;
const MARKS_MAX = 200;
/** The verdict on a member that failed earlier arrives within this time of the member's record. */
const OLD_VERDICT_MS = 1_000;

type Running = () => { readonly core: Core; now(): number };

export class Trend {
  readonly #stats: Stats;
  readonly #running: Running;
  #samples: readonly TrendSample[] = [];
  #marks: readonly TrendMark[] = [];
  /** When this node first heard of each member whose state has not changed since. */
  readonly #heardAt = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;
  #countsAtLastSample = { at: performance.now(), stored: 0, delivered: 0 };
  #longestDelayMs: number | null = null;
  /** The delay is measured at deliveries 1, 2, 4, 7 … of a sample, so only √(2n) of n deliveries read the clock. */
  #stride = 0;
  #deliveriesUntilMeasuring = 0;
  #lastDelayMs = 0;

  constructor(stats: Stats, running: Running) {
    this.#stats = stats;
    this.#running = running;
  }

  get marks(): readonly TrendMark[] {
    return this.#marks.filter(({ time }) => time > Date.now() - KEPT_MS);
  }

  samplesAfter(after: number): readonly TrendSample[] {
    return this.#samples.filter(({ time }) => time > after);
  }

  /** All nodes take their samples at the same times, so that these can be added up. */
  start(): void {
    this.stop();
    this.#timer = setTimeout(() => this.#sample(), SAMPLE_MS - (Date.now() % SAMPLE_MS)).unref();
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  /** Runs for every delivery, so it must be cheap. `storedAt` is in the cluster's time. */
  onDelivery(storedAt: number): void {
    this.#deliveriesUntilMeasuring--;
    if (this.#deliveriesUntilMeasuring > 0) return;
    const { core, now } = this.#running();
    this.#lastDelayMs = core.clock.at(now()) - storedAt;
    this.#longestDelayMs = Math.max(this.#longestDelayMs ?? 0, Math.round(this.#lastDelayMs));
    // a measurement stands for all deliveries since the one before it
    this.#stats.deliveryLatency.add(this.#lastDelayMs, Math.max(1, this.#stride));
    this.#stride++;
    this.#deliveriesUntilMeasuring = this.#stride;
  }

  onEvent(event: ClusterEvent): void {
    if (event.type !== 'member') return;
    const { id, from, to } = event;
    // Gossip does not say when a state began, so a state that a member had before this node heard of it gets no mark.
    if (from === undefined) return void this.#heardAt.set(id, Date.now());
    const isOldVerdict = to === 'failed' && Date.now() - (this.#heardAt.get(id) ?? 0) < OLD_VERDICT_MS;
    this.#heardAt.delete(id);
    if (isOldVerdict) return;
    const hasJoined = to === 'alive' && from !== 'suspect';
    // gossip carries only a member's newest state, so a quick drain may go unseen
    const hasDrainedUnseen = to === 'left' && from === 'alive';
    const change = hasJoined ? 'joined' : hasDrainedUnseen ? 'draining' : to;
    if (change === 'joined' || change === 'draining' || change === 'failed')
      this.#marks = [...this.#marks.slice(1 - MARKS_MAX), { time: Date.now(), node: id, change }];
  }

  #sample(): void {
    this.start();
    const time = Math.round(Date.now() / SAMPLE_MS) * SAMPLE_MS;
    // a timer may fire a little early, and is then set again for the same time
    if (time === this.#samples.at(-1)?.time) return;
    const { channels, sessions } = this.#running().core;
    const before = this.#countsAtLastSample;
    const counts = { at: performance.now(), stored: channels.committed, delivered: this.#stats.deliveries };
    // the first sample may come just after the start, and so short a time would exaggerate the rates
    const elapsedMs = Math.max(SAMPLE_MS / 2, counts.at - before.at);
    // per second, rounded to one decimal
    const rate = (name: 'stored' | 'delivered'): number =>
      Math.round((Math.max(0, counts[name] - before[name]) * 10_000) / elapsedMs) / 10;
    const sample: TrendSample = {
      time,
      clients: sessions.admitted.size,
      stored: rate('stored'),
      delivered: rate('delivered'),
      delayMs: this.#longestDelayMs,
      memory: residentBytes() ?? this.#samples.at(-1)?.memory ?? 0,
      history: channels.store.bytes,
    };
    this.#samples = [...this.#samples.slice(1 - KEPT_MS / SAMPLE_MS), sample];
    this.#countsAtLastSample = counts;
    this.#longestDelayMs = null;
    const unmeasured = this.#stride - this.#deliveriesUntilMeasuring;
    this.#stats.deliveryLatency.add(this.#lastDelayMs, unmeasured);
    this.#stride = 0;
    this.#deliveriesUntilMeasuring = 0;
  }
}

/** On Linux this reads a file, which fails if the process has no free descriptor. */
function residentBytes(): number | undefined {
  try {
    return process.memoryUsage.rss();
  } catch {
    return undefined;
  }
}
