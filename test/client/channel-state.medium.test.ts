/** How pages of the state and live messages are merged, with a scripted history. */
import test from 'ava';
import * as fc from 'fast-check';
import { HalodError } from '../../lib/base/errors.js';
import { ChannelReader } from '../../lib/client/core/reader.js';
import { SharedChannel } from '../../lib/client/shared-channel.js';
import type { ClientCalls } from '../../lib/client/subscription.js';
import type { WireMessage } from '../../lib/wire/messages.js';
import type { History, HistoryOptions } from '../../lib/wire/queries.js';
import { until } from './cluster.js';
import { L1, L2, message } from './core/script.js';

const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Message `n` of the channel, counted from 1. */
function numbered(n: number, fields: Partial<WireMessage>): WireMessage {
  return { ...message('room', `m${n}`, `${L1}.${n.toString(36)}`), version: String(n).padStart(4, '0'), ...fields };
}

/** An active subscription with the option `state`, whose requests for history the test answers. */
async function subscribe() {
  const requests: { after: string; answer(page: Partial<History> | Promise<never>): void }[] = [];
  const history = (_: string, { after }: HistoryOptions) =>
    new Promise<Partial<History>>((answer) => requests.push({ after: after!, answer })).then((page) => ({
      position: '1~',
      ...page,
    }));
  const reader = new ChannelReader('room', 'now');
  const core = { readers: Object.assign(new Map([['room', reader]]), { chosen: new Set() }) };
  const ignore = (): boolean => true;
  const calls = {
    client: { history },
    core,
    load: (importPart: () => Promise<unknown>) => importPart(),
    onActive: ignore,
    stopReading: ignore,
    isForApplication: ignore,
    listensToGaps: ignore,
  };
  const channel = new SharedChannel('room', calls as unknown as ClientCalls);
  const room = channel.subscribe('now', { wantsState: true });
  channel.onSubscribed({ channel: 'room', position: '1~', recovered: true });
  await until('the first request', () => requests.length > 0);
  return { channel, reader, room, requests };
}

const STEP = fc.record({
  key: fc.constantFrom('a', 'b', 'c', 'd'),
  data: fc.option(fc.nat(9), { freq: 3 }),
  /** What becomes of the live message. `late`: it arrives after all others, as after a split. `gap`: it is missed. */
  fate: fc.constantFrom('live', 'live', 'late', 'gap'),
  /** What happens to the oldest request before this message is published. */
  page: fc.constantFrom('nothing', 'read', 'answered'),
});

test("the state ends up as the owner's, however pages, messages, late messages and gaps interleave", async (t) => {
  const check = fc.asyncProperty(fc.array(STEP, { maxLength: 25, size: 'max' }), async (steps) => {
    const { channel, room, requests } = await subscribe();
    const owner = new Map<string, WireMessage>();
    const late: WireMessage[] = [];
    let page: Partial<History> | undefined;
    const read = (): void => {
      if (requests.length === 0) return;
      const rest = [...owner.values()].filter(({ version }) => version! > requests[0]!.after.slice('state-'.length));
      const position = [...owner.values()].at(-1)?.position ?? '1~';
      page ??= { position, messages: rest.slice(0, 2), ...(rest.length > 2 && { more: true }) };
    };
    const answer = (): Promise<void> => {
      read();
      requests.shift()?.answer(page!);
      page = undefined;
      return settle();
    };
    for (const [i, { key, data, fate, page: progress }] of steps.entries()) {
      if (progress === 'read') read();
      if (progress === 'answered') await answer();
      const published = numbered(i + 1, { key, data });
      owner.delete(key);
      owner.set(key, published);
      if (fate === 'live') channel.deliver(published);
      else if (fate === 'late') late.unshift(published);
      else channel.onGap({ channel: 'room', reason: 'size', position: published.position }, '1~');
    }
    for (const published of late) channel.deliver(published);
    while (requests.length > 0) await answer();
    const values = [...owner].flatMap(([key, { data }]) => (data === null ? [] : `${key}=${data}`));
    return String(values.sort()) === String([...room.state].map((entry) => entry.join('=')).sort());
  });
  await t.notThrowsAsync(fc.assert(check, { seed: 32, numRuns: 300 }));
});

test('messages that wait for the state count as unread, and a deleted one is never delivered', async (t) => {
  const { channel, room, requests } = await subscribe();
  const seen: string[] = [];
  room.on('message', ({ id }) => seen.push(id));
  for (const n of [5, 6]) channel.deliver(numbered(n, {}));
  channel.deliver(numbered(7, { delete: true, data: 'm6' }));
  t.is(room.position, `1~${L1}.4`);
  requests[0]!.answer({ messages: [] });
  await settle();
  t.deepEqual(seen, ['m5']);
});

