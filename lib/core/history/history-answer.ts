/** The answer to a query for history or state, the same over HTTP, over WebSockets and in the app's process. */
import { type Entry, positionAfter } from '../../wire/entry.js';
import { formatPosition } from '../../wire/position.js';
import type { History } from '../../wire/queries.js';
import type { HistoryResult } from '../api.js';

type Answer<Message> = Omit<History, 'messages' | 'edited'> & { messages: Message[]; edited?: Message[] };

/** `render` gives a message the form that the transport needs. Lists other than `messages` are left out if they are empty. */
export function historyAnswer<Message>(result: HistoryResult, render: (entry: Entry) => Message): Answer<Message> {
  const { entries, position, gap, isState, hasMore } = result;
  const shown = entries.filter(({ kind }) => kind !== 'deletion' && (kind !== 'erased' || isState));
  const edited = shown.filter(({ replaces }) => replaces !== undefined).map(render);
  const deleted = entries
    .filter(({ kind }) => kind === 'deletion')
    .map((entry) => ({ id: JSON.parse(entry.data as string) as string | null, position: positionAfter(entry) }));
  return {
    messages: shown.filter(({ replaces }) => replaces === undefined).map(render),
    position: formatPosition(position),
    gap,
    ...(deleted.length > 0 && { deleted }),
    ...(edited.length > 0 && { edited }),
    ...(hasMore && { more: true }),
  };
}
