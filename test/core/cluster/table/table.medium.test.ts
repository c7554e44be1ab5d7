/** What every slot table guarantees, for random members: balance, copies in different zones, and few moved slots. */

import test from 'ava';
import * as fc from 'fast-check';
import { LayoutCache } from '../../../../lib/core/cluster/table/layout.js';
import { balanceOf } from '../../../../lib/core/cluster/table/plan.js';
import { buildTable, type Table, tableInSteps } from '../../../../lib/core/cluster/table/table.js';
import type { TableMember, TableParameters } from '../../../../lib/core/cluster/table/types.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import { anyMembers, anyParameters, countTo, idOf, membersOf, seeded } from './memberships.js';

const PLAIN: TableParameters = { slots: 256, copies: 3, loadTolerance: 0 };

/** Marks each member dead if its bit in the mask is set. Members beyond the 30th use the same bits again. */
function withDead(members: readonly TableMember[], mask: number): TableMember[] {
  return members.map((member, index) => ({ ...member, live: ((mask >> (index % 30)) & 1) === 0 }));
}

/** The number of zones that these members are in. */
function zoneCount(table: Table, ids: readonly NodeId[]): number {
  return new Set(ids.map((id) => table.members.find((member) => member.id === id)?.zone)).size;
}

/** What tests compare of two tables: everything, though the order of members for only three slots. */
function contentOf(table: Table): unknown {
  const orders = [0, 1, table.parameters.slots - 1].map((slot) => table.orderOf(slot));
  return { iteration: table.iteration, owners: [...table.owners], holders: [...table.holders], orders };
}

test('does not depend on the order in which members are given', async (t) => {
  const property = fc.property(
    anyParameters,
    anyMembers,
    fc.nat(),
    fc.func(fc.nat()),
    (parameters, members, mask, rank) => {
      const given = withDead(members, mask);
      const shuffled = [...given].sort((a, b) => rank(a.id) - rank(b.id));
      t.deepEqual(contentOf(buildTable(parameters, shuffled)), contentOf(buildTable(parameters, given)));
    },
  );
  await fc.assert(property, seeded(t.log));
});

