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
  STOPPED,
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
  if (!isName(user)) throw new TypeError('answerChat needs the name of a logged-in user');
  const { id, chat, turn, parent, message, question } = requestIn(body);
  const answer = generateId();
  const publish = (event: ChatEvent, options = {}) => halod.publish(chatChannel(user, chat), event, options);
  const model = new AbortController();
  const queue = new LineQueue();
  let wasStopped = false;
  const writer = new AnswerWriter(
    { type: 'halod-prompt', parent, message, question },
    (index) => halod.writable(segmentChannel(user, answer, index)).getWriter(),
    (error) => {
      wasStopped ||= codeOf(error) === 'ended';
      queue.fail(wasStopped ? new Error(STOPPED) : error);
      model.abort();
    },
  );

  let chunks: ReadableStreamDefaultReader<UIMessageChunk>;
  let written: Promise<void> | undefined;
  try {
    await writer.open();
    const started = { type: 'started', answer, request: id, message: message.id, parts: message.parts.length } as const;
    if (!(await claim(halod, turnChannel(user, turn))))
      return await writer.abort(new Error('another request was first'));
    await publish({ ...started, parent, promptSegments: writer.promptSegments }, { id: turn });
    written = writer.writeAll(queue);
    chunks = (await generate(model.signal)).getReader();
  } catch (error) {
    const failure = new Error('the answer could not be started');
    queue.fail(failure);
    await (written ?? writer.abort(failure));
    if (wasStopped) return;
    throw error;
  }

  const copied = copy(chunks, queue, message.role === 'assistant' ? undefined : answer);
  // not `ended`, because an interrupted writer fails only after the node has closed
  if ('openStreams' in halod) halod.openStreams.addSource(copied, () => model.abort());
  const finish = async (): Promise<void> => {
    const isComplete = await copied;
    // without this event, a reloaded page merely replays an answer that it already has
    await publish({ type: 'settled', answer }).catch(() => undefined);
    if (isComplete) queue.push({ type: 'halod-end' });
    else queue.fail(new Error('the answer was cut off'));
    await written;
  };
  const ended = finish();
  waitUntil?.(ended);
}

/**
 * Keeps pages from catching up on a chat's answers so far. Call it when you delete the chat, or some of its messages, from
 * your database. The chat's id can be used again. Open pages keep their messages, and the nodes keep the text until it expires.
 * @throws TypeError if there is no user or no chat
 */
export async function forgetChat(
  halod: Node | Publisher,
  { user, id }: { readonly user: string; readonly id: string },
): Promise<void> {
  if (!isName(user) || !isName(id)) throw new TypeError("forgetChat needs the user's name and the chat's id");
  await halod.publish(chatChannel(user, id), { type: 'forgotten' } satisfies ChatEvent);
}

const isName = (value: unknown): boolean => typeof value === 'string' && value !== '';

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
  const { halod, ...fields } = (body ?? {}) as { halod?: ChatRequest; [field: string]: unknown };
  const sent = [halod?.message ?? fields[halod?.messageField ?? 'messages']].flat() as (UIMessage | undefined)[];
  const message = sent.at(-1);
  const question = message?.role === 'assistant' ? sent.at(-2) : undefined;
  const hasIds = [halod?.id, halod?.chat, halod?.turn, message?.id].every((id) => typeof id === 'string');
  if (halod && hasIds && Array.isArray(message?.parts)) return { ...halod, message, question };
  throw new TypeError('answerChat needs the whole parsed body of a request from HalodChatTransport');
}

/** Whether the SDK shows the assistant's message once it has this chunk. */
function showsMessage(chunk: UIMessageChunk): boolean {
  if (chunk.type === 'start' || chunk.type === 'finish') return (chunk.messageMetadata ?? null) !== null;
  return (
    !/^(?:error|abort|(?:start|finish|reset)-step)$/.test(chunk.type) && !('transient' in chunk && chunk.transient)
  );
}

/**
 * Resolves with false if the answer is certainly incomplete. It reads to the end even after a stop, because that is when the
 * SDK calls the app's `onFinish`. A new message has `newId` until the stream gives it one, or each tab would make up its own.
 */
async function copy(
  chunks: ReadableStreamDefaultReader<UIMessageChunk>,
  queue: LineQueue,
  newId: string | undefined,
): Promise<boolean> {
  let hasId = newId === undefined;
  let lacksReason = false;
  let isInText = false;
  let isCut = false;
  try {
    for (;;) {
      const { done, value } = await chunks.read();
      // The SDK does not require `finish`, and its reason `other` may stand for a provider's own word, such as `eos`.
      // Both therefore count as a cut only in the middle of a text.
      if (done) return !isCut && !(lacksReason && isInText);
      // the chunk is copied because the SDK and tools may change it while it waits
      const chunk: UIMessageChunk = JSON.parse(JSON.stringify(value));
      const reason: string | undefined = chunk.type === 'finish' ? chunk.finishReason : undefined;
      if (chunk.type === 'start' || chunk.type === 'finish') lacksReason = chunk.type === 'start' || reason === 'other';
      if (/^(?:text|reasoning)-(?:start|delta|end)$/.test(chunk.type)) isInText = !chunk.type.endsWith('-end');
      if (chunk.type === 'abort' || chunk.type === 'error' || reason === 'error' || reason === 'interrupted')
        isCut = true;

      if (chunk.type === 'start' && chunk.messageId) hasId = true;
      else if (chunk.type === 'start') delete chunk.messageId;
      // the SDK adds the message as soon as it has an id, so an earlier id would leave it empty if the model fails
      if (!hasId && showsMessage(chunk)) {
        queue.push({ type: 'start', messageId: newId! });
        hasId = true;
      }
      queue.push(chunk);
    }
  } catch (error) {
    // users do not get this error, because a provider's text may name the app's account
    console.warn('halod: %s', 'the stream of an answer has failed', error);
    return false;
  }
}
