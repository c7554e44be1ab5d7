/**
 * All channels that a node holds, as the owner of their slot or as a copy; docs/design/channels.md has the rules. Each call stores
 * entries immediately, and queues what peers and readers will get. At the end of a turn of the event loop, or earlier in a flood,
 * `flush` writes the journal, sends one batch to each peer, delivers what is committed, and answers its publishers.
 */

import type { Generation, LogId, NodeId, Slot } from '../../wire/ids.js';
import type { Hold } from '../../wire/peer/holds.js';
import type { ReplicationMessage } from '../../wire/peer/replication.js';
import type { Table } from '../cluster/table/table.js';
import { COST_PER_SHARE } from '../runtime/slices.js';
import { NEVER, NOT_URGENT, type Timers } from '../runtime/timers.js';
import type { EntryRequest } from './append.js';
import { forgetExpiredLoss, noteDamage, noteLossIfUnrepairable } from './faults/damage.js';
import { type FaultNote, nameOf } from './faults/notes.js';
import { ClusterHealth } from './health.js';
import { Journal } from './journal/journal.js';
import type { ChannelsOptions } from './options.js';
import { CommitReplay } from './owner/commit-replay.js';
import { KeyUpkeep } from './owner/key-upkeep.js';
import { Owner } from './owner/owner.js';
import { Strangers } from './owner/strangers.js';
import { Takeover } from './owner/takeover.js';
import type { ChannelsPorts, JournalDamage, LivePeer, Restored } from './ports.js';
import { Delivery } from './replication/commits.js';
import { Copies, ROLE } from './replication/copies.js';
import { FaultWarnings } from './replication/fault-warnings.js';
import { FormerSlots } from './replication/former-slots.js';
import { Lease } from './replication/lease.js';
import { NO_REQUEST, type Peer } from './replication/peer.js';
import { Receiver } from './replication/receiver.js';
import { Refill } from './replication/refill.js';
import { Sender } from './replication/sender.js';
import { SlotChecks } from './replication/slot-checks.js';
import { copyStore } from './replication/slot-copy.js';
import { Succession } from './replication/succession.js';
import type { SyncBarrier } from './replication/sync-barrier.js';
import { Withdrawal } from './replication/withdrawal.js';
import { Eviction, RESTORE_MEMORY_FACTOR } from './retention/eviction.js';
import { LimitChanges } from './retention/limit-changes.js';
import { Retention } from './retention/retention.js';
import { WorkRelease } from './retention/work-release.js';
import { STAMPS_AHEAD_MS_MAX } from './storage/closed-stamps.js';
import { SlotRound } from './storage/slot-round.js';
import { ChannelStore } from './storage/store.js';

/** While publishes wait for their answers, they are checked for timeouts this often. */
const TIMEOUT_CHECK_MS = 50;
const RETENTION_INTERVAL_MS = 1_000;
/**
 * Publishes that need no other node are committed in groups of this size within a turn. If thousands waited for its end, the
 * garbage collector would copy them all, which costs a tenth of the time.
 */
const APPENDS_PER_FLUSH = 64;

const WITHDRAWN_WARNING =
  'this node keeps stalling, so it leaves its channels to the others until it runs steadily; check its CPU limit and swapping';
const SLOW_DISK_WARNING =
  'writes to the disk block this node most of the time, so it leaves its channels to the others until the disk recovers; check the disk';

export class Channels {
  /** Everything that is held. Other parts of the core only read it. */
  readonly store: ChannelStore;
  readonly copies: Copies;
  readonly lease: Lease;
  readonly withdrawal: Withdrawal;
  readonly health: ClusterHealth;
  readonly limitChanges: LimitChanges;
  readonly refill: Refill;
  readonly #ports: ChannelsPorts;
  readonly #delivery: Delivery;
  readonly #owner: Owner;
  readonly #receiver: Receiver;
  readonly #sender: Sender;
  readonly #takeover: Takeover;
  readonly #strangers: Strangers;
  readonly #commitReplay: CommitReplay;
  readonly #retention: Retention;
  readonly #eviction: Eviction;
  readonly #workRelease: WorkRelease;
  readonly #slotChecks: SlotChecks;
  readonly #keyUpkeep: KeyUpkeep;
  readonly #formerSlots: FormerSlots;
  readonly #journal: Journal | null;
  readonly #barrier: SyncBarrier | null;
  readonly #holdersRound: SlotRound;
  readonly #antiEntropyRound: SlotRound;
  #appendsSinceFlush = 0;
  /** When waiting publishes are checked next. Nearly all are answered before, so they cost no wake-up. */
  #timeoutCheckAt = 0;
  /** A peer has pushed entries since the last flush, so channels or memory may be over their limits. */
  #hasReceived = false;
  #earlyFlushError: Error | null = null;

