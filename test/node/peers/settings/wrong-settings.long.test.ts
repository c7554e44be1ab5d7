/** A node with other options than the rest deletes nothing, and the nodes say what differs and what they drop. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { completeOptions } from '../../../../lib/config/complete.js';
import type { GivenOptions } from '../../../../lib/config/options.js';
import { Core } from '../../../../lib/core/core.js';
import { coreOptions } from '../../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../../lib/node/node.js';
import { call, until } from '../../running.js';

const CHANNELS = Array.from({ length: 6 }, (_, i) => `chat:${i}`);
const LONG = { history: 50 };
const SHORT = { history: 10 };

/** A node with its warnings. `aheadMs` sets its clock. */
type Started = Node & { readonly warnings: string[] };

async function start(t: ExecutionContext, options: GivenOptions, aheadMs = 0): Promise<Started> {
  const wallNow = (): number => Date.now() + aheadMs;
  const node = new Node(
    completeOptions({ port: 0, slots: 64, ...options }),
    (complete, identity, url, ports) => new Core(coreOptions(complete, identity, url), { ...ports, wallNow }),
  );
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  t.teardown(() => node.close({ drain: false }));
  await node.start();
  return Object.assign(node, { warnings });
}

async function directory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-settings-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

async function fill(node: Node, count: number, data = 'hello'): Promise<void> {
  for (let i = 0; i < count; i++) await node.publishToMany(CHANNELS, data);
}

function channelOwnedBy(node: Node): string {
  const names = Array.from({ length: 200 }, (_, i) => `other:${i}`);
  return names.find((name) => node.core.locate(name).owner.id === node.id)!;
}

function held(node: Node): number {
  return CHANNELS.reduce((sum, name) => sum + (node.core.channels.store.channel(name)?.messages ?? 0), 0);
}

async function readable(node: Node): Promise<number> {
  const pages = await Promise.all(CHANNELS.map((name) => node.history(name, { limit: 1_000 })));
  return pages.reduce((sum, { messages }) => sum + messages.length, 0);
}

function drops({ warnings }: Started): string[] {
  return warnings.filter((text) => /drops|leaves out/.test(text));
}

async function differing(node: Node, key = ''): Promise<string[]> {
  const { body } = await call(node, '/metrics', { headers: key ? { authorization: `Bearer ${key}` } : {} });
  return [...String(body).matchAll(/^halod_settings_differ\{setting="(.*)"\} [1-9]/gm)].map((match) => match[1]!);
}

const portOf = (node: Node): number => Number(new URL(node.url).port);

const SLIPS: Record<string, readonly [right: GivenOptions, wrong: GivenOptions]> = {
  '--history': [LONG, SHORT],
  '--history-bytes': [{}, { historyBytes: 1_024 }],
  'a missing rule': [{ ...SHORT, channels: { 'chat:*': LONG } }, SHORT],
  'one more rule': [{ channels: { 'c*': LONG } }, { channels: { 'c*': LONG, 'chat:*': { history: 0 } } }],
};

for (const [name, [right, wrong]] of Object.entries(SLIPS))
  test.serial(`a new node with ${name} wrong deletes nothing, even once it is alone`, async (t) => {
    const first = await start(t, right);
    await fill(first, 30);
    const second = await start(t, { ...wrong, seeds: [first.url] });
    await fill(second, 1);
    t.deepEqual(await differing(first), ['retention']);
    await first.close();
    await fill(second, 1);
    t.is(await readable(second), 6 * 32);
    t.deepEqual(await differing(second), []);
  });

test.serial('a node that joins learns the limits of a member that is away', async (t) => {
  const right = await start(t, LONG);
  await fill(right, 30);
  const wrong = await start(t, { ...SHORT, seeds: [right.url] });
  await right.close();
  const joined = await start(t, { ...SHORT, seeds: [wrong.url] });
  await fill(joined, 1);
  await until(() => held(joined) === 6 * 31, 'all messages');
  await until(() => joined.warnings.some((text) => text.startsWith('members that are away')), 'the warning');
  t.is(await readable(joined), 6 * 31);
});

