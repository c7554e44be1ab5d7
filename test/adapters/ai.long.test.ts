/** halod/ai with the SDK's `Chat`, a remote publisher and tokens. test/examples runs `useChat` in a browser. */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { Chat } from '@ai-sdk/react';
import { createUIMessageStream, streamText, type UIMessage, type UIMessageChunk } from 'ai';
import { MockLanguageModelV3 } from 'ai/test';
import test, { type ExecutionContext } from 'ava';
import { transform } from 'esbuild';
import {
  answerChat,
  chatPrefix,
  forgetChat,
  HalodChatTransport,
  type HalodChatTransportOptions,
} from '../../lib/adapters/ai/index.js';
import { connect, publisher } from '../../lib/client/index.js';
import { createToken, type GivenOptions, type Node } from '../../lib/index.js';
import { readPage } from '../docs/pages.js';
import { startNode, until } from '../node/running.js';

const apiKey = 'the api key of this test';
const secret = 'the token secret of this test, which is long';
const USER = 'a:b';

type Channels = NonNullable<Parameters<typeof createToken>[0]['channels']>;
type TabOptions = Partial<HalodChatTransportOptions> & { messages?: UIMessage[] };

async function setUp(t: ExecutionContext, generate: Parameters<typeof answerChat>[2], options: GivenOptions = {}) {
  const node = await startNode(t, { apiKey, tokenSecret: secret, ...options });
  const halod = publisher(node.url, { apiKey });
  t.teardown(() => halod.close());
  const requests: RequestInit[] = [];
  const answers: Promise<void>[] = [];
  const route: typeof fetch = async (_url, init) => {
    requests.push(init!);
    const waitUntil = (ended: Promise<void>) => answers.push(ended);
    await answerChat(halod, { user: USER, body: JSON.parse(init!.body as string), waitUntil }, generate);
    return new Response();
  };
  const login = (user: string, channels: Channels = [`${chatPrefix(user)}*`]) => {
    const client = connect(node.url, { getToken: () => createToken({ user, secret, channels }) });
    t.teardown(() => client.close());
    return client;
  };
  const openTab = ({ messages = [], client = login(USER), ...options }: TabOptions = {}) => {
    const transport = new HalodChatTransport({ client, fetch: route, ...options });
    const finished: UIMessage[] = [];
    const chat = new Chat({ id: 'one', messages, transport, onFinish: ({ message }) => finished.push(message) });
    const leave = transport.follow(chat);
    t.teardown(leave);
    return Object.assign(chat, { finished, leave, comeBack: () => t.teardown(transport.follow(chat)) });
  };
  return { node, halod, requests, answers, route, login, openTab };
}

const ENDINGS = ['stop', 'error', 'silence', 'hang'] as const;

/** Says "Half", and then ends in the given way. */
function modelThatEnds(ending: (typeof ENDINGS)[number]): MockLanguageModelV3 {
  return new MockLanguageModelV3({
    doStream: async ({ abortSignal }) => ({
      stream: new ReadableStream({
        start(parts) {
          abortSignal?.throwIfAborted();
          parts.enqueue({ type: 'text-start', id: 't' });
          parts.enqueue({ type: 'text-delta', id: 't', delta: 'Half' });
          if (ending === 'hang') return abortSignal!.addEventListener('abort', () => parts.error(abortSignal!.reason));
          const usage = { inputTokens: {}, outputTokens: {} } as never;
          if (ending !== 'silence')
            parts.enqueue({ type: 'finish', finishReason: { unified: ending, raw: ending }, usage });
          parts.close();
        },
      }),
    }),
  });
}

const wholeAnswer = () => streamText({ model: modelThatEnds('stop'), prompt: 'Hi' }).toUIMessageStream();
const textsOf = (messages: UIMessage[]): string[] =>
  messages.map(({ parts }) => parts.map((part) => (part.type === 'text' ? part.text : '')).join(''));

test('a page that opens after 20,000 chunks and 3 MB gets them all, with the default history', async (t) => {
  t.timeout(600_000);
  const words = Array.from({ length: 20_000 }, (_, i) => `${i} `);
  const data = '語😀"語\n語'.repeat(200_000);
  const { openTab } = await setUp(t, () =>
    createUIMessageStream({
      async execute({ writer }) {
        writer.write({ type: 'text-start', id: 't' });
        for (const [i, delta] of words.entries()) {
          writer.write({ type: 'text-delta', id: 't', delta });
          // slow enough for more messages than one channel keeps
          if (i % 18 === 0) await sleep(42);
        }
        writer.write({ type: 'data-large', data });
      },
    }),
  );
  const early = openTab();
  await early.sendMessage({ text: 'Count' });
  const late = openTab();
  await until(() => late.finished.length > 0);
  for (const { error, messages } of [early, late]) {
    t.is(error, undefined);
    t.true(textsOf(messages).join() === `Count,${words.join('')}`);
    t.true(messages[1]!.parts.some((part) => 'data' in part && part.data === data));
  }
});

