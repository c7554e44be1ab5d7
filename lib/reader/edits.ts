/** What an edit does to a message. The React hooks use it too, so it imports no code. */
import type { WireMessage } from '../wire/messages.js';

/**
 * Returns the message with the edit applied, as the history would list it; the same object if the edit is outdated or
 * of another message.
 */
export function withEdit<T>(
  message: WireMessage<T>,
  { id, user, data, time, version }: WireMessage<T>,
): WireMessage<T> {
  // ids are unique only for each user
  if (message.id !== id || message.user !== user || message.version! >= version!) return message;
  return { ...message, data, edited: time, version };
}
