/** The rules about the leases of workers, and how much work a group has waiting. */
import { type Job, NEVER, type Settings, seconds, type UserHistory } from './history.js';
import type { Timeline } from './timeline.js';
import type { Violation } from './violation.js';

/** A group may use more than this share of the memory for its waiting work, even if keys fill their half. */
const WORK_SHARE_MIN = 1 / 4;
const ENTRY_BYTES = 200;
/** The memory of work that a worker has got is free after this long a calm time. */
const RELEASE_MS = 3_000;

const describeJob = ({ worker, from, to }: Job): string => `${worker} from ${seconds(from)} to ${seconds(to)}`;

export class GroupWork {
  readonly #history: UserHistory;
  readonly #settings: Settings;
  readonly #timeline: Timeline;

  constructor(history: UserHistory, settings: Settings, timeline: Timeline) {
    this.#history = history;
    this.#settings = settings;
    this.#timeline = timeline;
  }

  *ofJobs(): Generator<Violation> {
    const lastToEnd = new Map<string, Job>();
    /** Another side of a partition has had their channel too. Its progress may end their lease when the sides meet. */
    const contested = new Set<Job>();
    for (const job of [...this.#history.jobs].sort((a, b) => a.from - b.from)) {
      const { channel, from, to, lostAt } = job;
      const other = lastToEnd.get(channel);
      if (other === undefined || to > other.to) lastToEnd.set(channel, job);
      const overlaps = other !== undefined && from < Math.min(other.to, to);
      if (overlaps && this.#timeline.isDivided(from, from)) contested.add(other).add(job);
      if (overlaps && channel !== '' && !contested.has(other))
        yield {
          rule: 'one-worker',
          time: from,
          what: `two workers have ${channel}: ${describeJob(other)}, and ${describeJob(job)}`,
        };
      const what = `a worker that has renewed its lease of ${channel} since ${seconds(from)} has lost it`;
      if (lostAt !== undefined && this.#mustKeepLease(from, lostAt))
        yield { rule: 'lease-is-kept', time: lostAt, what };
    }
  }

  #mustKeepLease(from: number, to: number): boolean {
    const timeline = this.#timeline;
    return timeline.isPrecise(from, to) && !timeline.isDivided(from, to) && !timeline.isSuspended(from, to);
  }

  /** Whether the waiting work of groups may have used up its memory between these times. */
  mayBeFull(from: number, to: number): boolean {
    const { readings, writes } = this.#history;
    const ofGroups = readings.filter(({ by }) => by === 'group');
    const releasedBy = this.#timeline.lastCalm(from, RELEASE_MS, ofGroups[0]?.pauses);
    const handled = ofGroups.flatMap(({ events }) => events.filter(({ at }) => at < releasedBy));
    const done = new Set(handled.flatMap((event) => (event.type === 'message' ? event.text : [])));
    const channels = new Set(ofGroups.map(({ channel }) => channel));
    const work = writes.filter((w) => channels.has(w.channel) && w.calledAt <= to && w.outcome !== 'overloaded');
    // memory is freed in the order of the messages
    const oldest = work.find((w) => w.outcome === 'stored' && !done.has(w.text))?.calledAt ?? NEVER;
    const bytes = work.reduce((sum, w) => (w.returnedAt >= oldest ? sum + w.bytes + ENTRY_BYTES : sum), 0);
    return bytes > this.#settings.memoryBytes * WORK_SHARE_MIN;
  }
}
