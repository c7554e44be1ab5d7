/** The assignment solver finds the lowest sum of costs, even from only the cheapest nodes for each slot. */
import test from 'ava';
import * as fc from 'fast-check';
import type { Assignment } from '../../../../lib/core/cluster/table/assignment.js';
import { solveAssignment } from '../../../../lib/core/cluster/table/assignment-solver.js';
import { CandidateLists } from '../../../../lib/core/cluster/table/candidates.js';
import { loadBounds } from '../../../../lib/core/cluster/table/layout.js';
import { finish } from '../../../../lib/core/cluster/table/steps.js';
import type { TableMember } from '../../../../lib/core/cluster/table/types.js';
import { anyMembers, anyParameters, countTo, membersOf, seeded } from './memberships.js';

/** `depth`: how many candidates the solver gets for each slot, cheapest first. */
function solve(
  slots: number,
  loadTolerance: number,
  members: readonly TableMember[],
  depth: number,
): Assignment | undefined {
  const candidates = new CandidateLists(slots);
  finish(candidates.update(members, depth));
  const { stride, nodes, costs } = candidates;
  const bounds = loadBounds({ slots, loadTolerance, copies: 1 }, members);
  return finish(solveAssignment({ slots, depth, bounds, stride, nodes, costs }));
}

test('finds the optimum over all nodes from some candidates, or returns undefined if they are too few', async (t) => {
  let tooFew = 0;
  let enough = 0;
  const property = fc.property(anyParameters, anyMembers, fc.nat(), ({ slots, loadTolerance }, unsorted, random) => {
    const members = [...unsorted].sort((a, b) => (a.id < b.id ? -1 : 1));
    const fromAll = solve(slots, loadTolerance, members, members.length);
    const depth = 1 + (random % members.length);
    const fromSome = solve(slots, loadTolerance, members, depth);
    if (fromSome === undefined) tooFew++;
    else {
      enough++;
      t.deepEqual(fromSome.owners, fromAll?.owners);
    }
  });
  await fc.assert(property, { ...seeded(t.log), numRuns: 150 });
  t.true(tooFew > 0 && enough > 0, `${tooFew} times too few candidates, ${enough} times enough`);
});

test('assigns every slot to the node with the lowest cost + price', (t) => {
  // nodes in demand have higher prices
  const members = membersOf({ ids: countTo(23), weights: [1, 2, 4] });
  const slots = 1_024;
  const candidates = new CandidateLists(slots);
  finish(candidates.update(members, members.length));
  const { stride, nodes, costs } = candidates;
  const { owners, prices } = solve(slots, 0, members, members.length)!;
  for (let slot = 0; slot < slots; slot++) {
    const candidatesAt = members.map((_, i) => slot * stride + i);
    const sums = candidatesAt.map((at) => costs[at]! + prices[nodes[at]!]!);
    const ownerIndex = candidatesAt.findIndex((at) => nodes[at] === owners[slot]);
    t.is(sums[ownerIndex], Math.min(...sums));
  }
});