for (const ending of ENDINGS) {
  const isWhole = ending === 'stop';
  const call = { model: modelThatEnds(ending), prompt: 'Hi', ...(ending === 'hang' && { timeout: 500 }) };

  test(`an answer that ends with ${ending} ${isWhole ? 'is done' : 'fails'}, and a reload shows its text`, async (t) => {
    const { openTab } = await setUp(t, (abortSignal) => streamText({ ...call, abortSignal }).toUIMessageStream());
    const tab = openTab();
    await tab.sendMessage({ text: 'Hi' });
    const reloaded = openTab();
    await until(() => reloaded.finished.length > 0);
    t.deepEqual([tab.status, reloaded.status], [isWhole ? 'ready' : 'error', 'ready']);
    t.deepEqual(reloaded.messages, tab.messages);
  });

  test(`in the recipe for plain text, an answer that ends with ${ending} ${isWhole ? 'is done' : 'fails'}`, async (t) => {
    for (const path of ['docs/streams.md', 'examples/answers/worker.ts']) {
      const [recipe] = /^function tokensOf.*?^}/ms.exec(await readPage(path))!;
      const { code } = await transform(recipe, { loader: 'ts' });
      const run = new Function('streamText', 'model', `${code}; return tokensOf()`);
      const piped = run((options: object) => streamText({ ...options, ...call })).pipeTo(new WritableStream());
      await (isWhole ? t.notThrowsAsync(piped) : t.throwsAsync(piped, { message: /cut off|has failed/ }));
    }
  });
}

for (const [ending, status] of [
  ['after its text is done', 'ready'],
  ['in the middle of its text', 'error'],
] as const) {
  test(`a stream that closes without \`finish\` ${ending} has the status ${status}`, async (t) => {
    const { openTab } = await setUp(t, () =>
      createUIMessageStream({
        execute({ writer }) {
          writer.write({ type: 'start' });
          writer.write({ type: 'text-start', id: 't' });
          writer.write({ type: 'text-delta', id: 't', delta: 'Cached' });
          if (status === 'ready') writer.write({ type: 'text-end', id: 't' });
        },
      }),
    );
    const tab = openTab();
    await tab.sendMessage({ text: 'Hi' });
    t.deepEqual([tab.status, ...textsOf(tab.messages)], [status, 'Hi', 'Cached']);
  });
}

for (const [name, first] of Object.entries({
  'a data part': [{ type: 'data-city', data: 'Paris' }],
  'several parts': [1, 2, 3].map((data) => ({ type: 'data-step' as const, data })),
  metadata: [{ type: 'message-metadata', messageMetadata: { a: 1 } }],
} satisfies Record<string, UIMessageChunk[]>)) {
  test(`${name} before the model's stream: every tab shows one answer, with the id that the server saves`, async (t) => {
    const saved: UIMessage[] = [];
    const { openTab } = await setUp(t, () =>
      createUIMessageStream({
        execute({ writer }) {
          for (const chunk of first) writer.write(chunk);
          writer.merge(wholeAnswer());
        },
        onEnd: ({ responseMessage }) => void saved.push(responseMessage),
      }),
    );
    const tab = openTab();
    await tab.sendMessage({ text: 'Hi' });
    const reloaded = openTab();
    await until(() => reloaded.finished.length > 0);
    for (const { messages } of [tab, reloaded]) t.deepEqual(messages.slice(1), saved);
  });
}

