/** Hocuspocus servers, each with a halod node in its process. */
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider';
import { type Extension, Hocuspocus, Server } from '@hocuspocus/server';
import test from 'ava';
import { WebSocket } from 'ws';
import { applyUpdate, Doc, encodeStateAsUpdate } from 'yjs';
import { createExtension } from '../../lib/adapters/hocuspocus/index.js';
import { privateName } from '../../lib/adapters/private-name.js';
import { ValueChannel } from '../../lib/adapters/value-channel.js';
import type { Node } from '../../lib/index.js';
import { startCluster, until } from '../node/running.js';

// The tests are serial, because on a busy machine, nodes that share an event loop delay each other beyond timeouts.

/** The adapter's `ValueChannel` for the document `page`. */
const PAGE_CHANNEL = 'hocuspocus#page';
/** With this `storeAfterMs`, a server stores a document only when its last client leaves, because tests end sooner. */
const LONGER_THAN_A_TEST_MS = 60_000;

/** Keeps the newest state that a server stored, like a row in a database. */
class Storage implements Extension {
  state = encodeStateAsUpdate(new Doc());
  writes = 0;
  #openWrites = 0;
  /** The most writes that ever overlapped. */
  openWritesMax = 0;

  async onLoadDocument({ document }: { document: Doc }): Promise<void> {
    applyUpdate(document, this.state);
  }

  async onStoreDocument({ document }: { document: Doc }): Promise<void> {
    const state = encodeStateAsUpdate(document);
    this.openWritesMax = Math.max(this.openWritesMax, ++this.#openWrites);
    // long enough to overlap with other writes if servers did not wait for each other
    await new Promise((resolve) => setTimeout(resolve, 20));
    this.#openWrites--;
    this.writes++;
    this.state = state;
  }

  get words(): unknown[] {
    const document = new Doc();
    applyUpdate(document, this.state);
    return document.getArray('words').toArray();
  }
}

/** The server stores a document `storeAfterMs` after a change, or when its last client leaves. */
function serverOf(node: Node, storage: Storage, storeAfterMs = 10): Hocuspocus {
  return new Hocuspocus({ quiet: true, debounce: storeAfterMs, extensions: [storage, createExtension(node)] });
}

/** A growing list of the stored messages about the document. Whether the others reach a new subscription depends on timing. */
function storedMessagesAt(node: Node): unknown[] {
  const messages: unknown[] = [];
  node.subscribe(privateName(PAGE_CHANNEL), { after: 'start' }).on('message', (message) => {
    if (message.keep !== false) messages.push(message);
  });
  return messages;
}

const wordsOf = (document: Doc | null): unknown[] => document!.getArray('words').toArray();

test.serial('changes of any size, cursors and messages reach the clients of all servers', async (t) => {
  // cursors are not stored, so they are lost in a stall that outlasts the lease, which is longest with this preset
  const nodes = await startCluster(t, 3, { slots: 64, preset: 'wan' });
  const clients: HocuspocusProvider[] = [];
  const got: string[] = [];
  const servers: Hocuspocus[] = [];
  for (const node of nodes) {
    const server = new Server({
      quiet: true,
      port: 0,
      address: '127.0.0.1',
      stopOnSignals: false,
      extensions: [createExtension(node)],
    });
    servers.push(await server.listen());
    const socket = new HocuspocusProviderWebsocket({ url: server.webSocketURL, WebSocketPolyfill: WebSocket });
    const client = new HocuspocusProvider({
      websocketProvider: socket,
      name: 'page',
      onStateless: ({ payload }) => got.push(payload),
    });
    client.attach();
    clients.push(client);
    t.teardown(async () => {
      client.destroy();
      socket.destroy();
      await server.destroy();
    });
  }
  await until(() => clients.every(({ isSynced }) => isSynced), 'synced clients');
  // larger than a halod message
  const text = 'much '.repeat(100_000);
  clients[0]!.document.getArray('words').push([text]);
  clients[1]!.setAwarenessField('user', 'bob');
  await until(() => clients.every(({ document }) => wordsOf(document).length === 1), 'the text');
  t.deepEqual(wordsOf(clients[2]!.document), [text]);
  const bob = clients[1]!.document.clientID;
  await until(
    () => clients.every(({ awareness }) => awareness!.getStates().get(bob)?.['user'] === 'bob'),
    'the cursor',
  );
  servers[2]!.documents.get('page')!.broadcastStateless('saved');
  await until(() => got.length === 3, 'the message');
  clients[1]!.destroy();
  await until(() => !clients[0]!.awareness!.getStates().has(bob), 'the end of the cursor');
  t.pass();
});

test.serial('an unsaved change survives a crash of the server where it was made', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64 });
  // separate, so that the second server can get the change only from the cluster
  const firstStorage = new Storage();
  const secondStorage = new Storage();
  const first = await serverOf(nodes[0]!, firstStorage, LONGER_THAN_A_TEST_MS).openDirectConnection('page');
  await first.transact((document) => document.getArray('words').push(['unsaved']));
  const messages = storedMessagesAt(nodes[1]!);
  // the first message only announces that the server loads the document
  await until(() => messages.length === 2, 'the change at another node');
  await nodes[0]!.close({ drain: false });
  const second = await serverOf(nodes[1]!, secondStorage).openDirectConnection('page');
  t.deepEqual(wordsOf(second.document), ['unsaved']);
  await until(() => secondStorage.writes > 0, 'the change in storage');
  t.deepEqual(secondStorage.words, ['unsaved']);
  // a server whose node is closed still stores its document
  await first.disconnect();
  t.deepEqual(firstStorage.words, ['unsaved']);
  await second.disconnect();
});

