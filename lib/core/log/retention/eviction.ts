/**
 * Keeps history within the node's memory. A full node removes its oldest messages, whatever their channels may keep, and a
 * node with much unused space between its entries moves them together. Each turn does as much of this as its new messages
 * have made necessary, and the rest runs in slices. A heavy user is one who takes too much of the memory (user-bytes.ts).
 * Work, which is a group's jobs and dead letters, is evicted only if it exceeds its share (waiting-work.ts).
 */

import { LIMITS } from '../../../base/limits.js';
import type { Slot } from '../../../wire/ids.js';
import { COST } from '../../runtime/slices.js';
import type { ChannelsPorts } from '../ports.js';
import { accountOf } from '../storage/accounts.js';
import type { Channel } from '../storage/channel.js';
import type { ChannelStore } from '../storage/store.js';
import type { GroupBacklog } from '../storage/work/backlog.js';
import { EvictionSearch } from './eviction-search.js';

/**
 * The budget for immediate eviction (in the costs of runtime/slices.ts) that a turn gets for each byte that it has
 * added. It is enough to free as many bytes as were added, even if all evicted entries are of the shortest kind.
 */
const COST_PER_ADDED_BYTE = 1 / 16;
/** Entries are moved together without delay when the space between them exceeds this share of the memory for history. */
const WASTED_SHARE_MAX = 1 / 4;
/** Each round of `#evictInBulk` aims at only a `share` of the excess, because removing old messages may free more memory than their lengths suggest. */
const BULK = { rounds: 3, share: 3 / 4, excessMin: 1 / 100 } as const;
/**
 * A journal also has messages that were evicted. The oldest messages are only known once the whole journal has been read, so until
 * then history may take this many times its memory.
 */
export const RESTORE_MEMORY_FACTOR = 1.5;
const WARNING_INTERVAL_MS = 10 * 60_000;
/** In place of a user's key in `UserBytes`. */
const ANY_USER = null;
/**
 * A backlog counts as one of the largest once it reaches `from` times the size of the largest, and until it falls below
 * `until` times that size. The gap between the two keeps the set steady, because each addition to it restarts the
 * search.
 */
const AMONG_LARGEST = { from: 0.9, until: 0.75 } as const;

/**
 * Which entries a step evicts:
 * - `history`: entries that no group needs.
 * - `largest`: work that only the groups in `#largest` need.
 * - `dropping`: work that only groups with `whenFull: 'drop'` need.
 * - `work`: the work of any group.
 */
type Step = 'history' | 'largest' | 'dropping' | 'work';

type Ports = Pick<ChannelsPorts, 'slices' | 'warn'>;

/** See replication/succession.ts. */
interface SlotRanks {
  readonly areKnown: boolean;
  rankOf(slot: Slot): number;
}

