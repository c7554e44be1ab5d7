/**
 * Emits the app's presence events, only for channels that this node owns, so that no two nodes emit the same event.
 * docs/design/presence.md says how the app's list is corrected after each kind of fault. The terms:
 *
 *   subject       what an event is about: a user in a channel, or whether the channel is occupied
 *   follow        to keep the roster (user list) of a channel that this node may own next
 *   announce      to send `follow`, which asks the possible next owners to follow a channel
 *   serve         to own a slot and have finished taking it over
 *   unconfirmed   a subject about which the app may be wrong: its event is still queued, or a former owner's event may be lost
 *   repair        once the table is stable, the owner emits the current state of the unconfirmed subjects that have no event
 */

import type { NodeId, Slot } from '../../../wire/ids.js';
import { OCCUPANCY, type PresenceMessage } from '../../../wire/peer/presence.js';
import { assert } from '../../runtime/errors.js';
import { COST } from '../../runtime/slices.js';
import type { Timer } from '../../runtime/timer-queue.js';
import { NEVER } from '../../runtime/timers.js';
import { EventQueue } from './event-queue.js';
import { type AppState, LostSlots } from './lost-slots.js';
import { ANY_LIST } from './member-list.js';
import { type ChannelListener, ObservedChannel } from './observed-channel.js';
import type { PresenceParts } from './parts.js';
import type { RosterViews } from './roster-views.js';
import type { Rosters } from './rosters.js';
import { SlotAnnouncements } from './slot-announcements.js';
import { PRESENCE_TIMES } from './times.js';
import { type EventMember, NO_VERSION, type Snapshot } from './types.js';

type Follow = Extract<PresenceMessage, { type: 'follow' }>;

const ANNOUNCED_PER_STEP = 200;

export interface ObserverParts extends PresenceParts {
  readonly views: RosterViews;
  readonly rosters: Rosters;
}

export class PresenceObserver {
  readonly #parts: ObserverParts;
  readonly #queues: EventQueue[] = [];
  readonly #channelsBySlot = new Map<Slot, Map<string, ObservedChannel>>();
  /** The unconfirmed subjects that wait for a repair, by channel and subject, each with the member as it was last seen. */
  readonly #toCorrect = new Map<ObservedChannel, Map<string, EventMember>>();
  /** Channels about which the next owners need a new `follow`. */
  readonly #changedChannels = new Set<ObservedChannel>();
  readonly #slotAnnouncements: SlotAnnouncements;
  #served = new Set<Slot>();
  /** Slots with followed channels that this node owns, but does not serve yet. Invariant: none of them is in `#served`. */
  #takingOver = new Set<Slot>();
  /** Slots of which another node may have emitted events since the last repair. The app gets a snapshot of each. */
  readonly #toRepair = new Set<Slot>();
  readonly #lost: LostSlots;
  /** Nodes that were live or joining since the table last changed. A new owner that is not among them must have been cut off from this node. */
  #expectedOwners = new Set<NodeId>();
  /** The next table whose owners are being prepared; undefined if no node is joining or leaving. */
  #preparedIteration: string | undefined;
  /** How many batches of rosters for next owners wait in the backlog. */
  #unsentRosters = 0;
  #announceChangesAt = 0;
  /** When the next repair is due. Invariant: it is null exactly while `#repairTimer` is not set. */
  #repairAt: number | null = null;
  readonly #repairTimer: Timer;

  constructor(parts: ObserverParts) {
    const { timers, slices } = parts;
    this.#parts = parts;
    this.#lost = new LostSlots(parts, (...loss) => this.#giveUp(...loss));
    this.#repairTimer = timers.create((now) => this.#repair(now));
    timers.whenDue(
      () => (this.#hasNewNextTable ? slices.now : NEVER),
      () => this.#prepareNextOwners(),
    );
    this.#slotAnnouncements = new SlotAnnouncements(timers, {
      channelCount: (slot) => this.#channelsBySlot.get(slot)?.size ?? 0,
      announce: (slots) => void this.#announce(slots.flatMap((slot) => [...this.#channelsOf(slot)])),
      sendRostersToNextOwner: (slot) => this.#sendRostersToNextOwner(slot),
    });
    timers.whenDue(
      () => (this.#changedChannels.size > 0 ? this.#announceChangesAt : NEVER),
      (now) => this.#announceChanges(now),
    );
    this.#scheduleSnapshots();
  }

