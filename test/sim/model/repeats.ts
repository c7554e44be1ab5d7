/** Says when a group may hand out a job again. A job that a worker has finished comes again only for one of a few reasons. */
import { type ChannelModel, hasSameId, ID_KEPT_MS } from './channel-model.js';
import { NEVER, type Outage, type ReaderEvent, type Settings, type UserHistory, type Write } from './history.js';
import { isAway, type Timeline } from './timeline.js';

/** An acknowledgement is confirmed once `acks` nodes have it. It has reached the other copies after this time. */
const SPREAD_MS = 250;
/** A node keeps a slot for this long after it has handed it over. */
const FORMER_HOLDER_MS = 300_000;

export class JobRepeats {
  readonly #history: UserHistory;
  readonly #settings: Settings;
  readonly #timeline: Timeline;

  constructor(history: UserHistory, settings: Settings, timeline: Timeline) {
    this.#history = history;
    this.#settings = settings;
    this.#timeline = timeline;
  }

  /** `earlier`: the deliveries of the job before `repeat`, of which there is at least one. */
  allows(channel: ChannelModel, job: Write, earlier: readonly ReaderEvent[], repeat: ReaderEvent): boolean {
    const last = earlier.at(-1)!;
    const { endsAt = NEVER, askedAt = last.at, finishedAt = NEVER } = last.lease ?? {};
    if (repeat.at >= endsAt || this.#wasRolledBack(askedAt, repeat.at)) return true;
    if (this.#wasUnderWay(askedAt, Math.min(finishedAt + SPREAD_MS, repeat.at))) return true;
    // docs/design/faults.md: its first attempt may be on a node that stays away until the others have forgotten the retry
    const isAwayForLong = this.#timeline.hasOutageOf(ID_KEPT_MS, job.calledAt, job.returnedAt);
    if (isAwayForLong && channel.mayBeStoredTwice(job) && !channel.isRetained(job, repeat.at)) return true;
    if (!this.#timeline.isDivided(job.calledAt, repeat.at)) return false;
    if (channel.mayBeStoredTwice(job) || channel.writes.some((other) => hasSameId(other, job))) return true;
    // while many nodes are away, a lease may be lost before it ends
    if (finishedAt > repeat.at) return this.#timeline.isDivided(askedAt, repeat.at);
    if (this.#mayBeAtFormerHolder(job, finishedAt, repeat)) return true;
    return this.#wasOnBothSides(job, [...earlier, repeat]) || this.#mayMissAcknowledgement(finishedAt, repeat);
  }

  #wasRolledBack(from: number, to: number): boolean {
    const { rollbacks, damagedAt } = this.#history;
    return [...rollbacks.map(({ at }) => at), ...damagedAt].some((at) => at >= from && at <= to);
  }

  /** A partition or an outage of several nodes began between these times. */
  #wasUnderWay(from: number, to: number): boolean {
    const hitsSeveral = (outage: Outage): boolean =>
      (outage.killed ?? 0) >= this.#settings.acks ||
      (isAway(outage) && this.#timeline.isDivided(outage.from, outage.from));
    return this.#history.outages.some((outage) => outage.from >= from && outage.from <= to && hitsSeveral(outage));
  }

  /** During one partition, the job was handed out or acknowledged on each side. A node that is not known may be on either. */
  #wasOnBothSides(job: Write, deliveries: readonly ReaderEvent[]): boolean {
    const calls = deliveries.flatMap(({ at, lease }, i) => {
      const { askedAt = at, givenBy, finishedAt, finishedBy } = lease ?? {};
      const handout = { node: givenBy, from: askedAt, to: at };
      const isFinished = finishedAt !== undefined && i < deliveries.length - 1;
      return isFinished ? [handout, { node: finishedBy, from: at, to: finishedAt }] : [handout];
    });
    calls.push(...this.#history.droppedJobs.filter(({ text }) => text === job.text));
    const cuts = this.#history.outages.filter(({ kind }) => kind === 'unreachable');
    return cuts.some(({ nodes, from, to }) => {
      const during = calls.filter((call) => call.to >= from && call.from <= to + this.#settings.meetMs);
      const hasSide = (isCutOff: boolean): boolean =>
        during.some(({ node }) => node === undefined || nodes.includes(node) === isCutOff);
      return during.length > 1 && hasSide(true) && hasSide(false);
    });
  }

  /** docs/design/faults.md: the job's slot may have moved while it was open, and the former holder serves it while the others are away. */
  #mayBeAtFormerHolder(job: Write, finishedAt: number, { at, lease }: ReaderEvent): boolean {
    if (this.#settings.nodes <= this.#settings.copies) return false;
    const from = Math.max(job.calledAt, at - FORMER_HOLDER_MS);
    const movesSlots = (outage: Outage): boolean =>
      outage.from <= finishedAt && outage.to >= from && !this.#timeline.isDivided(outage.from, outage.from);
    return this.#timeline.isDivided(lease?.askedAt ?? at, at) && this.#history.outages.some(movesSlots);
  }

  /**
   * Overlapping faults can make two sides without a partition. A node is away when the job is finished, and hands it out while
   * the nodes that know better are away.
   */
  #mayMissAcknowledgement(finishedAt: number, { at, lease }: ReaderEvent): boolean {
    const timeline = this.#timeline;
    const askedAt = lease?.askedAt ?? at;
    const hasMetSince = timeline.afterCalm(finishedAt, SPREAD_MS) < askedAt;
    return !hasMetSince && !timeline.isPrecise(finishedAt, at) && timeline.isDivided(askedAt, at);
  }
}