test('only its user reads or stops an answer, and the server then saves the text so far', async (t) => {
  const saved: unknown[] = [];
  const { node, openTab, login, answers } = await setUp(t, (abortSignal) =>
    streamText({ model: modelThatEnds('hang'), prompt: 'Hi', abortSignal }).toUIMessageStream({
      onFinish: ({ isAborted, messages }) => void saved.push(isAborted, ...textsOf(messages)),
    }),
  );
  const [asking, watching] = [openTab(), openTab()];
  const asked = asking.sendMessage({ text: 'Hi' });
  await until(() => textsOf(watching.messages)[1] === 'Half');
  asking.leave();
  await asked;

  const chat = `${chatPrefix(USER)}chat:one`;
  const { answer } = (await node.history(chat)).messages[0]!.data as { answer: string };
  for (const other of ['a', '*', 'a%3Ab'].map((user) => login(user))) {
    for (const channel of [chat, `${chatPrefix(USER)}answer:${answer}:0`]) {
      await t.throwsAsync(other.history(channel), { code: 'forbidden' });
      await t.throwsAsync(other.publish(channel, 'stopped', { end: 'error' }), { code: 'forbidden' });
    }
  }
  t.is(watching.status, 'streaming');
  await watching.stop();
  await Promise.all(answers);
  t.deepEqual(saved, [true, 'Half']);
});

