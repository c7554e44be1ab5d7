/** On the reader's node: asks all owners which values the keys of a pattern have. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { shownFieldsOf } from '../../../wire/entry/entry.js';
import { entryItem, type PatternItem } from '../../../wire/peer/pattern-items.js';
import type { ChannelChoice, PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { HistoryResult } from '../../delivery/history/history-answer.js';
import type { HistoryQueries } from '../../delivery/history/history-queries.js';
import type { FailedResult, ResultCallback } from '../../runtime/result.js';
import { COST, type Work } from '../../runtime/slices.js';
import { entryOf } from './items.js';
import { gather, NO_ANSWER, type PatternRequests, type RequestParts } from './requests.js';

/** Of the channels whose owner has not sent their state, this many are read at a time. */
const CHANNELS_AT_ONCE = 16;
/** Further pages wait, because each holds the answers of some owners while it waits for the others. */
const PAGES_AT_ONCE = 8;
/** `<slot>`, or `<slot> <position in the channel's state> <channel>`. */
const CURSOR = /^(\d{1,6})(?: (state(?:-[\x21-\x7e]{19})?) (.+))?$/s;

export interface PatternStatePage {
  /** Values and removals, as in the state of one channel. */
  readonly entries: readonly Entry[];
  /** The cursor of the next page; undefined after the last. */
  readonly next?: string | undefined;
}

export interface QuestionParts extends RequestParts {
  readonly queries: HistoryQueries;
}

type List = PatternMessageOf<'pattern-names'>;

/** A channel of which the page needs the keys. */
interface Unread {
  readonly channel: string;
  readonly slot: number;
  /** The position from which it is read; `state` is the beginning. */
  readonly after: string;
  /** Its values from there on, once they have arrived. */
  readonly values?: readonly PatternItem[] | undefined;
}

interface Page {
  readonly entries: Entry[];
  bytes: number;
  /** By slot and name, with the next one last. They are all in slots before `toSlot`. */
  readonly left: Unread[];
  readonly toSlot: number;
}

/** A page that is not begun yet. Readers can share it, since it will be read after each of them has asked. */
interface WaitingPage {
  readonly choice: ChannelChoice;
  readonly first: Unread;
  readonly answers: ResultCallback<PatternStatePage>[];
}

export class PatternQuestions {
  readonly #parts: QuestionParts;
  readonly #requests: PatternRequests;
  /** By choice and cursor, the oldest first. */
  readonly #waiting = new Map<string, WaitingPage>();
  #begunCount = 0;

  constructor(parts: QuestionParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#requests = requests;
  }

  /** A page of the keys of all chosen channels. `cursor` is '' for the first. @throws HalodError `bad-position` */
  state(choice: ChannelChoice, cursor: string, answer: ResultCallback<PatternStatePage>): void {
    const [, slot, after = 'state', channel = ''] = CURSOR.exec(cursor || '0') ?? [];
    if (slot === undefined)
      throw new HalodError('bad-position', 'this is not a cursor from a page of the state of a pattern');
    const key = JSON.stringify([choice, cursor]);
    const page = this.#waiting.get(key) ?? { choice, first: { channel, slot: Number(slot), after }, answers: [] };
    page.answers.push(answer);
    this.#waiting.set(key, page);
    this.#beginWaiting();
  }

  #beginWaiting(): void {
    for (const [key, page] of this.#waiting) {
      if (this.#begunCount === PAGES_AT_ONCE) return;
      this.#waiting.delete(key);
      this.#begunCount++;
      this.#ask(page, (result) => (result.ok ? this.#deliver(page, result.value) : this.#fail(page.answers, result)));
    }
  }

