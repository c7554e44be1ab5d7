/** The rules of progress: whenever enough nodes can be reached, callers and readers are served soon, or get an error that says why. */
import type { ChannelModel } from './channel-model.js';
import { longestDelayMs } from './delays.js';
import {
  describeReading,
  describeWrite,
  NEVER,
  type ReaderRecord,
  seconds,
  type UserHistory,
  type Write,
} from './history.js';
import { SOON_MS, type Timeline } from './timeline.js';
import type { Violation } from './violation.js';

/** Readers get at least this long after the acknowledgement of a message, however long its publisher had to wait. */
const DELIVERY_MS = 2_000;
/** docs/presence.md: a message is reported after five seconds. The request takes some time too. */
const UNREACHED_MS = 6_000;

export class ProgressRules {
  readonly #history: UserHistory;
  readonly #timeline: Timeline;

  constructor(history: UserHistory, timeline: Timeline) {
    this.#history = history;
    this.#timeline = timeline;
  }

  *ofWrites(): Generator<Violation> {
    for (const write of this.#history.writes) {
      const { user, calledAt, returnedAt } = write;
      if (write.wasLeft) continue;
      const time = this.#dueAt(user, calledAt, (from) => this.#timeline.answerDueAt(from));
      const what = `in ${write.channel}, ${describeWrite(write)} had no answer by ${seconds(time)}`;
      if (returnedAt > time && !this.#waitsForAbsentNodes(write, time)) yield { rule: 'answered-soon', time, what };
    }
  }

  /** docs/design/faults.md: while many nodes are away, a repeated id may be refused with `copies`. Its client's later writes wait behind it. */
  #waitsForAbsentNodes({ user, channel, calledAt }: Write, dueAt: number): boolean {
    const { writes, errors } = this.#history;
    const isToldWhy = (write: Write): boolean =>
      (write.toldWhyAt ?? NEVER) <= dueAt ||
      errors.some((e) => e.user === user && e.code === 'copies' && e.at >= write.calledAt && e.at <= dueAt);
    const ahead = writes.filter(
      (w) => w.user === user && w.channel === channel && w.calledAt <= calledAt && w.returnedAt > calledAt,
    );
    return this.#timeline.isDivided(dueAt, dueAt) && ahead.some(isToldWhy);
  }

  /** The own channels of users get messages only if those users are never connected. */
  *ofUnreached(): Generator<Violation> {
    const { unreached, writes, outages } = this.#history;
    for (const write of unreached === undefined ? [] : writes) {
      if (!write.channel.startsWith('@') || write.outcome !== 'stored') continue;
      const reportAt = write.returnedAt + UNREACHED_MS;
      // docs/presence.md: the reports of a node's last seconds are lost unless another node takes over and keeps running
      if (outages.some(({ kind, from, to }) => kind === 'down' && from <= reportAt && to >= write.calledAt)) continue;
      const time = this.#timeline.afterCalm(reportAt, SOON_MS);
      const what = `in ${write.channel}, ${describeWrite(write)} was not reported by ${seconds(time)}`;
      if ((unreached!.get(write.text) ?? NEVER) > time) yield { rule: 'unreached-is-reported', time, what };
    }
  }

  /** Only the first delay is reported, because the later messages wait behind it. */
  *ofReading(channel: ChannelModel, reading: ReaderRecord): Generator<Violation> {
    const { user, events, subscribedAt, endedAt } = reading;
    const pauses = this.#timeline.pausesOf(reading, this.#timeline.overlappingFaults);
    const dueAfter = (at: number) => this.#dueAt(user, at, (from) => this.#timeline.deliveryDueAt(from, pauses));
    const late = (time: number, what: string): Violation => ({
      rule: 'served-soon',
      time,
      what: `${describeReading(reading)} by ${seconds(time)} ${what}`,
    });
    const activeBy = dueAfter(reading.calledAt);
    if (Math.min(subscribedAt, endedAt) > activeBy) return yield late(activeBy, 'was not active');
    const delayMs = longestDelayMs(this.#history, reading);
    for (const write of channel.stored) {
      if (write.kind !== 'publish' || write.calledAt <= subscribedAt) continue;
      // `no-silent-hole` judges a message for which neither comes
      const own = events.find((event) => event.type === 'message' && event.text === write.text);
      const gap = events.find(({ type, at }) => type === 'gap' && at >= write.calledAt);
      const servedAt = Math.min(own?.at ?? NEVER, gap?.at ?? NEVER);
      if (servedAt === NEVER || servedAt <= write.returnedAt + delayMs + DELIVERY_MS) continue;
      const time = dueAfter(this.#sentAt(write) + delayMs);
      if (servedAt > time && !channel.mayBeDeleted(write, servedAt))
        return yield late(time, `had not got ${describeWrite(write)}, but waited until ${seconds(servedAt)}`);
    }
  }

  /** docs/design/faults.md: a message in an outbox waits until its user is back. Once a reader has it, it no longer waits. */
  #sentAt({ text, calledAt, resumedAt = [] }: Write): number {
    const wasReadBefore = (at: number): boolean =>
      this.#history.readings.some(({ events }) =>
        events.some((e) => e.type === 'message' && e.text === text && e.at < at),
      );
    return Math.max(calledAt, ...resumedAt.filter((at) => !wasReadBefore(at)));
  }

  /** A client that is told why it waits gets the same time again to find a better node, but only once. */
  #dueAt(user: string, from: number, dueAfter: (from: number) => number): number {
    const dueAt = dueAfter(from);
    const error = this.#history.errors.findLast((e) => e.user === user && e.at >= from && e.at <= dueAt);
    return error === undefined ? dueAt : Math.max(dueAt, dueAfter(error.at));
  }
}
