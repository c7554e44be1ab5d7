import test from 'ava';
import type { PresenceParts } from '../../../../lib/core/features/presence/parts.js';
import { ChannelPresence } from '../../../../lib/core/features/presence/presence.js';
import { PresenceBacklog } from '../../../../lib/core/features/presence/presence-backlog.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import { COST_PER_TURN, Slices, STRETCH_MAX } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { EncodedMessage } from '../../../../lib/wire/peer/layouts.js';
import { decodePresence, type PresenceMessage } from '../../../../lib/wire/peer/presence.js';
import { SeededRandom } from '../../../sim/world-random.js';

test('the longer the oldest work has waited, the more of it a turn does, up to a limit', (t) => {
  const slices = new Slices(() => undefined);
  const backlog = new PresenceBacklog(slices, () => undefined);
  let done = 0;
  for (let i = 0; i < 1_000; i++) backlog.addStep(() => done++, 100, 0);
  const turnsWorth = [0, 500, 60_000].map((now) => {
    slices.run(now);
    const before = done;
    slices.run(now);
    return (100 * (done - before)) / COST_PER_TURN;
  });
  t.deepEqual(turnsWorth, [1, 3, STRETCH_MAX]);
});

/** The owner of all channels, whose slices only run when the test says so. */
class BusyOwner {
  readonly rosters: Extract<PresenceMessage, { type: 'roster' }>[] = [];
  readonly #slices = new Slices(() => undefined);
  readonly #timers = new Timers(this.#slices);
  readonly presence = new ChannelPresence({
    self: 'owner',
    ports: { random: new SeededRandom(1) },
    slices: this.#slices,
    timers: this.#timers,
    network: {
      send: (_: NodeId, encoded: EncodedMessage) => {
        const m = decodePresence(encoded);
        if (m.type === 'roster') this.rosters.push(m);
      },
    },
    placement: { slotOf: () => 0, ownerOf: () => 'owner' },
    channels: { serves: () => true },
    feeds: { readersOf: () => [] },
    peerReaders: { peersOf: () => [] },
  } as unknown as PresenceParts);

  watch(channel: string, version: string, now: number): void {
    this.#slices.setTime(now);
    this.presence.onMessage('peer' as NodeId, { type: 'watch', items: [{ channel, version }] });
  }

  tick(now: number): void {
    this.#slices.setTime(now);
    this.#timers.run();
  }

  catchUp(now: number): void {
    while (this.#slices.hasWork) this.#slices.run(now);
  }
}

test('a node that is 9 s behind does no work while it reads from its links', (t) => {
  const owner = new BusyOwner();
  owner.watch('first', '', 0);
  for (let i = 0; i < 1_000; i++) owner.watch(`room${i}`, '', 9_000);
  t.is(owner.rosters.length, 0);
  owner.catchUp(9_000);
  t.is(owner.rosters.length, 1_001);
});

test('the backlog of a node that is 11 s behind stops growing', (t) => {
  const owner = new BusyOwner();
  for (let i = 0; i < 1_000; i++) owner.watch(`early${i}`, '', 0);
  for (let i = 0; i < 100; i++) owner.watch(`late${i}`, '', 11_000);
  t.true(owner.rosters.length >= 100);
});

test('a TTL does not run out while its renewal waits in the backlog', (t) => {
  const owner = new BusyOwner();
  owner.watch('room', '', 0);
  owner.catchUp(0);
  for (let i = 0; i < 1_000; i++) owner.watch(`other${i}`, '', PRESENCE_TIMES.renewMs);
  owner.watch('room', owner.rosters[0]!.version, PRESENCE_TIMES.renewMs);
  owner.tick(PRESENCE_TIMES.ttlMs);
  owner.catchUp(PRESENCE_TIMES.ttlMs);
  t.is(owner.rosters.filter(({ channel }) => channel === 'room').length, 1);
});
