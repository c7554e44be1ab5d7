/** Says in which condition the cluster was at a time, because some promises are suspended while nodes are away. */
import { NEVER, type Outage, type Settings } from './history.js';

interface Period {
  readonly from: number;
  readonly to: number;
}

/** A node that was down spends the end of its outage joining, so tables change then. */
const REJOIN_MS = 1_000;

export class Timeline {
  readonly #outages: readonly Outage[];
  readonly #settings: Settings;
  readonly #divided: Period[] = [];

  constructor(outages: readonly Outage[], settings: Settings) {
    this.#outages = outages;
    this.#settings = settings;
    const { acks, meetMs } = settings;
    const away = outages
      .filter(({ kind }) => kind !== 'unsettled')
      .map(({ nodes, from, to }) => ({ nodes, from, to: to + meetMs }))
      .sort((a, b) => a.from - b.from);
    for (const { from } of away) {
      const nodes = away.flatMap((other) => (overlaps(other, from, from) ? other.nodes : []));
      if (new Set(nodes).size < acks) continue;
      let to = from;
      for (const other of away) if (other.from <= to) to = Math.max(to, other.to);
      this.#divided.push({ from, to });
    }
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
    const away = this.#outages.filter((outage) => outage.kind !== 'unsettled' && overlaps(outage, from, to));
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

  /** The end of the first calm period of this length that begins at `from` or later. */
  afterCalm(from: number, lengthMs: number): number {
    const starts = [from, ...this.#outages.map(({ to }) => to + this.#settings.meetMs + 1).filter((at) => at > from)];
    return Math.min(NEVER, ...starts.filter((at) => this.isCalm(at, at + lengthMs))) + lengthMs;
  }
}

const overlaps = (period: Period, from: number, to: number): boolean => period.from <= to && period.to >= from;
