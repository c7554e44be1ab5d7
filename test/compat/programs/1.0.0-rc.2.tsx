/** Written for 1.0.0-rc.2: keys, edits, hooks, sockets and sources. */
import { type Action, type Authorize, createNode, createToken, type OnPublish, type SourceOptions, type Who } from 'halod';
import { type ByteSocket, connect, type KeyOptions } from 'halod/client';
import { createPubSub } from 'halod/graphql';
import { HalodProvider, type ShownMessage, type StateView, useChannel, useChannelState } from 'halod/react';

declare function show(...shown: (string | number | boolean | undefined)[]): void;
declare function can(action: 'subscribe' | 'publish' | 'socket', name: string): boolean;
declare const ann: Who;

const IS_OPEN: Record<Action, boolean> = { subscribe: true, publish: true, socket: false };
const rules: Authorize[] = [
  (_, action, name) => can(action, name),
  (_, action) => IS_OPEN[action],
  (_, action) => action !== 'socket',
  (_: Who, action: Action) => action === 'socket',
  (_, action) => {
    switch (action) {
      case 'subscribe':
      case 'publish':
        return true;
      case 'socket':
        return false;
    }
  },
  // @ts-expect-error this is not an action
  (_, action) => action === 'sockets',
];
const checked: (who: Who, action: Action, name: string) => unknown = rules[0]!;
await Promise.all([rules[0]!(ann, 'socket', 'stomp'), checked(ann, 'publish', 'room')]);

const onPublish: OnPublish = (who, channel, data, { id, key, replaces, keep }) => {
  show(who.user, channel, id, key, replaces, keep);
  return data;
};
const counter: SourceOptions = {
  name: 'counter',
  channel: 'room:{room}',
  async *read(position: number | undefined, signal) {
    signal.throwIfAborted();
    yield { entries: [{ id: '1', json: '{}', position: (position ?? 0) + 1, fields: { room: '1' } }], lag: 0 };
  },
};
const node = await createNode({
  sockets: ['stomp=127.0.0.1:61613'],
  authorize: ({ user }, action, name) => (action === 'socket' ? name === 'stomp' : user !== ''),
  onPublish,
  sources: [counter, { name: 'mail', url: 'postgres://app@db/shop', table: 'outbox', channel: '@{user}' }],
  channels: { 'room:*': { keys: 100 } },
  clientChannels: 500,
});
await node.publish('room', 1, { key: 'a', ifAbsent: true });
for (const result of await node.publishToMany(['a', 'b'], 1)) show('error' in result ? result.error.code : result.id);
show((await node.channelState('room')).size, (await node.revoke({ user: 'bob' })).before);
show(await createToken({ user: 'ann', secret: 'secret', sockets: ['stomp'] }));
node.on('unreached', ({ user, messages }) => show(user, messages[0]?.id));
node.on('member', ({ id, state }) => show(id, state));
node.on('snapshot', ({ slot }) => show(slot));
node.subscribe<string>('room').on('edited', ({ id, data }) => show(id, data));
await createPubSub(node).subscribe('said', show, { onError: ({ message }) => show(message) });

const client = connect('/halod', { clientChannels: 500, token: undefined });
const board = client.subscribe<string>('board', { state: true, last: 5 });
const bound: KeyOptions = { while: 'connected', ifAbsent: true, echo: false };
board.on('state', (state) => show(state.has('topic'), board.state.size));
board.on('edited', ({ id, data }) => show(id, data));
await board.publish('hello', { replaces: (await board.set('topic', 'Dinner', bound)).id });
await board.remove('topic');
const socket: ByteSocket = client.openSocket('stomp');
socket.onopen = () => socket.send(new Uint8Array(1));
await socket.readable.pipeTo(socket.writable);
client.networkChanged();

function Board() {
  const { state, set, remove, status, error }: StateView<string> = useChannelState<string>('board');
  const copy: ReadonlyMap<string, string> = state;
  const last: ShownMessage<string> | undefined = useChannel<string>('board').messages.at(-1);
  show(copy.get('topic'), status, error?.message, last?.pending, last?.edited);
  return <button onClick={() => set('topic', 'Lunch').then(() => remove('topic'))} />;
}
export const page = <HalodProvider url="/halod" clientChannels={500}><Board /></HalodProvider>;

declare const either: Awaited<ReturnType<typeof createNode>> | ReturnType<typeof connect>;
for await (const message of either.subscribe('room', { last: 1 })) show(message.id);
