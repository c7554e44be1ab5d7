/** The promises of the manual as named rules, and the judge that checks a recorded history against them. */
import { ChannelModel, deletes, edits, hasSameId, LATE_MS, removalsFillAt } from './channel-model.js';
import { judgeDelay } from './delays.js';
import { Excused } from './excuses.js';
import { judgeFailingJobs } from './failing-jobs.js';
import { GapRules } from './gaps.js';
import {
  describeRead,
  describeReading,
  describeWrite,
  NEVER,
  type Read,
  type ReaderEvent,
  type ReaderRecord,
  type Settings,
  type UserHistory,
  type Write,
} from './history.js';
import { LossRules } from './losses.js';
import { ProgressRules } from './progress.js';
import { JobRepeats } from './repeats.js';
import { ANSWER_MS, Timeline } from './timeline.js';
import type { Rule, Violation } from './violation.js';
import { GroupWork } from './work.js';

/** Deleted text has left backups, the disk, and the memory, after a calm time of this length. */
const BACKUP_MS = 2_000;
const DISK_MS = 12 * 60_000;
const MEMORY_MS = 16 * 60_000;
/** A node may exceed its memory by this much for a moment, and needs this much when it is empty. */
const MEMORY_SLACK_BYTES = 64 * 1024;

/** The violations, the earliest first. `excused` records what the model has accepted. */
export function judge(history: UserHistory, settings: Settings, excused = new Excused()): Violation[] {
  return new Judge(history, settings, excused).violations.sort((a, b) => a.time - b.time);
}

class Judge {
  readonly violations: Violation[] = [];
  readonly #settings: Settings;
  readonly #timeline: Timeline;
  readonly #work: GroupWork;
  readonly #repeats: JobRepeats;
  readonly #losses: LossRules;
  readonly #hasRefusingGroup: boolean;
  readonly #writes: ReadonlyMap<string, Write>;
  readonly #channels = new Map<string, ChannelModel>();
  /** The newest read of each channel's state. */
  readonly #states = new Map<ChannelModel, Read>();

