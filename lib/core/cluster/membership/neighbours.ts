/**
 * The members that this node probes: the next live member on each of K rings, which order all members by different hashes. So
 * about K nodes watch each member. The graph of all K rings is an expander: news spreads over these links as fast as over random
 * pairs. The neighbours depend only on which members are live, so a failed one is replaced at once. In a cluster with at most 2K
 * other nodes, a node watches them all, because the rings would link it to most of them anyway.
 */
import { mix32 } from '../../../wire/slot.js';
import type { MemberEntry, MembershipView } from './view.js';

export class Neighbours {
  readonly #view: MembershipView;
  readonly #self: MemberEntry;
  readonly #ringCount: number;
  /** How often the set of live members had changed, and how often it had grown, at the last check. */
  #checkedChanges: number | undefined;
  #checkedGains: number | undefined;
  /** Invariant: it contains only live members, and not this node, as long as `#checkedChanges` equals the view's count. */
  #watched: MemberEntry[] = [];

  constructor(view: MembershipView, self: MemberEntry, ringCount: number) {
    this.#view = view;
    this.#self = self;
    this.#ringCount = ringCount;
  }

  get watched(): readonly MemberEntry[] {
    if (this.#checkedChanges !== this.#view.liveChanges) {
      this.#checkedChanges = this.#view.liveChanges;
      if (this.#isOutdated) this.#watched = this.#choose();
      this.#checkedGains = this.#view.liveGains;
    }
    return this.#watched;
  }

  get #isOutdated(): boolean {
    const hasNewMember = this.#checkedGains !== this.#view.liveGains;
    const watchesAll = this.#view.liveCount - 1 <= 2 * this.#ringCount;
    return hasNewMember || watchesAll || this.#watched.some((entry) => !entry.live);
  }

  watches(entry: MemberEntry): boolean {
    return this.watched.includes(entry);
  }

  #choose(): MemberEntry[] {
    const others = this.#view.entries.filter((entry) => entry.live && entry !== this.#self);
    if (others.length <= 2 * this.#ringCount) return others;
    const chosen = new Set<MemberEntry>();
    for (let ring = 0; ring < this.#ringCount; ring++) {
      // multiples of the golden ratio give each ring an unrelated order
      const salt = Math.imul(ring + 1, 0x9e3779b9);
      const ownPlace = mix32(this.#self.idHash ^ salt);
      let next: MemberEntry | undefined;
      let shortest = 2 ** 32;
      for (const entry of others) {
        const distance = (mix32(entry.idHash ^ salt) - ownPlace) >>> 0;
        // `others` are in id order, so the lowest id wins a tie
        if (distance < shortest) {
          shortest = distance;
          next = entry;
        }
      }
      if (next) chosen.add(next);
    }
    return [...chosen];
  }
}
