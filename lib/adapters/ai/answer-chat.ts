/** The server's side of a chat: announces an answer, runs the model, and decides whether the answer is complete. */
import { generateId, type UIMessage, type UIMessageChunk } from 'ai';
import type { Publisher } from '../../client/browser.js';
import type { Node } from '../../index.js';
import { AnswerWriter } from './answer-writer.js';
import {
  type AnswerPrompt,
  type ChatEvent,
  type ChatRequest,
  chatChannel,
  codeOf,
  segmentChannel,
  turnChannel,
} from './format.js';
import { LineQueue } from './line-queue.js';

/** The options of `answerChat`. */
export interface AnswerOptions {
  /** The logged-in user, by the name that the nodes know. Take it from your session, never from the body. */
  readonly user: string;
  /** The parsed body of the request, including the field `halod` that the transport has added. */
  readonly body: unknown;
  /** Keeps a serverless function running until the answer has ended, like `after` of Next.js. The promise never rejects. */
  readonly waitUntil?: ((ended: Promise<void>) => void) | undefined;
}

/** If a provider's response just ends, the SDK reports `other` or `interrupted`. */
const CUT_REASONS: readonly unknown[] = ['error', 'other', 'interrupted'];

/**
 * Answers a request of `HalodChatTransport` through a node or a publisher. It resolves once the answer has started, and your
 * route then responds with any status of success. The answer continues without the request.
 *
 * `generate` returns the SDK's UI message stream. Pass its `abortSignal` to the model, so that a stop cancels the model's
 * request. If another tab has already continued the same message, `generate` is not called.
 * @throws TypeError if there is no user, or the body is not from the transport
 */
export async function answerChat(
  halod: Node | Publisher,
  { user, body, waitUntil }: AnswerOptions,
  generate: (abortSignal: AbortSignal) => ReadableStream<UIMessageChunk> | PromiseLike<ReadableStream<UIMessageChunk>>,
): Promise<void> {
  if (typeof user !== 'string' || user === '') throw new TypeError('answerChat needs the name of a logged-in user');
  const { id, chat, turn, parent, message, question } = requestIn(body);
  const answer = generateId();
  const publish = (event: ChatEvent, options = {}) => halod.publish(chatChannel(user, chat), event, options);
  const model = new AbortController();
  const queue = new LineQueue();
  let wasStopped = false;
  const writer = new AnswerWriter(
    (index) => halod.writable(segmentChannel(user, answer, index)).getWriter(),
    (error) => {
      wasStopped ||= codeOf(error) === 'ended';
      queue.fail(error);
      model.abort();
    },
  );

  let chunks: ReadableStreamDefaultReader<UIMessageChunk>;
  let written: Promise<void>;
  try {
    await writer.startSegment();
    const started = { type: 'started', answer, request: id, message: message.id, parts: message.parts.length } as const;
    if (!(await claim(halod, turnChannel(user, turn))))
      return await writer.abort(new Error('another request was first'));
    await publish({ ...started, parent }, { id: turn });
    queue.push({ type: 'halod-prompt', parent, message, question });
    written = writer.writeAll(queue);
    chunks = (await generate(model.signal)).getReader();
  } catch (error) {
    await writer.abort(new Error('the answer could not be started'));
    if (wasStopped) return;
    throw error;
  }

  const copied = copy(chunks, queue, message.role === 'assistant' ? message.id : answer);
  // not `ended`, because an interrupted writer fails only after the node has closed
  if ('openStreams' in halod) halod.openStreams.addSource(copied, () => model.abort());
  const finish = async (): Promise<void> => {
    const isComplete = await copied;
    // without this event, a reloaded page merely replays an answer that it already has
    if (wasStopped || isComplete) await publish({ type: 'settled', answer }).catch(() => undefined);
    if (isComplete) queue.push({ type: 'halod-end' });
    else queue.fail(new Error('the answer was cut off'));
    await written;
  };
  const ended = finish();
  waitUntil?.(ended);
}

/** Only one caller can end a channel. Unlike a key with `ifAbsent`, the end expires with the history. */
async function claim(halod: Node | Publisher, channel: string): Promise<boolean> {
  try {
    await halod.publish(channel, null, { end: true });
    return true;
  } catch (error) {
    if (codeOf(error) === 'ended') return false;
    throw error;
  }
}

function requestIn(body: unknown): ChatRequest & Pick<AnswerPrompt, 'message' | 'question'> {
  const { halod, messages } = (body ?? {}) as { halod?: ChatRequest; messages?: unknown };
  const sent: UIMessage[] = Array.isArray(messages) ? messages : [];
  const message = halod?.message ?? sent.at(-1);
  const question = message?.role === 'assistant' && !halod?.message ? sent.at(-2) : undefined;
  const hasIds = [halod?.id, halod?.chat, halod?.turn, message?.id].every((id) => typeof id === 'string');
  if (halod && hasIds && Array.isArray(message?.parts)) return { ...halod, message, question };
  throw new TypeError('answerChat needs the whole parsed body of a request from HalodChatTransport');
}

/**
 * Resolves with whether the answer is complete. It reads to the end even after a stop, because that is when the SDK calls
 * the app's `onFinish`.
 */
async function copy(
  chunks: ReadableStreamDefaultReader<UIMessageChunk>,
  queue: LineQueue,
  defaultId: string,
): Promise<boolean> {
  let messageId = defaultId;
  let lacksFinish = false;
  let openParts = 0;
  let isCut = false;
  try {
    for (;;) {
      const { done, value: chunk } = await chunks.read();
      // the SDK does not require `finish`, so its absence counts only in the middle of a text
      if (done) return !isCut && !(lacksFinish && openParts > 0);
      if (chunk.type === 'start' || chunk.type === 'finish') lacksFinish = chunk.type === 'start';
      if (chunk.type === 'text-start' || chunk.type === 'reasoning-start') openParts++;
      if (chunk.type === 'text-end' || chunk.type === 'reasoning-end') openParts--;
      if (chunk.type === 'abort' || chunk.type === 'error') isCut = true;
      if (chunk.type === 'finish' && CUT_REASONS.includes(chunk.finishReason)) isCut = true;
      // without an id, each tab would make up its own
      if (chunk.type === 'start') messageId = chunk.messageId || messageId;
      // the chunk is copied because the SDK and tools may change it while it waits
      queue.push(chunk.type === 'start' ? { ...chunk, messageId } : JSON.parse(JSON.stringify(chunk)));
    }
  } catch (error) {
    // users do not get this error, because a provider's text may name the app's account
    console.warn('halod: %s', 'the stream of an answer has failed', error);
    return false;
  }
}
