/** How channel rules combine, on one node and in the policy that it announces. */
import test from 'ava';
import { readChannelPatterns } from '../../lib/config/channel-rules.js';
import { completeOptions } from '../../lib/config/complete.js';
import type { ChannelPatterns } from '../../lib/config/options.js';
import { type ChannelsOptions, historyLimitsOf, keyLimitsOf } from '../../lib/core/log/options.js';
import { policyOf } from '../../lib/node/disk/policy.js';
import { coreOptions } from '../../lib/node/lifecycle/core-options.js';
import type { Identity } from '../../lib/node/peers/identity.js';
import { narrowestFirst, overlaps, settingOf } from '../../lib/wire/channel-settings.js';
import { matches } from '../../lib/wire/wildcards.js';

const RULES: ChannelPatterns = {
  '*': { keyAge: 50 },
  'room:*': { history: 2_000, historyAge: 60 },
  '*:typing': { history: 0, keyAge: 5 },
  'room:help:*': { historyAge: 90 },
  '*:x': { historyBytes: 9_000_000, keyAge: 70 },
};
const REVERSED: ChannelPatterns = Object.fromEntries(Object.entries(RULES).toReversed());

function optionsOf(channels: ChannelPatterns): ChannelsOptions {
  return coreOptions(completeOptions({ channels }), {} as Identity, '').channels as ChannelsOptions;
}

/** All texts of up to `length` characters from the alphabet. */
function textsOf(alphabet: string, length: number): string[] {
  return length === 0
    ? ['']
    : ['', ...textsOf(alphabet, length - 1).flatMap((text) => [...alphabet].map((last) => text + last))];
}

test('each setting comes from the narrowest rule that has it, in any order', (t) => {
  for (const options of [optionsOf(RULES), optionsOf(REVERSED)]) {
    t.deepEqual(historyLimitsOf(options, 'room:help:1'), { messages: 2_000, bytes: 2 * 2 ** 20, ageMs: 90_000 });
    t.deepEqual(historyLimitsOf(options, 'room:1:typing'), { messages: 0, bytes: 2 ** 20, ageMs: 60_000 });
    t.deepEqual(historyLimitsOf(options, 'room:x'), { messages: 2_000, bytes: 9_000_000, ageMs: 60_000 });
    t.deepEqual(keyLimitsOf(options, 'room:help:1'), { keys: 10_000, keyAge: 50_000 });
    t.deepEqual(keyLimitsOf(options, 'room:help:typing'), { keys: 10_000, keyAge: 5_000 });
  }
});

test('a rule without a schema leaves that of a wider rule in force', (t) => {
  const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
  const rules = readChannelPatterns({ 'room:help:*': { history: 5 }, 'room:*': { schema } });
  t.is(settingOf(rules, 'room:help:1', 'schema'), schema);
  t.is(settingOf(rules, 'news', 'schema'), undefined);
});

test('no rule lets the positions of sources and groups expire', (t) => {
  t.is(keyLimitsOf(optionsOf(RULES), '#source:group:a:typing').keyAge, undefined);
});

test('a pattern comes before every pattern that includes it, and overlaps exactly those that share a channel', (t) => {
  const names = textsOf('abc', 6);
  const patterns = textsOf('ab*', 4).map((pattern) => ({
    pattern,
    names: new Set(names.filter((name) => matches(pattern, name))),
  }));
  for (const a of patterns) {
    for (const b of patterns) {
      const shared = [...a.names].filter((name) => b.names.has(name)).length;
      const isInside = shared === a.names.size && shared < b.names.size;
      if (isInside && narrowestFirst(a, b) >= 0) t.fail(`${a.pattern} must come before ${b.pattern}`);
      if (overlaps(a.pattern, b.pattern) !== shared > 0) t.fail(`overlaps(${a.pattern}, ${b.pattern})`);
    }
  }
  t.pass();
});

test('a policy does not depend on the order of the rules, and keeps at least as much as its node', (t) => {
  const policy = policyOf(completeOptions({ channels: RULES }));
  t.deepEqual(policyOf(completeOptions({ channels: REVERSED })), policy);
  const options = optionsOf(RULES);
  for (const channel of ['a', 'a:x', 'a:typing', 'room:1', 'room:x', 'room:typing', 'room:help:1', 'room:help:x']) {
    const announced = policy.rules.find(({ pattern }) => matches(pattern, channel))!;
    const own = { ...historyLimitsOf(options, channel), keyAgeMs: keyLimitsOf(options, channel).keyAge! };
    for (const name of ['messages', 'bytes', 'ageMs', 'keyAgeMs'] as const)
      t.true(announced[name]! >= own[name], `${channel} ${name}`);
  }
});

test('options that differ only where two patterns overlap have different digests', (t) => {
  const digestWith = (rule: object): string =>
    policyOf(completeOptions({ channels: { 'room:*': rule, '*:x': { history: 5 } } })).digest;
  t.not(digestWith({ history: 1_000 }), digestWith({}));
});
