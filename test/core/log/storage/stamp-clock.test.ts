/** The stamps that nodes choose without knowing each other's. */
import test from 'ava';
import type { Table } from '../../../../lib/core/cluster/table/table.js';
import { ClosedStamps } from '../../../../lib/core/log/storage/closed-stamps.js';
import { StampClock } from '../../../../lib/core/log/storage/stamp-clock.js';
import { STAMPS_PER_MS } from '../../../../lib/wire/entry/entry-bytes.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

const TIME = 1_700_000_000_000;

test('nodes that place late entries in the same millisecond choose different stamps that no reader has passed', (t) => {
  const members = ['a', 'b', 'c'].map((id) => ({ id: id as NodeId, live: true }));
  for (const closedStamp of [0, TIME * STAMPS_PER_MS, (TIME + 5) * STAMPS_PER_MS + 1]) {
    const stamps = members.flatMap(({ id }) => {
      const closed = new ClosedStamps(1);
      const clock = new StampClock(closed, { timeAt: () => TIME });
      clock.onTable({ members } as unknown as Table, id);
      closed.raiseFloor(closedStamp);
      return Array.from({ length: 5_000 }, () => clock.takeLater(0));
    });
    t.is(new Set(stamps).size, stamps.length);
    t.true(stamps.every((stamp) => stamp > closedStamp));
  }
});
