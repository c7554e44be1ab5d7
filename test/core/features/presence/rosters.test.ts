import test from 'ava';
import { FEED_TIMES } from '../../../../lib/core/delivery/feed/times.js';
import type { PresenceParts } from '../../../../lib/core/features/presence/parts.js';
import { Rosters } from '../../../../lib/core/features/presence/rosters.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import { SeededRandom } from '../../../sim/world-random.js';

test('a stream that comes after a long pause still keeps a new roster from settling', (t) => {
  const self = 'me' as NodeId;
  const slices = new Slices(() => undefined);
  const parts = {
    self,
    ports: { random: new SeededRandom(1) },
    slices,
    send: () => {},
    peerReaders: { peersOf: () => [] },
    backlog: { handledUpTo: Number.POSITIVE_INFINITY },
    placement: { slotOf: () => 0 },
  };
  const rosters = new Rosters(parts as unknown as PresenceParts);
  rosters.onTable(0);
  const lateAt = 2 * PRESENCE_TIMES.settleMs;
  rosters.onStreamResumed(lateAt);
  rosters.presenceOf('room', 'alice', lateAt);
  rosters.onReport(self, { type: 'readers', channel: 'room', version: 1, users: [], anonymous: 0 }, lateAt);
  t.is(rosters.presenceOf('room', 'alice', lateAt), 'unknown');
  const settledAt = lateAt + FEED_TIMES.queueMs;
  Array.from(rosters.sendDue(settledAt));
  t.is(rosters.presenceOf('room', 'alice', settledAt), 'missing');
});

test('a slot that is lost and comes back has new rosters at once, however many it had', (t) => {
  const self = 'me' as NodeId;
  let serves = true;
  const parts = {
    self,
    ports: { random: new SeededRandom(1) },
    slices: new Slices(() => undefined),
    send: () => {},
    peerReaders: { peersOf: () => [] },
    backlog: { handledUpTo: Number.POSITIVE_INFINITY },
    placement: { slotOf: () => 0 },
    channels: { serves: () => serves },
  };
  const rosters = new Rosters(parts as unknown as PresenceParts);
  const users = [{ user: 'alice', info: '', state: '', stateAt: 0, tabs: [] }];
  for (let i = 0; i < 5_000; i++) {
    rosters.presenceOf(`room${i}`, 'alice', 0);
    rosters.onReport(self, { type: 'readers', channel: `room${i}`, version: 1, users, anonymous: 0 }, 0);
  }
  t.is(rosters.presenceOf('room4999', 'alice', 0), 'present');
  for (serves of [false, true]) rosters.onTable(0);
  t.is(rosters.presenceOf('room4999', 'alice', 0), 'unknown');
  Array.from(rosters.renew(0));
  t.is(rosters.size, 1);
});
