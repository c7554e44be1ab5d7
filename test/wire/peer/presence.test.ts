import test from 'ava';
import { Packr } from 'msgpackr';
import { decodePresence, encodePresence, type PresenceMessage } from '../../../lib/wire/peer/presence.js';

const packr = new Packr({ useRecords: false, largeBigIntToFloat: true });
const alice = {
  user: 'alice',
  info: '{"name":"A"}',
  state: '1',
  stateAt: 5,
  tabs: [{ id: 't', state: '1', stateAt: 5 }],
};

/** One message of each type with its bytes. A change of the wire format fails here. */
const GOLDEN: readonly [PresenceMessage, string][] = [
  [{ type: 'watch', items: [{ channel: 'c', version: 'v.1' }] }, '92649192a163a3762e31'],
  [{ type: 'unwatch', channel: 'c' }, '9265a163'],
  [{ type: 'track', items: [{ channel: 'c', version: 3 }] }, '92669192a16303'],
  [{ type: 'readers', channel: 'c', version: 3, users: [], anonymous: 0, hasMore: true }, '9667a163039000c3'],
  [
    { type: 'readers-changed', channel: 'c', after: 3, version: 4, users: [], left: [], anonymous: 0, hasMore: true },
    '9868a1630304909000c3',
  ],
  [
    { type: 'readers', channel: 'c', version: 3, users: [alice], anonymous: 2 },
    '9567a163039195a5616c696365ac7b226e616d65223a2241227da131059193a174a1310502',
  ],
  [
    { type: 'readers-changed', channel: 'c', after: 3, version: 4, users: [alice], left: ['bob'], anonymous: 2 },
    '9768a16303049195a5616c696365ac7b226e616d65223a2241227da131059193a174a1310591a3626f6202',
  ],
  [
    { type: 'roster', channel: 'c', version: 'v.1', settled: true, users: null, count: 9, anonymous: 2 },
    '9769a163a3762e31c3c00902',
  ],
  [
    {
      type: 'roster-changed',
      channel: 'c',
      after: 'v.1',
      version: 'v.2',
      users: [alice],
      left: ['bob'],
      count: 9,
      anonymous: 2,
    },
    '986aa163a3762e31a3762e329195a5616c696365ac7b226e616d65223a2241227da131059193a174a1310591a3626f620902',
  ],
  [
    {
      type: 'readers',
      channel: 'c',
      version: 3,
      users: [{ user: 'b', info: '', state: '', stateAt: 0, tabs: [], onlyReads: true }],
      anonymous: 2,
      hasMore: false,
      onlyReading: 1,
    },
    '9767a163039196a162a0a00090c302c201',
  ],
  [
    {
      type: 'roster',
      channel: 'c',
      version: 'v.1',
      settled: true,
      users: null,
      count: 9,
      anonymous: 2,
      forClients: { users: [], count: 0, anonymous: 1 },
    },
    '9869a163a3762e31c3c0090293900001',
  ],
  [
    {
      type: 'roster-changed',
      channel: 'c',
      after: 'a',
      version: 'b',
      users: [],
      left: [],
      count: 9,
      anonymous: 2,
      forClients: { users: [], left: ['b'], count: 0, anonymous: 1 },
    },
    '996aa163a161a16290900902949091a1620001',
  ],
  [{ type: 'readers-ask', req: 7, channel: 'c', isForClients: true }, '946b07a163c3'],
  [{ type: 'follow', channels: ['c'] }, '926d91a163'],
  [
    { type: 'follow', channels: ['c'], unconfirmed: [{ channel: 'c', subjects: ['', 'u'] }] },
    '936d91a1639192a16392a0a175',
  ],
  [
    { type: 'app-state', slot: 7, channels: [{ channel: 'c', subjects: [''], unconfirmed: ['u'] }] },
    '956d9090079193a16391a091a175',
  ],
  [{ type: 'readers-ask', req: 7, channel: 'c' }, '936b07a163'],
  [
    { type: 'readers-answer', req: 7, users: [alice], others: ['bob'], unnamed: 1, anonymous: 2 },
    '966c079195a5616c696365ac7b226e616d65223a2241227da131059193a174a1310591a3626f620102',
  ],
];

for (const [message, bytes] of GOLDEN) {
  test(`the message "${message.type}" has the golden bytes ${bytes}, and is read back from them`, (t) => {
    const packed = packr.pack(encodePresence(message));
    t.is(packed.toString('hex'), bytes);
    t.deepEqual(decodePresence(packr.unpack(packed)), message);
  });
}

test('a user whom a node of 1.0.0 reports has one tab, with the latest state', (t) => {
  const message = decodePresence([103, 'c', 3, [['alice', '', '1', 5]], 0]);
  t.like(message, { users: [{ state: '1', tabs: [{ id: '', state: '1', stateAt: 5 }] }] });
});

test('a malformed presence message is refused, never half read', (t) => {
  // the first number is the type, which is the second byte of each golden message above
  for (const element of [
    [99],
    [110, 1],
    [109, ['']],
    [100, 'c'],
    [100, [['', 'v']]],
    [101, 7],
    [102, [['c', 'v']]],
    [103, 'c', 1, [['', '', '', 0]], 0],
    [103, 'c', 1, [['alice', 'no JSON', '', 0]], 0],
    [103, 'c', 1, [['alice', '', `"${'x'.repeat(2_000)}"`, 0]], 0],
    [103, 'c', 1, [['alice', '', '', 0, [['t', 'no JSON', 0]]]], 0],
    [103, 'c', 1, [['alice', '', '', 0, Array.from({ length: 17 }, (_, i) => [`t${i}`, '', 0])]], 0],
    [103, 'c', -1, [], 0],
    [104, 'c', 1, 2, [], [''], 0],
    [106, 'c', 'a', 'b', null, [], 0, 0],
    [108, 1, [], ['x'.repeat(300)], 0, 0],
  ]) {
    t.throws(() => decodePresence(element), undefined, JSON.stringify(element).slice(0, 60));
  }
});
