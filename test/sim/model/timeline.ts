/** Says in which condition the cluster was at a time, because some promises are suspended while nodes are away. */
import { NEVER, type Outage, type Period, type ReaderRecord, type Settings } from './history.js';
import { overlapsOf, VANISHED_MS } from './overlaps.js';

/** docs/guarantees.md: callers and readers are served within this time after a fault. */
export const SOON_MS = 10_000;
/** A call has its answer, and readers have its message, within this time, unless the cluster is changing. */
export const ANSWER_MS = 8_000;
/** A node that was down spends the end of its outage joining, so tables change then. */
const REJOIN_MS = 1_000;
/** docs/operations.md: a failed node stays a member for this long. */
const FORGET_MS = 15 * 60_000;

export class Timeline {
  /** The periods of overlapping faults. They suspend only the rules of precision. */
  readonly overlappingFaults: readonly Period[];
  readonly #outages: readonly Outage[];
  readonly #settings: Settings;
  readonly #divided: Period[] = [];
  /** The divided periods in which some nodes have gone on without the others. */
  readonly #continued: Period[] = [];
  /** Each restarts the time within which a write is answered: a fault begins or ends, or too few nodes are up. */
  readonly #delays: Period[];

  constructor(outages: readonly Outage[], settings: Settings) {
    this.#outages = outages;
    this.#settings = settings;
    const { acks, meetMs } = settings;
    this.overlappingFaults = overlapsOf(outages, meetMs);
    const away = outages
      .filter(isAway)
      .map(({ nodes, from, to }) => ({ nodes, from, to: to + meetMs }))
      .sort((a, b) => a.from - b.from);
    for (const { from } of away) {
      const nodes = away.flatMap((other) => (overlaps(other, from, from) ? other.nodes : []));
      if (new Set(nodes).size < acks) continue;
      let to = from;
      for (const other of away) if (other.from <= to) to = Math.max(to, other.to);
      this.#divided.push({ from, to });
    }
    const edges = outages.flatMap(({ from, to }) => [from, to]).sort((a, b) => a - b);
    const spans = edges
      .slice(1)
      .map((to, i) => ({ from: edges[i]!, to }))
      .filter(({ from, to }) => from < to);
    const stalls = outages.filter(({ kind }) => kind === 'stalled');
    this.#delays = [
      ...edges.map((at) => ({ from: at, to: at })),
      ...outages.filter(({ kind }) => kind === 'suspended'),
      ...spans.filter((span) => settings.nodes - this.#awayThrough(span) < acks),
    ];
    for (const span of spans) {
      const members = this.#membersAt(span.from);
      const absent = this.#awayThrough(span);
      // docs/concepts.md: in a cluster of one or two nodes, a single node accepts messages
      const needed = members - this.#formerMembersIn(span) <= 2 ? 1 : acks;
      // a node that only stalls has stored nothing alone, and knows that when it returns
      const isOneStall =
        absent - this.#formerMembersIn(span) === 1 && stalls.some(({ from, to }) => from <= span.from && to >= span.to);
      if (absent >= acks && members - absent >= needed && !isOneStall) this.#continued.push(span);
    }
  }

