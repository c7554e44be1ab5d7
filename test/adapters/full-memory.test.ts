/** What users store through adapters. If one of them fills a node's memory, the older messages of others stay. */

import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider';
import { Hocuspocus, Server } from '@hocuspocus/server';
import { createUIMessageStream } from 'ai';
import test, { type ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import { answerChat, chatPrefix } from '../../lib/adapters/ai/index.js';
import { channelOf, createPubSub } from '../../lib/adapters/graphql/index.js';
import { createExtension } from '../../lib/adapters/hocuspocus/index.js';
import { streamStore } from '../../lib/adapters/resumable-stream/index.js';
import type { Node } from '../../lib/index.js';
import { readPage } from '../docs/pages.js';
import { startNode, until } from '../node/running.js';
import { client, RECOVERY, serve } from './socket-io-servers.js';

const LARGE = 'x'.repeat(800_000);
/** These overfill the node, although each fits into the history of one channel. */
const FLOOD = [LARGE, LARGE, LARGE, LARGE];
const SMALL = LARGE.slice(0, 50_000);

/** Starts a node whose memory is nearly full of the app's messages. */
async function crowdedNode(t: ExecutionContext): Promise<Node> {
  const node = await startNode(t, { historyMemory: 16 * 2 ** 20, slots: 64 });
  node.on('warning', () => undefined);
  await node.publish('room', 'the oldest message', { as: 'alice' });
  await Promise.all(Array.from({ length: 280 }, (_, i) => node.publish(`news:${i}`, new Uint8Array(SMALL.length))));
  return node;
}

/** Waits until the node has evicted enough, and checks that the oldest messages and those of these channels are left. */
async function checkKept(t: ExecutionContext, node: Node, ...channels: string[]): Promise<void> {
  const { store } = node.core.channels;
  await until(() => store.sizes.removed > 0 && store.bytes <= 16 * 2 ** 20, 'an eviction');
  for (const channel of ['room', 'news:0', ...channels])
    t.like(await node.history(channel, { after: 'start' }), { gap: false }, channel);
}

async function ask(node: Node, user: string, turn: string, photo: string, answer: string): Promise<void> {
  const parts = [{ type: 'file', mediaType: 'image/png', url: `data:image/png;base64,${photo}` }];
  const body = { messages: [{ id: turn, role: 'user', parts }], halod: { id: turn, chat: 'one', turn } };
  const generate = () =>
    createUIMessageStream({ execute: ({ writer }) => writer.write({ type: 'data-text', data: answer }) });
  await new Promise((waitUntil, reject) => answerChat(node, { user, body, waitUntil }, generate).catch(reject));
}

for (const [what, photo, answer] of [
  ['photos', LARGE, ''],
  ['answers', '', LARGE],
] as const) {
  test(`the ${what} in a user's AI chat evict only that user's messages`, async (t) => {
    const node = await crowdedNode(t);
    const bob = 'bob:%3A*';
    await ask(node, 'alice', 'first', '', 'Hello');
    await node.publish('notes', 'an old message', { as: bob });
    await Promise.all(FLOOD.map((_, i) => ask(node, bob, `turn${i}`, photo, answer)));
    await checkKept(t, node, `${chatPrefix('alice')}chat:one`);
    t.like(await node.history('notes'), { messages: [], gap: true }, 'chats and messages share one account');
  });
}

test("the manual's recipe erases the AI chats of one user", async (t) => {
  const node = await startNode(t, { slots: 64 });
  const users = ['alice', 'alice:2', 'alice2'];
  for (const user of users) await ask(node, user, 'first', 'photo', 'Hello');
  const page = await readPage('docs/messages.md');
  const [, recipe] = /import { chatPrefix }.*?\n(.*?)```/s.exec(page)!;
  await new Function('node', 'chatPrefix', `return (async () => { ${recipe} })()`)(node, chatPrefix);
  for (const user of users) {
    const { channels } = await node.channels({ match: `${chatPrefix(user)}*` });
    t.is(channels.filter(({ messages }) => messages > 0).length, user === 'alice' ? 0 : 4, user);
  }
});

for (const options of [undefined, { as: 'bob' }]) {
  test(`GraphQL payloads evict only ${options ? 'those of their user' : 'other payloads'}`, async (t) => {
    const node = await crowdedNode(t);
    const pubsub = createPubSub(node);
    await pubsub.publish('said:kitchen', 'Dinner!');
    for (let i = 0; i < 64; i++) await pubsub.publish(`said:${i}`, SMALL, options);
    await checkKept(t, node, ...(options ? [channelOf('said:kitchen')] : []));
  });
}

/** Bob writes a text into each of these documents, through a Hocuspocus server of his own. */
async function edit(t: ExecutionContext, node: Node, userOf: (context: { user: string }) => string, texts: string[]) {
  const server = new Server({
    quiet: true,
    port: 0,
    address: '127.0.0.1',
    stopOnSignals: false,
    onAuthenticate: async () => ({ user: 'bob' }),
    extensions: [createExtension(node, { userOf })],
  });
  await server.listen();
  const socket = new HocuspocusProviderWebsocket({ url: server.webSocketURL, WebSocketPolyfill: WebSocket });
  const providers = texts.map((text, i) => {
    const provider = new HocuspocusProvider({ websocketProvider: socket, name: `bob${i}` });
    provider.attach();
    provider.document.getText().insert(0, text);
    return provider;
  });
  t.teardown(async () => {
    for (const provider of providers) provider.destroy();
    socket.destroy();
    await server.destroy();
  });
  await until(() => providers.every((each) => each.isSynced && !each.hasUnsyncedChanges), 'synced documents');
}

/** Changes a document from the server's side, where no user is known. */
async function editDirectly(t: ExecutionContext, node: Node, name: string, text: string): Promise<void> {
  const connection = await new Hocuspocus({ extensions: [createExtension(node)] }).openDirectConnection(name);
  t.teardown(() => connection.disconnect());
  connection.document!.getText().insert(0, text);
}

test('changes of documents evict only other changes', async (t) => {
  const node = await crowdedNode(t);
  for (const [i, text] of FLOOD.entries()) await editDirectly(t, node, `page${i}`, text);
  await checkKept(t, node);
});

test('changes of documents evict only those of their user', async (t) => {
  const node = await crowdedNode(t);
  await editDirectly(t, node, 'alice', 'not saved yet');
  await edit(t, node, ({ user }) => user, FLOOD);
  await checkKept(t, node, '#hocuspocus#alice');
});

test('a change reaches other servers even if userOf returns an invalid name', async (t) => {
  const node = await startNode(t, { slots: 64 });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  await edit(t, node, () => 7 as never, ['Hello']);
  await until(() => warnings.length > 0, 'a warning');
  t.regex(warnings[0]!, /userOf.*user name/);
  const { messages } = await node.history('#hocuspocus#bob0');
  t.true(messages.some(({ data }) => Buffer.from(data as Uint8Array).includes('Hello')));
});

test("Socket.IO's sessions and events evict only each other", async (t) => {
  const node = await crowdedNode(t);
  const { io, url } = await serve(t, node, RECOVERY);
  // neither the sessions nor the events alone reach an eighth of the memory
  io.on('connection', (socket) => (socket.data = SMALL));
  await Promise.all(Array.from({ length: 32 }, () => client(t, url, [])));
  for (const namespace of ['/a', '/b']) io.of(namespace).emit('said', LARGE);
  await checkKept(t, node);
});

test('the chunks of resumed streams evict only each other', async (t) => {
  const node = await crowdedNode(t);
  const { publisher } = streamStore(node);
  await publisher.set('resumable-stream:rs:sentinel:alice', '1');
  // the package sends the whole text so far to a new channel each time that a page resumes
  for (const [i, text] of FLOOD.entries()) await publisher.publish(`resumable-stream:rs:chunk:${i}`, text);
  await checkKept(t, node, '#resumable-stream:rs:sentinel:alice');
});
