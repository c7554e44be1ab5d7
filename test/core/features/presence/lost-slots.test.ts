/** A node loses many slots to one that has not followed them, and passes on what its app knows. */

import test from 'ava';
import type { RosterReader } from '../../../../lib/core/features/presence/member-list.js';
import { type ObserverParts, PresenceObserver } from '../../../../lib/core/features/presence/observer.js';
import { PresenceBacklog } from '../../../../lib/core/features/presence/presence-backlog.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import type { PresenceMessage } from '../../../../lib/wire/peer/presence.js';

const SLOTS = Array.from({ length: 5_000 }, (_, slot) => slot);
const LAST = SLOTS.at(-1)!;

/** Each slot has one channel with the user `alice`, of whom the app knows. */
function ownManySlots() {
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const readers = new Map<string, RosterReader>();
  const sent: PresenceMessage[] = [];
  let owner = 'me';
  const parts = {
    self: 'me',
    slices,
    timers,
    send: (_to: string, message: PresenceMessage) => void sent.push(message),
    placement: { slotOf: Number, ownerOf: () => owner, presentAndNextOwners: () => ['me'] },
    channels: { copies: { servedSlots: () => (owner === 'me' ? SLOTS : []) } },
    directory: { successorsOf: () => [] },
    views: { watch: (reader: RosterReader) => void readers.set(reader.channel, reader) },
    backlog: new PresenceBacklog(slices, () => {}),
    ports: { wallNow: () => 0 },
  };
  const observer = new PresenceObserver(parts as unknown as ObserverParts);
  observer.onTable(0);
  slices.setTime(PRESENCE_TIMES.repairMs);
  timers.run();
  const queue = observer.addReceiver(() => {});
  const list = (slot: number, ...users: string[]): void => {
    const members = users.map((user) => ({ user, states: [] }));
    const counts = { count: users.length, anonymous: 0 };
    const channel = String(slot);
    readers.get(channel)!.session.send({ type: 'members', channel, version: '', complete: true, members, ...counts });
  };
  for (const slot of SLOTS) {
    observer.observe(String(slot), { emitsPresent: false });
    list(slot, 'alice');
  }
  const loseAll = (): void => {
    owner = 'other';
    observer.onTable(10_000);
  };
  const appStateOf = (slot: number) => {
    slices.setTime(10_000 + PRESENCE_TIMES.repairMs);
    timers.run();
    return sent.flatMap((message) => (message.type === 'app-state' && message.slot === slot ? message.channels : []));
  };
  return { slices, queue, list, loseAll, appStateOf };
}

test('what the app knows is noted over many turns', (t) => {
  const { slices, loseAll, appStateOf } = ownManySlots();
  loseAll();
  let turns = 0;
  for (; slices.hasWork && turns < 1_000; turns++) slices.run(10_000);
  t.true(turns >= 10 && turns < 1_000, `${turns} turns`);
  t.deepEqual(appStateOf(LAST), [{ channel: String(LAST), subjects: ['', 'alice'], unconfirmed: [] }]);
});

test('a user who comes before the slot has had its turn is not passed on as known to the app', (t) => {
  const { list, loseAll, appStateOf } = ownManySlots();
  loseAll();
  list(LAST, 'alice', 'bob');
  t.deepEqual(appStateOf(LAST)[0]!.subjects, ['', 'alice']);
});

test('an event that waits for the app is withdrawn at once, and passed on as unconfirmed', (t) => {
  const { queue, list, loseAll, appStateOf } = ownManySlots();
  list(LAST, 'alice', 'bob');
  loseAll();
  t.is(queue.next(), null);
  t.deepEqual(appStateOf(LAST)[0]!.unconfirmed, ['bob']);
});
