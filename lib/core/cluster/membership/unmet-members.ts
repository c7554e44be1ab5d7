/**
 * Tracks the members that this node only knows from others, and has not met itself. A signed record does not prove that its node
 * exists: one member could invent a hundred others. So this node probes each unmet member at once. The member owns no slots until
 * this node has a link with it, or until two other nodes have reached it on this node's behalf. A joining node connects to all
 * others, so most members are met before any probe.
 */

import type { NodeId } from '../../../wire/ids.js';
import { assert } from '../../runtime/errors.js';
import type { MemberEntry, MembershipView } from './view.js';

/** Live members that this node has not met are probed this often. */
const PROBE_INTERVAL_MS = 500;
/** A member that this node does not reach counts as met once this many others have reached it (fewer in a small cluster). */
const REACHED_BY_MIN = 2;
/** After this many consecutive probes that only reached a member through other nodes, the link with it counts as broken. */
const INDIRECT_ANSWERS_MAX = 2;
/** Maximum number of unmet members in the view that have failed or left. */
const UNMET_DEAD_MAX = 256;
/** A node that joins waits at most this long for members that do not answer. */
const ANSWER_WAIT_MS = 2_000;

export interface UnmetMembersPorts {
  /** Probes a member, directly and through others. */
  probe(entry: MemberEntry, now: number): void;
  /** Closes the link with a member that only other nodes reach, if it is silent or hardly moves. */
  closeIfStuck(entry: MemberEntry): void;
}

interface Unmet {
  readonly heardOfAt: number;
  /** The member appeared after this node had joined. While joining, a node learns of all members from others, and trusts them. */
  readonly mayBeInvented: boolean;
  readonly reachedBy: Set<NodeId>;
}

export class UnmetMembers {
  readonly #view: MembershipView;
  readonly #self: MemberEntry;
  /** If false, all members count as met. */
  readonly #meetsAll: boolean;
  readonly #ports: UnmetMembersPorts;
  /** Invariant: a member of the view is in this map exactly if its `met` is false. Forgotten members are removed lazily. */
  readonly #unmet = new Map<MemberEntry, Unmet>();
  dueAt = Number.POSITIVE_INFINITY;

  constructor(view: MembershipView, self: MemberEntry, meetsAll: boolean, ports: UnmetMembersPorts) {
    this.#view = view;
    this.#meetsAll = meetsAll;
    this.#self = self;
    this.#ports = ports;
  }

  /**
   * Whether another unmet member may be added. Failed members have a separate limit, because when two clusters merge,
   * each must learn of the other's failed members, which keep their places in the table.
   */
  get hasRoom(): boolean {
    if (this.#isJoining || !this.#meetsAll) return true;
    let unmetLive = 0;
    let unmetDead = 0;
    for (const [entry, unmet] of this.#unmet) {
      if (this.#view.get(entry.id) !== entry) this.#unmet.delete(entry);
      else if (unmet.mayBeInvented && entry.live) unmetLive += 1;
      else if (unmet.mayBeInvented) unmetDead += 1;
    }
    // no more unmet members than met ones, not counting this node and the sender, so one member can at most double the cluster
    const met = this.#view.liveCount - unmetLive - 2;
    return unmetDead < UNMET_DEAD_MAX && unmetLive < Math.max(1, met);
  }

  /** Other nodes have sent the record of a member that this node did not know and has no link with. */
  onHeardOf(entry: MemberEntry, now: number): void {
    if (!this.#meetsAll) return;
    assert(entry !== this.#self, 'a node has always met itself');
    this.#view.setMet(entry, false);
    this.#unmet.set(entry, { heardOfAt: now, mayBeInvented: !this.#isJoining, reachedBy: new Set() });
    this.dueAt = Math.min(this.dueAt, now);
  }

  /** This node has a link with the member, or enough others have reached it. */
  onMet(entry: MemberEntry): void {
    const wasUnmet = this.#unmet.delete(entry);
    assert(wasUnmet !== entry.met, 'exactly the unmet members are tracked');
    if (wasUnmet) this.#view.setMet(entry, true);
  }

  /** The member did not answer this node's own probe, but answered an indirect probe through the node `by`. */
  onReachedByHelper(entry: MemberEntry, by: NodeId, now: number): void {
    const unmet = this.#unmet.get(entry);
    if (unmet === undefined) return this.#onIndirectAnswer(entry, now);
    unmet.reachedBy.add(by);
    const helpers = this.#view.entries.filter((other) => other.live && other.met && other !== this.#self).length;
    if (unmet.reachedBy.size >= Math.min(REACHED_BY_MIN, helpers)) this.onMet(entry);
  }

  /** The member appeared after this node had joined, and was never met, so it is forgotten soon after it has failed. */
  mayBeInvented(entry: MemberEntry): boolean {
    return this.#unmet.get(entry)?.mayBeInvented ?? false;
  }

  /** Whether all live members have been met, or have had enough time to answer. */
  isWaitOver(now: number): boolean {
    for (const [entry, { heardOfAt }] of this.#unmet) if (entry.live && now - heardOfAt < ANSWER_WAIT_MS) return false;
    return true;
  }

  tick(now: number): void {
    this.dueAt = Number.POSITIVE_INFINITY;
    for (const entry of this.#unmet.keys()) {
      if (this.#view.get(entry.id) !== entry) this.#unmet.delete(entry);
      else if (entry.live) {
        this.#ports.probe(entry, now);
        this.dueAt = now + PROBE_INTERVAL_MS;
      }
    }
  }

  /** The member is alive, but the link to it may be broken. Probes again, and closes the link if only indirect probes succeed. */
  #onIndirectAnswer(entry: MemberEntry, now: number): void {
    if (!this.#meetsAll) return;
    entry.indirectAnswers += 1;
    if (entry.indirectAnswers < INDIRECT_ANSWERS_MAX) return this.#ports.probe(entry, now);
    entry.indirectAnswers = 0;
    this.#ports.closeIfStuck(entry);
  }

  get #isJoining(): boolean {
    return this.#self.record.state === 'joining';
  }
}
