/**
 * What follows from the writes to one channel. A write takes its place in the channel's order at some moment between its call and
 * its answer, so of many facts the model knows only that they surely hold, or that they may.
 */
import { type ExcuseConditions, firstExcuse, type LossExcuse } from './excuses.js';
import { type ChannelLimits, NEVER, type ReaderRecord, type Write } from './history.js';
import type { Timeline } from './timeline.js';

/** A write without an answer may take its place this long after its caller has given up, because a node retries for 10 s. */
export const LATE_MS = 12_000;
/** docs/design/faults.md: a node may still store an attempt that has waited through a shorter stall or cut than this. */
const STALL_MS = 4_000;
/** Nodes that cannot reach each other order their writes by clocks that differ this much. */
export const SKEW_MS = 150;
/** A bound key follows its holder, and a key expires, within this time. */
const FOLLOW_MS = 8_000;
/** Users whom a fault has kept away are back within this time. */
export const RETURN_MS = 45_000;
/** docs/state.md: the keys of such users come back for up to an hour. */
const HIDDEN_MS = 3_600_000;
/** docs/design/faults.md: the clearing of an empty channel is forgotten after a day. */
export const CHANNEL_KEPT_MS = 86_400_000;
/** docs/design/faults.md: a removal outranks the values that only absent nodes have for a week. */
const TOMBSTONE_MS = 7 * 86_400_000;
/** What an entry takes besides its data, at most. */
const ENTRY_BYTES = 200;
/** docs/state.md: a key takes about 500 bytes more, and its channel 600. */
const KEY_BYTES = 1_100;
/** An empty channel is remembered for a day, so that its readers get no needless gap. */
const CHANNEL_BYTES = 450;
/** A write that was answered within this time cannot have been tried at a second owner. */
const FIRST_TRY_MS = 5;
export const ID_KEPT_MS = 110_000;
/** A failed node stays a member for this long. */
const MEMBER_KEPT_MS = 15 * 60_000;

/** docs/design/faults.md: removals are remembered in an eighth of the memory. Returns from when these writes may have filled that. */
export function removalsFillAt(writes: readonly Write[], memoryBytes: number): number {
  const removals = writes.filter(({ kind, isBound }) => kind === 'remove' || kind === 'delete' || isBound);
  const times = removals.map(({ calledAt }) => calledAt).sort((a, b) => a - b);
  return times[Math.floor(memoryBytes / 8 / (KEY_BYTES + ENTRY_BYTES))] ?? NEVER;
}

type Limits = ChannelLimits & { readonly removalsFillAt: number };

export class ChannelModel {
  readonly all: readonly Write[];
  /** Those that may be stored. */
  readonly writes: readonly Write[];
  readonly acknowledged: readonly Write[];
  /** Those that were acknowledged, and cannot have been taken for the repeat of another. */
  readonly stored: readonly Write[];
  readonly readings: readonly ReaderRecord[];
  /** For each key or edit that two owners may have stored, the largest write that an owner may repeat to settle that. */
  readonly #repeatable: readonly Write[];
  readonly #limits: Limits;
  readonly #timeline: Timeline;
  /** The latest time at which each write can have taken its place. */
  readonly #placedBy = new Map<Write, number>();

