/** All messages of one channel in a run, and what the events of the history say about each. */

/** `unknown`: the publisher does not know whether the message is stored. `fail`: the message was refused permanently. */
export type PublishStatus = 'pending' | 'ok' | 'unknown' | 'fail';

export interface Message {
  /** Index in `Messages.all`. */
  readonly index: number;
  readonly publisher: string;
  /** Its number among the messages of this publisher to this channel, from 1. */
  readonly number: number;
  /** Hash of its data; undefined until an event gives it. */
  hash: string | undefined;
  /** Its publisher does not guarantee the order of its messages. */
  unordered: boolean;
  /** When its publisher sent it; −∞ if the history has no such event. */
  invokedAt: number;
  /** When its publisher got the acknowledgement; infinity without one. */
  acknowledgedAt: number;
  outcome: PublishStatus;
  /** Its entries, as `<log>.<number>`. There are several if two owners stored the message because of a retry. */
  entries: string[];
  /** How many times readers got it. */
  callbacks: number;
  /** Retention removed the message before the publisher got its answer, so that answer named another message's entry. */
  wasRemovedBeforeAnswer?: boolean;
  /**
   * Two owners stored it with an id that the application chose, and retention removed one of its entries. Nodes only remember
   * an id while its message is kept, so the message may be delivered again from the other entry.
   */
  mayComeAgain?: boolean;
}

/** A deletion of the channel's whole history. */
export interface HistoryDeletion {
  readonly askedAt: number;
  readonly answeredAt: number;
  /** If false, it is unknown whether the history was deleted. */
  readonly isDone: boolean;
}

/**
 * If a message was acknowledged this long before another one was published, it must come first in history, whichever nodes
 * received the two. Nodes order messages by their clocks, which differ by up to 100 ms in a simulated run. Where a clock is wrong
 * by hours, the run has no partitions, so its node knows all earlier messages and orders new ones after them.
 */
export const CLOCK_TOLERANCE_MS = 120;

export class Messages {
  readonly channel: string;
  readonly all: Message[] = [];
  readonly #deletions: HistoryDeletion[] = [];
  readonly #byPublisher = new Map<string, Map<number, Message>>();

  constructor(channel: string) {
    this.channel = channel;
  }

  onDeletion(deletion: HistoryDeletion): void {
    this.#deletions.push(deletion);
  }

  /** Whether any deletion may have included the message, so that readers and listings may lack it. */
  mayBeDeleted(message: Message): boolean {
    return this.#deletions.some(({ answeredAt }) => message.invokedAt <= answeredAt);
  }

  /** Whether the message was certainly deleted before a query at `queriedAt`, so that the answer must not list it. */
  wasDeletedBefore(message: Message, queriedAt: number): boolean {
    return this.#deletions.some(
      (deletion) =>
        deletion.isDone &&
        message.acknowledgedAt + CLOCK_TOLERANCE_MS <= deletion.askedAt &&
        deletion.answeredAt <= queriedAt,
    );
  }

  /** Returns the message, and adds it if this is its first event. */
  get(publisher: string, number: number): Message {
    let ofPublisher = this.#byPublisher.get(publisher);
    if (ofPublisher === undefined) {
      ofPublisher = new Map();
      this.#byPublisher.set(publisher, ofPublisher);
    }
    let message = ofPublisher.get(number);
    if (message === undefined) {
      message = {
        index: this.all.length,
        publisher,
        number,
        hash: undefined,
        unordered: false,
        invokedAt: Number.NEGATIVE_INFINITY,
        acknowledgedAt: Number.POSITIVE_INFINITY,
        outcome: 'pending',
        entries: [],
        callbacks: 0,
      };
      ofPublisher.set(number, message);
      this.all.push(message);
    }
    return message;
  }

  find(publisher: string, number: number): Message | undefined {
    return this.#byPublisher.get(publisher)?.get(number);
  }

  /**
   * Whether any of the messages `from` to `to` was refused or has an unknown result. The client library then starts a new
   * publisher session, and the order between earlier and later messages is not guaranteed.
   */
  hasFailureBetween(publisher: string, from: number, to: number): boolean {
    for (let number = from; number <= to; number++) {
      const outcome = this.find(publisher, number)?.outcome;
      if (outcome === 'unknown' || outcome === 'fail') return true;
    }
    return false;
  }
}

export function describe(channel: string, message: Message): string {
  return `${message.publisher} ${message.number} in ${channel}`;
}

/**
 * Whether an owner may have stored `message` after `other`. A message that was in flight during a partition is stored when the
 * network heals, after messages that the other side accepted meanwhile. So a message may be newer than any that was published
 * before its acknowledgement, unless a log that has both shows the opposite. Without a partition this is too lenient, but then
 * few messages are in flight.
 */
export function mayBeNewer(message: Message, other: Message): boolean {
  if (message === other) return false;
  if (message.invokedAt > other.invokedAt || isAfterInLog(message, other)) return true;
  return message.acknowledgedAt > other.invokedAt && !isAfterInLog(other, message);
}

/** Whether `message` comes after `other` in a log that has both. */
function isAfterInLog(message: Message, other: Message): boolean {
  return other.entries.some((entry) => {
    const dot = entry.indexOf('.');
    const number = Number.parseInt(entry.slice(dot + 1), 36);
    return message.entries.some(
      (e) => e.startsWith(entry.slice(0, dot + 1)) && Number.parseInt(e.slice(dot + 1), 36) > number,
    );
  });
}
