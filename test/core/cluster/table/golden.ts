/**
 * Sets of members, and hashes of their tables. If a code change alters a table, raise TABLE_VERSION in table.ts, so that old and
 * new nodes refuse each other, and take the new hashes from `node dist/test/core/cluster/table/print-golden.js`.
 */
import { createHash } from 'node:crypto';
import { buildTable } from '../../../../lib/core/cluster/table/table.js';
import { countTo, membersOf, type Shape } from './memberships.js';

export interface GoldenCase {
  readonly name: string;
  readonly slots: number;
  readonly copies: number;
  readonly loadTolerance: number;
  readonly shape: Shape;
}

const ZONES = ['eu-1', 'eu-2', 'us-1'];

function caseOf(slots: number, nodes: number, extra: Partial<GoldenCase> = {}, shape: Partial<Shape> = {}): GoldenCase {
  const name = `${slots} slots, ${nodes} nodes`;
  return { name, slots, copies: 3, loadTolerance: 0, ...extra, shape: { ids: countTo(nodes), ...shape } };
}

export const CASES: readonly GoldenCase[] = [
  caseOf(16, 1),
  caseOf(16, 2),
  caseOf(16, 5),
  caseOf(64, 100),
  caseOf(1_024, 2),
  caseOf(1_024, 3),
  caseOf(1_024, 10),
  caseOf(1_024, 17),
  caseOf(1_024, 100),
  caseOf(4_096, 8),
  caseOf(4_096, 33),
  caseOf(16_384, 3),
  caseOf(16_384, 32),
  caseOf(16_384, 250),
  caseOf(65_536, 12),
  caseOf(1_024, 7, { name: 'one copy', copies: 1 }),
  caseOf(1_024, 9, { name: 'eight copies', copies: 8 }),
  caseOf(1_024, 10, { name: 'weights 1, 2, 4' }, { weights: [1, 2, 4] }),
  caseOf(1_024, 30, { name: 'weights from 1 to 1,000' }, { weights: [1, 10, 100, 1_000] }),
  caseOf(1_024, 9, { name: 'three zones' }, { zones: ZONES }),
  caseOf(1_024, 20, { name: 'one node alone in its zone' }, { zones: ['b', ...countTo(19).map(() => 'a')] }),
  caseOf(1_024, 10, { name: 'tolerance of 5 %', loadTolerance: 0.05 }),
  caseOf(1_024, 10, { name: 'three of ten dead' }, { deadIndices: [0, 4, 9] }),
  caseOf(
    1_024,
    30,
    { name: 'zones, weights and half of them dead' },
    { zones: ZONES, weights: [1, 3], deadIndices: countTo(15) },
  ),
];

export interface Fingerprint {
  readonly iteration: string;
  readonly owners: string;
  readonly holders: string;
}

export function fingerprint({ slots, copies, loadTolerance, shape }: GoldenCase): Fingerprint {
  const table = buildTable({ slots, copies, loadTolerance }, membersOf(shape));
  return { iteration: table.iteration, owners: digest(table.owners), holders: digest(table.holders) };
}

/** The first 16 hex digits of SHA-256 over the indices as 16-bit integers, low byte first. */
function digest(indices: Int16Array): string {
  const bytes = new DataView(new ArrayBuffer(indices.length * 2));
  for (const [at, index] of indices.entries()) bytes.setInt16(at * 2, index, true);
  return createHash('sha256').update(bytes).digest('hex').slice(0, 16);
}
