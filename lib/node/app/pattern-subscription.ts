/** What `node.subscribe({ match })` returns: a subscription to all channels that match a pattern. */

import { EventEmitter } from 'node:events';
import { setImmediate as nextTask } from 'node:timers/promises';
import type { HalodError } from '../../base/errors.js';
import { APP_GRANTS } from '../../core/delivery/grants.js';
import { historyAnswer } from '../../core/delivery/history/history-answer.js';
import { PatternReader } from '../../reader/pattern-reader.js';
import { wireMessageOf } from '../../wire/client/codec-json.js';
import type { PageAnswer, PageQuestion } from '../../wire/client/pattern-pages.js';
import type { Entry } from '../../wire/entry/entry.js';
import type { WireMessage } from '../../wire/messages.js';
import type { PatternEvents, PatternOptions, PatternState } from '../../wire/queries.js';
import { readHistory } from '../process/core-queries.js';
import { type PatternContext, PendingReads, readPageOrState, UNSERVED } from '../services/patterns/pages.js';
import { BudgetedQueue, type ReaderBudget, Weight } from './reader-budget.js';
import { emitIsolated } from './subscription.js';

/** The pause between the pages of a busy pattern. */
const PACE_MS = 2;
/** About the memory of parsed data for each character of its JSON, if it has many small objects. */
const PARSED_BYTES_PER_CHARACTER = 6;
/** A page with more data is parsed in a task of its own. So the budget counts it before the next reader parses its page. */
const SMALL_PAGE_BYTES = 16 * 1024;

interface PatternSubscriptionContext extends PatternContext {
  readonly readerBudget: ReaderBudget;
}

type Events<T, Value> = { [Name in keyof PatternEvents<T, Value>]: [event: PatternEvents<T, Value>[Name]] } & {
  /** The node cannot serve the pattern for now. The subscription stays open, and continues where it was once the fault is over. */
  unavailable: [error: HalodError];
};

/**
 * A node's subscription to all channels that match a pattern. It emits the `PatternEvents`. It also emits `unavailable`
 * if the node cannot serve the pattern for now, and continues once the fault is over.
 *
 * `T` is the type of the messages' data, and `Value` is the type of the keys' values. Neither is checked at run time.
 */
export class AppPatternSubscription<T = unknown, Value = unknown>
  extends EventEmitter<Events<T, Value>>
  implements AsyncIterable<WireMessage<T>>
{
  /** The pattern. */
  readonly match: string;
  /**
   * The values of each channel's keys, if you subscribed with `state: true`. It is always the same map, and may be
   * ahead of the messages.
   */
  readonly state: PatternState<Value> = new Map();
  /** The position after the last message that your code has received, or `undefined` until the event `subscribed`. */
  position: string | undefined;
  /** Whether the subscription has ended. */
  closed = false;
  readonly #reader: PatternReader;
  readonly #pendingReads = new PendingReads();
  /** By message. The app gets these objects, so they cannot hold their weights themselves. */
  readonly #weights = new WeakMap<object, Weight>();
  readonly #queue = new BudgetedQueue({
    queued: () => this.#reader.unread.values().map((item) => this.#weights.get(item)),
    shed: (count) => this.#reader.pauseAfter(count),
  });
  #budget: ReaderBudget | undefined;
  #isUnserved = false;

  constructor(match: string, options: PatternOptions, whenServing: () => Promise<PatternSubscriptionContext>) {
    super();
    this.match = match;
    this.#reader = new PatternReader(this, {
      ask: async (request) => this.#ask(request, await whenServing()),
      emit: (event, value) => emitIsolated(this, event, value),
      hasListener: (event) => this.listenerCount(event) > 0,
      paceMs: (isBusy) => (isBusy ? PACE_MS : 0),
      isForApplication: () => {
        this.#budget?.onActive(this.#queue);
        return true;
      },
      onAppended: () => this.#budget?.enforce(this.#queue),
    });
    (this as EventEmitter).on('newListener', () => this.#reader.wake());
    this.#reader.start(options);
  }

  /** Ends the subscription. */
  close(): void {
    this.#reader.end();
    this.#pendingReads.close();
  }

  /**
   * Lets you read the messages with `for await`, until the subscription is closed. A later loop continues where the
   * previous one stopped.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<WireMessage<T>> {
    return this.#reader[Symbol.asyncIterator]() as AsyncIterableIterator<WireMessage<T>>;
  }

  async #ask(
    { channel, match, after = 'now', wait = 0 }: PageQuestion,
    context: PatternSubscriptionContext,
  ): Promise<PageAnswer> {
    // without `match`, the question is for a page of one channel's state, to which the limit of 1 does not apply
    if (match === undefined) return historyAnswer(await readHistory(context, channel, after, 1), wireMessageOf);
    const client = { user: '', grants: APP_GRANTS, firstConnectedAt: Date.now() };
    const reading = { context, client, match, pendingReads: this.#pendingReads };
    const page = await readPageOrState(reading, after, wait * 1_000).catch((error: HalodError) => {
      if (UNSERVED.has(error.code) && !this.#isUnserved) emitIsolated(this, 'unavailable', error);
      this.#isUnserved = UNSERVED.has(error.code);
      throw error;
    });
    this.#isUnserved = false;
    const budget = context.readerBudget;
    this.#budget = budget;
    if (page.messages.reduce((sum, { entry }) => sum + bytesOf(entry), 0) > SMALL_PAGE_BYTES) await nextTask();
    if (this.#reader.unread.length === 0) budget.onActive(this.#queue);
    const messages = page.messages.map(({ entry, position }) => {
      const message = { ...wireMessageOf(entry), position };
      const weight = new Weight(bytesOf(entry));
      this.#weights.set(message, weight);
      budget.add(this.#queue, weight);
      return message;
    });
    return { ...page, messages };
  }
}

function bytesOf({ data }: Entry): number {
  return typeof data === 'string' ? PARSED_BYTES_PER_CHARACTER * data.length : data.length;
}
