/** What a group's next owner makes of the saved ledger. */
import test from 'ava';
import { GroupLedger } from '../../../../lib/core/features/groups/ledger.js';
import { emptyLedger } from '../../../../lib/core/features/groups/saved-ledger.js';
import { RANKS } from '../../../../lib/core/features/patterns/items.js';
import { bytesOf } from '../../../../lib/wire/entry/entry-bytes.js';
import type { LogId } from '../../../../lib/wire/ids.js';
import { entryItem, type PatternItem } from '../../../../lib/wire/peer/pattern-items.js';
import { placeAfter } from '../../../../lib/wire/position/pattern-position.js';

const SETTINGS = { leaseMs: 1_000 };

function lateJob(channel: string, stamp: number, laterStamp: number): PatternItem {
  const message = { channel, user: '', explicitId: '', publisher: 'p', seq: stamp, data: '1' };
  const own = { slot: 3, log: 'AbCdEf01' as LogId, s: stamp, previous: 0, stamp, isFirst: false };
  return entryItem(laterStamp, 3 + RANKS.late, channel, { buffer: bytesOf(message, own), start: 0 });
}

function leaseAll(ledger: GroupLedger, receipt: string, channels: number): string[] {
  const terms = { receipt, id: undefined, durationMs: 1_000, isRenewable: false };
  ledger.lease(terms, { messages: 10, channels, workers: 1 }, 0);
  return ledger.leaseOf(receipt)!.tasks.map(({ item }) => item.channel);
}

test('an open job is kept although a finished one has the same place', (t) => {
  const items = [lateJob('finished', 20, 50), lateJob('open', 21, 50)];
  const ledger = new GroupLedger(emptyLedger(placeAfter(30)), SETTINGS, 'failed');
  ledger.add(items, placeAfter(60));
  t.deepEqual(leaseAll(ledger, 'first', 1), ['finished']);
  ledger.settle(ledger.leaseOf('first')!, { done: null, failed: [] }, 0);

  const next = new GroupLedger(ledger.toSaved(), SETTINGS, 'failed');
  next.add(items, placeAfter(60));

  t.true(leaseAll(next, 'second', 10).includes('open'));
});