  /** The next owners of this node's slots have yet to get their rosters. */
  get isPreparing(): boolean {
    return this.#hasNewNextTable || this.#slotAnnouncements.isPreparing || this.#unsentRosters > 0;
  }

  get #hasNewNextTable(): boolean {
    return this.#parts.placement.nextTable?.iteration !== this.#preparedIteration;
  }

  oldestEventTime(includesFailing: boolean): number {
    const queues = this.#queues.filter((queue) => includesFailing || !queue.isFailing);
    return Math.min(...queues.map((queue) => queue.oldestTime));
  }

  /** Whether `node` is in the current table, or in a next table that this node has seen since. */
  expects(node: NodeId): boolean {
    return this.#expectedOwners.has(node);
  }

  addReceiver(onWaiting: () => void): EventQueue {
    const queue = new EventQueue(this.#parts.timers, {
      serves: (slot) => this.#served.has(slot),
      snapshotOf: (slot) => this.#snapshotOf(slot),
      onConfirmed: (channel) => this.#changedChannels.add(this.#find(channel)!),
      onWaiting,
    });
    this.#queues.push(queue);
    return queue;
  }

  /** Observes a channel that this node owns. `emitsPresent`: also emits events for users who are already there. */
  observe(channel: string, { emitsPresent } = { emitsPresent: true }): void {
    const known = this.#find(channel);
    if (known === undefined) this.#changedChannels.add(this.#addChannel(channel, { emitsPresent }));
    else known.unneededSince = null;
  }

  // other nodes

  /** The owner of these channels asks this node, a possible next owner, to follow them. */
  onFollow({ channels, unconfirmed = [] }: Follow, now: number): void {
    const subjectsByChannel = new Map(unconfirmed.map(({ channel, subjects }) => [channel, subjects]));
    for (const channel of channels) {
      const slot = this.#parts.placement.slotOf(channel);
      const known = this.#channelMapOf(slot)?.get(channel);
      if (known !== undefined) this.#parts.views.askIfMoved(channel);
      const observed = known ?? this.#addChannel(channel);
      observed.followedUntil = now + PRESENCE_TIMES.ttlMs;
      const earlier = this.#toCorrect.get(observed);
      // A follower replaces its unconfirmed subjects with the owner's. If this node serves the slot by now, it keeps its own too.
      if (this.#served.has(slot)) this.#repairSoon(now);
      else this.#toCorrect.delete(observed);
      for (const user of subjectsByChannel.get(channel) ?? [])
        this.#correctLater(observed, earlier?.get(user) ?? { user });
    }
  }

  /** Comes from a former owner that this node did not follow. Each subject that differs from this node's list is unconfirmed. */
  onAppState({ slot, channels }: AppState, now: number): void {
    for (const { channel, unconfirmed } of channels) {
      const observed = this.#find(channel) ?? this.#addChannel(channel);
      observed.followedUntil = now + PRESENCE_TIMES.ttlMs;
      for (const user of unconfirmed) this.#correctLater(observed, { user });
    }
    const knownToApp = new Map(channels.map(({ channel, subjects }) => [channel, subjects]));
    for (const observed of this.#channelsOf(slot)) {
      const differing = new Set(knownToApp.get(observed.channel));
      for (const subject of observed.subjects) {
        if (differing.has(subject)) differing.delete(subject);
        else differing.add(subject);
      }
      for (const user of differing) this.#correctLater(observed, { user });
    }
    if (this.#served.has(slot)) this.#toRepair.add(slot);
    this.#repairSoon(now);
  }

  onPeerReset(peer: NodeId, now: number): void {
    if (this.#lost.onPeerReset(peer)) this.#repairSoon(now);
  }

  onServed(slots: readonly Slot[], now: number): void {
    for (const slot of slots) {
      this.#onSlotGained(slot);
      this.#served.add(slot);
      this.#takingOver.delete(slot);
    }
    this.#announceSlotsLater(slots);
    this.#planRepair(now + PRESENCE_TIMES.repairMs);
    this.#parts.backlog.add(this.#askOwnRosters(slots));
  }

  *#askOwnRosters(slots: readonly Slot[]): Generator<number, void> {
    for (const slot of slots) {
      for (const { channel } of this.#channelsOf(slot)) {
        this.#parts.views.askIfUnanswered(channel);
        yield COST.channel;
      }
    }
  }

  onTable(now: number): void {
    const before = this.#served;
    this.#served = new Set(this.#parts.channels.copies.servedSlots());
    for (const slot of before) if (!this.#served.has(slot)) this.#onSlotLost(slot, now);
    for (const slot of this.#served) if (!before.has(slot)) this.#onSlotGained(slot);
    // if a slot moves on before this node has served it, no node has prepared its new owner
    for (const slot of this.#takingOver) if (!this.#owns(slot)) this.#lose(slot, { isPrepared: false }, now);
    // queued events of lost slots are dropped at once, because they must not reach the app after those of the new owner
    for (const queue of this.#queues) for (const slot of queue.unconfirmedSlots()) this.#lost.giveUpIfLost(slot);
    this.#takingOver = new Set([...this.#channelsBySlot.keys()].filter((slot) => this.#isTakingOver(slot)));
    this.#expectedOwners = new Set(this.#parts.placement.presentAndNextOwners());
    this.#planRepair(now + PRESENCE_TIMES.repairMs);
    // the next owners may be other nodes now
    this.#announceSlotsLater(this.#served);
  }

  #owns(slot: Slot): boolean {
    return this.#parts.placement.ownerOf(slot) === this.#parts.self;
  }

  #isTakingOver(slot: Slot): boolean {
    return this.#owns(slot) && !this.#served.has(slot);
  }

  /** A slot may come back before `#lost` has given it up. Its old events must be dropped before new ones are queued. */
  #onSlotGained(slot: Slot): void {
    this.#lost.giveUpIfLost(slot);
    this.#toRepair.add(slot);
  }

  #onSlotLost(slot: Slot, now: number): void {
    const owner = this.#parts.placement.ownerOf(slot);
    const newOwnerLacksRosters = this.#slotAnnouncements.delete(slot);
    this.#lose(slot, { isPrepared: !newOwnerLacksRosters && this.#expectedOwners.has(owner!) }, now);
  }

  #lose(slot: Slot, newOwner: { isPrepared: boolean }, now: number): void {
    this.#lost.add(slot, newOwner, now);
    // until a slot is repaired, its unconfirmed subjects are computed from its rosters, which end with this table
    if (this.#toRepair.has(slot)) this.#lost.giveUpIfLost(slot);
  }

  /** Drops the queued events of a lost slot, and returns what the app knows of it, for the new owner. */
  #giveUp(slot: Slot, lostAt: number, prepared: NodeId | undefined): AppState {
    const channels = [...this.#channelsOf(slot)].map((observed) => {
      const unconfirmed = this.#unconfirmedForNextOwner(observed);
      // a channel may be so new that the follower has not got its roster, and would never notice that these users have left
      if (prepared !== undefined && !this.#parts.rosters.wasWatchedBy(observed.channel, prepared))
        unconfirmed.push(...observed.subjects);
      for (const user of unconfirmed) this.#correctLater(observed, { user });
      for (const queue of this.#queues) queue.dropChannel(observed.channel);
      observed.followedUntil = lostAt + PRESENCE_TIMES.ttlMs;
      return { channel: observed.channel, subjects: observed.subjects, unconfirmed };
    });
    this.#toRepair.delete(slot);
    return { type: 'app-state', slot, channels };
  }

  // time

  #scheduleSnapshots(): void {
    this.#parts.timers.after(PRESENCE_TIMES.snapshotMs, () => {
      for (const queue of this.#queues) queue.addSnapshots(this.#served);
      this.#scheduleSnapshots();
    });
  }

  /** Asks the next owners again to follow this node's channels, and deletes the channels that have expired. */
  *renew(now: number): Generator<number, void> {
    this.#lost.expire(now);
    for (const [slot, channels] of this.#channelsBySlot) {
      for (const observed of this.#channelsOf(slot)) {
        if (this.#hasExpired(observed)) {
          channels.delete(observed.channel);
          this.#toCorrect.delete(observed);
          this.#parts.views.unwatch(observed);
        }
        yield COST.update;
      }
      if (channels.size === 0) this.#channelsBySlot.delete(slot);
      else if (this.#served.has(slot)) this.#slotAnnouncements.add(slot);
    }
  }

  /** A followed channel expires unless its `follow` is renewed. An owned channel expires once it is no longer needed. */
  #hasExpired(observed: ObservedChannel): boolean {
    const { feeds, slices, backlog } = this.#parts;
    const isNeeded =
      !observed.isEmpty || feeds.hasReaders(observed.channel) || this.#unconfirmedIn(observed).length > 0;
    observed.unneededSince = isNeeded ? null : (observed.unneededSince ?? slices.now);
    const expiresAt = this.#served.has(observed.slot) ? observed.unneededSince : observed.followedUntil;
    // the backlog's clock counts, because the next `follow`, or the report of a short visit, may still wait there
    return expiresAt !== null && backlog.handledUpTo >= expiresAt;
  }

  /** When a node begins to join or leave, sends the next owners the rosters before they take over. */
  #prepareNextOwners(): void {
    const { self, placement } = this.#parts;
    this.#preparedIteration = placement.nextTable?.iteration;
    for (const node of placement.presentAndNextOwners()) this.#expectedOwners.add(node);
    for (const slot of this.#served)
      if (this.#channelsBySlot.has(slot) && this.#nextOwnerOf(slot) !== self) this.#slotAnnouncements.prepare(slot);
  }

  #nextOwnerOf(slot: Slot): NodeId {
    return this.#parts.placement.nextTable?.ownerOf(slot) ?? this.#parts.self;
  }

  /** Acts as if the next owner had sent `watch` for the channels of the slot. */
  #sendRostersToNextOwner(slot: Slot): void {
    const { self, rosters, backlog, slices } = this.#parts;
    const owner = this.#nextOwnerOf(slot);
    if (owner === self) return;
    const channels = [...this.#channelsOf(slot)];
    const watchAll = (): void => {
      for (const { channel } of channels) rosters.onWatch(owner, { channel, version: NO_VERSION }, slices.now);
      this.#unsentRosters--;
    };
    this.#unsentRosters++;
    // this goes through the backlog, because the reset of an earlier link with that node may still wait there, and would end the watch
    backlog.addStep(watchAll, COST.channel * channels.length);
  }

  #announceSlotsLater(slots: Iterable<Slot>): void {
    for (const slot of slots) if (this.#channelsBySlot.has(slot)) this.#slotAnnouncements.add(slot);
  }

  #announceChanges(now: number): void {
    const channels: ObservedChannel[] = [];
    for (const observed of this.#changedChannels) {
      this.#changedChannels.delete(observed);
      channels.push(observed);
      if (channels.length === ANNOUNCED_PER_STEP) break;
    }
    const subjectCount = this.#announce(channels);
    this.#announceChangesAt = now + subjectCount * PRESENCE_TIMES.announcePerUserMs;
  }

  /** Sends `follow` to the possible next owners. Returns how many subjects it names. */
  #announce(channels: readonly ObservedChannel[]): number {
    type Unconfirmed = { channel: string; subjects: string[] }[];
    const messages = new Map<NodeId, { type: 'follow'; channels: string[]; unconfirmed: Unconfirmed }>();
    let subjectCount = 0;
    for (const observed of channels) {
      if (!this.#served.has(observed.slot)) continue;
      const { channel } = observed;
      const subjects = this.#unconfirmedForNextOwner(observed);
      subjectCount += subjects.length;
      for (const node of this.#parts.directory.successorsOf(channel)) {
        const message = messages.get(node) ?? { type: 'follow', channels: [], unconfirmed: [] };
        message.channels.push(channel);
        if (subjects.length > 0) message.unconfirmed.push({ channel, subjects });
        messages.set(node, message);
      }
    }
    for (const [node, message] of messages) for (const part of inParts(message)) this.#parts.send(node, part);
    return subjectCount;
  }

  #repairSoon(now: number): void {
    if (this.#repairAt === null) this.#planRepair(now + PRESENCE_TIMES.retryMs);
  }

  #planRepair(at: number): void {
    this.#repairAt = at;
    this.#repairTimer.setAt(at);
  }

  /** Emits what the app may have missed. It first waits until the backlog has handled all that arrived before `#repairAt`. */
  #repair(now: number): void {
    assert(this.#repairAt !== null, 'the repair timer fires only for a planned repair');
    if (this.#parts.backlog.handledUpTo < this.#repairAt)
      return void this.#repairTimer.setAt(now + PRESENCE_TIMES.batchMs);
    this.#repairAt = null;
    this.#lost.handOver(now);
    for (const [observed, toCorrect] of this.#toCorrect) {
      if (!this.#served.has(observed.slot)) continue;
      // A room that is too large to list only shows whether it is occupied. Its users stay unconfirmed until it is listed again.
      if (observed.isUnlisted && toCorrect.has(OCCUPANCY)) this.#emit(observed, { user: OCCUPANCY });
      if (observed.hasCompleteList)
        for (const member of inOrderOfEvents(observed, toCorrect)) this.#emit(observed, member);
      else this.#repairSoon(now);
    }
    for (const queue of this.#queues) queue.addSnapshots(this.#toRepair);
    this.#announceSlotsLater(this.#toRepair);
    this.#toRepair.clear();
  }

  // events

  readonly #listener: ChannelListener = {
    beforeChange: ({ slot }) => void this.#lost.giveUpIfLost(slot),
    onChange: (observed, member, isInFirstList) => {
      if (this.#served.has(observed.slot)) this.#emit(observed, member);
      // for a follower, each change is unconfirmed until the owner's next `follow` shows that the app has accepted its event
      else if (!isInFirstList) this.#correctLater(observed, member);
    },
  };

  /** Queues the event that gives the app the present state of this subject. */
  #emit(observed: ObservedChannel, member: EventMember): void {
    const { channel, slot } = observed;
    const toCorrect = this.#toCorrect.get(observed);
    const isCorrection = toCorrect?.delete(member.user) ?? false;
    if (toCorrect?.size === 0) this.#toCorrect.delete(observed);
    this.#changedChannels.add(observed);
    const event = observed.eventAbout(member);
    if (event === null) return;
    const subjectEvent = { event, slot, time: this.#parts.ports.wallNow(), channel, subject: member.user };
    for (const queue of this.#queues) queue.add(subjectEvent, isCorrection);
  }

  #correctLater(observed: ObservedChannel, member: EventMember): void {
    const toCorrect = this.#toCorrect.get(observed) ?? new Map<string, EventMember>();
    this.#toCorrect.set(observed, toCorrect);
    if (!toCorrect.has(member.user)) toCorrect.set(member.user, member);
  }

  /** The subjects that wait for a repair, and those of events that a receiver has not accepted yet. */
  #unconfirmedIn(observed: ObservedChannel): string[] {
    if (!this.#toCorrect.has(observed) && !this.#queues.some((queue) => queue.hasEventsOf(observed.channel))) return [];
    const queued = this.#queues.flatMap((queue) => [...queue.unconfirmedIn(observed.channel)]);
    return [...new Set([...(this.#toCorrect.get(observed)?.keys() ?? []), ...queued])];
  }

  #unconfirmedForNextOwner(observed: ObservedChannel): string[] {
    const unconfirmed = this.#unconfirmedIn(observed);
    // a new follower of a room that is too large to list cannot see which users the app knows, so all of them count as unconfirmed
    if (observed.isUnlisted) return [...new Set([...unconfirmed, ...observed.users])];
    if (!this.#toRepair.has(observed.slot)) return unconfirmed;
    // users whom this node only knows from the last owner may be gone, and a new follower would never see them
    const inherited = observed.subjects.filter((subject) => !this.#parts.rosters.isReported(observed.channel, subject));
    return [...unconfirmed, ...inherited];
  }

  #snapshotOf(slot: Slot): Snapshot {
    const connected: string[] = [];
    const occupied: string[] = [];
    const joined: { channel: string; user: string }[] = [];
    for (const observed of this.#channelsOf(slot)) {
      const { channel } = observed;
      // until the room is listed again, the app keeps the users that earlier owners have named
      const inherited = observed.isUnlisted ? (this.#toCorrect.get(observed)?.keys() ?? []) : [];
      for (const user of inherited) if (user !== OCCUPANCY && !observed.has(user)) joined.push({ channel, user });
      for (const user of observed.subjects) {
        const event = observed.eventAbout({ user });
        if (event?.type === 'connect') connected.push(user);
        else if (event?.type === 'occupied') occupied.push(channel);
        else if (event?.type === 'join') joined.push({ channel, user });
      }
    }
    return { slot, connected, occupied, joined };
  }

  // channels

  #find(channel: string): ObservedChannel | undefined {
    return this.#channelMapOf(this.#parts.placement.slotOf(channel))?.get(channel);
  }

  /** The slot may be lost between two steps of the caller, so each channel is looked up when its turn comes. */
  *#channelsOf(slot: Slot): Generator<ObservedChannel> {
    for (const channel of this.#channelsBySlot.get(slot)?.keys() ?? []) yield this.#channelMapOf(slot)!.get(channel)!;
  }

  /** All access to channels goes through here. A lost slot is given up first, so that no caller changes what the app knew at its loss. */
  #channelMapOf(slot: Slot): Map<string, ObservedChannel> | undefined {
    this.#lost.giveUpIfLost(slot);
    return this.#channelsBySlot.get(slot);
  }

  #addChannel(channel: string, { emitsPresent } = { emitsPresent: true }): ObservedChannel {
    const slot = this.#parts.placement.slotOf(channel);
    const observed = new ObservedChannel(channel, slot, !emitsPresent, this.#listener);
    if (!this.#channelsBySlot.has(slot)) this.#channelsBySlot.set(slot, new Map());
    this.#channelsBySlot.get(slot)!.set(channel, observed);
    if (this.#isTakingOver(slot)) this.#takingOver.add(slot);
    this.#parts.views.watch(observed, ANY_LIST, 'app');
    return observed;
  }
}

/** `occupied` comes before the joins, and `vacated` after the leaves. */
function inOrderOfEvents(observed: ObservedChannel, toCorrect: ReadonlyMap<string, EventMember>): EventMember[] {
  const users = [...toCorrect.values()].filter(({ user }) => user !== OCCUPANCY);
  if (!toCorrect.has(OCCUPANCY)) return users;
  return observed.isEmpty ? [...users, { user: OCCUPANCY }] : [{ user: OCCUPANCY }, ...users];
}

/** A message names about this many channels and subjects at most, so that it fits into a frame. */
const FOLLOW_NAMES_MAX = 5_000;

/** Divides a long message into several. A channel stays together with its subjects. */
function* inParts({ channels, unconfirmed = [] }: Follow): Generator<Follow> {
  const subjectsOf = new Map(unconfirmed.map(({ channel, subjects }) => [channel, subjects.length]));
  for (let from = 0, to = 0; from < channels.length; from = to) {
    for (let names = 0; to < channels.length && names < FOLLOW_NAMES_MAX; to++)
      names += 1 + (subjectsOf.get(channels[to]!) ?? 0);
    const part = new Set(channels.slice(from, to));
    yield { type: 'follow', channels: [...part], unconfirmed: unconfirmed.filter(({ channel }) => part.has(channel)) };
  }
}