test('no question is sent if users could read or stop the chats of others', async (t) => {
  const { node, openTab, login, requests } = await setUp(t, wholeAnswer);
  const own = [`${chatPrefix(USER)}*`];
  for (const channels of [['*'], { sub: ['ai:*'], pub: own }, { sub: own, pub: ['ai:*'] }]) {
    const tab = openTab({ client: login(USER, channels) });
    await tab.sendMessage({ text: 'A secret' });
    t.regex(tab.error!.message, /reach each other's chats/);
  }
  t.is(requests.length, 0);
  t.is(node.stats.refusedChannels, 0, 'the check does not alarm operators');
});

test('a stop during the request cancels the model, even if the writer is some segments ahead', async (t) => {
  let signal: AbortSignal | undefined;
  const { node, openTab, route } = await setUp(t, (abortSignal) => {
    signal = abortSignal;
    return new ReadableStream<UIMessageChunk>({
      start: (chunks) => chunks.enqueue({ type: 'data-large', data: 'x'.repeat(600_000) }),
    });
  });
  let isAhead = false;
  node.subscribe({ match: 'ai:*:2' }, { after: 'start' }).on('message', () => (isAhead = true));
  const tab = openTab({
    fetch: async (url, init) => {
      await tab.stop();
      const response = await route(url, init);
      await until(() => isAhead);
      return response;
    },
  });
  await tab.sendMessage({ text: 'Hi' });
  await until(() => signal?.aborted === true);
  t.is(tab.status, 'ready');
});

test('a saved answer is not replayed, and a custom request reaches the route and the other tab', async (t) => {
  const { openTab, requests } = await setUp(t, wholeAnswer);
  const tab = openTab({
    headers: { 'x-app': '1' },
    body: { a: 1 },
    prepareSendMessagesRequest: ({ body }) => ({ body: { ...body } }),
  });
  await tab.sendMessage({ text: 'First' }, { body: { b: 2 } });
  t.like(requests[0]!.headers, { 'x-app': '1' });
  t.like(JSON.parse(requests[0]!.body as string), { a: 1, b: 2, messages: undefined });

  const reloaded = openTab({ messages: tab.messages });
  await reloaded.sendMessage({ text: 'Second' });
  await until(() => tab.finished.length === 2);
  await tab.sendMessage({ text: 'Edited', messageId: tab.messages[2]!.id });
  await until(() => reloaded.finished.at(-1)!.id === tab.lastMessage!.id);
  t.deepEqual(textsOf(reloaded.messages), ['First', 'Half', 'Edited', 'Half']);
  t.is(reloaded.finished.length, 2);
});

/** Hides a tab in the middle of an answer. Another tab sees the rest, and asks twice more. */
async function hideDuringAnswer(t: ExecutionContext, options?: GivenOptions) {
  let isHidden = false;
  const generate = () =>
    createUIMessageStream({
      async execute({ writer }) {
        writer.write({ type: 'start' });
        writer.write({ type: 'text-start', id: 't' });
        writer.write({ type: 'text-delta', id: 't', delta: 'Half' });
        await until(() => isHidden);
        writer.write({ type: 'text-delta', id: 't', delta: ' and half' });
        writer.write({ type: 'finish' });
      },
    });
  const { openTab, requests } = await setUp(t, generate, options);
  const [hidden, other] = [openTab(), openTab()];
  const asked = other.sendMessage({ text: 'First' });
  await until(() => [hidden, other].every(({ messages }) => textsOf(messages)[1] === 'Half'));
  hidden.leave();
  await hidden.stop();
  isHidden = true;
  await asked;
  for (const text of ['Second', 'Third']) await other.sendMessage({ text });
  return { openTab, requests, hidden, other };
}

test('a page that was hidden, or opens with old messages, gets all that it has missed', async (t) => {
  const { openTab, hidden, other } = await hideDuringAnswer(t);
  hidden.comeBack();
  for (const tab of [hidden, openTab({ messages: other.messages.slice(0, 2) })]) {
    await until(() => tab.finished.at(-1)?.id === other.lastMessage!.id);
    t.deepEqual(textsOf(tab.messages), textsOf(other.messages));
  }
  hidden.comeBack();
  await hidden.sendMessage({ text: 'Fourth' });
  t.is(hidden.finished.length, 5, 'whole answers are not replayed');
});

for (const kind of ['chat', 'answer']) {
  test(`a page that was hidden fails and asks nothing if the start of the ${kind} has expired`, async (t) => {
    const { requests, hidden } = await hideDuringAnswer(t, { channels: { [`ai:*:${kind}:*`]: { history: 2 } } });
    hidden.comeBack();
    await until(() => /reload the page/.test(`${hidden.error}`));
    await hidden.sendMessage({ text: 'Fourth' });
    t.is(hidden.status, 'error');
    t.is(requests.length, 3);
  });
}

test.serial('a shutdown that interrupts an answer waits until the app has saved it', async (t) => {
  const node = await startNode(t);
  let saved: string[] = [];
  const body = { messages: [{ id: 'm', role: 'user', parts: [] }], halod: { id: 'r', chat: 'one', turn: 'r' } };
  await answerChat(node, { user: USER, body }, (abortSignal) =>
    streamText({ model: modelThatEnds('hang'), prompt: 'Hi', abortSignal }).toUIMessageStream({
      async onFinish({ messages }) {
        await sleep(50);
        saved = textsOf(messages);
      },
    }),
  );
  await node.close();
  t.deepEqual(saved, ['Half']);
});

/** Announces an answer to the question `q`, and writes it without `promptSegments` or `settled`. The caller ends the returned segment. */
async function beginBareAnswer(node: Node) {
  const segment = node.writable(`${chatPrefix(USER)}answer:old:0`).getWriter();
  const lines = [
    { type: 'halod-prompt', message: { id: 'q', role: 'user', parts: [{ type: 'text', text: 'Hi' }] } },
    { type: 'text-start', id: 't' },
    { type: 'text-delta', id: 't', delta: 'Half' },
  ];
  await segment.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  await node.publish(`${chatPrefix(USER)}chat:one`, {
    type: 'started',
    answer: 'old',
    request: 'r',
    message: 'q',
    parts: 1,
  });
  return segment;
}

test('if an answer fails and never settles, only the pages that were open show an error', async (t) => {
  const { node, openTab } = await setUp(t, wholeAnswer);
  const segment = await beginBareAnswer(node);
  const watching = openTab();
  await until(() => textsOf(watching.messages)[1] === 'Half');
  await segment.abort(new Error('the server has died'));
  await until(() => watching.status === 'error');

  const reloaded = openTab();
  await until(() => reloaded.finished.length > 0);
  t.deepEqual([reloaded.status, ...textsOf(reloaded.messages)], ['ready', 'Hi', 'Half']);
});

test('a page that opens after the text of an unsettled answer has expired shows no error', async (t) => {
  const { node, openTab, login } = await setUp(t, wholeAnswer, { channels: { 'ai:*:answer:*': { history: 0 } } });
  await (await beginBareAnswer(node)).abort(new Error('the server has died'));
  const client = login(USER);
  const subscribe = client.subscribe.bind(client);
  let hasGap = false;
  Object.assign(client, {
    subscribe: (name: string, options: object) => subscribe(name, options).on('gap', () => (hasGap = true)),
  });
  const reloaded = openTab({ client });
  await until(() => hasGap);
  t.deepEqual([reloaded.status, reloaded.finished], ['ready', []]);
});

test('after forgetChat, no page catches up on earlier answers, but all get the later ones', async (t) => {
  const { halod, openTab } = await setUp(t, wholeAnswer);
  const [asking, hidden] = [openTab(), openTab()];
  await hidden.sendMessage({ text: 'First' });
  await until(() => asking.finished.length === 1);
  hidden.leave();
  await asking.sendMessage({ text: 'A secret' });
  await forgetChat(halod, { user: USER, id: 'one' });
  asking.messages = asking.messages.slice(0, 2);
  await asking.sendMessage({ text: 'Third' });

  hidden.comeBack();
  for (const tab of [hidden, openTab({ messages: asking.messages.slice(0, 2) })]) {
    await until(() => tab.finished.at(-1)?.id === asking.lastMessage!.id);
    t.deepEqual(textsOf(tab.messages), ['First', 'Half', 'Third', 'Half']);
    t.is(tab.finished.length, tab === hidden ? 2 : 1);
  }
  await t.throwsAsync(forgetChat(halod, { user: USER } as never), { message: /chat's id/ });
});

test('a page uploads its attachment once and does not download it, while another tab gets it', async (t) => {
  const { openTab, login, requests } = await setUp(t, wholeAnswer);
  const photo = { type: 'file', mediaType: 'image/png', url: `data:,${'A'.repeat(600_000)}` } as const;
  const client = login(USER);
  const subscribe = client.subscribe.bind(client);
  let downloaded = '';
  Object.assign(client, {
    subscribe: (name: string, options: object) =>
      subscribe(name, options).on('message', ({ data }) => (downloaded += JSON.stringify(data))),
  });
  const other = openTab();
  const prepareSendMessagesRequest = ({ messages }: { messages: UIMessage[] }) => ({ body: { last: messages.at(-1) } });
  await openTab({ client, prepareSendMessagesRequest, messageField: 'last' }).sendMessage({ files: [photo] });
  t.is((requests[0]!.body as string).split(photo.url).length - 1, 1);
  t.true(downloaded.includes('Half') && !downloaded.includes('AAAAAAAA'));
  await until(() => other.finished.length > 0);
  t.true(isDeepStrictEqual(other.messages[0]!.parts, [photo]));
});

test('a continuation whose route has thrown can be tried again', async (t) => {
  let calls = 0;
  const { openTab } = await setUp(t, () => (++calls === 2 ? Promise.reject(new Error('No credit')) : wholeAnswer()));
  const tab = openTab();
  await tab.sendMessage({ text: 'Hi' });
  await tab.sendMessage();
  t.is(tab.error?.message, 'No credit');
  // the page does not continue until it has seen that the failed answer is its own
  for (let i = 0; i < 400 && calls < 3; i++) await sleep(50).then(() => tab.sendMessage());
  t.deepEqual([tab.status, ...textsOf(tab.messages)], ['ready', 'Hi', 'HalfHalf']);
});

test("a hook that keeps its functions when the id changes, as Vue's does, starts afresh in the next chat", async (t) => {
  let answer = () =>
    new ReadableStream<UIMessageChunk>({ start: (chunks) => chunks.enqueue({ type: 'text-start', id: 't' }) });
  const { openTab, login, route } = await setUp(t, () => answer());
  const first = openTab();
  void first.sendMessage({ text: 'Hi' });
  await until(() => first.status === 'streaming');
  first.leave();

  answer = wholeAnswer;
  const transport = new HalodChatTransport({ client: login(USER), fetch: route });
  const next = Object.assign(new Chat({ id: 'two', transport }), { stop: first.stop });
  t.teardown(transport.follow(next));
  await next.sendMessage({ text: 'Hi' });
  t.deepEqual([next.status, ...textsOf(next.messages)], ['ready', 'Hi', 'Half']);
});

test('a request that arrives twice calls the model once', async (t) => {
  const { openTab, route, answers } = await setUp(t, wholeAnswer);
  const tab = openTab({ fetch: async (url, init) => (await Promise.all([route(url, init), route(url, init)]))[0] });
  await tab.sendMessage({ text: 'Hi' });
  t.deepEqual(textsOf(tab.messages), ['Hi', 'Half']);
  t.is(answers.length, 1);
});

test('a refused request and mistakes in the setup give errors that say why', async (t) => {
  const { halod, openTab } = await setUp(t, wholeAnswer);
  const unfollowed = openTab();
  unfollowed.leave();
  for (const [tab, message] of [
    [unfollowed, /transport.follow/],
    [openTab({ fetch: async () => new Response('No credit', { status: 402 }) }), /No credit/],
    [openTab({ fetch: async () => new Response() }), /awaits answerChat/],
  ] as const) {
    await tab.sendMessage({ text: 'Hi' });
    t.regex(tab.error!.message, message);
  }
  await t.throwsAsync(answerChat(halod, { user: '', body: {} }, wholeAnswer), { message: /logged-in user/ });
  for (const body of [undefined, { messages: [] }, { halod: 1 }])
    await t.throwsAsync(answerChat(halod, { user: USER, body }, wholeAnswer), { message: /whole parsed body/ });
});
