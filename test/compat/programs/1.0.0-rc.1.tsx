/** Written for 1.0.0-rc.1 (532e2758): a node in an app's server, presence, React and the adapters. */
import { createServer } from 'node:http';
import { type Action, type Authenticate, type Authorize, type CreateNodeOptions, createNode, createToken } from 'halod';
import { ERRORS, type Who } from 'halod';
import { connect, type Message, type PresentMember, type Subscription } from 'halod/client';
import { createSync } from 'halod/crossws';
import { channelOf, createPubSub } from 'halod/graphql';
import { createExtension } from 'halod/hocuspocus';
import { traceNode } from 'halod/opentelemetry';
import { type ChannelView, HalodProvider, useChannel, useMessages, usePresence } from 'halod/react';
import { streamStore } from 'halod/resumable-stream';
import { createAdapter } from 'halod/socket.io';
import { Server } from 'socket.io';

interface Chat {
  text: string;
}
declare function show(...shown: (string | number | boolean | undefined)[]): void;
declare function can(user: string, action: 'subscribe' | 'publish', channel: string): boolean;

const IS_OPEN = { subscribe: true, publish: false };
const rules: Authorize[] = [
  (who, action, channel) => can(who.user, action, channel),
  async (_, action) => IS_OPEN[action],
  (_: Who, action: 'subscribe' | 'publish') => action === 'subscribe',
  (_: Who, action: Action) => action === 'subscribe',
  (_, action) => {
    switch (action) {
      case 'subscribe':
        return true;
      case 'publish':
        return false;
      default:
        return action satisfies never;
    }
  },
];
const authenticate: Authenticate = ({ session }) => (session.id ? { user: session.id, info: { name: 'Ann' } } : null);
const options: CreateNodeOptions = { env: true, authorize: ({ user }, action, channel) => can(user, action, channel) };
await createNode(options);
const node = await createNode({
  server: createServer(),
  path: '/halod',
  use: (_request, _response, next) => next(),
  authenticate,
  authorize: (who, action, channel) => can(who.user, action, channel) && rules[0]!(who, action, channel),
  channels: { 'typing:*': { history: 0 }, 'answer:*': { historyAge: '1h' } },
});

const { id } = await node.publish('room', { text: 'hi' }, { as: 'ann', keep: true, end: false });
await node.deleteMessage('room', id);
await node.deleteHistory('room');
await node.kick('bob', 'room', { for: '1h' });
const { nodes, missing } = await node.revoke({ user: 'bob' });
show(nodes, missing, (await node.disconnect('bob')).nodes, (await node.presence('room')).anonymous);
show(await createToken({ user: 'ann', secret: 'secret', expires: '1h' }), ERRORS.forbidden.status);
node.on('join', ({ channel, user }) => show(channel, user));
await node.writable('answer:1').getWriter().write('word');
for await (const { position, user } of node.subscribe('room', { last: 5 })) show(position, user);

const client = connect('/halod');
await client.ready();
const room: Subscription<Chat> = client.subscribe<Chat>('room', { last: 50, presence: { status: 'online' } });
room.on('message', ({ data, user }: Message<Chat>) => show(data.text, user));
room.on('join', ({ user }: PresentMember) => show(user));
room.on('deleted', (deleted) => show(deleted.id ?? 'all'));
room.setPresence({ typing: true });
await room.publish({ text: 'hi' }, { keep: false });
show((await room.history({ before: room.oldest, limit: 50 })).messages[0]?.data.text);

function Room() {
  const { messages, publish, loadOlder, status }: ChannelView<Chat> = useChannel<Chat>('room', { last: 50 });
  const all: readonly Message<Chat>[] = messages;
  const { count, members } = usePresence('room', { typing: false });
  useMessages<Chat>('room', ({ data }) => show(data.text));
  show(count, members[0]?.user, all[0]?.position, status);
  return <button onClick={() => publish({ text: 'hi' }).then(() => loadOlder(20))} />;
}
export const pages = [
  <HalodProvider url="/halod" user="ann"><Room /></HalodProvider>,
  <HalodProvider client={client}><Room /></HalodProvider>,
];

export const adapted = [
  new Server({ adapter: createAdapter(node, { name: 'app' }) }),
  createPubSub(node).asyncIterableIterator(channelOf('said'), { last: 20 }),
  createSync(node, { channel: 'app' }),
  createExtension(node),
  streamStore(traceNode(node)).publisher.incr('count'),
];
