/**
 * Checks the recorded history of a run: no acknowledged message is lost, no message is repeated or invented, each publisher's
 * order is kept, readers agree, gaps are justified, positions grow, and there are as many copies as reported. The events of one
 * client must be in order. The files of several processes may be read one after the other, unless they have `hold` events: to
 * count copies, all events must be sorted by time.
 */
import { Holders } from './copies.js';
import type { HistoryEvent } from './history.js';
import { judgeListings, type Listing } from './listings.js';
import { describe, type Message, Messages, mayBeNewer } from './messages.js';
import { covers, ReaderHistory, type ReportedGap } from './reader.js';
import { HistoryVerdict } from './verdict.js';

export interface CheckOptions {
  /** Limits of retention; undefined if it removes nothing in this run. If this is `{}`, only `evict` events justify a gap. */
  readonly retention?: { readonly messages?: number; readonly ageMs?: number };
  /** Gaps with these reasons are allowed: the history does not show their cause, such as the loss of too many nodes. */
  readonly excusedReasons?: readonly string[];
  /** The fewest copies that an acknowledged message may have, unless `due` in its `pub-ok` event says otherwise. */
  readonly requiredCopies?: number;
  /** A publish must have a result within this time, even if the result is `unknown`. */
  readonly answerWithinMs?: number;
}

export class HistoryChecker {
  readonly verdict = new HistoryVerdict();
  readonly #options: CheckOptions;
  readonly #channels = new Map<string, Messages>();
  readonly #readers = new Map<string, ReaderHistory>();
  readonly #holders = new Holders();
  readonly #listings: Listing[] = [];
  /** Entry, as `<log>.<number>` → the message in it, as a node or a reader reported. */
  readonly #messageOfEntry = new Map<string, Message>();
  /** Entry → the message in it according to a publisher's answer, which may be wrong: see `#assignAnsweredEntry`. */
  readonly #unconfirmedMessageOfEntry = new Map<string, Message>();
  /** Channel → log → the newest entry that retention removed. */
  readonly #evicted = new Map<string, Map<string, number>>();

  constructor(options: CheckOptions = {}) {
    this.#options = options;
  }

  on(event: HistoryEvent): void {
    switch (event.kind) {
      case 'pub-invoke':
        return this.#onInvoke(event);
      case 'pub-ok':
        return this.#onOk(event);
      case 'pub-unknown':
        this.verdict.counts.unknown++;
        this.#message(event).outcome = 'unknown';
        return this.#onAnswered(event);
      case 'pub-fail':
        this.verdict.counts.refused++;
        this.#message(event).outcome = 'fail';
        return;
      case 'sub':
        return this.#reader(event).onSubscribe(event.after, event.withoutLibrary === true, event.t);
      case 'subscribed':
        return this.#reader(event).onSubscribed(event.t);
      case 'callback':
        return this.#onCallback(event);
      case 'gap':
        this.verdict.counts.gaps++;
        return this.#reader(event).onGap(event.t, event.reason, event.position);
      case 'leave':
        this.#reader(event).isReading = false;
        return;
      case 'stored':
        return this.#assignEntry(event.at, event.ch, this.#message(event));
      case 'hold':
        return this.#holders.onHold(event.node, event.generation, event.lid, event.s);
      case 'gone':
        return this.#holders.onGone(event.node, event.generation);
      case 'evict':
        return this.#onEvict(event.ch, event.lid, event.s);
      case 'deletion':
        return this.#messages(event.ch).onDeletion({ ...event, answeredAt: event.t });
      case 'listed':
        this.#listings.push(event);
        return;
      case 'recv':
      case 'adv':
      case 'state':
      case 'node':
      case 'fault':
      case 'calm':
        return;
      default:
        event satisfies never;
    }
  }

  /** Checks what needs the whole history. Call this once, after all events. */
  finish(): HistoryVerdict {
    for (const messages of this.#channels.values()) {
      for (const message of messages.all) {
        // only `unordered` messages have ids from the application, which nodes forget once retention has removed an entry
        if (message.unordered && message.entries.length > 1) message.mayComeAgain = this.#isEvicted(messages, message);
      }
    }
    const readersOf = new Map<string, ReaderHistory[]>();
    for (const reader of this.#readers.values()) {
      for (const message of reader.repeats) {
        if (message.mayComeAgain) this.verdict.counts.repeatsWithoutLibrary++;
        else
          this.verdict.report('repeated-in-place', `${reader.client} got ${describe(reader.channel, message)} again`);
      }
      readersOf.set(reader.channel, [...(readersOf.get(reader.channel) ?? []), reader]);
      this.#judgeOrder(reader);
      for (const gap of reader.gaps) this.#judgeGap(reader, gap);
    }
    this.verdict.counts.readers = this.#readers.size;
    for (const messages of this.#channels.values()) {
      const readers = (readersOf.get(messages.channel) ?? []).filter((reader) => reader.isReading);
      for (const message of messages.all) this.#judgeMessage(messages, message, readers);
      const listings = this.#listings.filter(({ ch }) => ch === messages.channel);
      judgeListings(messages, listings, this.verdict);
    }
    return this.verdict;
  }