  /** The page counts as begun until its last reader has it. */
  #deliver({ answers }: WaitingPage, value: PatternStatePage): void {
    const { answerQueues, timers } = this.#parts;
    const { own } = answerQueues;
    const bytes = value.entries.reduce((sum, { data }) => sum + data.length, 0);
    const left = new Set(answers.keys());
    const deadline = timers.deadline(TIMEOUTS.queuedReadMs, () => {
      const unanswered = answers.filter((_, i) => left.delete(i));
      this.#fail(unanswered, { ok: false, error: NO_ANSWER });
    });
    for (const [i, answer] of answers.entries()) {
      const deliver = (): void => {
        if (!left.delete(i)) return;
        own.charge(bytes);
        answer({ ok: true, value });
        if (left.size > 0) return;
        deadline.cancel();
        this.#begunCount--;
        this.#beginWaiting();
      };
      own.run(deliver, deliver, 'ahead');
    }
  }

  /** Every page needs all owners, so during a fault the waiting ones would fail too, but only one after the other. */
  #fail(answers: WaitingPage['answers'], result: FailedResult): void {
    const others = result.error.retry ? [...this.#waiting.values()].flatMap((page) => page.answers) : [];
    if (result.error.retry) this.#waiting.clear();
    this.#begunCount--;
    for (const answer of [...answers, ...others]) answer(result);
    this.#beginWaiting();
  }

  #ask({ choice, first }: WaitingPage, answer: ResultCallback<PatternStatePage>): void {
    // the owners have about the same share of any range of slots, so their answers together fill about one page
    const bytes = (): number => Math.ceil(LIMITS.statePageBytes / this.#requests.owners().length);
    this.#requests.askOwners(
      (iteration) => ({ type: 'pattern-list', iteration, choice, fromSlot: first.slot, bytes: bytes() }) as const,
      (lists) => {
        if (lists.ok) this.#parts.slices.start(this.#begin(first, lists.value, answer));
        else answer(lists);
      },
    );
  }

  *#begin(first: Unread, lists: readonly List[], answer: ResultCallback<PatternStatePage>): Work {
    const toSlot = Math.max(first.slot + 1, Math.min(...lists.map((list) => list.toSlot)));
    const left: Unread[] = [];
    for (const { names, values = [] } of lists) {
      const states = Map.groupBy(values, ({ channel }) => channel);
      for (const channel of [...names, ...states.keys()]) {
        const slot = this.#parts.placement.slotOf(channel);
        const unread = { channel, slot, after: 'state', values: states.get(channel) };
        // the cursor may be within a channel
        const isBegun = channel === first.channel && first.after !== 'state';
        if (slot < toSlot && inOrder(first, unread) <= 0)
          left.push(isBegun ? { channel, slot, after: first.after } : unread);
      }
      yield (names.length + values.length) * COST.check;
    }
    yield* this.#fill({ entries: [], bytes: 0, left: left.sort((a, b) => inOrder(b, a)), toSlot }, answer);
  }

  /** Adds the states that the owners have sent. At a channel without one, it reads several such channels first. */
  *#fill(page: Page, answer: ResultCallback<PatternStatePage>): Generator<number, void> {
    const { entries, left, toSlot } = page;
    while (left.length > 0 && page.bytes < LIMITS.statePageBytes) {
      const { values } = left.at(-1)!;
      if (values === undefined) return yield this.#read(page, answer) * COST.send;
      left.pop();
      for (const item of values) {
        entries.push(entryOf(item)!);
        page.bytes += item.length;
      }
      yield values.length * COST.item;
    }
    const unread = left.at(-1);
    const nextSlotCursor = toSlot < this.#parts.options.table.slots ? String(toSlot) : undefined;
    const next = unread === undefined ? nextSlotCursor : `${unread.slot} ${unread.after} ${unread.channel}`;
    answer({ ok: true, value: { entries, next } });
  }

  /** Reads the next channels that have no `values`, and goes on filling the page. Returns how many it reads. */
  #read(page: Page, answer: ResultCallback<PatternStatePage>): number {
    const { queries, slices } = this.#parts;
    // the rest of a channel is read alone, or each of its pages would add the states of further channels to the memory
    const count = page.left.at(-1)!.after === 'state' ? CHANNELS_AT_ONCE : 1;
    const batch = page.left.filter(({ values }) => values === undefined).slice(-count);
    const callbackFor = gather<HistoryResult>(batch.length, (states) => {
      if (!states.ok) return answer(states);
      for (const [i, state] of states.value.entries()) onRead(page, batch[i]!, state);
      slices.add(this.#fill(page, answer));
    });
    for (const [i, { channel, after }] of batch.entries())
      queries.history(channel, after, LIMITS.statePageKeys, callbackFor(i), slices.now);
    return batch.length;
  }
}

function inOrder(a: Unread, b: Unread): number {
  return a.slot - b.slot || (a.channel < b.channel ? -1 : Number(a.channel > b.channel));
}

/** Gives the channel its values. If it has further keys, the rest of it follows as if it were the next channel. */
function onRead({ left }: Page, unread: Unread, { entries, hasMore }: HistoryResult): void {
  const values = entries.map((entry) => entryItem(0, unread.slot, unread.channel, entry));
  const rest = hasMore ? [{ ...unread, after: `state-${shownFieldsOf(entries.at(-1)!)!.version}` }] : [];
  left.splice(left.lastIndexOf(unread), 1, ...rest, { ...unread, values });
}