  constructor(history: UserHistory, settings: Settings, excused: Excused) {
    const { writes: recorded, reads, readings, outages, rollbacks, memory } = history;
    this.#settings = settings;
    this.#timeline = new Timeline(outages, settings);
    this.#work = new GroupWork(history, settings, this.#timeline);
    this.#repeats = new JobRepeats(history, settings, this.#timeline);
    this.#hasRefusingGroup = readings.some(({ refuses }) => refuses);
    // a refusal says nothing of what the other side of a split has done with an earlier attempt, of the caller or of a node
    const isCertain = ({ outcome, ifAbsent }: Write) => outcome === 'stored' || (ifAbsent && outcome === 'unavailable');
    const writes = recorded.map((write) =>
      !isCertain(write) && this.#isDivided(write) ? { ...write, outcome: 'unknown' } : write,
    );
    this.#writes = new Map(writes.map((write) => [write.text, write]));
    const mayEvict = writes.reduce((sum, { bytes }) => sum + bytes + 1_000, 0) > settings.memoryBytes / 2;
    const ofAll = { removalsFillAt: removalsFillAt(writes, settings.memoryBytes), ...(mayEvict && { bytes: 0 }) };
    const readingsOf = byChannel(readings);
    for (const [name, own] of byChannel(writes)) {
      const limits = { ...settings.limitsOf(name), ...ofAll };
      this.#channels.set(name, new ChannelModel(own, readingsOf.get(name) ?? [], limits, this.#timeline));
    }
    const progress = new ProgressRules(history, this.#timeline);
    const gaps = new GapRules({
      channels: [...this.#channels.values()],
      readings,
      rollbacks,
      damagedAt: history.damagedAt,
      mergedAt: history.mergedAt,
      clockSteps: history.clockSteps,
      timeline: this.#timeline,
      work: this.#work,
      excused,
      mayEvict,
    });
    this.#losses = new LossRules({ timeline: this.#timeline, gaps, excused, mayEvict });
    this.violations.push(...progress.ofWrites(), ...progress.ofUnreached(), ...this.#work.ofJobs());
    this.violations.push(...judgeFailingJobs(history));
    for (const channel of this.#channels.values()) {
      for (const write of channel.all) this.#checkAnswer(channel, write);
      for (const reading of channel.readings) {
        this.#checkReading(channel, reading);
        this.violations.push(...progress.ofReading(channel, reading), ...gaps.ofReading(channel, reading));
        this.violations.push(...judgeDelay(history, reading, this.#writes));
      }
    }
    for (const read of reads) this.#checkRead(read);
    for (const { node, at, bytes, limitBytes } of memory) {
      const what = `${node} holds ${bytes} bytes`;
      if (bytes > limitBytes + MEMORY_SLACK_BYTES)
        this.#report('within-memory', at, `${what}, with a limit of ${limitBytes}`);
      else if (this.#timeline.isCalm(at - MEMORY_MS, at) && bytes > this.#bytesAt(at) + MEMORY_SLACK_BYTES)
        this.#report('memory-returns', at, `${what}, but what is left needs at most ${this.#bytesAt(at)}`);
    }
  }

  // what callers are told

  #checkAnswer(channel: ChannelModel, write: Write): void {
    const { calledAt, returnedAt, outcome } = write;
    const report = (rule: Rule, why: string, other?: Write): void =>
      this.#report(rule, returnedAt, `in ${write.channel}, ${describeWrite(write)} ${why}`, other);
    if (write.ifAbsent) this.#checkClaim(channel, write, report);
    if (this.#timeline.isDivided(calledAt, returnedAt)) return;
    const hasCause = outcome === 'stored' || this.#hasCause(channel, write);
    if (hasCause === false) report('refusal-has-cause', 'was refused without a cause');
    const isLate = returnedAt > calledAt + ANSWER_MS;
    if (
      (hasCause === undefined || isLate) &&
      !write.wasLeft &&
      this.#timeline.isPrecise(calledAt, calledAt) &&
      this.#timeline.isSteady(calledAt, Math.min(returnedAt, calledAt + ANSWER_MS))
    )
      report('available', 'failed or waited, although enough nodes were up');
    if (!channel.stored.includes(write)) return;
    for (const other of channel.stored) {
      const isEarlier = channel.isBefore(other, write);
      const isEnded = isEarlier && other.kind === 'end' && write.kind !== 'delete' && write.kind !== 'clear';
      if (isEnded && !channel.mayBeDeleted(other, returnedAt) && channel.isRetained(other, returnedAt))
        report('ended-is-ended', 'came after', other);
    }
  }

  /** No fault excuses a second winner. Only a plain set on the other side of a split may go unseen. */
  #checkClaim(channel: ChannelModel, claim: Write, report: (rule: Rule, why: string, other: Write) => void): void {
    const { calledAt, returnedAt } = claim;
    if (!channel.stored.includes(claim)) return;
    for (const other of channel.stored) {
      if (other === claim || other.key !== claim.key) continue;
      const mayBeUnseen = this.#isDivided(other) && this.#isDivided(claim);
      const isRival = other.ifAbsent ? other.calledAt <= calledAt : channel.isBefore(other, claim) && !mayBeUnseen;
      if (isRival && channel.keepsValue(other, calledAt, Math.max(returnedAt, other.returnedAt)))
        report('one-winner', 'won after', other);
    }
  }

  /** Whether the refusal can be right; undefined if the outcome is no refusal, but a failure. */
  #hasCause(channel: ChannelModel, write: Write, outcome = write.outcome): boolean | undefined {
    const { calledAt, returnedAt } = write;
    const earlier = channel.writes.filter((other) => other !== write && other.calledAt <= returnedAt);
    switch (outcome) {
      case 'unknown': {
        // a client's retry was refused, but its first attempt went to a vanished machine, which may have stored it
        const isInDoubt = write.user !== '' && this.#timeline.mayHideVanishedNode(calledAt);
        const refusals = write.kind === 'edit' ? ['ended', 'not-found'] : ['ended'];
        // the retry of a claim that may be stored gets this in place of `unavailable`
        if (earlier.some((other) => hasSameId(other, write)) && this.#hasCause(channel, write, 'unavailable'))
          return true;
        return (isInDoubt && refusals.some((refusal) => this.#hasCause(channel, write, refusal))) || undefined;
      }
      case 'exists':
        return earlier.some((set) => {
          // the repeat of a claim that has lost is refused too, also if it had won on one side of a split
          const mayHaveLost = set.outcome === 'exists' || (set.ifAbsent && this.#isDivided(set));
          if (mayHaveLost && hasSameId(set, write)) return true;
          const mayHaveWon = set.outcome !== 'exists' || channel.mayHaveWonFirst(set, calledAt);
          const mayBeValue = mayHaveWon && set.kind === 'set' && set.key === write.key;
          return mayBeValue && !channel.isOutdated(set, calledAt);
        });
      case 'ended':
        return earlier.some((end) => end.kind === 'end' && channel.deletionOf(end, calledAt) === undefined);
      case 'deleted':
        return earlier.some((other) => deletes(other, write));
      case 'not-found':
      case 'forbidden':
        return !channel.stored.some(
          (message) =>
            message.kind === 'publish' &&
            edits(write, message) &&
            channel.isBefore(message, write) &&
            this.#isListed(channel, message, returnedAt),
        );
      case 'bad-request': {
        const named = earlier.filter(({ id }) => id === write.target);
        if (write.kind === 'delete') return !write.sender && new Set(named.map(({ user }) => user)).size > 1;
        return named.some(({ key }) => key !== undefined);
      }
      case 'unavailable':
        // docs/faults.md: the lost nodes of a failed deploy look like the other side of a partition
        return (write.ifAbsent && this.#timeline.hasLostNodesInDeploy(returnedAt)) || undefined;
      case 'overloaded':
        return this.#hasRefusingGroup && this.#work.mayBeFull(calledAt, returnedAt);
      case 'keys-full':
        // keys get half of the memory, and a user may be refused at three quarters of that
        return (
          this.#bytesAt(returnedAt) + write.bytes + 2_000 > this.#settings.memoryBytes * (write.user ? 3 / 8 : 1 / 2)
        );
      default:
        return undefined;
    }
  }

  // what reads return

  #checkRead(read: Read): void {
    const { kind, calledAt, returnedAt } = read;
    const report = (rule: Rule, why: string, ...writes: (Write | undefined)[]): void =>
      this.#report(rule, returnedAt, `${describeRead(read)} ${why}`, ...writes);
    if (kind === 'backup' || kind === 'disk') {
      const since = calledAt - (kind === 'disk' ? DISK_MS : BACKUP_MS);
      for (const text of this.#timeline.isCalm(since, returnedAt) ? new Set(read.texts) : []) {
        const write = this.#writes.get(text)!;
        const deletion = this.#channels.get(write.channel)!.deletionOf(write, since);
        if (deletion !== undefined) report('gone-from-files', `has in ${write.channel}`, write, deletion);
      }
      return;
    }
    const shown = read.texts.flatMap((text) =>
      this.#shown(text, read.channel!, describeRead(read), calledAt, returnedAt),
    );
    const channel = this.#channels.get(read.channel!);
    if (channel === undefined) return;
    this.violations.push(...this.#losses.ofRead(channel, read, shown));
    if (this.#timeline.isDivided(calledAt, returnedAt)) return;
    if (kind === 'state') return this.#checkState(channel, read, shown, report);
    const messages = shown.filter((write) => write.kind === 'publish');
    for (const [i, write] of messages.entries()) {
      // docs/design/faults.md: a group keeps a message beyond its age, but after a split not always its id
      const isFreed = (other: Write) =>
        this.#isDivided(write) && write.returnedAt - other.calledAt > this.#settings.limitsOf(write.channel).ageMs;
      const twin = messages
        .slice(0, i)
        .find((other) => other === write || (hasSameId(other, write) && !isFreed(other)));
      if (twin !== undefined) report('stored-once', 'has both', twin, write);
      const previous = messages[i - 1];
      if (previous && channel.isBefore(write, previous)) report('in-order', 'has in this order', previous, write);
    }
    for (const write of shown) {
      const edit = write.key === undefined ? channel.replacementOf(write, calledAt) : undefined;
      if (edit !== undefined) report('gone-is-gone', 'has', write, edit);
    }
  }

  #checkState(
    channel: ChannelModel,
    read: Read,
    shown: readonly Write[],
    report: (rule: Rule, why: string, ...writes: Write[]) => void,
  ): void {
    const { calledAt, returnedAt } = read;
    for (const set of shown) {
      const replacement = channel.replacementOf(set, calledAt);
      const mayHaveWon = channel.mayHaveWonFirst(set, calledAt);
      // an attempt for which the caller has not waited may come after the key is free again
      const isFreedBy = ({ kind, key }: Write): boolean =>
        kind === 'delete' || kind === 'clear' || (kind === 'remove' && key === set.key);
      const lateUntil = Math.min(returnedAt, set.returnedAt + LATE_MS);
      const mayWinLate = set.wasAbandoned === true && channel.mayFollow(set, lateUntil).some(isFreedBy);
      const mayBeShown = mayHaveWon || mayWinLate || channel.mayOutlastRival(set, returnedAt);
      if (set.outcome === 'exists' && !mayBeShown) report('refused-is-not-stored', 'has', set);
      else if (replacement !== undefined) report('newest-value', 'has', set, replacement);
      else if (channel.isUnbound(set, calledAt)) report('bound-key-goes', 'has, though its holder has left,', set);
      else if (channel.hasExpired(set, calledAt)) report('key-expires', 'still has', set);
    }
    const previous = this.#states.get(channel);
    this.#states.set(channel, read);
    if (previous === undefined || [...previous.texts].sort().join() === [...read.texts].sort().join()) return;
    if (channel.isAtRest(Math.min(previous.calledAt, calledAt), Math.max(previous.returnedAt, returnedAt)))
      report('one-state', `has [${read.texts}], but ${describeRead(previous)} has [${previous.texts}]`);
  }

  /** Checks a text that a read or a reader got, having asked at the time `askedAt`. Returns its write, if that may be stored. */
  #shown(text: string, name: string, where: string, askedAt: number, at: number): Write[] {
    const write = this.#writes.get(text);
    const channel = this.#channels.get(name)!;
    const isDeleted =
      write?.outcome === 'deleted' && write.returnedAt < askedAt && !this.#timeline.isDivided(askedAt, at);
    if (write?.channel !== name || !channel.mayBeStored(write) || isDeleted) {
      this.#report('refused-is-not-stored', at, `${where} has ${write === undefined ? text : describeWrite(write)}`);
      return [];
    }
    const deletion = this.#timeline.isDivided(askedAt, at) ? undefined : channel.deletionOf(write, askedAt);
    if (deletion !== undefined) this.#report('gone-is-gone', at, `${where} has`, write, deletion);
    const first = channel.stored.find((other) => hasSameId(other, write) && channel.isBefore(other, write));
    if (first && write.outcome === 'stored' && !this.#isDivided(write) && channel.holdsId(first, write.returnedAt))
      this.#report('stored-once', at, `${where} has the repeat`, write, first);
    return [write];
  }

  // what subscribers get

  #checkReading(channel: ChannelModel, reading: ReaderRecord): void {
    const where = describeReading(reading);
    const received = new Map<Write, string>();
    /** What the app still shows, with the id of its message. */
    const screen = new Map<Write, string>();
    /** When each message first came, and when each gap did. */
    const [cameAt, gaps] = [new Map<Write, number>(), [] as number[]];
    for (const event of reading.events) {
      if (event.type === 'gap') gaps.push(event.at);
      else if (event.type === 'deleted') {
        for (const [write, id] of screen)
          if (event.id === null || (event.id === id && (!event.user || event.user === write.user)))
            screen.delete(write);
      } else {
        const currentAt = event.currentAt ?? reading.calledAt;
        for (const write of this.#shown(event.text, reading.channel, where, currentAt, event.at)) {
          if (reading.by !== undefined && !received.has(write))
            this.#checkOrder(channel, reading, write, received.keys(), event.at);
          if (
            received.get(write) === event.id &&
            !channel.mayBeStoredAgain(write) &&
            write.kind !== 'edit' &&
            !this.#mayRepeat(reading, write, event, (gaps.at(-1) ?? -NEVER) >= cameAt.get(write)!)
          )
            this.#report('delivered-once', event.at, `${where} got twice`, write);
          if (event.user !== undefined && event.user !== write.user)
            this.#report('own-login', event.at, `${where} got as a message of ${event.user}`, write);
          if (!received.has(write)) cameAt.set(write, event.at);
          received.set(write, event.id);
          screen.set(write, write.target ?? event.id);
        }
      }
    }
    this.violations.push(...this.#losses.ofReading(channel, reading, { cameAt, shown: new Set(screen.keys()) }));
  }

  /** A reader of a pattern, or a group, gets a message for the first time at `at`, having got those in `before`. */
  #checkOrder(channel: ChannelModel, reading: ReaderRecord, write: Write, before: Iterable<Write>, at: number): void {
    if (!channel.stored.includes(write) || this.#hasReadDivided(reading, write, at)) return;
    // an owner publishes an edit again if two owners have stored it
    if (write.kind === 'edit' && !this.#timeline.isCalm(write.calledAt, write.returnedAt)) return;
    const later = [...before].find((other) => channel.isBefore(write, other));
    if (later !== undefined) this.#report('in-order', at, `${describeReading(reading)} got late`, write, later);
  }

  /**
   * A pattern repeats messages after a split through which it has read. A subscriber only repeats what both sides have stored, after
   * a gap: that may hide a clearing, which would have freed the id.
   */
  #mayRepeat(reading: ReaderRecord, write: Write, repeat: ReaderEvent, isAfterGap: boolean): boolean {
    if (reading.by === undefined) return isAfterGap && this.#isDivided(write);
    if (reading.by !== 'group') return this.#hasReadDivided(reading, write, repeat.at);
    const before = reading.events.slice(0, reading.events.indexOf(repeat));
    const earlier = before.filter((event) => event.type === 'message' && event.text === write.text);
    return this.#repeats.allows(this.#channels.get(write.channel)!, write, earlier, repeat);
  }

  /** A reader that begins after a split has no excuse, because it was on neither side. */
  #hasReadDivided({ calledAt, beganAt = calledAt }: ReaderRecord, write: Write, at: number): boolean {
    return this.#timeline.isDivided(Math.max(write.calledAt, beganAt), at);
  }

  #isListed(channel: ChannelModel, write: Write, at: number): boolean {
    return !channel.mayBeDeleted(write, at) && channel.isRetained(write, at);
  }

  #isDivided({ calledAt, returnedAt }: Write): boolean {
    return this.#timeline.isDivided(calledAt, returnedAt);
  }

  /** The most that a node needs at this time. */
  #bytesAt(at: number): number {
    const goneBy = this.#timeline.isCalm(at - MEMORY_MS, at) ? at - MEMORY_MS : -NEVER;
    return [...this.#channels.values()].reduce((sum, channel) => sum + channel.bytesAt(at, goneBy), 0);
  }

  #report(rule: Rule, time: number, what: string, ...writes: (Write | undefined)[]): void {
    const named = writes.flatMap((write) => (write === undefined ? [] : describeWrite(write)));
    this.violations.push({ rule, time, what: `${what} ${named.join(', given ')}`.trim() });
  }
}

function byChannel<T extends { readonly channel: string }>(items: readonly T[]): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) groups.get(item.channel)?.push(item) ?? groups.set(item.channel, [item]);
  return groups;
}
