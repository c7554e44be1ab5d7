/** The calls of apps and workers about groups. Any node takes them, and asks the owners that they concern. */

import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { GROUP_PREFIX } from '../../../wire/client/groups.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Hold } from '../../../wire/peer/holds.js';
import type { JobReport, PatternMessageOf } from '../../../wire/peer/patterns.js';
import { deletedHold, NO_DETAILS, newHold } from '../../log/storage/work/hold-merge.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import { ASK_AGAIN, gather, mapResult, NO_ANSWER } from '../patterns/requests.js';
import { DeadLetterRetry, type RetriedPage } from './dead-letter-retry.js';
import { Fetch, type WorkBatch, type WorkerTerms } from './fetch.js';
import { Fetcher, type FetcherPorts } from './fetcher.js';
import type { HoldSpread } from './hold-spread.js';
import { type Migration, PAUSED } from './migration.js';
import { checkChoice, checkGroupName, mismatchOf, notFound } from './names.js';
import type { GroupParts } from './parts.js';
import { parseReceipt, type Receipt } from './receipt.js';
import { changedSettings, type GroupSettings, settingsOf } from './settings.js';

/** A group that is created within this time begins after the owners' last entries, which unlike a time needs no clocks to agree. */
const PROMPT_CREATION_MS = 50;
const LEASE_LOST = new HalodError('lease-lost', 'the lease has ended, and its messages may be with another worker');

export interface GroupChange extends GroupSettings {
  /** If the group has to be created, it begins this long before the call. */
  readonly lookbackMs?: number | undefined;
}

export interface GroupStatus extends GroupSettings {
  readonly name: string;
  /** The node that reports the group's metrics. */
  readonly node: NodeId;
  /** Messages that are due and not acknowledged, including those that workers have now. */
  readonly lag: number;
  readonly leased: number;
  /** Messages whose delay is not over. */
  readonly delayed: number;
  /** Channels whose next job waits only for a worker. */
  readonly ready: number;
  /** The number of dead letters since the group was created. */
  readonly setAside: number;
}

/** Indexes of a batch's messages. Without `done`, every message that has not failed is done. The others are handed out again. */
export interface Acknowledgement {
  readonly receipt: string;
  readonly done?: readonly number[] | undefined;
  readonly failed?: readonly number[] | undefined;
}

/** The messages that no list names stay leased. */
export interface BatchRenewal extends Acknowledgement {
  readonly returned?: readonly number[] | undefined;
}

interface CallParts extends GroupParts {
  readonly holdSpread: HoldSpread;
  readonly groups: { readonly migration: Pick<Migration, 'isUpgrading'> };
}

type Settled = PatternMessageOf<'group-settled'>;

/** Each method throws a HalodError if its arguments are not valid. Numbers must be whole and not negative. */
export class GroupCalls {
  readonly #parts: CallParts;
  readonly #fetchers = new Map<string, Fetcher>();
  readonly #fetcherPorts: FetcherPorts;
  /** The number of unanswered requests that give a batch back. */
  #pendingReturns = 0;

