/** Written for 1.0.0-rc.3: patterns, groups, the outbox and lists. */
import { type Authorize, type ChannelList, type Consumer, createNode, type Explanation, type UserList } from 'halod';
import {
  type ChannelPattern,
  type ConsumeOptions,
  connect,
  type GroupChannels,
  type GroupGap,
  type OutboxStorage,
  type PatternSubscription,
  type PendingMessage,
  publisher,
  type Unsent,
} from 'halod/client';
import { HalodProvider, type PatternStateView, useChannelState, useMessages } from 'halod/react';

declare function show(...shown: (string | number | boolean | null | undefined)[]): void;
declare const storage: OutboxStorage;

const orders: ChannelPattern = { match: 'order:*' };
const authorize: Authorize = ({ user }, _, name, pattern) => (pattern ? pattern.allowAll() : name === `order:${user}`);
const node = await createNode({ authorize, centrifugo: true, fillRate: 1 << 24, tokenRequireChannels: false });
for await (const { channel, data } of node.subscribe<string>(orders, { after: 'start' })) show(channel, data);
const channels: ChannelList = await node.channels({ match: 'order:*' });
const users: UserList = await node.users();
const why: Explanation = await node.why('ann', 'order:1');
show(channels.total, users.users.length, JSON.stringify(why));

const options: ConsumeOptions = {
  lease: 60,
  limit: 10,
  onGap: ({ channel, reason }: GroupGap) => show(channel, reason),
  onError: (error, message) => show(String(error), message?.id),
};
const named: GroupChannels = { channels: ['order:1'] };
const app = publisher(['http://127.0.0.1:7400'], { apiKey: 'key' });
const workers: Consumer[] = [
  node.consume<{ cents: number }>('billing', orders, ({ data }) => show(data.cents)),
  app.consume<string>('mail', named, async ({ channel, id, data }) => show(channel, id, data), options),
];
for (const worker of workers) await worker.ready().then(() => worker.close());

const client = connect('/halod', { outbox: storage, user: 'ann' });
client.on('pending', (messages: readonly PendingMessage[]) => show(messages[0]?.channel, client.pending.length));
client.on('unsent', ({ message, error }: Unsent) => show(message.id, error.code));
const all: PatternSubscription<string> = client.subscribe<string>(orders, { state: true });
all.on('message', ({ channel, data }) => show(channel, data, all.position));
all.on('gap', ({ channel, reason }) => show(channel, reason));
all.on('ended', ({ channel }) => show(channel));
all.on('subscribed', () => show(all.state.get('order:1')?.has('status')));

function Orders() {
  const { state, status, error }: PatternStateView<string> = useChannelState<string>(orders);
  useMessages<string>(orders, ({ channel, data }) => show(channel, data));
  return <p title={error?.message}>{state.get('order:1')?.get('status') ?? status}</p>;
}
export const page = <HalodProvider url="/halod" outbox={storage} user="ann"><Orders /></HalodProvider>;
