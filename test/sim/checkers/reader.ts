/** What one client read in one channel: its messages, their order, and its gaps. */
import type { LogId } from '../../../lib/wire/ids.js';
import { type Position, parsePosition, readUpTo } from '../../../lib/wire/position/position.js';
import { describe, type Message } from './messages.js';
import type { HistoryVerdict } from './verdict.js';

export interface ReportedGap {
  readonly at: number;
  /** Number of the gap among the reader's events. */
  readonly eventNumber: number;
  readonly reason: string;
  /** Where the gap ends; undefined if the history does not say that. Then the gap covers everything published before it. */
  readonly position: Position | undefined;
}

/** Messages `from` to `to` of a publisher. The reader lacked them when its event `eventNumber` brought the next one. */
interface Skip {
  readonly publisher: string;
  readonly from: number;
  readonly to: number;
  readonly eventNumber: number;
}

export class ReaderHistory {
  readonly client: string;
  readonly channel: string;
  /** Without the client library, a client only remembers positions, so it cannot recognise the same message in two logs. */
  isWithoutLibrary = false;
  /** The reader must get messages published after this time; infinity until it is subscribed. */
  readsSince = Number.POSITIVE_INFINITY;
  /** Where its newest subscription began to read. */
  after: 'now' | 'start' | 'position' = 'now';
  isReading = true;
  readonly gaps: ReportedGap[] = [];
  /** Messages that a client without the library got twice over one connection, from two logs. */
  readonly repeats: Message[] = [];
  readonly skips: Skip[] = [];
  /** Messages that came after a later one of the same publisher. `highest`: the publisher's highest number before that. */
  readonly late: { readonly message: Message; readonly highest: number; readonly eventNumber: number }[] = [];
  #eventCount = 0;
  /** Number of the event that began the current connection. */
  #connectionEvent = 0;
  /** By message index: the number of its callback among the reader's events, or 0 if there was none. */
  #callbackEvents = new Uint32Array(64);
  /** Publisher → the highest number that the reader got. */
  readonly #highestNumbers = new Map<string, number>();
  /** Log → number of the newest entry that the reader got. */
  readonly #newestEntries = new Map<string, number>();

  constructor(client: string, channel: string) {
    this.client = client;
    this.channel = channel;
  }

  has(message: Message): boolean {
    return message.index < this.#callbackEvents.length && this.#callbackEvents[message.index]! > 0;
  }

  hadBefore(message: Message, gap: ReportedGap): boolean {
    return this.has(message) && this.#callbackEvents[message.index]! < gap.eventNumber;
  }

  onSubscribe(after: 'now' | 'start' | 'position', withoutLibrary: boolean, t: number): void {
    this.isWithoutLibrary = withoutLibrary;
    this.#connectionEvent = ++this.#eventCount;
    this.after = after;
    this.isReading = true;
    if (after === 'start' && this.readsSince === Number.POSITIVE_INFINITY) this.readsSince = Number.NEGATIVE_INFINITY;
    // Its position is from before the recorded history, so it must get at least everything from now on.
    if (after === 'position' && this.readsSince === Number.POSITIVE_INFINITY) this.readsSince = t;
  }

  onSubscribed(t: number): void {
    this.readsSince = Math.min(this.readsSince, t);
  }

  onGap(t: number, reason: string, position: string | undefined): void {
    this.gaps.push({
      at: t,
      eventNumber: ++this.#eventCount,
      reason,
      position: position === undefined ? undefined : parsePosition(position),
    });
  }

  onMessage(message: Message, entry: string | undefined, verdict: HistoryVerdict): void {
    const eventNumber = ++this.#eventCount;
    if (this.has(message)) {
      // without the library, a client may get a message again from another log, but never the same entry
      if (this.isWithoutLibrary && entry !== undefined && !this.#isPast(entry)) {
        this.#advance(entry);
        if (this.#callbackEvents[message.index]! < this.#connectionEvent) verdict.counts.repeatsWithoutLibrary++;
        else this.repeats.push(message);
      } else verdict.report('repeated', `${this.client} got ${describe(this.channel, message)} again`);
      return;
    }
    this.#setReceived(message.index, eventNumber);
    this.#checkOrder(message, eventNumber);
    if (entry !== undefined) this.#checkEntry(message, entry, verdict);
  }

  /** Whether a gap covers this message. `before`: only gaps before the reader's event with this number count. */
  hasGapOver(message: Message, before = Number.POSITIVE_INFINITY): boolean {
    return this.gaps.some((gap) => gap.eventNumber < before && covers(gap, message));
  }

  /**
   * Whether this message may be late because a gap covered one of its entries, and then a node that does not know that entry sent
   * the message from another log. This only happens to clients without the library.
   */
  isLateFromOtherLog(message: Message, eventNumber: number): boolean {
    return this.isWithoutLibrary && message.entries.length > 1 && this.hasGapOver(message, eventNumber);
  }

  #setReceived(index: number, eventNumber: number): void {
    if (index >= this.#callbackEvents.length) {
      const grown = new Uint32Array(Math.max(index + 1, this.#callbackEvents.length * 2));
      grown.set(this.#callbackEvents);
      this.#callbackEvents = grown;
    }
    this.#callbackEvents[index] = eventNumber;
  }

  #checkOrder(message: Message, eventNumber: number): void {
    const { publisher, number } = message;
    const highest = this.#highestNumbers.get(publisher);
    if (highest !== undefined && number < highest) {
      // Judged at the end, because only the publish event, which may come later, says whether the order is guaranteed.
      this.late.push({ message, highest, eventNumber });
      return;
    }
    const from = highest === undefined ? (this.after === 'start' ? 1 : number) : highest + 1;
    if (from < number) this.skips.push({ publisher, from, to: number - 1, eventNumber });
    this.#highestNumbers.set(publisher, number);
  }

  #checkEntry(message: Message, entry: string, verdict: HistoryVerdict): void {
    if (this.#isPast(entry)) {
      const what = `${describe(this.channel, message)} at ${entry}, which is not after its last entry of this log`;
      verdict.report('position-back', `${this.client} got ${what}`);
    } else this.#advance(entry);
  }

  /** Whether the reader already has this entry or a later one of the same log. */
  #isPast(entry: string): boolean {
    const { log, number } = partsOf(entry);
    return number <= (this.#newestEntries.get(log) ?? 0);
  }

  #advance(entry: string): void {
    const { log, number } = partsOf(entry);
    this.#newestEntries.set(log, number);
  }
}

function partsOf(entry: string): { readonly log: LogId; readonly number: number } {
  const dot = entry.indexOf('.');
  return { log: entry.slice(0, dot) as LogId, number: Number.parseInt(entry.slice(dot + 1), 36) };
}

export function covers(gap: ReportedGap, message: Message): boolean {
  const isEntryUnknown = message.wasRemovedBeforeAnswer === true && message.entries.length === 0;
  if (gap.position === undefined || isEntryUnknown) return message.invokedAt <= gap.at;
  return message.entries.some((entry) => {
    const { log, number } = partsOf(entry);
    return readUpTo(gap.position!, log) >= number;
  });
}