  constructor(parts: CallParts) {
    this.#parts = parts;
    this.#fetcherPorts = {
      refusal: () => this.#refusal(),
      unreportedLossOf: (hold) => this.#unreportedLossOf(hold),
      giveBack: (group, receipt, count) => this.#giveBack(group, receipt, count),
    };
  }

  #holdOf(group: string): Hold | undefined {
    return this.#parts.channels.store.holds.backlogOf(group)?.hold;
  }

  #refusal(): ErrorBody | null {
    return this.#parts.groups.migration.isUpgrading ? PAUSED : this.#parts.patterns.requests.refusal();
  }

  // groups

  /** Creates a group that starts now. If the group exists with the same channels, its settings change. */
  put(group: string, change: GroupChange, answer: ResultCallback<GroupSettings>): void {
    checkGroupName(group);
    checkChoice(change.choice);
    const askedAt = this.#parts.slices.now;
    const holdAt = (stamp: number): Hold | HalodError => {
      const hold = this.#holdOf(group) ?? this.#createHold(group, change, askedAt, stamp);
      if (hold instanceof HalodError) return hold;
      const details = hold.details!;
      const settings = changedSettings(details.settings, change, stamp);
      return mismatchOf(group, hold.choice, change.choice) ?? { ...hold, details: { ...details, settings } };
    };
    this.#change(group, holdAt, mapResult(answer, settingsOf));
  }

  #createHold(group: string, { choice, lookbackMs }: GroupChange, askedAt: number, stamp: number): Hold | HalodError {
    const { channels, clock, slices } = this.#parts;
    const { holds } = channels.store;
    if ([...holds.backlogs].length >= LIMITS.groupsMax)
      return new HalodError('bad-request', `a cluster has at most ${LIMITS.groupsMax} groups; delete one`);
    const deleted = holds.byGroup.get(group);
    const { version: deletedAt = 0 } = deleted ?? {};
    const isPrompt = lookbackMs === undefined || (lookbackMs === 0 && slices.now - askedAt < PROMPT_CREATION_MS);
    // stamps tell only the millisecond, and a message of the same one may have come before the call
    const wanted = isPrompt ? stamp : channels.store.stampAt(askedAt - lookbackMs + 1);
    // what precedes a deletion was handled or given up
    const from = Math.min(stamp, Math.max(wanted, deletedAt + 1, Math.floor(clock.beganAt * STAMPS_PER_MS)));
    return newHold(
      group,
      choice,
      { version: stamp, from },
      { deletedAt, isMigrated: deleted?.details?.isMigrated ?? false },
    );
  }

  /** Deleting a group that does not exist succeeds too. */
  delete(group: string, answer: ResultCallback<void>): void {
    checkGroupName(group);
    const holdAt = (stamp: number): Hold => {
      const known = this.#parts.channels.store.holds.byGroup.get(group);
      return deletedHold(group, stamp, (known?.details ?? NO_DETAILS).isMigrated);
    };
    this.#change(group, holdAt, withoutValue(answer));
  }

  /**
   * Changes a group's hold in two rounds. After the first, this node has the hold that any owner has, and knows a stamp
   * that is later than all entries. After the second, all owners have stored the new hold, and use later stamps.
   */
  #change(group: string, holdAt: (stamp: number) => Hold | HalodError, answer: ResultCallback<Hold>): void {
    const { health, slices, holdSpread } = this.#parts;
    const askedAt = slices.now;
    this.#learnHolds(group, (stamp) => {
      if (!stamp.ok) return answer(stamp);
      // after a stall or a partition, the caller may have made later changes at another node
      if (health.mayBeOutdated(askedAt, slices.now)) return answer({ ok: false, error: NO_ANSWER });
      const changed = holdAt(stamp.value);
      if (changed instanceof HalodError) return answer(failure(changed));
      const hold = holdSpread.publish(changed);
      const stored = mapResult(answer, () => hold);
      this.#parts.patterns.requests.askOwners(
        (iteration) => ({ type: 'group-hold', iteration, hold }) as const,
        stored,
      );
    });
  }

  /** Answers with a new stamp once this node has the holds of all owners, and the group does not wait for its migration. */
  #learnHolds(group: string, answer: ResultCallback<number>): void {
    const { patterns, channels, slices } = this.#parts;
    const attempt = (done: ResultCallback<number>): void => {
      const refusal = this.#refusal();
      if (refusal !== null) return done({ ok: false, error: refusal });
      const onAnswers: ResultCallback<PatternMessageOf<'group-held'>[]> = (result) => {
        if (!result.ok) return done(result);
        const hold = this.#holdOf(group);
        if (hold !== undefined && hold.details === undefined) return done({ ok: false, error: ASK_AGAIN });
        done({
          ok: true,
          value: 1 + Math.max(channels.stampToClose(0, slices.now), ...result.value.map(({ stamp }) => stamp)),
        });
      };
      patterns.requests.askOwners(
        (iteration: string) => ({ type: 'group-hold', iteration, hold: null }) as const,
        onAnswers,
        {
          timeoutMs: TIMEOUTS.groupCallMs,
        },
      );
    };
    patterns.requests.retry(attempt, answer, TIMEOUTS.groupCallMs);
  }

  /** Calls `then` with the group's hold. Only if this node has none does it ask the owners. */
  #withHold<T>(group: string, answer: ResultCallback<T>, then: (hold: Hold) => void): void {
    const [known, refusal] = [this.#holdOf(group), this.#refusal()];
    if (refusal !== null) return answer({ ok: false, error: refusal });
    if (known?.details !== undefined) return then(known);
    this.#learnHolds(group, (result) => {
      const hold = this.#holdOf(group);
      if (!result.ok) answer(result);
      else if (hold !== undefined) then(hold);
      else answer(failure(notFound(group)));
    });
  }

  status(group: string, answer: ResultCallback<GroupStatus>): void {
    checkGroupName(group);
    const { patterns, placement } = this.#parts;
    this.#withHold(group, answer, (hold) => {
      const statusOf = (counts: PatternMessageOf<'group-counted'>[]): GroupStatus => ({
        name: group,
        ...settingsOf(hold),
        node: placement.ownerOf(placement.slotOf(GROUP_PREFIX + group))!,
        lag: counts.reduce((sum, { lag }) => sum + lag, 0),
        leased: counts.reduce((sum, { leased }) => sum + leased, 0),
        delayed: counts.reduce((sum, { delayed }) => sum + delayed, 0),
        ready: counts.reduce((sum, { ready }) => sum + ready, 0),
        setAside: Math.max(...counts.map(({ deadLetters }) => deadLetters)),
      });
      const request = (iteration: string) => ({ type: 'group-count', iteration, group }) as const;
      patterns.requests.askOwners(request, mapResult(answer, statusOf), { timeoutMs: TIMEOUTS.groupCallMs });
    });
  }

  names(answer: ResultCallback<string[]>): void {
    const { holds } = this.#parts.channels.store;
    const names = (): string[] => [...holds.backlogs].map(({ group }) => group).sort();
    if (this.#parts.groups.migration.isUpgrading) answer({ ok: true, value: names() });
    else this.#learnHolds('', mapResult(answer, names));
  }

  /** Hands a page of the group's dead letters back to it. `cursor` is '' for the first. */
  retry(group: string, cursor: string, answer: ResultCallback<RetriedPage>): void {
    checkGroupName(group);
    this.#withHold(group, answer, ({ choice }) =>
      new DeadLetterRetry(this.#parts, group, choice).movePage(cursor, answer),
    );
  }

  // batches

  /** Leases up to `limit` messages. Call the returned function if the worker disconnects, so that another worker gets them. */
  next(
    group: string,
    limit: number,
    waitMs: number,
    terms: WorkerTerms,
    answer: ResultCallback<WorkBatch>,
  ): () => void {
    checkGroupName(group);
    if (terms.id !== undefined && !/^[\w-]{1,36}$/.test(terms.id))
      throw new HalodError('bad-id', 'the id of a call has 1 to 36 letters, digits and the signs _ -');
    const { slices, core } = this.#parts;
    const waitsUntil = slices.now + Math.min(waitMs, TIMEOUTS.pollWaitMaxMs);
    const fetch = new Fetch(core.newId(), terms, Math.min(limit, LIMITS.patternPageMax), waitsUntil, answer);
    const fetcher = this.#fetchers.get(group) ?? this.#addFetcher(group);
    fetcher.add(fetch);
    return () => fetcher.withdraw(fetch);
  }

  #addFetcher(group: string): Fetcher {
    for (const [name, { isIdle }] of this.#fetchers)
      if (isIdle && this.#holdOf(name) === undefined) this.#fetchers.delete(name);
    const fetcher = new Fetcher(this.#parts, this.#fetcherPorts, group);
    this.#fetchers.set(group, fetcher);
    return fetcher;
  }

  onWake(owner: NodeId, { group, offer }: PatternMessageOf<'group-wake'>): void {
    this.#fetchers.get(group)?.onWake(owner, offer);
  }

  onPeerReset(peer: NodeId): void {
    if (this.#fetchers.size > 0 && this.#parts.placement.owners().includes(peer)) this.forgetOffers();
  }

  /** Call it when a table or a group has changed. */
  forgetOffers(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.forgetOffers();
  }

  /** Whether a batch that no worker will receive may still be leased through this node. */
  get isReturningBatches(): boolean {
    return this.#pendingReturns > 0 || this.#fetchers.values().some(({ hasAbandonedTakes }) => hasAbandonedTakes);
  }

  /** It goes to all owners, because this node may not know the slots, which may also have moved. */
  #giveBack(group: string, receipt: string, count: number): void {
    if (this.#holdOf(group) === undefined || this.#refusal() !== null) return;
    this.#pendingReturns++;
    this.#parts.patterns.requests.askOwners(
      (iteration) => ({ type: 'group-return', iteration, group, receipt, count }) as const,
      () => this.#pendingReturns--,
      { timeoutMs: TIMEOUTS.groupCallMs },
    );
  }

  /** A restore or damaged journals may have lost jobs of any channel. So may the hold of 1.0.0 report. */
  #unreportedLossOf({ version, lostUpTo, details }: Hold): number {
    const { faults } = this.#parts.channels.store;
    const stamp = Math.max(lostUpTo, faults.lostUpTo, faults.stampOf({ kind: 'restored' }));
    return details !== undefined && stamp > Math.max(version, details.reportedUpTo) ? stamp : 0;
  }

  /** It also succeeds if the receipt was acknowledged before, or its messages have gone to another worker. */
  acknowledge(group: string, { receipt: text, done, failed }: Acknowledgement, answer: ResultCallback<void>): void {
    checkGroupName(group);
    const receipt = parseReceipt(text, this.#parts.options.table.slots);
    const reports = reportsOf(receipt, done === undefined ? 'done' : 'returned', { done, failed });
    this.#settle(group, receipt, { reports, ofGaps: 'done', timeoutMs: TIMEOUTS.groupCallMs }, withoutValue(answer));
  }

  /** Restarts the lease, and answers with its duration. */
  renew(group: string, { receipt: text, done, failed, returned }: BatchRenewal, answer: ResultCallback<number>): void {
    checkGroupName(group);
    const receipt = parseReceipt(text, this.#parts.options.table.slots);
    const reports = reportsOf(receipt, 'kept', { returned, done, failed });
    // a renewal without outcomes rarely needs a write
    const timeoutMs = reports.every((report) => report === 'kept') ? TIMEOUTS.renewalMs : TIMEOUTS.groupCallMs;
    this.#settle(group, receipt, { reports, ofGaps: done === undefined ? 'kept' : 'done', timeoutMs }, (result) => {
      if (!result.ok) return answer(result);
      const durationMs = Math.max(0, ...result.value.map((settled) => settled.durationMs));
      const isLost = durationMs === 0 || result.value.some(({ hasExpired }) => hasExpired);
      const hold = this.#holdOf(group);
      if (hold === undefined || (isLost && reports.includes('kept'))) answer(failure(LEASE_LOST));
      else answer({ ok: true, value: durationMs || settingsOf(hold).leaseMs });
    });
  }

  /** Sends each owner the reports about its slots, with retries. */
  #settle(
    group: string,
    { name, items, lossStamp }: Receipt,
    call: { readonly reports: readonly JobReport[]; readonly ofGaps: JobReport; readonly timeoutMs: number },
    answer: ResultCallback<Settled[]>,
  ): void {
    const { patterns, placement, health } = this.#parts;
    const reports = items.map(({ slot, number }, i) => ({ slot, number, report: call.reports[i] ?? call.ofGaps }));
    let owners: (NodeId | undefined)[] = [];
    const attempt = (done: ResultCallback<Settled[]>): void => {
      if (this.#holdOf(group) === undefined) return done(failure(notFound(group)));
      const byOwner = Map.groupBy(reports, ({ slot }) => placement.ownerOf(slot));
      owners = [...byOwner.keys()];
      if (byOwner.has(undefined)) return done({ ok: false, error: ASK_AGAIN });
      if (owners.length === 0) return done({ ok: true, value: [] });
      const callbackFor = gather(owners.length, done);
      for (const [i, owner] of owners.entries())
        patterns.requests.ask(
          owner!,
          { type: 'group-settle', group, receipt: name, reports: byOwner.get(owner)! },
          callbackFor(i),
        );
    };
    const explain: ResultCallback<Settled[]> = (result) => {
      const isTimeout = !result.ok && result.error.code === 'timeout';
      const cause = isTimeout && owners.map((owner) => owner && health.whyCannotReach(owner)).find(Boolean);
      answer(cause ? failure(cause) : result);
    };
    this.#withHold(group, answer, (hold) => {
      if (lossStamp > 0 && call.ofGaps === 'done') this.#onLossReported(hold, lossStamp);
      patterns.requests.retry(attempt, explain, call.timeoutMs);
    });
  }

  #onLossReported(hold: Hold, stamp: number): void {
    const reportedUpTo = Math.min(stamp, this.#unreportedLossOf(hold));
    if (reportedUpTo > 0) this.#parts.holdSpread.publish({ ...hold, details: { ...hold.details!, reportedUpTo } });
  }

  stop(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.stop();
  }
}

/** The report for each message of a batch. Later lists win over earlier ones. @throws HalodError `bad-request` */
function reportsOf({ count }: Receipt, others: JobReport, lists: { readonly [R in JobReport]?: unknown }): JobReport[] {
  const reports = new Array<JobReport>(count).fill(others);
  for (const [report, indexes = []] of Object.entries(lists)) {
    if (!Array.isArray(indexes) || !indexes.every((i) => Number.isInteger(i) && i >= 0 && i < count)) {
      const rule = `a list of indexes into the ${count} messages of the receipt, beginning at 0`;
      throw new HalodError('bad-request', `${report} must be ${rule}`);
    }
    for (const i of indexes) reports[i] = report as JobReport;
  }
  return reports;
}

function withoutValue(answer: ResultCallback<void>): ResultCallback<unknown> {
  return mapResult(answer, () => undefined);
}
