/** What must compile with a declaration of channels and what must not, with the oldest and the newest supported TypeScript. */
import { existsSync } from 'node:fs';
import { testsThatNeed } from '../needs.js';
import { COMPILERS, compile } from './compile.js';

const CHANNELS = `
  import { z } from 'zod';
  export const channels = {
    'chat:admin:*': { schema: z.object({ command: z.string() }) },
    'chat:free': { history: 1 },
    'chat:*': { schema: z.object({ text: z.string() }), history: 50 },
    'answer:*': { schema: z.string() },
    'team:*:due': { schema: z.object({ at: z.string().transform((text) => new Date(text)) }) },
    trip: { schema: z.object({ at: z.coerce.date<Date>(), to: z.tuple([z.number(), z.string()]) }) },
    tagged: { schema: z.object({ tags: z.array(z.string()).default([]) }) },
    '@*': { schema: z.boolean() },
  };
  export interface Tree { children: Tree[]; at: [number, number]; list: List; markup: Markup }
  type List = [number, List | null];
  type Markup = string | [string, ...Markup[]];
  declare module 'halod/client' {
    interface Register { channels: typeof channels & { tree: { schema: Tree }; level: { schema: 'low' | 'high' } } }
  }`;

const GIVEN = `
  import { createNode, type Node } from 'halod';
  import { type Client, connect, type Message, type Publisher, type Subscription } from 'halod/client';
  import { useChannel, useChannelState, useClient, useMessages, usePresence, useStream } from 'halod/react';
  import * as svelte from 'halod/svelte';
  import * as vue from 'halod/vue';
  import { computed, h, ref } from 'vue';
  declare const node: Node, client: Client, app: Publisher, id: string, n: number, maybe: boolean;
  type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? [] : [wrong: never];
  declare function is<Expected>(): <Actual>(value: Actual, ...check: Same<Actual, Expected>) => void;
  type Chat = { text: string };`;

/** A line that begins with ✗ must not compile, and «…» is a template string. */
function programOf(lines: string): string {
  return (GIVEN + lines)
    .replaceAll('✗', '// @ts-expect-error\n')
    .replace(/«(.*?)»/g, (_, text) => `\`${text.replaceAll('{', '${')}\``);
}

const PUBLISHING = ['node', 'client', 'app', 'useClient()'].map(
  (sender) => `
  ${sender}.publish(«chat:{id}», { text: 'a' }, { id });
  ✗ ${sender}.publish(«chat:{id}», { txet: 1 });
  ✗ ${sender}.publish(«chat:{n}», { text: 'a', more: 1 });
  ✗ ${sender}.publish('chat:1', { text: 'a' }, { kep: false });
  ✗ ${sender}.publish('chat:admin:1', { text: 'a' });
  ✗ ${sender}.publish(maybe ? 'chat:1' : 'answer:1', 'a');
  ✗ ${sender}.publish('chat:1', null);
  ✗ ${sender}.publish('chat:1', 'why', { end: true });
  ✗ ${sender}.publish('level', 'middle');
  ${sender}.publish('level', 'low');
  ${sender}.publish('trip', { at: new Date(), to: [1, 'a'] });
  ${sender}.publish('chat:1', null, { key: id });
  ${sender}.publish('chat:1', null, { end: true });
  ${sender}.publish('chat:1', 'why', { end: 'error' });
  ✗ ${sender}.publish('chat:free', 1);
  ${sender}.publish('chat:free', { text: 'a' });
  ${sender}.publish('other', 1);`,
);

const READING = ['node', 'client'].map(
  (reader) => `
  ${reader}.subscribe(«chat:{id}»).on('message', (m) => is<Chat>()(m.data));
  for await (const m of ${reader}.subscribe('tree', { last: 1 })) is<Tree>()(m.data);
  is<Chat | undefined>()(${reader}.subscribe('chat:1', { state: true }).state.get(id));
  ${reader}.subscribe('trip').on('message', (m) => is<{ at: string; to: [number, string] }>()(m.data));
  is<{ at: string }>()((await ${reader}.history(«team:{n}:due»)).messages[0].data);
  ${reader}.subscribe({ match: 'answer:*' }).on('message', (m) => is<string>()(m.data));
  ${reader}.subscribe({ match: «answer:{id}:*» }).on('state', (all) => is<string | undefined>()(all.get(id)?.get(id)));
  ${reader}.subscribe({ match: 'chat:a*' }).on('message', (m) => is<Chat | { command: string }>()(m.data));
  ${reader}.subscribe({ match: '*' }).on('message', (m) => is<unknown>()(m.data));`,
);