export class Eviction {
  readonly #store: ChannelStore;
  readonly #ranks: SlotRanks;
  readonly #ports: Ports;
  readonly #makeRoom: (budget: number) => void;
  readonly #compact: (budget: number) => void;
  /** By step and user. */
  readonly #searches: Readonly<Record<Step, Map<number | null, EvictionSearch>>> = {
    history: new Map(),
    largest: new Map(),
    dropping: new Map(),
    work: new Map(),
  };
  /**
   * The largest backlogs of `drop` groups. There may be several, because groups that read the same channels share their
   * entries, and evicting an entry affects them all.
   */
  #largest: readonly GroupBacklog[] = [];
  #evictedCount = 0;
  /** Where the search for the channels and producers of heavy users continues. */
  #channelCursor: Iterator<Channel> | null = null;
  /** The node was still full when nothing more could be removed. `keepUp` then starts no eviction until the next `sweep`. */
  #isStuck = false;
  /** `#evictOverhead` has searched all channels in vain, and rests until the next `sweep`. */
  #isOverheadStuck = false;
  /** `ChannelStore.addedBytes` at the end of the previous turn. Invariant: at most its present value, so no budget is negative. */
  #addedBytes = 0;
  #warnAt = 0;

  constructor(store: ChannelStore, ranks: SlotRanks, ports: Ports) {
    this.#store = store;
    this.#ranks = ranks;
    this.#ports = ports;
    this.#makeRoom = ports.slices.job(() => this.#evict({ inBulk: false }));
    this.#compact = ports.slices.job(() => this.#moveTogether());
  }

  /** The entries that were removed for lack of memory. */
  get evictedCount(): number {
    return this.#evictedCount;
  }

  /** Call it at the end of each turn that may have added something. */
  keepUp(): void {
    const { addedBytes } = this.#store;
    const budget = (addedBytes - this.#addedBytes) * COST_PER_ADDED_BYTE;
    this.#addedBytes = addedBytes;
    if (this.#isFull() && !this.#isStuck) this.#makeRoom(budget);
    if (this.#wastesTooMuch()) this.#compact(budget);
  }

  /** While the journal is restored: if history takes more than `factor` times its memory, evicts at once until it fits. */
  evictAbove(factor: number): void {
    if (this.isAbove(factor)) {
      for (const searches of Object.values(this.#searches)) searches.clear();
      // runs all steps at once
      for (const _ of this.#evict({ inBulk: true }));
      // the previous process has already evicted and counted most of these
      this.#evictedCount = 0;
    }
    this.#addedBytes = this.#store.addedBytes;
    // a factor above 1 means that more records follow, which need the room now; after the last one it can be freed in slices
    if (this.#wastesTooMuch()) this.#compact(factor > 1 ? Number.POSITIVE_INFINITY : 0);
  }

  /** Call it about once a second. */
  sweep(): void {
    // restart the searches, because entries that they skipped may have become removable, or may have moved
    for (const searches of Object.values(this.#searches))
      for (const [user, search] of searches)
        if ((user === ANY_USER || search.hasPassed) && (search.sweep() || this.#isStuck)) searches.delete(user);
    this.#isStuck = false;
    this.#isOverheadStuck = false;
    this.keepUp();
    if (this.#store.entries.isWasteful) this.#compact(/* budget to spend at once */ 0);
  }

  isAbove(factor: number): boolean {
    const { bytes, channelCount, options } = this.#store;
    return bytes > options.historyBytesPerNode * factor || channelCount > LIMITS.channelsMax * factor;
  }

  #isFull(): boolean {
    return this.isAbove(1);
  }

  #wastesTooMuch(): boolean {
    const { entries, options } = this.#store;
    return entries.wastedBytes > options.historyBytesPerNode * WASTED_SHARE_MAX && entries.isWasteful;
  }

  /**
   * Evicts in this order: cleared entries, work of `drop` groups beyond its share, what heavy users have added, other
   * history, and empty channels. Only then do `refuse` groups lose work, for example after this node has taken over the
   * slots of failed nodes. Copies of their work go before the work that this node owns.
   */
  *#evict({ inBulk }: { readonly inBulk: boolean }): Generator<number, void> {
    const { userBytes, holds } = this.#store;
    yield* this.#evictCleared();
    if (this.#isFull()) this.#warn();
    if (holds.hasGroups) {
      this.#chooseLargest();
      yield* this.#evictWork('largest');
      yield* this.#evictWork('dropping');
    }
    for (const user of userBytes.heavyUsers()) yield* this.#evictOldest('history', user);
    yield* this.#evictOverhead();
    if (inBulk) this.#evictInBulk();
    yield* this.#evictOldest('history', ANY_USER);
    if (!this.#isFull()) return;
    for (const channel of this.#store.activeAndIdleChannels(Number.POSITIVE_INFINITY)) {
      if (channel.length === 0) this.#store.evictChannel(channel);
      yield COST.item;
      if (!this.#isFull()) return;
    }
    yield* this.#evictWork('dropping');
    yield* this.#evictCopiesOfWork();
    yield* this.#evictWork('work');
    this.#isStuck = this.#isFull();
  }

  /**
   * Evicts from the slots that this node is least likely to own. The usual holders of a slot had room for its work when
   * it was published, so they keep all of it, and only the copies that replace a failed node are incomplete.
   */
  *#evictCopiesOfWork(): Generator<number, void> {
    const store = this.#store;
    const isDue = (): boolean => this.#isFull() && store.work.isRefusingExcessive;
    for (let rank = store.options.copies; rank > 0; rank--) {
      // the last entry of a channel stays if possible, because a forgotten channel gives patterns a gap for all channels
      for (const keptCount of [1, 0]) {
        for (const slot of store.slots) {
          if (!isDue()) return;
          const applies = (): boolean => isDue() && this.#ranks.rankOf(slot.number) >= rank;
          for (const channel of slot.iterateChannels()) {
            if (!applies()) break;
            if (channel.isProgress) continue;
            while (channel.length > keptCount && store.mayRemoveFirst(channel) && applies()) {
              this.#evictFirst(channel);
              yield COST.item;
            }
            yield COST.check;
          }
          yield COST.check;
        }
      }
    }
  }

  #chooseLargest(): void {
    const before = new Set(this.#largest);
    const dropping = [...this.#store.holds.backlogs].filter(({ refuses, bytes }) => !refuses && bytes > 0);
    const most = Math.max(...dropping.map(({ bytes }) => bytes));
    const shareOf = (backlog: GroupBacklog): number => (before.has(backlog) ? AMONG_LARGEST.until : AMONG_LARGEST.from);
    this.#largest = dropping.filter((backlog) => backlog.bytes >= most * shareOf(backlog));
    if (this.#largest.some((backlog) => !before.has(backlog))) this.#searches.largest.clear();
  }

  *#evictWork(step: Step): Generator<number, void> {
    if (!this.#isDue(step)) return;
    for (const user of [...this.#store.userBytes.heavyUsers(), ANY_USER]) yield* this.#evictOldest(step, user);
  }

  #isDue(step: Step): boolean {
    const { work } = this.#store;
    if (!this.#isFull()) return false;
    if (step === 'largest') return this.#largest.some((backlog) => work.usedShareOf(backlog) > 1);
    // a node that has just started cannot tell its own jobs from the copies that it may evict
    if (step === 'work' && !this.#ranks.areKnown && !this.isAbove(RESTORE_MEMORY_FACTOR)) return false;
    return step === 'history' || work.isExcessive;
  }

  /** Whether the step evicts the channel's entry with this stamp. A group that does not need an entry needs no earlier one either. */
  #applies(step: Step, channel: Channel, stamp: number): boolean {
    const { queues } = this.#store;
    if (step === 'history') return stamp < queues.keptFrom(channel);
    const isSpared = (backlog: GroupBacklog): boolean =>
      step === 'largest' ? !this.#largest.includes(backlog) : step === 'dropping' && backlog.refuses;
    const needing = queues.of(channel).filter((queue) => stamp >= queue.stamp);
    return needing.length > 0 && !needing.some(({ work }) => isSpared(work.backlog));
  }

  *#evictCleared(): Generator<number, void> {
    const store = this.#store;
    for (const channel of store.deletions.cleared) {
      while (store.mayRemoveFirst(channel) && store.entries.stampOf(channel.at(0)!) < channel.clearedStamp) {
        if (!this.#isFull()) return;
        store.removeFirst(channel, 'size', this.#ports.slices.now);
        yield COST.item;
      }
      const hasNoClearedLeft = channel.length === 0 || store.mayRemoveFirst(channel);
      if (hasNoClearedLeft) store.deletions.cleared.delete(channel);
      yield COST.glance;
    }
  }

  /** Evicts the oldest messages of a user, or of `ANY_USER`. Earlier messages of other users in the same channels are evicted too. */
  *#evictOldest(step: Step, user: number | null): Generator<number, void> {
    const store = this.#store;
    const { entries, userBytes } = store;
    while (this.#isDue(step) && (user === ANY_USER || userBytes.isHeavy(user))) {
      const search = this.#searchOf(step, user);
      const address = search.next();
      if (address === undefined) return;
      if (user !== ANY_USER && this.#userAt(address) !== user) {
        yield COST.glance;
        continue;
      }
      const channel = store.channelAt(address);
      const applies = this.#applies(step, channel, entries.stampOf(address));
      if (!applies) search.onPassed();
      while (applies && entries.isHeld(address) && store.mayRemoveFirst(channel)) {
        this.#evictFirst(channel);
        yield COST.item;
      }
      yield COST.glance;
    }
  }

  #userAt(address: number): number {
    const { user, channel } = this.#store.entries.at(address);
    return this.#store.userBytes.keyOf(accountOf(user, channel));
  }

  /** Evicts most of a large excess one segment after the other, which causes far fewer cache misses than the order of stamps. */
  #evictInBulk(): void {
    const store = this.#store;
    for (let round = 0; round < BULK.rounds; round++) {
      const excess = 1 - store.options.historyBytesPerNode / store.bytes;
      if (excess < BULK.excessMin) return;
      const upTo = store.entries.stampAtShare(excess * BULK.share);
      store.entries.visitOlderThan(upTo, (address) => {
        const channel = store.channelAt(address);
        const end = Math.min(upTo, store.queues.keptFrom(channel));
        while (store.mayRemoveFirst(channel) && store.entries.stampOf(channel.at(0)!) < end && this.#isFull())
          this.#evictFirst(channel);
      });
    }
  }

  #evictFirst(channel: Channel): void {
    this.#evictedCount++;
    const { entries, shortfalls } = this.#store;
    const address = channel.at(0)!;
    const [log, s, stamp] = [entries.partAt(channel, address).log.id, entries.sOf(address), entries.stampOf(address)];
    shortfalls.add({ slot: channel.slot.number, log, s, stamp, forgottenStamp: channel.length === 1 ? stamp : 0 });
    this.#store.evictedNames.add(channel.slot.number, channel.name);
    this.#store.removeFirst(channel, 'size', this.#ports.slices.now);
    if (channel.length === 0) this.#store.forgetChannel(channel);
  }

  /** Removes the empty channels and the producers of users who have very many. */
  *#evictOverhead(): Generator<number, void> {
    const store = this.#store;
    const { userOverhead } = store;
    for (
      let left = store.channelCount;
      this.#isFull() && userOverhead.hasHeavyUsers && !this.#isOverheadStuck;
      left--
    ) {
      const channel = this.#nextChannelInCycle();
      if (channel === undefined) return;
      if (channel.length === 0 && userOverhead.isHeavy(channel.soleUser)) store.evictChannel(channel);
      else if (channel.producers.size > 1) yield* this.#evictProducers(channel);
      this.#isOverheadStuck = left <= 1 && this.#isFull() && userOverhead.hasHeavyUsers;
      yield COST.check;
    }
  }

  /** Forgets the producers of heavy users, except the one that has written last. */
  *#evictProducers(channel: Channel): Generator<number, void> {
    const { userOverhead, deduplicator } = this.#store;
    const heavyUsers = userOverhead.heavyUsers();
    for (const producer of channel.producers.values()) {
      if (producer !== channel.producers.latest && heavyUsers.includes(userOverhead.keyOf(producer.user)))
        deduplicator.forgetProducer(channel, producer);
      yield COST.check;
    }
  }

  #nextChannelInCycle(): Channel | undefined {
    const next = this.#channelCursor?.next();
    if (next?.done === false) return next.value;
    this.#channelCursor = this.#store.activeChannels();
    return this.#channelCursor.next().value;
  }

  #searchOf(step: Step, user: number | null): EvictionSearch {
    const searches = this.#searches[step];
    return searches.get(user) ?? searches.set(user, new EvictionSearch(this.#store.entries)).get(user)!;
  }

  #warn(): void {
    if (this.#ports.slices.now < this.#warnAt) return;
    this.#warnAt = this.#ports.slices.now + WARNING_INTERVAL_MS;
    const { channelCount, options } = this.#store;
    const [cause, remedy] =
      channelCount > LIMITS.channelsMax
        ? [`this node holds ${LIMITS.channelsMax} channels, the most that it can`, 'add nodes']
        : [
            `--history-memory (${Math.round(options.historyBytesPerNode / 2 ** 20)} MiB) is full`,
            'raise it, add nodes',
          ];
    this.#ports.warn?.(
      `${cause}, so the oldest messages are deleted early and their readers get gaps; ${remedy}, or keep less history`,
    );
  }

  /** Frees one segment, and more while too much space is wasted. */
  *#moveTogether(): Generator<number, void> {
    do {
      for (const _ of this.#store.cleanSegment()) yield COST.item;
      yield COST.item;
    } while (this.#wastesTooMuch());
  }
}
