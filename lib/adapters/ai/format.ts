/**
 * What pages and servers agree on. They may run different releases, so only add to it.
 *
 * A chat's channel has a `ChatEvent` for the start and the end of each answer. An answer is text with one `AnswerLine` of JSON
 * on each line. It fills a series of channels, its segments, so that it can exceed the history limits of one channel. The
 * prompt has segments of its own, which the asking page skips.
 *
 * Nodes count these channels as their user's memory, and recognize them by their names (core/log/storage/accounts.ts).
 */
import type { UIMessage, UIMessageChunk } from 'ai';

/** The field `halod` that the transport adds to the body of a request. */
export interface ChatRequest {
  readonly id: string;
  readonly chat: string;
  /** The id of the announcement. Tabs that continue the same answer send the same one, and only the first of them is answered. */
  readonly turn: string;
  /** The id of the message before the last one. */
  readonly parent?: string | undefined;
  /** The last message, unless the body has it in `messageField`, or at the end of `messages`. */
  readonly message?: UIMessage | undefined;
  readonly messageField?: string | undefined;
}

export interface AnswerStarted {
  readonly type: 'started';
  readonly answer: string;
  readonly request: string;
  /** The id of the message that is answered or continued, and the number of its parts. */
  readonly message: string;
  readonly parts: number;
  /** The id of the message before that one. */
  readonly parent?: string | undefined;
  /** How many segments hold only the prompt. Old stored events lack it. */
  readonly promptSegments?: number;
}

/**
 * `settled` means that an answer has ended in any way. It is missing if the server has died. After `forgotten`, pages no longer catch up on earlier answers.
 */
export type ChatEvent =
  AnswerStarted | { readonly type: 'settled'; readonly answer: string } | { readonly type: 'forgotten' };

/** The text of the error with which a stop ends a segment. */
export const STOPPED = 'stopped';

/** The first line of an answer: the user's question, or the assistant's message with the results of the page's tools. */
export interface AnswerPrompt {
  readonly type: 'halod-prompt';
  readonly parent: string | undefined;
  readonly message: UIMessage;
  /** The parent of a continued message, for a page that has not loaded it. */
  readonly question: UIMessage | undefined;
}

export type AnswerLine = AnswerPrompt | UIMessageChunk | { readonly type: 'halod-end' };

/**
 * Returns how the names of a user's chat channels begin, such as `ai:alice:`. Let each user subscribe and publish to these
 * channels, and to no others that begin with `ai:`. For an anonymous user, no channel has the prefix.
 * @example
 * ```ts
 * import { createNode } from 'halod';
 * import { chatPrefix } from 'halod/ai';
 *
 * await createNode({ server, authorize: ({ user }, _action, channel) => channel.startsWith(chatPrefix(user)) });
 * ```
 */
export function chatPrefix(user: string): string {
  if (!user) return 'ai:\n';
  // without the escapes, the users `a` and `*` would reach the chats of `a:b`
  return `ai:${user.replace(/%/g, '%25').replace(/:/g, '%3A').replace(/\*/g, '%2A')}:`;
}

export const chatChannel = (user: string, chat: string): string => `${chatPrefix(user)}chat:${chat}`;

export const turnChannel = (user: string, turn: string): string => `${chatPrefix(user)}turn:${turn}`;

export const segmentChannel = (user: string, answer: string, segment: number): string =>
  `${chatPrefix(user)}answer:${answer}:${segment}`;

export const codeOf = (error: unknown): unknown => (error as { code?: unknown } | undefined)?.code;
