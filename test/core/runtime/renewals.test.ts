import test from 'ava';
import { renewInSteps } from '../../../lib/core/runtime/renewals.js';
import type { NodeId } from '../../../lib/wire/ids.js';

test('each item is sent once, to its node, in the step that found it', (t) => {
  const sources = Array.from({ length: 1_050 }, (_, i) => i);
  const sent: Record<string, number[]> = { even: [], odd: [] };
  let visited = 0;
  const steps = renewInSteps<number, number>(sources, {
    cost: 2,
    visit(source, add) {
      visited++;
      add((source % 2 === 0 ? 'even' : 'odd') as NodeId, source);
    },
    send: (to, items) => void sent[to]!.push(...items),
  });
  let cost = 0;
  for (const stepCost of steps) {
    cost += stepCost;
    t.deepEqual([Object.values(sent).flat().length, cost], [visited, 2 * visited]);
  }
  t.is(cost, 2_000);
  t.deepEqual(sent, { even: sources.filter((i) => i % 2 === 0), odd: sources.filter((i) => i % 2 === 1) });
});
