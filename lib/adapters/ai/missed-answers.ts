/** Decides which answers a page must replay when it begins to follow a chat. */
import type { UIMessage } from 'ai';
import type { AnswerStarted, ChatEvent } from './format.js';

/** How far a page has followed a chat. Its messages cannot tell, because a part of an answer may look like a whole one. */
export interface Bookmark {
  /** The chat's channel, which also names the user. */
  readonly channel: string;
  /** The last answer that the page has begun to show. */
  readonly answer: string | undefined;
  readonly isPartial: boolean;
}

/** Returns the answers that the app has not asked to forget. */
export function rememberedIn(events: readonly ChatEvent[]): AnswerStarted[] {
  const start = events.map(({ type }) => type).lastIndexOf('forgotten') + 1;
  return events.slice(start).filter((event) => event.type === 'started');
}

/** For a page with messages from the app's database, or from a router's cache, which may be several answers behind. */
export function missedOnOpening(
  started: AnswerStarted[],
  isRunning: boolean,
  messages: readonly UIMessage[],
): AnswerStarted[] {
  const newest = started.at(-1);
  if (!newest) return [];
  if (hasAnswer(messages, newest)) return isRunning ? [newest] : [];
  const last = messages.at(-1);
  const next = last && started.filter(({ parent, message }) => parent === last.id || message === last.id).at(-1);
  return started.slice(started.indexOf(next ?? newest));
}

/** For a page that has kept its messages while it was hidden. Returns `undefined` if the events do not reach back to them. */
export function missedSince(
  { answer, isPartial }: Bookmark,
  started: AnswerStarted[],
  messages: readonly UIMessage[],
): AnswerStarted[] | undefined {
  const index = started.findIndex((event) => event.answer === answer);
  if (index >= 0) return started.slice(isPartial ? index : index + 1);
  const parent = started[0]?.parent;
  const hasParent = parent === undefined || messages.some(({ id }) => id === parent);
  return hasParent && !isPartial ? started : undefined;
}

function hasAnswer(messages: readonly UIMessage[], { message, parts }: AnswerStarted): boolean {
  const index = messages.findIndex(({ id }) => id === message);
  return index >= 0 && (index < messages.length - 1 || messages[index]!.parts.length > parts);
}
