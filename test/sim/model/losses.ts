/** The rules about acknowledged writes that a read or a reader lacks. Only a named excuse allows that. */
import { CHANNEL_KEPT_MS, type ChannelModel, edits, hasSameId, RETURN_MS } from './channel-model.js';
import { type ExcuseConditions, type Excused, firstExcuse, type LossExcuse } from './excuses.js';
import { type GapRules, isCreatedAgain } from './gaps.js';
import {
  describeRead,
  describeReading,
  describeWrite,
  type GapEvent,
  NEVER,
  type Read,
  type ReaderRecord,
  type Write,
} from './history.js';
import { ANSWER_MS, type Timeline } from './timeline.js';
import type { Violation } from './violation.js';

interface Facts {
  readonly timeline: Timeline;
  readonly gaps: GapRules;
  readonly excused: Excused;
  /** All writes together may fill the memory of a node. */
  readonly mayEvict: boolean;
}

/** What a reader has got. */
export interface ReceivedWrites {
  /** When each write first came. */
  readonly cameAt: ReadonlyMap<Write, number>;
  /** What the app still shows. */
  readonly shown: ReadonlySet<Write>;
}

/** A write that a reader lacks. */
interface Hole {
  readonly write: Write;
  /** The first later write that the reader has got, and when it came. */
  readonly later: Write | undefined;
  readonly passedAt: number;
  /** The gaps that came in time to report the write. */
  readonly gaps: readonly GapEvent[];
}

export class LossRules {
  readonly #facts: Facts;

  constructor(facts: Facts) {
    this.#facts = facts;
  }

  /** `shown`: the writes that a read of the history or the state has returned. */
  *ofRead(channel: ChannelModel, read: Read, shown: readonly Write[]): Generator<Violation> {
    const { timeline, excused, mayEvict } = this.#facts;
    const { calledAt, returnedAt } = read;
    const place = read.kind === 'state' ? 'state' : 'history';
    const isMissing = (write: Write): boolean =>
      place === 'state'
        ? write.kind === 'set' && !shown.some(({ key }) => key === write.key)
        : write.kind === 'publish' && !shown.some((other) => other === write || edits(other, write));
    const excusesOf = (write: Write): ExcuseConditions<LossExcuse> =>
      place === 'state'
        ? channel.excusesOfKey(write, calledAt, returnedAt)
        : {
            deleted: () => channel.mayBeDeleted(write, returnedAt),
            eviction: () => mayEvict,
            retention: () => !channel.isRetained(write, returnedAt),
          };
    for (const write of channel.acknowledged) {
      if (write.returnedAt >= calledAt || !isMissing(write)) continue;
      const isExcused = excused.acceptsLoss(write, place, {
        'many-nodes-away': () => timeline.isDivided(calledAt, returnedAt),
        'reused-id': () => isRepeat(channel, write, isMissing, excusesOf),
        ...excusesOf(write),
      });
      const what = `${describeRead(read)} lacks ${describeWrite(write)}`;
      if (!isExcused) yield { rule: write.isBound ? 'bound-key-stays' : 'nothing-lost', time: returnedAt, what };
    }
  }