  #messages(channel: string): Messages {
    let messages = this.#channels.get(channel);
    if (messages === undefined) {
      messages = new Messages(channel);
      this.#channels.set(channel, messages);
    }
    return messages;
  }

  #message({ ch, p, n }: { readonly ch: string; readonly p: string; readonly n: number }): Message {
    return this.#messages(ch).get(p, n);
  }

  #reader({ client, ch }: { readonly client: string; readonly ch: string }): ReaderHistory {
    const key = `${client}\n${ch}`;
    let reader = this.#readers.get(key);
    if (reader === undefined) {
      reader = new ReaderHistory(client, ch);
      this.#readers.set(key, reader);
    }
    return reader;
  }

  #onInvoke(event: Extract<HistoryEvent, { kind: 'pub-invoke' }>): void {
    this.verdict.counts.published++;
    const message = this.#message(event);
    if (message.hash !== undefined && message.hash !== event.hash)
      this.verdict.report('altered', `readers got ${describe(event.ch, message)} with other data than was published`);
    message.hash = event.hash;
    message.invokedAt = event.t;
    message.unordered = event.unordered === true;
  }

  #onOk(event: Extract<HistoryEvent, { kind: 'pub-ok' }>): void {
    const { counts } = this.verdict;
    counts.acknowledged++;
    counts.copiesMin = Math.min(counts.copiesMin, event.copies);
    this.#onAnswered(event);
    const message = this.#message(event);
    message.outcome = 'ok';
    message.acknowledgedAt = Math.min(message.acknowledgedAt, event.t);
    if (event.at !== undefined) this.#assignAnsweredEntry(event.at, event.ch, message);
    const name = describe(event.ch, message);
    const required = event.due ?? this.#options.requiredCopies ?? 1;
    if (event.copies < required)
      this.verdict.report('short-copies', `${name} has ${event.copies} copies, but must have ${required}`);
    const held = event.at === undefined ? undefined : this.#holders.copiesOf(event.at);
    if (held !== undefined && held < event.copies)
      this.verdict.report('short-copies', `${name} has ${held} copies, but its publisher was told ${event.copies}`);
  }

  #onAnswered(event: Extract<HistoryEvent, { kind: 'pub-ok' | 'pub-unknown' }>): void {
    const message = this.#message(event);
    const tookMs = event.t - message.invokedAt;
    if (tookMs > (this.#options.answerWithinMs ?? Number.POSITIVE_INFINITY))
      this.verdict.report('late-answer', `${describe(event.ch, message)} took ${(tookMs / 1_000).toFixed(1)} s`);
  }

  #onCallback(event: Extract<HistoryEvent, { kind: 'callback' }>): void {
    this.verdict.counts.delivered++;
    const message = this.#message(event);
    message.callbacks++;
    if (message.hash === undefined) message.hash = event.hash;
    else if (message.hash !== event.hash)
      this.verdict.report(
        'altered',
        `${event.client} got ${describe(event.ch, message)} with other data than was published`,
      );
    if (event.at !== undefined) this.#assignEntry(event.at, event.ch, message);
    const reader = this.#reader(event);
    const repeatsBefore = reader.repeats.length;
    reader.onMessage(message, event.at, this.verdict);
    // without the client library, a reader may get a message again if one of its entries is gone by then (docs/protocol.md)
    if (reader.repeats.length > repeatsBefore && this.#isEvicted(this.#messages(event.ch), message)) {
      reader.repeats.pop();
      this.verdict.counts.repeatsWithoutLibrary++;
    }
  }

  /**
   * If a publisher retries after retention has removed its message, the answer has the position up to which the channel was
   * trimmed, which may belong to another message. So an entry from an answer only counts until a node or a reader reports
   * which message is in it.
   */
  #assignAnsweredEntry(entry: string, channel: string, message: Message): void {
    if (this.#options.retention === undefined) return this.#assignEntry(entry, channel, message);
    const earlier = this.#messageOfEntry.get(entry) ?? this.#unconfirmedMessageOfEntry.get(entry);
    if (earlier !== undefined && earlier !== message) message.wasRemovedBeforeAnswer = true;
    if (earlier !== undefined) return;
    this.#unconfirmedMessageOfEntry.set(entry, message);
    message.entries.push(entry);
  }

  #assignEntry(entry: string, channel: string, message: Message): void {
    const confirmed = this.#messageOfEntry.get(entry);
    if (confirmed === undefined) {
      this.#messageOfEntry.set(entry, message);
      const unconfirmed = this.#unconfirmedMessageOfEntry.get(entry);
      if (unconfirmed === message) return;
      if (unconfirmed !== undefined) {
        unconfirmed.entries = unconfirmed.entries.filter((e) => e !== entry);
        unconfirmed.wasRemovedBeforeAnswer = true;
      }
      message.entries.push(entry);
    } else if (confirmed !== message) {
      const both = `${describe(channel, message)} and ${confirmed.publisher} ${confirmed.number}`;
      this.verdict.report('entry-clash', `${entry} is ${both}`);
    }
  }

  #onEvict(channel: string, log: string, upTo: number): void {
    let logs = this.#evicted.get(channel);
    if (logs === undefined) {
      logs = new Map();
      this.#evicted.set(channel, logs);
    }
    logs.set(log, Math.max(upTo, logs.get(log) ?? 0));
  }

  #judgeMessage(messages: Messages, message: Message, readers: readonly ReaderHistory[]): void {
    const isPublished = message.invokedAt !== Number.NEGATIVE_INFINITY;
    const name = describe(messages.channel, message);
    if (message.callbacks > 0 && !isPublished) this.verdict.report('invented', name);
    if (message.callbacks > 0 && message.outcome === 'fail') this.verdict.report('refused-delivered', name);
    if (isPublished && message.outcome === 'pending') this.verdict.report('unanswered', name);
    if (message.outcome !== 'ok' && message.callbacks === 0) return;
    for (const reader of readers) {
      if (message.invokedAt <= reader.readsSince || reader.has(message) || messages.mayBeDeleted(message)) continue;
      if (reader.hasGapOver(message)) this.verdict.counts.gapped++;
      else this.verdict.report(message.outcome === 'ok' ? 'lost' : 'disagreed', `${reader.client} misses ${name}`);
    }
  }

  #judgeOrder(reader: ReaderHistory): void {
    const messages = this.#messages(reader.channel);
    for (const { message, highest, eventNumber } of reader.late) {
      if (message.unordered || messages.hasFailureBetween(message.publisher, message.number, highest)) continue;
      if (reader.isLateFromOtherLog(message, eventNumber)) {
        this.verdict.counts.lateWithoutLibrary++;
        continue;
      }
      const name = describe(reader.channel, message);
      this.verdict.report('out-of-order', `${reader.client} got ${name} after ${highest}`);
    }
    for (const { publisher, from, to, eventNumber } of reader.skips) {
      for (let number = from; number <= to; number++) {
        const message = messages.find(publisher, number);
        if (message === undefined || message.unordered || reader.has(message)) continue;
        if ((message.outcome !== 'ok' && message.callbacks === 0) || messages.mayBeDeleted(message)) continue;
        // a skip from message 1 on may include some that the reader need not get
        if (reader.after === 'start' && message.invokedAt <= reader.readsSince) continue;
        // after a publish with an unknown result the order is not guaranteed, so its gap may come even after later messages
        const before = message.outcome === 'ok' ? eventNumber : undefined;
        if (!reader.hasGapOver(message, before))
          this.verdict.report('skipped', `${reader.client} went past ${describe(reader.channel, message)}`);
      }
    }
  }

  #judgeGap(reader: ReaderHistory, gap: ReportedGap): void {
    if (this.#options.excusedReasons?.includes(gap.reason)) return;
    const messages = this.#messages(reader.channel);
    let missed = 0;
    for (const message of messages.all) {
      if (message.invokedAt <= reader.readsSince || message.invokedAt > gap.at) continue;
      // a gap without a position covers all earlier messages, but the reader may still get some of them later
      const isReceived = gap.position === undefined ? reader.has(message) : reader.hadBefore(message, gap);
      if (isReceived || !covers(gap, message)) continue;
      missed++;
      if (gap.reason === 'reset' ? messages.mayBeDeleted(message) : this.#mayBeRemoved(messages, message, gap)) return;
    }
    if (missed === 0 && this.#options.retention !== undefined) this.verdict.counts.spuriousGaps++;
    else {
      const what = `${reader.client} got a gap (${gap.reason}) in ${reader.channel} over ${missed} messages`;
      this.verdict.report('unjustified-gap', `${what}, but retention removed none`);
    }
  }

  /** Whether an `evict` event says that retention removed one of the message's entries. */
  #isEvicted(messages: Messages, message: Message): boolean {
    const evicted = this.#evicted.get(messages.channel);
    return message.entries.some((entry) => {
      const dot = entry.indexOf('.');
      return (evicted?.get(entry.slice(0, dot)) ?? 0) >= Number.parseInt(entry.slice(dot + 1), 36);
    });
  }

  /** Whether retention may have removed the message before the reader got this gap. */
  #mayBeRemoved(messages: Messages, message: Message, gap: ReportedGap): boolean {
    if (this.#isEvicted(messages, message)) return true;
    const { retention } = this.#options;
    if (retention?.ageMs !== undefined && gap.at - message.invokedAt >= retention.ageMs) return true;
    if (retention?.messages === undefined) return false;
    const newer = messages.all.filter((m) => m.invokedAt <= gap.at && mayBeNewer(m, message));
    return newer.length >= retention.messages * NEWER_SHARE_MIN;
  }
}

/**
 * Retention may only remove a message once this share of `retention.messages` was published after it. It is below 1, because
 * messages published at about the same time may be stored in any order.
 */
const NEWER_SHARE_MIN = 0.9;
