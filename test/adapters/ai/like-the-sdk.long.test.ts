/**
 * halod/ai differs from the SDK's own transport only as docs/streams.md says. Each situation happens on both, and is followed
 * by a reload and one more question. This file changes globals, and so runs in a worker of its own.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { isDeepStrictEqual } from 'node:util';
import { simulateReadableStream, type UIMessage, type UIMessageChunk } from 'ai';
import { transform } from 'esbuild';
import { ROOT } from '../../architecture/sources.js';
import { testsThatNeed } from '../../needs.js';
import { until } from '../../node/running.js';
import { type AppChat, type AppSetup, startApp, startModel, type Tab } from './chat-app.js';
import { LIBRARIES, loadSdk, type MountedChat, type Sdk } from './sdks.js';

interface Situation extends AppSetup {
  /** The question for the mock model. */
  readonly ask?: string;
  /** What the user does during or after the answer. */
  readonly next?: (chat: MountedChat, app: AppChat) => unknown;
  /** The status and the messages on the SDK's transport, so that both cannot agree by failing alike. */
  readonly shows: string;
  /** The intended difference, by the major version if that matters. */
  readonly differs?: Difference | Partial<Record<6 | 7, Difference>>;
}

type Difference = 'cut' | 'resuming';

const sends =
  (...chunks: UIMessageChunk[]) =>
  (): ReadableStream<UIMessageChunk> =>
    simulateReadableStream({ chunks, initialDelayInMs: null, chunkDelayInMs: null });
const START = { type: 'start' } as const;
const TEXT = [
  { type: 'text-start', id: 't' },
  { type: 'text-delta', id: 't', delta: 'Own' },
  { type: 'text-end', id: 't' },
] as const;
const PHOTO = { type: 'file', mediaType: 'image/png', url: `data:image/png;base64,${'A'.repeat(300_000)}` } as const;

const sendPhoto = (chat: MountedChat) => chat.sendMessage({ text: 'look', files: [PHOTO] });
const decide = (approved: boolean) => async (chat: MountedChat) => {
  const { approval } = chat.messages.at(-1)!.parts.at(-1) as { approval: { id: string } };
  await chat.addToolApprovalResponse({ id: approval.id, approved });
  await until(() => summaryOf(chat).endsWith('Some text'));
};