const WORKING = ['node', 'app'].map(
  (server) => `
  ${server}.consume('g', { match: 'answer:*' }, (m) => is<string>()(m.data));
  ${server}.consume('g', { channels: ['answer:1', «@{id}»] }, (m) => is<string | boolean>()(m.data));
  ✗ ${server}.consume('g', { match: 'answer:*' }, (m: Message<number>) => {});
  ${server}.writable(«answer:{id}»).getWriter().write('a');
  ✗ ${server}.writable('answer:1').getWriter().write(1);
  ${server}.publish('team:1:due', { at: new Date() });`,
);

const REACTIVE = Object.entries({ vue: '.value', svelte: '' }).map(
  ([hooks, value]) => `
  is<Chat>()(${hooks}.useChannel(() => (maybe ? «chat:{id}» : null), () => ({ last: n })).messages${value}[0].data);
  is<number>()(${hooks}.useChannel<number>('chat:1').messages${value}[0].data);
  is<Error | undefined>()(${hooks}.useChannel(id).error${value});
  ✗ ${hooks}.useChannel(() => 'chat:1').publish({ txet: 1 });
  is<Chat | undefined>()(${hooks}.useChannelState(() => «chat:{id}»).state${value}.get(id));
  ✗ ${hooks}.useChannelState('chat:1').set(id, 1);
  is<string | undefined>()(${hooks}.useChannelState({ match: 'answer:*' }).state${value}.get(id)?.get(id));
  is<string | undefined>()(${hooks}.useChannelState(() => ({ match: «answer:{id}:*» }) as const).state${value}.get(id)?.get(id));
  ${hooks}.useMessages(() => «chat:{id}», (m) => is<Chat>()(m.data));
  is<boolean | undefined>()(${hooks}.usePresence(id, () => ({ typing: maybe })).members${value}[0].state?.typing);
  is<boolean | undefined>()(${hooks}.usePresence(id, () => ({ typing: maybe })).members${value}[0].states[0].typing);
  is<string>()(${hooks}.useStream(() => (maybe ? «answer:{id}» : undefined)).text${value});
  ✗ ${hooks}.useStream(() => 'chat:1');`,
);

const TYPED = `
  import { channels, type Tree } from './channels.js';
  createNode({ channels });
  ${[...PUBLISHING, ...READING, ...WORKING, ...REACTIVE].join('')}
  client.publish('team:1:due', { at: '2030-01-01' });
  ✗ client.subscribe('chat:1').publish({ txet: 1 });
  ✗ client.subscribe('chat:1').set(id, 1);
  const room: Subscription<Chat> = client.subscribe('chat:1');
  connect('/').on('message', (m) => is<boolean>()(m.data));
  node.on('unreached', ({ messages }) => is<boolean>()(messages[0].data));
  is<Map<string, Chat>>()(await node.channelState('chat:1'));
  node.publishToMany(['chat:1', 'chat:2'], { text: 'a' });
  ✗ node.publishToMany(['chat:1', 'answer:1'], 'a');
  app.publishMany([{ channel: 'chat:1', data: { text: 'a' } }, { channel: «answer:{id}», data: 'a' }]);
  ✗ app.publishMany([{ channel: 'chat:1', data: 'a' }, { channel: 'answer:1', data: 'a' }]);
  app.send({ channel: 'chat:1', data: null, key: id }, () => {});
  ✗ app.send({ channel: «chat:{id}», data: 1 }, () => {});
  is<Chat>()(useChannel(maybe ? «chat:{id}» : null).messages[0].data);
  is<string[] | undefined>()(useChannel('tagged').messages[0].data.tags);
  ✗ useChannel('chat:1').publish({ txet: 1 });
  is<Chat | undefined>()(useChannelState(maybe ? 'chat:1' : null).state.get(id));
  ✗ useChannelState('chat:1').set(id, 1);
  is<string | undefined>()(useChannelState(maybe ? { match: 'answer:*' } : null).state.get(id)?.get(id));
  useMessages(maybe ? «chat:{id}» : null, (m) => is<Chat>()(m.data));
  useMessages({ match: 'answer:*' }, (m) => is<string>()(m.data));
  ✗ useMessages('chat:1', (m: Message<number>) => {});
  is<string>()(useStream(maybe ? «answer:{id}» : null).text);
  is<Chat>()(vue.useChannel(computed(() => «chat:{id}» as const)).messages.value[0].data);
  is<number | undefined>()(vue.usePresence(ref<string>(), ref({ x: n })).members.value[0].state?.x);
  vue.useStream(ref<string>()), vue.useStream(computed(() => id)), vue.useStream('answer:1'), svelte.useStream(id), svelte.useStream(null);
  h(vue.HalodProvider, { url: id });
  ✗ h(vue.HalodProvider, { url: n });
  ✗ useStream('chat:1');`;