  constructor(options: ChannelsOptions, self: LivePeer, ports: ChannelsPorts) {
    this.#ports = ports;
    this.copies = new Copies(options, self, ports);
    const faultWarnings = new FaultWarnings(options, this.copies, ports);
    this.withdrawal = new Withdrawal(options, this.copies, { ...ports, health: () => this.health });
    this.lease = new Lease(this.copies, options.leaseMs, {
      onLapsed: () => this.#delivery.onLeaseLapsed(),
      onLost: (now) => {
        this.#owner.expireQueued();
        ports.onLeaseLost?.();
        if (this.copies.isMember && !this.lease.isWithdrawnForDisk)
          faultWarnings.onLeaseLost({ followsStall: this.lease.followsStall(now) }, now);
      },
      onRegained: (now) => this.#takeover.pauseAndAskAgain(now),
      onWithdrawalChange: (isWithdrawn, now) => {
        if (isWithdrawn) ports.warn?.(this.lease.isWithdrawnForDisk ? SLOW_DISK_WARNING : WITHDRAWN_WARNING);
        else ports.onWithdrawalEnded?.(now);
      },
      withdrawal: this.withdrawal,
      idleMs: ports.idleMs,
      timers: ports.timers,
    });
    const health = new ClusterHealth(options, this.copies, this.lease, ports);
    this.health = health;
    const isReadable = (channel: string): boolean => this.isReadable(channel);
    this.store = new ChannelStore(options, {
      ...ports,
      isReadable,
      isServed: (slot) => this.serves(slot),
      onGap: (channel, now) => this.#delivery.addGap(channel, now),
    });
    this.#holdersRound = new SlotRound(this.store.slots, ports.slices);
    this.#antiEntropyRound = new SlotRound(this.store.slots, ports.slices);
    this.#journal = ports.journal === undefined ? null : new Journal(this.store, ports.journal, ports);
    this.#barrier = this.#journal?.barrier ?? null;
    this.#retention = new Retention(this.store, ports);
    this.limitChanges = new LimitChanges(this.store, ports);
    this.#delivery = new Delivery(this.store, this.copies, this.#retention, this.#barrier, health, ports);
    this.#owner = new Owner(this.store, this.copies, this.#delivery, this.#journal, {
      random: ports.random,
      health,
      prioritize: (slot, now) => this.prioritize(slot, now),
      awaitsEntries: (slot) => this.#takeover.awaitsEntries(slot),
    });
    this.#receiver = new Receiver(this.store, this.copies, this.#delivery, ports);
    this.#sender = new Sender(this.store, this.copies, options.fsync === 'always' ? this.#barrier : null, ports);
    this.#takeover = new Takeover(this.store, this.copies, this.#delivery, this.#owner, { ...ports, health });
    this.#strangers = new Strangers(this.copies, ports);
    this.#commitReplay = new CommitReplay(this.store, this.copies, { ...ports, health });
    this.#eviction = new Eviction(this.store, new Succession(this.copies), ports);
    this.#workRelease = new WorkRelease(this.store, { ...ports, health });
    const slotChecks = new SlotChecks(this.store, this.copies);
    this.#slotChecks = slotChecks;
    this.#keyUpkeep = new KeyUpkeep(this.store, this.copies, this.#owner, { ...ports, health, isReadable, slotChecks });
    this.#formerSlots = new FormerSlots(this.store, this.copies, health, ports.slices, () =>
      this.#journal?.compaction.eraseSoon(),
    );
    this.refill = new Refill(this.store, this.copies, this.#receiver, {
      ...ports,
      receive: (peer, bytes, now) => this.#receive(peer, bytes, now),
      onRefilled: () => this.#journal?.compaction.eraseSoon(),
    });
    this.#startTimers(ports.timers);
  }

  /** Reads the journal of an earlier process of this node. Call it before the first `setTable`. */
  restore(records: Iterable<Uint8Array>, now: number, damage?: JournalDamage, hadPeers = false): Restored {
    this.lease.begin(now);
    // restored ids must age from now on, because the process may be suspended before its first timer
    this.store.deduplicator.sweep(now);
    let damaged = 0;
    for (const record of records) {
      try {
        this.#receiver.restore(record, damage?.acceptsHoles ?? false, now);
      } catch {
        damaged++;
      }
      this.#retention.trim(now);
      this.#workRelease.dropProgressEntries();
      this.limitChanges.lowerGuessIfFull(/* budget */ Number.POSITIVE_INFINITY);
      if (this.#eviction.isAbove(RESTORE_MEMORY_FACTOR)) this.#workRelease.indexRestored();
      this.#eviction.evictAbove(RESTORE_MEMORY_FACTOR);
    }
    this.#workRelease.indexRestored();
    this.#eviction.evictAbove(/* factor */ 1);
    this.limitChanges.onRestored(now);
    if (this.store.mayHoldExpired(now)) this.#retention.sweepAll();
    for (const slot of this.store.withUnknownLogs.keys()) this.#retention.countOldValuesAsSeen(slot, now);
    if (damaged > 0 || damage?.hasLostRecords) noteDamage(this.store, this.copies, now);
    this.#journal?.compaction.onRestored(damaged + (damage?.damagedPlaces ?? 0) > 0, now);
    const { entries: messages, channels, bytes } = this.store.sizes;
    if (hadPeers || this.store.slots.length + this.store.faults.encoded.size > 0) this.store.lone.end();
    if (messages > 0) this.#ports.log('restored', `${messages} messages of ${channels} channels, ${damaged} damaged`);
    return { messages, channels, bytes, damaged };
  }

  // the members

  /**
   * `machines` is the size of the cluster. A node that came back under a new id is two members of the table, but one
   * machine.
   */
  setTable(table: Table, live: readonly LivePeer[], now: number, machines = table.members.length): void {
    this.#formerSlots.finishDiscarding();
    this.#formerSlots.forgetClosedStamps();
    const wasPlanned = table.iteration === this.copies.nextTable?.iteration;
    const otherSide = this.health.mayBeSplit && this.health.mayLackEntries ? this.health.awaitedMembers : [];
    const { gained, lost } = this.copies.adopt(table, live, now, machines);
    this.store.stamps.onTable(table, this.copies.self.id);
    this.#updateLonePeriod(now);
    // new entries must outrank those that the earlier owner could not commit, even if its clock is ahead
    if (gained.length > 0) this.store.closed.raiseFloor(this.store.stampAt(now + (this.#ports.aheadMs?.() ?? 0)));
    noteLossIfUnrepairable(this.store, this.copies, this.#ports.repairs(), now);
    this.#workRelease.checkMissingHolds(now);
    this.#takeover.lose(lost, now);
    this.#takeover.gain(gained, wasPlanned, now);
    this.#takeover.onTable(now);
    const endsPartition = !this.health.mayBeSplit && otherSide.some((id) => this.copies.isLive(id));
    if ((this.#strangers.update() || endsPartition) && this.lease.isHeld) this.#takeover.pauseAndAskAgain(now);
    this.#commitReplay.onTable(table, live, now);
    this.#onHoldersChange({ isUrgent: !wasPlanned }, now);
    this.#receiver.answerWaitingAsks(() => true, now);
  }

  #updateLonePeriod(now: number): void {
    const { lone, closed } = this.store;
    if (this.copies.isAlone) lone.begin();
    if (lone.isAlone && !this.copies.hasOtherMembers) {
      const others = this.#ports.members().filter(({ id }) => id !== this.copies.self.id);
      if (others.length > 0 && others.every(({ state }) => state === 'joining')) lone.end();
    }
    if (!this.copies.hasOtherMembers || !lone.onOtherMembers()) return;
    // stamps that are closed from now on must differ from those of the lone period
    closed.raiseFloor(closed.floor + 1);
    this.lease.onMerge(now);
  }

  onSameTable(id: NodeId, now: number): void {
    if (this.#receiver.hasWaitingAsks) this.#receiver.answerWaitingAsks((peer) => peer.id === id, now);
    this.#takeover.onSameTable(id, now);
  }

  /** The table that will follow when a node has finished joining or leaving; null if no node is. */
  setNextTable(next: Table | null, now: number): void {
    this.#formerSlots.finishDiscarding();
    this.#updateLonePeriod(now);
    this.#strangers.update();
    if (this.copies.setNextTable(next)) this.#onHoldersChange({ isUrgent: false }, now);
  }

  onPeerUp(id: NodeId, generation: Generation, now: number): void {
    this.#formerSlots.finishDiscarding();
    this.lease.onPeerUp(now);
    const peer = this.copies.connect(id, generation, now);
    this.#takeover.onPeerUp(peer);
    this.refill.onPeerUp(peer);
    this.#onHoldersChange({ isUrgent: peer.isLive }, now);
  }

  /** Follows `onPeerUp`, once membership has sent its first message over the link. */
  onPeerGreeted(id: NodeId): void {
    this.withdrawal.ask(this.copies.peer(id));
  }

  onPeerDown(id: NodeId, now: number): void {
    this.copies.disconnect(id, now);
  }

  /** Sends the holders what they lack, and checks again what is committed. */
  #onHoldersChange({ isUrgent }: { readonly isUrgent: boolean }, now: number): void {
    this.#holdersRound.start((slot) => {
      this.copies.replicateSlot(slot, now);
      for (const log of slot.logs) this.#delivery.recheckCommit(log);
    }, isUrgent);
  }

  /**
   * `hasSameTable`: the sender uses the same table.
   * @throws InvariantBroken if this process must stop; any other error if the message is malformed or contradicts
   * what is held, so that the link must be closed
   */
  onMessage(from: NodeId, m: ReplicationMessage, hasSameTable: boolean, now: number): void {
    const peer = this.copies.peer(from);
    if (!peer.isUp) return;
    switch (m.type) {
      case 'push':
        this.#receive(peer, m.bytes, now);
        return peer.queueConfirmation(m.batch, now + (m.slackMs ?? 0));
      case 'confirm':
        return this.#receiver.onConfirm(peer, m.batch, m.refused, now);
      case 'offer':
        this.#receiver.onHeld(peer, m.held, now);
        return peer.queueMessage({
          type: 'inventory',
          request: NO_REQUEST,
          slots: [],
          held: this.#receiver.heldOf(m.held),
        });
      case 'ask':
        return this.#receiver.onAsk(peer, m, hasSameTable, now);
      case 'inventory':
        this.#receiver.onHeld(peer, m.held, now);
        this.lease.onAnswer(peer, m.request, hasSameTable, now);
        this.#slotChecks.onInventory(peer, m.request, m.slots, m.held);
        return this.#takeover.onInventory(peer, m.request, m.held, now);
      case 'cover-ask':
        return this.withdrawal.onAsk(from);
      case 'cover-grant':
        this.withdrawal.onGrant(from);
        return this.lease.update(now);
      default:
        return this.refill.onMessage(peer, m, now);
    }
  }

  #receive(peer: Peer, bytes: Uint8Array, now: number): void {
    this.#formerSlots.finishDiscarding();
    this.#hasReceived = true;
    for (const stored of this.#receiver.push(peer, bytes, now)) this.#journal?.onReceived(stored);
  }

  // publishers and readers

  /** Publishes to a channel of this node. If another node owns the channel, the answer is `moved`. */
  append(request: EntryRequest, now: number): void {
    if (!this.#delivery.hasWaitingPublishes) this.#timeoutCheckAt = this.#ports.slices.now + TIMEOUT_CHECK_MS;
    this.#owner.append(request, now);
    if (++this.#appendsSinceFlush >= APPENDS_PER_FLUSH && this.copies.requiredHolders === 1) this.#flushEarly(now);
  }

  /** An error of `flush` must stop the node. The caller of `append` would only fail one publish, so the next `flush` throws it. */
  #flushEarly(now: number): void {
    try {
      this.flush(now);
    } catch (error) {
      this.#earlyFlushError = error as Error;
    }
  }

  /** Answers `timeout` to all publishes that wait here. */
  expirePublishes(): void {
    this.#owner.expireQueued();
    this.#delivery.expire(Number.POSITIVE_INFINITY);
  }

  /** This node owns the slot according to its table. It may still be collecting what other nodes hold of the slot. */
  owns(slot: Slot): boolean {
    return this.copies.owns(slot);
  }

  /** This node owns the slot, accepts publishes to it, and delivers its messages. */
  serves(slot: Slot): boolean {
    return this.copies.role(slot) === ROLE.serving;
  }

  /** Moves the slot to the front of a takeover in progress, because a publisher or reader needs it. */
  prioritize(slot: Slot, now: number): void {
    this.#takeover.prioritize(slot, now);
  }

  /** Finishes a takeover in progress without pauses, because the reader of a pattern waits for all slots. */
  prioritizeAll(now: number): void {
    this.#takeover.prioritizeAll(now);
  }

  /**
   * Whether this node can tell readers what the channel holds and where it ends. A new owner must first receive and deliver what
   * earlier owners stored, which may have been acknowledged. An owner without its lease may have been replaced.
   */
  isReadable(channel: string): boolean {
    if (!this.lease.isHeld || this.#owner.isPaused) return false;
    const slot = this.#ports.slotOf(channel);
    return this.serves(slot) && this.store.channel(channel)?.isBehind !== true && !this.#takeover.awaitsEntries(slot);
  }

  /** Whether `isReadable` is true of every channel that this node owns. */
  areAllReadable(now: number): boolean {
    return this.lease.isValid(now) && !this.#owner.isPaused && this.#takeover.isDone && !this.#delivery.isBehind;
  }

  /** The stamp that `closeStamps` would close: at least `stamp`, the present, and that of every entry. */
  stampToClose(stamp: number, now: number): number {
    const { store } = this;
    const wanted = Math.min(stamp, store.stampAt(now + STAMPS_AHEAD_MS_MAX));
    return Math.max(wanted, store.stamps.present(now), store.closed.highestStored, store.closed.floor);
  }

  /** Returns `stampToClose`, and promises that new entries get higher stamps (closed-stamps.ts). */
  closeStamps(stamp: number, now: number): number {
    const { store, copies } = this;
    const closed = store.closed.close(this.stampToClose(stamp, now), copies.table!.iteration, () =>
      copies.servedSlots(),
    );
    store.lone.onClosed(closed);
    return closed;
  }

  /** Call it when `store.faults` has changed. */
  writeNotes(): void {
    noteLossIfUnrepairable(this.store, this.copies, this.#ports.repairs(), this.#ports.slices.now);
    this.#journal?.onNotesChanged(this.store.faults.encoded);
  }

  writeHold(hold: Hold): void {
    this.#journal?.onHoldChanged(hold);
  }

  /** Calls `then` once all that this node has stored is as safe on its disk as a committed entry is. */
  afterWrite(then: () => void): void {
    this.#journal?.flush();
    if (this.#barrier !== null && this.copies.commitsAwaitSync) this.#barrier.afterSync(then);
    else then();
  }

  /** Finds the work of new groups, and releases that of deleted ones. Call it when holds have changed. */
  onHoldsChanged(): void {
    this.#workRelease.index();
  }

  /** Writes only this note, and returns once it would survive a crash of this process. */
  writeNoteNow(note: FaultNote, stamp: number): void {
    this.#journal?.onNotesChanged(new Map([[nameOf(note), stamp]]));
    this.#journal?.flush();
  }

  /** The lowest stamp of a publish that waits for its commit; infinity if none does. */
  get oldestUncommittedStamp(): number {
    return this.#delivery.oldestUncommittedStamp;
  }

  /** Whether this node holds the log up to entry number `s`. If so, it flushes the journal, so that it may answer the publisher. */
  isStored(slot: Slot, id: LogId, s: number): boolean {
    if ((this.store.log(slot, id)?.end ?? 0) < s) return false;
    this.#journal?.flush();
    return true;
  }

  #startTimers(timers: Timers): void {
    timers.every(TIMEOUT_CHECK_MS, (now) => this.#checkWaitingPublishes(now), NOT_URGENT);
    timers.whenDue(() => (this.#delivery.hasWaitingPublishes ? this.#timeoutCheckAt : NEVER));
    timers.every(RETENTION_INTERVAL_MS, (now) => this.#sweep(now));
    timers.whenDue(() => this.copies.sendTimes.earliest);
    timers.whenDue(
      () => this.#receiver.answerAt,
      (now) => this.#receiver.answerOverdueAsks(now),
    );
    // the core does not know the time before its first input
    timers.after(0, () => this.#scheduleAntiEntropy());
  }

  #checkWaitingPublishes(now: number): void {
    this.#timeoutCheckAt = now + TIMEOUT_CHECK_MS;
    if (this.copies.updateZones(now)) this.#onHoldersChange({ isUrgent: true }, now);
    this.#delivery.expire(now);
    this.#owner.expireThrottled(now);
    this.#delivery.hedge(now);
  }

  /** Removes what has expired, and checks the journal. */
  #sweep(now: number): void {
    if (this.copies.refusesPublishes) this.#retention.onRefusingPublishes(now);
    this.#retention.sweep(RETENTION_INTERVAL_MS, COST_PER_SHARE);
    this.#eviction.sweep();
    this.store.sweep(now);
    this.#keyUpkeep.sweep(now);
    this.#formerSlots.sweep(now);
    this.#takeover.sweep(now);
    this.refill.sweep(now);
    forgetExpiredLoss(this.store, now);
    this.#journal?.compaction.check(now);
    const canBeReplaced = this.copies.livePeers().length >= this.copies.requiredHolders;
    this.#barrier?.failIfStuck(canBeReplaced && this.copies.commitsAwaitSync);
  }

  /**
   * Anti-entropy is the periodic check that each copy has what it was sent. The interval is random, so that nodes do
   * not all compare their slots at the same moment.
   */
  #scheduleAntiEntropy(): void {
    const { timers, random } = this.#ports;
    timers.after(this.store.options.syncIntervalMs * (0.5 + random.next()), (now) => this.#runAntiEntropy(now));
  }

  #runAntiEntropy(now: number): void {
    this.#scheduleAntiEntropy();
    this.copies.expireExtraCopies(now);
    this.#antiEntropyRound.start((slot) => {
      this.#sender.runAntiEntropy(slot, now);
      this.#retention.forgetLogs(slot, now);
    });
    this.copies.removeFormerMembers(this.store.slots);
  }

  needsFlush(now: number): boolean {
    if (this.#earlyFlushError !== null || this.#hasReceived || this.#takeover.hasWork) return true;
    if (this.store.shortfalls.hasChanges || this.#owner.canRetryThrottled) return true;
    return this.#delivery.hasWork || this.copies.sendTimes.earliest <= now || (this.#journal?.hasWork ?? false);
  }

  /** Call it at the end of each turn in which any of the above was called. */
  flush(now: number): void {
    if (this.#earlyFlushError !== null) throw this.#earlyFlushError;
    this.#appendsSinceFlush = 0;
    this.#hasReceived = false;
    this.store.stamps.onStamp(this.store.closed, this.store.closed.floor, now);
    this.lease.update(now);
    if (this.#owner.canRetryThrottled) this.#owner.retryThrottled(now);
    this.#journal?.flush();
    // right after the write, so that the answers arrive before the next one
    this.withdrawal.askIfDue(now);
    this.#barrier?.releaseSynced();
    this.#takeover.flush(now);
    this.refill.announceChanges();
    this.#sender.flush(now);
    if (this.#delivery.hasWork) this.#delivery.advance(now);
    this.#retention.trim(now);
    this.limitChanges.lowerGuessIfFull();
    this.#eviction.keepUp();
    // a value with `while: 'connected'` ends when its user leaves, so this query makes presence track even a short visit
    for (const { channel, user } of this.#owner.takeBoundValues()) this.#ports.presenceOf(channel, user, now, now);
  }

  /** Journal records for `restore`, which may be read over several turns. Handed-over slots are left out, because their deletions no longer come here. */
  backup(includes = (_: Slot): boolean => true): Iterable<Uint8Array> {
    return copyStore(this.store, (slot) => includes(slot.number) && !this.copies.hasHandedOver(slot));
  }

  /** Publishes that this node has committed as an owner. */
  get committed(): number {
    return this.#delivery.counters.committed;
  }

  stats() {
    return {
      ...this.store.sizes,
      ...this.#delivery.counters,
      totalBytes: this.store.totalBytes,
      underReplicated: this.#sender.unconfirmed(),
      incompleteSlots: this.refill.countIncomplete(),
      evictedEarly: this.#eviction.evictedCount,
      twoOwners: this.#receiver.twoOwners,
    };
  }
}
