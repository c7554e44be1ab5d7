/** Values that adapters send to each other. */
import test from 'ava';
import { privateName } from '../../lib/adapters/private-name.js';
import { ValueChannel } from '../../lib/adapters/value-channel.js';
import type { History } from '../../lib/wire/queries.js';
import { startCluster, until } from '../node/running.js';

test('messages that other programs publish to the channel are ignored', async (t) => {
  const [first, second] = await startCluster(t, 2);
  const got: unknown[] = [];
  const values = new ValueChannel<string>(first!, 'values');
  await values.listen((value) => got.push(value));
  // 0x94 is also the first byte of a part of a large value
  for (const data of ['text', { id: 1 }, null, new Uint8Array([0x94, 0xc1]), new Uint8Array()])
    await second!.publish(privateName('values'), data);
  await values.send('own');
  await until(() => got.length > 0, 'the value');
  t.deepEqual(got, ['own']);
});

test('sending a value that cannot be encoded fails without affecting other values', async (t) => {
  const [node] = await startCluster(t, 1);
  const got: unknown[] = [];
  const values = new ValueChannel<unknown>(node!, 'values');
  await values.listen((value) => got.push(value));
  const sent = [1, Symbol('none'), 2].map((value) => values.send(value));
  t.deepEqual(
    (await Promise.allSettled(sent)).map(({ status }) => status),
    ['fulfilled', 'rejected', 'fulfilled'],
  );
  await until(() => got.length === 2, 'the other values');
  t.deepEqual(got, [1, 2]);
});

test('reading after a position returns all later values, however many pages of history they fill', async (t) => {
  const [node] = await startCluster(t, 1, { history: 5_000 });
  const positions: string[] = [];
  const values = new ValueChannel<number>(node!, 'values');
  await values.listen((_, position) => positions.push(position));
  const count = 1_500;
  // each in a message of its own
  for (let i = 0; i < count; i++) await values.send(i);
  await until(() => positions.length === count, 'all values');
  t.is((await values.valuesAfter(positions[0]!))?.length, count - 1);
  const late = new ValueChannel<number>(node!, 'values');
  let received = 0;
  await late.listen(() => received++, { after: 'start' });
  await late.untilCaughtUp();
  t.is(received, count);
});

test('changing a value after it was sent does not change what listeners receive', async (t) => {
  const [node] = await startCluster(t, 1);
  const got: unknown[] = [];
  const values = new ValueChannel<unknown>(node!, 'values');
  await values.listen((value) => got.push(value));
  const state = { players: ['alice'] };
  const stored = values.send(state);
  state.players.length = 0;
  await stored;
  await until(() => got.length === 1, 'the value');
  t.deepEqual(got, [{ players: ['alice'] }]);
});

test('reading after the position of a value returns the later values, even if they share a message', async (t) => {
  const [node] = await startCluster(t, 1);
  const positions: string[] = [];
  const values = new ValueChannel<unknown>(node!, 'values');
  await values.listen((_, position) => positions.push(position));
  const large = 'x'.repeat(100_000);
  await Promise.all([1, 2, 3, large, 4, 5].map((value) => values.send(value)));
  await until(() => positions.length === 6, 'all values');
  const later = await Promise.all(positions.map((position) => values.valuesAfter(position)));
  t.deepEqual(
    later.map((each) => each?.map(({ value }) => value)),
    [[2, 3, large, 4, 5], [3, large, 4, 5], [large, 4, 5], [4, 5], [5], []],
  );
  t.deepEqual(
    later[0]?.map(({ position }) => position),
    positions.slice(1),
  );
});

test('valuesAfter returns even if new values keep arriving', async (t) => {
  const [node] = await startCluster(t, 1);
  const positions: string[] = [];
  const values = new ValueChannel<number>(node!, 'values');
  await values.listen((_, position) => positions.push(position));
  await values.send(1);
  await until(() => positions.length === 1, 'the first value');
  const { history } = node!;
  let newest = 1;
  // a new value arrives before each page of the history is read
  node!.history = async <D>(...args: Parameters<typeof history>) => {
    await values.send(++newest);
    await until(() => positions.length === newest, 'the value');
    return history.apply(node, args) as Promise<History<D>>;
  };
  const found = await values.valuesAfter(positions[0]!);
  t.deepEqual(
    found?.map(({ value }) => value),
    Array.from({ length: found!.length }, (_, i) => i + 2),
  );
});

test('valuesAfter returns if the newest value that the listener has received is not stored', async (t) => {
  const [node] = await startCluster(t, 1);
  const positions: string[] = [];
  const values = new ValueChannel<number>(node!, 'values');
  await values.listen((_, position) => positions.push(position));
  for (const value of [1, 2]) await values.send(value);
  await values.send(3, { keep: false });
  await until(() => positions.length === 3, 'all values');
  t.deepEqual(
    (await values.valuesAfter(positions[0]!))?.map(({ value }) => value),
    [2],
  );
});
