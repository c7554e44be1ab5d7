/** On the reader's node: asks all owners which values the keys of a pattern have. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { copyOf, shownFieldsOf } from '../../../wire/entry/entry.js';
import { lengthOf } from '../../../wire/entry/entry-head.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import type { HistoryResult } from '../../delivery/history/history-answer.js';
import type { HistoryQueries } from '../../delivery/history/history-queries.js';
import type { ResultCallback } from '../../runtime/result.js';
import { COST } from '../../runtime/slices.js';
import { gather, mapResult, type PatternRequests, type RequestParts } from './requests.js';

/** The states of this many channels are read at a time. */
const CHANNELS_AT_ONCE = 16;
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

interface UnfinishedPage {
  readonly entries: Entry[];
  bytes: number;
  /** The channels that are left, each with the position from which it is read; `state` is the beginning. */
  readonly left: (readonly [channel: string, after: string])[];
  readonly toSlot: number;
}

export class PatternQuestions {
  readonly #parts: QuestionParts;
  readonly #requests: PatternRequests;

  constructor(parts: QuestionParts, requests: PatternRequests) {
    this.#parts = parts;
    this.#requests = requests;
  }

  /** The next channels that have keys, by slot and name. They are all in the slots from `fromSlot` and before `toSlot`. */
  list(choice: ChannelChoice, fromSlot: number, answer: ResultCallback<{ names: string[]; toSlot: number }>): void {
    const slotOf = (name: string): number => this.#parts.placement.slotOf(name);
    this.#requests.askOwners(
      (iteration) => ({ type: 'pattern-list', iteration, choice, fromSlot }) as const,
      mapResult(answer, (lists) => {
        const toSlot = Math.max(fromSlot + 1, Math.min(...lists.map((list) => list.toSlot)));
        const names = lists.flatMap((list) => list.names).filter((name) => slotOf(name) < toSlot);
        return { names: names.sort((a, b) => slotOf(a) - slotOf(b) || (a < b ? -1 : 1)), toSlot };
      }),
    );
  }

  /** A page of the keys of all chosen channels. `cursor` is '' for the first. @throws HalodError `bad-position` */
  state(choice: ChannelChoice, cursor: string, answer: ResultCallback<PatternStatePage>): void {
    const [, slot, afterInFirst = 'state', firstChannel = ''] = CURSOR.exec(cursor || '0') ?? [];
    if (slot === undefined)
      throw new HalodError('bad-position', 'this is not a cursor from a page of the state of a pattern');
    this.list(choice, Number(slot), (result) => {
      if (!result.ok) return answer(result);
      const { names, toSlot } = result.value;
      const isLeft = (name: string): boolean =>
        name >= firstChannel || this.#parts.placement.slotOf(name) > Number(slot);
      const left = names.filter(isLeft).map((name) => [name, name === firstChannel ? afterInFirst : 'state'] as const);
      this.#collect({ entries: [], bytes: 0, left, toSlot }, answer);
    });
  }

  #collect(page: UnfinishedPage, answer: ResultCallback<PatternStatePage>): void {
    const { queries, slices, placement, options } = this.#parts;
    const { entries, left, toSlot } = page;
    if (left.length === 0 || page.bytes >= LIMITS.statePageBytes) {
      const [channel, after] = left[0] ?? [];
      const nextSlotCursor = toSlot < options.table.slots ? String(toSlot) : undefined;
      const next = channel === undefined ? nextSlotCursor : `${placement.slotOf(channel)} ${after} ${channel}`;
      return answer({ ok: true, value: { entries, next } });
    }
    const batch = left.slice(0, CHANNELS_AT_ONCE);
    const callbackFor = gather<HistoryResult>(batch.length, (states) => {
      if (!states.ok) return answer(states);
      addStates(page, states.value);
      slices.add(this.#collectNext(page, answer));
    });
    for (const [i, [channel, after]] of batch.entries())
      queries.history(channel, after, LIMITS.statePageKeys, callbackFor(i), slices.now);
  }

  *#collectNext(page: UnfinishedPage, answer: ResultCallback<PatternStatePage>): Generator<number, void> {
    this.#collect(page, answer);
    yield CHANNELS_AT_ONCE * COST.send;
  }
}

/** Adds `states`, which belong to the first channels of `page.left`, until the page is full or a channel has further keys. */
function addStates(page: UnfinishedPage, states: readonly HistoryResult[]): void {
  for (const { entries, hasMore } of states) {
    if (page.bytes >= LIMITS.statePageBytes) return;
    for (const entry of entries) {
      page.entries.push(copyOf(entry));
      page.bytes += lengthOf(entry);
    }
    const [channel] = page.left.shift()!;
    if (hasMore) return void page.left.unshift([channel, `state-${shownFieldsOf(entries.at(-1)!)!.version}`]);
  }
}
