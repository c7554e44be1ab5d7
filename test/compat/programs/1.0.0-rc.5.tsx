/** Written for 1.0.0-rc.5: a node inside a framework, chosen channels, retries of jobs, `useChat`, Vue and Svelte. */
import { useChat } from '@ai-sdk/react';
import { type LanguageModel, streamText } from 'ai';
import { createNode, type Node, type NodeInfo, type SharedNodeOptions, sharedNode, toRequest } from 'halod';
import { type AnswerOptions, answerChat, chatPrefix, HalodChatTransport, type HalodChatTransportOptions } from 'halod/ai';
import { type ConsumeOptions, connect, publisher } from 'halod/client';
import * as svelte from 'halod/svelte';
import { createToken, type NewToken } from 'halod/token';
import * as vue from 'halod/vue';
import { useEffect } from 'react';
import { h, ref } from 'vue';

declare function show(...shown: (string | number | boolean | null | undefined)[]): void;
declare function sessionOf(headers: Headers): Promise<{ id: string } | null>;
declare function waitUntil(promise: Promise<void>): void;
declare const model: LanguageModel;
declare const member: NodeInfo;

interface Said {
  text: string;
}

const options: SharedNodeOptions = {
  deployment: 'blue',
  messageSize: '1MB',
  authenticate: async (req) => {
    const request: Request = toRequest(req);
    const session = await sessionOf(request.headers);
    return session && { user: session.id };
  },
  authorize: ({ user }, _action, channel) => channel.startsWith(chatPrefix(user)),
  subscriptions: async ({ user }) => [`inbox:${user}`],
};
const node: Node = await sharedNode(options);
await createNode({ handleSignals: true, messageSize: 200_000, subscriptions: () => ['news'] });
await createNode({ authUrl: 'http://127.0.0.1:3000/auth', authSubscriptions: true });
show(node.options.messageSize, node.options.deployment, member.deployment);

const app = publisher('http://127.0.0.1:7400', { apiKey: 'key' });
const retries: ConsumeOptions = { attempts: 10, backoff: 30 };
node.consume<Said>('mail', { match: 'room:*' }, ({ data }) => show(data.text), retries);
app.consume<Said>('log', { match: 'room:*' }, ({ data }) => show(data.text), retries);

const claims: NewToken = { secret: 'secret', user: 'ann', channels: [`${chatPrefix('ann')}*`] };
const token: string = await createToken(claims);

export async function POST(request: Request): Promise<Response> {
  const asked: AnswerOptions = { user: 'ann', body: await request.json() };
  const generate = (abortSignal: AbortSignal) => streamText({ model, prompt: 'hi', abortSignal }).toUIMessageStream();
  await answerChat(node, asked, generate);
  await answerChat(app, { ...asked, waitUntil }, generate);
  return new Response();
}

const given: HalodChatTransportOptions = { api: '/api/chat', client: connect('/halod', { token }) };
const transport = new HalodChatTransport(given);

export function Chat({ id }: { id: string }) {
  const chat = useChat({ id, transport });
  useEffect(() => transport.follow(chat), [chat.id]);
  return <button type="button" onClick={chat.stop}>{chat.messages.length}</button>;
}

export async function setUpVue() {
  const name = ref('room:1');
  const { messages, status, publish, loadOlder } = vue.useChannel<Said>(name, { last: 50 });
  const { count } = vue.usePresence(() => name.value, () => ({ typing: true }));
  const { state, set } = vue.useChannelState<number>('scores');
  const { text, stop } = vue.useStream('answer:1');
  vue.useMessages<Said>(name, ({ data }) => show(data.text));
  show(messages.value[0]?.data.text, status.value, count.value, state.value.get('ann'), text.value, vue.useClient().user);
  await Promise.all([publish({ text: 'hi' }), loadOlder(), set('ann', 1), stop()]);
  return h(vue.HalodProvider, { url: '/halod', token });
}

export async function setUpSvelte() {
  const provided: svelte.ProviderOptions = { url: '/halod', token };
  svelte.provideHalod(provided);
  const name: svelte.MaybeGetter<string> = () => 'room:1';
  const room = svelte.useChannel<Said>(name, { last: 50 });
  const scores = svelte.useChannelState<number>('scores');
  const answer: svelte.StreamView = svelte.useStream('answer:1');
  svelte.useMessages<Said>(name, ({ data }) => show(data.text));
  show(room.messages[0]?.data.text, scores.state.get('ann'), answer.text, svelte.usePresence(name).count);
  show(svelte.useClient().user);
  await Promise.all([room.publish({ text: 'hi' }), scores.remove('ann'), answer.stop()]);
}
