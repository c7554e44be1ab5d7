/** Members for the tests of the table: chosen by the test, or at random by fast-check. */
import * as fc from 'fast-check';
import type { TableMember, TableParameters } from '../../../../lib/core/cluster/table/types.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

export interface Shape {
  /** One number for each member, from which `idOf` makes its id. */
  readonly ids: readonly number[];
  /** If there are fewer weights or zones than members, they are repeated in the same order. */
  readonly weights?: readonly number[];
  readonly zones?: readonly string[];
  /** Indices in `ids` of the dead members. */
  readonly deadIndices?: readonly number[];
}

/** An id like a real one, 20 random characters of base32, but always the same for a number. */
export function idOf(number: number): NodeId {
  let state = BigInt(number) * 0x9e3779b97f4a7c15f39cc0605cedc835n + 0x7f4a7c15n;
  let text = '';
  for (let i = 0; i < 20; i++) {
    state = (state * 6364136223846793005n + 1442695040888963407n) & ((1n << 128n) - 1n);
    text += 'abcdefghijklmnopqrstuvwxyz234567'[Number(state >> 123n)];
  }
  return text as NodeId;
}

export function membersOf({ ids, weights = [1], zones = [''], deadIndices = [] }: Shape): TableMember[] {
  return ids.map((number, index) => ({
    id: idOf(number),
    weight: weights[index % weights.length]!,
    zone: zones[index % zones.length]!,
    live: !deadIndices.includes(index),
  }));
}

/** 1, 2, 3 … `count` */
export function countTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}

export const anyParameters: fc.Arbitrary<TableParameters> = fc.record({
  slots: fc.integer({ min: 4, max: 10 }).map((bits) => 2 ** bits),
  copies: fc.integer({ min: 1, max: 4 }),
  loadTolerance: fc.constantFrom(0, 0, 0, 0.05, 0.25),
});

const anyMember = fc.record({
  number: fc.integer({ min: 1, max: 100_000 }),
  weight: fc.oneof(fc.constant(1), fc.constantFrom(1, 2, 4), fc.integer({ min: 1, max: 1_000 })),
  zone: fc.constantFrom('', 'a', 'b', 'c'),
});

/** Up to 40 members, all alive. */
export const anyMembers: fc.Arbitrary<TableMember[]> = fc
  .uniqueArray(anyMember, { minLength: 1, maxLength: 40, selector: (member) => member.number })
  .map((drawn) => drawn.map(({ number, weight, zone }) => ({ id: idOf(number), weight, zone, live: true })));

/** Members of one zone and one weight, as in most clusters. */
export const anyEqualMembers: fc.Arbitrary<TableMember[]> = anyMembers.map((members) =>
  members.map((member) => ({ ...member, weight: 1, zone: '' })),
);

/** Options for fast-check: the number of runs, and a seed from the environment or the clock, which is logged. */
export function seeded(log: (line: string) => void): { seed: number; numRuns: number } {
  const seed = Number(process.env['HALOD_TEST_SEED'] ?? Date.now() % 2 ** 31);
  log(`HALOD_TEST_SEED=${seed}`);
  return { seed, numRuns: Number(process.env['HALOD_TEST_RUNS'] ?? 60) };
}