test.serial('only one server at a time stores a document, with all earlier changes', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64 });
  const storage = new Storage();
  const connections = await Promise.all(nodes.map((node) => serverOf(node, storage).openDirectConnection('page')));
  for (let i = 0; i < 30; i++) {
    await connections[i % 3]!.transact((document) => document.getArray('words').push([i]));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await Promise.all(connections.map((connection) => connection.disconnect()));
  t.is(storage.openWritesMax, 1);
  t.deepEqual(
    (storage.words as number[]).sort((a, b) => a - b),
    Array.from({ length: 30 }, (_, i) => i),
  );
});

test.serial(
  'a server that waits for another to store the document goes next, even if that one queues again',
  async (t) => {
    const [node] = await startCluster(t, 1);
    const storage = new Storage();
    const connection = await serverOf(node!, storage, LONGER_THAN_A_TEST_MS).openDirectConnection('page');
    // plays the other server
    const other = new ValueChannel<unknown>(node!, PAGE_CHANNEL);
    await other.send(['other', { step: 'storing' }]);
    const stored = connection.disconnect();
    const messages = storedMessagesAt(node!);
    // the server's `loading`, and `storing` from both
    await until(() => messages.length === 3, 'both in the queue');
    void other.send(['other', { step: 'stored' }]);
    void other.send(['other', { step: 'storing' }]);
    // less than the 10 s after which the server stops waiting in any case
    const late = new Promise((resolve) => setTimeout(resolve, 8_000, 'late').unref());
    t.not(await Promise.race([stored, late]), 'late');
    t.is(storage.writes, 1);
  },
);

test.serial('if the app replaces a closed document in storage, the old content does not come back', async (t) => {
  const nodes = await startCluster(t, 3, { slots: 64 });
  const storage = new Storage();
  const first = await serverOf(nodes[0]!, storage).openDirectConnection('page');
  await first.transact((document) => document.getArray('words').push(['old']));
  await first.disconnect();
  t.deepEqual(storage.words, ['old']);
  const replacement = new Doc();
  replacement.getArray('words').push(['new']);
  storage.state = encodeStateAsUpdate(replacement);
  const second = await serverOf(nodes[1]!, storage).openDirectConnection('page');
  t.deepEqual(wordsOf(second.document), ['new']);
  await second.disconnect();
});
