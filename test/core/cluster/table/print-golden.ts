/** Prints the lines of GOLDEN in golden.medium.test.ts for the current algorithm. */
import { CASES, fingerprint } from './golden.js';

for (const golden of CASES) {
  const { iteration, owners, holders } = fingerprint(golden);
  console.log(`  '${golden.name}': ['${iteration}', '${owners}', '${holders}'],`);
}
