/** The rules about gaps: a reader gets one only if it may have missed something, and always if the cluster has gone back in time. */
import { CHANNEL_KEPT_MS, type ChannelModel } from './channel-model.js';
import { longestDelayMs } from './delays.js';
import type { ExcuseConditions, Excused, GapExcuse } from './excuses.js';
import {
  describeReading,
  describeWrite,
  type GapEvent,
  type ReaderRecord,
  type Rollback,
  type UserHistory,
  type Write,
} from './history.js';
import { SOON_MS, type Timeline } from './timeline.js';
import type { Violation } from './violation.js';
import type { GroupWork } from './work.js';

/** A reader that has begun or resumed is up to date after this time. */
const CONNECT_MS = 1_000;
/** docs/design/faults.md: a channel may be quiet for this long without a gap for its subscribers. */
const QUIET_KEPT_MS = 7 * CHANNEL_KEPT_MS;

interface Facts {
  readonly channels: readonly ChannelModel[];
  readonly readings: readonly ReaderRecord[];
  readonly rollbacks: readonly Rollback[];
  readonly damagedAt: readonly number[];
  readonly mergedAt: readonly number[];
  readonly clockSteps: UserHistory['clockSteps'];
  readonly timeline: Timeline;
  readonly work: GroupWork;
  readonly excused: Excused;
  /** All writes together may fill the memory of a node. */
  readonly mayEvict: boolean;
}

export class GapRules {
  readonly #facts: Facts;

  constructor(facts: Facts) {
    this.#facts = facts;
  }

  *ofReading(channel: ChannelModel, reading: ReaderRecord): Generator<Violation> {
    const { rollbacks, timeline, excused } = this.#facts;
    const gaps = reading.events.filter((event) => event.type === 'gap');
    for (const gap of gaps) {
      const isGroup = reading.by === 'group';
      const reportsLostWork = isGroup && (!gap.isOfAll || isCreatedAgain(gap));
      const since = this.#wasCurrentAt(reading, gap.at);
      const isExcused = excused.acceptsGap({
        ...this.#causesOf(channel, reading, gap, since),
        'gap-for-overlapping-faults': () => !isGroup && !timeline.isPrecise(since, gap.at),
      });
      const what = `${describeReading(reading)} got the gap ${gap.reason}${gap.isOfAll ? ' for all channels' : ''}`;
      if (!isExcused) yield { rule: reportsLostWork ? 'work-is-kept' : 'gap-has-cause', time: gap.at, what };
    }
    for (const { to, lostFrom, at } of rollbacks) {
      // the position of a group goes back with the journals, so it proves nothing
      if (reading.by === 'group' && to === 'journals') continue;
      const texts = textsOf(reading.events.filter((event) => event.at < at));
      const lost = channel.all.find((w) => w.calledAt > lostFrom && w.returnedAt < at && texts.has(w.text));
      const time = timeline.deliveryDueAt(at, timeline.pausesOf(reading));
      if (lost !== undefined && reading.endedAt > time && !gaps.some((gap) => gap.at > at))
        yield { rule: 'rollback-is-noticed', time, what: `${describeReading(reading)} keeps ${describeWrite(lost)}` };
    }
  }

  /** A full node may have evicted messages that the reader had not got. */
  mayFollowEviction(reading: ReaderRecord, { at }: GapEvent): boolean {
    const { mayEvict, work } = this.#facts;
    if (reading.by !== 'group') return mayEvict;
    return mayEvict && !reading.refuses && work.mayBeFull(this.#wasCurrentAt(reading, at), at);
  }

  /** `since`: when the reader was last known to be up to date. */
  #causesOf(channel: ChannelModel, reading: ReaderRecord, gap: GapEvent, since: number): ExcuseConditions<GapExcuse> {
    const { channels, rollbacks, damagedAt, mergedAt, timeline } = this.#facts;
    // a group waits for the jobs of absent nodes, so no partition, outage or deploy causes a gap for it
    const isGroup = reading.by === 'group';
    if (isGroup && isCreatedAgain(gap))
      return {
        'gap-for-lost-group': () =>
          rollbacks.some((back) => back.at >= since && back.at <= gap.at && mayLoseGroup(back, reading)),
      };
    const isNews = (lossAt: number): boolean =>
      lossAt <= gap.at && (lossAt >= since || isFirstLossSince(lossAt, reading, gap));
    const isRemembered = reading.by === undefined && timeline.isQuietWithin(QUIET_KEPT_MS, since, gap.at);
    const isRecent = (of: ChannelModel, write: Write) => write.calledAt <= gap.at && of.placedBy(write) >= since;
    // nodes that were away may have stored such a write alone
    const isStray = ({ calledAt, returnedAt }: Write) => !isGroup && timeline.isDivided(calledAt, returnedAt);
    const ofEveryGap: ExcuseConditions<GapExcuse> = {
      'gap-for-full-memory': () => this.mayFollowEviction(reading, gap),
      'gap-for-rollback': () => rollbacks.some(({ at }) => isNews(at)),
      'gap-for-damage': () => damagedAt.some(isNews),
      'gap-for-absent-holders': () => this.#isAboutLostHolders(reading, gap),
      'gap-for-partition': () => !isGroup && timeline.wentOnDivided(since, gap.at),
      'gap-for-long-outage': () => !isGroup && !isRemembered && timeline.hasOutageOf(CHANNEL_KEPT_MS, since, gap.at),
    };
    if (gap.isOfAll)
      return {
        ...ofEveryGap,
        'gap-for-merged-backup': () => isGroup && gap.reason === 'lost' && mergedAt.some(isNews),
        'gap-for-kill-in-deploy': () => !isGroup && timeline.hasKilledInDeploy('acks', since, gap.at),
        'gap-for-stray-write': () => channels.some((of) => of.all.some((w) => isRecent(of, w) && isStray(w))),
        'gap-for-owed-gap': () => this.#mayReplaceOwedGap(reading, gap, since),
      };
    const recent = channel.writes.filter((write) => isRecent(channel, write));
    if (gap.reason === 'reset')
      return {
        ...ofEveryGap,
        'gap-for-deletion': () => !isGroup && recent.some(({ kind }) => kind === 'clear' || kind === 'delete'),
      };
    const missed = this.#mayHaveMissed(channel, reading, gap, recent);
    const isKeptForGroup = (write: Write): boolean => isGroup && write.calledAt > reading.subscribedAt;
    return {
      ...ofEveryGap,
      'gap-for-stray-write': () => missed.some(isStray),
      'gap-for-deletion': () => !isGroup && missed.some((write) => channel.mayBeCleared(write, gap.at)),
      'gap-for-retention': () => missed.some((write) => !isKeptForGroup(write) && !channel.isRetained(write, gap.at)),
    };
  }

