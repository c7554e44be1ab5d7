/** A subscription that reads the history while messages arrive, with a scripted history. */
import test from 'ava';
import { ChannelReader } from '../../lib/client/core/reader.js';
import { SharedChannel } from '../../lib/client/shared-channel.js';
import type { ClientCalls } from '../../lib/client/subscription.js';
import type { HistoryOptions } from '../../lib/wire/queries.js';
import { FILLING, PADDING, until } from './cluster.js';
import { L1, message } from './core/script.js';

/** Message `n` of the channel, counted from 1. */
const numbered = (n: number) => ({ ...message('log', String(n), `${L1}.${n.toString(36)}`), data: PADDING });

/** The messages after a position, or from the start. */
function historyAfter(total: number, { after = 'start', limit = 0 }: HistoryOptions) {
  const read = after === 'start' ? 0 : Number.parseInt(after.slice(after.lastIndexOf('.') + 1), 36);
  const messages = Array.from({ length: Math.min(limit, total - read) }, (_, i) => numbered(read + i + 1));
  return { messages, position: messages.at(-1)?.position ?? after, gap: false };
}

test('if a channel ends while a slow loop catches up, the loop still gets every message', async (t) => {
  // the first page and what arrives meanwhile are more than an iterator keeps
  const [before, total] = [50, 50 + FILLING];
  let published: number = before;
  const history = async (_channel: string, options: HistoryOptions) => {
    const page = historyAfter(published, options);
    if (page.messages.length > 0 || published === total) return page;
    // the rest, and the end, arrive while the client asks whether there is more history
    while (published < total) channel.deliver(numbered(++published));
    channel.end(undefined, { hasChannelEnded: true });
    return page;
  };
  const readers = new Map([['log', new ChannelReader('log', numbered(before).position)]]);
  const parent = {
    client: { history },
    core: { readers, isFullySubscribed: false },
    onActive: () => undefined,
    isForApplication: () => true,
  };
  const channel = new SharedChannel('log', parent as unknown as ClientCalls);
  channel.subscribe('now');
  const loop = channel.subscribe('start')[Symbol.asyncIterator]();
  await until('the channel has ended', () => published === total);
  const seen: string[] = [];
  for (let next = await loop.next(); next.done !== true; next = await loop.next()) seen.push(next.value.id);
  t.is(seen.length, total);
});

test('what arrives before the first page of the history is not lost, however much it is', async (t) => {
  const total = 3_000;
  let published = 0;
  const history = async (_channel: string, options: HistoryOptions) =>
    options.after === 'now' ? { messages: [], position: `1~${L1}.0`, gap: false } : historyAfter(published, options);
  const parent = {
    client: { history },
    core: { readers: new Map([['log', new ChannelReader('log', 'start')]]), isFullySubscribed: false },
    onActive: () => undefined,
    isForApplication: () => true,
  };
  const channel = new SharedChannel('log', parent as unknown as ClientCalls);
  channel.subscribe('start').on('message', () => undefined);
  const seen: number[] = [];
  const late = channel.subscribe('now').on('message', ({ id }) => seen.push(Number(id)));
  while (published < total) channel.deliver(numbered(++published));
  channel.end(undefined, { hasChannelEnded: true });
  await until('the subscription has ended', () => late.closed);
  t.deepEqual(
    seen,
    Array.from({ length: total }, (_, i) => i + 1),
  );
});