  *ofReading(channel: ChannelModel, reading: ReaderRecord, received: ReceivedWrites): Generator<Violation> {
    const { timeline, excused } = this.#facts;
    const isMissing = (write: Write): boolean =>
      ['publish', 'set', 'edit'].includes(write.kind) &&
      write.calledAt > reading.subscribedAt &&
      !received.shown.has(write);
    const holeOf = (write: Write): Hole => this.#holeOf(channel, reading, received, write);
    const excusesOf = (write: Write) => this.#excusesOfHole(channel, reading, holeOf(write));
    // if both sides of a split have stored an id, a reader gets it only once
    const ofOtherSide = [...received.shown, ...channel.writes.filter(({ kind }) => kind === 'remove')].filter(
      ({ calledAt, returnedAt }) => timeline.isDivided(calledAt, returnedAt),
    );
    for (const write of channel.acknowledged.filter(isMissing)) {
      const isExcused = excused.acceptsLoss(write, reading.by === 'group' ? 'group' : 'subscriber', {
        'reused-id': () =>
          isRepeat(channel, write, isMissing, excusesOf) || ofOtherSide.some((other) => hasSameId(other, write)),
        ...excusesOf(write),
      });
      if (isExcused) continue;
      const { later, gaps } = holeOf(write);
      const lacks = gaps.length > 0 ? 'got a gap instead of' : 'got no gap, and not';
      const writes = (later ? [write, later] : [write]).map(describeWrite).join(', given ');
      const what = `${describeReading(reading)} ${received.cameAt.has(write) ? 'was told to delete' : lacks} ${writes}`;
      yield { rule: gaps.length > 0 ? 'work-is-kept' : 'no-silent-hole', time: write.returnedAt, what };
    }
    const gaps = reading.events.filter((event) => event.type === 'gap');
    for (const write of reading.by === 'group' ? [] : received.shown) {
      const deletion = channel.deletionOf(write, NEVER);
      if (deletion === undefined || this.#mayBeForgottenUnread(deletion)) continue;
      const what = `${describeReading(reading)} still shows ${describeWrite(write)}, given ${describeWrite(deletion)}`;
      if (this.#staysFor(reading, deletion) && gaps.every(({ at }) => at < deletion.calledAt))
        yield { rule: 'deletion-reaches-readers', time: deletion.returnedAt, what };
    }
  }

  #holeOf(channel: ChannelModel, reading: ReaderRecord, { cameAt }: ReceivedWrites, write: Write): Hole {
    const { timeline } = this.#facts;
    // the gap of a pattern has its place where the nodes have noticed that too many were away
    const mayPrecedeGap = (at: number): boolean => reading.by !== undefined && timeline.isDivided(at, at);
    const [later, passedAt = NEVER] =
      [...cameAt].find(
        ([other, at]) =>
          channel.isBefore(write, other) && !timeline.isDivided(write.calledAt, other.returnedAt) && !mayPrecedeGap(at),
      ) ?? [];
    const gaps = reading.events
      .filter((event) => event.type === 'gap')
      .filter(({ at }) => at >= write.calledAt && (at <= passedAt || cameAt.has(write)));
    return { write, later, passedAt, gaps };
  }

  #excusesOfHole(channel: ChannelModel, reading: ReaderRecord, hole: Hole): ExcuseConditions<LossExcuse> {
    const { timeline, gaps: gapRules } = this.#facts;
    const { write, later, passedAt, gaps } = hole;
    const { calledAt, returnedAt } = write;
    // an edit goes with its message, which the other side of a split may have deleted before it
    const isOfDeleted = (message: Write): boolean => edits(write, message) && channel.mayBeDeleted(message, NEVER);
    const ofSubscriber: ExcuseConditions<LossExcuse> = {
      'reader-got-gap': () => gaps.length > 0,
      'forgotten-unread': () => passedAt >= calledAt + CHANNEL_KEPT_MS && this.#mayBeForgottenUnread(write),
    };
    // a gap alone does not excuse a missing job, because it may only say that the nodes are in doubt
    const ofGroup: ExcuseConditions<LossExcuse> = {
      'group-created-again': () => gaps.some(isCreatedAgain),
      'group-full': () => gaps.some((gap) => gapRules.mayFollowEviction(reading, gap)),
    };
    return {
      deleted: () =>
        channel.mayBeDeleted(write, NEVER) ||
        (timeline.isDivided(calledAt, returnedAt) && channel.writes.some(isOfDeleted)),
      // the library drops an edit that arrives after a newer one
      'edited-again': () =>
        write.kind === 'edit' && channel.mayFollow(write, NEVER).some((other) => edits(other, write)),
      ...(reading.by === 'group' ? ofGroup : ofSubscriber),
      'reader-left': () => later === undefined && !this.#staysFor(reading, write),
    };
  }

  #staysFor({ endedAt }: ReaderRecord, { returnedAt }: Write): boolean {
    return endedAt >= this.#facts.timeline.afterCalm(returnedAt, ANSWER_MS);
  }

  /** docs/storage.md: an empty channel is forgotten after a day, which may begin before a reader is back from a fault. */
  #mayBeForgottenUnread({ calledAt, returnedAt }: Write): boolean {
    const { timeline } = this.#facts;
    const isBackBy = returnedAt + (timeline.isCalm(calledAt - RETURN_MS, calledAt) ? 0 : RETURN_MS);
    return timeline.hasOutageOf(CHANNEL_KEPT_MS, calledAt, isBackBy);
  }
}

/** Of concurrent writes with one id, each may be the repeat of another. But they must not all be missing without an excuse. */
function isRepeat(
  channel: ChannelModel,
  write: Write,
  isMissing: (write: Write) => boolean,
  excusesOf: (write: Write) => ExcuseConditions<LossExcuse>,
): boolean {
  const isAccountedFor = (other: Write): boolean =>
    other.outcome !== 'stored' || !isMissing(other) || firstExcuse(excusesOf(other)) !== undefined;
  return (
    !channel.stored.includes(write) && channel.writes.some((other) => hasSameId(other, write) && isAccountedFor(other))
  );
}
