/** Written for 0.1.0: a node on its own port, the client and the publisher. */
import { type ClusterInfo, createNode, type Node, OptionError } from 'halod';
import { type ClientOptions, connect, HalodError, type History, type Message, publisher, slotOf } from 'halod/client';

declare function show(...shown: (string | number | boolean)[]): void;

const options = { port: 0, seeds: ['other:7400'], apiKey: 'key', clusterSecret: 'secret', historyAgeMs: 1 };
const node: Node = await createNode(options);
const cluster: ClusterInfo = node.core.cluster();
for (const { id, url, boot, slots } of cluster.nodes) show(id, url, boot, slots);
show(node.id, node.url, node.state === 'serving', node.core.locate('room').slot);
node.on('warning', (text) => show(text));
node.on('failed', (error) => show(error instanceof OptionError && error.option));
await node.close({ drain: false });

const settings: ClientOptions = { user: 'ann', getToken: async () => 'token', transports: ['websocket', 'sse'] };
const client = connect([node.url], settings);
const print = ({ id, channel, position, time }: Message): void => show(id, channel, position, time);
client.on('message', print);
client.on('state', ({ state }) => show(state === 'moving'));
const room = client.subscribe('room', { after: 'start' });
room.on('gap', ({ reason, position }) => show(reason === 'size', position));
room.on('subscribed', ({ recovered }) => show(recovered));
for await (const message of room) print(message);
const page: History = await room.history({ after: 'start', limit: 10 });
const empty: History = { messages: [], position: page.position, gap: false };
const users: readonly string[] = (await room.presence()).users;
show(empty.gap, ...users, (await client.publish('room', { text: 'hi' }, { id: 'a' })).copies);
await connect(node.url, { state: client.exportState() }).close();

const app = publisher(node.url, { apiKey: 'key', onRefused: ({ code, retry }) => show(code, retry) });
for (const result of await app.publishMany([{ channel: 'room', data: 1, id: 'b' }]))
  show('error' in result ? result.error.message : result.position);
show(slotOf('room', 1024), app.pending, new HalodError('timeout', 'late').retry);
