/** On a worker's node: one call for a batch, and the parts that owners have added to it. */

import type { ErrorBody } from '../../../base/errors.js';
import type { NodeId } from '../../../wire/ids.js';
import { gapItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { ResultCallback } from '../../runtime/result.js';
import { ALL_CHANNELS } from '../patterns/items.js';
import { type BatchItem, formatReceipt, GAP_NUMBER } from './receipt.js';

export interface WorkBatch {
  /** The gaps, and then the messages. An acknowledgement numbers only the messages. Empty if the wait is over. */
  readonly items: readonly PatternItem[];
  readonly receipt: string;
  readonly leaseMs: number;
  /** The attempt number of each message, starting at 1. Absent if there are no items. */
  readonly attempts?: readonly number[] | undefined;
}

/** The options that a worker can pass when it asks for a batch. */
export interface WorkerTerms {
  /** An idempotency key. A retry with the same id, at any node, gets the same batch until the batch is renewed or acknowledged. */
  readonly id?: string | undefined;
  /** No earlier call with this id can have got a batch, and the worker will ask again if this one gets none. */
  readonly isFirst?: boolean | undefined;
  /** Overrides the group's lease duration for this batch. */
  readonly leaseMs?: number | undefined;
  /** The maximum number of channels in the batch. */
  readonly concurrency?: number | undefined;
  /** The call is refused if the group reads other channels. */
  readonly choice?: ChannelChoice | undefined;
}

export class Fetch {
  readonly terms: WorkerTerms;
  readonly limit: number;
  readonly waitsUntil: number;
  /** The owners that were asked for a part. Each is asked once, because its leases must have different numbers. */
  readonly asked = new Set<NodeId>();
  readonly #answer: ResultCallback<WorkBatch>;
  readonly #jobs: (BatchItem & { readonly item: PatternItem; readonly attempt: number })[] = [];
  readonly #gaps: PatternItem[] = [];
  readonly #channels = new Set<string>();
  #name: string;
  #durationMs = 0;
  #isComplete = false;

  constructor(name: string, terms: WorkerTerms, limit: number, waitsUntil: number, answer: ResultCallback<WorkBatch>) {
    this.#name = name;
    this.terms = terms;
    this.limit = limit;
    this.waitsUntil = waitsUntil;
    this.#answer = answer;
  }

  /** The receipt that its leases have. */
  get name(): string {
    return this.#name;
  }

  get count(): number {
    return this.#jobs.length;
  }

  get isEmpty(): boolean {
    return this.#jobs.length + this.#gaps.length === 0;
  }

  /** For how many more channels it has room. */
  get room(): number {
    const channels = Math.min(this.terms.concurrency || this.limit, this.limit) - this.#channels.size;
    return this.#isComplete ? 0 : Math.min(channels, this.limit - this.count);
  }

  /** Starts over while it is empty. Leases under the old name may still be given back. */
  rename(name: string): void {
    this.#name = name;
    this.asked.clear();
  }

  add({ receipt, durationMs, gaps, jobs, numbers, attempts, isComplete }: PatternMessageOf<'group-jobs'>): void {
    this.#name = receipt;
    this.#durationMs = durationMs;
    this.#isComplete ||= isComplete;
    this.#gaps.push(...gaps);
    for (const [i, item] of jobs.entries()) {
      this.#jobs.push({ item, slot: item.rank, number: numbers[i] ?? 0, attempt: attempts[i] ?? 1 });
      this.#channels.add(item.channel);
    }
  }

  /** `lossStamp`: see `Receipt`. `leaseMs` is reported if no job is leased. */
  succeed(lossStamp: number, leaseMs: number): void {
    const jobs = this.#jobs.sort((a, b) => a.item.stamp - b.item.stamp || a.number - b.number);
    const ofSlots = this.#gaps.map(({ rank }) => ({ slot: rank, number: GAP_NUMBER }));
    const receipt = formatReceipt({ name: this.#name, count: jobs.length, items: [...jobs, ...ofSlots], lossStamp });
    const gaps = lossStamp > 0 ? [gapItem(0, 0, ALL_CHANNELS, 'lost'), ...this.#gaps] : this.#gaps;
    const distinct =
      gaps.length < 2 ? gaps : [...new Map(gaps.map((gap) => [`${gap.gap} ${gap.channel}`, gap])).values()];
    const items = distinct.concat(jobs.map(({ item }) => item));
    const attempts = items.length === 0 ? undefined : jobs.map(({ attempt }) => attempt);
    this.#answer({ ok: true, value: { items, receipt, leaseMs: this.#durationMs || leaseMs, attempts } });
  }

  fail(error: ErrorBody): void {
    this.#answer({ ok: false, error });
  }
}
