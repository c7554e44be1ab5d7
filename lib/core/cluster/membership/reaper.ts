/**
 * Forgets members that failed or left long ago, which removes them from the table. The first live member in id order announces
 * this, so that all nodes forget a member together. A tombstone remains, so that old news does not bring the member back.
 */

import type { NodeId } from '../../../wire/ids.js';
import { assert } from '../../runtime/errors.js';
import type { Gossip } from './gossip.js';
import type { MembershipTiming } from './options.js';
import { compareVersions, type RecordVersion } from './record.js';
import type { UnmetMembers } from './unmet-members.js';
import type { MemberEntry, MembershipView } from './view.js';

const CHECK_INTERVAL_MS = 1_000;
/** If the first live member has not announced a forgotten member after this time, the second one does, and so on. */
const ANNOUNCE_TURN_MS = 30_000;

export class Reaper {
  readonly #timing: MembershipTiming;
  readonly #view: MembershipView;
  readonly #self: MemberEntry;
  readonly #gossip: Gossip;
  readonly #unmet: UnmetMembers;
  dueAt = Number.POSITIVE_INFINITY;
  /** No member can be forgotten before this time, unless a state in the view changes. */
  #nextExpiryAt = 0;
  #checkedStateChanges: number | undefined;

  constructor(timing: MembershipTiming, view: MembershipView, self: MemberEntry, gossip: Gossip, unmet: UnmetMembers) {
    this.#timing = timing;
    this.#view = view;
    this.#self = self;
    this.#gossip = gossip;
    this.#unmet = unmet;
  }

  start(now: number): void {
    this.dueAt = now + CHECK_INTERVAL_MS;
  }

  /** A node that is cut off keeps its failed members. Otherwise it would eventually consider itself the whole cluster. */
  tick(now: number, isCutOff: boolean, isMissed: (id: NodeId) => boolean): void {
    this.dueAt = now + CHECK_INTERVAL_MS;
    for (const [id, tombstone] of this.#view.tombstones) {
      if (now - tombstone.forgottenAt < this.#timing.tombstoneMs) break;
      if (!isMissed(id)) this.#view.tombstones.delete(id);
    }
    if (!this.#self.live || this.#view.liveCount === this.#view.size) return;
    if (now < this.#nextExpiryAt && this.#checkedStateChanges === this.#view.stateChanges) return;
    this.#nextExpiryAt = Number.POSITIVE_INFINITY;
    this.#checkedStateChanges = this.#view.stateChanges;
    let liveMembersBeforeSelf: number | undefined;
    for (const entry of [...this.#view.entries]) {
      if (entry.live) continue;
      // a member that this node has never met may not exist (unmet-members.ts)
      const isForgottenSoon = entry.state === 'left' || this.#unmet.mayBeInvented(entry);
      const afterMs = isForgottenSoon ? this.#timing.forgetLeftAfterMs : this.#timing.forgetAfterMs;
      // One interval early, so that a rounding error does not delay the removal.
      this.#nextExpiryAt = Math.min(this.#nextExpiryAt, entry.stateSince + afterMs - CHECK_INTERVAL_MS);
      if (now - entry.stateSince < afterMs || (isCutOff && !isForgottenSoon)) continue;
      liveMembersBeforeSelf ??= this.#view.entries.filter((e) => e.live).indexOf(this.#self);
      if (now - entry.stateSince < afterMs + liveMembersBeforeSelf * ANNOUNCE_TURN_MS) continue;
      this.forget(entry, entry.failed ?? entry.record, now);
    }
  }

  /** Whether to accept another node's claim that the member was forgotten at this version. */
  mayForget(entry: MemberEntry, version: RecordVersion): boolean {
    return !entry.live && compareVersions(version, entry.record) >= 0;
  }

  forget(entry: MemberEntry, version: RecordVersion, now: number): void {
    assert(!entry.live, 'only a member that has failed or left is forgotten');
    this.#view.forget(entry, version, now);
    this.#gossip.addClaim(entry.id, now);
  }
}
