/** Compares `SuspicionDeadlines` with a simple list, over random steps. */
import test from 'ava';
import * as fc from 'fast-check';
import { Suspicion } from '../../../../lib/core/cluster/membership/suspicion.js';
import { SuspicionDeadlines } from '../../../../lib/core/cluster/membership/suspicion-deadlines.js';
import type { MemberEntry } from '../../../../lib/core/cluster/membership/view.js';

/** A member under suspicion, with only the fields that `SuspicionDeadlines` reads. */
function suspect(): { readonly entry: MemberEntry; readonly suspicion: Suspicion } {
  const suspicion = new Suspicion({ generation: 1, incarnation: 0 }, 0);
  return { entry: { suspicion } as MemberEntry, suspicion };
}

const step = fc.record({
  what: fc.constantFrom('schedule', 'end', 'check', 'check', 'change confirmations'),
  /** Chooses the suspicion that ends, or the new number of confirmations. */
  which: fc.nat({ max: 199 }),
  /** Time until the new suspicion is due, or until the check. */
  inMs: fc.integer({ min: 0, max: 50 }),
});

test('a check visits each open suspicion that is due, or all if the number of confirmations needed has changed', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const deadlines = new SuspicionDeadlines();
      const scheduled: (ReturnType<typeof suspect> & { dueAt: number })[] = [];
      let confirmations = 3;
      let now = 0;
      for (const { what, which, inMs } of steps) {
        const chosen = scheduled[which % Math.max(1, scheduled.length)];
        if (what === 'schedule') {
          const added = { ...suspect(), dueAt: now + inMs };
          scheduled.push(added);
          deadlines.schedule(added.entry, added.suspicion, added.dueAt, confirmations);
        } else if (what === 'end' && chosen) chosen.entry.suspicion = undefined;
        else if (what === 'change confirmations') confirmations = 1 + (which % 3);
        else {
          now += inMs;
          const wasCurrent = deadlines.isCurrent(confirmations);
          const open = scheduled.filter(({ entry, suspicion }) => entry.suspicion === suspicion);
          const expected = open.filter(({ dueAt }) => !wasCurrent || dueAt <= now);
          const visited: MemberEntry[] = [];
          const next = deadlines.checkDue(
            now,
            () => confirmations,
            (entry) => {
              visited.push(entry);
              const found = scheduled.find((each) => each.entry === entry)!;
              if (found.dueAt <= now) found.dueAt = now + 40;
              return found.dueAt;
            },
          );
          t.deepEqual(
            visited,
            expected.map(({ entry }) => entry),
          );
          t.is(next, Math.min(...open.map(({ dueAt }) => dueAt)));
          t.true(deadlines.isCurrent(confirmations));
        }
      }
    }),
    { seed: 1, numRuns: 500 },
  );
});
