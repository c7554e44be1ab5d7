/** One table of cases for the four public kinds of subscription. Where a kind differs from the others, its row says how. */
import test from 'ava';
import { connect, type Message } from '../../lib/client/index.js';
import type { HalodError, Node } from '../../lib/index.js';
import { startCluster, startNode, until, within } from '../node/running.js';

const KINDS = ['clientChannel', 'nodeChannel', 'clientPattern', 'nodePattern'] as const;
type Kind = (typeof KINDS)[number];

const ROOM = 'room:1';
const HISTORY = 5;

interface AnySubscription extends AsyncIterable<Message> {
  readonly position: string | undefined;
  readonly state: ReadonlyMap<string, unknown>;
  on(event: string, listener: (value: Message) => void): this;
  once(event: string, listener: (value: Message) => void): this;
  close(): void;
}

interface Scene {
  readonly node: Node;
  readonly isPattern: boolean;
  subscribe(options?: object, match?: string): AnySubscription;
  /** Resolves with a subscription that is active. */
  active(): Promise<AnySubscription>;
  /** Resolves once another subscription of the same kind has received the messages. Each has the id `m<data>`. */
  publish(...data: number[]): Promise<void>;
  /** Closes the client or the node that the subscriptions belong to. */
  closeOwner(): Promise<unknown>;
}

interface Case extends Partial<Record<Kind, unknown>> {
  run(scene: Scene): Promise<unknown>;
  /** The result of each kind that has no entry of its own. */
  readonly expected: unknown;
}

const warnings: string[] = [];
console.warn = (_format, text) => warnings.push(text);

const next = (room: AnySubscription, event: string) => new Promise<Message>((resolve) => room.once(event, resolve));
const fieldsOf = (value: object): string => Object.keys(value).sort().join();
const codeOf = (error: unknown): string => (error as HalodError).code;

/** Lists these events as they come, with their data. */
function record(room: AnySubscription, ...events: string[]): string[] {
  const seen: string[] = [];
  for (const event of events)
    room.on(event, (value) => seen.push(value?.data === undefined ? event : `${event} ${value.data}`));
  return seen;
}

/** Runs a loop until it has `count` messages or ends. */
async function take(room: AsyncIterable<Message>, count?: number): Promise<unknown[]> {
  const taken: unknown[] = [];
  for await (const { data } of room) if (taken.push(data) === count) break;
  return taken;
}

async function filled<T>(list: T[], length: number): Promise<T[]> {
  await until(() => list.length >= length, `${length} items`);
  return list;
}

/** Subscribes after message 1, when the history begins with message 4. */
async function subscribeBeforeGap({ active, publish, node, subscribe }: Scene): Promise<AnySubscription> {
  const earlier = await active();
  await Promise.all([take(earlier, 1), publish(1)]);
  earlier.close();
  for (let n = 2; n < 4 + HISTORY; n++) await node.publish(ROOM, n);
  // another pattern, because the node has buffered the messages of the first one
  return subscribe({ after: earlier.position }, 'room*');
}