  constructor(all: readonly Write[], readings: readonly ReaderRecord[], limits: Limits, timeline: Timeline) {
    this.all = all;
    this.readings = readings;
    this.#limits = limits;
    this.#timeline = timeline;
    for (const write of all) {
      // the other side of a split may store an attempt for which the caller has not waited, and cannot know that its id is used
      const isAbandoned = write.wasRepeated && timeline.isDivided(write.calledAt, write.returnedAt);
      const outlastsStall = write.wasAbandoned && !timeline.hasOutageOf(STALL_MS, write.calledAt, write.returnedAt);
      const at = Math.max(
        write.returnedAt + (write.outcome === 'unknown' || isAbandoned ? LATE_MS : 0),
        outlastsStall ? write.calledAt + STALL_MS : 0,
      );
      this.#placedBy.set(write, at + (timeline.isDivided(write.calledAt, at + SKEW_MS) ? SKEW_MS : 0));
    }
    this.writes = all.filter((write) => this.mayBeStored(write));
    this.acknowledged = all.filter(({ outcome }) => outcome === 'stored');
    this.stored = this.acknowledged.filter((write) => !this.#mayBeRepeat(write));
    const disputable = this.writes.filter(
      (write) =>
        (write.key ?? write.target) !== undefined &&
        (write.returnedAt - write.calledAt > FIRST_TRY_MS || this.writes.some((other) => hasSameId(other, write))),
    );
    this.#repeatable = disputable.map((disputed) =>
      this.writes
        .filter(({ key, target }) => key === disputed.key && target === disputed.target)
        .reduce((largest, write) => (write.bytes > largest.bytes ? write : largest)),
    );
  }

  /**
   * Two refusals of a retry do not rule that out. After `deleted`, the first attempt may have been stored and deleted. After `exists`,
   * it may turn up as a message from an owner that was replaced, though never as the value.
   */
  mayBeStored({ outcome, calledAt, returnedAt }: Write): boolean {
    if (outcome === 'exists') return !this.#timeline.isCalm(calledAt, returnedAt);
    return outcome === 'stored' || outcome === 'unknown' || outcome === 'deleted';
  }

  placedBy(write: Write): number {
    return this.#placedBy.get(write)!;
  }

  /** Two owners may each have an entry of it, of which readers get only one. */
  mayBeStoredTwice({ calledAt, returnedAt }: Write): boolean {
    return returnedAt - calledAt > FIRST_TRY_MS && !this.#timeline.isSteady(calledAt, returnedAt);
  }

