/** Messages that change earlier ones: edits, deletions, and removals of keys. */
import type { ListedDeletion, WireMessage } from '../wire/messages.js';

/** The message with the edit applied, as the history would list it; unchanged if the edit is outdated or not for it. */
export function withEdit<T>(
  message: WireMessage<T>,
  { id, user, data, time, version }: WireMessage<T>,
): WireMessage<T> {
  // ids are unique only for each user; a message that was never edited may have no version, and then `>=` is false
  if (message.id !== id || message.user !== user || message.version! >= version!) return message;
  return { ...message, data, edited: time, version };
}

/** What a message with `delete` says. */
export function deletionOf({ data, user, position }: WireMessage): ListedDeletion {
  return { id: data as string | null, ...(user && { user }), position };
}

/** Whether a deletion applies to this earlier message, edit or republished value. The id null stands for all messages. */
export function isDeletedBy(
  { id, user }: ListedDeletion,
  message: Pick<WireMessage, 'id' | 'user' | 'replaces' | 'repeats'>,
): boolean {
  return (
    id === null || (id === (message.replaces ?? message.repeats ?? message.id) && (!user || user === message.user))
  );
}

/** Whether the message removes its key from the state. */
export function isRemoval({ key, keep, erased, data }: WireMessage): boolean {
  return key !== undefined && keep !== false && (erased || data === null);
}
