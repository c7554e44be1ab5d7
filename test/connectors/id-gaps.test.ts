/** The ids that a reader of an outbox still looks for. */
import test from 'ava';
import * as fc from 'fast-check';
import { type ReadIds, withId } from '../../lib/connectors/postgres/id-gaps.js';

/** Beyond what a number can hold. */
const BASE = 2n ** 62n;
const IDS = Array.from({ length: 30 }, (_, i) => BASE + BigInt(i + 1));

test('in whichever order rows commit, the gaps are exactly the ids that were passed but not read', async (t) => {
  const holds = fc.property(fc.shuffledSubarray(IDS), (read) => {
    const { last, gaps } = read.reduce<ReadIds>((ids, id) => withId(ids, String(id)), { last: String(BASE), gaps: [] });
    const inGaps = gaps.flatMap(([from, to]) => IDS.filter((id) => id >= BigInt(from) && id <= BigInt(to)));
    t.is(BigInt(last), IDS.findLast((id) => read.includes(id)) ?? BASE);
    t.deepEqual(
      inGaps,
      IDS.filter((id) => id < BigInt(last) && !read.includes(id)),
    );
  });
  await fc.assert(holds, { seed: 1 });
});