const SITUATIONS: Record<string, Situation> = {
  'a whole answer': { shows: 'ready: hi, Some text' },
  'a whole answer from Anthropic': { provider: 'anthropic', shows: 'ready: hi, Some text' },
  reasoning: { provider: 'together', ask: 'think', shows: 'ready: think, Hmm Some text' },
  'an empty answer': { ask: 'nothing', shows: 'ready: nothing, ' },
  ...Object.fromEntries(
    ['openai eos', 'openai length', 'openai content_filter', 'together eos', 'anthropic a_new_reason'].map((pair) => {
      const [provider, reason] = pair.split(' ') as [string, string];
      return [
        `the finish reason ${pair}`,
        { provider, ask: `end ${reason}`, shows: `ready: end ${reason}, Some text` },
      ];
    }),
  ),

  'the provider refuses': { ask: 'refuse', shows: 'error: refuse, ' },
  'OpenAI fails halfway': { ask: 'fail', shows: 'error: fail, Some text' },
  'Anthropic fails halfway': { provider: 'anthropic', ask: 'fail', shows: 'error: fail, Some text' },
  'Together just ends': { provider: 'together', ask: 'cut', shows: 'error: cut, Some text' },
  'OpenAI just ends': { provider: 'openai', ask: 'cut', shows: 'ready: cut, Some text', differs: { 7: 'cut' } },
  'Anthropic just ends': { provider: 'anthropic', ask: 'cut', shows: 'ready: cut, Some text', differs: 'cut' },

  'a tool on the server': { ask: 'use search', shows: 'ready: use search, output-available Some text' },
  'a tool that throws': { ask: 'use crash', shows: 'ready: use crash, output-error Some text' },
  'a tool in the page': { ask: 'use locate', shows: 'ready: use locate, output-available Some text' },
  'an approval': { ask: 'use pay', next: decide(true), shows: 'ready: use pay, output-available Some text' },
  'a denial': { ask: 'use pay', next: decide(false), shows: 'ready: use pay, output-denied Some text' },

  'a stop': { ask: 'hang', next: (chat) => chat.stop(), shows: 'ready: hang, Some text' },
  'a regeneration': { next: (chat) => chat.regenerate(), shows: 'ready: hi, Some text' },
  'a regeneration that fails again': {
    ask: 'fail',
    next: (chat) => chat.regenerate(),
    shows: 'error: fail, Some text',
  },
  'an edit': {
    next: (chat) => chat.sendMessage({ text: 'edited', messageId: chat.messages[0]!.id }),
    shows: 'ready: edited, Some text',
  },
  'a cleared page that asks again': {
    next: (chat) => Object.assign(chat, { messages: [] }).sendMessage({ text: 'new' }),
    shows: 'ready: new, Some text',
  },
  'a deleted chat': { next: (chat, app) => app.clear().then(() => (chat.messages = [])), shows: 'ready: ' },
  'a photo': { next: sendPhoto, shows: 'ready: hi, Some text, file look, Some text' },
  'a photo from a page that sends only the last message': {
    sendsOnlyLast: true,
    next: sendPhoto,
    shows: 'ready: hi, Some text, file look, Some text',
  },

  'an app that saves nothing': { savesNothing: true, shows: 'ready: hi, Some text', differs: 'resuming' },
  'a refusal in such an app': { savesNothing: true, ask: 'refuse', shows: 'error: refuse', differs: 'resuming' },
  'a route that throws': { stream: () => JSON.parse(''), shows: 'error: hi', differs: 'resuming' },
  'a stream without `start`': { stream: sends(...TEXT), shows: 'ready: hi, Own', differs: 'resuming' },
  'metadata and data': {
    stream: sends({ ...START, messageMetadata: { a: 1 } }, { type: 'data-note', data: 1 }, ...TEXT, { type: 'finish' }),
    shows: 'ready: hi, data-note Own',
    differs: 'resuming',
  },
  'data before `start`': {
    stream: sends({ type: 'data-note', data: 1 }, { ...START, messageId: 'own' }, ...TEXT, { type: 'finish' }),
    shows: 'ready: hi, data-note Own',
    differs: 'resuming',
  },
  'only transient data': {
    stream: sends(START, { type: 'data-note', data: 1, transient: true }),
    shows: 'ready: hi',
    differs: 'resuming',
  },
};

function summaryOf({ status, messages }: Pick<MountedChat, 'status' | 'messages'>): string {
  const partsOf = ({ parts }: UIMessage): string[] =>
    parts
      .filter(({ type }) => !['step-start', 'custom'].includes(type))
      .map((part) => ('text' in part ? part.text : 'state' in part ? `${part.state}` : part.type));
  return `${status}: ${messages.map((message) => partsOf(message).join(' ')).join(', ')}`;
}

/** Ids are random, so each becomes the number of its first appearance. */
function comparable<T>(value: T): T {
  const ids: unknown[] = [];
  const numbered = (id: unknown): number => (ids.includes(id) ? ids.indexOf(id) : ids.push(id) - 1);
  return JSON.parse(JSON.stringify(value, (key, each) => (key === 'id' ? numbered(each) : each)));
}