for (const deleted of ['m1', null]) {
  for (const waitsFor of ['the state', 'the history'])
    test(`edits that wait for ${waitsFor} are dropped after a deletion of ${deleted ?? 'all messages'}`, async (t) => {
      const { channel, room, requests } = await subscribe();
      const subscription = waitsFor === 'the state' ? room : channel.subscribe('start');
      const seen: string[] = [];
      for (const event of ['edited', 'deleted'] as const)
        subscription.on(event, ({ id }) => seen.push(`${event} ${id}`));
      const answer = async (page: Partial<History>): Promise<void> => {
        await settle();
        requests.pop()?.answer({ messages: [], ...page });
        await settle();
      };
      if (waitsFor === 'the history') await answer({ messages: [numbered(1, {})], position: `1~${L1}.1` });
      const edit = numbered(2, { replaces: 'm1' });
      channel.deliver(edit);
      channel.deliver(numbered(3, { replaces: 'm1' }));
      channel.deliver(numbered(4, { delete: true, data: deleted }));
      // this page was read before the second edit
      await answer({ edited: [edit], position: `1~${L1}.1` });
      t.deepEqual(seen, [`deleted ${deleted}`]);
    });
}

test('of two edits of a message, the older one is ignored if it arrives last', async (t) => {
  const { channel, room, requests } = await subscribe();
  const seen: unknown[] = [];
  room.on('edited', ({ user, data }) => seen.push(`${user} ${data}`));
  requests[0]!.answer({ messages: [] });
  await settle();
  for (const [n, user] of [
    [3, 'ann'],
    [2, 'ann'],
    [1, 'bob'],
  ] as const)
    channel.deliver(numbered(n, { replaces: 'a', user, data: n }));
  t.deepEqual(seen, ['ann 3', 'bob 1']);
});

test('the state is requested again after a temporary error, and any other error ends the subscription', async (t) => {
  const { room, requests } = await subscribe();
  const failed = new Promise<Error>((resolve) => room.on('error', resolve));
  requests.shift()!.answer(Promise.reject(new HalodError('timeout')));
  await until('the second request', () => requests.length > 0);
  requests.shift()!.answer(Promise.reject(new HalodError('forbidden')));
  t.like(await failed, { code: 'forbidden' });
});

test('a deletion from the backlog leaves a newer value with the same id alone', async (t) => {
  const { channel, room, requests } = await subscribe();
  const values = [numbered(1, { key: 'old', id: 'x', time: 5 }), numbered(3, { key: 'next', id: 'x', time: 5 })];
  requests.shift()!.answer({ messages: [...values, numbered(4, { key: 'later', id: 'x', time: 6 })] });
  await settle();
  channel.deliver({ ...message('room', 'd', `${L1}.2`), delete: true, data: 'x', time: 5 });
  t.deepEqual([...room.state.keys()], ['next', 'later']);
});

test('a late value that the state has already outranked stays away, even if the state no longer has that removal', async (t) => {
  const { channel, room, requests } = await subscribe();
  channel.deliver(numbered(1, { key: 'during', data: 1 }));
  requests.shift()!.answer({ messages: [], position: `1~${L1}.2` });
  await settle();
  for (const [i, key] of ['after', 'new'].entries()) channel.deliver(numbered(2 + i, { key, data: 1 }));
  t.deepEqual([...room.state.keys()], ['new']);
});

test('a value with a known id only changes the state, also after a gap', (t) => {
  const reader = new ChannelReader('room', 'now');
  const again = (n: number) => ({ ...message('room', 'used', `${L2}.${n}`), key: 'a' });
  reader.accept(message('room', 'used', `${L1}.1`));
  const [before, after] = [again(1), again(2)];
  t.deepEqual([reader.check(before), before.repeats], ['new', 'used']);
  reader.onGap(`1~${L1}.5`, 'size');
  t.deepEqual([reader.check(after), after.repeats], ['new', 'used']);
});

test('a state from a node that lacks what the reader has is loaded again', async (t) => {
  const { channel, reader, room, requests } = await subscribe();
  const position = `1~${L1}.2`;
  reader.onPosition(position);
  channel.onGap({ channel: 'room', reason: 'size', position }, '1~');
  for (let i = 0; i < 2; i++) {
    requests.shift()!.answer({ messages: [], position: '1~' });
    await until('another request', () => requests.length > 0);
  }
  requests.shift()!.answer({ messages: [numbered(1, { key: 'early', data: 1 })], position });
  await settle();
  t.deepEqual([...room.state], [['early', 1]]);
});
