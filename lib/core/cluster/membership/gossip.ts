/**
 * The queue of news for other nodes: for each member at most one record (which the member has signed) and one claim (by others,
 * that it is suspected, failed or forgotten). Each is sent in a few rounds, to a few peers per round. Records come before
 * claims, so that a refutation overtakes the suspicion. The comparison of views (anti-entropy.ts) repairs what gossip misses,
 * so a few rounds are enough, and even fewer when there is much news.
 */

import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Claim, MemberRecord, MembershipMessage } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import type { MembershipTiming } from './options.js';

/** With more than `FEW_ITEMS` in the queue, each is sent in one round fewer; with more than `MANY_ITEMS`, once to one peer. */
const FEW_ITEMS = 3;
const MANY_ITEMS = 64;
/** In a cluster with more members than this, confirmations of a suspicion are sent in one round instead of two. */
const MANY_MEMBERS = 200;
const FLUSH_INTERVAL_MIN_MS = 25;

export interface GossipSource {
  recordOf(id: NodeId): MemberRecord | undefined;
  claimOf(id: NodeId): Claim | undefined;
  targets(count: number): readonly NodeId[];
  liveCount(): number;
  send(to: NodeId, message: MembershipMessage): void;
}

export class Gossip {
  readonly #timing: MembershipTiming;
  readonly #source: GossipSource;
  /** The members whose record or claim is queued, each with the number of rounds it has left, which is at least 1. */
  readonly #records = new Map<NodeId, number>();
  readonly #claims = new Map<NodeId, number>();
  /** For each suspect, when to send the confirmations of the suspicion. */
  readonly #confirmations = new Map<NodeId, number>();
  #flushedAt = Number.NEGATIVE_INFINITY;
  /** When to call `flush`. Invariant: it is finite while anything is queued. */
  dueAt = Number.POSITIVE_INFINITY;

  constructor(timing: MembershipTiming, source: GossipSource) {
    this.#timing = timing;
    this.#source = source;
  }

  get queueLength(): number {
    return this.#records.size + this.#claims.size + this.#confirmations.size;
  }

  addRecord(id: NodeId, now: number): void {
    this.#enqueue(this.#records, id, now);
  }

  addClaim(id: NodeId, now: number): void {
    this.#enqueue(this.#claims, id, now);
  }

  /**
   * More nodes have confirmed a suspicion that was already gossiped. If a claim about the suspect is still queued, it
   * will include the confirmations. Otherwise they are collected until `sendAt` and sent in only one or two rounds: it
   * is enough that one node gets them all, because that node then declares the member failed.
   */
  addConfirmations(id: NodeId, now: number, sendAt: number): void {
    if (this.#claims.has(id) || this.#confirmations.has(id)) return;
    const due = Math.max(sendAt, now + this.#timing.gossipIntervalMs);
    this.#confirmations.set(id, due);
    this.dueAt = Math.min(this.dueAt, due);
  }

  /** The member has refuted the claim. */
  removeClaim(id: NodeId): void {
    this.#claims.delete(id);
    this.#confirmations.delete(id);
  }

  flush(now: number): void {
    this.#flushedAt = now;
    this.#queueDueConfirmations(now);
    const records = take(this.#records, LIMITS.newsRecordsMax, (id) => this.#source.recordOf(id));
    const claims = take(this.#claims, LIMITS.newsClaimsMax, (id) => this.#source.claimOf(id));
    if (records.length > 0 || claims.length > 0) {
      const news: MembershipMessage = { type: 'news', records, claims };
      const isCrowded = this.queueLength > MANY_ITEMS;
      for (const peer of this.#source.targets(isCrowded ? 1 : this.#timing.gossipFanout)) this.#source.send(peer, news);
    }
    const left = this.#records.size + this.#claims.size;
    const againMs = left > LIMITS.newsRecordsMax ? FLUSH_INTERVAL_MIN_MS : this.#timing.gossipIntervalMs;
    this.dueAt = left > 0 ? now + againMs : Number.POSITIVE_INFINITY;
    for (const due of this.#confirmations.values()) this.dueAt = Math.min(this.dueAt, due);
  }

  #queueDueConfirmations(now: number): void {
    for (const [id, due] of this.#confirmations) {
      if (due > now) continue;
      this.#confirmations.delete(id);
      if (!this.#claims.has(id)) this.#claims.set(id, this.#source.liveCount() > MANY_MEMBERS ? 1 : 2);
    }
  }

  /**
   * The number of rounds for a new item. If there is little news, an item gets one more round. Without that round, one node in
   * 10,000 would miss the suspicion of a single death, and would declare the member failed 1.5 s late.
   */
  #roundsForNewItem(): number {
    if (this.queueLength > MANY_ITEMS) return 1;
    const rounds = Math.ceil(Math.log10(this.#source.liveCount() + 1));
    return Math.max(2, this.queueLength > FEW_ITEMS ? rounds - 1 : rounds);
  }

  #enqueue(queue: Map<NodeId, number>, id: NodeId, now: number): void {
    const rounds = this.#roundsForNewItem();
    queue.delete(id); // so that the item moves to the back
    queue.set(id, rounds);
    const flushAt = Math.max(now + this.#timing.gossipDelayMs, this.#flushedAt + FLUSH_INTERVAL_MIN_MS);
    this.dueAt = Math.min(this.dueAt, flushAt);
  }
}

/** Takes items from the front, and puts those with remaining rounds at the back. */
function take<T>(queue: Map<NodeId, number>, max: number, content: (id: NodeId) => T | undefined): T[] {
  const taken: T[] = [];
  const again: [NodeId, number][] = [];
  for (const [id, rounds] of queue) {
    if (taken.length >= max) break;
    assert(rounds >= 1, 'queued news has a round left');
    const item = content(id);
    queue.delete(id);
    if (item === undefined) continue;
    taken.push(item);
    if (rounds > 1) again.push([id, rounds - 1]);
  }
  for (const [id, rounds] of again) queue.set(id, rounds);
  return taken;
}
