/**
 * Periodic work on keys. The owner removes those whose user has gone, and publishes a value again if readers may disagree on
 * it. Every node forgets old removals, and gives up the slots that others hold now.
 */

import type { NewMessage } from '../../wire/entry.js';
import { newEntry, STAMPS_PER_MS } from '../../wire/entry-bytes.js';
import type { Copies } from './copies.js';
import { newestEdit } from './edits.js';
import { FormerSlots } from './former-slots.js';
import type { Dispute } from './key-store.js';
import type { Keys } from './keys.js';
import type { Owner } from './owner.js';
import type { ChannelsPorts } from './ports.js';
import type { ChannelStore } from './store.js';

/** A value this young is not removed for its user, because the owner may not have heard yet that the user has joined. */
const BOUND_GRACE_MS = 1_000;
/** A dispute is settled when the entries that came with its cause have surely arrived too. */
const DISPUTE_WAIT_MS = 1_000;
const FORGET_INTERVAL_MS = 10_000;
/** A channel remembers at least this many removals for their full time. */
const REMOVALS_MIN = 1_000;
/** Costs (../slices.ts). */
const CHECK_COST = 1;
const PUBLISH_COST = 20;

export interface UpkeepPorts extends Pick<ChannelsPorts, 'slices' | 'random' | 'timeAt' | 'isTimeKnown' | 'hasGone'> {
  isReadable(channel: string): boolean;
}

export class KeyUpkeep {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #owner: Owner;
  readonly #ports: UpkeepPorts;
  readonly #run: (budget: number) => void;
  readonly #formerSlots: FormerSlots;
  #forgetAt = 0;

  constructor(store: ChannelStore, copies: Copies, owner: Owner, ports: UpkeepPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#owner = owner;
    this.#ports = ports;
    this.#formerSlots = new FormerSlots(store, copies, ports.slices);
    this.#run = ports.slices.job(() => this.#work());
  }

  /** Call it about once a second. */
  tick(): void {
    if (this.#store.keys.wasUsed) this.#run(0);
  }

  /** Call it before a table changes or a peer connects, because a slot that is half given up must not be needed again. */
  beforeChange(): void {
    this.#formerSlots.finish();
  }

  get #now(): number {
    return this.#ports.slices.now;
  }

  *#work(): Generator<number, void> {
    const { keys } = this.#store;
    for (const [name, dispute] of keys.disputes) {
      if (!this.#copies.table || this.#now < dispute.since + DISPUTE_WAIT_MS) continue;
      if (this.#ports.isReadable(dispute.channel)) this.#settle(name, dispute);
      else if (this.#now > dispute.since + this.#store.options.extraCopyMs) keys.disputes.delete(name);
      yield PUBLISH_COST;
    }
    for (const ofChannel of keys.withBound) yield* this.#removeUnbound(ofChannel);
    if (this.#now < this.#forgetAt || !this.#ports.isTimeKnown()) return;
    this.#forgetAt = this.#now + FORGET_INTERVAL_MS;
    for (const ofChannel of keys.all) yield* this.#forgetRemovals(ofChannel);
    for (const slot of keys.slots) yield* this.#formerSlots.check(slot);
  }

  /** A new entry has a higher version than any that readers have, so all of them end up with this value. */
  #settle(name: string, { channel, key, replaces, user, value }: Dispute): void {
    const store = this.#store;
    store.keys.disputes.delete(name);
    const held = store.channel(channel);
    const right =
      key === undefined
        ? held && newestEdit(store, held, user, replaces!)
        : (value ?? store.valuesOf(channel, new Set([key]))[0]);
    if (right !== undefined) this.#publish({ ...right, ifAbsent: false, kind: undefined });
  }

  *#removeUnbound(keys: Keys): Generator<number, void> {
    const { channel } = keys;
    for (const [key, user] of keys.bound) {
      if (!this.#ports.isReadable(channel)) return;
      const graceEndsAt = this.#now - this.#ageOf(keys.newestOf(key)!) + BOUND_GRACE_MS;
      const isDue = this.#ports.hasGone(channel, user, graceEndsAt, this.#now);
      if (isDue) this.#publish({ channel, user, key, data: 'null' });
      yield isDue ? PUBLISH_COST : CHECK_COST;
    }
  }

  /** If it fails, the next owner or the next round does it. */
  #publish(message: Omit<NewMessage, 'explicitId' | 'publisher' | 'seq'>): void {
    const entry = newEntry({ ...message, explicitId: this.#ports.random.name(8), publisher: '', seq: 0 });
    this.#owner.append({ entry, firstTriedAt: this.#now, done: () => undefined }, this.#now);
  }

  #ageOf({ stamp }: { readonly stamp: number }): number {
    return this.#ports.timeAt(this.#now) - stamp / STAMPS_PER_MS;
  }

  /** Surplus removals are forgotten early, once all nodes have them and former holders have given up their values. */
  *#forgetRemovals(keys: Keys): Generator<number, void> {
    const { removedKeyTtlMs, formerHolderMs } = this.#store.options;
    yield CHECK_COST;
    for (const removal of keys.removed) {
      const isEarly =
        keys.removed.size > Math.max(keys.limit, REMOVALS_MIN) &&
        this.#copies.isStableFor(2 * formerHolderMs, this.#now);
      if (this.#ageOf(removal) < (isEarly ? 2 * formerHolderMs : removedKeyTtlMs)) return;
      if (keys.kept.get(removal.key)?.version !== removal.version) return;
      this.#store.keys.forget(keys, removal);
      yield CHECK_COST;
    }
  }
}
