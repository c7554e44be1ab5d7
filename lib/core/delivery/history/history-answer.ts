/** The result of a query for history, and the form in which apps and clients receive it. */
import { type Entry, positionAfter } from '../../../wire/entry/entry.js';
import type { GapReason } from '../../../wire/messages.js';
import { formatPosition, type Position } from '../../../wire/position/position.js';
import type { History } from '../../../wire/queries.js';

type Answer<Message> = Omit<History, 'messages' | 'edited'> & { messages: Message[]; edited?: Message[] };

/** `render` gives a message the form that the transport needs. In `deleted`, the id null stands for all earlier messages. */
export function historyAnswer<Message>(result: HistoryResult, render: (entry: Entry) => Message): Answer<Message> {
  const { entries, position, gap, isState, hasMore } = result;
  // in a state, an erased value stays, because it removes its key
  const shown = entries.filter(({ kind }) => kind !== 'deletion' && (kind !== 'erased' || isState));
  const edited = shown.filter(({ replaces }) => replaces !== undefined).map(render);
  const deleted = entries
    .filter(({ kind }) => kind === 'deletion')
    .map((entry) => ({
      id: JSON.parse(entry.data as string) as string | null,
      ...(entry.user !== '' && { user: entry.user }),
      position: positionAfter(entry),
    }));
  return {
    messages: shown.filter(({ replaces }) => replaces === undefined).map(render),
    position: formatPosition(position),
    gap,
    ...(deleted.length > 0 && { deleted }),
    ...(edited.length > 0 && { edited }),
    ...(hasMore && { more: true }),
  };
}

export interface QueryOptions {
  /** Called before each step. If it returns false, because the reader has used up its quota or left, the answer is `too-many`. */
  readonly mayContinue?: () => boolean;
  /**
   * The caller subscribes next, so it gets messages as they were published, followed by their edits. The query does not
   * wait while the owner searches for entries, because the subscription reports the gap if they are lost.
   */
  readonly isCatchingUp?: boolean;
}

export interface HistoryResult {
  readonly entries: readonly Entry[];
  /** From where the next call continues. */
  readonly position: Position;
  /** Messages may be missing that no node can deliver any more. */
  readonly gap: boolean;
  readonly gapReason?: GapReason | undefined;
  /** The entries are a page of the channel's state. */
  readonly isState?: boolean;
  /** Another page follows. Only queries for the state and for recent messages set it. */
  readonly hasMore?: boolean;
}
