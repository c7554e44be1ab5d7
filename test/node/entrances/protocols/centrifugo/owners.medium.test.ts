/** What offsets and epochs say when a channel has had several owners, and so has messages in several logs. */
import test, { type ExecutionContext } from 'ava';
import * as fc from 'fast-check';
import { HalodError } from '../../../../../lib/base/errors.js';
import {
  epochOf,
  offsetOf,
  parseEpoch,
  positionAt,
  streamPositionOf,
} from '../../../../../lib/node/entrances/protocols/centrifugo/offsets.js';
import type { Node } from '../../../../../lib/node/node.js';
import type { LogId } from '../../../../../lib/wire/ids.js';
import { formatPosition, type Position, parsePosition } from '../../../../../lib/wire/position/position.js';
import { startCluster, startNode, until } from '../../../running.js';
import { PlainClient } from './plain-client.js';

const OPTIONS = { centrifugo: true } as const;
const SEEDED = { seed: 1, numRuns: 500 } as const;

const positions = fc
  .uniqueArray(fc.tuple(fc.stringMatching(/^[A-Za-z0-9]{8}$/), fc.integer({ min: 2, max: 2 ** 28 })), {
    minLength: 2,
    maxLength: 8,
    selector: ([log]) => log,
  })
  .map((entries): Position => new Map(entries as [LogId, number][]));

test('an offset and an epoch give back the exact position, or none', async (t) => {
  const check = fc.property(positions, (position) => {
    const [[first, s], ...others] = [...position] as [[LogId, number], ...[LogId, number][]];
    const { offset, epoch } = streamPositionOf(formatPosition(position));
    t.deepEqual(positionAt(offset, parseEpoch(epoch)!), position);
    // the log began after the epoch, so only the owner can name it, and another log does not do
    t.is(positionAt(offset, new Map(others)), null);
    t.is(positionAt(offset, new Map(others), ['another_' as LogId]), null);
    t.deepEqual(positionAt(offset, new Map(others), [first]), position);
    // entries of another log have turned up, which the client cannot have
    const [[late, lateS]] = others as [[LogId, number]];
    t.is(positionAt(offset, new Map(position).set(late, lateS + 1)), null);
    t.true(offsetOf(new Map(position).set('newer___' as LogId, 1)) > offset);
    // a page of history has one epoch for the messages of all logs
    const earlier = new Map([[first, s - 1]]);
    t.deepEqual(positionAt(offsetOf(earlier), epochOf(position, [first])), earlier);
  });
  await fc.assert(check, SEEDED);
});

/** A cluster whose last node owns the channel `prefix` + a number, and which the client does not use. */
async function threeNodes(t: ExecutionContext, prefix: string) {
  const [home, , owner] = (await startCluster(t, 3, OPTIONS)) as [Node, Node, Node];
  const names = Array.from({ length: 200 }, (_, i) => `${prefix}${i}`);
  return { home, owner, channel: names.find((name) => home.core.locate(name).owner.id === owner.id)! };
}

function numbersOf(...clients: PlainClient[]): number[] {
  return clients.flatMap((client) => client.publications().map(({ data }) => Number(data)));
}

test('after a new owner a client subscribes again, and misses not even the messages that are not kept', async (t) => {
  const { home, owner, channel } = await threeNodes(t, 'room:');
  const client = new PlainClient(t, home.url);
  const { epoch } = (await client.ask({ connect: {} }, { subscribe: { channel } })).subscribe!;
  await home.publish(channel, 1);
  await owner.close({ drain: false });
  await home.publish(channel, 2);
  await until(() => client.pushes('unsubscribe').length > 0, 'the request to subscribe again');
  t.deepEqual([client.pushes('unsubscribe')[0]!.code, numbersOf(client)], [2500, [1]]);
  await home.publish(channel, 3, { keep: false });
  await home.publish(channel, 4);
  const old = { channel, recover: true, epoch, offset: client.publications()[0]!.offset };
  const { subscribe } = await client.ask({ subscribe: old });
  t.true(subscribe?.recovered);
  await home.publish(channel, 5);
  await until(() => numbersOf(client).length === 5, 'all messages');
  t.deepEqual([numbersOf(client), client.pushes('unsubscribe').length], [[1, 2, 3, 4, 5], 1]);
  const offsets = client.publications().flatMap(({ offset }) => offset ?? []);
  t.deepEqual(
    offsets,
    offsets.toSorted((a, b) => a - b),
  );

  // on another connection, both the old epoch and the new one still lead to the right place
  for (const [request, missed] of [
    [old, [2, 4, 5]],
    [{ ...old, epoch: subscribe!.epoch, offset: offsets[2] }, [5]],
  ] as const) {
    const again = new PlainClient(t, home.url);
    t.true((await again.ask({ connect: {} }, { subscribe: request })).subscribe?.recovered);
    t.deepEqual(numbersOf(again), [...missed]);
  }
});

test("after a new owner of its user's channel a client connects again, once", async (t) => {
  const { home, owner, channel } = await threeNodes(t, '@user');
  const url = (node: Node) => [node.url, 'json', {}, `?user=${channel.slice(1)}`] as const;
  const first = new PlainClient(t, ...url(home));
  const { epoch } = (await first.ask({ connect: {} })).connect!.subs![channel]!;
  await home.publish(channel, 1);
  await owner.close({ drain: false });
  await home.publish(channel, 2);
  t.is(await first.waitForClose(), 3010);
  const second = new PlainClient(t, ...url(home));
  await second.ask({
    connect: { subs: { [channel]: { recover: true, epoch, offset: first.publications()[0]!.offset } } },
  });
  await home.publish(channel, 3);
  await until(() => numbersOf(second).length === 2, 'the other messages');
  t.deepEqual([numbersOf(first, second), second.closed], [[1, 2, 3], undefined]);
});

