/**
 * What a deletion applies to. Its data is an id, or null for all earlier messages. Ids are unique only for each sender,
 * so a deletion that has a `user` applies only to that user's message, and one without to every message with the id.
 */
import type { NewMessage } from './entry.js';

/** An id, or an id and a user. Neither can have a line break. */
export type DeletionTarget = string;

/** Null if the deletion clears its channel; undefined if the message is not a deletion, or is malformed. */
export function targetOf(message: Pick<NewMessage, 'kind' | 'data' | 'user'>): DeletionTarget | null | undefined {
  if (message.kind !== 'deletion') return undefined;
  try {
    const id: unknown = JSON.parse(message.data as string);
    if (typeof id === 'string') return targetsOf(id, message.user).at(-1);
    return id === null ? null : undefined;
  } catch {
    return undefined;
  }
}

/** The targets that include this user's message, the narrowest last. */
export function targetsOf(id: string, user: string): readonly DeletionTarget[] {
  return user === '' ? [id] : [id, `${id}\n${user}`];
}

export function isTarget(target: DeletionTarget, id: string, user: string): boolean {
  return targetsOf(id, user).includes(target);
}

export function idOfTarget(target: DeletionTarget): string {
  return target.split('\n', 1)[0]!;
}
