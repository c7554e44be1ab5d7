/** The rules about gaps: a reader gets one only if it may have missed something, and always if the cluster has gone back in time. */
import { CHANNEL_KEPT_MS, type ChannelModel } from './channel-model.js';
import {
  describeReading,
  describeWrite,
  type GapEvent,
  NEVER,
  type ReaderRecord,
  type Rollback,
  type Write,
} from './history.js';
import { SOON_MS, type Timeline } from './timeline.js';
import type { Violation } from './violation.js';
import type { GroupWork } from './work.js';

/** A reader that has begun or resumed is up to date after this time. */
const CONNECT_MS = 1_000;
/** docs/design/faults.md: for this long, a group's channels keep room for what a failed node has stored alone. */
const LATE_WORK_MS = 60_000;
/** docs/design/faults.md: a channel may be quiet for this long without a gap for its subscribers. */
const QUIET_KEPT_MS = 7 * CHANNEL_KEPT_MS;

interface Facts {
  readonly channels: readonly ChannelModel[];
  readonly rollbacks: readonly Rollback[];
  readonly damagedAt: readonly number[];
  readonly timeline: Timeline;
  readonly work: GroupWork;
  /** All writes together may fill the memory of a node. */
  readonly mayEvict: boolean;
}

export class GapRules {
  readonly #facts: Facts;

  constructor(facts: Facts) {
    this.#facts = facts;
  }

  *ofReading(channel: ChannelModel, reading: ReaderRecord): Generator<Violation> {
    const { rollbacks, timeline } = this.#facts;
    const gaps = reading.events.filter((event) => event.type === 'gap');
    const withCause = gaps.filter((gap) => this.#hasCause(channel, reading, gap));
    for (const gap of gaps) {
      if (withCause.includes(gap)) continue;
      const what = `${describeReading(reading)} got the gap ${gap.reason}${gap.isOfAll ? ' for all channels' : ''}`;
      if (reading.by === 'group' && this.#losesWork(channel, reading, gap, withCause))
        yield { rule: 'work-is-kept', time: gap.at, what };
      else if (timeline.isPrecise(this.#wasCurrentAt(reading, gap.at), gap.at))
        yield { rule: 'gap-has-cause', time: gap.at, what };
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

  /** Overlapping faults may give a group a needless gap for all channels, but no job may go missing behind it. */
  #losesWork(channel: ChannelModel, group: ReaderRecord, gap: GapEvent, withCause: readonly GapEvent[]): boolean {
    if (!gap.isOfAll || isCreatedAgain(gap)) return true;
    const got = textsOf(group.events);
    const dueFrom = Math.max(group.subscribedAt, ...withCause.map(({ at }) => at));
    const isDue = ({ kind, calledAt, returnedAt }: Write): boolean =>
      kind === 'publish' &&
      calledAt > dueFrom &&
      calledAt <= gap.at &&
      group.endedAt >= this.#facts.timeline.afterCalm(returnedAt, SOON_MS);
    return channel.stored.some((job) => isDue(job) && !got.has(job.text) && !channel.mayBeDeleted(job, NEVER));
  }

  #hasCause(channel: ChannelModel, reading: ReaderRecord, gap: GapEvent): boolean {
    const { channels, rollbacks, timeline, work, mayEvict } = this.#facts;
    const since = this.#wasCurrentAt(reading, gap.at);
    const isGroup = reading.by === 'group';
    if (isGroup && isCreatedAgain(gap))
      return rollbacks.some((back) => back.at >= since && back.at <= gap.at && mayLoseGroup(back, reading));
    if (mayEvict && (!isGroup || (!reading.refuses && work.mayBeFull(since, gap.at)))) return true;
    const losses = [...rollbacks.map(({ at }) => at), ...this.#facts.damagedAt];
    if (losses.some((at) => at <= gap.at && (at >= since || isFirstLossSince(at, reading, gap)))) return true;
    if (timeline.wentOnDivided(since, gap.at)) return true;
    const isRemembered = reading.by === undefined && timeline.isQuietWithin(QUIET_KEPT_MS, since, gap.at);
    if (!isRemembered && timeline.hasOutageOf(CHANNEL_KEPT_MS, since, gap.at)) return true;
    if (this.#isAboutLostHolders(reading, gap)) return true;
    const isRecent = (of: ChannelModel, write: Write) => write.calledAt <= gap.at && of.placedBy(write) >= since;
    // nodes that were away may have stored such a write alone
    const isStray = ({ calledAt, returnedAt }: Write) => timeline.isDivided(calledAt, returnedAt);
    if (gap.isOfAll && timeline.hasKilledInDeploy('acks', since, gap.at)) return true;
    if (gap.isOfAll) return channels.some((of) => of.all.some((w) => isRecent(of, w) && isStray(w)));
    const got = textsOf(reading.events.slice(0, reading.events.indexOf(gap)));
    if (gap.reason === 'reset')
      return channel.writes.some((w) => (w.kind === 'clear' || w.kind === 'delete') && isRecent(channel, w));
    const isKeptForGroup = ({ calledAt, returnedAt }: Write): boolean =>
      isGroup && calledAt > reading.subscribedAt && !timeline.hasOutageOf(LATE_WORK_MS, calledAt, returnedAt);
    // a reader that keeps up gets even the messages that are not kept
    const keepsUpWith = ({ calledAt }: Write): boolean =>
      calledAt > reading.subscribedAt + CONNECT_MS &&
      timeline.spares(reading.channel, calledAt - SOON_MS, gap.at) &&
      !reading.movedAt?.some((at) => at <= gap.at && at + CONNECT_MS >= calledAt) &&
      !reading.pauses?.some(({ from, to }) => from <= gap.at && to + CONNECT_MS >= calledAt);
    return channel.writes.some((write) => {
      const mayBeMissed = isRecent(channel, write) && (!got.has(write.text) || channel.mayBeStoredTwice(write));
      if (!(mayBeMissed || channel.mayBeRewritten(write, gap.at)) || keepsUpWith(write)) return false;
      return (
        isStray(write) ||
        (!isKeptForGroup(write) && !channel.isRetained(write, gap.at)) ||
        channel.mayBeCleared(write, gap.at)
      );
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
    const since = timeline.lastCalm(at, SOON_MS, timeline.pausesOf(reading));
    return since > reading.subscribedAt ? since : Number.NEGATIVE_INFINITY;
  }
}

function isCreatedAgain(event: ReaderRecord['events'][number]): boolean {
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
