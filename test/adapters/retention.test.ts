/** Adapters get the retention that their libraries need, without any channel rule. */
import test from 'ava';
import { privateName } from '../../lib/adapters/private-name.js';
import { streamStore } from '../../lib/adapters/resumable-stream/index.js';
import { CHANNELS_DEFAULTS, type ChannelRule } from '../../lib/core/log/options.js';
import { LongestLimits } from '../../lib/core/log/storage/longest-limits.js';
import { readPage } from '../docs/pages.js';
import { startNode, until } from '../node/running.js';

const NOTHING = { messages: 0, bytes: 0, ageMs: 0 };
const UNITS: Record<string, number> = { '': 1, MiB: 2 ** 20, minute: 60_000, minutes: 60_000, day: 86_400_000 };
/** A channel for each row of the manual's table. */
const CHANNELS = {
  'Each namespace of Socket.IO': 'socket.io#/',
  'Each session of Socket.IO': 'my-app#session#abc',
  'Each document of Hocuspocus': 'hocuspocus#/notes',
  'The record of each stream of resumable-stream': 'my-app:rs:sentinel:1',
  'Each resumed response of resumable-stream': 'resumable-stream:rs:chunk:1',
};

const limitsOf = (name: string, rules: ChannelRule[] = []) =>
  new LongestLimits({ ...CHANNELS_DEFAULTS, history: NOTHING, rules }).knownOf(privateName(name));

function numberOf(cell: string): number {
  const [count = '', unit = ''] = cell.trim().split(' ');
  return Number(count.replaceAll(',', '')) * UNITS[unit]!;
}

test('each channel of an adapter keeps what the manual says', async (t) => {
  const lines = (await readPage('docs/adapters.md')).split('\n');
  for (const [row, name] of Object.entries(CHANNELS)) {
    const cells = lines.find((line) => line.startsWith(`| ${row} |`))!.split('|');
    const [messages, bytes, ageMs] = cells.slice(2).map(numberOf);
    t.deepEqual(limitsOf(name), { messages, bytes, ageMs }, row);
  }
});

test('a trigger of GraphQL is not taken for the channel of another adapter', (t) => {
  t.deepEqual(limitsOf('graphql#/news'), NOTHING);
});

test('only a rule that begins with # replaces the limits of an adapter', (t) => {
  t.is(limitsOf('socket.io#/', [{ pattern: '*', messages: 5 }]).messages, 100_000);
  t.is(limitsOf('socket.io#/', [{ pattern: '#socket.io#*', messages: 5 }]).messages, 5);
});

test('the record of a finished stream outlasts ordinary history', async (t) => {
  const node = await startNode(t, { historyAgeMs: 1_000 });
  const { publisher } = streamStore(node);
  await publisher.set('resumable-stream:rs:sentinel:1', 'DONE', { EX: 86_400 });
  await node.publish('other', 1);
  await until(() => node.core.channels.store.channel('other')!.length === 0, 'retention');
  t.is(await publisher.get('resumable-stream:rs:sentinel:1'), 'DONE');
});