test('gives each node the floor or the ceiling of its share by weight, plus or minus the tolerance', async (t) => {
  const property = fc.property(anyParameters, anyMembers, (parameters, members) => {
    const table = buildTable(parameters, members);
    const weights = members.reduce((sum, member) => sum + member.weight, 0);
    for (const [index, { weight }] of table.members.entries()) {
      const load = table.owners.filter((owner) => owner === index).length;
      const share = (parameters.slots * weight) / weights;
      t.true(
        load >= Math.floor(share * (1 - parameters.loadTolerance)) &&
          load <= Math.ceil(share * (1 + parameters.loadTolerance)),
      );
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('with up to 256 equal nodes, slot counts differ by at most one', (t) => {
  for (const count of [1, 2, 3, 5, 7, 13, 31, 100, 200, 256]) {
    const { slotsMin, slotsMax } = balanceOf(
      buildTable({ ...PLAIN, slots: 1_024 }, membersOf({ ids: countTo(count) })),
    );
    t.true(slotsMax - slotsMin <= 1, `${count} nodes own ${slotsMin} to ${slotsMax} slots`);
  }
});

test('places each slot on `copies` different live nodes, or on all if there are fewer, owner first', async (t) => {
  const property = fc.property(anyParameters, anyMembers, fc.nat(), (parameters, members, mask) => {
    const table = buildTable(parameters, withDead(members, mask));
    const live = new Set(table.members.filter((member) => member.live).map((member) => member.id));
    for (let slot = 0; slot < parameters.slots; slot++) {
      const holders = table.holdersOf(slot);
      t.is(new Set(holders).size, Math.min(parameters.copies, live.size));
      t.true(holders.every((id) => live.has(id)));
      t.is(holders[0], table.ownerOf(slot));
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('spreads the copies of a slot over as many zones as possible while all nodes are live', async (t) => {
  const property = fc.property(anyParameters, anyMembers, (parameters, members) => {
    const table = buildTable(parameters, members);
    const zones = new Set(members.map((member) => member.zone)).size;
    for (let slot = 0; slot < parameters.slots; slot++) {
      const holders = table.holdersOf(slot);
      t.is(zoneCount(table, holders), Math.min(holders.length, zones));
      if (zones > 1 && holders.length > 1) t.is(zoneCount(table, holders.slice(0, 2)), 2);
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('places each slot in two zones, even if one of them has only one of the 60 nodes', (t) => {
  const members = membersOf({ ids: countTo(60), zones: ['east'] }).map((member, index) =>
    index === 33 ? { ...member, zone: 'west' } : member,
  );
  const table = buildTable(PLAIN, members);
  for (let slot = 0; slot < PLAIN.slots; slot++) t.is(zoneCount(table, table.holdersOf(slot).slice(0, 2)), 2);
});

test('has one of three copies in a second zone as long as a node there is live, whichever others have died', async (t) => {
  const property = fc.property(anyMembers, fc.nat(), (members, mask) => {
    const table = buildTable(PLAIN, withDead(members, mask));
    const live = table.members.filter((member) => member.live);
    if (live.length < 3 || new Set(live.map((member) => member.zone)).size < 2) return;
    for (let slot = 0; slot < PLAIN.slots; slot++) t.true(zoneCount(table, table.holdersOf(slot)) >= 2);
  });
  await fc.assert(property, seeded(t.log));
});

test('is the same if it is built in steps, with other tables built in between', async (t) => {
  const property = fc.property(anyParameters, anyMembers, anyMembers, fc.nat(20), (parameters, members, others, at) => {
    const cache = new LayoutCache();
    const steps = tableInSteps(parameters, members, cache);
    let step = steps.next();
    for (let i = 0; !step.done; i++, step = steps.next()) {
      if (i === at) t.deepEqual(buildTable(parameters, others, cache).holders, buildTable(parameters, others).holders);
    }
    t.deepEqual(step.value.holders, buildTable(parameters, members).holders);
  });
  await fc.assert(property, seeded(t.log));
});

test('after a crash, moves only the slots of the dead node, each to its first copy', async (t) => {
  const property = fc.property(anyParameters, anyMembers, fc.nat(), fc.nat(), (parameters, members, mask, pick) => {
    const before = withDead(members, mask);
    const live = before.filter((member) => member.live);
    const dying = live[pick % Math.max(1, live.length)];
    if (parameters.copies < 2 || live.length < 2 || dying === undefined) return;
    const cache = new LayoutCache();
    const tableBefore = buildTable(parameters, before, cache);
    const after = before.map((member) => (member === dying ? { ...member, live: false } : member));
    const tableAfter = buildTable(parameters, after, cache);
    for (let slot = 0; slot < parameters.slots; slot++) {
      const [owner, firstCopy] = tableBefore.holdersOf(slot);
      t.is(tableAfter.ownerOf(slot), owner === dying.id ? firstCopy : owner);
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('is exactly the same as before when dead nodes have returned', async (t) => {
  const property = fc.property(anyParameters, anyMembers, fc.nat(), (parameters, members, mask) => {
    const cache = new LayoutCache();
    const before = contentOf(buildTable(parameters, members, cache));
    buildTable(parameters, withDead(members, mask), cache);
    t.deepEqual(contentOf(buildTable(parameters, members, cache)), before);
  });
  await fc.assert(property, seeded(t.log));
});

test('gives the same table whatever other tables the cache has computed before', async (t) => {
  const step = fc.record({
    member: fc.integer({ min: 1, max: 60 }),
    weight: fc.constantFrom(1, 1, 1, 2, 5),
    leaves: fc.boolean(),
  });
  const history = fc.array(fc.array(step, { minLength: 1, maxLength: 12 }), { minLength: 1, maxLength: 12 });
  const property = fc.property(anyParameters, history, (parameters, batches) => {
    const cache = new LayoutCache();
    const members = new Map<number, TableMember>();
    for (const batch of batches) {
      for (const { member, weight, leaves } of batch) {
        if (leaves) members.delete(member);
        // `live` is arbitrary here, as long as some members are dead
        else members.set(member, { id: idOf(member), weight, zone: `${member % 3}`, live: member % 7 !== weight });
      }
      const given = [...members.values()];
      t.deepEqual(contentOf(buildTable(parameters, given, cache)), contentOf(buildTable(parameters, given)));
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('gives the same table after 200 single joins and leaves as without a cache', (t) => {
  const cache = new LayoutCache();
  const parameters = { ...PLAIN, slots: 512 };
  let ids = countTo(40);
  for (let step = 1; step <= 200; step++) {
    ids = step % 2 === 0 ? ids.slice(1) : [...ids, 1_000 + step];
    buildTable(parameters, membersOf({ ids }), cache);
  }
  t.deepEqual(
    contentOf(buildTable(parameters, membersOf({ ids }), cache)),
    contentOf(buildTable(parameters, membersOf({ ids }))),
  );
});

test('does not change a table when its cache computes others', (t) => {
  const cache = new LayoutCache();
  const members = membersOf({ ids: countTo(30), zones: ['a', 'b'] });
  const table = buildTable(PLAIN, members, cache);
  const before = contentOf(table);
  for (let count = 1; count <= 29; count++) buildTable(PLAIN, membersOf({ ids: countTo(count) }), cache);
  t.deepEqual(contentOf(table), before);
});

test("gives a slot to the first live member in the slot's order, and its first copy to the second", async (t) => {
  const property = fc.property(anyParameters, anyMembers, fc.nat(), (parameters, members, mask) => {
    const table = buildTable(parameters, withDead(members, mask));
    const live = new Set(table.members.filter((member) => member.live).map((member) => member.id));
    for (const slot of [0, 3, parameters.slots - 1]) {
      const order = table.orderOf(slot);
      t.is(new Set(order).size, members.length);
      const holders = table.holdersOf(slot).slice(0, 2);
      t.deepEqual(order.filter((id) => live.has(id)).slice(0, holders.length), holders);
    }
  });
  await fc.assert(property, seeded(t.log));
});

test('has a different iteration whenever a member or parameter differs', (t) => {
  const members = membersOf({ ids: [1, 2, 3] });
  const changed = (change: Partial<TableMember>): TableMember[] => [{ ...members[0]!, ...change }, ...members.slice(1)];
  const iterations = [
    buildTable(PLAIN, members),
    buildTable({ ...PLAIN, slots: 512 }, members),
    buildTable({ ...PLAIN, copies: 2 }, members),
    buildTable({ ...PLAIN, loadTolerance: 0.05 }, members),
    buildTable(PLAIN, members.slice(1)),
    buildTable(PLAIN, changed({ weight: 2 })),
    buildTable(PLAIN, changed({ zone: 'a' })),
    buildTable(PLAIN, changed({ live: false })),
    // a zone that reads like one more member in the text from which the iteration is computed
    buildTable(PLAIN, changed({ zone: `|20:${members[1]!.id} 1 0:` })),
  ].map((table) => table.iteration);
  t.is(new Set(iterations).size, iterations.length);
  for (const iteration of iterations) t.regex(iteration, /^[0-9a-f]{16}$/);
});

test('has no owners without live members', (t) => {
  for (const members of [[], membersOf({ ids: [1, 2], deadIndices: [0, 1] })]) {
    const table = buildTable(PLAIN, members);
    t.true(table.owners.every((owner) => owner === -1) && table.holders.every((holder) => holder === -1));
    t.is(table.ownerOf(0), undefined);
    t.deepEqual(table.holdersOf(0), []);
  }
});

test('refuses parameters and members outside their limits', (t) => {
  const member = membersOf({ ids: [1] })[0]!;
  for (const slots of [0, 8, 1_000, 131_072]) t.throws(() => buildTable({ ...PLAIN, slots }, []), { message: /slots/ });
  for (const copies of [0, 9, 1.5]) t.throws(() => buildTable({ ...PLAIN, copies }, []), { message: /copies/ });
  for (const loadTolerance of [-0.1, 2, Number.NaN])
    t.throws(() => buildTable({ ...PLAIN, loadTolerance }, []), { message: /loadTolerance/ });
  for (const weight of [0, 1.5, 1_001])
    t.throws(() => buildTable(PLAIN, [{ ...member, weight }]), { message: /weight/ });
  t.throws(() => buildTable(PLAIN, [member, member]), { message: /twice/ });
});