const CASES: Record<string, Case> = {
  'no event comes before `subscribe` has returned, and `subscribed` brings the position': {
    async run({ subscribe }) {
      const room = subscribe();
      const before = room.position;
      const event = await next(room, 'subscribed');
      return [before, fieldsOf(event), room.position === event.position];
    },
    expected: [undefined, 'position', true],
    clientChannel: [undefined, 'channel,position,recovered', true],
    nodeChannel: ['now', 'position,recovered', true],
  },
  'a listener and two loops each get every message, the listener first': {
    async run({ active, publish }) {
      const room = await active();
      const seen = record(room, 'message');
      const loops = Promise.all([take(room, 2), take(room, 2), take(room, 1).then(() => seen[0])]);
      await publish(1, 2);
      return [...(await loops), seen];
    },
    expected: [[1, 2], [1, 2], 'message 1', ['message 1', 'message 2']],
  },
  'messages wait for the first listener, which gets none before `on` has returned': {
    async run({ active, publish }) {
      const room = await active();
      await publish(1, 2);
      const seen = record(room, 'message', 'subscribed');
      const atOnce = seen.length;
      await until(() => seen.includes('message 2'));
      return [atOnce, ...seen];
    },
    expected: [0, 'message 1', 'message 2'],
    nodeChannel: [0, 'subscribed', 'message 1', 'message 2'],
  },
  'loops and listeners continue where the previous one stopped': {
    async run({ active, publish }) {
      const room = await active();
      await publish(1, 2, 3, 4);
      return [await take(room, 1), await take(room, 1), (await next(room, 'message')).data, await take(room, 1)];
    },
    expected: [[1], [2], 3, [4]],
  },
  'a listener gets new messages after a loop that has read everything': {
    async run({ active, publish }) {
      const room = await active();
      await Promise.all([take(room, 1), publish(1)]);
      const seen = record(room, 'message');
      await publish(2);
      return filled(seen, 1);
    },
    expected: ['message 2'],
  },
  'the position does not include unread messages, also after `close`': {
    async run({ active, publish, subscribe }) {
      const room = await active();
      await publish(1, 2, 3);
      await take(room, 1);
      room.close();
      return take(subscribe({ after: room.position }), 2);
    },
    expected: [2, 3],
  },
  'in a listener the position includes the message, without and with a loop': {
    async run({ active, publish }) {
      const room = await active();
      const included: boolean[] = [];
      room.on('message', ({ position }) => included.push(room.position === position));
      await publish(1);
      await filled(included, 1);
      await Promise.all([take(room, 1), publish(2)]);
      return included;
    },
    expected: [true, true],
    nodeChannel: [true, false],
  },
  'a busy loop delays the listeners only of a pattern, and only a channel gives it the rest after `close`': {
    async run({ active, publish }) {
      const room = await active();
      const seen = record(room, 'message');
      const loop = room[Symbol.asyncIterator]();
      await Promise.all([loop.next(), publish(1, 2)]);
      room.close();
      return [seen.length, await take({ [Symbol.asyncIterator]: () => loop })];
    },
    expected: [2, [2]],
    clientPattern: [1, []],
    nodePattern: [1, []],
  },
  'edits and deletions are events that name their message': {
    async run({ active, publish, node }) {
      const room = await active();
      const seen = record(room, 'message');
      await publish(1);
      const [edit] = await Promise.all([next(room, 'edited'), node.publish(ROOM, 'new', { replaces: 'm1' })]);
      const [deleted] = await Promise.all([next(room, 'deleted'), node.deleteMessage(ROOM, 'm1')]);
      return [...seen, edit.id, edit.data, deleted.id, fieldsOf(deleted)];
    },
    expected: ['message 1', 'm1', 'new', 'm1', 'channel,id,position'],
    nodeChannel: ['message 1', 'm1', 'new', 'm1', 'id,position'],
  },
  'edits and deletions change what a busy loop over a channel has not read': {
    async run({ publish, node, subscribe, isPattern }) {
      await publish(1, 2, 3, 4);
      const room = subscribe({ after: 'start' });
      const loop = room[Symbol.asyncIterator]();
      await loop.next();
      const deleted = next(room, 'deleted');
      await node.publish(ROOM, 'new', { replaces: 'm2' });
      await node.deleteMessage(ROOM, 'm3');
      // the events of a pattern wait for the loop
      if (!isPattern) await deleted;
      return take({ [Symbol.asyncIterator]: () => loop }, 2);
    },
    expected: ['new', 4],
    clientPattern: [2, 3],
    nodePattern: [2, 3],
  },
  'a listener for gaps gets the gap, and the loop continues': {
    async run(scene) {
      const room = await subscribeBeforeGap(scene);
      const [gap, taken] = await Promise.all([next(room, 'gap'), take(room, 1)]);
      return [fieldsOf(gap), taken, warnings];
    },
    expected: ['channel,position,reason', [4], []],
    nodeChannel: ['position,reason', [4], []],
  },
  'without a listener for gaps the loop throws, and the next loop continues': {
    async run(scene) {
      const room = await subscribeBeforeGap(scene);
      return [await take(room, 1).catch(codeOf), await take(room, 1), warnings];
    },
    expected: ['gap', [4], []],
  },
  'with only a listener for messages a gap is a warning': {
    async run(scene) {
      const { data } = await next(await subscribeBeforeGap(scene), 'message');
      return [data, ...warnings];
    },
    expected: [4, 'messages of room:1 are missing (size); listen to "gap" to handle this'],
  },
  'a loop from `start` does not throw because older messages are gone': {
    async run(scene) {
      (await subscribeBeforeGap(scene)).close();
      return take(scene.subscribe({ after: 'start' }), 1);
    },
    expected: [4],
  },
  'the end of a channel closes its subscription, but not that of a pattern': {
    async run({ active, node }) {
      const seen = record(await active(), 'message', 'ended', 'error', 'close');
      await node.publish(ROOM, 'bye', { end: true });
      return filled(seen, 2);
    },
    expected: ['message bye', 'close'],
    clientPattern: ['message bye', 'ended bye'],
    nodePattern: ['message bye', 'ended bye'],
  },
  'an end with an error fails the running loop and later ones, but not those of a pattern': {
    async run({ active, node }) {
      const room = await active();
      const seen = record(room, 'ended', 'error', 'close');
      const running = take(room.on('ended', () => room.close())).catch(codeOf);
      await node.publish(ROOM, 'broken', { end: 'error' });
      return [await running, await take(room).catch(codeOf), ...seen, ...warnings];
    },
    expected: ['aborted', 'aborted', 'error', 'close'],
    clientPattern: [[], [], 'ended broken', 'close'],
    nodePattern: [[], [], 'ended broken', 'close'],
  },
  'an error that no listener or loop gets is a warning': {
    async run({ active, node, isPattern }) {
      const room = await active();
      record(room, 'message');
      await Promise.all([next(room, isPattern ? 'ended' : 'close'), node.publish(ROOM, 'broken', { end: 'error' })]);
      return warnings;
    },
    expected: ['room:1: broken'],
    clientPattern: [],
    nodePattern: [],
  },
  'an invalid position is refused': {
    async run({ subscribe }) {
      try {
        const room = subscribe({ after: 'nonsense' });
        const seen = record(room, 'error', 'close');
        return [await take(room).catch(codeOf), ...seen];
      } catch (error) {
        return `throws ${codeOf(error)}`;
      }
    },
    expected: 'throws bad-position',
    clientPattern: ['bad-position', 'error', 'close'],
  },
  '`close` ends the loops, and is emitted once': {
    async run({ active }) {
      const room = await active();
      const events: unknown[][] = [];
      const loop = take(room.on('close', (...values) => events.push(values)));
      room.close();
      room.close();
      return { atOnce: events.length, taken: [...(await loop), ...(await take(room))], events };
    },
    expected: { atOnce: 1, taken: [], events: [[undefined]] },
    nodeChannel: { atOnce: 1, taken: [], events: [[]] },
    clientPattern: { atOnce: 0, taken: [], events: [[undefined]] },
  },
  'closing the client or the node closes the subscription without an error': {
    async run({ active, closeOwner }) {
      const room = await active();
      const seen = record(room, 'error', 'close');
      await Promise.all([take(room), closeOwner()]);
      return seen;
    },
    expected: ['close'],
  },
  'the removal of a key is a message only on a node': {
    async run({ active, node, publish }) {
      const seen = record(await active(), 'message');
      await node.publish(ROOM, null, { key: 'topic' });
      await publish(1);
      await until(() => seen.includes('message 1'));
      return seen;
    },
    expected: ['message 1'],
    nodeChannel: ['message null', 'message 1'],
    nodePattern: ['message null', 'message 1'],
  },
  'the state comes before the first message, and changes before the message that changes it': {
    async run({ subscribe, node }) {
      await node.publish(ROOM, 'lunch', { key: 'topic' });
      const room = subscribe({ after: 'start', state: true });
      const seen = record(room, 'state', 'message');
      await next(room, 'message');
      await Promise.all([next(room, 'message'), node.publish(ROOM, 'dinner', { key: 'topic' })]);
      return seen;
    },
    expected: ['state', 'message lunch', 'state', 'message dinner'],
  },
  'the state follows values, removals and deletions while nothing takes the messages': {
    async run({ subscribe, node, isPattern }) {
      const room = subscribe({ state: true });
      await next(room, 'state');
      const keysAfter = async (change: Promise<unknown>) => {
        await Promise.all([next(room, 'state'), change]);
        const values = (isPattern ? room.state.get(ROOM) : room.state) as typeof room.state | undefined;
        return [...(values?.keys() ?? [])].join('');
      };
      const seen: string[] = [];
      for (const key of 'abc') seen.push(await keysAfter(node.publish(ROOM, 1, { key, id: key })));
      seen.push(await keysAfter(node.publish(ROOM, null, { key: 'a' })));
      seen.push(await keysAfter(node.deleteMessage(ROOM, 'b')));
      return [...seen, await keysAfter(node.deleteHistory(ROOM))];
    },
    expected: ['a', 'ab', 'abc', 'bc', 'c', ''],
  },
};