/** Compiles with and without the declaration. */
const UNTYPED = `
  client.subscribe<number>('chat:1').on('message', (m) => is<number>()(m.data)).set(id, 'any value');
  node.subscribe<number>({ match: 'chat:*' }).on('message', (m) => is<number>()(m.data));
  app.consume<number>('g', { match: 'chat:*' }, (m) => is<number>()(m.data));
  app.consume('g', { match: id }, (m: Message<number>) => {});
  const withOwnParameter = (m: Message<number>, db = new Map<string, number>()) => db.set(m.id, m.data);
  app.consume('g', { match: id }, withOwnParameter), node.consume<number>('g', { match: id }, withOwnParameter);
  node.consume<number>('g', { match: id }, (m, db: Date = new Date()) => is<number>()(m.data));
  app.consume('g', { match: id }, (m, { signal }) => is<AbortSignal>()(signal));
  node.consume('g', { match: id }, (m, context?) => is<number | undefined>()(context?.attempt));
  node.consume('g', { match: id }, (...all) => is<number>()(all[1].attempt));
  const wrap = (handler: Parameters<Node['consume']>[2]): typeof handler => (m, context) => handler(m, context);
  node.consume = (name, reads, handler, options) => app.consume(name, reads, handler, options);
  ✗ node.consume('g', { match: id }, (m, db: Date) => {});
  is<number>()((await node.history<number>('chat:1')).messages[0].data);
  is<number>()(useChannel<number>('chat:1').messages[0].data);
  useMessages(id, (m: Message<number>) => {});
  useMessages<number>('chat:1', (m) => is<number>()(m.data));
  useStream(id), useStream(null), useChannel(null), usePresence(null);
  const inferred: Subscription<number> = client.subscribe(id);
  const wrapped = <T>(name: string): Subscription<T> => client.subscribe<T>(name);
  const send = <T>(name: string, data: T) => (maybe ? node : client).publish(name, data);
  app.publishMany([id].map((channel) => ({ channel, data: 1 })));
  client.publish = async (channel, data) => app.publish(channel.trim(), data);
  const name: string = id as Parameters<typeof useChannel>[0];`;

const SERVER_ONLY = `import type { Node } from 'halod';
  interface Chat { text: string }
  declare module 'halod/client' { interface Register { channels: { 'chat:*': { schema: Chat } } } }
  export const greet = (node: Node) => node.publish('chat:1', { txet: 'hi' });`;

for (const [age, compiler] of Object.entries(COMPILERS)) {
  const test = testsThatNeed(existsSync(compiler), 'npm ci --prefix test/surroundings/oldest');
  const errorsOf = (files: Record<string, string>): Promise<string> =>
    compile(
      { files, packages: ['zod', '@types/node', '@types/react', 'vue'], flags: ['--skipLibCheck', '--types', 'node'] },
      compiler,
    );

  test(`the ${age} TypeScript types each call by its channel, unless it has a type argument`, async (t) => {
    t.is(
      await errorsOf({ 'channels.ts': CHANNELS, 'typed.ts': programOf(TYPED), 'untyped.ts': programOf(UNTYPED) }),
      '',
    );
  });

  test(`the ${age} TypeScript accepts any data without a declaration, also in generic code`, async (t) => {
    const generic = 'const greet = <C extends string>(name: C) => client.publish(name, 1);';
    t.is(await errorsOf({ 'app.ts': programOf(UNTYPED + generic) }), '');
  });

  test(`the ${age} TypeScript names a wrong field in one line, also in a server that does not import the client`, async (t) => {
    for (const name of ['server.mts', 'server.cts'])
      t.regex(await errorsOf({ [name]: SERVER_ONLY }), /^[^\n]*'txet' does not exist in type 'Chat'[^\n]*\n$/, name);
  });
}
