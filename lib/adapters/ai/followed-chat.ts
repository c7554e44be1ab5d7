/**
 * One chat in one page. It shows the answers to its own requests and, one after another, those that other tabs have asked for.
 *
 * To show another tab's answer, it sends that tab's last message through the SDK, and supplies the answer instead of making the
 * request. The SDK's `resumeStream` would not do, because it starts from an empty message even if the answer continues one.
 */
import { generateId, type UIMessage, type UIMessageChunk } from 'ai';
import type { Client, History, Subscription } from '../../client/browser.js';
import { AnswerReader, abortError, isBrokenOff } from './answer-reader.js';
import { type AnswerPrompt, type AnswerStarted, type ChatEvent, type ChatRequest, chatChannel } from './format.js';
import { type Bookmark, missedOnOpening, missedSince, rememberedIn } from './missed-answers.js';
import { checkPrivacy } from './privacy.js';

export interface ChatPorts {
  readonly id: string;
  messages(): UIMessage[];
  setMessages(messages: UIMessage[]): void;
  send(message: UIMessage | undefined, metadata: object): Promise<void>;
  stop(): Promise<void>;
}

interface Sending {
  readonly messages: readonly UIMessage[];
  readonly abortSignal: AbortSignal | undefined;
  readonly metadata?: unknown;
}

type Post = (request: ChatRequest) => Promise<void>;

/**
 * Why a page shows an answer that it has not asked for: the answer is `running`, was `missed` while the page was hidden, or
 * was `over` before the page opened. An answer that is over gives no error, because a reload clears errors with the SDK too.
 */
type Occasion = 'running' | 'missed' | 'over';

const CONNECT_TIMEOUT_MS = 30_000;
const RETRY_MS = 1_000;
const RECENT_EVENTS = 20;
const MISSED_EVENTS_MAX = 200;
const ANNOUNCEMENT_TRIES = 5;

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, RETRY_MS));

export class FollowedChat {
  readonly #client: Client;
  readonly #chat: ChatPorts;
  readonly #loaded: Promise<void>;
  readonly #readers = new Set<AnswerReader>();
  /** Other tabs' answers on their way through the SDK, by the metadata of the request that they stand in for. */
  readonly #supplied = new Map<unknown, { reader: AnswerReader; occasion: Occasion }>();
  /** One promise for each answer that the SDK is waiting for or reading. */
  readonly #busy = new Set<Promise<void>>();
  readonly #ownRequests = new Set<string>();
  readonly #ownAnswers = new Set<string>();
  /** The announced answers that have not been shown or skipped yet, oldest first. */
  readonly #waiting: string[] = [];
  #shown: Promise<void> = Promise.resolve();
  #lastAnswer: string | undefined;
  #bookmark: Bookmark | undefined;
  /** The page lacks text that it cannot get any more. It must not ask, or the app would save its messages over the whole ones. */
  #isOutdated = false;
  #user = '';
  #subscription: Subscription<ChatEvent> | undefined;
  #isClosed = false;

  /** `previous` has followed the same messages, for example until the page was hidden. */
  constructor(client: Client, chat: ChatPorts, previous: FollowedChat | undefined) {
    if (previous) this.#bookmark = previous.#bookmark;
    this.#client = client;
    this.#chat = chat;
    this.#loaded = this.#load();
    this.#loaded.catch((error) => this.#warn(error));
  }

  get #channel(): string {
    return chatChannel(this.#user, this.#chat.id);
  }