test('a client of a cluster whose history is gone is not recovered, although the new one has as many messages', async (t) => {
  const [old, fresh] = [await startNode(t, OPTIONS), await startNode(t, OPTIONS)];
  for (const [channel, hadMessages] of [
    ['empty', false],
    ['used', true],
  ] as const) {
    if (hadMessages) await old.publish(channel, 0);
    const first = new PlainClient(t, old.url);
    const { epoch } = (await first.ask({ connect: {} }, { subscribe: { channel } })).subscribe!;
    await old.publish(channel, 1);
    await until(() => numbersOf(first).length > 0, 'the message');
    for (const n of [1, 2, 3]) await fresh.publish(channel, n);
    const request = { channel, recover: true, epoch, offset: first.publications()[0]!.offset };
    const { subscribe } = await new PlainClient(t, fresh.url).ask({ connect: {} }, { subscribe: request });
    t.like(subscribe, { was_recovering: true, recovered: undefined, publications: undefined });
  }
});

test('a client that saw an empty channel recovers at a node that has joined since, but not in a new cluster', async (t) => {
  const old = await startNode(t, OPTIONS);
  const ask = (node: Node, request: object) =>
    new PlainClient(t, node.url).ask({ connect: {} }, { subscribe: { channel: 'room', ...request } });
  const { epoch } = (await ask(old, {})).subscribe!;
  t.notThrows(() => parsePosition(epoch!), 'earlier releases read an epoch as a position');
  const [joined, fresh] = [await startNode(t, { ...OPTIONS, seeds: [old.url] }), await startNode(t, OPTIONS)];
  t.true((await ask(joined, { recover: true, epoch })).subscribe?.recovered);
  t.like((await ask(fresh, { recover: true, epoch })).subscribe, { was_recovering: true, recovered: undefined });
});

test('clients recover at a first node that has restarted without seeds, whatever their epochs name', async (t) => {
  const [first, other] = (await startCluster(t, 3, OPTIONS)) as [Node, Node];
  await other.publish('used', 0);
  const requests = [];
  // the epoch of a channel that was empty names no log
  for (const channel of ['used', 'empty', 'silent']) {
    const client = new PlainClient(t, other.url);
    const { epoch } = (await client.ask({ connect: {} }, { subscribe: { channel } })).subscribe!;
    if (channel !== 'silent') {
      await other.publish(channel, 1);
      await until(() => numbersOf(client).length > 0, 'the message');
    }
    requests.push({ channel, recover: true, epoch, offset: client.publications()[0]?.offset });
    await other.publish(channel, 2);
  }
  await first.close();
  const lone = await startNode(t, { ...OPTIONS, insecure: true, port: Number(new URL(first.url).port) });

  const recoveries = requests.map(async (subscribe) => {
    const client = new PlainClient(t, lone.url);
    const reply = await client.ask({ connect: {} }, { subscribe });
    if (!t.true(reply.subscribe?.recovered, subscribe.channel)) return;
    await until(() => numbersOf(client).length > 0, 'the missed message');
    t.deepEqual(numbersOf(client), [2]);
  });
  await Promise.all(recoveries);
});

test('requests for presence beyond the limit of a session wait for their turn', async (t) => {
  const client = new PlainClient(t, (await threeNodes(t, '')).home.url);
  const requests = Array.from({ length: 150 }, (_, i) => ({
    [i % 2 ? 'presence' : 'presence_stats']: { channel: `${i}` },
  }));
  await client.ask({ connect: {} }, ...requests);
  await until(() => client.replies.filter(({ id }) => id).length > requests.length, 'all replies');
  t.deepEqual(
    client.replies.filter(({ error }) => error),
    [],
  );
});

test('clients stay when a node joins, and a drain lets them go as the other nodes allow', async (t) => {
  const leaving = await startNode(t, { ...OPTIONS, moveRate: 10_000 });
  const clients = Array.from({ length: 12 }, () => new PlainClient(t, leaving.url));
  for (const [i, client] of clients.entries())
    await client.ask({ connect: {} }, { subscribe: { channel: `room:${i}` } });
  await startNode(t, { ...OPTIONS, seeds: [leaving.url], moveRate: 8 });
  await until(
    () => leaving.core.cluster().nodes.every(({ slots }) => slots > 0) && leaving.core.sessionMoves.isIdle,
    'the join',
  );
  const open = () => clients.filter(({ closed }) => closed === undefined).length;
  t.is(open(), clients.length);
  const drained = leaving.drain();
  await until(() => open() < clients.length, 'the first client to go');
  t.is(leaving.state, 'draining');
  await t.throwsAsync(new PlainClient(t, leaving.url).ask({ connect: {} }), { message: 'closed with 1006' });
  await drained;
  for (const client of clients) t.is(await client.waitForClose(), 3001);
});

test('a client that recovers at a node without a link to the owner is sent away', async (t) => {
  const node = await startNode(t, OPTIONS);
  const channel = 'room';
  const first = new PlainClient(t, node.url);
  // the epoch of an empty channel names no log, so a recovery has to ask the owner
  const { epoch } = (await first.ask({ connect: {} }, { subscribe: { channel } })).subscribe!;
  await node.publish(channel, 1);
  await until(() => first.publications().length > 0, 'the message');
  const { offset } = first.publications()[0]!;
  node.core.channels.health.whyCannotRead = () => new HalodError('unavailable', 'no link to the owner');

  const second = new PlainClient(t, node.url);
  const { error } = await second.ask({ connect: {} }, { subscribe: { channel, recover: true, epoch, offset } });

  t.true(error?.temporary);
  t.is(await second.waitForClose(), 3001);
  t.is(second.closed?.reason, 'no link to the owner');
});
