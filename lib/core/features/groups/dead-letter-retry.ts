/**
 * Runs a group's dead letters again, by moving them to retry channels, which no other group or client can read. A
 * dead letter is deleted only once its copy is committed. The copy has the same id, so a repeated move is a duplicate.
 */
import { HalodError } from '../../../base/errors.js';
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { AppendResult, Entry, NewMessage } from '../../../wire/entry/entry.js';
import type { ChannelChoice } from '../../../wire/peer/patterns.js';
import { comparePlaces, parsePlace } from '../../../wire/position/pattern-position.js';
import { retryChannelOf } from '../../log/storage/work/group-channels.js';
import { failure, type ResultCallback } from '../../runtime/result.js';
import { COST, type Work } from '../../runtime/slices.js';
import { entryOf } from '../patterns/items.js';
import type { PatternPage } from '../patterns/reads.js';
import { gather, mapResult } from '../patterns/requests.js';
import { Selection } from '../patterns/selection.js';
import { channelOfJob } from './dead-letters.js';
import type { GroupParts } from './parts.js';

const PAGE_LETTERS = 500;

export interface RetriedPage {
  readonly retried: number;
  /** The dead letters that stay, because they hold no job of the group's channels. */
  readonly skipped: number;
  /** The cursor of the next page; null after the last. */
  readonly next: string | null;
}

export class DeadLetterRetry {
  readonly #parts: GroupParts;
  readonly #group: string;
  readonly #selection: Selection;

  constructor(parts: GroupParts, group: string, choice: ChannelChoice) {
    this.#parts = parts;
    this.#group = group;
    this.#selection = new Selection(choice);
  }

  /**
   * `cursor` is '' for the first page, and then `<after> <end>`. The end is the present position at the first page, so
   * that jobs which fail again are not moved a second time.
   */
  movePage(cursor: string, answer: ResultCallback<RetriedPage>): void {
    const [after = '', end = ''] = cursor === '' ? ['now'] : cursor.split(' ');
    const choice = { names: [DEAD_LETTER_PREFIX + this.#group], isLiteral: true };
    const onPage: ResultCallback<PatternPage> = (page) => {
      if (!page.ok) answer(page);
      else if (cursor === '') this.movePage(`start ${page.value.position}`, answer);
      else this.#parts.slices.add(this.#moveAll(page.value, end, answer));
    };
    try {
      if (cursor !== '') parsePlace(end);
      this.#parts.patterns.reads.read({ choice, after, limit: PAGE_LETTERS, waitMs: 0 }, onPage);
    } catch (error) {
      if (!(error instanceof HalodError)) throw error;
      answer(failure(new HalodError('bad-position', 'after must be the `next` of an earlier answer')));
    }
  }

  *#moveAll({ items, position, hasMore }: PatternPage, end: string, answer: ResultCallback<RetriedPage>): Work {
    const endPlace = parsePlace(end);
    const letters = items
      .flatMap((item) => (comparePlaces(item, endPlace) > 0 ? [] : (entryOf(item) ?? [])))
      .filter(({ kind }) => kind === undefined);
    const next = hasMore && comparePlaces(parsePlace(position), endPlace) < 0 ? `${position} ${end}` : null;
    const pageOf = (moved: boolean[]): RetriedPage => {
      const retried = moved.filter(Boolean).length;
      return { retried, skipped: moved.length - retried, next };
    };
    if (letters.length === 0) return answer({ ok: true, value: pageOf([]) });
    const callbackFor = gather<boolean>(letters.length, mapResult(answer, pageOf));
    for (const [i, letter] of letters.entries()) {
      this.#move(letter, callbackFor(i));
      yield COST.send;
    }
  }

  /** Answers false if the dead letter is skipped. */
  #move(letter: Entry, answer: ResultCallback<boolean>): void {
    const { publishRouter, slices, core, placement, options } = this.#parts;
    const channel = channelOfJob(letter);
    if (channel === undefined || !this.#selection.includes(channel)) return answer({ ok: true, value: false });
    const publish = (message: Omit<NewMessage, 'user' | 'publisher' | 'seq'>, onStored: () => void): void => {
      const done = (result: AppendResult): void =>
        result.ok ? onStored() : answer(failure(new HalodError(result.code, result.message)));
      publishRouter.publish(
        { ...message, user: '', publisher: '', seq: 0, firstTriedAt: slices.now, done },
        slices.now,
      );
      core.requestFlush();
    };
    const deletion = { channel: letter.channel, explicitId: core.newId(), data: JSON.stringify(letter.id) };
    const retryChannel = retryChannelOf(this.#group, channel, placement.slotOf(channel), options.table.slots);
    publish({ channel: retryChannel, explicitId: letter.id, data: letter.data }, () =>
      publish({ ...deletion, kind: 'deletion' }, () => answer({ ok: true, value: true })),
    );
  }
}
