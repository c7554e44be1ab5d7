/** When a read begins with a gap notice. */
import test from 'ava';
import { type GapEvidence, gapReasonOf } from '../../../../lib/core/delivery/history/gaps.js';
import type { GapReason } from '../../../../lib/wire/messages.js';

const TABLE: readonly [when: string, evidence: GapEvidence, reason: GapReason | null][] = [
  ['nothing is missing', { wantsBeginning: true, hasNothing: true }, null],
  ['its position names a log that no node knows', { unavailable: 'unknown', hasFirstMessage: true }, 'unknown'],
  ['its position names lost entries, and later ones were removed', { unavailable: 'lost', removed: 'age' }, 'lost'],
  ['entries after its position were removed', { removed: 'age' }, 'age'],
  ['it has nothing, and the first message was removed', { removed: 'size', hasNothing: true }, 'size'],
  ['it has nothing, and the first message is held', { removed: 'size', hasNothing: true, hasFirstMessage: true }, null],
  ['it has a position, and only the first message is sure', { removed: 'size', hasFirstMessage: true }, 'size'],
  ['the channel was evicted', { wasEvicted: true }, 'size'],
  ['the channel only seems evicted, as its first message is held', { wasEvicted: true, hasFirstMessage: true }, null],
  ['entries were too old before the channel was evicted', { removed: 'age', wasEvicted: true }, 'age'],
  ['it wants the beginning, and all holders were lost', { wantsBeginning: true, mayHaveLostHistory: true }, 'lost'],
  [
    'the channel seems to begin after all holders were lost',
    { wantsBeginning: true, mayHaveLostHistory: true, hasNothing: true, hasFirstMessage: true },
    'lost',
  ],
  ['it only wants later messages, and all holders were lost', { mayHaveLostHistory: true }, null],
  [
    'holders were lost, and the channel evicted',
    { wantsBeginning: true, mayHaveLostHistory: true, wasEvicted: true },
    'size',
  ],
  ['a deletion comes after messages that it has', { interruption: 'reset', hasFirstMessage: true }, 'reset'],
  ['a hole follows removed entries', { removed: 'age', interruption: 'size' }, 'age'],
];

for (const [when, evidence, reason] of TABLE) {
  test(`a reader gets ${reason === null ? 'no gap' : `the gap "${reason}"`} if ${when}`, (t) => {
    t.is(gapReasonOf(evidence), reason);
  });
}
