/** The adapters, each beside the same library with its adapter for Redis. */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Server as Hocuspocus } from '@hocuspocus/server';
import { WebSocket } from 'ws';
import { createPubSub } from '../../../lib/adapters/graphql/index.js';
import { createAdapter } from '../../../lib/adapters/socket.io/index.js';
import { Inbox, inTurn, newChannels, newName, range, stamped, times } from '../../harness/load.js';
import { requirePeer } from '../../peers/system.js';
import type { Contender, FeatureRow, Trial } from '../row.js';
import { broadcast, type SocketIoApp, socketAt, socketIoApp, socketIoWithRedis } from '../socket-io.js';
import { type AppCluster, forUsers, withNodes, withRedis } from '../systems.js';
import { task } from '../tasks.js';

type Start<State> = () => Promise<AppCluster<State>>;

const RECOVERY = { connectionStateRecovery: {} };
const socketIo = withNodes((node, server) => socketIoApp(server, { adapter: createAdapter(node) }));
const recovering = withNodes((node, server) => socketIoApp(server, { adapter: createAdapter(node), ...RECOVERY }));
const recoveringWithRedis = withRedis(['ioredis', '@socket.io/redis-streams-adapter'], (address, server) => {
  const redis = new (requirePeer('ioredis').Redis)(address);
  const adapter = requirePeer('@socket.io/redis-streams-adapter').createAdapter(redis);
  return socketIoApp(server, { adapter, ...RECOVERY });
});

function changeRooms(start: Start<SocketIoApp>): Contender {
  return async (trial) => {
    const { apps } = await trial.use(start);
    const movers = await forUsers(12, async (server) => {
      const rooms = newChannels(trial.size);
      const socket = await socketAt(trial, apps[server].url, rooms);
      return async () => {
        const left = rooms.splice(0, 1, newName())[0];
        assert.ok(await socket.emitWithAck('move', left, rooms[0]));
      };
    });
    return { units: movers.length, step: () => times(movers.length, 1, (i) => movers[i]!()) };
  };
}

const countSockets = task(async ({ io }: SocketIoApp, room: string) => (await io.in(room).fetchSockets()).length);

function fetchSockets(start: Start<SocketIoApp>): Contender {
  return async (trial) => {
    const [{ apps }, room] = [await trial.use(start), newName()];
    await forUsers(trial.size, (server) => socketAt(trial, apps[server].url, [room]));
    return { units: trial.size, step: async () => void assert.equal(await countSockets(apps[0], room), trial.size) };
  };
}

/** What `RedisPubSub` and halod's `createPubSub` have in common. */
interface PubSubApp {
  readonly pubsub: {
    publish(trigger: string, payload: unknown): Promise<unknown>;
    asyncIterableIterator(trigger: string): AsyncIterableIterator<unknown>;
  };
}

const graphql = withNodes<PubSubApp>((node) => ({ pubsub: createPubSub(node) }));
const graphqlWithRedis = withRedis<PubSubApp>(['ioredis', 'graphql-redis-subscriptions'], (address) => {
  const { Redis } = requirePeer('ioredis');
  const { RedisPubSub } = requirePeer('graphql-redis-subscriptions');
  return { pubsub: new RedisPubSub({ publisher: new Redis(address), subscriber: new Redis(address) }) };
});
const subscribing = withNodes<PubSubApp>((node) => ({
  pubsub: {
    publish: (channel, data) => node.publish(channel, data),
    async *asyncIterableIterator(channel) {
      for await (const { data } of node.subscribe(channel)) yield data;
    },
  },
}));

const inboxOfApp = new Inbox();
const iterate = task(({ pubsub }: PubSubApp, trigger: string, readers: number) => {
  void times(readers, readers, async () => {
    for await (const payload of pubsub.asyncIterableIterator(trigger)) inboxOfApp.receive(payload);
  });
});
const untilIterated = task((_: PubSubApp, count: number) => inboxOfApp.until(count));
const publish = task(async ({ pubsub }: PubSubApp, trigger: string, count: number) => {
  await times(count, 1, () => pubsub.publish(trigger, stamped()));
});

function toIterators(start: Start<PubSubApp>): Contender {
  return async (trial) => {
    const [{ apps }, triggers, units] = [await trial.use(start), newChannels(6), 20 * trial.size];
    for (const trigger of triggers) await iterate(apps[1], trigger, trial.size);
    // an iterator does not report when it has subscribed
    await pause(500);
    const next = inTurn(triggers);
    const step = async () => (await Promise.all([untilIterated(apps[1], units), publish(apps[0], next(), 20)]))[0];
    return { units, step };
  };
}

