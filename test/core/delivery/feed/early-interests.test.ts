/** Requests for streams at a node that is about to own their channel. */

import test from 'ava';
import { EarlyInterests } from '../../../../lib/core/delivery/feed/early-interests.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

const OTHER_PARTS = {
  self: 'a' as NodeId,
  placement: { slotOf: Number, nextTable: null },
  presence: { onInterest: () => undefined },
};

function requestAt(now: number) {
  const node = { isTakingOver: false, isReadable: false, prioritizedAt: -1, handledAt: -1 };
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const interests = new EarlyInterests({
    slices,
    timers,
    ...OTHER_PARTS,
    channels: {
      owns: () => true,
      serves: () => !node.isTakingOver,
      isReadable: () => node.isReadable,
      prioritize: (_slot, at) => void Object.assign(node, { prioritizedAt: at }),
    },
    peerReaders: { onInterest: (_from, _interest, at) => void Object.assign(node, { handledAt: at }) },
  });
  timers.run();
  interests.onInterest('b' as NodeId, { type: 'interest', channel: '0', streamId: 1, after: 'now' }, now);
  const tickUntil = (end: number): void => {
    for (let i = 0; i < 100 && timers.nextAt <= end; i++) {
      slices.setTime(timers.nextAt);
      timers.run();
    }
  };
  const recheckAt = (at: number): void => {
    slices.setTime(at);
    interests.recheck();
  };
  return { node, timers, tickUntil, recheckAt };
}

test('a request that came before the table prioritizes its slot, and is handled once the channel is readable', (t) => {
  const { node, tickUntil, recheckAt } = requestAt(10);
  node.isTakingOver = true;
  recheckAt(12);
  t.is(node.prioritizedAt, 12);
  tickUntil(700);
  t.is(node.handledAt, -1);
  Object.assign(node, { isTakingOver: false, isReadable: true });
  recheckAt(701);
  t.is(node.handledAt, 701);
});

test('a request waits at most 600 ms for a table or for entries that do not come', (t) => {
  const { node, timers, tickUntil } = requestAt(10);
  tickUntil(1_000);
  t.is(node.handledAt, 600);
  t.is(timers.nextAt, Number.POSITIVE_INFINITY);
});

test('of thousands of requests, those of a slot with new entries wait at most one turn', (t) => {
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const handled: string[] = [];
  let [isTakingOver, isReadable] = [true, true];
  const interests = new EarlyInterests({
    slices,
    timers,
    ...OTHER_PARTS,
    channels: {
      owns: () => true,
      serves: () => !isTakingOver,
      isReadable: (channel) => channel !== '5000' || isReadable,
      prioritize: () => undefined,
    },
    peerReaders: { onInterest: (_from, { channel }) => void handled.push(channel) },
  });
  const request = (i: number) =>
    interests.onInterest('b' as NodeId, { type: 'interest', channel: String(i), streamId: i, after: 'now' }, 0);
  for (let i = 0; i < 4_000; i++) request(i);
  interests.onPublish(3_999);
  isTakingOver = false;
  interests.recheck();
  t.is(handled[0], '3999');
  interests.onPublish(3_000);
  t.false(handled.includes('3000'));
  slices.run(2);
  t.true(handled.includes('3000') && handled.length < 200);
  isReadable = false;
  request(5_000);
  interests.recheck();
  isReadable = true;
  interests.recheck();
  t.true(handled.includes('5000') && handled.length < 300);
  slices.stop();
  t.deepEqual([handled.length, new Set(handled).size], [4_001, 4_001]);
});