  /** Leaves the answers running. */
  close(): void {
    this.#isClosed = true;
    this.#subscription?.close();
    for (const reader of this.#readers) reader.close();
  }

  /** Returns the stream at once, so that the SDK can stop it while the request is under way. */
  send({ messages, abortSignal, metadata }: Sending, post: Post): ReadableStream<UIMessageChunk> {
    let wasStopped = false;
    const supplied = this.#supplied.get(metadata);
    this.#supplied.delete(metadata);
    const opened = supplied
      ? Promise.resolve(supplied.reader)
      : this.#ask(messages, (request) => (wasStopped ? Promise.reject(abortError()) : post(request)));
    opened.then(
      ({ answer }) => this.#mark(answer, true),
      () => undefined,
    );

    let end!: () => void;
    const busy = new Promise<void>((resolve) => (end = resolve)).then(async () => {
      // `useChat` also aborts when it unmounts, but then this chat has been closed in the same task
      wasStopped = abortSignal?.aborted === true && !this.#isClosed;
      const reader = await opened.catch(() => undefined);
      this.#busy.delete(busy);
      if (!reader) return;
      this.#lastAnswer = reader.answer;
      if (!this.#isClosed && !reader.hasGap) this.#mark(reader.answer, false);
      this.#release(reader);
      if (wasStopped) void reader.stop();
    });
    this.#busy.add(busy);
    if (abortSignal?.aborted) end();
    abortSignal?.addEventListener('abort', end);
    return chunksOf(opened, this.#chat, supplied?.occasion === 'over', end);
  }

  #mark(answer: string | undefined, isPartial: boolean): void {
    this.#bookmark = { channel: this.#channel, answer, isPartial };
  }

  #skip(answer: string | undefined): void {
    this.#lastAnswer = answer;
    this.#mark(answer, false);
  }

  async #ask(messages: readonly UIMessage[], post: Post): Promise<AnswerReader> {
    const [message, parent] = [messages.at(-1), messages.at(-2)?.id];
    await this.#client.ready({ timeoutMs: CONNECT_TIMEOUT_MS });
    await this.#loaded;
    if (this.#isOutdated) throw new Error('the nodes no longer have what this chat has missed; reload the page');
    await checkPrivacy(this.#client);
    const newest = this.#waiting.at(-1);
    const isBehind = newest !== undefined && newest !== this.#lastAnswer && !this.#ownAnswers.has(newest);
    // a replayed tool call must not continue an answer that others have followed
    if (message?.role === 'assistant' && isBehind) throw abortError();
    const id = generateId();
    const turn = (message?.role === 'assistant' && this.#lastAnswer) || id;
    this.#ownRequests.add(id);
    await post({ id, chat: this.#chat.id, turn, parent, message });
    const event = await this.#announcementOf(turn);
    // another tab was first, and its answer is shown next, with its results of the tools
    if (event.request !== id) throw abortError();
    this.#ownAnswers.add(event.answer);
    return this.#read(event.answer, event.promptSegments);
  }

  /** If another request has claimed the turn, its server may need a moment to announce the answer, or may have died. */
  async #announcementOf(turn: string): Promise<AnswerStarted> {
    for (let i = 0; i < ANNOUNCEMENT_TRIES; i++) {
      if (i > 0) await pause();
      const event = (await this.#recentEvents()).messages.find(({ id }) => id === turn)?.data;
      if (event?.type === 'started') return event;
    }
    // the next request gets a turn of its own
    this.#lastAnswer = undefined;
    throw new Error(`no answer has started; check that the route awaits answerChat for the user ${this.#user}`);
  }

  async #load(): Promise<void> {
    await this.#client.ready();
    this.#user = this.#client.user ?? '';
    if (this.#user === '') throw new Error('a chat needs a halod client with a logged-in user');
    const { messages, position } = await this.#recentEvents(MISSED_EVENTS_MAX);
    const events = messages.map(({ data }) => data);
    const started = rememberedIn(events);
    const newest = started.at(-1);
    const isSettled = events.some((event) => event.type === 'settled' && event.answer === newest?.answer);
    const isRunning = !!newest && !isSettled && !(await isBrokenOff(this.#client, this.#user, newest));
    if (this.#isClosed) return;
    const bookmark = this.#bookmark?.channel === this.#channel ? this.#bookmark : undefined;
    const shown = this.#chat.messages();
    const missed = bookmark ? missedSince(bookmark, started, shown) : missedOnOpening(started, isRunning, shown);
    if (!missed) return this.#showOutdated();
    for (const each of missed)
      this.#enqueue(each, bookmark ? 'missed' : isRunning && each === newest ? 'running' : 'over');
    if (missed.length === 0) this.#skip(events.filter((event) => event.type === 'started').at(-1)?.answer);
    this.#subscription = this.#client
      .subscribe<ChatEvent>(this.#channel, { after: position })
      .on('message', ({ user, data }) => {
        if (!user && data.type === 'started') this.#enqueue(data, 'running');
      });
  }

  /** Only a failed request gives the SDK an error. */
  #showOutdated(): void {
    this.#isOutdated = true;
    this.#chat.send(undefined, {}).catch((error) => this.#warn(error));
  }

  async #recentEvents(limit = RECENT_EVENTS): Promise<History<ChatEvent>> {
    for (;;) {
      try {
        const page = await this.#client.history<ChatEvent>(this.#channel, { limit });
        return { ...page, messages: page.messages.filter(({ user }) => !user) };
      } catch (error) {
        if (!(error as { retry?: boolean }).retry || this.#isClosed) throw error;
        await pause();
        await this.#client.ready();
      }
    }
  }

  #enqueue(started: AnswerStarted, occasion: Occasion): void {
    this.#waiting.push(started.answer);
    this.#shown = this.#shown
      .then(() => this.#show(started, occasion))
      .catch((error) => this.#warn(error))
      .finally(() => this.#waiting.shift());
  }

  async #show(started: AnswerStarted, occasion: Occasion): Promise<void> {
    // this page's own later question replaces the answer in the other tabs too
    const isWanted = (): boolean =>
      !this.#isClosed && !this.#isOutdated && !this.#waiting.some((each) => this.#ownAnswers.has(each));
    await Promise.all(this.#busy);
    if (!isWanted()) return;
    // the page has already shown the error with which the route responded
    if (this.#ownRequests.has(started.request) && (await isBrokenOff(this.#client, this.#user, started)))
      return this.#skip(started.answer);
    const reader = this.#read(started.answer);
    // if there is no prompt, the SDK gets the same error from the reader
    const prompt = (await reader.next().catch(() => undefined)) as AnswerPrompt | undefined;
    // a tool may still be running for the previous answer, and must not continue it
    if (this.#busy.size === 0 && isWanted()) await this.#chat.stop();
    if (this.#busy.size > 0 || !isWanted()) {
      this.#release(reader);
      return this.#show(started, occasion);
    }
    if (!prompt && occasion === 'over') {
      this.#release(reader);
      return this.#skip(started.answer);
    }
    const metadata = {};
    this.#supplied.set(metadata, { reader, occasion });
    if (prompt) this.#chat.setMessages(messagesBefore(this.#chat.messages(), prompt));
    await this.#chat.send(prompt?.message, metadata);
    if (occasion === 'missed' && reader.hasGap && !this.#isClosed) this.#showOutdated();
  }

  #read(answer: string, firstSegment = 0): AnswerReader {
    const reader = new AnswerReader(this.#client, this.#user, answer, firstSegment);
    this.#readers.add(reader);
    if (this.#isClosed) reader.close();
    return reader;
  }

  #release(reader: AnswerReader): void {
    this.#readers.delete(reader);
    reader.close();
  }

  #warn(error: unknown): void {
    if (!this.#isClosed) console.warn('halod: %s', `cannot follow the chat ${this.#chat.id}`, error);
  }
}

function chunksOf(
  opened: Promise<AnswerReader>,
  chat: ChatPorts,
  hidesErrors: boolean,
  onEnd: () => void,
): ReadableStream<UIMessageChunk> {
  let messageId: string | undefined;
  const pull = async (controller: ReadableStreamDefaultController<UIMessageChunk>): Promise<void> => {
    try {
      const reader = await opened;
      const line = await reader.next();
      if (line.type === 'halod-prompt') return await pull(controller);
      if (line.type === 'start' && line.messageId) {
        if (messageId === reader.answer) await rename(chat, messageId, line.messageId);
        messageId = line.messageId;
      }
      if (line.type === 'error' && hidesErrors) throw abortError();
      if (line.type !== 'halod-end') return controller.enqueue(line);
      controller.close();
    } catch (error) {
      controller.error(hidesErrors ? abortError() : error);
    }
    onEnd();
  };
  // the stream has no queue, because an error would discard it
  return new ReadableStream({ pull, cancel: onEnd }, { highWaterMark: 0 });
}

/**
 * A message has its answer's id until the stream gives it one, which is the id that the app saves. The SDK would take
 * that id for a second message.
 */
async function rename(chat: ChatPorts, from: string, to: string): Promise<void> {
  // the SDK applies the earlier chunks in microtasks
  await new Promise((resolve) => setTimeout(resolve));
  chat.setMessages(chat.messages().map((message) => (message.id === from ? { ...message, id: to } : message)));
}

/** Leaves out what the other tab has edited, regenerated or removed. */
function messagesBefore(messages: UIMessage[], { message, parent, question }: AnswerPrompt): UIMessage[] {
  if (parent === undefined) return [];
  const end = messages.findIndex(({ id }, i) => id === message.id || (i > 0 && messages[i - 1]!.id === parent));
  if (end >= 0) return messages.slice(0, end);
  return question && messages.at(-1)?.id !== question.id ? [...messages, question] : messages;
}
