/** Reports that come in parts. */
import test from 'ava';
import { LocalReaders } from '../../../../lib/core/features/presence/local-readers.js';
import { PresenceBacklog } from '../../../../lib/core/features/presence/presence-backlog.js';
import { ReaderStates } from '../../../../lib/core/features/presence/reader-states.js';
import { Roster, type RosterReport } from '../../../../lib/core/features/presence/roster.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { PresenceMessage } from '../../../../lib/wire/peer/presence.js';

const NODE = 'node' as NodeId;
const SIZE = 3_500;

function createRoom() {
  const slices = new Slices(() => undefined);
  const counts: [users: number, anonymous: number][] = [];
  let version = 0;
  const nextVersion = () => ++version;
  const toWatcher = (_: NodeId, m: PresenceMessage) => void ('count' in m && counts.push([m.count, m.anonymous]));
  const roster = new Roster(
    'room',
    { owner: NODE, state: 'current' },
    {
      slices,
      newVersion: () => `v${nextVersion()}`,
      streamsComeUntil: () => 0,
      hasRecentFault: () => false,
      backlog: new PresenceBacklog(slices, () => {}),
      send: toWatcher,
    },
    0,
    0,
  );
  const readers = Array.from({ length: SIZE + 10 }, (_, i) => ({
    channel: 'room',
    state: 'live',
    usesPresence: true,
    session: { user: i < 10 ? '' : `user${i - 10}`, info: '', isHidden: false, send: () => undefined },
  }));
  const clock = { now: 0 };
  const toOwner = (_: NodeId, m: PresenceMessage) => void roster.onReport(NODE, m as RosterReport, clock.now);
  const begin = () => {
    const local = new LocalReaders(
      'room',
      readers.filter(({ state }) => state === 'live'),
      new ReaderStates(() => 0, 'node'),
      nextVersion,
    );
    local.syncOwner(0, toOwner);
    return local;
  };
  /** Each part takes longer than any timeout of presence. */
  const finish = (local: LocalReaders, afterPart = () => {}) => {
    for (let parts = 0; parts < 20; parts++) {
      clock.now += PRESENCE_TIMES.ttlMs;
      slices.setTime(clock.now);
      roster.sendDue(clock.now);
      afterPart();
      local.report(clock.now, toOwner);
      slices.run(clock.now);
    }
  };
  roster.awaitReport(NODE);
  roster.onWatch('watcher' as NodeId, '', 0);
  return { roster, readers, counts, clock, begin, finish };
}

test('readers that leave while they are being counted are not reported', (t) => {
  const { roster, readers, counts, begin, finish } = createRoom();
  const local = begin();
  for (const reader of [readers[0]!, readers[10]!, readers.at(-1)!]) {
    local.remove(reader);
    reader.state = 'gone';
  }
  finish(local, () => t.false(lacks(roster, 'user1')));
  t.deepEqual(counts.at(-1), [SIZE - 2, 9]);
  t.true(lacks(roster, 'user0'));
});

function lacks(roster: Roster, user: string): boolean {
  return ['left', 'missing'].includes(roster.presenceOf(user));
}

for (const losesLink of [false, true]) {
  test(`a new report${losesLink ? ' after a broken link' : ''} removes only the users that none of its parts names`, (t) => {
    const { roster, readers, counts, clock, begin, finish } = createRoom();
    finish(begin());
    counts.length = 0;
    readers[10]!.state = 'gone';
    if (losesLink) roster.onNodeLost(NODE, clock.now);
    finish(begin(), () => t.false(lacks(roster, 'user1') || lacks(roster, `user${SIZE - 1}`)));
    t.true(lacks(roster, 'user0'));
    t.true(counts.every(([users]) => users >= SIZE - 1));
    t.deepEqual(counts.at(-1), [SIZE - 1, 10]);
  });
}