  /** docs/design/patterns.md: the owners have changed while a pattern's reader was owed a gap for one of its channels. */
  #mayReplaceOwedGap({ by, user }: ReaderRecord, { at, reason }: GapEvent, since: number): boolean {
    const { channels, readings, timeline } = this.#facts;
    if (by !== 'pattern' || reason !== 'unknown' || timeline.isCalm(since, at)) return false;
    return channels.some((channel) => {
      const recent = channel.writes.filter((write) => write.calledAt <= at && channel.placedBy(write) >= since);
      const isRemoved = (write: Write): boolean => !channel.isRetained(write, at) || channel.mayBeCleared(write, at);
      return readings.some((reading) => {
        if (reading.by !== by || reading.user !== user || reading.channel !== recent[0]?.channel) return false;
        const gap = reading.events.find((event): event is GapEvent => event.type === 'gap' && event.at === at);
        return gap !== undefined && this.#mayHaveMissed(channel, reading, gap, recent).some(isRemoved);
      });
    });
  }

  /** The writes of which the reader may have missed an entry before the gap. */
  #mayHaveMissed(channel: ChannelModel, reading: ReaderRecord, gap: GapEvent, recent: readonly Write[]): Write[] {
    const { timeline } = this.#facts;
    const got = textsOf(reading.events.slice(0, reading.events.indexOf(gap)));
    // a reader that keeps up gets even the messages that are not kept
    const keepsUpWith = ({ calledAt }: Write): boolean =>
      calledAt > reading.subscribedAt + CONNECT_MS &&
      timeline.spares(reading.channel, calledAt - SOON_MS, gap.at) &&
      !reading.movedAt?.some((at) => at <= gap.at && at + CONNECT_MS >= calledAt) &&
      !reading.pauses?.some(({ from, to }) => from <= gap.at && to + CONNECT_MS >= calledAt);
    return channel.writes.filter((write) => {
      const mayBeMissed = recent.includes(write) && (!got.has(write.text) || channel.mayBeStoredTwice(write));
      return (mayBeMissed || channel.mayBeRewritten(write, gap.at)) && !keepsUpWith(write);
    });
  }

  /** docs/protocol.md: a subscription that asks for a channel's beginning gets `lost` if all its holders have failed. */
  #isAboutLostHolders({ after, events, subscribedAt }: ReaderRecord, gap: GapEvent): boolean {
    // a reader from `start` has no position before its first event, whereas one from `last-3` gets it by subscribing
    const wantsBeginning =
      after === 'start' || (after?.startsWith('last-') === true && gap.at <= subscribedAt + CONNECT_MS);
    return (
      wantsBeginning && gap === events[0] && gap.reason === 'lost' && this.#facts.timeline.mayLackAllHolders(gap.at)
    );
  }

  /** By `served-soon`, the reader has had all that was written before the returned time, or the gap for it, at the time `at`. */
  #wasCurrentAt(reading: ReaderRecord, at: number): number {
    const { timeline } = this.#facts;
    const since = timeline.lastCalm(at, SOON_MS, timeline.pausesOf(reading)) - longestDelayMs(this.#facts, reading);
    return since > reading.subscribedAt ? since : Number.NEGATIVE_INFINITY;
  }
}

export function isCreatedAgain(event: ReaderRecord['events'][number]): boolean {
  return event.type === 'gap' && event.reason === 'reset' && event.isOfAll === true;
}

/** A rollback only loses a group that was created in the time that it has undone. */
function mayLoseGroup(
  { at, lostFrom, doubtedFrom = lostFrom }: Rollback,
  { events, subscribedAt }: ReaderRecord,
): boolean {
  const createdAt = events.findLast((event) => event.at < at && isCreatedAgain(event))?.at ?? subscribedAt;
  return createdAt >= doubtedFrom;
}

function isFirstLossSince(at: number, { calledAt, events }: ReaderRecord, gap: GapEvent): boolean {
  const first = events.find((e) => e.type === 'gap' && e.at >= at && (e.reason === 'lost' || e.reason === 'unknown'));
  return calledAt < at && !gap.isOfAll && gap === first;
}

function textsOf(events: ReaderRecord['events']): Set<string> {
  return new Set(events.flatMap((event) => (event.type === 'message' ? event.text : [])));
}