/** With `hasOtherTab`, it also waits until a second tab shows the same as the first. */
async function play(app: AppChat, { ask = 'hi', next }: Situation, hasOtherTab = false) {
  const look = async ({ chat, calls }: Tab) => {
    await app.settle();
    const page = { status: chat.status, messages: chat.messages };
    return comparable({ ...page, error: chat.error?.message, calls, saved: app.database.messages });
  };
  const [tab, other] = await Promise.all([app.open(), hasOtherTab && app.open()]);
  const asked = tab.chat.sendMessage({ text: ask });
  await (ask === 'hang' ? until(() => summaryOf(tab.chat).endsWith('Some text')) : asked.then(app.settle));
  await next?.(tab.chat, app);
  // both tabs run a tool of the page, and if the other one continues first, this one's request is aborted in its favour
  if (other && ask === 'use locate' && tab.calls[1] === 'aborted') tab.calls.splice(1, 1);
  const before = await look(tab);
  if (other) {
    const shownIn = ({ chat }: Tab): unknown => JSON.parse(JSON.stringify([chat.status, chat.messages]));
    await until(() => isDeepStrictEqual(shownIn(other), shownIn(tab)), `another tab to show "${summaryOf(before)}"`);
    app.close(other);
  }
  app.close(tab);

  const reloaded = await app.open();
  const after = await look(reloaded);
  await reloaded.chat.sendMessage({ text: 'again' });
  return { before, after, later: await look(reloaded) };
}

const test = testsThatNeed(
  existsSync(join(LIBRARIES, 'node_modules/@ai-sdk/vue')),
  'run npm ci in test/surroundings/ai and test/surroundings/ai-6',
);
const loaded: Partial<Record<6 | 7, Promise<Sdk>>> = {};
const sdkOf = (major: 6 | 7): Promise<Sdk> => (loaded[major] ??= loadSdk(major));

for (const [major, binding] of [
  [6, 'React'],
  [7, 'React'],
  [7, 'Vue'],
  [7, 'Svelte'],
] as const) {
  test(`ai ${major} with ${binding} behaves as on its own transport`, async (t) => {
    t.timeout(600_000);
    const sdk = await sdkOf(major);
    const beginChat = await startApp(t, sdk, binding);
    const compare = async ([name, situation]: [string, Situation]): Promise<void> => {
      const { provider, shows, differs } = situation;
      // what a provider sends does not depend on the binding
      if (provider && (binding !== 'React' || !(provider in sdk.providers))) return;
      const own = await play(beginChat(false, situation), situation);
      // `forgetChat` leaves open tabs as they are
      const halod = await play(beginChat(true, situation), situation, name !== 'a deleted chat');
      t.is(summaryOf(own.before), shows, name);

      const difference = typeof differs === 'object' ? differs[major] : differs;
      const cut = { status: 'error', error: 'the answer was cut off', calls: ['error', 'failed'] };
      t.deepEqual(halod.before, { ...own.before, ...(difference === 'cut' && cut) }, name);
      if (difference === 'resuming') {
        t.deepEqual([halod.after.status, halod.after.messages], ['ready', own.before.messages], `${name}, reloaded`);
        t.is(halod.later.status, own.later.status, `${name}, asked again`);
      } else t.deepEqual([halod.after, halod.later], [own.after, own.later], `${name}, reloaded`);
    };
    await Promise.all(Object.entries(SITUATIONS).map(compare));
  });
}

for (const major of [6, 7] as const) {
  test(`with ai ${major}, the recipe for plain text fails only if the provider's response is incomplete`, async (t) => {
    const sdk = await sdkOf(major);
    const modelOf = await startModel(t, sdk);
    const streamText = (options: Parameters<typeof sdk.ai.streamText>[0]) =>
      sdk.ai.streamText({ ...options, maxOutputTokens: 100, onError() {} });
    for (const path of ['docs/streams.md', 'examples/answers/worker.ts']) {
      const [recipe] = /^function tokensOf.*?^}/ms.exec(await readFile(join(ROOT, path), 'utf8'))!;
      const { code } = await transform(major === 6 ? recipe.replace('.stream', '.fullStream') : recipe, {
        loader: 'ts',
      });
      const run = new Function('streamText', 'model', 'prompt', `${code}; return ${/tokensOf\(.*?\)/.exec(code)![0]}`);
      for (const provider of Object.keys(sdk.providers)) {
        const read = (prompt: string): Promise<string> => text(run(streamText, modelOf(provider), prompt));
        for (const prompt of ['hi', 'end eos', 'end length']) t.is(await read(prompt), 'Some text', provider);
        for (const prompt of ['refuse', 'fail', 'cut'])
          await t.throwsAsync(read(prompt), { message: /cut off|has failed/ }, `${provider}: ${prompt}`);
      }
    }
  });
}