for (const isKnown of [true, false])
  test.serial(`a wrong node that starts first keeps all, ${isKnown ? 'with' : 'without'} retention.json`, async (t) => {
    const [a, b] = [await directory(t), await directory(t)];
    const first = await start(t, { ...LONG, data: a });
    const second = await start(t, { ...LONG, data: b, seeds: [first.url] });
    await fill(first, 30);
    // without the file, only a message that a peer has written shows that there was one, and `first` may own all of CHANNELS
    await second.publish(channelOwnedBy(second), 'hello');
    await second.close();
    await first.close();
    if (!isKnown) await rm(join(a, 'retention.json'));

    const wrong = await start(t, { ...SHORT, data: a });
    await fill(wrong, 1);
    t.is(held(wrong), 6 * 31);
    const right = await start(t, { ...LONG, data: b, seeds: [wrong.url] });
    await fill(right, 1);
    t.is(await readable(right), 6 * 32);
    t.deepEqual(drops(wrong), []);
  });

for (const hasData of [true, false])
  test.serial(`shorter limits apply once the last node has them, ${hasData ? 'with' : 'without'} --data`, async (t) => {
    const [a, b] = hasData ? [await directory(t), await directory(t)] : ['', ''];
    const first = await start(t, { ...LONG, port: await freePort(), data: a });
    const second = await start(t, { ...LONG, port: await freePort(), data: b, seeds: [first.url] });
    await fill(first, 30);
    await first.close();
    const firstAgain = await start(t, { ...SHORT, data: a, port: portOf(first), seeds: [second.url] });
    await second.close();
    t.is(await readable(firstAgain), 6 * 30);

    const secondAgain = await start(t, { ...SHORT, data: b, port: portOf(second), seeds: [firstAgain.url] });
    await until(() => held(firstAgain) === 60 && held(secondAgain) === 60 && drops(firstAgain).length > 0);
    t.deepEqual(drops(firstAgain), [
      'retention is shorter now, so this node drops 120 stored messages: 120 exceed --history',
    ]);
    t.deepEqual(await differing(firstAgain), []);
  });

test.serial('messages and keys outlive the ages of one node, until all nodes have those ages', async (t) => {
  const brief = { historyAgeMs: 1_000, channels: { 'chat:*': { keyAge: 1 }, canary: { keyAge: 2 } } };
  const right = await start(t, { port: await freePort(), channels: { canary: { keyAge: 2 } } });
  const wrong = await start(t, { ...brief, seeds: [right.url] });
  for (const channel of [...CHANNELS, 'canary']) await wrong.publish(channel, 1, { key: 'k' });
  const values = (): number => wrong.core.channels.store.keys.count;
  await until(() => wrong.core.channels.store.keys.of('canary')?.count === 0, 'the age that both have');
  t.deepEqual([held(wrong), values()], [6, 6]);

  await right.close();
  await start(t, { ...brief, port: portOf(right), seeds: [wrong.url] });
  await until(() => values() === 0 && drops(wrong).length > 0, 'the keys to expire');
  t.regex(drops(wrong)[0]!, /6 are values of keys that exceed keyAge.* exceed --history-age$/);
});

test.serial('a start does not warn if only the oldest messages have expired while the node was down', async (t) => {
  const options = { data: await directory(t), historyAgeMs: 3_600_000 };
  for (const [count, aheadMinutes] of [
    [1, 0],
    [5, 40],
  ] as const) {
    const node = await start(t, options, aheadMinutes * 60_000);
    await fill(node, count);
    await node.close();
  }
  const node = await start(t, options, 70 * 60_000);
  t.is(held(node), 5 * CHANNELS.length);
  t.deepEqual(drops(node), []);
});

test.serial('a single node says what each start drops, and not what was trimmed before', async (t) => {
  const data = await directory(t);
  const restart = async (options: GivenOptions, aheadMs = 0): Promise<[number, ...string[]]> => {
    const node = await start(t, { ...options, data }, aheadMs);
    await node.close();
    return [node.restored!.messages, ...drops(node)];
  };
  const node = await start(t, { ...LONG, data });
  await fill(node, 70);
  await node.close();

  t.deepEqual(await restart(LONG), [300]);
  t.deepEqual(await restart(SHORT), [
    60,
    'retention is shorter now, so this node drops 240 stored messages: 240 exceed --history',
  ]);
  t.deepEqual(await restart(SHORT), [60]);
  const [left, warning] = await restart(SHORT, 2 * 3_600_000);
  t.is(left, 0);
  t.regex(warning!, /^this start drops 60 stored messages that passed --history-age/);
  t.deepEqual(await restart(SHORT, 3 * 3_600_000), [0]);
});