  /** By this time an owner may have written entries of its own about the write, to remove, hide or repeat it. */
  mayBeRewritten(write: Write, at: number): boolean {
    const mayExpire = write.kind === 'set' && this.#mayExpire(write, at);
    return write.calledAt <= at && (mayExpire || this.#repeatable.includes(write));
  }

  isBefore(first: Write, second: Write): boolean {
    return this.#placedBy.get(first)! < second.calledAt;
  }

  /** The writes that may come after this one, and before the time `until`. */
  mayFollow(write: Write, until: number): Write[] {
    return this.writes.filter((other) => other !== write && other.calledAt <= until && !this.isBefore(other, write));
  }

  /** The writes that surely come after this one, and were acknowledged before the time `until`. */
  follow(write: Write, until: number): Write[] {
    return this.stored.filter((other) => other.returnedAt < until && this.isBefore(write, other));
  }

  /** The deletion or clearing that has surely removed the write by this time. */
  deletionOf(write: Write, at: number): Write | undefined {
    return this.follow(write, at).find((other) => deletes(other, write) && !this.#mayBeForgotten(other, write, at));
  }

  mayBeDeleted(write: Write, at: number): boolean {
    return this.mayFollow(write, at).some((other) => deletes(other, write));
  }

  mayBeCleared(write: Write, at: number): boolean {
    return this.mayFollow(write, at).some(({ kind }) => kind === 'clear');
  }

  /** A clearing frees the id, so an app's retry is a new claim, although its unanswered first attempt may have the key at this time. */
  mayHaveWonFirst(claim: Write, at: number): boolean {
    return this.mayBeStored(claim) && this.mayBeCleared(claim, claim.returnedAt) && at < claim.returnedAt;
  }

  /** A refused claim may be with a node that comes back after the others have forgotten the value that has beaten it. */
  mayOutlastRival(claim: Write, at: number): boolean {
    const isRival = ({ kind, key, calledAt }: Write) =>
      kind === 'set' && key === claim.key && calledAt <= claim.returnedAt;
    return this.writes.some((other) => other !== claim && isRival(other) && this.#mayBeForgotten(other, claim, at));
  }

  /** The edit or the change of its key that has surely replaced the write by this time. */
  replacementOf(write: Write, at: number): Write | undefined {
    const replaces = (other: Write) => (write.key === undefined ? edits(other, write) : other.key === write.key);
    return this.follow(write, at).find((other) => replaces(other) && !this.#mayBeForgotten(other, write, at));
  }

  /** The value or job may be known only to nodes that come back by this time, after the others have forgotten its removal. */
  #mayBeForgotten(removal: Write, set: Write, at: number): boolean {
    const fullFrom = Math.max(this.#limits.removalsFillAt, removal.calledAt);
    const mayBeCrowdedOut = fullFrom <= at && !this.#timeline.isCalm(fullFrom, at);
    // a job does not expire either
    const isKept = set.kind === 'set' || this.readings.some(({ by }) => by === 'group');
    if (!isKept || (at - set.calledAt < CHANNEL_KEPT_MS && !mayBeCrowdedOut)) return false;
    if (removal.kind === 'set') {
      // a newer value is forgotten with the removal of its key, which may be the owner's own
      const later = this.mayFollow(removal, NEVER);
      const values = [removal, ...later.filter(({ kind, key }) => kind === 'set' && key === set.key)];
      const removals = [
        ...later.filter((w) => (w.kind === 'remove' && w.key === set.key) || values.some((value) => deletes(w, value))),
        ...values
          .filter((value) => this.#mayExpire(value, NEVER))
          .map((value): Write => ({ ...value, kind: 'remove' })),
      ];
      return removals.some((other) => this.#mayBeForgotten(other, set, at));
    }
    const { calledAt, returnedAt } = removal;
    // the first attempt of a set may be on a node that has failed with it
    const mayHaveStrayAttempt = set.outcome !== 'stored' || !this.#timeline.isCalm(set.calledAt, set.returnedAt);
    const mayBeUnseen = mayHaveStrayAttempt || this.#timeline.isDivided(calledAt, returnedAt);
    if (mayBeUnseen && mayBeCrowdedOut && removal.kind !== 'clear') return true;
    const rememberedMs = removal.kind === 'clear' ? CHANNEL_KEPT_MS : TOMBSTONE_MS;
    const isOver = at - set.calledAt >= rememberedMs;
    // a node keeps an open job that its peers have seen and no longer have, because they may have evicted it
    const mayBeKept = mayBeUnseen || set.kind !== 'set';
    return mayBeKept && isOver && this.#timeline.hasOutageOf(rememberedMs, calledAt, returnedAt);
  }

  /** Retention cannot have removed the write by this time. */
  isRetained(write: Write, at: number): boolean {
    const later = [write, ...this.mayFollow(write, at)];
    // an owner writes too: it removes bound and expired keys, and repeats a value or an edit that readers may disagree on
    const expiring = this.writes.filter((other) => other.kind === 'set' && this.#mayExpire(other, NEVER));
    const disputed = this.#timeline.isCalm(write.calledAt, at) ? [] : this.#repeatable;
    // after a fault, it hides the value of a user who is missing, and shows it again when the user is back
    const hidden = this.#timeline.isCalm(-NEVER, at) ? [] : expiring.filter(({ isBound }) => isBound);
    // an owner that is cut off may remove such a key, and its successor does so too
    const expiredTwice =
      this.#timeline.isDivided(write.calledAt, at) || later.some((other) => this.mayBeStoredTwice(other))
        ? expiring
        : [];
    const entries = [...later, ...expiring, ...expiredTwice, ...disputed, ...hidden, ...hidden];
    // two owners may have stored a retry. History hides the second entry, but it takes its bytes
    const retried = later.filter((other) => this.mayBeStoredTwice(other));
    const bytes = [...entries, ...retried].reduce((sum, entry) => sum + entry.bytes + ENTRY_BYTES, 0);
    const limits = this.#limits;
    return entries.length <= limits.messages && bytes <= limits.bytes && at - write.calledAt < limits.ageMs - 1_000;
  }

  /** The write's id is surely taken from its answer until this time. */
  holdsId(write: Write, at: number): boolean {
    const isInMemory = at - write.calledAt < ID_KEPT_MS && this.#timeline.isCalm(write.calledAt, at);
    return !this.mayBeCleared(write, at) && (isInMemory || this.isRetained(write, at));
  }

  /** An attempt is a new message once its id is free. The other side of a split may store one after the answer. */
  mayBeStoredAgain(write: Write): boolean {
    const { calledAt, returnedAt } = write;
    if (returnedAt > calledAt && !this.holdsId(write, returnedAt)) return true;
    return (
      write.wasRepeated === true &&
      this.#timeline.isDivided(calledAt, returnedAt) &&
      this.mayBeCleared(write, returnedAt + LATE_MS)
    );
  }

  /** From this set until the time `to`, its key surely has a value: this one or a later one. `from`: when that is first looked at. */
  keepsValue(set: Write, from: number, to: number): boolean {
    return firstExcuse(this.excusesOfKey(set, from, to)) === undefined;
  }

  /** Why the key of this set may have no value between these times. */
  excusesOfKey(set: Write, from: number, to: number): ExcuseConditions<LossExcuse> {
    const values = [set, ...this.mayFollow(set, to).filter(({ key }) => key === set.key)];
    return {
      deleted: () => values.some((value) => value.kind !== 'set' || this.mayBeDeleted(value, to)),
      'key-age': () => values.some((value) => this.#mayExpire({ ...value, isBound: false }, to)),
      'holder-away': () => values.some((value) => value.isBound && !this.#isHeld(value, from, to)),
    };
  }

  /**
   * The holder of this bound value has surely been away for long enough, by this time. The nodes cannot tell a user whom they did not
   * see leave from one whom a fault keeps away, so that user gets the value back by returning soon.
   */
  isUnbound(set: Write, at: number): boolean {
    if (!set.isBound) return false;
    const own = this.readings.filter(({ user }) => user === set.user);
    const setAt = this.#placedBy.get(set)!;
    const isAway = (from: number, to: number) => !own.some(({ calledAt, endedAt }) => calledAt < to && endedAt > from);
    const isGoneSince = (leftAt: number, wasSeen: boolean): boolean => {
      const goneAt = this.#timeline.afterCalm(leftAt, FOLLOW_MS);
      const finalAt = wasSeen ? goneAt : this.#timeline.afterCalm(leftAt, RETURN_MS);
      return goneAt < at && isAway(leftAt, Math.min(at, finalAt));
    };
    const wasSeen = ({ subscribedAt, endedAt }: ReaderRecord): boolean =>
      subscribedAt < endedAt && this.#timeline.isCalm(endedAt - FOLLOW_MS, endedAt + FOLLOW_MS);
    return isGoneSince(setAt, false) || own.some((r) => r.endedAt > setAt && isGoneSince(r.endedAt, wasSeen(r)));
  }

  hasExpired(set: Write, at: number): boolean {
    const { keyAgeMs = NEVER } = this.#limits;
    // after a fault, a write with a reused id can make the owner republish the key, which restarts its expiry
    const repeats = this.mayFollow(set, at).filter(
      (other) =>
        other.key === set.key && this.#mayBeRepeat(other) && !this.#timeline.isCalm(other.calledAt, other.returnedAt),
    );
    const setAt = Math.max(...[set, ...repeats].map((write) => this.#placedBy.get(write)!));
    return this.#timeline.afterCalm(setAt + keyAgeMs, FOLLOW_MS) < at;
  }

  /** Whether the value is surely no longer that of its key. */
  isOutdated(set: Write, at: number): boolean {
    const successor = this.deletionOf(set, at) ?? this.replacementOf(set, at);
    return successor !== undefined || this.isUnbound(set, at) || this.hasExpired(set, at);
  }

  /** Nothing can have changed the state between these times, nor shortly before. */
  isAtRest(from: number, to: number): boolean {
    const isChanging = (write: Write): boolean =>
      write.calledAt <= to && this.#placedBy.get(write)! + FOLLOW_MS >= from;
    const hasMoved = ({ calledAt, endedAt }: ReaderRecord): boolean =>
      [calledAt, endedAt].some((at) => at <= to && at + FOLLOW_MS >= from);
    const isQuiet = !this.writes.some(isChanging) && !this.readings.some(hasMoved);
    return isQuiet && this.#limits.keyAgeMs === undefined && this.#timeline.isCalm(from - FOLLOW_MS, to);
  }

  /** The most memory that the channel needs at this time, if all that was gone at the time `goneBy` takes none. */
  bytesAt(at: number, goneBy: number): number {
    const { ageMs } = this.#limits;
    const isHeld = (write: Write): boolean => {
      if (write.calledAt > at) return false;
      if (this.#placedBy.get(write)! >= goneBy) return true;
      if (write.kind === 'set' && !this.isOutdated(write, goneBy)) return true;
      // an erased entry keeps its length until retention or eviction removes it
      return this.#placedBy.get(write)! + ageMs > goneBy;
    };
    return this.writes.filter(isHeld).reduce((sum, { bytes }) => sum + bytes + ENTRY_BYTES + KEY_BYTES, CHANNEL_BYTES);
  }

  #mayExpire({ isBound, calledAt }: Write, at: number): boolean {
    return isBound === true || at - calledAt > (this.#limits.keyAgeMs ?? NEVER) - SKEW_MS;
  }

  /** The user has read the channel since before the set, and the nodes have had time to see that. */
  #isHeld(set: Write, from: number, to: number): boolean {
    const stays = ({ user, subscribedAt, endedAt }: ReaderRecord): boolean =>
      user === set.user && subscribedAt <= set.calledAt && endedAt > to;
    if (this.#timeline.hasOutageOf(HIDDEN_MS, set.calledAt, to)) return false;
    return this.readings.some(stays) && this.#timeline.isCalm(Math.max(set.calledAt, from - FOLLOW_MS), to);
  }

  #mayBeRepeat(write: Write): boolean {
    const { calledAt, returnedAt } = write;
    // one side of a split cannot allow for the clearings of nodes that it has forgotten, or of one that was alone
    const mayBeMissed = (clearing: Write): boolean =>
      this.#timeline.isDivided(calledAt, returnedAt) &&
      (this.#timeline.hasOutageOf(MEMBER_KEPT_MS, calledAt, returnedAt) ||
        this.#timeline.isShort(clearing.returnedAt, clearing.returnedAt));
    const clearings = this.writes.filter(
      (w) => w.kind === 'clear' && w.outcome === 'stored' && this.isBefore(w, write) && !mayBeMissed(w),
    );
    return this.writes.some(
      (other) =>
        hasSameId(other, write) &&
        !this.isBefore(write, other) &&
        !clearings.some((clearing) => this.isBefore(other, clearing)),
    );
  }
}

export function hasSameId(a: Write, b: Write): boolean {
  return a !== b && a.id !== undefined && a.id === b.id && a.user === b.user;
}

/** The id of the message that the write is or edits. */
export const messageIdOf = (write: Write): string | undefined => (write.kind === 'edit' ? write.target : write.id);

export function edits(edit: Write, write: Write): boolean {
  return edit.kind === 'edit' && edit.user === write.user && edit.target === messageIdOf(write);
}

export function deletes({ kind, target, sender }: Write, write: Write): boolean {
  return kind === 'clear' || (kind === 'delete' && target === messageIdOf(write) && (!sender || sender === write.user));
}
