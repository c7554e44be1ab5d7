/**
 * A node that joins a running cluster without data may be part of a deploy, whatever its label says. It therefore announces that it
 * is a *newcomer*, until the nodes that it found have gone or its time is up. See docs/design/deploys.md.
 */

import type { NodeId } from '../wire/ids.js';
import { formerSizeOf, isNewcomer, newcomerVersion } from './cluster/membership/deployment-label.js';
import { isLive, type Member } from './cluster/membership/types.js';
import type { DeliveryParts } from './delivery/parts.js';
import type { Timer } from './runtime/timer-queue.js';

/** Hosts stop the old instances seconds or minutes after the new ones are ready. */
export const NEWCOMER_MS = 10 * 60_000;

export class Newcomer {
  readonly #parts: DeliveryParts;
  /** The members that this node has seen joining while it joined itself. */
  readonly #joinedAlong = new Set<NodeId>();
  /** The settled members when this node took its slots. Null until then. */
  #predecessors: readonly NodeId[] | null = null;
  /** All members at that time, including this node and other joiners. */
  #found: ReadonlySet<NodeId> = new Set();
  readonly #end: Timer;

  constructor(parts: DeliveryParts) {
    this.#parts = parts;
    this.#end = parts.timers.create((now) => this.#settle(now));
  }

  get isActive(): boolean {
    return isNewcomer(this.#parts.membership.self);
  }

  /** This node and its only predecessor are the whole cluster. */
  get replacesSingleInstance(): boolean {
    const { self, membership, placement } = this.#parts;
    const isPair = placement.table.members.length === 2 && placement.listsAsLive(self);
    return isPair && this.isActive && formerSizeOf(membership.self) === 1;
  }

  /** Call it just before the node announces that it is alive. */
  beforeAlive(now: number): void {
    if (!this.isActive) return;
    const { membership, options } = this.#parts;
    const serving = membership.members().filter((member) => isLive(member) && member.record.state !== 'joining');
    if (this.#isFounder(serving)) return this.#settle(now);
    this.#predecessors = serving.filter(({ record }) => !isNewcomer(record)).map(({ id }) => id);
    this.#found = new Set(membership.members().map(({ id }) => id));
    // in a rolling deploy, only the first newcomer has met all predecessors
    const formerSize = Math.max(this.#predecessors.length, ...serving.map(({ record }) => formerSizeOf(record)));
    membership.setVersion(newcomerVersion(options.membership.version, formerSize), now);
  }

  onReady(now: number): void {
    if (this.isActive) this.#end.setAtLatest(now + this.#parts.options.newcomerMs!);
  }

  onViewChange(now: number): void {
    if (!this.isActive) return;
    const { membership } = this.#parts;
    const members = membership.members().filter(({ state }) => state !== 'left');
    if (this.#predecessors === null) {
      for (const { id, state } of members) if (state === 'joining') this.#joinedAlong.add(id);
      return;
    }
    // A larger cluster may still have the nodes of an earlier deploy, which are about to be stopped too. Later nodes do not
    // count: if their deploy fails, this node must be on the older side without them.
    const hasFormerSize = members.filter(({ id }) => this.#found.has(id)).length <= formerSizeOf(membership.self);
    if (hasFormerSize && !members.some(({ id }) => this.#predecessors!.includes(id))) this.#end.setAtLatest(now);
  }

  /** No node has served before this one started, or this one completes the copies of a cluster that has stored nothing. */
  #isFounder(serving: readonly Member[]): boolean {
    const { options, channels } = this.#parts;
    if (serving.every(({ id }) => this.#joinedAlong.has(id))) return true;
    return serving.length < options.channels.copies && channels.store.slots.every(({ logs }) => logs.length === 0);
  }

  #settle(now: number): void {
    const { membership, options } = this.#parts;
    // a node that leaves keeps its copies to the end
    const isStaying = membership.self.state === 'joining' || membership.self.state === 'alive';
    if (this.isActive && isStaying) membership.setVersion(options.membership.version, now);
  }
}
