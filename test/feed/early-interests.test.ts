/** Requests for streams at a node that is about to own their channel. */
import test from 'ava';
import { EarlyInterests } from '../../lib/core/feed/early-interests.js';
import { Slices } from '../../lib/core/slices.js';
import type { NodeId } from '../../lib/wire/ids.js';

function requestAt(now: number) {
  const node = { isTakingOver: false, isReadable: false, hurriedAt: -1, handledAt: -1 };
  const interests = new EarlyInterests({
    slices: new Slices(() => undefined),
    slotOf: () => 0,
    isTakingOver: () => node.isTakingOver,
    isOwnerNowOrNext: () => true,
    isReadable: () => node.isReadable,
    hurry: (_slot, at) => void Object.assign(node, { hurriedAt: at }),
    handle: (_from, _interest, at) => void Object.assign(node, { handledAt: at }),
  });
  interests.tick(0);
  interests.onInterest('b' as NodeId, { type: 'interest', channel: 'c', streamId: 1, after: 'now' }, now);
  const tickUntil = (end: number): void => {
    for (let i = 0; i < 100 && interests.nextWakeAt() <= end; i++) interests.tick(interests.nextWakeAt());
  };
  return { node, interests, tickUntil };
}

test('a request that came before the table hurries its slot, and is handled once the channel is readable', (t) => {
  const { node, interests, tickUntil } = requestAt(10);
  node.isTakingOver = true;
  interests.recheck(12);
  t.is(node.hurriedAt, 12);
  tickUntil(700);
  t.is(node.handledAt, -1);
  Object.assign(node, { isTakingOver: false, isReadable: true });
  interests.recheck(701);
  t.is(node.handledAt, 701);
});

test('a request waits at most 200 ms for a table or for entries that do not come', (t) => {
  const { node, interests, tickUntil } = requestAt(10);
  tickUntil(1_000);
  t.is(node.handledAt, 200);
  t.is(interests.nextWakeAt(), Number.POSITIVE_INFINITY);
});
