import test from 'ava';
import { type SlotPorts, SlotState } from '../../../../lib/core/log/storage/slot.js';
import { SlotRound } from '../../../../lib/core/log/storage/slot-round.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';

/** A round calls none of them. */
const PORTS = {} as SlotPorts;

test('a round that replaces another visits every slot once', (t) => {
  const slots = Array.from({ length: 1_000 }, (_, number) => new SlotState(number, PORTS));
  const slices = new Slices(() => undefined);
  const round = new SlotRound(slots, slices);
  const [first, second]: [number[], number[]] = [[], []];
  round.start(({ number }) => first.push(number));
  slots.push(new SlotState(1_000, PORTS));
  round.start(({ number }) => second.push(number));
  slices.stop();
  t.is(first.length, 100);
  t.deepEqual(
    second.sort((a, b) => a - b),
    [...slots.keys()],
  );
});
