import test from 'ava';
import { hasSuccessor } from '../../../../lib/core/cluster/membership/successor.js';
import type { Member } from '../../../../lib/core/cluster/membership/types.js';

const member = (url: string, generation: number, state = 'alive') => ({ state, record: { url, generation } }) as Member;

for (const [what, members, isReplaced] of [
  ['a later node at its URL', [member('a', 6)], true],
  ['an earlier node at its URL', [member('a', 4)], false],
  ['a later node at another URL', [member('b', 6)], false],
  ['a later node that has failed too', [member('a', 6, 'failed')], false],
  ['later workers that share its URL', [member('a', 6), member('a', 7)], false],
] as const) {
  test(`a node is ${isReplaced ? '' : 'not '}replaced by ${what}`, (t) => {
    t.is(hasSuccessor({ url: 'a', generation: 5 }, members), isReplaced);
  });
}