interface DocumentApp {
  readonly documentsUrl: string;
}

async function documentApp(Server: typeof Hocuspocus, extension: object): Promise<DocumentApp> {
  const options = { port: 0, address: '127.0.0.1', quiet: true, stopOnSignals: false };
  const server = new Server({ ...options, extensions: [extension] });
  await server.listen();
  return { documentsUrl: server.webSocketURL };
}

// Yjs must be loaded only once in a process, and the Redis extension brings its own. So nothing imports it statically.
const hocuspocus = withNodes(async (node) => {
  const { createExtension } = await import('../../../lib/adapters/hocuspocus/index.js');
  return documentApp((await import('@hocuspocus/server')).Server, createExtension(node));
});
const hocuspocusWithRedis = withRedis(['@hocuspocus/extension-redis'], (address) =>
  documentApp(
    requirePeer('@hocuspocus/server').Server,
    new (requirePeer('@hocuspocus/extension-redis').Redis)(address),
  ),
);
const documentsUrlOf = task((app: DocumentApp) => app.documentsUrl);

async function editorAt(trial: Trial, url: string, name: string) {
  const { HocuspocusProvider, HocuspocusProviderWebsocket } = await import('@hocuspocus/provider');
  const websocketProvider = new HocuspocusProviderWebsocket({ url, WebSocketPolyfill: WebSocket });
  const provider = new HocuspocusProvider({ websocketProvider, name });
  trial.defer(() => [provider, websocketProvider].map((each) => each.destroy()));
  provider.attach();
  await new Promise((resolve) => provider.on('synced', resolve));
  const text = provider.document.getText();
  const untilLength = (length: number) =>
    new Promise<void>((resolve) => {
      const check = () => text.length === length && resolve(text.unobserve(check));
      text.observe(check);
      check();
    });
  return { text, untilLength };
}

function typing(start: Start<DocumentApp>): Contender {
  return async (trial) => {
    const [{ apps }, name] = [await trial.use(start), newName()];
    const writer = await editorAt(trial, await documentsUrlOf(apps[0]), name);
    const reader = await editorAt(trial, await documentsUrlOf(apps[1]), name);
    // Yjs would join letters that are typed in a row into one item
    const type = () => writer.text.insert(0, 'x');
    writer.text.doc!.transact(() => range(trial.size).forEach(type));
    await reader.untilLength(trial.size);
    const step = async () => void (await Promise.all([type(), reader.untilLength(writer.text.length)]));
    return { units: 1, step };
  };
}

const REDIS_ADAPTER = 'Its Redis adapter';
const STREAMS_ADAPTER = 'Its Redis streams adapter';
const SOCKETS = { input: 'sockets', sizes: [3, 300] } as const;
const ITERATORS = { unit: 'a delivery', input: 'loops', sizes: [10, 1_000] } as const;

export const ROWS: readonly FeatureRow[] = [
  {
    name: 'socket.io-broadcast',
    unit: 'a delivery',
    ...SOCKETS,
    halod: broadcast(socketIo),
    peer: [REDIS_ADAPTER, broadcast(socketIoWithRedis)],
  },
  {
    name: 'socket.io-fetch',
    unit: 'a fetched socket',
    ...SOCKETS,
    halod: fetchSockets(socketIo),
    peer: [REDIS_ADAPTER, fetchSockets(socketIoWithRedis)],
  },
  {
    name: 'socket.io-recovery',
    unit: 'a leave and a join',
    input: 'rooms of a socket',
    sizes: [1, 100],
    halod: changeRooms(recovering),
    peer: [STREAMS_ADAPTER, changeRooms(recoveringWithRedis)],
  },
  {
    name: 'graphql',
    ...ITERATORS,
    halod: toIterators(graphql),
    peer: ['graphql-redis-subscriptions', toIterators(graphqlWithRedis)],
  },
  {
    name: 'node-subscribe',
    ...ITERATORS,
    halod: toIterators(subscribing),
    peer: ['graphql-redis-subscriptions', toIterators(graphqlWithRedis)],
  },
  {
    name: 'hocuspocus',
    unit: 'a keystroke',
    input: 'earlier edits',
    sizes: [200, 20_000],
    halod: typing(hocuspocus),
    peer: ['Its Redis extension', typing(hocuspocusWithRedis)],
  },
];