  #membersAt(at: number): number {
    return this.#outages.findLast(({ from }) => from <= at)?.members ?? this.#settings.nodes;
  }

  /** The absent nodes that have left, or that a working cluster has forgotten. */
  #formerMembersIn({ from, to }: Period): number {
    const isWorkingAt = (at: number): boolean =>
      this.#membersAt(at) - this.#awayThrough({ from: at, to: at }) >= this.#settings.acks;
    const former = this.#outages.filter((outage) => {
      const isDrain = outage.spared !== undefined;
      const removedAt = outage.from + (isDrain ? 0 : FORGET_MS);
      return isAway(outage) && removedAt <= from && outage.to >= to && isWorkingAt(removedAt);
    });
    return new Set(former.flatMap(({ nodes }) => nodes)).size;
  }

  #awayThrough({ from, to }: Period): number {
    const away = this.#outages.filter((outage) => isAway(outage) && outage.from <= from && outage.to >= to);
    return new Set(away.flatMap(({ nodes }) => nodes)).size;
  }

  /** By when a write that is called at this time has its answer. */
  answerDueAt(from: number): number {
    return afterFree(from, [...this.#delays, ...this.overlappingFaults]);
  }

  /** By when a reader has a message that is written at this time. In a split it may be on the other side. */
  deliveryDueAt(from: number, pauses: readonly Period[] = []): number {
    const { meetMs } = this.#settings;
    const divided = this.#divided.map((period) => ({ ...period, to: period.to - meetMs }));
    return afterFree(from, [...this.#delays, ...divided, ...pauses]);
  }

  /** The nodes that went on cannot know what the absent ones have stored. */
  wentOnDivided(from: number, to: number): boolean {
    return this.#continued.some((period) => overlaps(period, from, to));
  }

  /** `copies` nodes or more are away, so a node that is left may own a channel of which it has never had a copy. */
  mayLackAllHolders(at: number): boolean {
    const absent = this.#awayThrough({ from: at, to: at });
    if (this.hasKilledInDeploy('copies', at, at)) return true;
    return absent >= this.#settings.copies && absent < this.#membersAt(at);
  }

  /** A deploy has killed at least this many nodes at once. The others cannot tell at first whether those run on, and store messages. */
  hasKilledInDeploy(count: 'acks' | 'copies', from: number, to: number): boolean {
    const { [count]: min, noticeMs } = this.#settings;
    return this.#outages.some((outage) => (outage.killed ?? 0) >= min && overlaps(outage, from - noticeMs, to));
  }

  /** By this time, a deploy has killed nodes, or its machines have vanished. */
  hasLostNodesInDeploy(at: number): boolean {
    return this.#outages.some(({ killed = 0, hasVanished, from }) => (killed > 0 || hasVanished) && from <= at);
  }

  /** There was one fault at a time, or none, so the rules of precision apply. */
  isPrecise(from: number, to: number): boolean {
    return !this.overlappingFaults.some((period) => overlaps(period, from, to));
  }

  /** Machines have vanished so recently that a client may still be connected to one. */
  mayHideVanishedNode(at: number): boolean {
    return this.#outages.some(({ hasVanished, from }) => hasVanished && from <= at && at < from + VANISHED_MS);
  }

  isSuspended(from: number, to: number): boolean {
    return this.#outages.some((outage) => outage.kind === 'suspended' && overlaps(outage, from, to));
  }

  /**
   * The times in which a reader gets nothing by its own fault. A dead worker's lease expires only when another worker is
   * free to ask for jobs. Until then, it begins again at each new owner.
   */
  pausesOf({ pauses = [], crashedAt = [] }: ReaderRecord, others: readonly Period[] = []): Period[] {
    const crashes = crashedAt.map((at) => ({
      from: at,
      to: this.isCalm(at, afterFree(at, pauses)) ? at : this.deliveryDueAt(at, [...pauses, ...others]),
    }));
    return [...pauses, ...crashes, ...others];
  }

  /** Nothing has happened but joins and drains that left the channel with its owner. */
  spares(channel: string, from: number, to: number): boolean {
    const since = from - this.#settings.meetMs;
    return this.#outages.every((outage) => !overlaps(outage, since, to) || outage.spared?.includes(channel));
  }

  /** The start of the last period of this length before the time `at` that has neither an outage nor one of the pauses. */
  lastCalm(at: number, lengthMs: number, pauses: readonly Period[] = []): number {
    let end = at;
    for (const period of [...this.#outages, ...pauses].sort((a, b) => b.to - a.to))
      if (overlaps(period, end - lengthMs, end)) end = period.from;
    return end - lengthMs;
  }

  /** `acks` nodes or more were away together, and not all have met since. So a node may not know what others have stored. */
  isDivided(from: number, to: number): boolean {
    return this.#divided.some((period) => overlaps(period, from, to));
  }

  /** All nodes were there and had met. */
  isCalm(from: number, to: number): boolean {
    return !this.#outages.some((outage) => overlaps(outage, from - this.#settings.meetMs, to));
  }

  /** Nodes may have been down, but all knew it, and enough were left. */
  isSteady(from: number, to: number): boolean {
    const { acks, nodes, noticeMs } = this.#settings;
    const current = this.#outages.filter((outage) => overlaps(outage, from - noticeMs, to));
    const isKnown = (outage: Outage) =>
      outage.kind === 'down' && outage.from < from - noticeMs && outage.to - REJOIN_MS > to;
    return current.every(isKnown) && nodes - current.length >= acks && !this.isDivided(from, to);
  }

  /** Fewer than `acks` of the first nodes were there, so a write that succeeded may have fewer copies. */
  isShort(from: number, to: number): boolean {
    const away = this.#outages.filter((outage) => isAway(outage) && overlaps(outage, from, to));
    return this.#settings.nodes - new Set(away.flatMap(({ nodes }) => nodes)).size < this.#settings.acks;
  }

  /** An outage of this length was under way, or began before the nodes had met after those that were. */
  hasOutageOf(lengthMs: number, from: number, to: number): boolean {
    let until = to;
    for (const outage of [...this.#outages].sort((a, b) => a.from - b.from)) {
      if (!overlaps(outage, from, until)) continue;
      if (outage.to - outage.from >= lengthMs) return true;
      until = Math.max(until, outage.to + this.#settings.meetMs);
    }
    return false;
  }

  /** No node was away in this period, and all jumps of the clocks so far add up to less than `lengthMs`. */
  isQuietWithin(lengthMs: number, from: number, to: number): boolean {
    const jumps = this.#outages.filter((outage) => outage.kind === 'suspended' && outage.from <= to);
    const passedMs = jumps.reduce((sum, jump) => sum + jump.to - jump.from, 0);
    return passedMs < lengthMs && !this.#outages.some((outage) => isAway(outage) && overlaps(outage, from, to));
  }

  /** The end of the first calm period of this length that begins at `from` or later. */
  afterCalm(from: number, lengthMs: number): number {
    const starts = [from, ...this.#outages.map(({ to }) => to + this.#settings.meetMs + 1).filter((at) => at > from)];
    return Math.min(NEVER, ...starts.filter((at) => this.isCalm(at, at + lengthMs))) + lengthMs;
  }
}

/** The end of the first `SOON_MS` after `from` that are free of these periods. */
function afterFree(from: number, periods: readonly Period[]): number {
  let start = from;
  for (const period of [...periods].sort((a, b) => a.from - b.from))
    if (overlaps(period, start, start + SOON_MS)) start = period.to;
  return start + SOON_MS;
}

export const isAway = ({ kind }: Outage): boolean => kind !== 'unsettled' && kind !== 'suspended';

const overlaps = (period: Period, from: number, to: number): boolean => period.from <= to && period.to >= from;
