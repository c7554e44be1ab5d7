/** The page's side of a chat, as the AI SDK sees it. */
import {
  type AbstractChat,
  type ChatTransport,
  DefaultChatTransport,
  type HttpChatTransportInitOptions,
  type UIMessage,
  type UIMessageChunk,
} from 'ai';
import type { Client } from '../../client/browser.js';
import { type ChatPorts, FollowedChat } from './followed-chat.js';
import type { ChatRequest } from './format.js';

/** The options of the SDK's `DefaultChatTransport`, such as `api`, `headers` and `body`, and a client. */
export type HalodChatTransportOptions<M extends UIMessage = UIMessage> = HttpChatTransportInitOptions<M> & {
  /** The page's client, which must have a logged-in user. */
  readonly client: Client;
  /**
   * The field of the body in which your `prepareSendMessagesRequest` puts the last message, such as `message`. The default
   * is `messages`. Unless that field is the last message or ends with it, the transport adds a copy for the other tabs.
   */
  readonly messageField?: string | undefined;
};

/** Vue's `useChat` returns refs. */
type MaybeRefs<T> = { [K in keyof T]: T[K] | { value: T[K] } };

/** The chats belong to the client, because apps often create a new transport in each render. */
const followed = new WeakMap<Client, Map<string, FollowedChat>>();
/** By the chat's `stop`, which lives as long as its messages, whereas `useChat` returns a new object in each render. */
const lastFollowers = new WeakMap<object, FollowedChat>();

/**
 * A transport for the AI SDK's `useChat`. It posts each question to your route, which calls `answerChat`, and reads the answer
 * from halod.
 * @example
 * ```ts
 * import { useChat } from '@ai-sdk/react';
 * import { HalodChatTransport } from 'halod/ai';
 * import { useEffect } from 'react';
 *
 * const transport = new HalodChatTransport({ client });
 *
 * function useSharedChat(id: string) {
 *   const chat = useChat({ id, transport });
 *   useEffect(() => transport.follow(chat), [chat.id]);
 *   return chat;
 * }
 * ```
 */
export class HalodChatTransport<M extends UIMessage = UIMessage> implements ChatTransport<M> {
  readonly #options: HalodChatTransportOptions<M>;

  /** Creates a transport, without using the client yet. */
  constructor(options: HalodChatTransportOptions<M>) {
    this.#options = options;
  }

  /**
   * Shows a chat's running answer, and all later ones, whichever tab asks for them. Call it once for each chat, with the
   * result of `useChat` or with a `Chat`. The returned function ends this, and leaves the answer running.
   */
  follow(
    chat: Pick<AbstractChat<M>, 'sendMessage' | 'stop'> &
      MaybeRefs<Pick<AbstractChat<M>, 'id' | 'messages'>> & {
        setMessages?: (update: (messages: M[]) => M[]) => void;
      },
  ): () => void {
    const { client } = this.#options;
    const id = typeof chat.id === 'string' ? chat.id : chat.id.value;
    const chats = followed.get(client) ?? new Map<string, FollowedChat>();
    followed.set(client, chats);
    const ports: ChatPorts = {
      id,
      messages: () => {
        // the hook's `messages` are those of one render
        let { messages } = chat;
        chat.setMessages?.((current) => (messages = current));
        return Array.isArray(messages) ? messages : messages.value;
      },
      setMessages: (messages: M[]) => {
        if (chat.setMessages) chat.setMessages(() => messages);
        else if (Array.isArray(chat.messages)) chat.messages = messages;
        else chat.messages.value = messages;
      },
      send: (message, metadata) => chat.sendMessage(message as Parameters<typeof chat.sendMessage>[0], { metadata }),
      stop: () => chat.stop(),
    };
    const follower = new FollowedChat(client, ports, lastFollowers.get(chat.stop));
    lastFollowers.set(chat.stop, follower);
    chats.get(id)?.close();
    chats.set(id, follower);
    return () => {
      follower.close();
      if (chats.get(id) === follower) chats.delete(id);
    };
  }

  /** The SDK calls this for each question, regeneration and continuation. */
  async sendMessages(
    options: Parameters<ChatTransport<M>['sendMessages']>[0],
  ): Promise<ReadableStream<UIMessageChunk>> {
    // an effect that sends a message may run just before the one that calls `follow`
    await Promise.resolve();
    const chat = followed.get(this.#options.client)?.get(options.chatId);
    if (!chat) throw new Error('the chat is not followed; call transport.follow(chat) in an effect');
    return chat.send(options, async (request) => {
      const fetch: typeof globalThis.fetch = (url, init) => this.#post(url, init!, request);
      // a stop does not abort the request, because only its result tells which answer to stop
      await new DefaultChatTransport({ ...this.#options, fetch }).sendMessages({ ...options, abortSignal: undefined });
    });
  }

  /** The SDK calls this for its option `resume`. It finds nothing, because `follow` resumes the answer. */
  async reconnectToStream(): Promise<null> {
    return null;
  }

  async #post(url: Parameters<typeof fetch>[0], init: RequestInit, request: ChatRequest): Promise<Response> {
    const { fetch = globalThis.fetch, messageField } = this.#options;
    const body = JSON.parse(init.body as string) as Record<string, unknown>;
    const last = [body[messageField ?? 'messages']].flat().at(-1);
    const isIncluded = JSON.stringify(last) === JSON.stringify(request.message);
    const halod = isIncluded ? { ...request, message: undefined, messageField } : request;
    const response = await fetch(url, { ...init, body: JSON.stringify({ ...body, halod }) });
    // the SDK insists on a body, which the route need not send
    return response.ok ? new Response('\n') : response;
  }
}