test.serial('the records of a group do not count as messages that a start drops', async (t) => {
  const data = await directory(t);
  const node = await start(t, { data });
  const request = { method: 'PUT', body: '{"match":"room:*"}', headers: { 'content-type': 'application/json' } };
  t.true((await fetch(`${node.url}/v1/groups/work`, request)).ok);
  await node.close();
  t.deepEqual(drops(await start(t, { data }, 600_000)), []);
});

test.serial('a start with less memory counts what it evicts', async (t) => {
  const options = { data: await directory(t), historyBytes: 2 ** 26 };
  const large = await start(t, { ...options, historyMemory: 24 * 2 ** 20 });
  await fill(large, 100, 'x'.repeat(50_000));
  await large.close();
  const small = await start(t, { ...options, historyMemory: 16 * 2 ** 20 });
  t.deepEqual(drops(small), [
    `this start drops about ${held(large) - held(small)} stored messages because --history-memory is 16 MiB, and was 24 MiB`,
  ]);
});

test.serial('a member drops messages for a smaller memory only when it starts with it twice in a row', async (t) => {
  const other = await start(t, { historyBytes: 2 ** 26 });
  const options = { data: await directory(t), historyBytes: 2 ** 26, seeds: [other.url] };
  const large = await start(t, { ...options, historyMemory: 24 * 2 ** 20 });
  await fill(large, 100, 'x'.repeat(50_000));
  await large.close();
  const outcomes = [];
  for (const mebibytes of [16, 24, 16, 16]) {
    const node = await start(t, { ...options, historyMemory: mebibytes * 2 ** 20 });
    const hasWarned = node.warnings.some((text) => text.includes('keeps its 24 MiB'));
    outcomes.push(`${held(node) === held(large) ? 'keeps' : 'drops'}${hasWarned ? ' and warns' : ''}`);
    await node.close({ drain: false });
  }
  t.deepEqual(outcomes, ['keeps and warns', 'keeps', 'keeps and warns', 'drops']);
  const corrected = await start(t, { ...options, historyMemory: 64 * 2 ** 20 });
  t.is(held(corrected), held(other));
});

test.serial('while the earlier limits are unknown, trimmed messages in the files push out no others', async (t) => {
  const options = { ...SHORT, data: await directory(t), historyMemory: 16 * 2 ** 20 };
  const before = await start(t, options);
  await before.publish('quiet', 1);
  await fill(before, 70, 'x'.repeat(50_000));
  await before.close();
  await writeFile(join(options.data, 'retention.json'), '{"applied":');
  const after = await start(t, options);
  t.deepEqual([held(after), (await after.history('quiet')).messages.length], [60, 1]);
  t.regex(after.warnings[0]!, /could not read .*retention\.json/);
});

test.serial('nodes name each setting for access in which they differ, until they agree', async (t) => {
  const [apiKey, old, fresh] = ['k', 'o', 'f'].map((letter) => letter.repeat(32)) as [string, string, string];
  const strict = { apiKey, tokenSecret: old, tokenRequireChannels: true, origins: ['https://a.example'] };
  const first = await start(t, strict);
  const lax = await start(t, { apiKey, tokenSecret: fresh, seeds: [first.url] });
  const about = (node: Started): string[] => node.warnings.flatMap((text) => /has another (\S+)/.exec(text)?.[1] ?? []);
  await until(() => about(first).length === 3 && about(lax).length === 3, 'the warnings');
  t.deepEqual(about(first), ['--token-secret', '--token-require-channels', '--origin']);
  t.deepEqual(await differing(lax, apiKey), ['token-secret', 'token-require-channels', 'origin']);

  await lax.close();
  // the issuer shows when the comparison has been made
  await start(t, { ...strict, tokenSecret: [fresh, old], tokenIssuer: 'other', seeds: [first.url] });
  await until(() => about(first).includes('--token-issuer'), 'the comparison');
  t.deepEqual(await differing(first, apiKey), ['token-issuer']);
});

test.serial('nodes that differ in --fsync say so', async (t) => {
  const first = await start(t, { data: await directory(t), fsync: 'always' });
  const second = await start(t, { seeds: [first.url] });
  await until(() => second.warnings.some((text) => text.includes('another --fsync')), 'the warning');
  t.deepEqual(await differing(second), ['fsync']);
});
