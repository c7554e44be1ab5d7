/**
 * Dials the live members with which this node has no link. Replication and takeovers use only links that are up, and gossip can
 * bring a member back without one, as after a partition. Probes would open it too, but reach each neighbour only in turn.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { LinkedPeers } from './linked-peers.js';
import type { LinkDownReason } from './types.js';
import type { MemberEntry, MembershipView } from './view.js';

/** Short enough for a second attempt within the round in which owners ask their peers after a partition. */
const DIAL_INTERVAL_MS = 500;
/** If a firewall rejects this node's connections, each refusal raises a suspicion, which the member refutes with a new record. */
const REFUSED_WAIT_MS = 5_000;

export class MissingLinks {
  readonly #view: MembershipView;
  readonly #links: Pick<LinkedPeers, 'has'>;
  readonly #connect: (id: NodeId, url: string) => void;
  /** When to dial each member. One that is no longer live is removed only at that time, so that it cannot return to an earlier dial. */
  readonly #dialAt = new Map<MemberEntry, number>();
  dueAt = Number.POSITIVE_INFINITY;

  constructor(view: MembershipView, links: Pick<LinkedPeers, 'has'>, connect: (id: NodeId, url: string) => void) {
    this.#view = view;
    this.#links = links;
    this.#connect = connect;
  }

  /** The member is running, and may just have refuted a suspicion or a verdict. */
  onNewRecord(entry: MemberEntry, now: number): void {
    if (!this.#dialAt.has(entry)) this.#schedule(entry, now);
  }

  /** The next attempt waits, because a link that closes causes a probe, and a dial that has just failed would fail again. */
  onLinkDown(entry: MemberEntry, why: LinkDownReason, now: number): void {
    if (why === 'refused') this.#schedule(entry, now + REFUSED_WAIT_MS);
    else if (!this.#dialAt.has(entry)) this.#schedule(entry, now + DIAL_INTERVAL_MS);
  }

  onLinkUp(entry: MemberEntry): void {
    this.#dialAt.delete(entry);
  }

  tick(now: number): void {
    this.dueAt = Number.POSITIVE_INFINITY;
    for (const [entry, at] of this.#dialAt) {
      if (at > now) this.dueAt = Math.min(this.dueAt, at);
      else if (!this.#isMissing(entry)) this.#dialAt.delete(entry);
      else {
        this.#schedule(entry, now + DIAL_INTERVAL_MS);
        this.#connect(entry.id, entry.record.url);
      }
    }
  }

  #schedule(entry: MemberEntry, at: number): void {
    if (!this.#isMissing(entry)) return;
    this.#dialAt.set(entry, at);
    this.dueAt = Math.min(this.dueAt, at);
  }

  /** A member that this node has never met is probed anyway (unmet-members.ts). */
  #isMissing(entry: MemberEntry): boolean {
    return this.#view.get(entry.id) === entry && entry.live && entry.met && !this.#links.has(entry.id);
  }
}
