/** One chat app with a database, which runs on the SDK's transport or on halod's. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { HttpChatTransportInitOptions, LanguageModel, UIMessage, UIMessageChunk } from 'ai';
import type { ExecutionContext } from 'ava';
import { answerChat, chatPrefix, forgetChat } from '../../../lib/adapters/ai/index.js';
import { type Client, connect } from '../../../lib/client/index.js';
import { createNode } from '../../../lib/index.js';
import { until } from '../../node/running.js';
import { mockModel } from './mock-model.js';
import type { MountedChat, Sdk } from './sdks.js';

const USER = 'alice';

/** How the app differs from the plainest one. */
export interface AppSetup {
  readonly provider?: string;
  /** What the route sends instead of the model's answer. */
  readonly stream?: () => ReadableStream<UIMessageChunk>;
  /** The route gives its messages no ids, and saves nothing. */
  readonly savesNothing?: true;
  /** The page sends only `message`, and the route takes the others from the database. */
  readonly sendsOnlyLast?: true;
}

export interface Tab {
  readonly chat: MountedChat;
  /** The calls of the page's `onError`, `onData` and `onFinish`. */
  readonly calls: string[];
  /** Whether the transport has nothing left to load or show. */
  isIdle(): boolean;
}

async function listen(t: ExecutionContext, handler: (request: IncomingMessage, response: ServerResponse) => void) {
  const server = createServer(handler);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return { server, origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

export async function startModel(
  t: ExecutionContext,
  { providers }: Sdk,
): Promise<(provider: string) => LanguageModel> {
  const { origin } = await listen(t, mockModel);
  return (provider) => providers[provider]!({ baseURL: origin, apiKey: 'none' })('a-model');
}

/** Starts the servers, and returns a function that begins a new chat on them. */
export async function startApp(t: ExecutionContext, sdk: Sdk, binding: string) {
  const { ai } = sdk;
  const modelOf = await startModel(t, sdk);
  const routes: ((request: IncomingMessage, response: ServerResponse) => Promise<void>)[] = [];
  const { server, origin } = await listen(t, (request, response) =>
    routes[Number(request.url!.slice(1))]!(request, response).catch(({ message }) =>
      response.writeHead(500).end(message),
    ),
  );
  const node = await createNode({
    server,
    slots: 64,
    anonymous: false,
    authenticate: () => ({ user: USER }),
    authorize: ({ user }, _action, channel) => channel.startsWith(chatPrefix(user)),
  });
  t.teardown(() => node.close({ drain: false }));
  const inputSchema = ai.jsonSchema({ type: 'object' });
  const tools = {
    search: { inputSchema, execute: () => 'found' },
    crash: { inputSchema, execute: (): string => JSON.parse('') },
    pay: { inputSchema, needsApproval: true, execute: () => 'paid' },
    locate: { inputSchema },
  };

  return function beginChat(usesHalod: boolean, setup: AppSetup) {
    const id = `${routes.length}`;
    const database = { messages: [] as UIMessage[] };
    const tabs = new Set<Tab>();
    let running = 0;
    const track = (ended: Promise<unknown>): void => {
      running++;
      void ended.then(() => running--);
    };

    routes.push(async (request, response) => {
      const body = (await json(request)) as { messages?: UIMessage[]; message: UIMessage };
      const originalMessages = body.messages ?? [...database.messages, body.message];
      const messages = await ai.convertToModelMessages(originalMessages);
      const call = { model: modelOf(setup.provider ?? 'openai'), messages, tools, stopWhen: ai.stepCountIs(3) };
      const onFinish = (result: { messages: UIMessage[] }): void => {
        database.messages = result.messages;
      };
      const saving = setup.savesNothing ? {} : { originalMessages, generateMessageId: ai.generateId, onFinish };
      const limits = { maxOutputTokens: 100, onError() {} };
      const generate = (abortSignal: AbortSignal): ReadableStream<UIMessageChunk> =>
        setup.stream?.() ?? ai.streamText({ ...call, ...limits, abortSignal }).toUIMessageStream(saving);
      if (usesHalod) {
        await answerChat(node, { user: USER, body, waitUntil: track }, generate);
        return void response.end();
      }
      // the SDK's recipe for saving an answer that was stopped
      const closed = new AbortController();
      response.on('close', () => closed.abort());
      const consumeSseStream = ({ stream }: { stream: ReadableStream<string> }): void =>
        track(ai.consumeStream({ stream }));
      ai.pipeUIMessageStreamToResponse({ response, stream: generate(closed.signal), consumeSseStream });
    });

    const options: HttpChatTransportInitOptions<UIMessage> = {
      api: `${origin}/${id}`,
      ...(setup.sendsOnlyLast && {
        prepareSendMessagesRequest: ({ messages }) => ({ body: { message: messages.at(-1) } }),
      }),
    };
    const settle = (): Promise<void> => until(() => running === 0 && [...tabs].every((tab) => tab.isIdle()));

    async function open(): Promise<Tab> {
      const client = usesHalod ? connect(`${origin}/halod`) : undefined;
      const isCaughtUp = client ? watch(client) : () => true;
      const calls: string[] = [];
      const chat: MountedChat = sdk.bindings[binding]!({
        id,
        messages: structuredClone(database.messages),
        transport: client
          ? new sdk.HalodChatTransport({ ...options, client, messageField: setup.sendsOnlyLast && 'message' })
          : new ai.DefaultChatTransport(options),
        sendAutomaticallyWhen: (state) =>
          ai.lastAssistantMessageIsCompleteWithToolCalls(state) ||
          ai.lastAssistantMessageIsCompleteWithApprovalResponses(state),
        onToolCall({ toolCall: { toolName, toolCallId } }) {
          if (toolName === 'locate') void chat.addToolOutput({ tool: toolName, toolCallId, output: 'Paris' });
        },
        onError: () => calls.push('error'),
        onData: ({ type }) => calls.push(type),
        onFinish: ({ isAbort, isError }) => calls.push(isAbort ? 'aborted' : isError ? 'failed' : 'finished'),
      });
      t.teardown(async () => {
        if (tabs.has(tab)) chat.unmount();
        await client?.close();
      });
      const tab = { chat, calls, isIdle: () => isCaughtUp() && ['ready', 'error'].includes(chat.status) };
      tabs.add(tab);
      await settle();
      return tab;
    }

    function close(tab: Tab): void {
      tabs.delete(tab);
      tab.chat.unmount();
    }

    async function clear(): Promise<void> {
      database.messages = [];
      if (usesHalod) await forgetChat(node, { user: USER, id });
    }

    return { database, open, close, clear, settle };
  };
}

/** Returns a function that says whether the client follows a chat, and reads nothing else. */
function watch(client: Client): () => boolean {
  const open = new Map<object, string>();
  const { subscribe, history } = client;
  Object.assign(client, {
    subscribe(channel: string, options: object) {
      const subscription = Reflect.apply(subscribe, client, [channel, options]);
      open.set(subscription, channel);
      return subscription.on('close', () => open.delete(subscription));
    },
    history(channel: string, options: object) {
      open.set(options, 'history');
      return Reflect.apply(history, client, [channel, options]).finally(() => open.delete(options));
    },
  });
  return () => open.size === 1 && [...open.values()][0]!.includes(':chat:');
}

export type AppChat = ReturnType<Awaited<ReturnType<typeof startApp>>>;