for (const [name, row] of Object.entries(CASES)) {
  for (const kind of KINDS) {
    test.serial(`${kind}: ${name}`, async (t) => {
      const node = await startNode(t, { history: HISTORY, slots: 16 });
      const client = kind.startsWith('client') ? connect(node.url) : undefined;
      t.teardown(() => client?.close());
      const isPattern = kind.endsWith('Pattern');
      const owner = (client ?? node) as unknown as { subscribe(target: unknown, options?: object): AnySubscription };
      const subscribe = (options?: object, match = 'room:*') => owner.subscribe(isPattern ? { match } : ROOM, options);
      const active = async () => {
        const room = subscribe();
        await next(room, 'subscribed');
        return room;
      };
      const publish = async (...data: number[]) => {
        const witness = await active();
        for (const n of data) await node.publish(ROOM, n, { id: `m${n}` });
        for await (const message of witness) if (message.data === data.at(-1)) break;
        witness.close();
      };
      const closeOwner = () => client?.close() ?? node.close({ drain: false });
      warnings.length = 0;
      const result = await within(row.run({ node, isPattern, subscribe, active, publish, closeOwner }), 'the case');
      t.deepEqual(result, row[kind] ?? row.expected);
    });
  }
}

test.serial(
  'on any node, a subscription gets what is published while its state is loading, up to the end',
  async (t) => {
    const nodes = await startCluster(t, 2, { copies: 1, acks: 1 });
    for (const n of [1, 2]) await nodes[0]!.publish(ROOM, n, { key: `k${n}` });
    const owner = nodes.find(({ core }) => core.locate(ROOM).owner?.id === core.id)!;
    const rooms = [
      owner.subscribe(ROOM, { state: true }),
      owner.subscribe(ROOM, { state: true, last: 1 }),
      nodes.find((node) => node !== owner)!.subscribe(ROOM, { state: true, after: 'start' }),
    ];
    const loops = Promise.all(rooms.map((room) => take(room)));
    await owner.publish(ROOM, 3, { key: 'k3' });
    await owner.publish(ROOM, null, { end: true });
    t.deepEqual(await within(loops, 'the end'), [[3], [2, 3], [1, 2, 3]]);
    for (const { state } of rooms) t.deepEqual([...state.values()], [1, 2, 3]);
  },
);
