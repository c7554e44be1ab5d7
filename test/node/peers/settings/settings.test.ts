/** The parts that compare the settings of members. Whole nodes are in wrong-settings.long.test.ts. */
import test from 'ava';
import { completeOptions } from '../../../../lib/config/complete.js';
import { type GivenOptions, OPTIONS } from '../../../../lib/config/options.js';
import type { Member } from '../../../../lib/core/cluster/membership/types.js';
import { longestOptions, policyOf } from '../../../../lib/node/disk/policy.js';
import { COMPARED_NAMES, compareDigests, digestsOf } from '../../../../lib/node/peers/settings/compared.js';
import { ABSENT_MS_MAX, KnownPolicies } from '../../../../lib/node/peers/settings/known-policies.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import { decodeAnnouncement, encodeAnnouncement } from '../../../../lib/wire/peer/announcement.js';
import { matches } from '../../../../lib/wire/wildcards.js';

const policy = (options: GivenOptions) => policyOf(completeOptions(options));
const tableOf = (id: string, history: number): KnownPolicies =>
  new KnownPolicies({ id: id as NodeId, generation: 1, url: `http://${id}`, policy: policy({ history }) });
const member = (id: string, state: Member['state']): Member =>
  ({ id, state, record: { url: `http://${id}`, generation: 1 } }) as Member;

test('the policy of a member that has left expires, even if nodes keep passing it on', (t) => {
  const [gone, a, b] = [tableOf('gone', 50), tableOf('a', 10), tableOf('b', 10)];
  a.learn(gone.export(0), 'gone' as NodeId, 0);
  b.learn(a.export(ABSENT_MS_MAX - 1), 'a' as NodeId, ABSENT_MS_MAX - 1);
  for (const table of [a, b]) {
    table.expire([member('gone', 'left')], false, ABSENT_MS_MAX - 1);
    t.truthy(table.of('gone' as NodeId));
    table.expire([], false, ABSENT_MS_MAX);
    t.is(table.of('gone' as NodeId), undefined);
  }
});

test('a policy does not expire while its member is listed as failed, or this node waits for its cluster', (t) => {
  const table = tableOf('a', 10);
  table.learn(tableOf('away', 50).export(0), null, 0);
  table.expire([member('away', 'failed')], false, 2 * ABSENT_MS_MAX);
  table.expire([], true, 4 * ABSENT_MS_MAX);
  t.truthy(table.of('away' as NodeId));
});

test('each step of a rotation differs from the next only by a secret more', (t) => {
  t.is(compareDigests(['old'], ['old', 'new']), 'rotating');
  t.is(compareDigests(['old', 'new'], ['new', 'old']), 'same');
  t.is(compareDigests(['new', 'old'], ['new']), 'rotating');
  for (const other of [[], ['new'], ['old', 'typo']]) t.is(compareDigests(['old', 'next'], other), 'different');
});

test('the longest options keep as much of each channel as any member does', (t) => {
  const own = { history: 20, channels: { 'a:*': { history: 5, keyAge: 5 }, 'typing:*': { history: 0 } } };
  const other = { channels: { 'a:b*': { history: 7_000, keyAge: 9 }, '*:x': { historyAge: '2d' } }, history: 9 };
  const merged = policy(longestOptions(completeOptions(own), [policy(other).rules]));
  for (const channel of ['a:1', 'a:b', 'a:x', 'typing:1', 'typing:x', 'z:x', 'z']) {
    const [longest, ...each] = [merged, policy(own), policy(other)].map(
      ({ rules }) => rules.find(({ pattern }) => matches(pattern, channel))!,
    );
    for (const name of ['messages', 'bytes', 'ageMs', 'keyAgeMs'] as const)
      for (const rule of each) t.true((longest![name] ?? Infinity) >= (rule[name] ?? Infinity), `${channel} ${name}`);
  }
});

test('an announcement survives its encoding, and one without a rule for all channels is refused', (t) => {
  const announcement = { ...tableOf('a', 10).export(0), settings: { 'api-key': ['x', 'y'] } };
  t.deepEqual(decodeAnnouncement(encodeAnnouncement(announcement)), announcement);
  for (const policies of [[], [{ digest: '', rules: [] }]])
    t.throws(() => decodeAnnouncement(encodeAnnouncement({ ...announcement, policies })));
});

test('nodes compare each option whose help says to set it on all nodes', (t) => {
  for (const { name, help } of OPTIONS)
    if (help.includes('set it on all nodes')) t.true(COMPARED_NAMES.includes(name), name);
});

test('limits of keys and names of services are compared, but addresses of services are not', async (t) => {
  const digests = (options: GivenOptions) => digestsOf(completeOptions({ sockets: ['a=127.0.0.1:1'], ...options }));
  const usual = await digests({});
  t.deepEqual(await digests({ sockets: ['a=127.0.0.1:2'], channels: { room: { history: 5 } } }), usual);
  for (const options of [{ sockets: [] }, { keys: 5 }, { channels: { room: { keys: 5 } } }, { centrifugo: true }])
    t.notDeepEqual(await digests(options), usual);
});
