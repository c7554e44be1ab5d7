/** Streamed answers, which one server writes and a page reads at another. Each reader checks the whole text. */
import assert from 'node:assert/strict';
import type { Server } from 'node:http';
import { Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { Chat } from '@ai-sdk/react';
import { createUIMessageStream, DefaultChatTransport, pipeUIMessageStreamToResponse, type UIMessage } from 'ai';
import { answerChat, HalodChatTransport } from '../../../lib/adapters/ai/index.js';
import { streamStore } from '../../../lib/adapters/resumable-stream/index.js';
import type { Client } from '../../../lib/client/index.js';
import { nowMicros } from '../../harness/clock.js';
import { newName, range } from '../../harness/load.js';
import { packageVersions, requirePeer } from '../../peers/system.js';
import type { Contender, FeatureRow, Trial } from '../row.js';
import { type AppCluster, pageAt, publisherAt, withNodes, withRedis } from '../systems.js';
import { appOf, task } from '../tasks.js';

const TOKEN_LENGTH = 5;
const tokenAt = (i: number) => `${1_000 + (i % 9_000)} `;
const textOf = (tokens: number) => range(tokens).map(tokenAt).join('');

/** Stands in for a language model. */
class Model {
  #controller!: ReadableStreamDefaultController<string>;
  readonly stream = new ReadableStream<string>({ start: (controller) => (this.#controller = controller) });

  /** Gives a token every `everyMs`, or in each turn of the event loop. Resolves with the time of each. */
  async say(tokens: number, everyMs: number): Promise<number[]> {
    const timesMicros: number[] = [];
    for (let i = 0; i < tokens; i++) {
      await (everyMs > 0 ? pause(everyMs) : nextTurn());
      timesMicros.push(nowMicros());
      this.#controller.enqueue(tokenAt(i));
    }
    return timesMicros;
  }

  end(): void {
    this.#controller.close();
  }
}

interface AnswerApp {
  write(id: string, tokens: ReadableStream<string>): unknown;
}

const models = new Map<string, Model>();
const begin = task(async (app: AnswerApp, id: string) => {
  models.set(id, new Model());
  await app.write(id, models.get(id)!.stream);
});
const say = task((_: AnswerApp, id: string, tokens: number, everyMs: number) => models.get(id)!.say(tokens, everyMs));
const end = task((_: AnswerApp, id: string) => {
  models.get(id)!.end();
  models.delete(id);
});

function resumableApp(entry: string, store: object, server: Server): AnswerApp {
  const streams = requirePeer(entry).createResumableStreamContext({ waitUntil: null, ...store });
  server.on('request', async (request, response) => {
    const stream = await streams.resumeExistingStream(request.url!.slice(1));
    response.flushHeaders();
    Readable.fromWeb(stream).pipe(response);
  });
  return {
    write: async (id, tokens) =>
      void (await streams.createNewResumableStream(id, () => tokens)).pipeTo(new WritableStream()),
  };
}

const withWritable = withNodes<AnswerApp>((node) => ({
  write: (id, tokens) => void tokens.pipeTo(node.writable(id, { as: 'alice' })),
}));
const withAdapter = withNodes((node, server) => resumableApp('resumable-stream/generic', streamStore(node), server));
const withResumableStream = withRedis(['ioredis', 'resumable-stream'], (address, server) => {
  const { Redis } = requirePeer('ioredis');
  const store = { publisher: new Redis(address), subscriber: new Redis(address) };
  return resumableApp('resumable-stream/ioredis', store, server);
});

/** How one system writes and reads answers. */
interface Answers {
  begin(id: string): Promise<Pick<Model, 'say'> & { end(): unknown }>;
  read(id: string): Promise<AsyncIterable<string>>;
}

function writerAt({ apps: [app] }: AppCluster<AnswerApp>): Answers['begin'] {
  return async (id) => {
    await begin(app, id);
    return { say: (tokens, everyMs) => say(app, id, tokens, everyMs), end: () => end(app, id) };
  };
}

function readerOf(page: Client): Answers['read'] {
  async function* texts(chunks: AsyncIterable<{ data: string }>) {
    for await (const { data } of chunks) yield data;
  }
  return async (id) => texts(page.subscribe<string>(id, { after: 'start' }));
}

function overHttp(cluster: AppCluster<AnswerApp>): Answers {
  const read = async (id: string) =>
    (await fetch(`${cluster.apps[1].url}/${id}`)).body!.pipeThrough(new TextDecoderStream());
  return { begin: writerAt(cluster), read };
}

async function ofNode(trial: Trial): Promise<Answers> {
  const cluster = await trial.use(withWritable);
  return { begin: writerAt(cluster), read: readerOf(pageAt(trial, cluster.urls[1]!)) };
}

async function ofPublisher(trial: Trial): Promise<Answers> {
  const { urls } = await trial.use(withWritable);
  const backend = publisherAt(trial, urls);
  const begin = async (id: string) => {
    const model = new Model();
    const written = model.stream.pipeTo(backend.writable(id, { as: 'alice' }));
    return { say: model.say.bind(model), end: () => Promise.all([model.end(), written]) };
  };
  return { begin, read: readerOf(pageAt(trial, urls[1]!)) };
}

async function ofAdapter(trial: Trial): Promise<Answers> {
  packageVersions('resumable-stream');
  return overHttp(await trial.use(withAdapter));
}

async function ofRedis(trial: Trial): Promise<Answers> {
  return overHttp(await trial.use(withResumableStream));
}

/** Resolves with the time at which each token has arrived. */
async function readText(chunks: AsyncIterable<string>, expected: string): Promise<number[]> {
  const timesMicros: number[] = [];
  let text = '';
  for await (const chunk of chunks) {
    text += chunk;
    const now = nowMicros();
    while ((timesMicros.length + 1) * TOKEN_LENGTH <= text.length) timesMicros.push(now);
    if (text.length >= expected.length) break;
  }
  assert.ok(text === expected, 'the reader got another text than was written');
  return timesMicros;
}

/** Resolves with the delay of each token. */
async function streamOne(answers: Answers, text: string, everyMs: number): Promise<number[]> {
  const id = newName();
  const writer = await answers.begin(id);
  const reading = readText(await answers.read(id), text);
  const [said, read] = await Promise.all([writer.say(text.length / TOKEN_LENGTH, everyMs), reading]);
  await writer.end();
  return read.map((micros, i) => (micros - said[i]!) / 1_000);
}

type System = (trial: Trial) => Promise<Answers>;

function paced(system: System): Contender {
  return async (trial) => {
    const [answers, tokens] = [await system(trial), 50];
    const streamAll = () => Promise.all(range(trial.size).map(() => streamOne(answers, textOf(tokens), 10)));
    return { units: tokens * trial.size, step: async () => (await streamAll()).flat() };
  };
}

function fast(system: System): Contender {
  return async (trial) => {
    const [answers, text] = [await system(trial), textOf(trial.size)];
    return { units: trial.size, step: () => streamOne(answers, text, 0) };
  };
}

function resumed(system: System): Contender {
  return async (trial) => {
    const [answers, text, id] = [await system(trial), textOf(trial.size), newName()];
    const writer = await answers.begin(id);
    trial.defer(() => writer.end());
    await writer.say(trial.size, 0);
    return { units: trial.size, step: async () => void (await readText(await answers.read(id), text)) };
  };
}

function uiMessageOf(tokens: number) {
  return createUIMessageStream({
    async execute({ writer }) {
      writer.write({ type: 'start' });
      writer.write({ type: 'text-start', id: 'text' });
      for (let i = 0; i < tokens; i++)
        writer.write({ type: 'text-delta', id: 'text', delta: await nextTurn(tokenAt(i)) });
      writer.write({ type: 'text-end', id: 'text' });
      writer.write({ type: 'finish', finishReason: 'stop' });
    },
  });
}

const withChat = withNodes((node, server) => {
  server.on('request', async (request, response) => {
    const body = (await json(request)) as { tokens: number };
    await answerChat(node, { user: 'alice', body }, () => uiMessageOf(body.tokens));
    response.end();
  });
  return {};
});

const startSdkApp = appOf(async (server) => {
  server.on('request', async (request, response) => {
    const { tokens } = (await json(request)) as { tokens: number };
    pipeUIMessageStreamToResponse({ response, stream: uiMessageOf(tokens) });
  });
});

async function sdkApp() {
  const { url, pid } = await startSdkApp();
  return { url, pids: () => [pid] };
}

async function ask(chat: Chat<UIMessage>, text: string) {
  await chat.sendMessage({ text: 'Why?' });
  if (chat.error) throw chat.error;
  assert.ok((chat.messages.at(-1)!.parts.at(-1) as { text?: string }).text === text, 'the chat shows another text');
  return undefined;
}

const RESUMABLE = 'resumable-stream + Redis';
const TOKENS = { unit: 'a token', input: 'tokens', sizes: [200, 20_000] } as const;

export const ROWS: readonly FeatureRow[] = [
  { name: 'stream-fast', ...TOKENS, halod: fast(ofNode), peer: [RESUMABLE, fast(ofRedis)] },
  {
    name: 'stream-paced',
    unit: 'a token',
    input: 'answers at 100 tokens a second',
    sizes: [1, 30],
    halod: paced(ofNode),
    peer: [RESUMABLE, paced(ofRedis)],
  },
  { name: 'stream-resume', ...TOKENS, halod: resumed(ofNode), peer: [RESUMABLE, resumed(ofRedis)] },
  { name: 'publisher-stream', ...TOKENS, halod: fast(ofPublisher), peer: [RESUMABLE, fast(ofRedis)] },
  { name: 'resumable-stream', ...TOKENS, halod: fast(ofAdapter), peer: [RESUMABLE, fast(ofRedis)] },
  {
    name: 'use-chat',
    ...TOKENS,
    async halod(trial) {
      const [{ apps, urls }, text] = [await trial.use(withChat), textOf(trial.size)];
      const client = pageAt(trial, urls[1]!, 'alice');
      const transport = new HalodChatTransport({ api: apps[0].url, client, body: { tokens: trial.size } });
      const step = () => {
        const chat = new Chat({ id: newName(), transport });
        const stopFollowing = transport.follow(chat);
        return ask(chat, text).finally(stopFollowing);
      };
      return { units: trial.size, step };
    },
    peer: [
      "The AI SDK's transport",
      async (trial) => {
        const [{ url }, text] = [await trial.use(sdkApp), textOf(trial.size)];
        const transport = new DefaultChatTransport({ api: url, body: { tokens: trial.size } });
        return { units: trial.size, step: () => ask(new Chat({ id: newName(), transport }), text) };
      },
    ],
  },
];
