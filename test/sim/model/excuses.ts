/**
 * The reasons for which the model accepts a gap, or that an acknowledged write is missing. Each has a name, so that
 * excuses.test.ts can require a case for it, which shows that it hides no loss that the manual does not list.
 */
import type { Write } from './history.js';

export type GapExcuse =
  | 'gap-for-lost-group'
  | 'gap-for-full-memory'
  | 'gap-for-rollback'
  | 'gap-for-damage'
  | 'gap-for-merged-backup'
  | 'gap-for-partition'
  | 'gap-for-long-outage'
  | 'gap-for-absent-holders'
  | 'gap-for-kill-in-deploy'
  | 'gap-for-stray-write'
  | 'gap-for-deletion'
  | 'gap-for-retention'
  | 'gap-for-owed-gap'
  | 'gap-for-overlapping-faults';

export type LossExcuse =
  | 'deleted'
  | 'edited-again'
  | 'reused-id'
  | 'many-nodes-away'
  | 'eviction'
  | 'retention'
  | 'key-age'
  | 'holder-away'
  | 'reader-left'
  | 'reader-got-gap'
  | 'forgotten-unread'
  | 'group-created-again'
  | 'group-full';

export type Excuse = GapExcuse | LossExcuse;

/** Says for some excuses whether they apply. They are tried in the order of the keys. */
export type ExcuseConditions<E extends Excuse> = { readonly [excuse in E]?: () => boolean };

/** Where a write is missing: in a read of the history or the state, at a subscriber, or at a group. */
export type LossPlace = 'history' | 'state' | 'subscriber' | 'group';

export interface ExcusedLoss {
  readonly excuse: LossExcuse;
  readonly write: Write;
  readonly place: LossPlace;
}

export function firstExcuse<E extends Excuse>(conditions: ExcuseConditions<E>): E | undefined {
  return (Object.keys(conditions) as E[]).find((excuse) => conditions[excuse]!());
}

/** What the model has excused in one history. */
export class Excused {
  readonly #gaps = new Set<GapExcuse>();
  readonly #losses: ExcusedLoss[] = [];

  get losses(): readonly ExcusedLoss[] {
    return this.#losses;
  }

  get excuses(): ReadonlySet<Excuse> {
    return new Set([...this.#gaps, ...this.#losses.map(({ excuse }) => excuse)]);
  }

  acceptsGap(conditions: ExcuseConditions<GapExcuse>): boolean {
    const excuse = firstExcuse(conditions);
    if (excuse !== undefined) this.#gaps.add(excuse);
    return excuse !== undefined;
  }

  acceptsLoss(write: Write, place: LossPlace, conditions: ExcuseConditions<LossExcuse>): boolean {
    const excuse = firstExcuse(conditions);
    if (excuse !== undefined) this.#losses.push({ excuse, write, place });
    return excuse !== undefined;
  }
}
