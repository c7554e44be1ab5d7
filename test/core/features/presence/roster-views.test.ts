/** How often a node asks an owner that does not answer. A new owner may need seconds to get through its requests. */
import test from 'ava';
import { MemberList } from '../../../../lib/core/features/presence/member-list.js';
import type { PresenceParts } from '../../../../lib/core/features/presence/parts.js';
import type { PresenceQueries } from '../../../../lib/core/features/presence/presence-queries.js';
import { RosterViews } from '../../../../lib/core/features/presence/roster-views.js';
import type { Viewer } from '../../../../lib/core/features/presence/types.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { ServerMessage } from '../../../../lib/wire/messages.js';

/** Returns the times of the requests in the first 20 s. `alsoAt` runs every 50 ms. */
function requestTimes(isObserver: boolean, alsoAt = (_views: RosterViews, _now: number): void => {}): number[] {
  const times: number[] = [];
  const slices = new Slices(() => undefined);
  const parts = {
    self: 'me',
    slices,
    placement: { slotOf: () => 0, ownerOf: () => 'owner' },
    send: () => void times.push(slices.now),
  };
  const views = new RosterViews(parts as unknown as PresenceParts, {} as Record<Viewer, PresenceQueries>);
  views.watch({ channel: 'room', isObserver, session: { send: () => {} } }, '', 'app');
  for (let now = 50; now <= 20_000; now += 50) {
    slices.setTime(now);
    Array.from(views.askAgain(now));
    alsoAt(views, now);
  }
  return times;
}

test('a request for a client is repeated after ever longer waits', (t) => {
  t.deepEqual(requestTimes(false), [0, 500, 1_500, 3_500, 7_500, 12_500, 17_500]);
});

test('a node that only follows a channel asks again when it is asked to follow, but not each time', (t) => {
  const follow = (views: RosterViews, now: number) => void (now >= 6_000 && now < 7_000 && views.askIfMoved('room'));
  t.deepEqual(requestTimes(true, follow), [0, 6_000, 6_500]);
});

test('a node asks itself again for a channel that comes back from an owner that never answered', (t) => {
  const asked: string[] = [];
  let owner = 'me';
  const slices = new Slices(() => undefined);
  const parts = {
    self: 'me',
    slices,
    placement: { slotOf: () => 0, ownerOf: () => owner },
    send: (to: string) => void asked.push(to),
  };
  const views = new RosterViews(parts as unknown as PresenceParts, {} as Record<Viewer, PresenceQueries>);
  views.watch({ channel: 'room', isObserver: true, session: { send: () => {} } }, '', 'app');
  const roster = { channel: 'room', version: '1', settled: true, users: [], count: 0, anonymous: 0 };
  views.onMessage('me' as NodeId, { type: 'roster', ...roster });
  for (owner of ['other', 'me']) Array.from(views.askNewOwners());
  t.deepEqual(asked, ['me', 'me']);
});

test('a reader with an incomplete list gets the complete one, and no change with the same version before it', (t) => {
  const view = new MemberList('room', 'app', { slices: new Slices(() => undefined), waitingBytes: 0 });
  const got: string[] = [];
  const send = (m: ServerMessage) => void ('version' in m && got.push(`${m.type} ${m.version}`));
  view.add({ channel: 'room', session: { send } }, 'earlier.9');
  const roster = { type: 'roster', channel: 'room', anonymous: 0 } as const;
  view.onRoster({ ...roster, version: 'x.1', settled: false, users: [], count: 0 });
  const ann = { user: 'ann', info: '', state: '', stateAt: 0, tabs: [] };
  view.onRoster({ ...roster, version: 'x.2', settled: true, users: [ann], count: 1 });
  t.deepEqual(got, ['members x.1?', 'members x.2']);
});
