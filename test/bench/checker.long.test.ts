/** How the load generator counts lost, repeated and reordered messages. */
import test from 'ava';
import { Checker, missingOf } from '../../bench/harness/checker.js';

/** Reader r reads channel r mod `channels`. */
function checkerOf(readers: number, channels: number): Checker {
  return new Checker(Int32Array.from({ length: readers }, (_, reader) => reader % channels));
}

test('numbers that arrive in order count as delivered, not as faults', (t) => {
  const checker = checkerOf(1, 1);
  for (let sequence = 0; sequence < 5; sequence++) t.true(checker.recordDelivery(0, 0, sequence));
  t.is(checker.delivered, 5);
  t.deepEqual(checker.faults, { repeated: 0, reordered: 0, misrouted: 0, unreadable: 0 });
  const sentPerChannel = Int32Array.of(5);
  t.deepEqual(missingOf(checker.progress(), sentPerChannel), []);
});

test('a number that arrives twice counts as repeated, whether it first arrived in order or late', (t) => {
  const checker = checkerOf(1, 1);
  for (const sequence of [0, 1, 1, 3, 2, 2]) checker.recordDelivery(0, 0, sequence);
  t.is(checker.delivered, 4);
  t.like(checker.faults, { repeated: 2, reordered: 1 });
});

test('a skipped number counts as lost until it arrives, and then as reordered', (t) => {
  const checker = checkerOf(1, 1);
  checker.recordDelivery(0, 0, 0);
  checker.recordDelivery(0, 0, 3);
  t.deepEqual(missingOf(checker.progress(), Int32Array.of(5)), [
    { channel: 0, sequence: 1 },
    { channel: 0, sequence: 2 },
    { channel: 0, sequence: 4 },
  ]);
  checker.recordDelivery(0, 0, 1);
  checker.recordDelivery(0, 0, 2);
  t.deepEqual(missingOf(checker.progress(), Int32Array.of(4)), []); // as if 4 was never sent
  t.is(checker.faults.reordered, 2);
});

test('a message that never arrived counts as lost for every reader of the channel', (t) => {
  const checker = checkerOf(4, 2);
  checker.recordDelivery(0, 0, 0);
  // reader 2 lacks the message of channel 0; readers 1 and 3 lack both of channel 1
  t.is(missingOf(checker.progress(), Int32Array.of(1, 2)).length, 5);
});

test('a message of another channel counts as misrouted, not as delivered', (t) => {
  const checker = checkerOf(2, 2);
  t.false(checker.recordDelivery(0, 1, 0));
  t.is(checker.delivered, 0);
  t.is(checker.faults.misrouted, 1);
});
